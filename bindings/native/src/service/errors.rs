//! Collects all errors in the settings instead of stopping at the first.

use std::collections::BTreeMap;

use crate::{Code, Error, Result};

/// Calls `read` and collects all settings errors, whereas `from_lookup` stops at the first. Each missing or invalid
/// value is replaced by a placeholder, and the settings are read again until they are valid. Returns `None` for the
/// settings if no placeholder is accepted. If there are errors, the settings contain placeholders and must not be used.
pub fn with_faults<T>(
    lookup: impl Fn(&str) -> Option<String>,
    read: impl Fn(&dyn Fn(&str) -> Option<String>) -> Result<T>,
) -> (Option<T>, Vec<Error>) {
    const PLACEHOLDERS: [&str; 4] = ["https://localhost/stands-in", "1", "127.0.0.1", "stands-in-for-a-long-text"];
    let (mut errors, mut tried) = (Vec::new(), BTreeMap::<String, usize>::new());
    loop {
        let error = match read(&|key: &str| match tried.get(key) {
            None => lookup(key),
            Some(attempts) => PLACEHOLDERS.get(attempts - 1).map(|other| (*other).to_owned()),
        }) {
            Ok(settings) => return (Some(settings), errors),
            Err(error) => error,
        };
        let key = error.subject().unwrap_or_default().to_owned();
        let is_setting = matches!(error.code(), Code::MissingSetting | Code::InvalidSetting);
        let attempts = tried.entry(key).or_default();
        *attempts += 1;
        if *attempts == 1 {
            errors.push(error);
        }
        if *attempts > PLACEHOLDERS.len() || !is_setting {
            return (None, errors);
        }
    }
}
