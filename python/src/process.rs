//! Gives each process its own client, and revokes tokens on close.

use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use baokit::{Code, Error, Settings, Stats};
use baokit_core::identity::AwsCredentials;
use pyo3::prelude::*;
use pyo3::{PyTraverseError, PyVisit};
use tokio::runtime::Handle;

use crate::arguments::Timeout;
use crate::checks::Checks;
use crate::errors::{Causes, logged, raise};
use crate::observe::PythonObserver;
use crate::run::{attached, runtime};
use crate::settings::ClientSettings;
use crate::token::Callbacks;

/// A fork-safe client. A forked child gets a new client with the same settings and observer, because on shared
/// connections the two processes would read each other's responses.
#[derive(Clone)]
pub struct ProcessClient {
    state: Arc<Mutex<ProcessState>>,
    /// Whether closing revokes a token obtained by logging in.
    revokes: bool,
    pub causes: Causes,
    /// The access checks in the variables that the client was created from.
    pub checks: Checks,
    callbacks: Arc<Callbacks>,
    aws_keys: Option<Arc<AwsCredentials>>,
    observer: Arc<OnceLock<PythonObserver>>,
}

/// The client of one process. Its mutex is only locked with the GIL held, which a fork also needs, so a child never
/// inherits it locked.
struct ProcessState {
    process: u32,
    client: baokit::Client,
    /// The settings for a forked child's client. `None` once the client is closed.
    settings: Option<Settings>,
}

impl Drop for ProcessState {
    fn drop(&mut self) {
        if self.process != std::process::id() {
            // Leak the client in a forked child: dropping it would close the parent's connections.
            std::mem::forget(self.client.clone());
        }
    }
}

impl ProcessClient {
    pub fn new(py: Python<'_>, settings: ClientSettings) -> PyResult<Self> {
        crate::run::register_client(py)?;
        let ClientSettings { core, revokes, callbacks, aws_keys } = settings;
        let state = ProcessState::new(py, core, aws_keys.clone())?;
        Ok(Self {
            state: Arc::new(Mutex::new(state)),
            revokes,
            causes: Causes::default(),
            checks: Checks::default(),
            callbacks: Arc::new(callbacks),
            aws_keys,
            observer: Arc::default(),
        })
    }

    pub fn with_causes(self, causes: Causes) -> Self {
        Self { causes, ..self }
    }

    pub fn with_checks(self, checks: Checks) -> Self {
        Self { checks, ..self }
    }

    fn lock(&self) -> MutexGuard<'_, ProcessState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the stored client, which may be the parent's. Use it only to read settings.
    pub fn any(&self) -> baokit::Client {
        self.lock().client.clone()
    }

    /// Returns this process's client, creating it after a fork.
    pub fn get(&self, py: Python<'_>) -> PyResult<baokit::Client> {
        let settings = {
            let state = self.lock();
            if state.process == std::process::id() {
                return Ok(state.client.clone());
            }
            state.settings.clone()
        };
        let closed = || raise(py, Error::new(Code::ClientClosed).about("client"));
        // Create the client outside the lock, because logging its warnings lets other threads run.
        let created = ProcessState::new(py, settings.ok_or_else(closed)?, self.aws_keys.clone())?;
        if let Some(observer) = self.observer() {
            created.client.observe(observer.clone()).map_err(|error| raise(py, error))?;
        }
        let mut state = self.lock();
        if state.process != created.process {
            *state = created;
        }
        Ok(state.client.clone())
    }

    /// Sets the observer of this process's client, and of those in processes that are forked afterwards.
    pub fn observe(&self, py: Python<'_>, observer: PythonObserver) -> PyResult<()> {
        self.get(py)?.observe(observer.clone()).map_err(|error| raise(py, error))?;
        self.observer.get_or_init(|| observer);
        Ok(())
    }

    pub fn observer(&self) -> Option<&PythonObserver> {
        self.observer.get()
    }

    /// Returns this process's counters. It creates no client in a forked child, which could start a login.
    pub fn stats(&self) -> Stats {
        let state = self.lock();
        if state.process == std::process::id() { state.client.stats() } else { Stats::default() }
    }

