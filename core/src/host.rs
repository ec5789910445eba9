//! The interface between the core and its host, which provides I/O and time.

mod signal;

use std::fmt;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use secrecy::SecretString;

use crate::error::{Code, Error, Result};
use crate::http::{Failure, FailureKind, Request, Response};
use crate::identity::{AwsCredentials, IdentityRequest};
use crate::observe::{Attempt, Outcome};
pub(crate) use signal::{POLL, Signal};

/// The I/O that the core needs: clocks, randomness and an HTTP transport.
///
/// The trait has no `Send` bounds. If a host's futures are `Send`, the client's futures are too.
///
/// ```
/// use std::time::Duration;
/// use baokit_core::http::{Failure, Request, Response};
/// use baokit_core::{Client, Host, Now};
///
/// struct Canned;
///
/// impl Host for Canned {
///     fn now(&self) -> Now {
///         Now { monotonic: Duration::ZERO, wall: Duration::from_secs(1_767_225_600) }
///     }
///     fn random(&self, buffer: &mut [u8]) {
///         buffer.fill(4); // not random: for this example only
///     }
///     async fn send(&self, request: Request) -> Result<Response, Failure> {
///         assert_eq!((request.method().as_str(), request.target()), ("GET", "/v1/auth/token/lookup-self"));
///         let body = br#"{"data":{"accessor":"a","policies":["app"],"ttl":60,"renewable":true,"num_uses":0}}"#;
///         Ok(Response::new(200, body.to_vec().into()).header("Content-Type", b"application/json"))
///     }
///     async fn sleep(&self, _: Duration) {}
/// }
///
/// # use baokit_core::config::{Credential, Settings};
/// # use baokit_core::uri::Provider;
/// # baokit_core_testing::run(async {
/// # let settings = Settings::builder(Provider::OpenBao).urls(["http://127.0.0.1:8200"]);
/// # let settings = settings.credential(Credential::token("hvs.example")).build()?;
/// let client = Client::new(Canned, settings);
/// assert_eq!(client.lookup_self().await?.ttl(), 60);
/// # Ok(())
/// # });
/// ```
pub trait Host {
    /// Returns the current time on both clocks.
    fn now(&self) -> Now;

    /// Fills the buffer from a cryptographically secure source.
    fn random(&self, buffer: &mut [u8]);

    /// Fallible version of [`Host::random`], used for generated values, rotation IDs and hash seeds.
    ///
    /// Implement it if the system's source can fail; the operation then fails with the failure's reason. The default
    /// calls [`Host::random`].
    fn try_random(&self, buffer: &mut [u8]) -> Result<(), Failure> {
        self.random(buffer);
        Ok(())
    }

    /// Sends the request once. It must not follow redirects, retry, add credentials or modify the target.
    ///
    /// Dropping the future must cancel the request.
    fn send(&self, request: Request) -> impl Future<Output = Result<Response, Failure>>;

    /// Returns the contents of a credential file, such as a service account token. The limit is
    /// [`MAX_CREDENTIAL`](crate::config::MAX_CREDENTIAL) bytes plus a line break.
    ///
    /// The failure's reason is shown to users: pass the OS error, never the file's contents. A host without a file
    /// system can keep the default.
    ///
    /// With [`Credential::HostToken`](crate::config::Credential::HostToken), it must return the token and read no file.
    /// The same goes for the login and JWT functions that a host owns.
    fn load(&self, path: &str) -> impl Future<Output = Result<SecretString, Failure>> {
        let _ = path;
        async { Err(Failure::new(FailureKind::Caller, "this host can't read files")) }
    }

    /// Sends a request for an identity token once, and reads at most [`IdentityRequest::MAX_RESPONSE_BYTES`].
    ///
    /// It must not use a proxy, follow a redirect, or apply the client's TLS settings: it verifies the server with the
    /// system's CAs, and presents no certificate. A host that can't promise this keeps the default. A failure of the
    /// kind [`FailureKind::Caller`] isn't retried.
    fn send_identity(&self, request: IdentityRequest) -> impl Future<Output = Result<Response, Failure>> {
        let _ = request;
        let failure = Failure::new(FailureKind::Caller, "this platform can't request an identity token safely");
        async { Err(failure.with_advice("get the token with the platform's SDK, and pass it through a JWT function")) }
    }

    /// Finds the AWS credentials for a login. Its requests follow the rules of [`Host::send_identity`], and their URLs
    /// must pass [`check_url`](crate::identity::check_url). `metadata_url` replaces the address of EC2's metadata service.
    fn aws_credentials(&self, metadata_url: Option<&str>) -> impl Future<Output = Result<AwsCredentials, Failure>> {
        let _ = metadata_url;
        let failure = Failure::new(FailureKind::Caller, "this build can't find AWS credentials");
        async { Err(failure.with_advice("in Rust, enable the feature aws; elsewhere, use a login function")) }
    }

