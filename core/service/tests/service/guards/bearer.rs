//! Tokens, keys and proofs that must be refused.

use std::future::ready;

use baokit_service::bearer::{Bearer, Presented, Signatures, certificate};
use baokit_service::caller::Context;
use baokit_service::purpose::Purpose;
use baokit_service::shared::BoxFuture;
use baokit_service::{Code, Result, Who};
use base64ct::{Base64UrlUnpadded, Encoding};
use serde_json::{Value, json};

use crate::bearer::world::{START, World, claims, rejection, settings};
use crate::support::keys::{Key, encode, hash, with};
use crate::support::{self, APP, PUBLIC, Service, Upstream};

/// A 1,024-bit modulus with the ROCA fingerprint.
///
/// The `rsa` crate also rejects short keys, but JavaScript's build doesn't have it. The ROCA check runs between the
/// service's size check and that crate's, so the error for this key shows which of the two rejected it.
const SHORT_ROCA_MODULUS: &str = "gAAAAAAAAFT11u6Ib1nxzYGoRmK_J0YI5siIRQa8cBHcAv7bH5kfgpLibnb7Y9CPQZYqB4sIvyzzQToBymqZBJ\
     P2KlP6-JIiPrHksx_sNl9g6-nuBYeg4yeKWk06svtmZDz5S5uOjRKt8gkUgXCfSiDrx0JGdZ-7HJ4lOA4vbqc";

/// A host's verifier that accepts any signature, so that only the service's own checks can refuse a key.
struct AcceptsAll;

impl Signatures for AcceptsAll {
    fn verifies<'a>(&'a self, _: &'a str, _: &'static str, _: &'a [u8], _: &'a [u8]) -> BoxFuture<'a, bool> {
        Box::pin(ready(true))
    }
}

/// Like [`AcceptsAll`], but leaves ES384 to the service.
struct LacksEs384;

impl Signatures for LacksEs384 {
    fn supports(&self, algorithm: &str) -> bool {
        algorithm != "ES384"
    }

    fn verifies<'a>(&'a self, _: &'a str, _: &'static str, _: &'a [u8], _: &'a [u8]) -> BoxFuture<'a, bool> {
        Box::pin(ready(true))
    }
}

fn bearer() -> Bearer {
    Bearer::new(&settings(&[("SECRETS_PUBLIC_URL", PUBLIC)]))
}

/// Returns a JWT whose signature is well-formed for ES384, but isn't valid for any key.
fn forged(header: &Value, claims: &Value) -> String {
    [encode(header.to_string().as_bytes()), encode(claims.to_string().as_bytes()), encode(&[1; 96])].join(".")
}

/// Presents a forged token of an issuer whose key is `jwk`.
fn as_issuer_key(bearer: &Bearer, jwk: &Value, algorithm: &str) -> Result<()> {
    let world = World::new([with(jwk.clone(), json!({"kid": "k1"}))]);
    world.bearer(bearer, &forged(&json!({"alg": algorithm, "kid": "k1"}), &claims())).map(drop)
}

/// Presents a token that is bound to `jwk`, with a forged proof for `htu`, in a request for `path`.
fn as_dpop_key(bearer: &Bearer, jwk: &Value, algorithm: &str, path: &str, htu: &str) -> Result<()> {
    let world = World::new([Key::ed(1).jwk_with(json!({"kid": "k1"}))]);
    let token = Key::ed(1).token("k1", &with(claims(), json!({"cnf": {"jkt": hash(jwk.to_string().as_bytes())}})));
    let proof = forged(
        &json!({"typ": "dpop+jwt", "alg": algorithm, "jwk": jwk}),
        &json!({"jti": "p1", "htm": "GET", "htu": htu, "iat": START, "ath": hash(token.as_bytes())}),
    );
    let authorization = format!("DPoP {token}");
    let (authorization, proofs) = ([authorization.as_str()], [proof.as_str()]);
    let mut presented = Presented::new("GET", path);
    (presented.authorization, presented.dpop) = (&authorization, &proofs);
    world.run(bearer.authenticate(&world.host, &presented)).map(drop)
}

/// Returns the results of using `jwk` as the issuer's key and as a DPoP key, with a host that accepts any signature.
fn in_both_roles(jwk: &Value, algorithm: &str) -> [Result<()>; 2] {
    let bearer = || bearer().with_signatures(AcceptsAll);
    [as_issuer_key(&bearer(), jwk, algorithm), as_dpop_key(&bearer(), jwk, algorithm, "/a", &format!("{PUBLIC}/a"))]
}

fn rsa(modulus: &[u8], exponent: &[u8]) -> Value {
    json!({"kty": "RSA", "n": encode(modulus), "e": encode(exponent)})
}

fn p384() -> Value {
    let point = p384::ecdsa::SigningKey::from_slice(&[1; 48]).unwrap().verifying_key().to_sec1_point(false);
    json!({"kty": "EC", "crv": "P-384", "x": encode(point.x().unwrap()), "y": encode(point.y().unwrap())})
}

