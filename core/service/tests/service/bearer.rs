//! Access token validation: accepted tokens, extracted claims, and reasons for rejection.

mod identity_providers;
pub mod world;

use crate::support::keys;

use baokit_service::Code;
use baokit_service::bearer::Bearer;
use base64ct::{Base64UrlUnpadded, Encoding};
use keys::{Key, encode, with, without};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use world::{START, World, claims, rejection, service, settings};

/// Returns a mock issuer with an RSA, a P-256 and an Ed25519 key.
fn issuer() -> World {
    World::new([
        Key::rsa().jwk_with(json!({"kid": "rsa", "use": "sig"})),
        Key::ec(1).jwk_with(json!({"kid": "ec", "alg": "ES256", "key_ops": ["verify"]})),
        Key::ed(1).jwk_with(json!({"kid": "ed", "alg": "EdDSA"})),
    ])
}

#[track_caller]
fn assert_rejected(token: &str, code: Code, reason: &str) {
    let world = issuer();
    let (found, text) = rejection(world.bearer(&service(), token));
    assert_eq!(found, code, "{text}");
    assert!(text.contains(reason), "{text} does not contain {reason}");
    // The error must not echo any part of the token.
    assert!(token.split('.').all(|part| part.len() < 8 || !text.contains(part)), "{text}");
}

#[track_caller]
fn assert_claims_rejected(claims: &Value, reason: &str) {
    assert_rejected(&Key::ec(1).token("ec", claims), Code::TokenInvalid, reason);
}

#[test]
fn tokens_signed_with_rsa_p256_or_ed25519_are_accepted() {
    let (world, bearer) = (issuer(), service());
    for (key, kid, alg) in [
        (Key::rsa(), "rsa", "RS256"),
        (Key::rsa(), "rsa", "PS256"),
        (Key::ec(1), "ec", "ES256"),
        (Key::ed(1), "ed", "EdDSA"),
        (Key::ed(1), "ed", "Ed25519"),
    ] {
        let token = key.sign(&json!({"alg": alg, "typ": "at+jwt", "kid": kid}), &claims());
        let caller = world.bearer(&bearer, &token).unwrap().caller;
        assert_eq!(caller.subject.as_deref(), Some("alice"), "{alg}");
        // Without a `kid`, all compatible keys are tried.
        let token = key.sign(&json!({"alg": alg, "typ": "at+jwt"}), &claims());
        assert!(world.bearer(&bearer, &token).is_ok(), "{alg}");
    }
    assert_eq!(
        world.requested_urls(),
        ["https://issuer.example:443/.well-known/openid-configuration", "https://keys.example:443/set?p=1"]
    );
}