    /// Returns the P-256 public key, as a JWK, that Secrets API access tokens are bound to (DPoP, RFC 9449), or `None`
    /// for bearer tokens.
    fn dpop_key(&self) -> impl Future<Output = Result<Option<String>, Failure>> {
        async { Ok(None) }
    }

    /// Signs `text` with the DPoP private key. Returns a JWS signature: r and s, 32 bytes each, in base64url.
    fn sign(&self, text: &str) -> impl Future<Output = Result<String, Failure>> {
        let _ = text;
        async { Err(Failure::new(FailureKind::NotSigned, "this host has no key")) }
    }

    /// Receives an event that operators should know about but that isn't returned to any caller. Hosts should log it.
    fn notice(&self, notice: &Notice<'_>) {
        let _ = notice;
    }

    /// Receives each finished attempt, as an [`Observer`](crate::observe::Observer) does, for the host's request log.
    fn log_attempt(&self, attempt: &Attempt, outcome: &Outcome<'_>) {
        let _ = (attempt, outcome);
    }

    /// Returns `text` in lower case. baokit doesn't call it.
    #[deprecated(note = "baokit uses `str::to_lowercase`; remove this method from your host")]
    fn lower_case(&self, text: &str) -> String {
        text.to_lowercase()
    }

    /// Sleeps for `duration`.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;

    /// Returns `true` if the host honours [`Request::closes_connection`].
    fn closes_connections(&self) -> bool {
        false
    }

    /// Returns `true` if one task may wake another, as a finished login wakes the tasks waiting for it.
    ///
    /// Return `false` if each incoming request has its own I/O context, as in Workers. A task woken there would do its
    /// I/O in another request's context, which may end first. Waiting tasks then poll with short sleeps instead.
    fn wakes_across_tasks(&self) -> bool {
        true
    }
}

/// A reading of the host's two clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Time since an arbitrary fixed point. It never decreases, and is used for deadlines and leases.
    pub monotonic: Duration,
    /// Wall-clock time since the Unix epoch. It may jump.
    pub wall: Duration,
}

/// An event that operators should know about, but not an error. It names paths and nodes, never a value or a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice<'a> {
    /// A secret's version went backwards: it was deleted and recreated, or a snapshot was restored. The client discards
    /// what it knew about the secret.
    VersionRegressed {
        /// The secret's mount and path, percent-encoded; see [`Client::hide_names`](crate::Client::hide_names).
        secret: &'a str,
        /// The latest version seen before.
        seen: u64,
        /// The latest version now, or 0 if the secret doesn't exist.
        found: u64,
    },
    /// A rotation created a secret or key that didn't exist. If the name is misspelt, the old value is still in use.
    RotationCreated {
        /// The URI of the created key or secret; see
        /// [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
    },
    /// No node has responded to this client yet. It keeps retrying, because the nodes may still be starting.
    NotReached {
        /// The error, including the node that was contacted last.
        error: &'a str,
        /// The time until the operation's deadline.
        left: Duration,
    },
    /// A copy or move of all versions exceeded the destination's `max_versions`, which dropped the oldest copies.
    VersionsDropped {
        /// The destination; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
        /// How many versions were copied.
        copied: usize,
        /// How many of them the destination kept.
        kept: usize,
    },
    /// A copy or move of all versions changed their numbers: the source has gaps, or the destination had versions.
    VersionsRenumbered {
        /// The destination; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
        /// The oldest version of the source whose number changed.
        from: u64,
        /// That version's number at the destination.
        to: u64,
    },
    /// A kept credential or the client's token couldn't be renewed or replaced. The client keeps trying, and reports
    /// only the first of consecutive failures.
    UpkeepFailed {
        /// The credential's URI, or `the token`.
        name: &'a str,
        /// The error.
        error: &'a str,
    },
    /// Closing a kept credential couldn't revoke its lease, so its database user remains until the lease expires.
    LeaseNotRevoked {
        /// The role's URI.
        uri: &'a str,
        /// The error.
        error: &'a str,
    },
    /// The leader doesn't respond, so standbys serve reads, which may miss recent changes by other clients. See
    /// [`Consistency::Leader`](crate::config::Consistency::Leader).
    LeaderUnavailable,
    /// The leader serves reads again, after [`Notice::LeaderUnavailable`].
    LeaderAvailable,
    /// A change started from data that a standby or a deposed leader may have served, because strong reads are
    /// blocked. It is reported once.
    WrappingUnavailable,
    /// A rotation ended, but couldn't delete the secret in which it stages the new value.
    StageNotDeleted {
        /// The stage's mount and path, percent-encoded; see [`Client::hide_names`](crate::Client::hide_names).
        stage: &'a str,
        /// The error code of the deletion.
        code: Code,
    },
    /// Reads may be stale although the leader is available, because they don't reach it. It is reported once.
    LeaderBypassed,
    /// An optional reference found nothing, probably because of a mistake in its URI.
    OptionalSecretMissing {
        /// The URI.
        uri: &'a str,
        /// The likely mistake.
        hint: &'a str,
    },
}

