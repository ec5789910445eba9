//! Verifies DPoP proofs (RFC 9449), which show that the caller holds the key its token is bound to.
//!
//! Replay is checked later, against the store: see [`UsedProof`].

use std::time::Duration;

use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use super::claims::truncate;
use super::jwk::Key;
use super::jws::{Jws, encode};
use super::signatures::Signatures;
use super::{LEEWAY, htu, json};
use crate::settings::Endpoint;
use crate::{Code, Error, Result};

/// The maximum proof length, in bytes. A proof with a 4096-bit RSA key takes about 2,000.
const MAX_PROOF: usize = 8 * 1024;
/// The maximum `jti` length, in bytes.
const MAX_JTI: usize = 256;

/// A valid DPoP proof. It must be stored until it expires, so that it can be used only once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsedProof {
    /// The key thumbprint (RFC 7638). A `jti` is only unique per key.
    pub jkt: String,
    /// The proof ID, 1 to 256 bytes long.
    pub jti: String,
    /// The expiry time, relative to the Unix epoch.
    pub until: Duration,
}

/// The request that a proof must match.
pub(super) struct Expected<'a> {
    pub token: &'a str,
    pub method: &'a str,
    pub path: &'a str,
    /// Whether `path` includes the path of the public URL.
    pub has_full_path: bool,
    pub public: &'a [Endpoint],
    pub wall: Duration,
    pub signatures: Option<&'a dyn Signatures>,
}

fn invalid_proof(reason: impl Into<std::borrow::Cow<'static, str>>) -> Error {
    Error::new(Code::ProofInvalid).because(reason)
}

/// Verifies a proof according to RFC 9449, section 4.3, except for the replay check and the comparison with the
/// token's key.
pub(super) async fn verify(proofs: &[&str], expected: &Expected<'_>) -> Result<UsedProof> {
    let proof = match proofs {
        [proof] => proof.trim_matches([' ', '\t']),
        [] => return Err(invalid_proof("the token is bound to a key, but the request has no DPoP header")),
        _ => return Err(invalid_proof("the request has more than one DPoP header")),
    };
    if proof.len() > MAX_PROOF {
        return Err(invalid_proof("the proof is longer than 8 KiB"));
    }
    if expected.public.is_empty() {
        return Err(invalid_proof("SECRETS_PUBLIC_URL is not set, so the service can't check the proof's htu"));
    }
    let read = |reason: &'static str| invalid_proof(format!("the proof {reason}"));
    let jws = Jws::parse(proof).map_err(read)?;
    if jws.kind().map_err(read)? != "dpop+jwt" {
        return Err(invalid_proof("the proof's typ is not dpop+jwt"));
    }
    let jwk = jws.header.get("jwk").and_then(Value::as_object);
    let jwk = jwk.ok_or_else(|| invalid_proof("the proof's header has no jwk"))?;
    let key = Key::parse(jwk).map_err(|reason| invalid_proof(format!("the proof's jwk {reason}")))?;
    if !jws.is_signed_by(&key, expected.signatures).await {
        return Err(invalid_proof("the proof's signature does not match its jwk"));
    }
    let claims = json::object(&jws.payload).map_err(read)?;
    if text(&claims, "htm")? != expected.method {
        return Err(invalid_proof("the proof's htm is not the method of this request"));
    }
    let address = htu::of_proof(text(&claims, "htu")?);
    let is_meant = |public: &Endpoint| {
        let path = if expected.has_full_path { expected.path.to_owned() } else { public.join(expected.path) };
        address.is_some() && htu::of_request(public.origin(), &path) == address
    };
    if !expected.public.iter().any(is_meant) {
        return Err(invalid_proof(if expected.has_full_path {
            "the proof's htu is not the origin of SECRETS_PUBLIC_URL followed by the full path of this request"
        } else {
            "the proof's htu is not SECRETS_PUBLIC_URL followed by the path of this request"
        }));
    }
    if text(&claims, "ath")? != encode(&Sha256::digest(expected.token)) {
        return Err(invalid_proof("the proof's ath is not the SHA-256 of the access token"));
    }
    let until = end(&claims, expected.wall)?;
    let jti = text(&claims, "jti")?;
    if !(1..=MAX_JTI).contains(&jti.len()) {
        return Err(invalid_proof("the proof's jti is not 1 to 256 bytes long"));
    }
    Ok(UsedProof { jkt: key.thumbprint, jti: jti.to_owned(), until })
}

/// Returns the proof's expiry time. Fails if `iat` is more than [`LEEWAY`] from now.
fn end(claims: &Map<String, Value>, wall: Duration) -> Result<Duration> {
    let issued_at = claims.get("iat").and_then(|value| value.as_u64().or_else(|| value.as_f64().and_then(truncate)));
    let issued_at = Duration::from_secs(issued_at.ok_or_else(|| invalid_proof("the proof has no iat"))?);
    let until = issued_at.saturating_add(LEEWAY);
    if wall >= until {
        return Err(invalid_proof("the proof's iat is at least a minute old: create a new proof for each request"));
    }
    if issued_at > wall.saturating_add(LEEWAY) {
        return Err(invalid_proof("the proof's iat is in the future: check the clocks of caller and service"));
    }
    Ok(until)
}

fn text<'a>(claims: &'a Map<String, Value>, name: &str) -> Result<&'a str> {
    claims.get(name).and_then(Value::as_str).ok_or_else(|| invalid_proof(format!("the proof has no {name}")))
}