#[test]
fn caller_is_built_from_token_claims() {
    let (world, bearer) = (issuer(), service());
    let authenticated = world.bearer(&bearer, &Key::ec(1).token("ec", &claims())).unwrap();
    assert_eq!(authenticated.proof, None);
    let caller = authenticated.caller;
    assert_eq!(caller.issuer.as_deref(), Some("https://issuer.example"));
    assert_eq!(caller.client_id.as_deref(), Some("cli"));
    assert_eq!(caller.audience, ["crud.secrets"]);
    assert_eq!(caller.scopes.iter().map(String::as_str).collect::<Vec<_>>(), ["secrets.read", "secrets.write"]);
    assert_eq!(caller.token_jti.as_deref(), Some("t1"));
    assert_eq!(caller.expires, Some(START + 3600));
    assert!(caller.token_hash.is_some() && caller.sender_key.is_none());

    let other = without(without(claims(), "client_id"), "scope");
    let other = with(other, json!({"azp": "web", "aud": ["a", "b"], "scp": ["x", "y"], "exp": START as f64 + 9.9}));
    let caller = world.bearer(&bearer, &Key::ec(1).token("ec", &other)).unwrap().caller;
    assert_eq!(caller.client_id.as_deref(), Some("web"));
    assert_eq!(caller.audience, ["a", "b"]);
    assert_eq!(caller.scopes.into_iter().collect::<Vec<_>>(), ["x", "y"]);
    assert_eq!(caller.expires, Some(START + 9), "fractions of a second are truncated");

    // Both scope claims may be a string or a list.
    let other = with(without(claims(), "scope"), json!({"scp": "x y"}));
    let caller = world.bearer(&bearer, &Key::ec(1).token("ec", &other)).unwrap().caller;
    assert_eq!(caller.scopes.len(), 2);
    // Hydra sends an empty list if a token has no audience.
    for bare in [json!({}), json!({"aud": []})] {
        let bare = with(bare, json!({"iss": world::ISSUER, "sub": "bob", "exp": START + 1, "azp": null}));
        let caller =
            world.bearer(&bearer, &Key::ec(1).sign(&json!({"alg": "ES256", "kid": "ec"}), &bare)).unwrap().caller;
        assert_eq!((caller.subject(), caller.audience.len(), caller.scopes.len()), ("bob", 0, 0));
        assert_eq!(caller.client_id, None);
        // An `at+jwt` token must have an audience (RFC 9068).
        assert_claims_rejected(&bare, "no aud");
    }
    for name in ["azp", "cid", "appid"] {
        let other = with(without(claims(), "client_id"), json!({"azp": null, name: "other"}));
        let caller = world.bearer(&bearer, &Key::ec(1).token("ec", &other)).unwrap().caller;
        assert_eq!(caller.client_id.as_deref(), Some("other"), "{name}");
    }
    assert_claims_rejected(&without(claims(), "sub"), "sub");
}

