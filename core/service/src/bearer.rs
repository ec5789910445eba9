//! Authenticates requests with access tokens (RFC 9068), DPoP proofs (RFC 9449) and client certificates (RFC 8705).
//!
//! See `docs/access.md` in the repository for what a token and a proof must contain. Audience, scopes and replay are
//! checked later, by [`policy`](crate::policy).

pub mod certificate;

mod claims;
mod dpop;
mod htu;
mod issuer;
pub(crate) mod json;
mod jwk;
mod jws;
mod keys;
mod signatures;
#[cfg(test)]
mod tests;
mod verified;

use std::borrow::Cow;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::Host;
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use self::claims::{ClaimNames, Claims};
pub use self::dpop::UsedProof;
use self::issuer::Source;
pub(crate) use self::jwk::ALGORITHMS;
use self::jws::Jws;
use self::keys::{KeySet, Keys};
pub use self::signatures::Signatures;
use self::verified::{Cache, Verified};
use crate::caller::{Caller, LEEWAY, SenderKey};
use crate::settings::{Endpoint, InboundAuth, Settings};
use crate::{Code, Error, Result};

/// The maximum access token length, in bytes.
const MAX_TOKEN: usize = 16 * 1024;
/// The maximum length of a key ID or issuer that is quoted in an error, in bytes.
const MAX_ECHOED_BYTES: usize = 128;

/// The credentials of a request, as the host received them.
#[derive(Clone, Copy, Default)]
#[non_exhaustive]
pub struct Presented<'a> {
    /// The method, in upper case: `GET`.
    pub method: &'a str,
    /// The undecoded request path, relative to `SECRETS_PUBLIC_URL`. Any query is ignored.
    pub path: &'a str,
    /// All `Authorization` header values.
    pub authorization: &'a [&'a str],
    /// All `DPoP` header values.
    pub dpop: &'a [&'a str],
    /// The client certificate, as returned by [`certificate::of_request`].
    pub certificate: Option<&'a SenderKey>,
    /// Whether `path` is relative to the origin of `SECRETS_PUBLIC_URL`, as for an application's own routes.
    pub(crate) has_full_path: bool,
}

impl<'a> Presented<'a> {
    /// Creates a request without credentials.
    #[must_use]
    pub fn new(method: &'a str, path: &'a str) -> Self {
        Self { method, path, ..Self::default() }
    }
}

impl fmt::Debug for Presented<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Omit the headers, which contain credentials.
        f.debug_struct("Presented").field("method", &self.method).finish_non_exhaustive()
    }
}

/// A caller whose token and proof are valid.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Authenticated {
    /// The caller's identity, including its sender key if the token is bound to one.
    pub caller: Caller,
    /// The request's DPoP proof, if the token is bound to a key. Record it as used to prevent replay.
    pub proof: Option<UsedProof>,
    /// The monotonic time at which the issuer's keys were fetched; they are valid for a minute. `None` for a caller
    /// without a token.
    pub keys_fetched: Option<Duration>,
}

/// Authenticates requests.
///
/// It caches issuer keys and up to 10,000 verified tokens, so share one instance across requests.
pub struct Bearer {
    /// The key cache for each issuer.
    issuers: Vec<(String, Keys)>,
    claim_names: ClaimNames,
    verified: Mutex<Cache>,
    checks: AtomicU64,
    public: Vec<Endpoint>,
    inbound: InboundAuth,
    require_auth: bool,
    /// The host's verifier, if any. A panic in it can't corrupt `Bearer`'s state, so it is marked unwind-safe.
    signatures: Option<AssertUnwindSafe<Box<dyn Signatures>>>,
}

