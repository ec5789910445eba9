//! Adjusts clap's errors: adds hints and colour, and hides what may be a secret.

use std::ffi::OsString;
use std::io::{self, Write};

use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::output;

/// Shows baokit's form of another tool's command, and of `-field`.
pub fn add_hint(error: &mut clap::Error, arguments: &[OsString]) {
    let is_field =
        |argument: &OsString| matches!(argument.to_string_lossy().split('=').next(), Some("-field" | "--field"));
    let tip = match error.get(ContextKind::InvalidSubcommand) {
        Some(ContextValue::String(name)) => equivalent(name),
        _ if error.kind() == ErrorKind::UnknownArgument && arguments.iter().any(is_field) => {
            Some("a field follows the path: `baokit read MOUNT/PATH#KEY`")
        }
        _ => None,
    };
    if let Some(tip) = tip {
        // clap's own suggestion goes by spelling alone.
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}

fn equivalent(command: &str) -> Option<&'static str> {
    Some(match command {
        "kv" | "get" | "put" => {
            "`kv get` is `baokit read MOUNT/PATH#KEY`, and `kv put` is `baokit write`; for the others, omit `kv`"
        }
        "set" => "`baokit write MOUNT/PATH#KEY` reads a value from a prompt or a pipe",
        "rm" => "`baokit delete MOUNT/PATH` deletes a secret; `baokit edit` removes keys",
        "exec" => "`baokit run -- COMMAND` runs a command with its secrets",
        "tree" => "`baokit list --tree MOUNT/` shows a tree",
        _ => return None,
    })
}

/// Prints an error, or the help or version. clap's own colours would take several more dependencies.
pub fn print(error: &clap::Error) {
    // A failure to print has nowhere to be reported.
    let _ = match error.to_string().strip_prefix("error:") {
        Some(rest) => write!(io::stderr(), "{}{rest}", output::red("error:")),
        None => error.print(),
    };
}

/// Hides an unknown argument of a command that takes secrets, because it may be a misplaced value.
pub fn redact(error: &mut clap::Error, arguments: &[OsString]) {
    let stores_values = |argument: &OsString| {
        matches!(argument.to_str(), Some("write" | "edit" | "patch" | "rotate" | "import" | "login"))
    };
    if error.kind() == ErrorKind::UnknownArgument && arguments.iter().any(stores_values) {
        error.insert(ContextKind::InvalidArg, ContextValue::String("********".to_owned()));
        let tip = "it is hidden because it may be a secret; pass values in a pipe or a file";
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
}
