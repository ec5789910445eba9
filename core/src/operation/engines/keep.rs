//! Credentials that the client keeps valid by renewing or replacing them. The state machine in
//! [`crate::session::kept::upkeep`] decides which job is due, and this module runs the jobs.

mod background;
mod jobs;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use event_listener::EventListener;

use super::CertificateRequest;
use crate::drive::race;
use crate::error::{Code, Error, Result};
use crate::expiry::Expiry;
use crate::host::{Host, Now, SIGNAL_POLL_INTERVAL, within};
use crate::observe::Initiator;
use crate::operation::{Client, MAX_SLEEP};
use crate::rules::Rules;
use crate::session::kept::upkeep::{JobLimits, Step, Upkeep};
use crate::session::kept::{Entry, KeptValue, Source};
use crate::uri::Engine;

/// How long [`Kept::catch_up`] may spend on renewing a credential or reading it again, if the current value is still
/// valid.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(2);

/// How long [`Kept::close`] waits for the revocation, so that an outage doesn't hold up a shutdown.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

impl<H: Host + Clone> Client<H> {
    /// Obtains a credential and returns a handle that keeps it valid. The host must then run [`Kept::upkeep`].
    ///
    /// | `uri` | upkeep |
    /// |---|---|
    /// | `openbao+database://database/app` | renews the lease, and replaces it before `max_ttl` or its token's expiry |
    /// | `openbao+database://database/static-creds/app` | reads the password again when it is rotated |
    /// | `openbao+kv2://secret/app` | reads the secret again every 30 s |
    ///
    /// All handles for one URI on one client, including its clones, share one credential. If it is due for renewal,
    /// this call [waits for that](Kept::catch_up), so a function that is frozen between requests can call it in each.
    ///
    /// # Errors
    /// Those of [`Client::lease`] or [`Client::read`].
    pub async fn keep(&self, uri: impl AsRef<str>) -> Result<Kept<H>> {
        let uri = uri.as_ref();
        let work = async {
            let source = match Engine::split_scheme(uri) {
                None => Source::Secret(self.parse_uri(uri)?.uri().clone()),
                Some((Engine::Pki, _)) => {
                    let error = Error::new(Code::InvalidValue).because("a certificate needs a common name");
                    return Err(error.with_advice("pass it with the URI; in Rust, call keep_certificate"));
                }
                Some(_) => Source::Database(self.parse_lease_uri(uri)?),
            };
            self.keep_source(source).await
        };
        self.span("keep", uri).run(work).await
    }

    /// Like [`Client::keep`], but for a certificate from a PKI role such as `openbao+pki://pki/web`. It is replaced,
    /// with a new key, at two thirds of its lifetime.
    ///
    /// # Errors
    /// Those of [`Client::issue`].
    pub async fn keep_certificate(&self, uri: impl AsRef<str>, request: &CertificateRequest) -> Result<Kept<H>> {
        let uri = uri.as_ref();
        let work = async {
            self.keep_source(Source::Certificate(self.parse_engine_uri(Engine::Pki, uri)?, request.body()?)).await
        };
        self.span("keep", uri).run(work).await
    }

    async fn keep_source(&self, source: Source) -> Result<Kept<H>> {
        let now = self.host.now().monotonic;
        let entry = self.shared.with(|session| match session.closed {
            true => Err(Error::new(Code::ClientClosed).about(source.uri())),
            false => Ok(session.kept.open(source, session.rules, now)),
        })?;
        let kept = Kept { task: Task { client: self.timeout(self.timeout), entry }, is_closed: AtomicBool::new(false) };
        kept.catch_up().await?;
        Ok(kept)
    }
}

/// A credential that the client keeps valid. See [`Client::keep`].
///
/// Dropping it closes it, but leaves the revocation to the background task. If the process exits first, the leases
/// remain until they expire, so call [`Kept::close`] on shutdown.
pub struct Kept<H> {
    task: Task<H>,
    is_closed: AtomicBool,
}

