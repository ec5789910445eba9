//! The interface between core and its host, which moves bytes and tells the time.

mod signal;

use std::fmt;
use std::future::{Future, poll_fn};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use secrecy::SecretString;

use crate::error::{Code, Error, Result};
use crate::http::{Failure, FailureKind, Request, Response};
pub(crate) use signal::Signal;

/// The input and output that core needs: clocks, randomness, and sending requests.
///
/// There are no `Send` bounds: the futures of a host whose parts are `Send` are so by inference.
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
///         buffer.fill(4); // in an example only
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
    /// Both clocks at this moment.
    fn now(&self) -> Now;

    /// Fills the buffer from a cryptographically secure source.
    fn random(&self, buffer: &mut [u8]);

    /// The same, for what nobody may guess: generated values, ids of rotations, seeds of hashes.
    ///
    /// Implement it where the system's source can fail: the operation fails then, with this failure's reason. The
    /// default calls [`Host::random`].
    fn try_random(&self, buffer: &mut [u8]) -> Result<(), Failure> {
        self.random(buffer);
        Ok(())
    }

    /// Sends the request once: without following redirects, without retrying, without adding
    /// credentials, and with the target byte for byte as it is.
    ///
    /// Dropping the future must stop the request.
    fn send(&self, request: Request) -> impl Future<Output = Result<Response, Failure>>;

    /// Reads a file that holds a credential, such as the token of a service account: the whole text, of which
    /// [`MAX_CREDENTIAL`](crate::config::MAX_CREDENTIAL) bytes and a line break may count at most.
    ///
    /// The failure's reason is shown to people: pass what the operating system said, never the content. A host
    /// without files leaves it as it is.
    ///
    /// With [`Credential::HostToken`](crate::config::Credential::HostToken) there is no file: it returns the token.
    fn load(&self, path: &str) -> impl Future<Output = Result<SecretString, Failure>> {
        let _ = path;
        async { Err(Failure::new(FailureKind::Caller, "this host reads no files")) }
    }

    /// The public key, as a JWK of P-256, that access tokens for a Secrets API are bound to (DPoP, RFC 9449); none if they are
    /// bearer tokens.
    fn dpop_key(&self) -> impl Future<Output = Result<Option<String>, Failure>> {
        async { Ok(None) }
    }

    /// Signs with the private half of that key. Returns the signature as a JWS has it: r and s, 32 bytes each, in base64url.
    fn sign(&self, text: &str) -> impl Future<Output = Result<String, Failure>> {
        let _ = text;
        async { Err(Failure::new(FailureKind::NotSigned, "this host has no key")) }
    }

    /// Hears of something that an operator should know, and no caller is told. It is to be logged.
    fn notice(&self, notice: &Notice<'_>) {
        let _ = notice;
    }

    /// Returns `text` in lower case. baokit doesn't call it.
    #[deprecated(note = "baokit uses `str::to_lowercase`; remove this method from your host")]
    fn lower_case(&self, text: &str) -> String {
        text.to_lowercase()
    }

    /// Lets so much time pass.
    fn sleep(&self, duration: Duration) -> impl Future<Output = ()>;

    /// Whether it closes connections where it is told to; see [`Request::closes_connection`].
    fn closes_connections(&self) -> bool {
        false
    }

    /// Whether a task may be woken from within another one, as those who wait for a log-in are by the one who makes it.
    ///
    /// False where each request of a server lives in a context of its own (Workers): woken there, a
    /// task would do its input and output in a context that is not its own and may end before it.
    /// Its waits for others become short sleeps then.
    fn wakes_across_tasks(&self) -> bool {
        true
    }
}

/// A point on the host's two clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Since any fixed moment, never going back: deadlines and leases are counted on it.
    pub monotonic: Duration,
    /// Since the Unix epoch, as the host believes. It may jump.
    pub wall: Duration,
}

/// Something that an operator should know, but that isn't an error. It names paths and nodes, never a value or a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Notice<'a> {
    /// A secret has fewer versions than were seen before: it was deleted and made anew, or a snapshot
    /// was restored. What was known of it counts no more.
    VersionRegressed {
        /// Mount and path of the secret, as on the wire; see [`Client::hide_names`](crate::Client::hide_names).
        secret: &'a str,
        /// The newest version that was seen.
        seen: u64,
        /// The newest version now; 0 where there is none.
        found: u64,
    },
    /// A rotation found nothing to replace and created it. Where the key is misspelt, the old value is still in force.
    RotationCreated {
        /// The URI, with the key that was created or without one for a whole secret; see
        /// [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
    },
    /// No node has answered this client yet. It tries again, since they may be starting.
    NotReached {
        /// Why, and which node was asked last.
        error: &'a str,
        /// How much time the operation has left.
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
        /// Its number at the destination.
        to: u64,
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
                "ROTATION_CREATED: {uri}: the rotation created it, as nothing was there; if the name is misspelt, the \
                 old value is still in use"
            ),
            Self::NotReached { error, left } => write!(f, "{error}; the client tries again for {} s", left.as_secs()),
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
        }
    }
}

/// Fills the buffer with bytes that nobody can guess, or fails.
pub(crate) fn fill_random(host: &impl Host, buffer: &mut [u8]) -> Result<()> {
    host.try_random(buffer).map_err(|failure| {
        Error::new(Code::LocalIo).about("the system's source of randomness").because(failure.into_reason())
    })
}

/// The work's result, or none where the limit came first; the work is dropped then.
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
