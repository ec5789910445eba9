//! Tests the RFC examples and the token cache's size limits, which aren't observable through the public API.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use super::claims::Claims;
use super::dpop::{Expected, UsedProof, verify};
use super::jwk::Key;
use super::jws::{Jws, encode};
use super::verified::{Cache, Verified};
use crate::settings::Endpoint;
use crate::{Code, Result};

/// RFC 9449, section 4.1.
const AT_TOKEN_ENDPOINT: &str = "eyJ0eXAiOiJkcG9wK2p3dCIsImFsZyI6IkVTMjU2IiwiandrIjp7Imt0eSI6IkVDIiwieCI6Imw4dEZyaHgtMzR0VjNoUklDUkRZOXpDa0RscEJoRjQyVVFVZldWQVdCRnMiLCJ5IjoiOVZFNGpmX09rX282NHpiVFRsY3VOSmFqSG10NnY5VERWclUwQ2R2R1JEQSIsImNydiI6IlAtMjU2In19.eyJqdGkiOiItQndDM0VTYzZhY2MybFRjIiwiaHRtIjoiUE9TVCIsImh0dSI6Imh0dHBzOi8vc2VydmVyLmV4YW1wbGUuY29tL3Rva2VuIiwiaWF0IjoxNTYyMjYyNjE2fQ.2-GxA6T8lP4vfrg8v-FdWP0A0zdrj8igiMLvqRMUvwnQg4PtFLbdLXiOSsX0x7NVY-FNyJK70nfbV37xRZT3Lg";
/// RFC 9449, section 7.1: a proof and its access token.
const AT_RESOURCE: &str = "eyJ0eXAiOiJkcG9wK2p3dCIsImFsZyI6IkVTMjU2IiwiandrIjp7Imt0eSI6IkVDIiwieCI6Imw4dEZyaHgtMzR0VjNoUklDUkRZOXpDa0RscEJoRjQyVVFVZldWQVdCRnMiLCJ5IjoiOVZFNGpmX09rX282NHpiVFRsY3VOSmFqSG10NnY5VERWclUwQ2R2R1JEQSIsImNydiI6IlAtMjU2In19.eyJqdGkiOiJlMWozVl9iS2ljOC1MQUVCIiwiaHRtIjoiR0VUIiwiaHR1IjoiaHR0cHM6Ly9yZXNvdXJjZS5leGFtcGxlLm9yZy9wcm90ZWN0ZWRyZXNvdXJjZSIsImlhdCI6MTU2MjI2MjYxOCwiYXRoIjoiZlVIeU8ycjJaM0RaNTNFc05yV0JiMHhXWG9hTnk1OUlpS0NBcWtzbVFFbyJ9.2oW9RP35yRqzhrtNP86L-Ey71EOptxRimPPToA1plemAgR6pxHF8y6-yqyVnmcw6Fy1dqd-jfxSYoMxhAJpLjA";
const TOKEN: &str = "Kz~8mXK1EalYznwH-LC-1fBAo.4Ljp~zsPE_NeO.gxU";
/// RFC 9449, section 6.1.
const JKT: &str = "0ZcOCORZNYy-DWpqq30jZyJGHTN0d2HglBV3uiguA4I";

fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(object) => object,
        _ => panic!("expected a JSON object"),
    }
}

/// Polls `work` once, which is enough because verification in Rust never yields.
fn run<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("the future is unexpectedly pending"),
    }
}

fn at_resource(path: &str, token: &str, wall: u64) -> Result<UsedProof> {
    let public = Endpoint::parse("https://resource.example.org").unwrap();
    let wall = Duration::from_secs(wall);
    run(verify(
        &[AT_RESOURCE],
        &Expected {
            token,
            method: "GET",
            path,
            has_full_path: false,
            public: std::slice::from_ref(&public),
            wall,
            signatures: None,
        },
    ))
}

#[test]
fn rfc_9449_resource_proof_verifies() {
    let used = at_resource("/protectedresource", TOKEN, 1_562_262_618).unwrap();
    assert_eq!((used.jkt.as_str(), used.jti.as_str()), (JKT, "e1j3V_bKic8-LAEB"));
    assert_eq!(used.until, Duration::from_secs(1_562_262_678));
    assert!(at_resource("/protectedresource", TOKEN, 1_562_262_677).is_ok());
    for (path, token, wall) in [
        ("/another", TOKEN, 1_562_262_618),
        ("/protectedresource", "another", 1_562_262_618),
        ("/protectedresource", TOKEN, 1_562_262_678),
        ("/protectedresource", TOKEN, 1_562_262_557),
    ] {
        assert_eq!(at_resource(path, token, wall).unwrap_err().code(), Code::ProofInvalid);
    }
}

#[test]
fn rfc_9449_token_endpoint_proof_is_rejected_without_ath() {
    let jws = Jws::parse(AT_TOKEN_ENDPOINT).unwrap();
    let key = Key::parse(jws.header["jwk"].as_object().unwrap()).unwrap();
    assert!(run(jws.is_signed_by(&key, None)));
    assert_eq!(key.thumbprint, JKT);
    // The signature is valid, but a resource server must reject a proof without `ath`.
    let public = Endpoint::parse("https://server.example.com").unwrap();
    let wall = Duration::from_secs(1_562_262_616);
    let expected = Expected {
        token: TOKEN,
        method: "POST",
        has_full_path: false,
        path: "/token",
        public: std::slice::from_ref(&public),
        wall,
        signatures: None,
    };
    assert!(run(verify(&[AT_TOKEN_ENDPOINT], &expected)).unwrap_err().to_string().contains("ath"));
}