impl<H: Host + Clone> Kept<H> {
    /// Returns the valid value, without a request.
    ///
    /// # Errors
    /// [`CredentialExpired`](Code::CredentialExpired) if the credential couldn't be renewed or replaced in time, as in
    /// a long outage or after the system was suspended; the upkeep's last error if retrying can't fix it, such as
    /// [`SecretDeleted`](Code::SecretDeleted); [`ClientClosed`](Code::ClientClosed). The upkeep continues after an
    /// error, and [`Kept::refresh`] waits for its next result.
    ///
    /// If the [`Kept::upkeep`] future was dropped or is no longer polled, the `CredentialExpired` error says so. In
    /// that case, even a KVv2 secret fails with `CredentialExpired` once its next read is overdue.
    pub fn current(&self) -> Result<Arc<KeptValue>> {
        self.map_current(self.task.now(), |value, _| value)
    }

    /// Like [`Kept::current`], but also returns when the value stops being valid unless it is renewed.
    pub(crate) fn current_with_expiry(&self, now: Now) -> Result<(Arc<KeptValue>, Expiry)> {
        self.map_current(now, |value, upkeep| {
            (value, upkeep.ttl(now).map_or(Expiry::NEVER, |ttl| Expiry::after(now, ttl)))
        })
    }

    /// Like [`Kept::current`], but passes the value and the upkeep state through `map`, under the same lock.
    fn map_current<T>(&self, now: Now, map: impl Fn(Arc<KeptValue>, &Upkeep) -> T) -> Result<T> {
        let value = |upkeep: &Upkeep, stall| {
            self.error_if_closed(upkeep).unwrap_or_else(|| upkeep.current(now, stall)).map(|value| map(value, upkeep))
        };
        let on_time = self.task.entry.with(|state| (!state.upkeep.is_overdue(now)).then(|| value(&state.upkeep, None)));
        on_time.unwrap_or_else(|| {
            // A job is overdue. Timers stop while the system is suspended, so the background task may only need a
            // wakeup.
            let stall = self.task.wake_background(now.monotonic);
            self.task.entry.with(|state| value(&state.upkeep, stall))
        })
    }

    /// Returns `true` if a job is due, and no background task exists to run it.
    pub(crate) fn has_unattended_work(&self) -> bool {
        let now = self.task.now();
        self.task.entry.with(|state| !state.has_runner && state.upkeep.has_work(now))
    }

    pub(crate) fn uri(&self) -> String {
        self.task.entry.source.uri()
    }

    /// Returns `true` if the credential is from a dynamic role, where each replacement is a new database user.
    pub(crate) fn is_leased(&self) -> bool {
        matches!(&self.task.entry.source, Source::Database(uri) if !uri.is_static_role())
    }

    pub(crate) fn host(&self) -> &H {
        &self.task.client.host
    }

    pub(crate) fn rules(&self) -> Rules {
        self.task.client.shared.with(|session| session.rules)
    }

    /// Makes this handle use the timeout from the client's settings. By default, a handle inherits the timeout of the
    /// `keep` call that created it. It is public for the npm package, and isn't part of the stable API.
    #[doc(hidden)]
    pub fn reset_timeout(&mut self) {
        self.task.client.timeout = self.task.client.settings.deadline();
    }

    /// Waits for a valid value with a later [generation](KeptValue::generation) than `seen`. Pass 0 for the current
    /// one. It keeps waiting through outages, and it is safe to drop the future.
    ///
    /// # Errors
    /// [`ClientClosed`](Code::ClientClosed) once the handle or the client is closed.
    pub async fn next_change(&self, seen: u64) -> Result<Arc<KeptValue>> {
        self.run_until(TaskRole::Caller, Duration::MAX, |upkeep, now| upkeep.newer_than(seen, now)).await
    }

    /// Reports that the value was rejected, for example by the database, and waits for a new one. If there is no valid
    /// value, it waits for the next.
    ///
    /// Concurrent calls share one replacement, and a credential that is less than a second old is returned as it is. A
    /// static role or KVv2 secret is read again, at most once a second.
    ///
    /// # Errors
    /// [`RateLimited`](Code::RateLimited) after five replacements in a row; one more is allowed every five minutes.
    /// Otherwise those of [`Client::keep`].
    pub async fn refresh(&self) -> Result<Arc<KeptValue>> {
        let since = self.task.now().monotonic;
        let replacement = self
            .run_until(TaskRole::Caller, self.task.deadline(), |upkeep, now| upkeep.request_replacement(since, now));
        self.task.client.span("keep.refresh", &self.task.entry.source.uri()).run(replacement).await
    }

