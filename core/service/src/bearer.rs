//! Verifies who sent a request: access tokens (RFC 9068), DPoP proofs (RFC 9449) and client certificates (RFC 8705).
//!
//! The page `docs/access.md` of the repository says what a token and a proof must contain. Audience, scopes and
//! replay are checked later, by [`policy`](crate::policy).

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
use sha2::{Digest, Sha256};

use self::claims::Claims;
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

/// Longest access token, in bytes.
const MAX_TOKEN: usize = 16 * 1024;
/// Longest key id or issuer that an error repeats, in bytes.
const MAX_SHOWN: usize = 128;

/// The credentials of a request, as the host received them.
#[derive(Clone, Copy, Default)]
#[non_exhaustive]
pub struct Presented<'a> {
    /// The method, in upper case: `GET`.
    pub method: &'a str,
    /// The path of the request below `SECRETS_PUBLIC_URL`, not decoded. A query is ignored.
    pub path: &'a str,
    /// All headers `Authorization`.
    pub authorization: &'a [&'a str],
    /// All headers `DPoP`.
    pub dpop: &'a [&'a str],
    /// The client's certificate, as [`certificate::of_request`] has found it.
    pub certificate: Option<&'a SenderKey>,
}

impl<'a> Presented<'a> {
    /// A request without credentials.
    #[must_use]
    pub fn new(method: &'a str, path: &'a str) -> Self {
        Self { method, path, ..Self::default() }
    }
}

impl fmt::Debug for Presented<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The headers hold the credentials.
        f.debug_struct("Presented").field("method", &self.method).finish_non_exhaustive()
    }
}

/// A caller whose token and proof are valid.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Authenticated {
    /// The caller. It has a sender key if the token is bound to one.
    pub caller: Caller,
    /// The DPoP proof of the request. Store it as used.
    pub proof: Option<UsedProof>,
    /// When the issuer's keys were fetched, on the monotonic clock. They are valid for a minute. None for a caller without
    /// a token.
    pub keys_fetched: Option<Duration>,
}

/// Verifies who sent a request.
///
/// It caches the issuers' keys and up to 10,000 verified tokens, so use one for all requests.
pub struct Bearer {
    /// Each issuer with its keys. Keys without an issuer are for the tokens of all.
    issuers: Vec<(Option<String>, Keys)>,
    scope_claims: Vec<String>,
    subject_claims: Vec<String>,
    verified: Mutex<Cache>,
    checks: AtomicU64,
    public: Vec<Endpoint>,
    inbound: InboundAuth,
    require_auth: bool,
    /// A panic in the host's function changes nothing here, so a verifier stays unwind-safe.
    signatures: Option<AssertUnwindSafe<Box<dyn Signatures>>>,
}

impl Bearer {
    /// A verifier with these settings.
    #[must_use]
    pub fn new(settings: &Settings) -> Self {
        let keys = |(issuer, source)| (issuer, Keys::new(source, settings.keys_ttl));
        Self {
            issuers: Source::all(settings).into_iter().map(keys).collect(),
            scope_claims: settings.scope_claims.clone(),
            subject_claims: settings.pdp.as_ref().map(|pdp| pdp.subject_claims.clone()).unwrap_or_default(),
            verified: Mutex::default(),
            checks: AtomicU64::new(0),
            public: settings.public_url.iter().chain(&settings.more_public_urls).cloned().collect(),
            inbound: settings.inbound,
            require_auth: settings.require_auth,
            signatures: None,
        }
    }

    /// Has signatures checked by the host's platform.
    #[must_use]
    pub fn with_signatures(mut self, signatures: impl Signatures + 'static) -> Self {
        self.signatures = Some(AssertUnwindSafe(Box::new(signatures)));
        self
    }

    fn host_signatures(&self) -> Option<&dyn Signatures> {
        self.signatures.as_ref().map(|signatures| &*signatures.0)
    }

