//! Authentication calls: lookup, renewal and revocation of the client's own token.

use std::fmt;
use std::sync::Arc;

use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};

use super::object::null_as_default;
use super::{Bearer, Call, Fields, RequestSpec, RetrySafety, ServerResponse};
use crate::error::{Code, Error, Result};
use crate::http::{Header, Method};

/// The credential that authenticates a request.
#[derive(Clone)]
pub(crate) enum RequestAuth {
    /// A token.
    Token(Arc<SecretString>),
    /// Inline authentication headers. The server logs in for this request only and stores nothing.
    Inline(Arc<[Header]>),
}

impl RequestAuth {
    /// Returns the token. Returns `None` for inline authentication, and for an empty token, which means that an
    /// auto-auth agent adds its own.
    pub fn token(&self) -> Option<&Arc<SecretString>> {
        match self {
            Self::Token(token) => Some(token).filter(|token| !token.expose_secret().is_empty()),
            Self::Inline(..) => None,
        }
    }

    /// Returns `true` if `self` and `other` hold the same credential.
    pub fn is_same_credential(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Token(one), Self::Token(other)) => one.expose_secret() == other.expose_secret(),
            (Self::Inline(one), Self::Inline(other)) => {
                one.iter().map(Header::expose).eq(other.iter().map(Header::expose))
            }
            _ => false,
        }
    }
}

impl From<Arc<SecretString>> for RequestAuth {
    fn from(token: Arc<SecretString>) -> Self {
        Self::Token(token)
    }
}

impl fmt::Debug for RequestAuth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if matches!(self, Self::Token(_)) { "Token([redacted])" } else { "Inline([redacted])" })
    }
}

/// A credential and its lease.
#[derive(Clone, Debug)]
pub(crate) struct LeasedAuth {
    pub proof: RequestAuth,
    /// The remaining TTL in seconds; 0 if it never expires or the expiry is unknown.
    pub lease_duration: u64,
    /// The initial TTL in seconds.
    pub initial_lease_duration: u64,
    /// Whether the lease can be renewed.
    pub renewable: bool,
    /// How many requests the token allows; `None` if unlimited or unknown.
    pub num_uses: Option<u64>,
    /// The token's accessor, if a login reported one.
    pub accessor: Option<String>,
}

impl LeasedAuth {
    /// Wraps a credential without a lease. It is used until a server rejects it.
    pub fn without_lease(proof: RequestAuth) -> Self {
        Self { proof, lease_duration: 0, initial_lease_duration: 0, renewable: false, num_uses: None, accessor: None }
    }
}

/// The result of one login step.
pub(crate) enum LoginResponse {
    Proof(LeasedAuth),
    /// The `creation_path` of a wrapping token.
    CreationPath(String),
    /// The unwrapped secret ID.
    SecretId(SecretString),
}

impl fmt::Debug for LoginResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LoginResponse([redacted])")
    }
}

impl RequestSpec {
    /// Returns `true` for the client's own login request.
    pub fn is_login(&self) -> bool {
        matches!(self.bearer, Bearer::None)
            && (self.method, self.replay) == (Method::Post, RetrySafety::Harmless)
            && self.path().starts_with("auth/")
    }
}

impl<T> Call<T> {
    /// Sends the call to `namespace` instead of the client's. An empty string selects the root namespace.
    pub fn in_namespace(self, namespace: &Arc<str>) -> Self {
        self.with(|spec| {
            spec.namespaced = false;
            if !namespace.is_empty() {
                spec.headers.push(Header::shared("x-vault-namespace", namespace.clone()));
            }
        })
    }
}

/// Information about the client's own token.
///
/// A standby may report an outdated TTL. The result of a login or renewal is more reliable.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// let token = client.lookup_self().await?;
/// assert_eq!((token.policies(), token.ttl()), (&["root".to_owned()][..], 0)); // never expires
/// # Ok(())
/// # });
/// ```
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct TokenInfo {
    accessor: String,
    policies: Vec<String>,
    /// The remaining TTL in seconds, or 0 if the token never expires.
    ttl: u64,
    renewable: bool,
    num_uses: u64,
    /// The TTL in seconds that the token was created with.
    #[serde(skip)]
    pub(crate) full_ttl: u64,
    #[serde(skip)]
    pub(crate) is_batch: bool,
    /// When the token was created, in seconds since the Unix epoch.
    #[serde(skip)]
    pub(crate) creation_time: u64,
}

