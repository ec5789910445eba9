//! Detects misspelled setting names. With `SECRET_POLICY`, for example, the service would run without its rules.

use std::collections::BTreeSet;

use baokit_core::config::{VariableNames, parse};

use super::table::SETTINGS;

/// Variables of other software that resemble a setting.
const UNRELATED: [&str; 3] = ["BAO_UI", "VAULT_UI", "OPENBAO_UI"];
/// For settings up to this length, only one edit counts as a typo, since two edits would likely give an unrelated name.
const SHORT_NAME: usize = 7;
/// If a setting's first word is at most this long, a typo must have the same letters in that word, so `PHP_URL` is not
/// a typo of `PDP_URL`. Settings up to `SHORT_NAME` long follow the same rule, so `KIND` is not a typo of `BIND`.
const SHORT_WORD: usize = 3;

/// Returns a warning for each variable that is not a setting, but is one or two edits from one. `host_settings` are the
/// variables that the host reads besides those of the client and the service.
///
/// ```
/// # mod baokit { pub use baokit_service as service; }
/// let warnings = baokit::service::settings::misspelled(["PATH", "SECRET_POLICY"], &[]);
/// assert_eq!(warnings, ["SECRET_POLICY is not a setting and is ignored: did you mean SECRETS_POLICY?"]);
/// ```
pub fn misspelled(variables: impl IntoIterator<Item = impl AsRef<str>>, host_settings: &[&str]) -> Vec<String> {
    let mut settings = names();
    settings.extend(host_settings.iter().map(|name| (*name).to_owned()));
    let warning = |variable: &str| {
        // The settings lookup also accepts a leading byte order mark.
        let variable = parse::without_mark(variable);
        if settings.contains(variable) || UNRELATED.contains(&variable) {
            return None;
        }
        let upper = variable.to_ascii_uppercase();
        let (_, meant) = settings.iter().filter_map(|name| Some((typo_distance(&upper, name)?, name))).min()?;
        Some(format!("{} is not a setting and is ignored: did you mean {meant}?", variable.escape_debug()))
    };
    variables.into_iter().filter_map(|variable| warning(variable.as_ref())).collect()
}

/// Returns the edit distance from `variable` to `setting`, or `None` if `variable` isn't a plausible typo of it.
fn typo_distance(variable: &str, setting: &str) -> Option<usize> {
    let max_edits = if setting.len() <= SHORT_NAME { 1 } else { 2 };
    if variable.len().abs_diff(setting.len()) > max_edits {
        return None;
    }
    let word = setting.split('_').next().unwrap_or_default();
    let letters = |name: &str| name.bytes().take(word.len()).collect::<BTreeSet<_>>();
    if (word.len() <= SHORT_WORD || setting.len() <= SHORT_NAME) && letters(variable) != letters(word) {
        return None;
    }
    Some(strsim::osa_distance(variable, setting)).filter(|edits| *edits <= max_edits)
}

/// Returns the variables of the client and the service.
#[must_use]
pub fn names() -> BTreeSet<String> {
    let own = SETTINGS.iter().flat_map(|setting| setting.variables).map(|name| (*name).to_owned());
    VariableNames::all().chain(own).collect()
}
