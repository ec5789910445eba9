//! Caller identity, taken from an access token or supplied by the host.

use std::collections::BTreeSet;
use std::fmt;
use std::pin::Pin;
use std::time::Duration;

use baokit_core::observe::TraceParent;
use futures_util::future::Either;
use serde_json::{Map, Value};

/// The allowed clock skew between issuer, caller and service.
pub(crate) const LEEWAY: Duration = Duration::from_secs(60);

/// The thumbprint (unpadded base64url) of a key that the caller has proved possession of.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum SenderKey {
    /// A DPoP key: `cnf.jkt` (RFC 9449, RFC 7638).
    Jkt(String),
    /// A client certificate: `cnf.x5t#S256` (RFC 8705).
    CertificateThumbprint(String),
}

impl SenderKey {
    /// Returns the thumbprint.
    #[must_use]
    pub fn thumbprint(&self) -> &str {
        match self {
            Self::Jkt(thumbprint) | Self::CertificateThumbprint(thumbprint) => thumbprint,
        }
    }
}

/// The identity of a caller. An application that does its own authentication fills in the fields it knows. A check
/// that needs a missing field rejects the caller.
#[derive(Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Caller {
    /// The subject: `sub`.
    pub subject: Option<String>,
    /// The issuer of the token: `iss`.
    pub issuer: Option<String>,
    /// The client that the token was issued to: `client_id`, else `azp`, `cid` or `appid`.
    pub client_id: Option<String>,
    /// The audience of the token: `aud`. Empty if the token has none.
    pub audience: Vec<String>,
    /// The tenants that the caller belongs to: `tenant_id`, or the claim in `SECRETS_TENANT_CLAIM`. `None` if that is
    /// missing or null. An empty list belongs to no tenant.
    pub tenants: Option<Vec<String>>,
    /// The token's scopes, read from the claims listed in `SECRETS_SCOPE_CLAIMS`.
    pub scopes: BTreeSet<String>,
    /// The claims listed in `PDP_SUBJECT_CLAIMS`, which are sent to the PDP as subject properties.
    pub claims: Map<String, Value>,
    /// The token ID: `jti`.
    pub token_jti: Option<String>,
    /// The SHA-256 of the token without its signature. It identifies a token that has no `jti`.
    pub token_hash: Option<[u8; 32]>,
    /// The token's expiry time (`exp`) in Unix seconds, or `None` if the caller has no expiring token.
    pub expires: Option<u64>,
    /// The key that the caller has proved possession of.
    pub sender_key: Option<SenderKey>,
    /// Correlation IDs for this request.
    pub context: Context,
}

/// Correlation IDs for a request. They are audited and sent to the PDP; the trace is sent only as a header.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Context {
    /// The request ID.
    pub correlation_id: Option<String>,
    /// The workflow run ID.
    pub workflow_run_id: Option<String>,
    /// The workflow node ID.
    pub node_id: Option<String>,
    /// The ID of the calling system.
    pub system_id: Option<String>,
    /// The trace ID (W3C Trace Context).
    pub trace_id: Option<String>,
    /// The `traceparent` header for the requests to the PDP and to OpenBao. Its trace ID is audited unless `trace_id` is
    /// set.
    pub trace_parent: Option<TraceParent>,
}

/// Makes `parent` the `traceparent` of the requests that `work` sends to OpenBao. `work` is borrowed, because it is too
/// large to copy.
pub(crate) fn traced<F: Future>(parent: Option<TraceParent>, work: Pin<&mut F>) -> impl Future<Output = F::Output> {
    match parent {
        Some(_) => Either::Left(TraceParent::propagate(parent, work)),
        None => Either::Right(work),
    }
}

impl Caller {
    /// The name of a caller without a subject.
    pub const ANONYMOUS: &'static str = "anonymous";

    /// Creates a caller with no identity.
    #[must_use]
    pub fn anonymous() -> Self {
        Self::default()
    }

    /// Returns the subject, or [`Caller::ANONYMOUS`] if it is missing or empty.
    #[must_use]
    pub fn subject(&self) -> &str {
        self.subject.as_deref().filter(|subject| !subject.is_empty()).unwrap_or(Self::ANONYMOUS)
    }

    /// Returns the wall-clock time at which the token stops being accepted: `exp` plus [`LEEWAY`].
    pub(crate) fn end(&self) -> Option<Duration> {
        self.expires.map(|end| Duration::from_secs(end).saturating_add(LEEWAY))
    }
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Caller")
            .field("subject", &self.subject)
            .field("issuer", &self.issuer)
            .field("client_id", &self.client_id)
            .field("audience", &self.audience)
            .field("tenants", &self.tenants)
            .field("scopes", &self.scopes)
            .field("sender_key", &self.sender_key)
            .finish_non_exhaustive()
    }
}
