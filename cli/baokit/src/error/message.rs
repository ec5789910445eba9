//! The text of one failure: a single line for pipes and logs, or a line for each part on a terminal.

use std::fmt::{self, Display};
use std::io::{self, IsTerminal};

use baokit::Cause;

use super::hints;
use crate::output::{self, Label, printable_lines};

#[derive(Clone, Debug)]
pub(super) struct Message {
    /// What failed, and why. The command's own errors also have their advice here.
    pub facts: String,
    /// At most two next steps, the likeliest first.
    pub hints: Vec<String>,
    /// The node and the number of attempts.
    node: Option<String>,
    /// When the client would log in again, after a rejected login.
    next_login: Option<String>,
    /// Whether the facts are only a code.
    is_bare: bool,
}

impl Message {
    pub fn new(facts: String) -> Self {
        Self { facts, hints: Vec::new(), node: None, next_login: None, is_bare: false }
    }

    pub fn with_next_login(&self) -> Self {
        let mut message = self.clone();
        message.facts.extend(self.next_login.as_ref().map(|next_login| format!("; {next_login}")));
        message
    }

    pub fn print(&self) {
        if !io::stderr().is_terminal() {
            return output::print_labelled(Label::Error, &printable_lines(&self.to_string()));
        }
        output::print_labelled(Label::Error, &printable_lines(&self.facts));
        let hints = self.hints.iter().map(|hint| (Label::Hint, hint));
        for (label, text) in hints.chain(self.node.iter().map(|node| (Label::Node, node))) {
            output::print_labelled(label, &printable_lines(text));
        }
    }
}

impl From<baokit::Error> for Message {
    fn from(mut error: baokit::Error) -> Self {
        // The command's only token function reads the stored login again.
        if error.known_cause() == Some(Cause::TokenFunction) {
            error = error.about("the stored login");
        }
        let details = error.details();
        Self {
            is_bare: details.is_none() && error.node().is_none(),
            facts: details.map_or_else(|| error.code().to_string(), |details| format!("{}: {details}", error.code())),
            hints: hints::of(&error),
            node: error.node_and_attempts(),
            next_login: error.next_login().map(str::to_owned),
        }
    }
}

impl Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.facts)?;
        if let Some(node) = &self.node {
            write!(f, " ({node})")?;
        }
        if !self.hints.is_empty() {
            write!(f, "{} {}", if self.is_bare { ":" } else { ";" }, self.hints.join("; "))?;
        }
        Ok(())
    }
}