    /// Waits for a valid value, and for the job of [`Kept::upkeep`] that is due or running. While the value is valid,
    /// it waits at most 2 s or half the timeout. Without that task, as on Workers, it does the due work itself.
    ///
    /// # Errors
    /// Those of [`Client::keep`].
    pub async fn catch_up(&self) -> Result<Arc<KeptValue>> {
        let since = self.task.now().monotonic;
        let has_runner = self.task.entry.with(|state| state.has_runner);
        let deadline = self.task.deadline();
        if has_runner {
            self.wait_for_background_job(since).await;
        }
        let value = |upkeep: &mut Upkeep, now: Now| match upkeep.any_value(since, now) {
            Some(Ok(_)) if !has_runner && upkeep.has_work(now) && now.monotonic < deadline => None,
            result => result,
        };
        self.run_until(TaskRole::CatchUp, deadline, value).await
    }

    /// Gives the background task time to update a value that is still valid. A serverless platform freezes the process
    /// when its request ends, which may always be before the job's response arrives.
    async fn wait_for_background_job(&self, since: Duration) {
        let deadline = since.saturating_add(CATCH_UP_LIMIT.min(self.task.client.timeout / 2));
        let is_settled = |upkeep: &mut Upkeep, now| (!upkeep.expects_update(now)).then_some(Ok(()));
        if self.run_until(TaskRole::Caller, deadline, is_settled).await.is_err() {
            self.task.entry.with(|state| state.upkeep.mark_job_slow());
        }
    }

    /// Closes the handle. Closing the last handle for a URI stops the upkeep and revokes the leases. This waits at most
    /// 3 s for the revocation. A lease that isn't revoked by then causes a [warning](crate::Notice::LeaseNotRevoked).
    pub async fn close(&self) {
        self.close_within(CLOSE_TIMEOUT.min(self.task.client.timeout)).await;
    }

    /// Like [`Kept::close`], but waits at most `timeout` for the revocation. After that, the background task keeps
    /// trying until the client's deadline, and then leaves the lease to expire.
    pub async fn close_within(&self, timeout: Duration) {
        if !self.release() {
            // Wake this handle's pending calls, so that they see that it is closed.
            return self.task.entry.with(|state| state.upkeep.has_changed = true);
        }
        if !self.task.entry.source.has_leases() {
            return;
        }
        let is_finished = |upkeep: &mut Upkeep, now| upkeep.is_finished(now).then_some(Ok(()));
        let result =
            self.task.run_until(TaskRole::Caller, self.task.now().monotonic.saturating_add(timeout), is_finished).await;
        if result.is_err() && self.task.entry.with(|state| state.upkeep.has_unrevoked()) {
            self.task.warn_not_revoked(&format!("OpenBao didn't confirm the revocation within {timeout:?}"));
        }
    }

    /// Like [`Task::run_until`], but also fails once this handle is closed.
    async fn run_until<T>(
        &self,
        role: TaskRole,
        deadline: Duration,
        mut result: impl FnMut(&mut Upkeep, Now) -> Option<Result<T>>,
    ) -> Result<T> {
        // Wake the background task if a job is due. Its timer may not have counted a pause of the system.
        let now = self.task.now();
        self.task.entry.with(|state| state.upkeep.has_changed |= state.has_runner && state.upkeep.has_work(now));

        let result = |upkeep: &mut Upkeep, now| self.error_if_closed(upkeep).or_else(|| result(upkeep, now));
        self.task.run_until(role, deadline, result).await
    }

    fn error_if_closed<T>(&self, upkeep: &Upkeep) -> Option<Result<T>> {
        self.is_closed.load(Ordering::Acquire).then(|| Err(upkeep.client_closed_error()))
    }

    /// Returns the background task that keeps the credential valid. The host spawns it for each new handle, without
    /// letting it keep the process alive.
    ///
    /// The task exits immediately if another task is running for the same credential. Otherwise it runs until the last
    /// handle or the client is closed.
    pub fn upkeep(&self) -> impl Future<Output = ()> + use<H> {
        let Task { client, entry } = &self.task;
        // Other handles depend on this task, so use the configured deadline instead of this caller's.
        Task { client: client.timeout(client.settings.deadline()), entry: entry.clone() }.into_background()
    }
}