impl TokenInfo {
    /// The accessor, which identifies the token but can't be used to authenticate. It is empty for a batch token, and
    /// for the auto-auth token of an Agent or Proxy.
    #[must_use]
    pub fn accessor(&self) -> &str {
        &self.accessor
    }

    /// The names of the token's policies.
    #[must_use]
    pub fn policies(&self) -> &[String] {
        &self.policies
    }

    /// The remaining TTL in seconds, or 0 if the token never expires.
    #[must_use]
    pub fn ttl(&self) -> u64 {
        self.ttl
    }

    /// Whether the token can be renewed.
    #[must_use]
    pub fn is_renewable(&self) -> bool {
        self.renewable
    }

    /// The number of remaining uses, or 0 if unlimited.
    #[must_use]
    pub fn num_uses(&self) -> u64 {
        self.num_uses
    }
}

/// Omits the strings, because the server controls their contents.
impl fmt::Debug for TokenInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenInfo")
            .field("ttl", &self.ttl)
            .field("renewable", &self.renewable)
            .field("num_uses", &self.num_uses)
            .finish_non_exhaustive()
    }
}

/// Returns `true` if an Agent or proxy has replaced the token of a `lookup-self` request with its own. It is public for
/// the command, and isn't part of the stable API.
///
/// `shown` is the response's `id` or `accessor`, or empty if that is missing. `sent` is the same field of the request's
/// token, if it is known. An Agent removes both fields, and other proxies show those of their own token.
#[must_use]
pub fn is_token_replaced(sent: Option<&str>, shown: &str) -> bool {
    shown.is_empty() || sent.is_some_and(|sent| sent != shown)
}

/// The fields of a token lookup that describe its lease.
#[derive(Deserialize)]
struct TokenLease {
    ttl: u64,
    #[serde(default, deserialize_with = "null_as_default")]
    creation_ttl: u64,
    #[serde(default, deserialize_with = "null_as_default")]
    period: u64,
    #[serde(default)]
    renewable: bool,
    /// 0 if unlimited, and negative if the lookup was the last use.
    #[serde(default, deserialize_with = "null_as_default")]
    num_uses: i64,
}

/// `GET auth/token/lookup-self`. Consumes one use of a token with limited uses.
pub(crate) fn lookup_self() -> Call<TokenInfo> {
    Call::new(Method::Get, LOOKUP_SELF.to_owned(), RetrySafety::Harmless, |spec, response| {
        response.data_as(spec, |data| {
            let TokenLease { ttl, creation_ttl, period, renewable, num_uses } = data.parse()?;
            Some(TokenInfo {
                accessor: data.get("accessor").unwrap_or_default(),
                policies: data.get("policies")?,
                // In a token's last half second, OpenBao rounds the TTL to 0, which would mean "never expires". So
                // report at least 1 s if the token has an expiry time.
                ttl: ttl.max(data.get::<&str>("expire_time").is_some().into()),
                renewable,
                num_uses: num_uses.try_into().unwrap_or(1),
                full_ttl: creation_ttl.max(period),
                // Batch tokens have an empty accessor. A missing `accessor` field doesn't count, because a proxy may
                // strip that field for any token.
                is_batch: data.get("type") == Some("batch") || data.get("accessor") == Some(""),
                creation_time: data.get("creation_time").unwrap_or_default(),
            })
        })
    })
}

/// `GET auth/token/lookup-self`, to find which token the server receives. The result is empty if an Agent hides it.
pub(crate) fn lookup_token_id() -> Call<SecretString> {
    Call::new(Method::Get, LOOKUP_SELF.to_owned(), RetrySafety::Harmless, |spec, response| {
        response.data_as(spec, |data| Some(data.get::<&str>("id").unwrap_or_default().into()))
    })
}

