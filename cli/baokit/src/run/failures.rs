//! Warns about a failure once, for as long as it lasts.

use std::collections::BTreeSet;

use crate::error::Error;

/// The causes of the last attempt's failures.
#[derive(Default)]
pub struct Failures(BTreeSet<Cause>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    /// Its message varies between attempts.
    Outage,
    /// It fails every reference.
    RejectedLogin,
    Other(Vec<String>),
}

impl Failures {
    /// Takes all failures of an attempt, and prints those that the previous attempt didn't have.
    pub fn report(&mut self, errors: &[Error]) {
        let previous = std::mem::take(&mut self.0);
        for error in errors {
            let cause = Cause::of(error);
            if self.0.insert(cause.clone()) && !previous.contains(&cause) {
                log::warn!("the command keeps its previous values: {}", error.as_warning());
            }
        }
    }
}

impl Cause {
    fn of(error: &Error) -> Self {
        if error.is_outage() {
            return Self::Outage;
        }
        if error.is_rejected_login() {
            return Self::RejectedLogin;
        }
        Self::Other(error.facts())
    }
}
