//! Adjusts clap's errors: adds hints, and hides what may be a secret.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Shows baokit's form of `kv get` and its `-field`.
pub fn add_hint(error: &mut clap::Error, arguments: &[OsString]) {
    let is_field =
        |argument: &OsString| matches!(argument.to_string_lossy().split('=').next(), Some("-field" | "--field"));
    let tip = match error.get(ContextKind::InvalidSubcommand) {
        Some(ContextValue::String(name)) if matches!(name.as_str(), "kv" | "get" | "put") => {
            "`kv get` is `baokit read MOUNT/PATH#KEY`, and `kv put` is `baokit write`; for the others, omit `kv`"
        }
        _ if error.kind() == ErrorKind::UnknownArgument && arguments.iter().any(is_field) => {
            "a field follows the path: `baokit read MOUNT/PATH#KEY`"
        }
        _ => return,
    };
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
}

/// Hides an unknown argument of a command that takes secrets, because it may be a misplaced value.
pub fn redact(error: &mut clap::Error, arguments: &[OsString]) {
    let stores_values =
        |argument: &OsString| matches!(argument.to_str(), Some("write" | "patch" | "rotate" | "import" | "login"));
    if error.kind() == ErrorKind::UnknownArgument && arguments.iter().any(stores_values) {
        error.insert(ContextKind::InvalidArg, ContextValue::String("********".to_owned()));
        let tip = "it is hidden because it may be a secret; pass values in a pipe or a file";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}
