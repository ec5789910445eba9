//! Tests that the native verifier and the Rust implementation accept the same access tokens and DPoP proofs.

use std::future::pending;
use std::time::Duration;

use baokit::service::bearer::{Bearer, Presented};
use baokit::service::{Code, Host, NativeSignatures, Now, Settings};
use baokit_core::http::{Failure, Request, Response};
use base64ct::{Base64UrlUnpadded, Encoding};
use futures_util::FutureExt;
use p384::ecdsa::signature::Signer as _;
use rsa::signature::{RandomizedSigner as _, SignatureEncoding as _};
use rsa::traits::PrivateKeyParts as _;
use serde_json::{Value, json};
use sha2::Sha256;

use crate::keys::{Counter, Key, encode, hash, with};

const NOW: u64 = 1_800_000_000;
const ISSUER: &str = "https://issuer.example";
const PUBLIC_URL: &str = "https://secrets.example";

/// A host that responds to every request with a key set that contains this key.
struct Issuer(Value);

impl Host for Issuer {
    fn now(&self) -> Now {
        Now { monotonic: Duration::ZERO, wall: Duration::from_secs(NOW) }
    }

    fn random(&self, buffer: &mut [u8]) {
        buffer.fill(7);
    }

    async fn send(&self, _request: Request) -> Result<Response, Failure> {
        Ok(Response::new(200, json!({"keys": [self.0]}).to_string().into_bytes().into()))
    }

    async fn sleep(&self, _duration: Duration) {
        pending().await
    }
}

/// Checks that both implementations return `expected`.
#[track_caller]
fn assert_both(issuer: &Issuer, authorization: &str, dpop: &[&str], expected: Result<(), Code>, case: &str) {
    let settings = Settings::from_lookup(|key| match key {
        "OIDC_ISSUER" | "AUTH_JWKS_URL" => Some(ISSUER.to_owned()),
        "SECRETS_PUBLIC_URL" => Some(PUBLIC_URL.to_owned()),
        "TENANT_SALT" => Some("0123456789abcdef".to_owned()),
        _ => None,
    });
    let (settings, authorization) = (settings.unwrap(), [authorization]);
    let mut presented = Presented::new("GET", "/value");
    (presented.authorization, presented.dpop) = (&authorization, dpop);
    let results = [Bearer::new(&settings), Bearer::new(&settings).with_signatures(NativeSignatures)].map(|bearer| {
        bearer.authenticate(issuer, &presented).now_or_never().unwrap().map(drop).map_err(|error| error.code())
    });
    assert_eq!(results, [expected; 2], "{case}");
}

/// Checks a token and a proof with the signature that `sign` returns for their signing input.
#[track_caller]
fn assert_verdict(jwk: &Value, algorithm: &str, sign: impl Fn(&[u8]) -> Vec<u8>, is_valid: bool, case: &str) {
    let jws = |header: Value, claims: &Value| {
        let input = [header.to_string(), claims.to_string()].map(|part| encode(part.as_bytes())).join(".");
        format!("{input}.{}", encode(&sign(input.as_bytes())))
    };
    let expected = |code| if is_valid { Ok(()) } else { Err(code) };
    let case = format!("{algorithm}: {case}");

    let claims = json!({"iss": ISSUER, "sub": "alice", "aud": "crud.secrets", "exp": NOW + 60});
    let token = jws(json!({"alg": algorithm}), &claims);
    assert_both(&Issuer(jwk.clone()), &format!("Bearer {token}"), &[], expected(Code::TokenInvalid), &case);

    let (key, binding) = (Key::ed(9), json!({"cnf": {"jkt": hash(jwk.to_string().as_bytes())}}));
    let token = key.sign(&json!({"alg": "EdDSA"}), &with(claims, binding));
    let (htu, ath) = (format!("{PUBLIC_URL}/value"), hash(token.as_bytes()));
    let claims = json!({"htm": "GET", "htu": htu, "ath": ath, "iat": NOW, "jti": "1"});
    let proof = jws(json!({"alg": algorithm, "typ": "dpop+jwt", "jwk": jwk}), &claims);
    assert_both(&Issuer(key.jwk()), &format!("DPoP {token}"), &[&proof], expected(Code::ProofInvalid), &case);
}

/// Checks that the signatures from `sign` are accepted, and that damaged ones are rejected.
#[track_caller]
fn assert_only_intact(jwk: &Value, algorithm: &str, sign: impl Fn(&[u8]) -> Vec<u8>) {
    type Damage = fn(&[u8]) -> Vec<u8>;
    let damages: [(&str, Damage); 10] = [
        ("empty", |_| Vec::new()),
        ("all zeros", |good| vec![0; good.len()]),
        ("all ones", |good| vec![0xff; good.len()]),
        ("truncated", |good| good[1..].to_vec()),
        ("leading zero", |good| [&[0], good].concat()),
        ("trailing zero", |good| [good, &[0]].concat()),
        ("padded halves", |good| good.chunks(good.len() / 2).flat_map(|half| [&[0], half].concat()).collect()),
        ("first half zero", |good| [&vec![0; good.len() / 2], &good[good.len() / 2..]].concat()),
        ("second half zero", |good| [&good[..good.len() / 2], &vec![0; good.len() / 2]].concat()),
        ("flipped bit", |good| [&[good[0] ^ 1], &good[1..]].concat()),
    ];
    assert_verdict(jwk, algorithm, &sign, true, "intact");
    assert_verdict(jwk, algorithm, |_| sign(b"other"), false, "another message");
    for (case, damage) in damages {
        assert_verdict(jwk, algorithm, |input| damage(&sign(input)), false, case);
    }
}

