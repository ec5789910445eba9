//! Fuzzes access tokens: raw strings, mutations of valid tokens, and arbitrary signed content.

use std::cell::OnceCell;

use baokit_core::Host;
use baokit_service::bearer::{Bearer, Presented};
use baokit_service::caller::Caller;
use serde_json::{Value, json};

use crate::Verdict;
use crate::keys::Key;
use crate::world::{ISSUER, START, World, poll_once, settings};

/// The issuer's keys, a service that trusts them, and tokens that it accepts.
struct Fixture {
    world: World,
    bearer: Bearer,
    signer: Key,
    unknown_key: Key,
    tokens: Vec<String>,
}

thread_local!(static FIXTURE: OnceCell<Fixture> = const { OnceCell::new() });

fn fixture() -> Fixture {
    let keys = [("ed", Key::ed(1)), ("ec", Key::ec(1)), ("rsa", Key::rsa())];
    let set: Vec<Value> = keys.iter().map(|(kid, key)| key.jwk_with(json!({"kid": kid, "use": "sig"}))).collect();
    let set = json!({"keys": set}).to_string();
    let claims = json!({
        "iss": ISSUER, "sub": "alice", "aud": "crud.secrets", "client_id": "cli", "scope": "secrets.read",
        "jti": "t1", "iat": START, "exp": START + 1_000_000_000,
    });
    let fixture = Fixture {
        world: World::new(move |_, _| crate::world::json(200, set.as_bytes())),
        bearer: Bearer::new(&settings(&[
            ("OIDC_ISSUER", ISSUER),
            ("AUTH_JWKS_URL", "https://issuer.example/keys"),
            ("TENANT_SALT", "the salt of the fuzzer"),
        ])),
        signer: Key::ed(1),
        unknown_key: Key::ed(2),
        tokens: keys.iter().map(|(kid, key)| key.token(kid, &claims)).collect(),
    };
    for token in &fixture.tokens {
        assert!(fixture.accepts(token).is_some(), "rejected a valid token");
    }
    fixture
}

impl Fixture {
    fn accepts(&self, token: &str) -> Option<Caller> {
        let authorization = format!("Bearer {token}");
        let headers = [authorization.as_str()];
        let mut presented = Presented::new("GET", "/api/secrets/value");
        presented.authorization = &headers;
        match poll_once(self.bearer.authenticate(&self.world, &presented)) {
            Ok(authenticated) => Some(authenticated.caller),
            Err(error) => {
                assert!(!error.to_string().chars().any(char::is_control), "a control character in an error");
                None
            }
        }
    }
}

/// Runs one input. The first byte, modulo 4, selects what follows: a string (0), a string with one byte mutated (1),
/// or a header line and a payload, signed by the issuer (2) or an untrusted key (3). In strings, `@0` expands to the
/// first valid token, and `@h0`, `@p0` and `@s0` to its header, payload and signature.
pub fn run(data: &[u8]) -> Verdict {
    let Some((mode, data)) = data.split_first() else { return Verdict::Reject };
    FIXTURE.with(|cell| {
        let fixture = cell.get_or_init(fixture);
        match mode % 4 {
            2 | 3 => signed(fixture, data, mode % 4 == 2),
            change => match text(data, change == 1, &fixture.tokens) {
                None => Verdict::Reject,
                Some(text) => {
                    if fixture.accepts(&text).is_some() {
                        let sent = text.trim_matches([' ', '\t']);
                        assert!(fixture.tokens.iter().any(|token| token == sent), "accepted a forged token");
                    }
                    Verdict::Keep
                }
            },
        }
    })
}

fn signed(fixture: &Fixture, data: &[u8], by_issuer: bool) -> Verdict {
    let Some((header, payload)) = halves(data) else { return Verdict::Reject };
    let key = if by_issuer { &fixture.signer } else { &fixture.unknown_key };
    let Some(caller) = fixture.accepts(&key.sign_raw(header, payload)) else { return Verdict::Keep };
    assert!(by_issuer, "accepted a token signed with an untrusted key");
    let header: Value = serde_json::from_str(header).expect("the header is JSON");
    assert_eq!(header["alg"], "EdDSA");
    assert!(["crit", "jku", "x5u", "jwk"].iter().all(|name| header.get(name).is_none()));
    let claims: Value = serde_json::from_str(payload).expect("the payload is JSON");
    assert_eq!(claims["iss"], ISSUER);
    // Allow a minute of clock skew. Read the clock here, because a token with an unknown key may have advanced it.
    let now = fixture.world.now().wall.as_secs_f64();
    assert!(claims["exp"].as_f64().is_some_and(|end| end > now - 61.0), "accepted an expired token");
    for name in ["nbf", "iat"] {
        let begins = claims.get(name).map(|value| value.as_f64().expect("the claim is a number"));
        assert!(begins.is_none_or(|begins| begins < now + 61.0), "{name} is in the future");
    }
    assert_eq!(caller.subject.as_deref(), claims["sub"].as_str());
    assert_eq!(caller.token_jti.as_deref(), claims["jti"].as_str());
    assert!(claims.get("cnf").is_none(), "accepted a bound token without a proof");
    let audience = claims.get("aud").filter(|audience| **audience != json!([]));
    assert_eq!(audience.is_some(), !caller.audience.is_empty(), "the audience doesn't match the claims");
    Verdict::Keep
}

/// Splits the input into header and payload at the first newline.
pub(crate) fn halves(data: &[u8]) -> Option<(&str, &str)> {
    std::str::from_utf8(data).ok()?.split_once('\n')
}

/// Expands the token placeholders in `data`. If `change` is set, also replaces one byte: the first three bytes of
/// `data` give its position and new value. Returns `None` if the input is too short or the result can't be sent in a
/// header.
pub(crate) fn text(data: &[u8], change: bool, tokens: &[String]) -> Option<String> {
    let (edit, data) = if change { data.split_at_checked(3)? } else { data.split_at(0) };
    let mut text = std::str::from_utf8(data).ok()?.to_owned();
    for (number, token) in tokens.iter().enumerate() {
        let mut parts = token.split('.');
        for name in ["h", "p", "s"] {
            text = text.replace(&format!("@{name}{number}"), parts.next().unwrap_or_default());
        }
        text = text.replace(&format!("@{number}"), token);
    }
    if let [high, low, byte] = edit {
        let mut bytes = text.into_bytes();
        let length = bytes.len().max(1);
        *bytes.get_mut(usize::from(u16::from_be_bytes([*high, *low])) % length)? = *byte;
        text = String::from_utf8(bytes).ok()?;
    }
    // Hosts reject headers that contain these characters, so the service never sees them.
    (!text.contains(['\0', '\r', '\n'])).then_some(text)
}
