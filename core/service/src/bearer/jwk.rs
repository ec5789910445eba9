//! Public keys (RFC 7517), their algorithms and their thumbprints (RFC 7638).
//!
//! The key determines the allowed algorithms; the token header only selects among them. This rules out `none` and
//! HMACs keyed with a public key (RFC 8725, section 3.1).

use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use super::jws::{decode, encode};
use super::signatures::{Material, RSA_BITS};

/// The maximum key ID length, in bytes.
const MAX_KID: usize = 256;
/// The DPoP algorithms advertised to callers.
pub(crate) const ALGORITHMS: &str = "ES256 ES384 EdDSA RS256 PS256";
const OTHER_ALGORITHM: &str = "has an alg other than RS256, PS256, ES256, ES384 and EdDSA";
/// Members that only private and symmetric keys have.
const PRIVATE: [&str; 8] = ["d", "p", "q", "dp", "dq", "qi", "oth", "k"];

/// A signature algorithm (RFC 7518, section 3.1; RFC 8037).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Algorithm {
    Rs256,
    Ps256,
    Es256,
    Es384,
    EdDsa,
}

impl Algorithm {
    /// Parses the `alg` of a JWS header.
    pub fn of(header: &Map<String, Value>) -> Result<Self, &'static str> {
        let name = header.get("alg").and_then(Value::as_str).ok_or("has no alg in its header")?;
        match Self::parse(name) {
            Some(algorithm) => Ok(algorithm),
            None if name.eq_ignore_ascii_case("none") => Err("is not signed: its alg is none"),
            None if name.starts_with("HS") => Err("is signed with a shared secret (HS…), which is not supported"),
            None => Err(OTHER_ALGORITHM),
        }
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Rs256 => "RS256",
            Self::Ps256 => "PS256",
            Self::Es256 => "ES256",
            Self::Es384 => "ES384",
            Self::EdDsa => "EdDSA",
        }
    }

    fn parse(name: &str) -> Option<Self> {
        match name {
            "RS256" => Some(Self::Rs256),
            "PS256" => Some(Self::Ps256),
            "ES256" => Some(Self::Es256),
            "ES384" => Some(Self::Es384),
            // `Ed25519` is the fully specified name from RFC 9864.
            "EdDSA" | "Ed25519" => Some(Self::EdDsa),
            _ => None,
        }
    }
}

/// A public key for verifying signatures.
#[derive(Debug)]
pub(super) struct Key {
    /// The SHA-256 hash of `canonical`, in base64url (RFC 7638).
    pub thumbprint: String,
    /// The required members, serialised as a JWK.
    pub canonical: String,
    pub material: Material,
    algorithm: Option<Algorithm>,
    kind: Kind,
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Rsa,
    P256,
    P384,
    Ed25519,
}

impl Key {
    /// Parses a JWK. Rejects keys that aren't for signatures or that have private members.
    pub fn parse(jwk: &Map<String, Value>) -> Result<Self, &'static str> {
        if PRIVATE.iter().any(|name| jwk.contains_key(*name)) {
            return Err("contains a private key");
        }
        let (kind, material, canonical) = match text(jwk, "kty")? {
            "RSA" => rsa(jwk)?,
            "EC" => ec(jwk)?,
            "OKP" => okp(jwk)?,
            _ => return Err("has a kty other than RSA, EC and OKP"),
        };
        let key = Self {
            thumbprint: encode(&Sha256::digest(&canonical)),
            canonical,
            material,
            algorithm: algorithm(jwk)?,
            kind,
        };
        if key.algorithm.is_some_and(|algorithm| !key.can(algorithm)) {
            return Err("has an alg that does not match its kty");
        }
        if !for_signatures(jwk) {
            return Err("is not for signatures: see its use or key_ops");
        }
        Ok(key)
    }

    /// Returns `true` if the key can be used with `algorithm`. An RSA key without `alg` allows RS256 and PS256.
    pub fn fits(&self, algorithm: Algorithm) -> bool {
        self.algorithm.is_none_or(|own| own == algorithm) && self.can(algorithm)
    }

    fn can(&self, algorithm: Algorithm) -> bool {
        match self.kind {
            Kind::Rsa => matches!(algorithm, Algorithm::Rs256 | Algorithm::Ps256),
            Kind::P256 => algorithm == Algorithm::Es256,
            Kind::P384 => algorithm == Algorithm::Es384,
            Kind::Ed25519 => algorithm == Algorithm::EdDsa,
        }
    }
}

/// Returns the `kid` of a JWK or header. It is only ever used for comparison.
pub(super) fn kid(of: &Map<String, Value>) -> Result<Option<&str>, &'static str> {
    match of.get("kid") {
        None => Ok(None),
        Some(Value::String(kid)) if (1..=MAX_KID).contains(&kid.len()) => Ok(Some(kid)),
        Some(_) => Err("has a kid that is not a string of 1 to 256 bytes"),
    }
}

