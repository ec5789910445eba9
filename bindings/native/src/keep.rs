//! Runs the upkeep of credentials and of the client's token as tokio tasks.

mod certificate;

use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use baokit_core::{CertificateRequest, Code, Error, KeptValue, Result};
use futures_util::Stream;
use futures_util::stream::unfold;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::boxed::{self, BoxFuture};
use crate::client::Client;
use crate::host::NativeHost;
pub use certificate::{CertificateFile, CertificateResolver};

impl Client {
    /// Obtains a database credential or a KVv2 secret, and keeps it valid in a background task. See
    /// [`baokit_core::Client::keep`] for the URIs.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start().await?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// # client.write("openbao+kv2://secret/db#password", "one").await?;
    /// let database = client.keep("openbao+kv2://secret/db").await?;
    /// assert_eq!(database.current()?.expose_field("password")?, "one"); // no request
    /// database.close().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Synchronous applications
    /// The task runs on the current runtime, which must keep running. A current-thread runtime is idle outside
    /// `block_on`, so create one with a worker thread, and hold it for as long as the handle:
    ///
    /// ```
    /// # fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let server = baokit_devserver::DevServer::start_blocking()?;
    /// # let builder = baokit::Client::builder().url(server.url()).token(server.root_token());
    /// # let client = builder.allowed_mounts(["secret"]).build()?;
    /// let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    /// # runtime.block_on(client.write("openbao+kv2://secret/db#password", "one"))?;
    /// let database = runtime.block_on(client.keep("openbao+kv2://secret/db"))?;
    /// assert_eq!(database.current()?.expose_field("password")?, "one"); // from any thread
    /// runtime.block_on(database.close());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// If the runtime is idle or has shut down, [`current`](baokit_core::Kept::current) logs a warning, and later fails
    /// with [`Code::CredentialExpired`]. Both name the cause.
    ///
    /// # Errors
    /// Those of [`lease`](baokit_core::Client::lease) or [`read`](baokit_core::Client::read).
    pub async fn keep(&self, uri: impl AsRef<str>) -> Result<Kept> {
        Kept::start(boxed::kept::keep(self.core(), uri.as_ref()).await?)
    }

    /// Issues a certificate, and replaces it in a background task at two thirds of its lifetime.
    ///
    /// # Errors
    /// Those of [`issue`](baokit_core::Client::issue).
    pub async fn keep_certificate(&self, uri: impl AsRef<str>, request: &CertificateRequest) -> Result<Kept> {
        Kept::start(boxed::kept::keep_certificate(self.core(), uri.as_ref(), request).await?)
    }
}

/// A kept credential as one connection pool uses it. Created by [`Kept::for_pool`].
pub type PoolCredential = baokit_core::pool::PoolCredential<NativeHost>;

/// A credential that the client keeps valid. Clones are the same handle: closing one closes all.
///
/// Call [`close`](Kept::close) before the runtime shuts down. Dropping the last handle leaves the revocation to the
/// background task, so at the end of `main` the leases usually remain until they expire.
#[derive(Clone)]
pub struct Kept(Arc<Shared>);

struct Shared {
    core: Arc<baokit_core::Kept<NativeHost>>,
    /// For each file of [`Kept::write_pem`], the last generation that it has written or failed to write.
    files: Mutex<Vec<watch::Receiver<u64>>>,
}

impl Kept {
    /// Starts the upkeep of `kept` on the current runtime. It is public for the Python binding.
    #[doc(hidden)]
    pub fn start(kept: baokit_core::Kept<NativeHost>) -> Result<Self> {
        runtime("keep")?.spawn(kept.upkeep());
        Ok(Self(Arc::new(Shared { core: Arc::new(kept), files: Mutex::default() })))
    }

    /// Returns the valid value, without a request. See [`baokit_core::Kept::current`] for the errors.
    pub fn current(&self) -> Result<Arc<KeptValue>> {
        self.0.core.current()
    }

    /// Reports that the value was rejected, for example by the database, and waits for a new one. See
    /// [`baokit_core::Kept::refresh`] for the limits and errors.
    pub async fn refresh(&self) -> Result<Arc<KeptValue>> {
        boxed::kept::refresh(&self.0.core).await
    }

    /// Closes the handle. Closing the last one for its URI revokes the leases; see [`baokit_core::Kept::close`].
    pub async fn close(&self) {
        boxed::kept::close(&self.0.core).await;
    }

    /// Waits for a later generation than `seen`, like [`baokit_core::Kept::next_change`], and then until the files of
    /// [`Kept::write_pem`] have it.
    ///
    /// # Errors
    /// [`Code::ClientClosed`] once the handle or the client is closed.
    pub async fn next_change(&self, seen: u64) -> Result<Arc<KeptValue>> {
        let value = boxed::kept::next_change(&self.0.core, seen).await?;
        self.wait_for_files(value.generation).await;
        Ok(value)
    }

    /// Waits until every file has `generation`. It is [`boxed`] too, because tokio's future is deeply nested.
    fn wait_for_files(&self, generation: u64) -> BoxFuture<'static, ()> {
        let files = self.files().clone();
        Box::pin(async move {
            for mut file in files {
                // An error means that the file is no longer updated.
                drop(file.wait_for(|written| *written >= generation).await);
            }
        })
    }

    /// Returns the state for one connection pool that logs in with this credential. It keeps the handle open. See
    /// [`pool`](crate::pool).
    #[must_use]
    pub fn for_pool(&self) -> PoolCredential {
        PoolCredential::new(self.0.core.clone())
    }

    fn files(&self) -> MutexGuard<'_, Vec<watch::Receiver<u64>>> {
        let mut files = self.0.files.lock().unwrap_or_else(PoisonError::into_inner);
        files.retain(|file| file.has_changed().is_ok());
        files
    }

    /// Returns a stream that yields the current value and then each new one. A slow consumer gets only the latest. The
    /// stream keeps the handle open, and ends when it is closed.
    pub fn changes(&self) -> impl Stream<Item = Arc<KeptValue>> + Send + use<> {
        unfold((self.clone(), 0), |(kept, seen)| async move {
            let value = kept.next_change(seen).await.ok()?;
            let seen = value.generation;
            Some((value, (kept, seen)))
        })
    }
}

impl Deref for Kept {
    type Target = baokit_core::Kept<NativeHost>;

    fn deref(&self) -> &Self::Target {
        &self.0.core
    }
}

impl fmt::Debug for Kept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.core.fmt(f)
    }
}

/// Stops a task when dropped.
#[derive(Debug)]
pub(crate) struct AbortOnDrop(AbortHandle);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}

pub(crate) fn keep_token_alive(client: Arc<baokit_core::Client<NativeHost>>) -> Result<AbortOnDrop> {
    let task = runtime("keep_token_alive")?.spawn(async move { client.keep_token_alive().await });
    Ok(AbortOnDrop(task.abort_handle()))
}

fn runtime(subject: &'static str) -> Result<Handle> {
    Handle::try_current().map_err(|_| Error::new(Code::NoRuntime).about(subject).because("it needs a background task"))
}