#[test]
fn es256_verdicts_match() {
    use p256::ecdsa::Signature;
    let (Key::Ec(key), jwk) = (Key::ec(1), Key::ec(1).jwk()) else { panic!("expected a P-256 key") };
    let sign = |input: &[u8]| -> Signature { key.sign(input) };
    assert_only_intact(&jwk, "ES256", |input| sign(input).to_bytes().to_vec());
    let negated = |good: Signature| Signature::from_scalars(*good.r(), -*good.s()).unwrap();
    assert_verdict(&jwk, "ES256", |input| negated(sign(input)).to_bytes().to_vec(), true, "negated s");
    assert_verdict(&Key::ec(2).jwk(), "ES256", |input| sign(input).to_bytes().to_vec(), false, "another key");
    assert_verdict(&jwk, "ES384", |input| sign(input).to_bytes().to_vec(), false, "another curve");
}

#[test]
fn es384_verdicts_match() {
    use p384::ecdsa::{Signature, SigningKey};
    let key = SigningKey::from_slice(&[1; 48]).unwrap();
    let point = key.verifying_key().to_sec1_point(false);
    let jwk = json!({"kty": "EC", "crv": "P-384", "x": encode(point.x().unwrap()), "y": encode(point.y().unwrap())});
    let sign = |input: &[u8]| -> Signature { key.sign(input) };
    assert_only_intact(&jwk, "ES384", |input| sign(input).to_bytes().to_vec());
    let negated = |good: Signature| Signature::from_scalars(*good.r(), -*good.s()).unwrap();
    assert_verdict(&jwk, "ES384", |input| negated(sign(input)).to_bytes().to_vec(), true, "negated s");
}

fn rsa_key() -> rsa::PrivateKey {
    let Key::Rsa(key) = Key::rsa() else { panic!("expected an RSA key") };
    *key
}

fn pkcs1(key: &rsa::PrivateKey, input: &[u8]) -> Vec<u8> {
    rsa::pkcs1v15::SigningKey::<Sha256>::new(key.clone()).sign_with_rng(&mut Counter(0), input).to_vec()
}

#[test]
fn rs256_verdicts_match() {
    let (key, jwk) = (rsa_key(), Key::rsa().jwk());
    assert_only_intact(&jwk, "RS256", |input| pkcs1(&key, input));
    assert_verdict(&jwk, "PS256", |input| pkcs1(&key, input), false, "PKCS #1 padding");
    let modulus = Base64UrlUnpadded::decode_vec(jwk["n"].as_str().unwrap()).unwrap();
    assert_verdict(&jwk, "RS256", |_| modulus.clone(), false, "the modulus");
}

#[test]
fn smallest_and_largest_rsa_exponents_are_accepted() {
    let primes: Vec<_> = rsa_key().primes().iter().map(|prime| prime.clone().get()).collect();
    // An exponent is usable only if it is coprime to the primes' predecessors.
    let key = |exponent: u64| rsa::PrivateKey::from_p_q(primes[0].clone(), primes[1].clone(), exponent.into()).ok();
    for key in [(3..99).step_by(2).find_map(key), (3..1 << 33).rev().step_by(2).take(99).find_map(key)] {
        let key = key.unwrap();
        let jwk = Key::Rsa(Box::new(key.clone())).jwk();
        assert_verdict(&jwk, "RS256", |input| pkcs1(&key, input), true, &format!("exponent {}", jwk["e"]));
    }
}

#[test]
fn ps256_verdicts_match() {
    let (key, jwk) = (rsa_key(), Key::rsa().jwk());
    let sign = |salt, input: &[u8]| {
        let key = rsa::pss::SigningKey::<Sha256>::new_with_salt_len(key.clone(), salt);
        key.sign_with_rng(&mut Counter(0), input).to_vec()
    };
    assert_only_intact(&jwk, "PS256", |input| sign(32, input));
    assert_verdict(&jwk, "RS256", |input| sign(32, input), false, "PSS padding");
    for salt in [0, 20, 64] {
        assert_verdict(&jwk, "PS256", |input| sign(salt, input), false, &format!("salt of {salt} bytes"));
    }
}

#[test]
fn eddsa_verdicts_match() {
    let (Key::Ed(key), jwk) = (Key::ed(1), Key::ed(1).jwk()) else { panic!("expected an Ed25519 key") };
    assert_only_intact(&jwk, "EdDSA", |input| key.sign(input).to_bytes().to_vec());
    // With the identity point as the key, non-strict verification accepts this signature for any message.
    let identity = [&[1], &[0; 31][..]].concat();
    let jwk = json!({"kty": "OKP", "crv": "Ed25519", "x": encode(&identity)});
    assert_verdict(&jwk, "EdDSA", |_| [&identity[..], &[0; 32]].concat(), false, "small-order key");
}