impl Bearer {
    /// Creates a verifier from `settings`.
    #[must_use]
    pub fn new(settings: &Settings) -> Self {
        let keys = |(issuer, source)| (issuer, Keys::new(source, settings.keys_ttl));
        Self {
            issuers: Source::all(settings).into_iter().map(keys).collect(),
            claim_names: ClaimNames::new(settings),
            verified: Mutex::default(),
            checks: AtomicU64::new(0),
            public: settings.public_url.iter().chain(&settings.more_public_urls).cloned().collect(),
            inbound: settings.inbound,
            require_auth: settings.require_auth,
            signatures: None,
        }
    }

    /// Delegates signature verification to the host.
    #[must_use]
    pub fn with_signatures(mut self, signatures: impl Signatures + 'static) -> Self {
        self.signatures = Some(AssertUnwindSafe(Box::new(signatures)));
        self
    }

    fn host_signatures(&self) -> Option<&dyn Signatures> {
        self.signatures.as_ref().map(|signatures| &*signatures.0)
    }

    /// Verifies the token and proof. Does not check audience, scope or replay.
    ///
    /// This method is cancel safe. It only waits for the issuer's keys, for up to 5 s per attempt.
    ///
    /// ```
    /// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
    /// use baokit::service::bearer::{Bearer, Presented};
    /// use baokit::service::{Host, Result};
    ///
    /// /// Returns the caller's subject.
    /// async fn name<H: Host>(host: &H, bearer: &Bearer, authorization: &[&str]) -> Result<String> {
    ///     let mut presented = Presented::new("GET", "/api/secrets/value");
    ///     presented.authorization = authorization;
    ///     let authenticated = bearer.authenticate(host, &presented).await?;
    ///     Ok(authenticated.caller.subject().to_owned())
    /// }
    /// ```
    ///
    /// # Errors
    /// - [`Code::TokenMissing`]: the request has no token, and `SECRETS_API_REQUIRE_AUTH` is on.
    /// - [`Code::TokenInvalid`]: the token is malformed, not signed by the issuer, not an access token, not valid yet,
    ///   not bound as `INBOUND_AUTH_MODE` requires, or sent as `DPoP` although it is not bound to a key.
    /// - [`Code::TokenExpired`]: the token has expired.
    /// - [`Code::ProofInvalid`]: the token is bound to a key, and the proof is missing or invalid (RFC 9449, section
    ///   4.3).
    /// - [`Code::SenderKeyMismatch`]: the token is bound to a different key or client certificate.
    /// - [`Code::KeysUnreachable`]: the issuer's keys can't be fetched. The error includes a retry delay.
    /// - [`Code::Overloaded`]: too many requests are waiting for the issuer's new keys.
    pub async fn authenticate<H: Host>(&self, host: &H, presented: &Presented<'_>) -> Result<Authenticated> {
        if self.issuers.is_empty() {
            return self.anonymous("OIDC_ISSUER is not set, so no token can be verified");
        }
        let (scheme, token) = match credential(presented.authorization)? {
            Ok(credential) => credential,
            Err(reason) => return self.anonymous(reason),
        };
        if token.len() > MAX_TOKEN {
            return Err(invalid("the token is longer than 16 KiB"));
        }
        let (claims, fetched) = self.claims(host, token).await?;
        let wall = host.now().wall;
        claims.check_time(wall)?;
        let proof = self.proof(scheme, token, &claims, presented, wall).await?;
        let certificate = certificate_of(&claims, presented.certificate)?;
        self.check_binding(claims.jkt.is_some(), claims.certificate.is_some())?;
        let mut caller = claims.caller.clone();
        caller.sender_key = proof.as_ref().map(|proof| SenderKey::Jkt(proof.jkt.clone())).or(certificate);
        Ok(Authenticated { caller, proof, keys_fetched: Some(fetched) })
    }

    /// Returns the caller that the token names, if its issuer signed it. The token may be expired or stolen.
    pub(crate) async fn signed_caller<H: Host>(&self, host: &H, presented: &Presented<'_>) -> Option<Caller> {
        let Ok(Ok((_, token))) = credential(presented.authorization) else { return None };
        if token.len() > MAX_TOKEN {
            return None;
        }
        let (claims, _) = self.claims(host, token).await.ok()?;
        Some(claims.caller.clone())
    }

