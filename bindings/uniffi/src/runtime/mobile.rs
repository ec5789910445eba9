//! The mobile build's runtime: it has timers, but no HTTP stack of its own.

use std::panic::catch_unwind;
use std::time::Duration;

use baokit_core::config::Origin;
use baokit_core::http::{Failure, FailureKind, Request, Response};
use baokit_core::identity::AwsCredentials;
use baokit_core::{Code, Error, Result, Settings};
use futures_timer::Delay;
use futures_util::FutureExt;
use secrecy::SecretString;

use crate::background;

#[derive(Clone)]
pub(crate) struct Runtime;

impl Runtime {
    /// Starts the timers' thread now, because `sleep` can't report a failure. futures-timer reports one by panicking.
    pub(crate) fn start() -> Result<Self> {
        let polled = catch_unwind(|| Delay::new(Duration::ZERO).now_or_never());
        polled.map(|_| Self).map_err(|_| background::start_failed("the system refused it"))
    }

    pub(crate) async fn sleep(&self, duration: Duration) {
        Delay::new(duration).await;
    }

    pub(crate) async fn aws_credentials(&self, _: Option<&str>) -> Result<AwsCredentials, Failure> {
        let failure = Failure::new(FailureKind::Caller, "the mobile library can't find AWS credentials");
        Err(failure.with_advice("use AWS's SDK in a JWT function or a login function"))
    }
}

/// Has no values, because this build can't create one.
#[derive(Clone)]
pub(crate) enum RustTransport {}

impl RustTransport {
    pub(crate) fn new(_: &Settings) -> Result<Self> {
        let reason = "the mobile library has no HTTP stack of its own";
        Err(Error::new(Code::MissingSetting).about("transport").because(reason))
    }

    pub(crate) async fn send(&self, _: &Runtime, _: Request) -> Result<Response, Failure> {
        match *self {}
    }

    pub(crate) async fn load(&self, _: &Runtime, _: &str) -> Result<SecretString, Failure> {
        match *self {}
    }

    pub(crate) fn close_idle_connections(&self, _: &Origin) {
        match *self {}
    }

    pub(crate) fn disconnect(&self) {
        match *self {}
    }
}
