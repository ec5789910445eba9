//! The last usable value of each reference.

use std::collections::BTreeMap;

use baokit::SecretValue;

use super::delivery::{Delivery, Layout};
use super::failures::Failures;
use super::sources::Values;
use crate::error::Result;

#[derive(Default)]
pub struct Current {
    values: Values,
    /// The newest values of all updates, including unusable ones.
    newest: Values,
    pub delivery: Delivery,
    failures: Failures,
}

impl Current {
    /// Applies all of `update`, or none of it.
    pub fn apply(&mut self, update: Values, layout: &Layout<'_>) -> Result<()> {
        let mut values = self.values.clone();
        values.extend(update);
        (self.delivery, self.values) = (layout.fill(&values)?, values);
        Ok(())
    }

    /// Applies the secrets that are usable, and warns about the others.
    pub fn update(&mut self, update: Result<Values>, layout: &Layout<'_>) {
        let errors = match update.map(|update| self.newest.extend(update)) {
            // A key that moves between two secrets needs both changes at the same time.
            Ok(()) if self.apply(self.newest.clone(), layout).is_ok() => Vec::new(),
            Ok(()) => self.changes().into_iter().filter_map(|it| self.apply(it, layout).err()).collect(),
            Err(error) => vec![error],
        };
        self.failures.report(&errors);
    }

    /// Returns the changed values of each secret.
    fn changes(&self) -> Vec<Values> {
        let mut changes = BTreeMap::<_, Values>::new();
        for (reference, value) in &self.newest {
            let old = self.values.get(reference).and_then(Option::as_ref);
            if old.map(SecretValue::expose) != value.as_ref().map(SecretValue::expose) {
                changes.entry(reference.source()).or_default().insert(reference.clone(), value.clone());
            }
        }
        changes.into_values().collect()
    }
}
