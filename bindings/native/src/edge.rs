//! The host for WebAssembly runtimes. It replaces the module `host` there.
//!
//! Each runtime has a module with the same items: [`runtime::send`], `sleep`, `now`, `random`, and a few constants.

pub(crate) mod keep;
#[cfg(target_os = "wasi")]
mod wasi;
#[cfg(not(target_os = "wasi"))]
mod workers;

use std::time::Duration;

use baokit_core::config::DpopKey;
use baokit_core::http::{Failure, FailureKind, MAX_ANSWER_BYTES, Request, Response};
use baokit_core::observe::{Attempt, Outcome};
use baokit_core::{Code, Error, Host, Notice, Now, Result, Settings};
use send_wrapper::SendWrapper;

#[cfg(target_os = "wasi")]
use self::wasi as runtime;
#[cfg(not(target_os = "wasi"))]
use self::workers as runtime;
#[cfg(all(not(target_os = "wasi"), feature = "service"))]
pub(crate) use self::workers::variable as worker_variable;
use crate::body::BodyBuffer;
use crate::logging;

/// The I/O layer of a client: the runtime's HTTP client, timers, clocks and randomness. Applications don't construct
/// it; it is public because it appears in [`Sys`](crate::Sys).
#[derive(Clone)]
pub struct NativeHost {
    dpop_key: Option<DpopKey>,
    #[cfg(not(target_os = "wasi"))]
    fetcher: workers::SharedFetcher,
}

impl NativeHost {
    pub(crate) fn new(settings: &Settings) -> Result<Self> {
        let pool_size = settings.has_pool_size().then_some("pool_size, or *_POOL_SIZE");
        if let Some(setting) = settings.connection_setting().or(pool_size) {
            return Err(Error::new(Code::InvalidSetting)
                .about(setting.to_owned())
                .because("the WebAssembly runtime opens the connections")
                .with_advice(runtime::CONNECTION_ADVICE));
        }
        Ok(Self {
            dpop_key: settings.dpop_key().cloned(),
            #[cfg(not(target_os = "wasi"))]
            fetcher: workers::SharedFetcher::default(),
        })
    }

    /// Returns the host unchanged: only a client's requests are logged here.
    #[cfg(feature = "service")]
    pub(crate) fn logging_sends(self) -> Self {
        self
    }

    /// Does nothing, because the runtime owns the connections.
    pub(crate) fn disconnect(&self) {}
}

// The runtime's handles aren't `Send`, but the client's futures promise to be. `SendWrapper` is enough for that,
// because these runtimes have one thread.
impl Host for NativeHost {
    fn now(&self) -> Now {
        runtime::now()
    }

    fn random(&self, buffer: &mut [u8]) {
        // Only used for jitter. Values that must be unpredictable come from `try_random`.
        if self.try_random(buffer).is_err() {
            tracing::error!("the runtime's random source failed");
        }
    }

    fn try_random(&self, buffer: &mut [u8]) -> Result<(), Failure> {
        runtime::random(buffer)
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        if request.transfer().is_some() {
            let failure = Failure::new(FailureKind::Denied, "snapshots can't be transferred on WebAssembly");
            return Err(failure.with_advice("use a native build, or the command ha-cluster"));
        }
        SendWrapper::new(runtime::send(self, &request)).await
    }

    async fn sleep(&self, duration: Duration) {
        SendWrapper::new(runtime::sleep(duration)).await;
    }

    async fn dpop_key(&self) -> Result<Option<String>, Failure> {
        Ok(self.dpop_key.as_ref().map(|key| key.jwk().to_owned()))
    }

    async fn sign(&self, text: &str) -> Result<String, Failure> {
        match &self.dpop_key {
            Some(key) => key.sign(text).await,
            None => Err(Failure::new(FailureKind::NotSigned, "no DPoP key is configured")),
        }
    }

    fn notice(&self, notice: &Notice<'_>) {
        tracing::warn!("{notice}");
    }

    fn log_attempt(&self, attempt: &Attempt, outcome: &Outcome<'_>) {
        logging::attempt(attempt, outcome);
    }

    fn limits_connections(&self) -> bool {
        runtime::LIMITS_CONNECTIONS
    }

    fn wakes_across_tasks(&self) -> bool {
        runtime::WAKES_ACROSS_TASKS
    }
}

/// Returns the request's headers and a `User-Agent`. These runtimes add none, and some firewalls require one.
fn request_headers(request: &Request) -> impl Iterator<Item = (&'static str, &str)> {
    let headers = request.headers().iter().map(|header| (header.name(), header.expose()));
    let has_user_agent = headers.clone().any(|(name, _)| name == "user-agent");
    headers.chain((!has_user_agent).then_some(("user-agent", crate::USER_AGENT)))
}

/// Returns a response without its body, and the buffer for that body.
fn response_head(
    status: u16,
    headers: impl IntoIterator<Item = (String, impl AsRef<[u8]>)>,
) -> Result<(Response, BodyBuffer), Failure> {
    let mut head = Response::new(status, Vec::new().into());
    for (name, value) in headers {
        head = head.header(&name, value.as_ref());
    }
    let length = head.header_value("content-length").and_then(|length| length.parse().ok());
    Ok((head, BodyBuffer::new(length, MAX_ANSWER_BYTES)?))
}

/// Returns the failure for a `part` of a request, such as a header, that the runtime doesn't accept.
fn rejected(part: &str) -> Failure {
    Failure::new(FailureKind::Denied, format!("the runtime rejects {part}")).with_advice("correct the request")
}
