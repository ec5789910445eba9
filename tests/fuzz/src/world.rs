//! A mock host that responds immediately and whose clock advances only on `sleep`, and a helper for service settings.

use std::cell::{Cell, RefCell};
use std::future::Future;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use baokit_core::http::{Failure, Request, Response};
use baokit_core::{Host, Now};
use baokit_service::settings::Settings;
use zeroize::Zeroizing;

/// The issuer of the tokens.
pub const ISSUER: &str = "https://issuer.example";
/// The initial wall-clock time, in Unix seconds.
pub const START: u64 = 1_800_000_000;

type Handler = dyn Fn(&Request, Duration) -> Response;

/// The mock host.
#[derive(Clone)]
pub struct World {
    handler: Rc<Handler>,
    slept: Rc<Cell<Duration>>,
    requested: Rc<RefCell<Vec<String>>>,
}

impl World {
    /// Creates a host that passes each request, with the current Unix time, to `handler`.
    pub fn new(handler: impl Fn(&Request, Duration) -> Response + 'static) -> Self {
        Self { handler: Rc::new(handler), slept: Rc::default(), requested: Rc::default() }
    }

    /// Returns the URLs requested so far.
    #[must_use]
    pub fn requested(&self) -> Vec<String> {
        self.requested.borrow().clone()
    }

    /// Resets the clock and clears the recorded URLs.
    pub fn reset(&self) {
        self.slept.set(Duration::ZERO);
        self.requested.borrow_mut().clear();
    }
}

impl Host for World {
    fn now(&self) -> Now {
        Now { monotonic: self.slept.get(), wall: Duration::from_secs(START) + self.slept.get() }
    }

    fn random(&self, buffer: &mut [u8]) {
        buffer.fill(7);
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        self.requested.borrow_mut().push(request.url());
        Ok((self.handler)(&request, self.now().wall))
    }

    async fn sleep(&self, duration: Duration) {
        self.slept.set(self.slept.get().saturating_add(duration));
    }
}

/// Builds a JSON response.
#[must_use]
pub fn json(status: u16, body: &[u8]) -> Response {
    Response::new(status, Zeroizing::new(body.to_vec())).header("content-type", b"application/json")
}

/// Polls a future that must be ready immediately.
pub fn poll_once<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("the future is pending, but the mock host is always ready"),
    }
}

/// Builds service settings from key-value pairs.
#[must_use]
pub fn settings(pairs: &[(&str, &str)]) -> Settings {
    let lookup = |key: &str| pairs.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned());
    match Settings::from_lookup(lookup) {
        Ok(settings) => settings,
        Err(error) => panic!("invalid settings: {error}"),
    }
}