    /// Re-verifies the token's key and validity period during a long request. Skips the proof, which may have expired
    /// by now. Returns the equivalent of [`Authenticated::keys_fetched`].
    pub(crate) async fn verify_again<H: Host>(&self, host: &H, presented: &Presented<'_>) -> Result<Option<Duration>> {
        let Ok((_, token)) = credential(presented.authorization)? else { return Ok(None) };
        let (claims, fetched) = self.claims(host, token).await?;
        claims.check_time(host.now().wall)?;
        Ok(Some(fetched))
    }

    /// Checks a host-authenticated caller against the settings that apply to tokens.
    ///
    /// # Errors
    /// - [`Code::TokenMissing`]: the caller has no subject, and `SECRETS_API_REQUIRE_AUTH` is on.
    /// - [`Code::TokenExpired`]: [`Caller::expires`] has passed.
    /// - [`Code::TokenInvalid`]: the caller lacks the kind of sender key that `INBOUND_AUTH_MODE` requires.
    pub(crate) fn check_known(&self, caller: &Caller, wall: Duration) -> Result<()> {
        check_end(caller, wall)?;
        if caller.subject.as_deref().is_none_or(str::is_empty) {
            return self.anonymous("the application passed a caller without a subject").map(drop);
        }
        let (dpop, mtls) = match caller.sender_key {
            Some(SenderKey::Jkt(_)) => (true, false),
            Some(SenderKey::CertificateThumbprint(_)) => (false, true),
            None => (false, false),
        };
        self.check_binding(dpop, mtls)
    }

    /// Fetches each issuer's keys and returns the results, labelled by issuer.
    pub(crate) async fn check_issuers<H: Host>(&self, host: &H) -> Vec<(String, Result<()>)> {
        let mut responses = Vec::new();
        for (issuer, keys) in &self.issuers {
            let name = ["issuer ", issuer].concat();
            responses.push((name, keys.get(host, 0).await.map(drop)));
        }
        responses
    }

    /// Returns the number of access token signature checks so far. Cached tokens are not checked again.
    #[must_use]
    pub fn signatures_checked(&self) -> u64 {
        self.checks.load(Ordering::Relaxed)
    }

    fn anonymous(&self, reason: &'static str) -> Result<Authenticated> {
        if self.require_auth {
            return Err(Error::new(Code::TokenMissing).because(reason));
        }
        Ok(Authenticated { caller: Caller::anonymous(), proof: None, keys_fetched: None })
    }

    /// Verifies the token against its issuer's current keys. Returns its claims and the time of the last key fetch.
    async fn claims<H: Host>(&self, host: &H, token: &str) -> Result<(Arc<Claims>, Duration)> {
        let parse = || parse_token(token);
        let hash: [u8; 32] = Sha256::digest(token).into();
        let known = self.lock().get(&hash);
        // New claims are untrusted until the signature is verified. They only select the issuer's keys.
        let (claims, jws) = match &known {
            Some(known) => (known.claims.clone(), None),
            None => {
                let jws = parse()?;
                (Arc::new(Claims::read(&jws, &self.claim_names)?), Some(jws))
            }
        };
        let kid = claims.kid.as_deref();
        let found = self.issuers.iter().find(|(issuer, _)| Some(issuer) == claims.caller.issuer.as_ref());
        let (_, keys) = found.ok_or_else(|| {
            let issuer = displayable(claims.caller.issuer.as_deref().unwrap_or_default(), b":/");
            let mut error = invalid(format!("the token's iss{issuer} is not exactly OIDC_ISSUER"));
            error.is_unknown_issuer = true;
            error
        })?;
        let fetch_count = keys.fetch_count();
        let mut set = keys.get(host, 0).await?;
        // The issuer may have rotated its keys. A fetch in flight may bring the new one, but only a fetch that started
        // after this request proves that there is none.
        while kid.is_some_and(|kid| !set.has(kid)) && set.generation <= fetch_count {
            set = keys.get(host, set.generation).await?;
        }
        // A concurrent request may have verified this token in the meantime.
        let known = known.or_else(|| self.lock().get(&hash));
        // Trust the cached result only if the issuer still publishes the signing key, with the same ID and algorithm.
        let is_current =
            |known: &Verified| set.candidates(kid, claims.algorithm).any(|key| *key.thumbprint == *known.thumbprint);
        if !known.is_some_and(|known| is_current(&known)) {
            self.lock().remove(&hash);
            let jws = jws.map_or_else(parse, Ok)?;
            let mut thumbprint = self.signer(&jws, kid, &set).await;
            // Boxed to keep the future small for valid tokens. Keys that this request just fetched are final.
            if thumbprint.is_err()
                && set.generation <= fetch_count
                && let Some(newer) = Box::pin(keys.newer(host, &set)).await
            {
                set = newer;
                thumbprint = Box::pin(self.signer(&jws, kid, &set)).await;
            }
            let thumbprint = thumbprint.inspect_err(|_| keys.count_rejection(host.now().monotonic))?.into();
            self.lock().put(hash, Verified { claims: claims.clone(), thumbprint, bytes: token.len() });
        }
        Ok((claims, set.fetched))
    }

