//! Finds variables that are valid, but probably not what the user meant.

use baokit::Code;
use baokit::reference::{Certainty, Kind, classify, examine, find_missing_scheme, is_own_setting};

use super::template::warn_about_variable;
use super::treatment::Treatment;
use crate::environment::Environment;
use crate::error::{Error, Result};
use crate::warnings::ONCE;

/// Warns about each variable that holds a path and a key in a mount of `TENANT_ALLOWED_MOUNTS`, without a scheme.
pub fn warn_if_scheme_is_missing(environment: &Environment, treatment: &Treatment) {
    let entries = environment.text("TENANT_ALLOWED_MOUNTS").unwrap_or_default();
    // An entry may name its engine, as in `openbao+kv1:legacy`.
    let mounts: Vec<_> = entries.split(',').filter_map(|entry| entry.trim().rsplit(':').next()).collect();
    let variables = environment.iter().filter_map(|(name, value)| Some((name.to_str()?, value.to_str()?)));
    for (name, value) in variables.filter(|(name, _)| !treatment.is_literal(name)) {
        // A mistake that doesn't depend on the mounts was reported when the variable was parsed.
        if let Some(mistake) = mounts.iter().find_map(|mount| find_missing_scheme(value, mount))
            && classify(value) == Kind::Text
        {
            warn_about_variable(name, &mistake);
        }
    }
}

/// Keeps `--from` from passing on a stored reference. Resolving it would let its writer select any other secret.
pub fn reject_reference(name: &str, value: &str, origin: &str) -> Result<()> {
    if is_own_setting(name) || !matches!(classify(value), Kind::Reference(_) | Kind::Placeholder) {
        return Ok(());
    }
    let message = format!(
        "{origin} holds a reference, which --from doesn't resolve: move it to an env file, or add --literal {name}"
    );
    if examine(value).1 == Certainty::Certain {
        return Err(Error::usage(format!("{}: {message}", Code::InvalidUri)));
    }
    log::warn!(target: ONCE, "{message}");
    Ok(())
}
