//! An error's message, and its parts for hosts that arrange them differently. The parts aren't stable API.

use std::fmt;

use super::{Cause, Code, Error};

#[doc(hidden)]
impl Error {
    /// The typed cause, if it is known.
    #[must_use]
    pub fn known_cause(&self) -> Option<Cause> {
        self.0.cause
    }

    /// Returns `true` if the advice follows from the code and the cause alone. Only then may a host replace it.
    #[must_use]
    pub fn has_default_advice(&self) -> bool {
        self.0.advice.is_none()
    }

    /// Returns `true` if the advice names [`Error::server_messages`]. A host that lacks that name must replace it.
    #[must_use]
    pub fn refers_to_server_messages(&self) -> bool {
        self.has_default_advice() && self.code() == Code::RequestRejected && self.0.response.is_some()
    }

    /// Says when the client will log in again, after a rejected login. A program that is about to exit must omit it.
    #[must_use]
    pub fn next_login(&self) -> Option<&str> {
        self.0.next_login.as_deref()
    }

    /// Returns `true` if the client's provider is HashiCorp Vault.
    #[must_use]
    pub fn is_for_vault(&self) -> bool {
        self.0.is_for_vault
    }

    /// Returns `subject: reason`, or the one that is known.
    #[must_use]
    pub fn details(&self) -> Option<String> {
        match (self.subject(), self.reason()) {
            (Some(subject), Some(reason)) => Some(format!("{subject}: {reason}")),
            (subject, reason) => subject.or(reason).map(str::to_owned),
        }
    }

    /// A possible but unconfirmed cause.
    #[must_use]
    pub fn hint(&self) -> Option<&'static str> {
        self.0.hint
    }

    /// Returns `node URL, 2 attempts`, if a node was contacted, and the client's namespace if it may matter.
    #[must_use]
    pub fn node_and_attempts(&self) -> Option<String> {
        let noun = if self.tries() == 1 { "attempt" } else { "attempts" };
        let mut text = format!("node {}, {} {noun}", self.node()?, self.tries());
        text.extend(self.0.namespace.as_ref().map(|namespace| format!(", client namespace {namespace}")));
        Some(text)
    }

    /// Returns the message without the advice and the [next login](Self::next_login).
    #[must_use]
    pub fn without_advice(&self) -> String {
        match self.body(None).as_str() {
            "" => self.code().to_string(),
            body => format!("{}: {body}", self.code()),
        }
    }

    /// Returns the last message of a program that takes its settings from the variables in `lookup`.
    #[must_use]
    pub fn to_exit_message(&self, lookup: impl Fn(&str) -> Option<String>) -> String {
        self.message(None, &self.advice_with_variables(lookup))
    }

    /// Returns the message for a warning. Hosts can't adapt those, and the command's users have written no function.
    pub(crate) fn to_warning(&self) -> String {
        match self.0.cause {
            Some(Cause::TokenFunction) => self.clone().about("the token's source").to_string(),
            _ if self.refers_to_server_messages() => self.message(None, self.code().advice()),
            _ => self.to_string(),
        }
    }

    fn message(&self, next_login: Option<&str>, advice: &str) -> String {
        let body = self.body(next_login);
        let separator = if body.is_empty() { "" } else { "; " };
        format!("{}: {body}{separator}{advice}", self.code())
    }

    /// Returns what is between the code and the advice.
    fn body(&self, next_login: Option<&str>) -> String {
        let mut body = self.details().unwrap_or_default();
        body.extend(next_login.map(|next_login| format!("; {next_login}")));
        body.extend(self.hint().map(|hint| format!("; {hint}")));
        body.extend(self.node_and_attempts().map(|node| format!(" ({node})")));
        body
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message(self.next_login(), self.advice()))
    }
}
