//! Fuzzes key sets and discovery documents.

use std::cell::OnceCell;

use baokit_service::bearer::{Bearer, Presented};
use baokit_service::settings::Settings;
use base64ct::{Base64UrlUnpadded, Encoding};
use serde_json::{Value, json};

use crate::Verdict;
use crate::keys::Key;
use crate::world::{ISSUER, START, World, json as json_response, poll_once, settings};

struct Fixture {
    with_jwks_url: Settings,
    with_discovery: Settings,
    /// Each key's placeholder, its JWK, and a token signed with it.
    keys: Vec<(&'static str, String, String)>,
    set: String,
}

thread_local!(static FIXTURE: OnceCell<Fixture> = const { OnceCell::new() });

fn fixture() -> Fixture {
    let claims = json!({"iss": ISSUER, "sub": "alice", "aud": "crud.secrets", "exp": START + 3600});
    // Omit `kid`, so that every key in the set is tried.
    let token = |key: &Key| key.sign(&json!({"alg": key.alg(), "typ": "at+jwt"}), &claims);
    let keys = [("@ed", Key::ed(1)), ("@ec", Key::ec(1)), ("@rsa", Key::rsa())];
    let salt = ("TENANT_SALT", "the salt of the fuzzer");
    Fixture {
        with_jwks_url: settings(&[("OIDC_ISSUER", ISSUER), ("AUTH_JWKS_URL", "https://issuer.example/keys"), salt]),
        with_discovery: settings(&[("OIDC_ISSUER", ISSUER), salt]),
        set: json!({"keys": [keys[0].1.jwk()]}).to_string(),
        keys: keys.iter().map(|(name, key)| (*name, key.jwk().to_string(), token(key))).collect(),
    }
}

/// Runs one input. If the first byte is even, the remaining bytes are a key set; otherwise they are a discovery
/// document. In a key set, `@ed`, `@ec` and `@rsa` expand to JWKs.
pub fn run(data: &[u8]) -> Verdict {
    let Some((mode, data)) = data.split_first() else { return Verdict::Reject };
    FIXTURE.with(|cell| {
        let fixture = cell.get_or_init(fixture);
        if mode % 2 == 0 { key_set(fixture, data) } else { document(fixture, data) }
    })
}

fn accepts(world: &World, bearer: &Bearer, token: &str) -> bool {
    let authorization = format!("Bearer {token}");
    let headers = [authorization.as_str()];
    let mut presented = Presented::new("GET", "/api/secrets/value");
    presented.authorization = &headers;
    poll_once(bearer.authenticate(world, &presented)).is_ok()
}

fn key_set(fixture: &Fixture, data: &[u8]) -> Verdict {
    let mut body = data.to_vec();
    if let Ok(text) = std::str::from_utf8(data) {
        let filled = fixture.keys.iter().fold(text.to_owned(), |text, (name, key, _)| text.replace(name, key));
        body = filled.into_bytes();
    }
    let held = serde_json::from_slice::<Value>(&body).unwrap_or_default();
    let world = World::new(move |_, _| json_response(200, &body));
    let bearer = Bearer::new(&fixture.with_jwks_url);
    for (_, key, token) in &fixture.keys {
        if accepts(&world, &bearer, token) {
            let key: Value = serde_json::from_str(key).expect("the key is JSON");
            let set = held["keys"].as_array().expect("the set has keys");
            let is_in_set = set.iter().any(|candidate| is_same_key(&key, candidate));
            assert!(is_in_set, "a token was accepted whose key is not in the set");
        }
    }
    Verdict::Keep
}

/// Compares only the members that `key` has: RFC 7517 ignores others, such as an `e` in an Ed25519 key.
fn is_same_key(key: &Value, candidate: &Value) -> bool {
    let mut members = ["kty", "crv", "x", "y", "n", "e"].into_iter().filter(|name| key.get(name).is_some());
    members.all(|name| match name {
        "n" | "e" => number(&key[name]) == number(&candidate[name]),
        _ => key[name] == candidate[name],
    })
}

/// Decodes a base64url integer, dropping leading zeros.
fn number(text: &Value) -> Vec<u8> {
    let bytes = Base64UrlUnpadded::decode_vec(text.as_str().unwrap_or_default()).unwrap_or_default();
    bytes.into_iter().skip_while(|byte| *byte == 0).collect()
}

fn document(fixture: &Fixture, data: &[u8]) -> Verdict {
    let (body, set) = (data.to_vec(), fixture.set.clone());
    let world = World::new(move |request, _| {
        let is_document = request.target() == "/.well-known/openid-configuration";
        json_response(200, if is_document { &body } else { set.as_bytes() })
    });
    let bearer = Bearer::new(&fixture.with_discovery);
    let token = &fixture.keys[0].2;
    if accepts(&world, &bearer, token) {
        let document: Value = serde_json::from_slice(data).expect("the document is JSON");
        assert_eq!(document["issuer"], ISSUER);
    }
    for address in world.requested() {
        let read = url::Url::parse(&address).expect("the requested URL is valid");
        assert_eq!(read.scheme(), "https", "keys must be fetched over TLS");
        assert!(read.username().is_empty() && read.password().is_none() && read.fragment().is_none());
    }
    Verdict::Keep
}