#[test]
fn algorithm_must_match_key() {
    // Unsigned tokens.
    for alg in ["none", "None", "NONE"] {
        let header = encode(format!(r#"{{"alg":"{alg}","typ":"at+jwt","kid":"ec"}}"#).as_bytes());
        let payload = encode(claims().to_string().as_bytes());
        assert_rejected(&format!("{header}.{payload}."), Code::TokenInvalid, "none");
        assert_rejected(&format!("{header}.{payload}.AAAA"), Code::TokenInvalid, "none");
    }
    // An HS256 header that names the RSA key, as in an algorithm confusion attack.
    assert_rejected(
        &Key::ec(1).sign(&json!({"alg": "HS256", "kid": "rsa"}), &claims()),
        Code::TokenInvalid,
        "shared secret",
    );
    assert_rejected(&Key::ec(1).sign(&json!({"alg": "RS512", "kid": "rsa"}), &claims()), Code::TokenInvalid, "RS256");
    // The header names an algorithm that doesn't match the key.
    for (alg, kid) in [("RS256", "ec"), ("EdDSA", "ec"), ("ES256", "rsa"), ("ES256", "ed")] {
        let token = Key::ec(1).sign(&json!({"alg": alg, "typ": "at+jwt", "kid": kid}), &claims());
        assert_rejected(&token, Code::TokenInvalid, "no key for the token's alg");
    }
    // A key whose JWK restricts it to one of the two RSA algorithms.
    let world = World::new([Key::rsa().jwk_with(json!({"kid": "rsa", "alg": "PS256"}))]);
    let token = |alg: &str| Key::rsa().sign(&json!({"alg": alg, "kid": "rsa", "typ": "at+jwt"}), &claims());
    assert!(world.bearer(&service(), &token("PS256")).is_ok());
    assert_eq!(rejection(world.bearer(&service(), &token("RS256"))).0, Code::TokenInvalid);
}

#[test]
fn malleated_signature_yields_same_token_hash() {
    let (world, bearer) = (issuer(), service());
    let token = Key::ec(1).token("ec", &without(claims(), "jti"));
    let (input, signature) = token.rsplit_once('.').unwrap();
    let signature = p256::ecdsa::Signature::from_slice(&Base64UrlUnpadded::decode_vec(signature).unwrap()).unwrap();
    let (r, s) = signature.split_scalars();
    let other = p256::ecdsa::Signature::from_scalars(*r, -*s).unwrap();
    let other = format!("{input}.{}", Base64UrlUnpadded::encode_string(&other.to_bytes()));
    assert_ne!(token, other);
    let hash = |token: &str| world.bearer(&bearer, token).unwrap().caller.token_hash.unwrap();
    assert_eq!(hash(&token), hash(&other));
    // The store's paths in `tokens/` are derived from this hash, so it must not change.
    assert_eq!(hash(&token)[..], Sha256::digest(input)[..]);
}

#[test]
fn signature_must_match_payload_and_key() {
    assert_rejected(&Key::ec(2).token("ec", &claims()), Code::TokenInvalid, "signature");
    assert_rejected(&Key::ed(2).token("ed", &claims()), Code::TokenInvalid, "signature");
    let good = Key::ec(1).token("ec", &claims());
    let (input, signature) = good.rsplit_once('.').unwrap();
    let (header, _) = input.split_once('.').unwrap();
    let other = encode(with(claims(), json!({"sub": "root"})).to_string().as_bytes());
    assert_rejected(&format!("{header}.{other}.{signature}"), Code::TokenInvalid, "signature");
    // DER-encoded, empty, all-zero and overlong signatures.
    for bytes in [vec![0x30, 6, 2, 1, 1, 2, 1, 1], vec![], vec![0; 64], vec![1; 65]] {
        assert_rejected(&format!("{input}.{}", encode(&bytes)), Code::TokenInvalid, "signature");
    }
    // RSA: a zero-padded signature is invalid, and a PKCS #1 signature doesn't verify as PSS.
    let good = Key::rsa().token("rsa", &claims());
    let (input, signature) = good.rsplit_once('.').unwrap();
    let longer = format!("AAAA{signature}");
    assert_rejected(&format!("{input}.{longer}"), Code::TokenInvalid, "signature");
    let (_, payload) = input.split_once('.').unwrap();
    let header = encode(br#"{"alg":"PS256","kid":"rsa","typ":"at+jwt"}"#);
    assert_rejected(&format!("{header}.{payload}.{signature}"), Code::TokenInvalid, "signature");
}

#[test]
fn key_supplied_in_token_header_is_not_trusted() {
    let evil = Key::ec(9);
    for (name, value) in [
        ("jwk", evil.jwk()),
        ("jku", json!("https://evil.example/keys")),
        ("x5u", json!("https://evil.example/cert")),
        ("crit", json!(["exp"])),
    ] {
        let header = with(json!({"alg": "ES256", "typ": "at+jwt", "kid": "ec"}), json!({name: value}));
        assert_rejected(&evil.sign(&header, &claims()), Code::TokenInvalid, name);
        // The header is rejected even if the issuer signed the token.
        assert_rejected(&Key::ec(1).sign(&header, &claims()), Code::TokenInvalid, name);
    }
    // Embedded certificates are ignored.
    let header = json!({"alg": "ES256", "typ": "at+jwt", "kid": "ec", "x5c": ["MIIB"], "x5t": "x"});
    assert_rejected(&evil.sign(&header, &claims()), Code::TokenInvalid, "signature");
    assert!(issuer().bearer(&service(), &Key::ec(1).sign(&header, &claims())).is_ok());
    let header = |kid: Value| json!({"alg": "ES256", "typ": "at+jwt", "kid": kid});
    for kid in [json!(1), json!(""), json!("k".repeat(257)), json!(null), json!(["ec"])] {
        assert_rejected(&Key::ec(1).sign(&header(kid), &claims()), Code::TokenInvalid, "kid");
    }
    // A key ID is only compared, never resolved. The error omits IDs with unusual characters.
    for kid in ["../../etc/passwd", "ec\n", "EC", "https://evil.example", "x' OR 1=1"] {
        let token = Key::ec(1).sign(&header(json!(kid)), &claims());
        let (code, text) = rejection(issuer().bearer(&service(), &token));
        assert_eq!(code, Code::TokenInvalid);
        assert!(text.contains("has no key with the token's kid"), "{text}");
        assert_eq!(text.contains(kid), kid == "EC", "{text}");
    }
}

#[test]
fn ambiguous_token_encodings_are_rejected() {
    let good = Key::ec(1).token("ec", &claims());
    assert!(issuer().bearer(&service(), &good).is_ok());
    let (input, signature) = good.rsplit_once('.').unwrap();
    for text in [
        format!("{good}="),
        format!("{good}=="),
        format!("{good}."),
        format!("{good}.AAAA"),
        format!("{good}.AAAA.AAAA"),
        format!("{good}\n"),
        format!("{good}, {good}"),
        format!("{input} .{signature}"),
        format!("{input}=.{signature}"),
        format!(".{good}"),
        "opaque".to_owned(),
        "a.b.c".to_owned(),
        "..".to_owned(),
    ] {
        let (code, _) = rejection(issuer().bearer(&service(), &text));
        assert_eq!(code, Code::TokenInvalid, "{text}");
    }
    // Non-canonical base64: unused bits are set in the last character.
    let last = signature.chars().last().unwrap();
    let twin = char::from(if last == 'A' { b'B' } else { last as u8 + 1 });
    let twin = format!("{input}.{}{twin}", &signature[..signature.len() - 1]);
    assert_eq!(rejection(issuer().bearer(&service(), &twin)).0, Code::TokenInvalid);

    let header = r#"{"alg":"ES256","typ":"at+jwt","kid":"ec"}"#;
    let payload = claims().to_string();
    let sign = |header: &str, payload: &str| Key::ec(1).sign_raw(header, payload);
    assert_rejected(&sign(r#"{"alg":"none","alg":"ES256","kid":"ec"}"#, &payload), Code::TokenInvalid, "twice");
    let doubled = payload.replacen('{', r#"{"sub":"root","#, 1);
    assert_rejected(&sign(header, &doubled), Code::TokenInvalid, "twice");
    let nested = payload.replacen('{', r#"{"cnf":{"jkt":"a","jkt":"b"},"#, 1);
    assert_rejected(&sign(header, &nested), Code::TokenInvalid, "twice");
    assert_rejected(&sign(header, &format!("{payload}{payload}")), Code::TokenInvalid, "JSON");
    assert_rejected(&sign(header, "[1]"), Code::TokenInvalid, "object");
    let long = with(claims(), json!({"x": "x".repeat(16 * 1024)}));
    assert_rejected(&Key::ec(1).token("ec", &long), Code::TokenInvalid, "16 KiB");
}

#[test]
fn tokens_other_than_access_tokens_are_rejected() {
    let (world, bearer) = (issuer(), service());
    let typed = |typ: Value, claims: &Value| Key::ec(1).sign(&json!({"alg": "ES256", "kid": "ec", "typ": typ}), claims);
    for typ in ["at+jwt", "AT+JWT", "application/at+jwt", "JWT", "jwt"] {
        assert!(world.bearer(&bearer, &typed(json!(typ), &claims())).is_ok(), "{typ}");
    }
    let keycloak = with(claims(), json!({"typ": "Bearer"}));
    assert!(world.bearer(&bearer, &typed(json!("JWT"), &keycloak)).is_ok());
    assert!(world.bearer(&bearer, &Key::ec(1).sign(&json!({"alg": "ES256", "kid": "ec"}), &claims())).is_ok());

    for typ in [json!("dpop+jwt"), json!("logout+jwt"), json!("id+jwt"), json!(1), json!(null)] {
        let (code, text) = rejection(world.bearer(&bearer, &typed(typ, &claims())));
        assert!(code == Code::TokenInvalid && text.contains("typ"), "{text}");
    }
    for (name, value) in [
        ("at_hash", json!("h")),
        ("c_hash", json!("h")),
        ("s_hash", json!("h")),
        ("events", json!({})),
        ("typ", json!("ID")),
        ("token_use", json!("id")),
        ("typ", json!("Refresh")),
        ("typ", json!(1)),
    ] {
        let (code, text) =
            rejection(world.bearer(&bearer, &typed(json!("JWT"), &with(claims(), json!({name: value})))));
        assert!(code == Code::TokenInvalid && text.contains(name), "{name}: {text}");
    }
    // Both access and ID tokens may have a nonce. A token with a nonce and no scope is treated as an ID token if it
    // has no client ID, or if its client ID is in the audience.
    let with_nonce = with(claims(), json!({"nonce": "n"}));
    assert!(world.bearer(&bearer, &typed(json!("JWT"), &with_nonce)).is_ok());
    let with_nonce = without(with_nonce, "client_id");
    assert!(world.bearer(&bearer, &typed(json!("JWT"), &with_nonce)).is_ok());
    let id_token = without(with_nonce, "scope");
    let with_client = with(id_token.clone(), json!({"azp": "web"}));
    assert!(world.bearer(&bearer, &typed(json!("JWT"), &with_client)).is_ok());
    for id_token in [id_token, with(with_client, json!({"aud": ["web", "crud.secrets"]}))] {
        let (code, text) = rejection(world.bearer(&bearer, &typed(json!("JWT"), &id_token)));
        assert!(code == Code::TokenInvalid && text.contains("nonce"), "{text}");
    }
}

#[test]
fn keycloak_access_token_may_have_nonce() {
    let (world, bearer) = (issuer(), service());
    let token = |kind: &str| {
        let claims = with(claims(), json!({"nonce": "n", "typ": kind}));
        Key::ec(1).sign(&json!({"alg": "ES256", "typ": "JWT", "kid": "ec"}), &claims)
    };
    assert!(world.bearer(&bearer, &token("Bearer")).is_ok());
    assert_eq!(rejection(world.bearer(&bearer, &token("ID"))).0, Code::TokenInvalid);
}

#[test]
fn jwks_url_may_have_query() {
    let settings = settings(&[("AUTH_JWKS_URL", "https://keys.example/set?p=1")]);
    let (world, bearer) = (issuer(), Bearer::new(&settings));
    assert!(world.bearer(&bearer, &Key::ec(1).token("ec", &claims())).is_ok());
    assert_eq!(world.requested_urls(), ["https://keys.example:443/set?p=1"]);
}

#[test]
fn token_with_invalid_time_claims_or_issuer_is_rejected() {
    let with = |members| with(claims(), members);
    assert_rejected(&Key::ec(1).token("ec", &with(json!({"exp": START - 60}))), Code::TokenExpired, "exp");
    assert_rejected(&Key::ec(1).token("ec", &with(json!({"exp": 0}))), Code::TokenExpired, "exp");
    for exp in [json!(null), json!("1900000000"), json!(-1), json!(1e300), json!([1])] {
        assert_claims_rejected(&with(json!({"exp": exp})), "exp");
    }
    assert_claims_rejected(&without(claims(), "exp"), "exp");
    assert_claims_rejected(&with(json!({"nbf": START + 61})), "nbf");
    assert_claims_rejected(&with(json!({"iat": START + 61})), "iat");
    assert_claims_rejected(&with(json!({"nbf": "x"})), "nbf");
    for issuer in ["https://issuer.example/", "https://ISSUER.example", "https://evil.example", ""] {
        assert_claims_rejected(&with(json!({"iss": issuer})), "iss");
    }
    assert_claims_rejected(&without(claims(), "iss"), "the token's iss is not");
    assert_claims_rejected(
        &with(json!({"iss": "https://issuer.example/"})),
        "iss (https://issuer.example/) is not exactly",
    );

    let (world, bearer) = (issuer(), service());
    let token = Key::ec(1).token("ec", &with(json!({"nbf": START + 60, "iat": START + 60, "exp": START + 90})));
    assert!(world.bearer(&bearer, &token).is_ok(), "a minute of leeway");
    world.pass(149);
    assert!(world.bearer(&bearer, &token).is_ok(), "the leeway applies to exp too");
    world.pass(1);
    assert_eq!(rejection(world.bearer(&bearer, &token)).0, Code::TokenExpired, "a cached token expires too");
}

#[test]
fn malformed_or_oversized_claims_are_rejected() {
    let with = |members| with(claims(), members);
    let many = |count: usize| (0..count).map(|number| format!("s{number}")).collect::<Vec<_>>();
    for sub in [json!(1), json!(null), json!(""), json!("a\nb"), json!("x".repeat(2049))] {
        assert_claims_rejected(&with(json!({"sub": sub})), "sub");
    }
    for aud in [json!([1]), json!(null), json!({}), json!("")] {
        assert_claims_rejected(&with(json!({"aud": aud})), "aud");
    }
    for scope in [json!(1), json!([1]), json!(null), json!({"a": 1})] {
        assert_claims_rejected(&with(json!({"scope": scope})), "scope");
    }
    for cnf in [json!(1), json!({}), json!({"kid": "x"}), json!({"jkt": "short"}), json!({"x5t#S256": 1})] {
        assert_claims_rejected(&with(json!({"cnf": cnf})), "cnf");
    }
    assert_claims_rejected(&with(json!({"client_id": 1})), "client_id");
    assert_claims_rejected(&with(json!({"jti": 1})), "jti");
    let token = Key::ec(1).token("ec", &with(json!({"aud": many(500), "scope": many(500)})));
    let caller = issuer().bearer(&service(), &token).unwrap().caller;
    assert_eq!((caller.audience.len(), caller.scopes.len()), (500, 500));
}

#[test]
fn missing_token_is_anonymous_only_if_auth_is_optional() {
    let world = issuer();
    let strict = service();
    let lax = Bearer::new(&settings(&[("SECRETS_API_REQUIRE_AUTH", "false")]));
    let good = Key::ec(1).token("ec", &claims());
    for headers in [&[][..], &["Basic YTpi"], &[""], &["Digest x"]] {
        assert_eq!(rejection(world.authenticate_headers(&strict, headers)).0, Code::TokenMissing, "{headers:?}");
        assert_eq!(world.authenticate_headers(&lax, headers).unwrap().caller.subject(), "anonymous");
    }
    // An invalid token is rejected, not treated as anonymous.
    let expired = Key::ec(1).token("ec", &with(claims(), json!({"exp": 1})));
    for headers in [
        &["Bearer"][..],
        &["Bearer "],
        &["DPoP"],
        &["Bearer x"],
        &[&format!("Bearer {expired}")],
        &[&format!("Bearer {good}"), &format!("Bearer {good}")],
        &[&format!("Bearer {good}"), "Basic YTpi"],
    ] {
        for bearer in [&strict, &lax] {
            let (code, text) = rejection(world.authenticate_headers(bearer, headers));
            assert!(matches!(code, Code::TokenInvalid | Code::TokenExpired), "{text}");
        }
    }
    for header in [format!("bearer {good}"), format!("BEARER   {good}"), format!(" Bearer {good}\t")] {
        assert_eq!(world.authenticate_headers(&lax, &[&header]).unwrap().caller.subject(), "alice", "{header}");
    }
    // Without an issuer, tokens are ignored and no request is sent.
    let anonymous = Bearer::new(&settings(&[("SECRETS_API_REQUIRE_AUTH", "false"), ("OIDC_ISSUER", "")]));
    let world = issuer();
    assert_eq!(world.bearer(&anonymous, &good).unwrap().caller, baokit_service::caller::Caller::anonymous());
    assert!(world.requested_urls().is_empty());
}