#[test]
fn rfc_7638_thumbprint_matches() {
    let n = "0vx7agoebGcQSuuPiLJXZptN9nndrQmbXEps2aiAFbWhM78LhWx4cbbfAAtVT86zwu1RK7aPFFxuhDR1L6tSoc_BJECPebWKRXjBZCiFV4n3ok\
             njhMstn64tZ_2W-5JsGY4Hc5n9yBXArwl93lqt7_RN5w6Cf0h4QyQ5v-65YGjQR0_FDW2QvzqY368QQMicAtaSqzs8KJZgnYb9c7d0zgdAZHzu6\
             qMQvRL5hajrn1n91CbOpbISD08qNLyrdkt-bFTWhAI4vMQFh6WeZu0fM4lFd2NcRwr3XPksINHaQ-G_xBniIqbw0Ls1jF44-csFCur-kEgU8awa\
             pJzKnqDKgw";
    let key = Key::parse(&object(json!({"kty": "RSA", "n": n, "e": "AQAB", "alg": "RS256", "kid": "2011-04-29"})));
    assert_eq!(key.unwrap().thumbprint, "NzbLsXh8uDCcd-6MNwXF4W_7noWXFZAfHkxZsRGC9Xs");
}

#[test]
fn rfc_8037_signature_verifies() {
    // The thumbprint and signature are from appendix A.
    let jwk = json!({"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"});
    let key = Key::parse(&object(jwk)).unwrap();
    assert_eq!(key.thumbprint, "kPrK_qmxVWaYVA9wwBF6Iuo3vVzz7TxHCTwXBygrS4k");
    let jws = Jws::parse(
        "eyJhbGciOiJFZERTQSJ9.RXhhbXBsZSBvZiBFZDI1NTE5IHNpZ25pbmc.\
         hgyY0il_MGCjP0JzlnLWG1PPOt7-09PGcvMg3AIbQR6dWbhijcNR4ki4iylGjg5BhVsPt9g7sVvpAr_MuM0KAg",
    );
    assert!(run(jws.unwrap().is_signed_by(&key, None)));
}

#[test]
fn rfc_8705_claims_parse() {
    // The example from section 3.1.
    let payload = json!({
        "iss": "https://server.example.com", "sub": "ty.webb@example.com", "exp": 1_493_726_400, "nbf": 1_493_722_800,
        "cnf": {"x5t#S256": "bwcK0esc3ACC3DB2Y5_lESsXE8o9ltc05O89jdN-dg2"},
    });
    let text = format!("{}.{}.AAAA", encode(br#"{"alg":"ES256"}"#), encode(payload.to_string().as_bytes()));
    let claims = Claims::read(&Jws::parse(&text).unwrap(), &Default::default()).unwrap();
    assert_eq!(claims.certificate.as_deref(), Some("bwcK0esc3ACC3DB2Y5_lESsXE8o9ltc05O89jdN-dg2"));
    assert!(claims.check_time(Duration::from_secs(1_493_722_800)).is_ok());
    assert_eq!(claims.check_time(Duration::from_secs(1_493_726_460)).unwrap_err().code(), Code::TokenExpired);
}

#[test]
fn small_order_ed25519_key_is_rejected() {
    // The identity point: non-strict verification would accept this signature for any message.
    let mut one = [0; 32];
    one[0] = 1;
    let key = Key::parse(&object(json!({"kty": "OKP", "crv": "Ed25519", "x": encode(&one)})));
    let text = format!("eyJhbGciOiJFZERTQSJ9.e30.{}", encode(&[one, [0; 32]].concat()));
    let jws = Jws::parse(&text).unwrap();
    assert!(key.is_err() || !run(jws.is_signed_by(&key.unwrap(), None)));
}

#[test]
fn cache_is_bounded_and_keeps_frequently_used_tokens() {
    let text = format!("{}.{}.AAAA", encode(br#"{"alg":"ES256"}"#), encode(br#"{"exp":1,"sub":"a"}"#));
    let claims = Arc::new(Claims::read(&Jws::parse(&text).unwrap(), &Default::default()).unwrap());
    let verified = |bytes| Verified { claims: claims.clone(), thumbprint: "t".into(), bytes };
    let hash = |number: u32| -> [u8; 32] { Sha256::digest(number.to_be_bytes()).into() };
    let kept = |cache: &Cache| {
        // Count on a copy, to leave the cache unchanged.
        let mut copy = cache.clone();
        (0..60_000).filter(|number| copy.remove(&hash(*number))).count()
    };
    let mut cache = Cache::default();
    for number in 0..30_000 {
        cache.put(hash(number), verified(1000));
        assert!(cache.get(&hash(0)).is_some(), "a frequently used token was evicted");
    }
    assert!((5_000..=10_000).contains(&kept(&cache)), "{}", kept(&cache));
    // Large tokens hit the limit of 8 MiB per generation.
    for number in 30_000..60_000 {
        cache.put(hash(number), verified(16 * 1024));
    }
    assert!((512..=1024).contains(&kept(&cache)), "{}", kept(&cache));
    assert!(cache.get(&hash(59_999)).is_some() && cache.get(&hash(0)).is_none());
}
