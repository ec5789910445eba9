//! How messages refer to a file that holds a credential. People sometimes put the credential itself where its file's
//! name belongs, so a name is shown only if it is clearly a path.

/// Returns `path` if it is absolute, or starts with `./`, `../` or `~`. Windows' forms count on every platform, because
/// WebAssembly can't tell where it runs. It is public for the hosts, and isn't part of the stable API.
#[must_use]
pub fn quotable_path(path: &str) -> Option<&str> {
    let after_drive =
        path.strip_prefix(|letter: char| letter.is_ascii_alphabetic()).and_then(|it| it.strip_prefix(':'));
    let rest = after_drive.or_else(|| path.strip_prefix("..")).or_else(|| path.strip_prefix('.')).unwrap_or(path);
    (path.starts_with('~') || rest.starts_with(['/', '\\'])).then_some(path)
}

/// Returns `path` for debug output, or a placeholder if it may be a credential.
pub(crate) fn redacted_path(path: &str) -> &str {
    quotable_path(path).unwrap_or("[redacted]")
}

/// Returns an error's subject for a file that holds a credential: its setting, and its path if that is safe to show.
/// It is public for the hosts, and isn't part of the stable API.
#[must_use]
pub fn credential_file_name(setting: &str, path: &str) -> String {
    match quotable_path(path) {
        Some(path) => format!("{setting} {path}"),
        None => setting.to_owned(),
    }
}