impl fmt::Display for Notice<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::VersionRegressed { secret, seen, found } => write!(
                f,
                "VERSION_REGRESSED: {secret}: the newest version was {seen} and is now {found}: the secret was \
                 deleted and recreated, or a snapshot was restored"
            ),
            Self::RotationCreated { uri } => write!(
                f,
                "ROTATION_CREATED: {uri}: the rotation created it, as it didn't exist; if the name is misspelt, the \
                 old value is still in use"
            ),
            Self::NotReached { error, left } => write!(f, "{error}; retrying for up to {} s", left.as_secs()),
            Self::VersionsDropped { uri, copied, kept } => write!(
                f,
                "VERSIONS_DROPPED: {uri}: only the newest {kept} of the {copied} copied versions were kept; to keep \
                 all, raise max_versions of the destination before copying"
            ),
            Self::VersionsRenumbered { uri, from, to } => write!(
                f,
                "VERSIONS_RENUMBERED: {uri}: version {from} of the source is now version {to}, and later versions \
                 follow it; update URIs that name a version"
            ),
            Self::UpkeepFailed { name, error } => write!(f, "UPKEEP_FAILED: {name} can't be kept valid: {error}"),
            Self::LeaseNotRevoked { uri, error } => {
                write!(f, "LEASE_NOT_REVOKED: {uri}: the database user remains until its lease expires: {error}")
            }
            Self::LeaderUnavailable => f.write_str(
                "LEADER_UNAVAILABLE: the leader doesn't respond, so standbys serve reads until it does; they may miss \
                 recent changes by other clients",
            ),
            Self::LeaderAvailable => f.write_str("LEADER_AVAILABLE: the leader serves reads again"),
            Self::WrappingUnavailable => f.write_str(
                "WRAPPING_UNAVAILABLE: changes may start from an outdated copy of a secret, and bring back a destroyed \
                 value, because a policy, a proxy or an old standby blocks strong reads; allow response wrapping and \
                 sys/wrapping/",
            ),
            Self::OptionalSecretMissing { uri, hint } => {
                write!(f, "OPTIONAL_SECRET_MISSING: {uri} is left unset: {hint}")
            }
            Self::LeaderBypassed => f.write_str(
                "LEADER_BYPASSED: reads through this address may not reach the leader, and miss recent changes by \
                 other clients; unless a leader was just deposed, let proxies pass X-Vault-Index, and on OpenBao 2.5 \
                 and 2.6 list the nodes or set disable_standby_reads",
            ),
            Self::StageNotDeleted { stage, code } => write!(
                f,
                "STAGE_NOT_DELETED: {stage} may still hold the rotation's value, because its deletion failed with \
                 {code}; delete its metadata, and check that the policy allows that"
            ),
        }
    }
}

/// Fills `buffer` with cryptographically secure random bytes.
pub(crate) fn fill_random(host: &impl Host, buffer: &mut [u8]) -> Result<()> {
    host.try_random(buffer).map_err(|failure| {
        Error::new(Code::LocalIo).about("the system's source of randomness").because(failure.into_reason())
    })
}

/// Runs `work` with a timeout. If `limit` elapses first, drops `work` and returns `None`.
///
/// ```
/// use std::time::Duration;
/// use baokit_core::{Host, http::{Failure, Request, Response}, within};
///
/// async fn hurry<H: Host>(host: &H, request: Request) -> Option<Result<Response, Failure>> {
///     within(host, Duration::from_secs(5), host.send(request)).await
/// }
/// ```
pub async fn within<H: Host, T>(host: &H, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    let mut limit = pin!(host.sleep(limit));
    poll_fn(|context| match work.as_mut().poll(context) {
        Poll::Ready(result) => Poll::Ready(Some(result)),
        Poll::Pending => limit.as_mut().poll(context).map(|()| None),
    })
    .await
}
