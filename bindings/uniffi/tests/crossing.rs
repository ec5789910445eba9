//! FFI tests that can't be written in Kotlin: every error family, and values that Kotlin code can't construct.

#[path = "../src/tls_advice.rs"]
mod tls_advice;

use baokit_core::{Code, Error, MAX_DEPTH};
use baokit_uniffi::{BaokitError, Nested, UniFfiTag, Value, require_depth};
use uniffi::{Lift, Lower};

#[test]
fn error_codes_map_to_family_variants() {
    for code in Code::ALL {
        let case = match BaokitError::from(Error::new(*code)) {
            BaokitError::Caller { .. } => "caller",
            BaokitError::Policy { .. } => "policy",
            BaokitError::Server { .. } => "server",
            BaokitError::Transport { .. } => "transport",
            BaokitError::Internal { .. } => "bug",
        };
        assert_eq!(case, code.family().as_str(), "{}", code.as_str());
    }
}

/// Returns the serialised form of nested lists, as another language would write it, without building the value.
fn lists(levels: usize) -> Vec<u8> {
    let (mut list, mut null) = (Vec::new(), Vec::new());
    <Value as Lower<UniFfiTag>>::write(Value::Array { items: Nested(vec![Value::Null]) }, &mut list);
    <Value as Lower<UniFfiTag>>::write(Value::Null, &mut null);
    list.truncate(list.len() - null.len());
    [list.repeat(levels), null].concat()
}

#[test]
fn nesting_limit_matches_core() {
    fn read(levels: usize) -> uniffi::Result<Value> {
        <Value as Lift<UniFfiTag>>::try_read(&mut lists(levels).as_slice())
    }
    assert!(require_depth(100).is_ok() && require_depth(101).is_err() && require_depth(u32::MAX).is_err());
    for levels in [MAX_DEPTH + 1, 1_000_000, MAX_DEPTH + 1] {
        let Err(refused) = read(levels) else { panic!("{levels} levels were accepted") };
        let Ok(BaokitError::Caller { failure }) = refused.downcast() else { panic!("expected a caller error") };
        assert_eq!(failure.code.code, "INVALID_VALUE");
    }
    let mut value = read(MAX_DEPTH).unwrap_or_else(|error| panic!("{error}"));
    let mut levels = 0;
    while let Value::Array { items: Nested(mut items) } = value {
        levels += 1;
        value = items.remove(0);
    }
    assert_eq!(levels, MAX_DEPTH);
}

#[test]
fn phones_get_their_own_advice() {
    for (os, url, expected) in [
        ("android", "http://a", "cleartext for this host in the network security configuration"),
        ("android", "https://a", "CA in the network security configuration"),
        ("ios", "http://a", "App Transport Security exception"),
        ("ios", "https://a", "CA in a configuration profile"),
    ] {
        assert!(tls_advice::tls_advice(os, url).contains(expected), "{os} {url}");
    }
}
