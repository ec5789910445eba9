//! The interface between the core and its host, which provides I/O and time.

mod notice;
mod platform;
mod signal;

use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use secrecy::SecretString;

use crate::config::Origin;
use crate::error::{Code, Error, Result};
use crate::http::{Failure, FailureKind, Request, Response};
use crate::identity::{AwsCredentials, IdentityRequest};
use crate::observe::{Attempt, Outcome};
pub use notice::Notice;
pub(crate) use platform::Platform;
pub(crate) use signal::{SIGNAL_POLL_INTERVAL, Signal};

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
    /// Dropping the future must cancel the request. One call may have up to three of these futures at a time.
    fn send(&self, request: Request) -> impl Future<Output = Result<Response, Failure>>;

    /// Returns the contents of a credential file, such as a service account token. The limit is
    /// [`MAX_CREDENTIAL`](crate::config::MAX_CREDENTIAL) bytes plus a line break.
    ///
    /// The failure's reason is shown to users: pass the OS error, never the file's contents. A host without a file
    /// system can keep the default.
    ///
    /// With [`Credential::HostToken`](crate::config::Credential::HostToken), this method must return the token instead
    /// of reading a file. Likewise, if the host holds the application's login or JWT function, this method must return
    /// that function's result.
    fn load(&self, path: &str) -> impl Future<Output = Result<SecretString, Failure>> {
        let _ = path;
        async { Err(Failure::new(FailureKind::Caller, "this host can't read files")) }
    }

    /// Sends a request for an identity token once, and reads at most [`IdentityRequest::MAX_RESPONSE_BYTES`].
    ///
    /// The host must not use a proxy, follow a redirect, or apply the client's TLS settings. It must verify the server
    /// with the system's CAs, and present no client certificate. A host that can't guarantee this should keep the
    /// default implementation, which fails. A failure of the kind [`FailureKind::Caller`] isn't retried.
    fn send_identity(&self, request: IdentityRequest) -> impl Future<Output = Result<Response, Failure>> {
        let _ = request;
        let failure = Failure::new(FailureKind::Caller, "this platform can't request an identity token safely");
        async { Err(failure.with_advice("get the token with the platform's SDK, and pass it through a JWT function")) }
    }

    /// Finds the AWS credentials for a login. Any requests that this takes must follow the rules of
    /// [`Host::send_identity`], and their URLs must pass [`check_url`](crate::identity::check_url). `metadata_url`
    /// replaces the address of EC2's metadata service.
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

    /// Sleeps for `duration`.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;

    /// Returns `true` if the host honours [`Request::closes_connection`].
    fn closes_connections(&self) -> bool {
        false
    }

    /// Closes the idle connections to `node`. It is called after a request to that node has timed out or lost its
    /// connection. A firewall may have dropped all of them silently, and each dead connection would waste an attempt.
    fn close_idle_connections(&self, node: &Origin) {
        let _ = node;
    }

    /// Returns `true` if the platform opens at most six connections and queues further requests, as browsers and
    /// Cloudflare Workers do. An attempt that has timed out then stays open only if a connection remains free.
    ///
    /// These platforms report a rejected certificate as a lost connection, so errors name it as a possible cause. If
    /// [`wakes_across_tasks`](Self::wakes_across_tasks) also returns `false`, the host is treated as a Worker, whose
    /// limits apply to each visitor. Connections are then counted per operation, and retries pause longer, so that an
    /// outage doesn't use up the subrequests.
    fn limits_connections(&self) -> bool {
        !self.wakes_across_tasks()
    }

    /// Returns `true` if the platform may silently resend a request whose response was lost, as browsers do. A write
    /// then checks whether a version conflict was caused by its own first request.
    fn resends_requests(&self) -> bool {
        false
    }

    /// Returns `true` if one task may wake another, as a finished login wakes the tasks waiting for it.
    ///
    /// Return `false` if each incoming request has its own I/O context, as in Cloudflare Workers. A task woken there
    /// would do its I/O in another request's context, which may end first. With `false`, waiting tasks poll with short
    /// sleeps instead.
    fn wakes_across_tasks(&self) -> bool {
        true
    }
}

/// A reading of the host's two clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Time since an arbitrary fixed point. It never decreases, and is used for deadlines.
    pub monotonic: Duration,
    /// Wall-clock time since the Unix epoch. It may jump. Credentials and cached secrets age by whichever clock
    /// advances further.
    pub wall: Duration,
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
