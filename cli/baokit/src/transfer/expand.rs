//! Expands `${NAME}` in the dotenv input of an import.

use std::collections::{BTreeMap, BTreeSet};

use baokit::doctor::dotenv::Assignment;
use baokit::reference::{Kind, classify, is_own_setting};
use zeroize::Zeroizing;

use crate::error::Result;
use crate::expansion::{Expander, Selection, Variable};

/// What an earlier line has assigned.
enum Earlier<'a> {
    Text(&'a str),
    /// The URI of a reference, or `None` for text with placeholders.
    Secret(Option<&'a str>),
}

impl<'a> Earlier<'a> {
    fn of(Assignment { name, value, .. }: &'a Assignment) -> Self {
        match classify(value) {
            _ if is_own_setting(name) => Self::Text(value),
            Kind::Reference(reference) => Self::Secret(Some(reference.uri)),
            Kind::Placeholder => Self::Secret(None),
            Kind::Mistake(_) | Kind::Text => Self::Text(value),
        }
    }
}

/// Replaces the names that an earlier line has set, and warns of the file's other names. It never reads the environment.
pub fn earlier_names(assignments: Vec<&mut Assignment>) -> Result<()> {
    let defined: BTreeSet<_> = assignments.iter().map(|assignment| assignment.name.clone()).collect();
    let mut earlier = BTreeMap::<&str, Earlier<'_>>::new();
    let mut expander = Expander::default();
    for assignment in assignments {
        let Assignment { name, value, line, .. } = &*assignment;
        let Selection { offsets, kept, is_complete } =
            Selection::new(assignment, |name| earlier.contains_key(name), &defined);
        if let Some(kept) = kept {
            log::warn!(
                "line {line}: {name} keeps ${{{kept}}} as it is: write its value there, or use single quotes to store \
                 this text"
            );
        }
        let expanded = expander.replace(value, 0..value.len(), &offsets, |variable| value_of(variable, &earlier));
        assignment.value = expanded.map_err(|error| error.context(format_args!("line {line}: {name}")))?;
        match Earlier::of(assignment) {
            Earlier::Text(_) if !is_complete => earlier.remove(assignment.name.as_str()),
            value => earlier.insert(assignment.name.as_str(), value),
        };
    }
    Ok(())
}

fn value_of(variable: &Variable<'_>, earlier: &BTreeMap<&str, Earlier<'_>>) -> Result<Zeroizing<String>> {
    let value = match earlier.get(variable.name) {
        Some(Earlier::Secret(uri)) => return Err(variable.secret_error(*uri)),
        Some(Earlier::Text(text)) => Some(*text),
        None => None,
    };
    Ok(variable.select(value).unwrap_or_default().to_owned().into())
}