#[test]
fn weak_or_malformed_key_is_refused_even_if_the_host_accepts_its_signature() {
    let modulus = |bits: usize| vec![0x81; bits / 8];
    let exponent = [1, 0, 1];
    for (jwk, algorithm) in [(rsa(&modulus(2048), &exponent), "RS256"), (p384(), "ES384"), (Key::ed(7).jwk(), "EdDSA")]
    {
        in_both_roles(&jwk, algorithm).into_iter().for_each(Result::unwrap);
    }

    let ec = Key::ec(7).jwk();
    let point = ["x", "y"].map(|name| Base64UrlUnpadded::decode_vec(ec[name].as_str().unwrap()).unwrap()).concat();
    let coordinates = |x: &[u8], y: &[u8]| with(ec.clone(), json!({"x": encode(x), "y": encode(y)}));
    let cases = [
        (rsa(&modulus(1024), &exponent), "RS256", "2048 to 4096 bits"),
        (rsa(&[vec![0; 129], modulus(1024)].concat(), &exponent), "RS256", "2048 to 4096 bits"),
        (json!({"kty": "RSA", "n": SHORT_ROCA_MODULUS, "e": "AQAB"}), "RS256", "2048 to 4096 bits"),
        (rsa(&modulus(4104), &exponent), "RS256", "more than 4096 bits"),
        (rsa(&modulus(2048), &[1; 9]), "RS256", "too large an exponent"),
        (rsa(&modulus(2048), &[1]), "RS256", "exponent is 1 or even"),
        (rsa(&modulus(2048), &[0, 1]), "RS256", "exponent is 1 or even"),
        (rsa(&modulus(2048), &[1, 0, 0]), "RS256", "exponent is 1 or even"),
        (coordinates(&point[..31], &point[31..]), "ES256", "wrong length"),
        (coordinates(&point[1..32], &point[32..]), "ES256", "wrong length"),
        (coordinates(&point[..32], &point[33..]), "ES256", "wrong length"),
        (Key::ed(7).jwk_with(json!({"crv": "X25519"})), "EdDSA", "other than Ed25519"),
        (p384(), "ES256", ""),
    ];
    for (jwk, algorithm, reason) in cases {
        let refusals = in_both_roles(&jwk, algorithm).map(rejection);
        assert_eq!([refusals[0].0, refusals[1].0], [Code::TokenInvalid, Code::ProofInvalid], "{jwk}");
        assert!(refusals.iter().all(|(_, text)| text.contains(reason)), "{jwk}: {refusals:?}");
    }
}

#[test]
fn service_verifies_an_algorithm_that_the_host_lacks() {
    let result = as_issuer_key(&bearer().with_signatures(LacksEs384), &p384(), "ES384");
    assert_eq!(rejection(result).0, Code::TokenInvalid);
}

#[test]
fn proof_with_invalid_url_does_not_match_an_invalid_path() {
    let result = as_dpop_key(&bearer().with_signatures(AcceptsAll), &Key::ed(7).jwk(), "EdDSA", "/a%", "no URL");
    let (code, text) = rejection(result);
    assert!(code == Code::ProofInvalid && text.contains("htu"), "{text}");
}

#[test]
fn certificate_headers_joined_by_a_proxy_are_refused() {
    let settings =
        settings(&[("FORWARDED_CLIENT_CERT_HEADER", "Client-Cert"), ("TRUSTED_PROXY_CIDRS", "127.0.0.1/32")]);
    let hash = format!("Hash={}", "ab".repeat(32));
    for (rest, is_single) in [
        (r#"Subject="O=Acme, Inc.";URI=a,b"#, true),
        (r#"Subject="CN=\"ada, O=Acme""#, true),
        ("URI=a, MAIFAA==", false),
        (r"URI=a\, MAIFAA==", false),
        (r#"Subject="Acme, Inc.", MAIFAA=="#, false),
        (r#"Subject="open, MAIFAA=="#, false),
        (r#"Subject="open\", MAIFAA=="#, false),
    ] {
        let result = certificate::of_request(&settings, None, "127.0.0.1".parse().ok(), &[&format!("{hash};{rest}")]);
        let expected = if is_single { Ok(true) } else { Err(Code::InvalidRequest) };
        assert_eq!(result.map(|key| key.is_some()).map_err(|error| error.code()), expected, "{rest}");
    }
}

fn authorize(service: &Service, who: &mut Who<'_>) -> Result<()> {
    service.world.run(service.api.enforcer().authorize(who, Purpose::Execute, &[APP])).map(drop)
}

#[test]
fn caller_that_expires_between_two_operations_is_refused() {
    let service = Service::new(&[]);
    let mut caller = support::caller();
    caller.scopes = ["secrets.read".to_owned()].into();
    caller.expires = Some(service.wall() + 10);
    let mut who = Who::known(caller);
    authorize(&service, &mut who).unwrap();
    // Expiry has a minute of leeway.
    service.pass(70);
    assert_eq!(rejection(authorize(&service, &mut who)).0, Code::TokenExpired);
}

#[test]
fn token_that_expires_while_its_key_is_fetched_again_is_refused() {
    let service = Service::new(&[]);
    let authorization = format!("Bearer {}", service.token(json!({"exp": service.wall() + 3})));
    let authorization = [authorization.as_str()];
    let mut presented = Presented::new("GET", "/a");
    presented.authorization = &authorization;
    let mut who = Who::presented(presented, Context::default());
    authorize(&service, &mut who).unwrap();
    // The token has 2 s of its leeway left, and the fetch takes 5 s to time out.
    service.pass(61);
    service.state.borrow_mut().hung.push(Upstream::Issuer);
    assert_eq!(rejection(authorize(&service, &mut who)).0, Code::TokenExpired);
}