    /// Returns the thumbprint of the key in `set` that signed `jws`.
    async fn signer(&self, jws: &Jws<'_>, kid: Option<&str>, set: &KeySet) -> Result<String> {
        let mut tried = false;
        for key in set.candidates(kid, jws.algorithm) {
            tried = true;
            self.checks.fetch_add(1, Ordering::Relaxed);
            if jws.is_signed_by(key, self.host_signatures()).await {
                return Ok(key.thumbprint.clone());
            }
        }
        Err(match (tried, kid, kid.and_then(|kid| set.flaw(kid))) {
            (true, ..) => invalid("the token's signature does not match the issuer's key"),
            (false, _, Some(reason)) => invalid(format!("the issuer's key with the token's kid {reason}")),
            (false, Some(kid), _) if !set.has(kid) => {
                invalid(format!("the issuer has no key with the token's kid{}", displayable(kid, b"")))
            }
            (false, ..) => invalid("the issuer has no key for the token's alg"),
        })
    }

    /// Verifies the DPoP proof if the token is bound to a key.
    async fn proof(
        &self,
        scheme: Scheme,
        token: &str,
        claims: &Claims,
        presented: &Presented<'_>,
        wall: Duration,
    ) -> Result<Option<UsedProof>> {
        let jkt = match (scheme, &claims.jkt) {
            (Scheme::Bearer, None) => return Ok(None),
            (Scheme::Dpop, None) => {
                return Err(invalid("the token was sent as DPoP, but it is not bound to a key: it has no cnf.jkt"));
            }
            (Scheme::Bearer, Some(_)) => {
                let reason =
                    "the token is bound to a key (cnf.jkt): send it as Authorization: DPoP …, with a DPoP proof";
                return Err(Error::new(Code::ProofInvalid).because(reason));
            }
            (Scheme::Dpop, Some(jkt)) => jkt,
        };
        let Presented { method, path, has_full_path, .. } = *presented;
        let (public, signatures) = (&*self.public, self.host_signatures());
        let expected = dpop::Expected { token, method, path, has_full_path, public, wall, signatures };
        let proof = dpop::verify(presented.dpop, &expected).await?;
        if proof.jkt != *jkt {
            return Err(mismatch("the DPoP proof's key does not match the token's cnf.jkt"));
        }
        Ok(Some(proof))
    }

