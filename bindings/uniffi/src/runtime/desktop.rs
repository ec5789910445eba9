//! The desktop build's runtime: the Rust transport and the timers run on tokio's thread.

use std::future::pending;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use std::{io, thread};

use baokit::NativeHost;
use baokit_core::config::Origin;
use baokit_core::http::{Failure, FailureKind, Request, Response};
use baokit_core::identity::{AwsCredentials, IdentityRequest};
use baokit_core::{Host, Result, Settings};
use secrecy::SecretString;
use tokio::runtime::{Builder, Handle};
use tokio::task::{JoinError, JoinHandle};

use crate::background;

static RUNTIME: Mutex<Option<Handle>> = Mutex::new(None);

#[derive(Clone)]
pub(crate) struct Runtime(Handle);

impl Runtime {
    pub(crate) fn start() -> Result<Self> {
        start_thread().map(Self).map_err(background::start_failed)
    }

    // Also with an application's transport, because futures-timer wakes its thread whenever a timer is set or dropped.
    pub(crate) async fn sleep(&self, duration: Duration) {
        let timer = {
            let _runtime = self.0.enter();
            tokio::time::sleep(duration)
        };
        timer.await;
    }

    pub(crate) async fn send_identity(&self, request: IdentityRequest) -> Result<Response, Failure> {
        spawn(&self.0, NativeHost::send_identity_request(request)).await
    }

    pub(crate) async fn aws_credentials(&self, metadata_url: Option<&str>) -> Result<AwsCredentials, Failure> {
        let url = metadata_url.map(str::to_owned);
        spawn(&self.0, async move { NativeHost::find_aws_credentials(url.as_deref()).await }).await
    }
}

/// The Rust client's host, whose futures need tokio.
#[derive(Clone)]
pub(crate) struct RustTransport(NativeHost);

impl RustTransport {
    pub(crate) fn new(settings: &Settings) -> Result<Self> {
        NativeHost::new(settings).map(Self)
    }

    pub(crate) async fn send(&self, runtime: &Runtime, request: Request) -> Result<Response, Failure> {
        let host = self.0.clone();
        spawn(&runtime.0, async move { host.send(request).await }).await.map_err(with_jvm_advice)
    }

    pub(crate) async fn load(&self, runtime: &Runtime, path: &str) -> Result<SecretString, Failure> {
        let (host, path) = (self.0.clone(), path.to_owned());
        spawn(&runtime.0, async move { host.load(&path).await }).await
    }

    pub(crate) fn close_idle_connections(&self, node: &Origin) {
        self.0.close_idle_connections(node);
    }

    pub(crate) fn disconnect(&self) {
        self.0.disconnect();
    }
}

/// Adds advice to a TLS failure of the desktop jar's built-in transport.
fn with_jvm_advice(failure: Failure) -> Failure {
    if failure.kind() != FailureKind::Tls || failure.known_cause() == Some(baokit_core::Cause::ClientCertificate) {
        return failure;
    }
    failure.with_advice(
        "the JDK's cacerts isn't used, so pass a private CA's PEM file as caPath (ca_path in a builder; with fromEnv, \
         OPENBAO_CACERT, or VAULT_CACERT for Vault), or use OkHttpTransport",
    )
}

/// Returns the runtime, and starts its thread if necessary. After a failure, the next call tries again.
fn start_thread() -> io::Result<Handle> {
    let mut slot = RUNTIME.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(handle) = &*slot {
        return Ok(handle.clone());
    }
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    thread::Builder::new().name("baokit-io".to_owned()).spawn(move || runtime.block_on(pending::<()>()))?;
    Ok(slot.insert(handle).clone())
}

/// Runs `request` as a task, which is aborted if this future is dropped.
///
/// If the caller polled the request itself, it would be woken for the connection, the headers and each part of the
/// body, and each of those crosses the boundary and changes threads.
async fn spawn<T: Send + 'static>(
    runtime: &Handle,
    request: impl Future<Output = Result<T, Failure>> + Send + 'static,
) -> Result<T, Failure> {
    let mut task = AbortOnDrop(runtime.spawn(request));
    match (&mut task.0).await.map_err(JoinError::try_into_panic) {
        Ok(result) => result,
        // UniFFI reports a panic to the caller.
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        Err(Err(_)) => Err(Failure::new(FailureKind::AfterSend, "the transport's thread has stopped")),
    }
}

struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}