fn text<'a>(jwk: &'a Map<String, Value>, name: &str) -> Result<&'a str, &'static str> {
    jwk.get(name).and_then(Value::as_str).ok_or("lacks a member that its kty requires")
}

fn algorithm(jwk: &Map<String, Value>) -> Result<Option<Algorithm>, &'static str> {
    match jwk.get("alg") {
        None => Ok(None),
        Some(name) => name.as_str().and_then(Algorithm::parse).map(Some).ok_or(OTHER_ALGORITHM),
    }
}

fn for_signatures(jwk: &Map<String, Value>) -> bool {
    let verify = |operations: &Value| {
        operations.as_array().is_some_and(|names| names.iter().any(|name| name.as_str() == Some("verify")))
    };
    jwk.get("use").is_none_or(|name| name.as_str() == Some("sig")) && jwk.get("key_ops").is_none_or(verify)
}

fn rsa(jwk: &Map<String, Value>) -> Result<(Kind, Material, String), &'static str> {
    // Some issuers add a leading zero byte, against RFC 7518, section 6.3.1.1. Strip it to keep thumbprints unique.
    let number = |name| {
        let bytes = decode(text(jwk, name)?)?;
        Ok::<Vec<u8>, &'static str>(bytes.into_iter().skip_while(|byte| *byte == 0).collect())
    };
    let (modulus, exponent) = (number("n")?, number("e")?);
    if modulus.len() > RSA_BITS.end() / 8 || exponent.len() > 8 {
        return Err("is an RSA key with more than 4096 bits, or with too large an exponent");
    }
    // With exponent 1, every message is its own signature, and not every platform rejects that.
    if exponent == [1] || exponent.last().is_none_or(|last| last % 2 == 0) {
        return Err("is an RSA key whose exponent is 1 or even");
    }
    let bits = modulus.len() * 8 - modulus.first().map_or(0, |byte| byte.leading_zeros() as usize);
    if !RSA_BITS.contains(&bits) {
        return Err("is not an RSA key of 2048 to 4096 bits");
    }
    if has_roca_fingerprint(&modulus) {
        return Err(
            "is an RSA key that can be broken (ROCA, CVE-2017-15361): generate a new one with different software",
        );
    }
    let key = Material::rsa(&modulus, &exponent)?;
    let (n, e) = (encode(&modulus), encode(&exponent));
    Ok((Kind::Rsa, key, format!(r#"{{"e":"{e}","kty":"RSA","n":"{n}"}}"#)))
}

/// Detects the ROCA fingerprint: the modulus is a power of 65537 modulo every prime up to 701. This holds for keys of
/// 2048 bits or more from the flawed library, which can be factored ("The Return of Coppersmith's Attack", 2017).
/// The false positive rate is 1 in 2^167.
fn has_roca_fingerprint(modulus: &[u8]) -> bool {
    let is_prime = |number: &u32| {
        (3..*number).take_while(|factor| factor * factor <= *number).all(|it| !number.is_multiple_of(it))
    };
    (3..=701).step_by(2).filter(is_prime).all(|prime| {
        let rest = modulus.iter().fold(0, |rest, byte| (rest * 256 + u32::from(*byte)) % prime);
        let powers = std::iter::successors(Some(1), |power| Some(power * 65_537 % prime));
        powers.take(prime as usize).any(|power| power == rest)
    })
}

fn ec(jwk: &Map<String, Value>) -> Result<(Kind, Material, String), &'static str> {
    let (kind, curve, length) = match text(jwk, "crv")? {
        "P-256" => (Kind::P256, "P-256", 32),
        "P-384" => (Kind::P384, "P-384", 48),
        _ => return Err("is on a curve other than P-256 and P-384"),
    };
    let (x, y) = (text(jwk, "x")?, text(jwk, "y")?);
    let (first, second) = (decode(x)?, decode(y)?);
    if first.len() != length || second.len() != length {
        return Err("has a coordinate of the wrong length for its curve");
    }
    let point = [&[4], first.as_slice(), second.as_slice()].concat();
    let key = if length == 32 { Material::p256(&point) } else { Material::p384(&point) };
    Ok((kind, key?, format!(r#"{{"crv":"{curve}","kty":"EC","x":"{x}","y":"{y}"}}"#)))
}

fn okp(jwk: &Map<String, Value>) -> Result<(Kind, Material, String), &'static str> {
    if text(jwk, "crv")? != "Ed25519" {
        return Err("is on a curve other than Ed25519");
    }
    let x = text(jwk, "x")?;
    let bytes = decode(x)?.try_into().map_err(|_| "has a coordinate that is not 32 bytes long")?;
    let key = Material::ed25519(&bytes)?;
    Ok((Kind::Ed25519, key, format!(r#"{{"crv":"Ed25519","kty":"OKP","x":"{x}"}}"#)))
}