    fn check_binding(&self, dpop: bool, mtls: bool) -> Result<()> {
        match self.inbound {
            InboundAuth::Dpop if !dpop => Err(invalid("INBOUND_AUTH_MODE requires a token with cnf.jkt")),
            InboundAuth::Mtls if !mtls => Err(invalid("INBOUND_AUTH_MODE requires a token with cnf.x5t#S256")),
            InboundAuth::Bound if !dpop && !mtls => {
                Err(invalid("INBOUND_AUTH_MODE requires a token with cnf.jkt or cnf.x5t#S256"))
            }
            _ => Ok(()),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        // Ignore poisoning: at worst, a panic leaves the cache's size accounting off by one token.
        self.verified.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Bearer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let issuers: Vec<_> = self.issuers.iter().map(|(issuer, _)| issuer).collect();
        f.debug_struct("Bearer").field("issuers", &issuers).field("inbound", &self.inbound).finish_non_exhaustive()
    }
}

/// Returns all claims of the presented token, without verifying it. Returns `None` if there is no token.
pub(crate) fn unverified_claims(presented: &Presented<'_>) -> Result<Option<Map<String, Value>>> {
    let Ok((_, token)) = credential(presented.authorization)? else { return Ok(None) };
    claims::payload(&parse_token(token)?).map(Some)
}

fn parse_token(token: &str) -> Result<Jws<'_>> {
    Jws::parse(token).map_err(|reason| invalid(format!("the token {reason}")))
}

/// Rejects a caller whose token has expired.
pub(crate) fn check_end(caller: &Caller, wall: Duration) -> Result<()> {
    if caller.end().is_some_and(|end| end <= wall) {
        return Err(Error::new(Code::TokenExpired).because("the token's exp has passed"));
    }
    Ok(())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scheme {
    Bearer,
    Dpop,
}

/// Extracts the scheme and access token (RFC 6750, section 2.1; RFC 9449, section 7.1). The inner error explains why
/// there is no token.
fn credential<'a>(headers: &[&'a str]) -> Result<Result<(Scheme, &'a str), &'static str>> {
    let header = match headers {
        [] => return Ok(Err("the request has no Authorization header")),
        [header] => header.trim_matches([' ', '\t']),
        _ => return Err(invalid("the request has more than one Authorization header")),
    };
    let (scheme, token) = header.split_once(' ').unwrap_or((header, ""));
    let scheme = if scheme.eq_ignore_ascii_case("bearer") {
        Scheme::Bearer
    } else if scheme.eq_ignore_ascii_case("dpop") {
        Scheme::Dpop
    } else {
        return Ok(Err("the Authorization header is neither Bearer nor DPoP"));
    };
    match token.trim_start_matches(' ') {
        "" => Err(invalid("the Authorization header has no token")),
        token => Ok(Ok((scheme, token))),
    }
}

/// Returns the presented certificate if the token is bound to it, or `None` if the token isn't bound to a certificate.
/// Fails if the required certificate is missing or different.
fn certificate_of(claims: &Claims, presented: Option<&SenderKey>) -> Result<Option<SenderKey>> {
    match (&claims.certificate, presented) {
        (None, _) => Ok(None),
        (Some(bound), Some(SenderKey::CertificateThumbprint(sent))) if bound == sent => Ok(presented.cloned()),
        (Some(_), None) => Err(mismatch("the token is bound to a client certificate, but the request has none")),
        (Some(_), Some(_)) => Err(mismatch("the client certificate does not match the token's cnf.x5t#S256")),
    }
}

/// Formats a key ID or issuer as ` (text)` for an error. Returns an empty string if it is too long, or has characters
/// that are neither URL-unreserved nor in `more`.
fn displayable(text: &str, more: &[u8]) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) || more.contains(&byte);
    if (1..=MAX_ECHOED_BYTES).contains(&text.len()) && text.bytes().all(plain) {
        format!(" ({text})")
    } else {
        String::new()
    }
}

fn invalid(reason: impl Into<Cow<'static, str>>) -> Error {
    Error::new(Code::TokenInvalid).because(reason)
}

fn mismatch(reason: &'static str) -> Error {
    Error::new(Code::SenderKeyMismatch).because(reason)
}
