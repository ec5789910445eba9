//! Warns about a failure once, for as long as it lasts.

use std::collections::BTreeSet;

use crate::error::Error;

/// The messages of the last attempt. An outage is `None`, because its message varies.
#[derive(Default)]
pub struct Failures(BTreeSet<Option<String>>);

impl Failures {
    /// Takes all failures of an attempt, and prints those that the previous attempt didn't have.
    pub fn report(&mut self, errors: &[Error]) {
        let previous = std::mem::take(&mut self.0);
        for error in errors {
            // The node and the number of attempts vary too.
            let key = error.to_string().split(" (node ").next().filter(|_| !error.is_outage()).map(str::to_owned);
            if self.0.insert(key.clone()) && !previous.contains(&key) {
                log::warn!("the command keeps its previous values: {error}");
            }
        }
    }
}
