//! The host of this binding: the application's transport, or the Rust one if this build has it.

use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use baokit_core::config::{DpopKey, Origin};
use baokit_core::http::{Failure, FailureKind, Request, Response};
use baokit_core::identity::AwsCredentials;
use baokit_core::{Code, Error, Host, Notice, Now, Result, Settings};
use secrecy::SecretString;

use crate::runtime::{Runtime, RustTransport};
use crate::transport::{self, Transport};

/// Returns `true` if this build can send requests without a [`Transport`]. The mobile build can't.
#[uniffi::export]
pub fn has_rust_transport() -> bool {
    cfg!(feature = "rust-transport")
}

#[derive(Clone)]
pub(crate) struct FfiHost {
    io: Io,
    dpop_key: Option<DpopKey>,
    /// The signer and the observer, until the client is closed. Core has only weak references to them: a garbage
    /// collector can't see ours, so one that refers to its client would keep both alive forever.
    callbacks: Arc<Mutex<Vec<Box<dyn Send>>>>,
    runtime: Runtime,
}

#[derive(Clone)]
enum Io {
    App(Closable),
    Rust(RustTransport),
}

/// A transport, until the client is closed. Each request in flight holds its own reference.
#[derive(Clone)]
struct Closable(Arc<RwLock<Option<Arc<dyn Transport>>>>);

impl Closable {
    fn new(transport: Arc<dyn Transport>) -> Self {
        Self(Arc::new(RwLock::new(Some(transport))))
    }

    fn get(&self) -> Result<Arc<dyn Transport>, Failure> {
        let transport = self.0.read().unwrap_or_else(PoisonError::into_inner).clone();
        // After a failure that could be retried, core reports `ClientClosed`. A final one would be reported as a bug.
        transport.ok_or_else(|| Failure::new(FailureKind::Connect, "the client is closed"))
    }

    fn close(&self) {
        // Release the lock first: dropping the transport can run the application's code.
        let transport = self.0.write().unwrap_or_else(PoisonError::into_inner).take();
        drop(transport);
    }
}

impl FfiHost {
    pub fn new(settings: &Settings, transport: Option<Arc<dyn Transport>>) -> Result<Self> {
        let io = match (transport, settings.connection_setting()) {
            (Some(transport), None) => {
                if settings.has_pool_size() {
                    log::warn!("poolSize has no effect: configure the OkHttpClient or URLSession instead");
                }
                Io::App(Closable::new(transport))
            }
            (Some(_), Some(setting)) => {
                let reason = "the platform's HTTP stack sends the requests: remove the setting, and configure the \
                              OkHttpClient or URLSession instead";
                return Err(Error::new(Code::InvalidSetting).about(setting.to_owned()).because(reason));
            }
            (None, _) => RustTransport::new(settings).map(Io::Rust)?,
        };
        Ok(Self { io, dpop_key: settings.dpop_key().cloned(), callbacks: Arc::default(), runtime: Runtime::start()? })
    }

    /// Keeps `callback` alive until the client is closed.
    pub fn retain(&self, callback: impl Send + 'static) {
        self.callbacks.lock().unwrap_or_else(PoisonError::into_inner).push(Box::new(callback));
    }

    /// Drops the callbacks and the transport once their calls finish. The connections would otherwise stay open until
    /// the JVM collects the client.
    pub fn disconnect(&self) {
        // Release the lock first: dropping a callback can run the application's code.
        let callbacks = std::mem::take(&mut *self.callbacks.lock().unwrap_or_else(PoisonError::into_inner));
        drop(callbacks);
        match &self.io {
            Io::App(transport) => transport.close(),
            Io::Rust(transport) => transport.disconnect(),
        }
    }
}

impl Host for FfiHost {
    fn now(&self) -> Now {
        baokit_os::now()
    }

    fn random(&self, buffer: &mut [u8]) {
        // Only used for jitter. Values that must be unpredictable come from `try_random`.
        if self.try_random(buffer).is_err() {
            log::error!("the system's random source failed");
        }
    }

    fn try_random(&self, buffer: &mut [u8]) -> Result<(), Failure> {
        baokit_os::random(buffer)
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        match &self.io {
            Io::App(app) => transport::send(app.get()?.as_ref(), &request).await,
            Io::Rust(transport) => transport.send(&self.runtime, request).await,
        }
    }

    async fn load(&self, path: &str) -> Result<SecretString, Failure> {
        match &self.io {
            Io::App(_) => baokit_os::read_credential(path),
            Io::Rust(transport) => transport.load(&self.runtime, path).await,
        }
    }

    // An application's transport may have a proxy or interceptors, so these requests never use it. The mobile build
    // keeps core's default, which fails.
    #[cfg(feature = "rust-transport")]
    async fn send_identity(&self, request: baokit_core::identity::IdentityRequest) -> Result<Response, Failure> {
        self.runtime.send_identity(request).await
    }

    async fn aws_credentials(&self, metadata_url: Option<&str>) -> Result<AwsCredentials, Failure> {
        self.runtime.aws_credentials(metadata_url).await
    }

    async fn sleep(&self, duration: Duration) {
        self.runtime.sleep(duration).await;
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
        log::warn!("{notice}");
    }

    fn close_idle_connections(&self, node: &Origin) {
        match &self.io {
            Io::App(app) => {
                if let Ok(transport) = app.get() {
                    crate::sender::retire_connections(transport.as_ref(), node);
                }
            }
            Io::Rust(transport) => transport.close_idle_connections(node),
        }
    }

    fn closes_connections(&self) -> bool {
        // Apple's URLSession reserves the `Connection` header, and may ignore it.
        !(cfg!(target_vendor = "apple") && matches!(self.io, Io::App(_)))
    }
}