    /// Returns the client with a per-call timeout, if given.
    pub fn with_timeout(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<baokit::Client> {
        let client = self.get(py)?;
        Ok(match timeout {
            Some(timeout) => client.timeout(timeout.0),
            None => client,
        })
    }

    /// Returns the client for a call that closes it. Processes forked afterwards see it as closed.
    pub fn for_closing(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<baokit::Client> {
        let client = self.with_timeout(py, timeout)?;
        self.lock().settings = None;
        self.causes.close(py)?;
        Ok(client)
    }

    /// Returns the client if its token should be revoked on close, which is never the case for a parent's token in a
    /// forked child. Also marks the client as closed for processes that are forked afterwards.
    pub fn to_revoke(&self) -> Option<baokit::Client> {
        let mut state = self.lock();
        state.settings = None;
        (self.revokes && state.process == std::process::id()).then(|| state.client.clone())
    }

    /// Closes this process's client. In a forked child, leaves the parent's client open.
    pub fn close(&self, py: Python<'_>) -> PyResult<()> {
        let mut state = self.lock();
        state.settings = None;
        if state.process == std::process::id() {
            state.client.close();
        }
        drop(state);
        self.release(py)
    }

    /// Awaits a call that closes the client, and then releases the callbacks, which that call may still need.
    pub async fn release_after(self, closing: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
        let result = closing.await;
        if self.callbacks.is_empty() && self.observer().is_none() {
            return result;
        }
        // Use another thread, so that neither the GIL nor a destructor blocks a runtime worker.
        let release = move || attached(|py| self.release(py).unwrap_or_else(|error| error.write_unraisable(py, None)));
        let _ = baokit::threads::run_or_inline(release).await;
        result
    }

    /// Releases the application's objects. This can run destructors, so hold no lock.
    fn release(&self, py: Python<'_>) -> PyResult<()> {
        if let Some(observer) = self.observer() {
            observer.close(py)?;
        }
        self.callbacks.close(py)?;
        self.causes.close(py)
    }

    /// Reports the references that can lead back to the client to the garbage collector. All clones share them, so only
    /// `Client` and `AsyncClient` may call this.
    pub fn traverse(&self, visit: &PyVisit<'_>) -> Result<(), PyTraverseError> {
        visit.call(self.observer().and_then(PythonObserver::dispatcher))?;
        visit.call(self.causes.by_reason())?;
        // The collector treats an unreported callback as reachable, so it stays intact for the client's other users.
        // A client can stop being shared during a collection, which is harmless. It becomes shared only with the GIL.
        if self.is_shared() {
            return Ok(());
        }
        self.callbacks.idle().try_for_each(|callback| visit.call(callback))
    }

    /// Returns `true` if a handle, a call or a background task may use the client.
    fn is_shared(&self) -> bool {
        let Ok(state) = self.state.try_lock() else { return true };
        Arc::strong_count(&self.state) > 1 || state.client.is_shared()
    }
}

impl ProcessState {
    fn new(py: Python<'_>, settings: Settings, aws_keys: Option<Arc<AwsCredentials>>) -> PyResult<Self> {
        // Only if needed, because it starts the background threads.
        let _runtime = settings.keeps_token_alive().then(|| runtime(py).map(Handle::enter)).transpose()?;
        let client = logged(py, baokit::Client::with_aws_keys(settings.clone(), aws_keys))?;
        Ok(Self { process: std::process::id(), client, settings: Some(settings) })
    }
}

/// Fails in a forked child if `subject`, such as a watch, was created by the parent, whose connections it uses.
pub fn require_process(py: Python<'_>, process: u32, subject: &'static str) -> PyResult<()> {
    if process == std::process::id() {
        return Ok(());
    }
    let error = Error::new(Code::ClientClosed).about(subject);
    Err(raise(py, error.because(format!("it belongs to the parent process: create a new {subject} after fork()"))))
}

/// Revokes a token obtained by logging in, and closes the client. A failure is only logged, because the application's
/// work is already done.
pub async fn revoke(client: baokit::Client) -> Result<(), Error> {
    if let Err(error) = client.log_out().await {
        log::warn!(target: "baokit", "could not revoke the token, which stays valid until it expires: {error}");
    }
    Ok(())
}
