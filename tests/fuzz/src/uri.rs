//! Fuzzes URIs, prefixes and pointers with every combination of parse options.

use baokit_core::uri::path::{Mount, SecretPath};
use baokit_core::uri::{MAX_LENGTH, ParseOptions, SecretPointer, SecretPrefix, SecretRef, SecretUri};
use url::Url;

use crate::Verdict;

/// Runs one input. The first byte holds flags: accept legacy syntax (1), allow wildcards (2), pass the first line as a
/// separate mount (4), and configure a two-segment mount (8). The rest is the string to parse.
pub fn run(data: &[u8]) -> Verdict {
    let Some((flags, text)) = data.split_first() else { return Verdict::Reject };
    let Ok(text) = std::str::from_utf8(text) else { return Verdict::Reject };
    let (mount, text) = match text.split_once('\n') {
        Some((mount, text)) if flags & 4 != 0 => (Some(mount), text),
        _ => (None, text),
    };
    let nested = [Mount::parse("team/kv").expect("valid mount")];
    let known = ParseOptions::new().mounts(if flags & 8 == 0 { &[] } else { &nested });
    let options = known.accept_legacy(flags & 1 != 0).wildcard(flags & 2 != 0).mount(mount);

    let strict = SecretUri::parse(text);
    match options.parse(text) {
        Ok(uri) => {
            assert!(mount.is_none(), "accepted a mount given twice");
            check(&uri, known);
            if let Ok(strict) = &strict {
                assert_eq!(*strict, uri, "strict and lenient parsing disagree");
            }
        }
        Err(error) => {
            assert!(strict.is_err() || mount.is_some(), "lenient parsing rejected a valid URI");
            check_printable(&error.to_string());
        }
    }
    match options.parse_prefix(text) {
        Ok(prefix) => {
            assert!(mount.is_none(), "accepted a mount given twice");
            assert!(!prefix.is_wildcard() || flags & 2 != 0, "accepted a wildcard without the option");
            check_prefix(&prefix, known);
        }
        Err(error) => check_printable(&error.to_string()),
    }
    match options.parse_ref(text) {
        Ok(SecretRef::Pointer(pointer)) => check_pointer(&pointer),
        Ok(SecretRef::Uri(uri)) => assert_eq!(options.parse(text).ok(), Some(uri)),
        Ok(_) => panic!("unknown SecretRef variant"),
        Err(error) => check_printable(&error.to_string()),
    }
    Verdict::Keep
}

fn check(uri: &SecretUri, known: ParseOptions<'_>) {
    let text = uri.as_str();
    canonical(text);
    let again = known.parse(text).expect("the canonical form parses");
    assert_eq!(again.as_str(), text, "canonicalisation must be idempotent");
    assert_eq!(again, *uri);
    assert_eq!((again.provider(), again.version(), again.fragment()), (uri.provider(), uri.version(), uri.fragment()));
    assert_eq!((again.mount_wire(), again.path_wire()), (uri.mount_wire(), uri.path_wire()));
    assert!(!uri.path_wire().is_empty());
    wire(uri.mount_wire(), uri.path_wire());
    assert_eq!(Mount::parse(&uri.mount()).expect("the component parses").wire(), uri.mount_wire());
    assert_eq!(SecretPath::parse(&uri.path()).expect("the component parses").wire(), uri.path_wire());
    let password = uri.mount().split_once(':').is_some_and(|(_, rest)| rest.contains('@'));
    assert!(!password, "the mount looks like user:password@host");
    let whole = uri.whole();
    assert_eq!(SecretUri::parse(whole.as_str()).ok(), Some(whole.clone()));
    assert!(whole.fragment().is_none() && whole.version().is_none());
    if let Ok(latest) = uri.with_version(None) {
        assert_eq!(SecretUri::parse(latest.as_str()).ok(), Some(latest.clone()));
        assert_eq!(latest.with_version(uri.version()).ok().as_ref(), Some(uri));
    }
}

fn check_prefix(prefix: &SecretPrefix, known: ParseOptions<'_>) {
    let text = prefix.as_str();
    canonical(text);
    let again = known.wildcard(true).parse_prefix(text).expect("the canonical form parses");
    assert_eq!(again.as_str(), text, "canonicalisation must be idempotent");
    assert_eq!((&again, again.is_wildcard()), (prefix, prefix.is_wildcard()));
    wire(prefix.mount_wire(), prefix.path_wire());
    assert_eq!(Mount::parse(&prefix.mount()).expect("the component parses").wire(), prefix.mount_wire());
    if !prefix.path_wire().is_empty() {
        assert_eq!(SecretPath::parse(&prefix.path()).expect("the component parses").wire(), prefix.path_wire());
    }
}

fn check_pointer(pointer: &SecretPointer) {
    canonical(pointer.as_str());
    let again = SecretPointer::parse(pointer.as_str()).expect("the canonical form parses");
    assert_eq!((again.as_str(), again.target()), (pointer.as_str(), pointer.target()));
    assert!(
        !pointer.as_str().contains(['/', '\\', '%', '\0']) && !pointer.as_str().contains(":."),
        "the pointer allows path traversal"
    );
}

fn canonical(text: &str) {
    assert!(text.len() <= MAX_LENGTH, "too long");
    assert!(text.bytes().all(|byte| byte.is_ascii_graphic()), "the canonical form must be visible ASCII");
}

/// Checks that the request path has no dot segments, even if a backslash is treated as a slash, and that URL parsing
/// leaves it unchanged.
fn wire(mount: &str, path: &str) {
    let lower = format!("{mount}/{path}").to_ascii_lowercase();
    for name in lower.strip_suffix('/').unwrap_or(&lower).split('/') {
        assert!(!name.is_empty() && name.split("%5c").all(|piece| !matches!(piece, "." | "..")), "bad segment");
    }
    for escape in ["%2f", "%2e", "%00", "%0a", "%0d"] {
        assert!(!lower.contains(escape), "{escape} on the wire");
    }
    let target = format!("/v1/{mount}/data/{path}");
    let read = Url::parse(&format!("https://bao.example{target}")).expect("valid URL");
    assert_eq!(
        (read.path(), read.query(), read.fragment()),
        (target.as_str(), None, None),
        "URL parsing changed the path"
    );
}

/// Checks that an error has no control characters. Errors are logged, so they must not echo line breaks or terminal
/// escapes from the input.
fn check_printable(error: &str) {
    assert!(!error.chars().any(char::is_control), "a control character in an error");
}