/// `GET auth/token/lookup-self`, to find the lease of a token supplied by the application.
///
/// A token with limited uses is treated as non-renewable, because each renewal would consume a use.
pub(crate) fn lookup_token_lease(token: Arc<SecretString>) -> Call<LoginResponse> {
    let call = Call::new(Method::Get, LOOKUP_SELF.to_owned(), RetrySafety::Harmless, |spec, response| {
        let lease: TokenLease = response.data_as(spec, |data| data.parse())?;
        let Bearer::Token(token) = &spec.bearer else { return Err(Error::new(Code::Internal)) };
        let proof = RequestAuth::Token(token.clone());
        Ok(LoginResponse::Proof(LeasedAuth {
            proof,
            lease_duration: lease.ttl,
            initial_lease_duration: lease.creation_ttl.max(lease.period),
            renewable: lease.renewable && lease.num_uses == 0,
            num_uses: None,
            accessor: None,
        }))
    });
    call.with_token(token)
}

/// A token's lease after a renewal.
///
/// ```
/// # use baokit_core_testing::{client_returning, run};
/// # run(async {
/// # let client = client_returning(r#"{"auth":{"client_token":"hvs.x","lease_duration":1800,"renewable":true}}"#);
/// let renewal = client.renew_self(Some(1800)).await?;
/// assert_eq!((renewal.lease_duration(), renewal.is_renewable()), (1800, true)); // seconds
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    lease_duration: u64,
    #[serde(default)]
    renewable: bool,
}

impl Renewal {
    /// The new TTL in seconds, or 0 if the token never expires.
    #[must_use]
    pub fn lease_duration(&self) -> u64 {
        self.lease_duration
    }

    /// Whether the token can be renewed again.
    #[must_use]
    pub fn is_renewable(&self) -> bool {
        self.renewable
    }

    /// Pairs `proof` with the renewed lease.
    pub(crate) fn with_auth(&self, proof: RequestAuth) -> LeasedAuth {
        let lease_duration = self.lease_duration;
        let renewable = self.renewable;
        LeasedAuth {
            proof,
            lease_duration,
            initial_lease_duration: lease_duration,
            renewable,
            num_uses: None,
            accessor: None,
        }
    }
}

/// `POST auth/token/renew-self`, for `increment` seconds or for the token's own period.
///
/// The increment becomes the remaining TTL, so a small one shortens the lease.
pub(crate) fn renew_self(increment: Option<u64>) -> Result<Call<Renewal>> {
    let increment = increment.map(|seconds| ("increment", format!("{seconds}s")));
    let body = Fields(increment.as_slice());
    let call = Call::with_body(Method::Post, RENEW_SELF.to_owned(), RetrySafety::Harmless, &body, parse_renewal)?;
    Ok(call.bypassing_cache())
}

fn parse_renewal(spec: &RequestSpec, response: ServerResponse) -> Result<Renewal> {
    // The userpass and cert methods refuse a renewal with an empty response.
    if response.response.status() == 204 {
        let error = Error::new(Code::RequestRejected).about(spec.path().to_owned());
        let error = error.because("the token can't be renewed, because its user or role was deleted or renamed");
        return Err(error.with_advice("log in again, with a user or role that exists"));
    }
    response.auth_as(spec, |auth| auth.parse())
}

const LOOKUP_SELF: &str = "/v1/auth/token/lookup-self";
const RENEW_SELF: &str = "/v1/auth/token/renew-self";

/// `POST auth/token/renew-self` for the token's own period.
pub(crate) fn renew_token(token: Arc<SecretString>) -> Call<LoginResponse> {
    let call = Call::new(Method::Post, RENEW_SELF.to_owned(), RetrySafety::Harmless, |spec, response| {
        // Take the token from the request, not the response. A proxy that substitutes its own token removes the token
        // from the response.
        let Bearer::Token(token) = &spec.bearer else { return Err(Error::new(Code::Internal)) };
        Ok(LoginResponse::Proof(parse_renewal(spec, response)?.with_auth(RequestAuth::Token(token.clone()))))
    });
    call.with_token(token).bypassing_cache()
}

const REVOKE_SELF: &str = "/v1/auth/token/revoke-self";

/// `POST auth/token/revoke-self`. Safe to retry: a second attempt finds the token already revoked.
pub(crate) fn revoke_self() -> Call<()> {
    Call::new(Method::Post, REVOKE_SELF.to_owned(), RetrySafety::Harmless, ServerResponse::discard_body)
}