    /// Verifies token and proof, but not audience, scope and replay.
    ///
    /// The future may be dropped at any time. It waits only for the issuer's keys, 5 s at most for each attempt.
    ///
    /// ```
    /// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
    /// use baokit::service::bearer::{Bearer, Presented};
    /// use baokit::service::{Host, Result};
    ///
    /// /// The name of a request's caller.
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
    /// - [`Code::TokenInvalid`]: the token is malformed, not signed by the issuer, not an access token, not valid yet, not
    ///   bound as `INBOUND_AUTH_MODE` requires, or sent as `DPoP` although it is not bound to a key.
    /// - [`Code::TokenExpired`]: the token has expired.
    /// - [`Code::ProofInvalid`]: the token is bound to a key, and the proof is missing or wrong (RFC 9449, section 4.3).
    /// - [`Code::SenderKeyMismatch`]: the proof or the client certificate has another key than the token.
    /// - [`Code::KeysUnreachable`]: the issuer's keys can't be fetched. The error says when to try again.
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

    /// Verifies the token of a long request once more: its key and its times. The proof is not checked again, since it
    /// may be too old by now. Returns when the keys were fetched, as [`Authenticated::keys_fetched`] does.
    pub(crate) async fn verify_again<H: Host>(&self, host: &H, presented: &Presented<'_>) -> Result<Option<Duration>> {
        let Ok((_, token)) = credential(presented.authorization)? else { return Ok(None) };
        let (claims, fetched) = self.claims(host, token).await?;
        claims.check_time(host.now().wall)?;
        Ok(Some(fetched))
    }

    /// Checks a caller that the host has authenticated itself, by the same settings as a token.
    ///
    /// # Errors
    /// - [`Code::TokenMissing`]: it has no subject, and `SECRETS_API_REQUIRE_AUTH` is on.
    /// - [`Code::TokenExpired`]: past [`Caller::expires`].
    /// - [`Code::TokenInvalid`]: without a sender key of the kind that `INBOUND_AUTH_MODE` asks for.
    pub(crate) fn check_known(&self, caller: &Caller, wall: Duration) -> Result<()> {
        check_end(caller, wall)?;
        if caller.subject.as_deref().is_none_or(str::is_empty) {
            return self.anonymous("the program has passed a caller without a subject").map(drop);
        }
        let (dpop, mtls) = match caller.sender_key {
            Some(SenderKey::Jkt(_)) => (true, false),
            Some(SenderKey::CertificateThumbprint(_)) => (false, true),
            None => (false, false),
        };
        self.check_binding(dpop, mtls)
    }

    /// Asks each issuer for its keys. The answers come with its name.
    pub(crate) async fn check_issuers<H: Host>(&self, host: &H) -> Vec<(String, Result<()>)> {
        let mut answers = Vec::new();
        for (issuer, keys) in &self.issuers {
            let name = ["issuer ", issuer.as_deref().unwrap_or("of AUTH_JWKS_URL")].concat();
            answers.push((name, keys.get(host, 0).await.map(drop)));
        }
        answers
    }

    /// How many signatures of access tokens were checked. Tokens in the cache are not checked again.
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

    /// The claims of a token that a current key of its issuer has signed, and when the issuer was asked for its keys.
    async fn claims<H: Host>(&self, host: &H, token: &str) -> Result<(Arc<Claims>, Duration)> {
        let jws = Jws::parse(token).map_err(|reason| invalid(format!("the token {reason}")))?;
        if jws.header.contains_key("jwk") {
            return Err(invalid("the token brings its own key (jwk), but only keys of the issuer are accepted"));
        }
        let kid = jwk::kid(&jws.header).map_err(|reason| invalid(format!("the token {reason}")))?;
        let hash: [u8; 32] = Sha256::digest(token).into();
        let known = self.lock().get(&hash);
        // Claims that are new are not to be trusted yet. They say whose keys have to fit.
        let claims = match &known {
            Some(known) => known.claims.clone(),
            None => Arc::new(Claims::read(&jws, &self.scope_claims, &self.subject_claims)?),
        };
        let is_of = |issuer: &Option<String>| issuer.is_none() || *issuer == claims.caller.issuer;
        let keys = self.issuers.iter().find(|(issuer, _)| is_of(issuer)).map(|(_, keys)| keys);
        let keys = keys.ok_or_else(|| {
            let issuer = displayable(claims.caller.issuer.as_deref().unwrap_or_default(), b":/");
            invalid(format!("the token's iss{issuer} is not exactly OIDC_ISSUER"))
        })?;
        let begun = keys.begun();
        let mut set = keys.get(host, 0).await?;
        if kid.is_some_and(|kid| !set.has(kid)) {
            // The issuer may have a new key. Keys that were just fetched for this request are not fetched again.
            set = keys.get(host, begun).await?;
        }
        // Another request with this token may have verified it meanwhile.
        let known = known.or_else(|| self.lock().get(&hash));
        // The key must still exist, with the same id and algorithm.
        let is_current =
            |known: &Verified| set.candidates(kid, jws.algorithm).any(|key| *key.thumbprint == *known.thumbprint);
        if !known.is_some_and(|known| is_current(&known)) {
            self.lock().remove(&hash);
            let thumbprint = self.signer(&jws, kid, &set).await?.thumbprint.as_str().into();
            self.lock().put(hash, Verified { claims: claims.clone(), thumbprint, bytes: token.len() });
        }
        Ok((claims, set.fetched))
    }

