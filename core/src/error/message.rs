//! An error's message, and its parts for hosts that arrange them differently. The parts aren't stable API.

use std::fmt;

use super::{Cause, Error, cause};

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

    /// Returns the advice for a program that takes its settings only from variables.
    #[must_use]
    pub fn advice_with_variables(&self) -> &'static str {
        self.0.advice.unwrap_or_else(|| cause::advice_with_variables(self.0.code, self.0.cause, self.0.is_for_vault))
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

    /// Returns the message without the advice.
    #[must_use]
    pub fn without_advice(&self) -> String {
        match self.body().as_str() {
            "" => self.code().to_string(),
            body => format!("{}: {body}", self.code()),
        }
    }

    /// Returns the message for a warning. Hosts can't adapt those, and the command's users have written no function.
    pub(crate) fn to_warning(&self) -> String {
        match self.0.cause {
            Some(Cause::TokenFunction) => self.clone().about("the token's source").to_string(),
            _ => self.to_string(),
        }
    }

    /// Returns what is between the code and the advice.
    fn body(&self) -> String {
        let mut body = self.details().unwrap_or_default();
        body.extend(self.hint().map(|hint| format!("; {hint}")));
        body.extend(self.node_and_attempts().map(|node| format!(" ({node})")));
        body
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let body = self.body();
        let separator = if body.is_empty() { "" } else { "; " };
        write!(f, "{}: {body}{separator}{}", self.code(), self.advice())
    }
}
