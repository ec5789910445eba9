//! The identities that clouds and CI systems give to a workload. They replace a stored secret in a login.

mod aws;
mod token;

use std::fmt;

use secrecy::{ExposeSecret, SecretString};

pub use self::aws::AwsCredentials;
pub(crate) use self::aws::AwsLogin;
pub(crate) use self::token::IdentityToken;
use crate::config::{Origin, Scheme};
use crate::http::{Failure, FailureKind};

/// The metadata services of AWS, Google Cloud and Azure, and the credential endpoints of ECS and EKS.
const METADATA_HOSTS: [&str; 6] = [
    "169.254.169.254",
    "metadata.google.internal",
    "169.254.170.2",
    "169.254.170.23",
    "[fd00:ec2::254]",
    "[fd00:ec2::23]",
];

/// A `GET` request for an identity token. See [`Host::send_identity`](crate::Host::send_identity).
#[derive(Clone)]
pub struct IdentityRequest {
    url: String,
    header: (&'static str, SecretString),
}

impl IdentityRequest {
    /// The maximum number of bytes that a host reads from the response's body.
    pub const MAX_RESPONSE_BYTES: usize = 64 * 1024;

    /// The complete URL.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The name and the value of the only header. The value may be a secret.
    #[must_use]
    pub fn expose_header(&self) -> (&'static str, &str) {
        (self.header.0, self.header.1.expose_secret())
    }
}

impl fmt::Debug for IdentityRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "GET {}", self.url)
    }
}

/// Returns `true` if a request for an identity failed only temporarily, so that a retry may succeed.
#[must_use]
pub fn is_outage(failure: &Failure) -> bool {
    matches!(failure.kind(), FailureKind::Connect | FailureKind::AfterSend | FailureKind::Body | FailureKind::Timeout)
}

/// Checks the URL of a request for an identity. It must use HTTPS, unless it goes to a metadata service or loopback.
///
/// # Errors
/// The reason for rejecting it.
pub fn check_url(url: &str) -> Result<(), &'static str> {
    let is_plain = url.bytes().all(|byte| byte.is_ascii_graphic() && !matches!(byte, b'#' | b'\\'));
    let (origin, _) = Origin::of_location(url).filter(|_| is_plain).ok_or("it must be an https or http URL")?;
    let is_metadata = origin.port() == 80 && METADATA_HOSTS.contains(&origin.host());
    if origin.scheme() == Scheme::Https || origin.is_loopback() || is_metadata {
        return Ok(());
    }
    Err("use https; plain HTTP is allowed only for the cloud's own metadata address and for this machine")
}