    /// The key that signed it.
    async fn signer<'k>(&self, jws: &Jws<'_>, kid: Option<&str>, set: &'k KeySet) -> Result<&'k jwk::Key> {
        let mut tried = false;
        for key in set.candidates(kid, jws.algorithm) {
            tried = true;
            self.checks.fetch_add(1, Ordering::Relaxed);
            if jws.is_signed_by(key, self.host_signatures()).await {
                return Ok(key);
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

    /// The proof, where the token is bound to a key.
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
        let Presented { method, path, .. } = *presented;
        let (public, signatures) = (&*self.public, self.host_signatures());
        let expected = dpop::Expected { token, method, path, public, wall, signatures };
        let proof = dpop::verify(presented.dpop, &expected).await?;
        if proof.jkt != *jkt {
            return Err(mismatch("the DPoP proof was made with another key than the token's cnf.jkt"));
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
        // A panic may leave a token uncounted, which does no harm.
        self.verified.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Bearer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let issuers: Vec<_> = self.issuers.iter().map(|(issuer, _)| issuer).collect();
        f.debug_struct("Bearer").field("issuers", &issuers).field("inbound", &self.inbound).finish_non_exhaustive()
    }
}

/// Refuses a caller whose token has expired.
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

/// The access token in the headers, and how it is presented (RFC 6750, section 2.1; RFC 9449, section 7.1). The inner
/// error says why there is none.
fn credential<'a>(headers: &[&'a str]) -> Result<Result<(Scheme, &'a str), &'static str>> {
    let header = match headers {
        [] => return Ok(Err("the request has no header Authorization")),
        [header] => header.trim_matches([' ', '\t']),
        _ => return Err(invalid("the request has more than one header Authorization")),
    };
    let (scheme, token) = header.split_once(' ').unwrap_or((header, ""));
    let scheme = if scheme.eq_ignore_ascii_case("bearer") {
        Scheme::Bearer
    } else if scheme.eq_ignore_ascii_case("dpop") {
        Scheme::Dpop
    } else {
        return Ok(Err("the header Authorization is neither Bearer nor DPoP"));
    };
    match token.trim_start_matches(' ') {
        "" => Err(invalid("the header Authorization has no token")),
        token => Ok(Ok((scheme, token))),
    }
}

/// The certificate that the token is bound to, where it is.
fn certificate_of(claims: &Claims, presented: Option<&SenderKey>) -> Result<Option<SenderKey>> {
    match (&claims.certificate, presented) {
        (None, _) => Ok(None),
        (Some(bound), Some(SenderKey::CertificateThumbprint(sent))) if bound == sent => Ok(presented.cloned()),
        (Some(_), None) => {
            Err(mismatch("the token is bound to a client certificate, and the request came without one"))
        }
        (Some(_), Some(_)) => Err(mismatch("the client certificate does not match the token's cnf.x5t#S256")),
    }
}

/// A key id or issuer for an error text, if it is short and has only plain characters and these.
fn displayable(text: &str, more: &[u8]) -> String {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) || more.contains(&byte);
    if (1..=MAX_SHOWN).contains(&text.len()) && text.bytes().all(plain) { format!(" ({text})") } else { String::new() }
}

fn invalid(reason: impl Into<Cow<'static, str>>) -> Error {
    Error::new(Code::TokenInvalid).because(reason)
}

fn mismatch(reason: &'static str) -> Error {
    Error::new(Code::SenderKeyMismatch).because(reason)
}
