//! Behaviour of the `uri` types that the shared vectors don't cover: equality, parts, error messages and the guard.

#![allow(clippy::unwrap_used)]

use std::num::NonZeroU64;

use baokit_core::Code;
use baokit_core::uri::path::{Mount, SecretPath};
use baokit_core::uri::tenant::TenantGuard;
use baokit_core::uri::{
    MAX_LENGTH, MAX_VERSION, ParseOptions, PointerTarget, Provider, SecretPointer, SecretPrefix, SecretRef, SecretUri,
};

fn uri(text: &str) -> SecretUri {
    SecretUri::parse(text).unwrap()
}

#[test]
fn all_parse_methods_agree() {
    let text = "openbao+kv2://secret/app#token";
    assert_eq!(text.parse::<SecretUri>().unwrap(), uri(text));
    assert_eq!(SecretUri::try_from(text).unwrap(), uri(text));
    assert_eq!(ParseOptions::new().parse(text).unwrap(), uri(text));
    assert_eq!(SecretRef::parse(text).unwrap(), SecretRef::Uri(uri(text)));
}

#[test]
fn uri_serializes_as_canonical_string() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Settings {
        uri: SecretUri,
        folder: SecretPrefix,
    }
    let text = r#"{"uri":"openbao+kv2://secret/%61pp","folder":"openbao+kv2://secret/app"}"#;
    let settings: Settings = serde_json::from_str(text).unwrap();
    assert_eq!(AsRef::<str>::as_ref(&settings.uri), "openbao+kv2://secret/app");
    let written = serde_json::to_string(&settings).unwrap();
    assert_eq!(written, r#"{"uri":"openbao+kv2://secret/app","folder":"openbao+kv2://secret/app/"}"#);
    let error = serde_json::from_str::<Settings>(r#"{"uri":"secret/app","folder":""}"#).err().unwrap().to_string();
    assert!(error.contains("INVALID_URI"), "{error}");
}

#[test]
fn whole_and_with_version_derive_valid_uris() {
    let pinned = uri("openbao+kv2://secret/app#token?version=3");
    assert_eq!(pinned.whole(), uri("openbao+kv2://secret/app"));
    assert_eq!(pinned.whole().fragment(), None);
    assert_eq!(pinned.with_version(None).unwrap(), uri("openbao+kv2://secret/app#token"));
    let four = pinned.with_version(NonZeroU64::new(4)).unwrap();
    assert_eq!(four, uri("openbao+kv2://secret/app#token?version=4"));
    assert_eq!(four.version(), NonZeroU64::new(4));
    let last = pinned.with_version(NonZeroU64::new(MAX_VERSION)).unwrap();
    assert_eq!(uri(last.as_str()), last);
    assert_eq!(pinned.with_version(NonZeroU64::new(MAX_VERSION + 1)).unwrap_err().code(), Code::InvalidVersion);

    let longest = uri(&format!("openbao+kv2://secret/{}", "a".repeat(MAX_LENGTH - 21)));
    assert_eq!(longest.with_version(NonZeroU64::new(1)).unwrap_err().code(), Code::UriTooLong);
}

#[test]
fn uri_is_built_from_validated_parts() {
    let (mount, path) = (Mount::parse("käse").unwrap(), SecretPath::parse("a b".replace(' ', "%20").as_str()).unwrap());
    let built = SecretUri::new(Provider::HashiCorp, &mount, &path).unwrap();
    assert_eq!(built, uri("hashicorp+kv2://käse/a%20b"));
    assert_eq!((built.mount_wire(), built.path_wire()), (mount.wire(), path.wire()));
    let long = SecretPath::parse(&"a".repeat(MAX_LENGTH)).unwrap();
    assert_eq!(SecretUri::new(Provider::OpenBao, &mount, &long).unwrap_err().code(), Code::UriTooLong);
}

#[test]
fn prefix_exposes_its_parts() {
    let folder = SecretPrefix::parse("openbao+kv2://secret/a/k%c3%a4se/").unwrap();
    assert_eq!((folder.mount_wire(), folder.path_wire()), ("secret", "a/k%C3%A4se"));
    assert_eq!((folder.mount().as_ref(), folder.path().as_ref()), ("secret", "a/käse"));
    assert!(!folder.is_wildcard());
    let all = ParseOptions::new().wildcard(true).parse_prefix("openbao+kv2://secret/*").unwrap();
    assert_eq!((all.mount_wire(), all.path_wire(), all.is_wildcard()), ("secret", "", true));
    assert_ne!(all, SecretPrefix::parse("openbao+kv2://secret/").unwrap());
}

#[test]
fn errors_name_problem_without_leaking_secrets() {
    let text = |input: &str| SecretUri::parse(input).unwrap_err().to_string();
    let output = text("openbao+kv2://secret/app/my name/x");
    assert!(output.contains("path \"my name\"") && output.contains("%20"), "{output}");
    assert!(text("openbao+kv2://secret/a\u{1b}[31mb").contains("a\\u{1b}[31mb"));
    assert!(text("openbao+kv2://secret/a\u{202e}b").contains("\\u{202e}"));
    let long = text(&format!("openbao+kv2://secret/{} x", "y".repeat(1500)));
    assert!(long.len() < 300 && long.contains("..."), "{long}");
    assert!(text("openbao+kv2://secret/a\\b").contains("%5C") && text("openbao+kv2://secret/a*").contains("%2A"));
    // Credentials in the URI, as in database URLs, must not leak, whatever characters the password contains.
    let guard = TenantGuard::new("dev", ["secret"]).unwrap();
    for uri in [
        "user:canary@secret/app",
        "user:ca#nary@secret/a b",
        "user:ca/nary#x@secret/app",
        "u:canary@secret/",
        "canary@secret/app",
    ] {
        let uri = format!("openbao+kv2://{uri}");
        let error = SecretUri::parse(&uri).and_then(|uri| guard.admit(uri)).unwrap_err();
        assert_eq!(error.code(), Code::InvalidUri, "{error}");
        assert!(!error.to_string().contains("ca") || !error.to_string().contains("nary"), "{error}");
    }
    let error = guard.admit(uri("openbao+kv2://canary@other/app")).unwrap_err();
    assert!(error.code() == Code::TenantMountMismatch && !error.to_string().contains("canary"), "{error}");
    // Input that isn't a URI may be a token passed by mistake, so errors don't echo it.
    assert!(!text("hvs.canary").contains("canary"));
    assert!(!text("s.canary://x y").contains("x y"));
}

#[test]
fn guard_admits_only_listed_mounts() {
    let guard = TenantGuard::new("acme", ["secret", "kv"]).unwrap();
    let admitted = guard.admit(uri("openbao+kv2://kv/app#token?version=3")).unwrap();
    assert_eq!(admitted.uri(), &uri("openbao+kv2://kv/app#token?version=3"));
    assert_eq!(admitted.whole().as_str(), "openbao+kv2://kv/app");
    assert_eq!(admitted.to_string(), "openbao+kv2://kv/app#token?version=3");
    assert_eq!(guard.tenant(), "acme");
    assert_eq!(guard.mounts().len(), 2);
    assert!(guard.check_mount(&Mount::parse("kv").unwrap()).is_ok());

    let refused = guard.check_mount(&Mount::parse("other").unwrap()).unwrap_err();
    assert_eq!(refused.code(), Code::TenantMountMismatch);
    assert!(refused.to_string().contains("\"other\"") && refused.to_string().contains("\"acme\""));
    let prefix = SecretPrefix::parse("openbao+kv2://other/").unwrap();
    assert_eq!(guard.admit_prefix(prefix).unwrap_err().code(), Code::TenantMountMismatch);
}

#[test]
fn longest_allowed_mount_wins() {
    let guard = TenantGuard::new("acme", ["team", "team/kv", "a/b/c/"]).unwrap().listed_in("allowed_mounts");
    for (text, mount, path) in [
        ("team/kv/app", "team/kv", "app"),
        ("team/kv2/app", "team", "kv2/app"),
        ("team/kv", "team", "kv"),
        ("a/b/c/d/e", "a/b/c", "d/e"),
    ] {
        let parsed = uri(&format!("openbao+kv2://{text}#key?version=3"));
        let admitted = guard.admit(parsed.clone()).unwrap();
        assert_eq!((admitted.mount().as_ref(), admitted.path().as_ref()), (mount, path));
        assert_eq!((admitted.whole().path_wire(), admitted.fragment().as_deref()), (path, Some("key")));
        assert_eq!(*admitted.uri(), parsed, "the URI is unchanged");
        let known = ParseOptions::new().mounts(guard.mounts()).parse(parsed.as_str()).unwrap();
        assert_eq!((known.mount_wire(), known.path_wire()), (mount, path));
    }
    let root = guard.admit_prefix(SecretPrefix::parse("openbao+kv2://team/kv").unwrap()).unwrap();
    assert_eq!((root.mount_wire(), root.path_wire()), ("team/kv", ""));
    let error = guard.admit(uri("openbao+kv2://a/b/x")).unwrap_err().to_string();
    assert!(error.contains("\"a/b/c\"") && error.contains("allowed_mounts"), "{error}");
    assert!(!error.contains("TENANT_ALLOWED_MOUNTS, "), "{error}");
}

#[test]
fn pointer_exposes_its_target() {
    let file = SecretPointer::parse("FILE:backup:db").unwrap();
    assert_eq!(file.target(), PointerTarget::File { store: "backup", name: "db" });
    let row = SecretPointer::parse("db:credentials:6F1C2D3E-0A1B-4C5D-8E9F-00112233AABB").unwrap();
    assert_eq!(row.target(), PointerTarget::DbCredentials { id: "6f1c2d3e-0a1b-4c5d-8e9f-00112233aabb" });
    assert_eq!(SecretPointer::parse("file:x").unwrap(), SecretPointer::parse("file:primary:x").unwrap());
    assert!(matches!(SecretRef::parse("file:x").unwrap(), SecretRef::Pointer(_)));
}