impl<H> Kept<H> {
    /// Marks this handle as closed. If it was the credential's last handle, also closes the upkeep and returns `true`.
    fn release(&self) -> bool {
        let Task { client, entry } = &self.task;
        let is_last =
            !self.is_closed.swap(true, Ordering::AcqRel) && client.shared.with(|session| session.kept.release(entry));
        if is_last {
            entry.with(|state| state.upkeep.close());
        }
        is_last
    }
}

impl<H> Drop for Kept<H> {
    fn drop(&mut self) {
        self.release();
    }
}

impl<H> fmt::Debug for Kept<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Kept({})", self.task.entry.source.uri())
    }
}

/// Runs the jobs that keep one credential valid (fetch, renew and revoke), or waits while another task runs them.
struct Task<H> {
    client: Client<H>,
    entry: Arc<Entry>,
}

/// Who drives a [`Task`]. This decides whether the task may run jobs, and for how long.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TaskRole {
    /// The background task, which normally runs all jobs.
    Runner,
    /// An application call. It runs jobs only if there is no background task, because cancelling the call in the middle
    /// of a job can leave an orphaned lease.
    Caller,
    /// A call of [`Kept::catch_up`]. It is like `Caller`, but it can return the current value if a renewal is slow. So
    /// a renewal gets at most [`CATCH_UP_LIMIT`].
    CatchUp,
}

impl<H: Host + Clone> Task<H> {
    fn now(&self) -> Now {
        self.client.host.now()
    }

    fn deadline(&self) -> Duration {
        self.now().monotonic.saturating_add(self.client.timeout)
    }

    /// Runs or waits for the jobs of the [`Upkeep`] state machine, until `result` returns `Some` or `deadline` passes.
    async fn run_until<T>(
        &self,
        role: TaskRole,
        deadline: Duration,
        mut result: impl FnMut(&mut Upkeep, Now) -> Option<Result<T>>,
    ) -> Result<T> {
        loop {
            let changed = self.listen();
            let now = self.now();
            let limits = JobLimits {
                deadline: deadline.min(now.monotonic.saturating_add(self.client.timeout)),
                while_valid: if role == TaskRole::CatchUp { CATCH_UP_LIMIT } else { Duration::MAX },
                is_background: role == TaskRole::Runner,
            };
            let step = self.entry.with(|state| match result(&mut state.upkeep, now) {
                Some(result) => Err(result),
                None if now.monotonic >= deadline => Err(Err(state.upkeep.wait_timeout_error())),
                None if role != TaskRole::Runner && state.has_runner => Ok(Step::WaitUntil(deadline)),
                None => Ok(state.upkeep.next_step(now, limits)),
            });
            match step {
                Err(result) => return result,
                Ok(Step::Run { job, number, deadline }) => {
                    let _abandon_if_cancelled = OnDrop(|| self.entry.with(|state| state.upkeep.abandon(number)));
                    let initiator = if limits.is_background { Initiator::Background } else { Initiator::Operation };
                    // Boxed, so that a job's large future doesn't enlarge the many tasks that only wait.
                    let job = Box::pin(self.run_job(job, number, deadline, initiator));
                    if limits.is_background {
                        race(job, self.supervise(number)).await;
                    } else {
                        job.await;
                    }
                }
                Ok(Step::WaitUntil(time)) => {
                    self.wait_for_change(changed, time.min(deadline).saturating_sub(now.monotonic)).await;
                }
            }
        }
    }

    /// Listens for the next change of the state, if the host can wake this task for it.
    fn listen(&self) -> Option<EventListener> {
        self.client.host.wakes_across_tasks().then(|| self.entry.listen())
    }

    /// Waits until the state may have changed, for at most `limit`.
    async fn wait_for_change(&self, changed: Option<EventListener>, limit: Duration) {
        let host = &self.client.host;
        match changed {
            Some(changed) => within(host, limit.min(MAX_SLEEP), changed).await.unwrap_or_default(),
            None => host.sleep(limit.min(SIGNAL_POLL_INTERVAL)).await,
        }
    }
}

/// A guard that calls its closure when it is dropped.
struct OnDrop<F: FnMut()>(F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}
