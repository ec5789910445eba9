//! The client, and its operations as short functions.
//!
//! Every operation goes the same way: the text becomes a [`crate::SecretUri`], the tenant guard admits it, a slot under
//! the concurrency limit is taken, and one deadline holds for all calls that follow. [`backend`] decides whether they go
//! to OpenBao or to a Secrets API.
//!
//! | type | what it is |
//! |---|---|
//! | [`Call`] | a call of an end point: the request, and how its answer is parsed |
//! | `RequestSpec` | that request, without node and token |
//! | [`CallRun`] | a call on its way: log-in, tries and answer |
//! | `RetriedRequest` | the tries of its request, at one node after the other |
//! | [`Request`](crate::http::Request) | one try, as the host sends it |

mod backend;
mod cached;
mod change;
mod confirm;
mod kv2;
mod leader;
mod list;
mod manage;
mod metadata;
mod mount;
mod patch;
mod read;
mod rotation;
mod search;
mod secrets;
mod secrets_api;
mod send;
pub(crate) mod sys;
mod transfer;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use crate::call::auth::{Renewal, TokenInfo};
use crate::call::kv2::Address;
use crate::call::{self, Answer, Call, RequestSpec};
use crate::config::{DAY, Settings};
use crate::drive::{SharedSession, drive};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::request_loop::{CallRun, CallSummary};
use crate::session::Session;
use crate::session::cache::ReadId;
use crate::session::nodes::NodeId;
use crate::session::semaphore::{Semaphore, Slot};

pub use change::{Change, Created};
pub use list::{Pages, Scan};
pub use read::ReadOptions;
pub use rotation::{Apply, ApplyError, Generator, Rotated, Rotation};
pub use search::Search;
pub use transfer::{Copied, CopyOptions};
pub use watch::{Watch, Watched};

/// How long an operation waits before it repeats a request.
const PAUSE: Duration = Duration::from_millis(100);

/// A client of one OpenBao cluster, which leaves input and output to a [`Host`].
///
/// The faces of baokit wrap it; a program imports one of them.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// client.write("openbao+kv2://secret/app#token", "value").await?;
/// assert_eq!(client.read("openbao+kv2://secret/app#token").await?.expose_str()?, "value");
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
pub struct Client<H> {
    host: H,
    shared: Arc<SharedSession>,
    settings: Arc<Settings>,
    slots: Arc<Semaphore>,
    /// The slots that searches may take. They take long, and must leave some to other operations.
    searches: Arc<Semaphore>,
    /// How long an operation may take.
    timeout: Duration,
}

impl<H: Host> Client<H> {
    /// Creates a client with these settings. It sends nothing until an operation is called.
    #[must_use]
    pub fn new(host: H, mut settings: Settings) -> Self {
        let credential = settings.take_credential();
        Self {
            host,
            shared: Arc::new(SharedSession::new(Session::new(&settings, credential))),
            slots: Arc::new(Semaphore::new(settings.max_concurrent())),
            searches: Arc::new(Semaphore::new((settings.max_concurrent() / 4).max(1))),
            timeout: settings.deadline(),
            settings: Arc::new(settings),
        }
    }

    /// The settings that the client was made with.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// assert_eq!(client.settings().deadline().as_secs(), 30);
    /// assert!(client.settings().credential().is_none(), "the client holds the only copy");
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// The host that does the client's input and output.
    #[must_use]
    pub fn host(&self) -> &H {
        &self.host
    }

    /// Leaves the names of secrets out of the [notices](crate::Notice) of this client from now on, for a log that others may
    /// read. The checks of the Secrets API call it.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.hide_names();
    /// client.rotate("openbao+kv2://secret/app#token", "first").await?; // warns that it has created "a secret"
    /// # Ok(())
    /// # });
    /// ```
    pub fn hide_names(&self) {
        self.shared.hide_names();
    }

    /// Closes the client and wipes its token and credential. Later operations of all its clones fail with
    /// [`ClientClosed`](crate::Code::ClientClosed).
    ///
    /// Nothing more is sent for those under way: one whose answer arrives still gets it, the others
    /// end with `ClientClosed`, or with [`Indeterminate`](crate::Code::Indeterminate) where a change
    /// may have been carried out.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.close();
    /// let error = client.read("openbao+kv2://secret/app/api").await.unwrap_err();
    /// assert_eq!(error.code(), baokit::Code::ClientClosed);
    /// # Ok(())
    /// # });
    /// ```
    pub fn close(&self) {
        self.shared.close();
        self.shared.with(|session| std::mem::take(&mut session.queues)).open();
        self.slots.open();
        self.searches.open();
    }

    /// Reads what OpenBao knows about the client's own token. A token with limited uses loses one.
    ///
    /// End point: `GET auth/token/lookup-self`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let token = client.lookup_self().await?;
    /// println!("{:?}, for {} s", token.policies(), token.ttl()); // 0 s: without an end
    /// assert_eq!(token.policies(), ["root"]);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied) where the token lacks the default policy.
    pub async fn lookup_self(&self) -> Result<TokenInfo> {
        let call = self.about_token(call::auth::lookup_self());
        self.begin().run(call).await
    }

    /// Renews the client's token by this many seconds, or by its own period. The client also does this by itself before
    /// the token expires.
    ///
    /// End point: `POST auth/token/renew-self`. The increment is the new rest of the lease: a small
    /// one shortens it.
    ///
    /// ```
    /// # use baokit_core_testing::{answering, run};
    /// # run(async {
    /// # let client = answering(r#"{"auth":{"client_token":"hvs.x","lease_duration":1800,"renewable":true}}"#);
    /// assert_eq!(client.renew_self(Some(1800)).await?.lease_duration(), 1800); // seconds
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) where the token can't be renewed.
    pub async fn renew_self(&self, increment: Option<u64>) -> Result<Renewal> {
        let sent = self.host.now().monotonic;
        let call = self.about_token(call::auth::renew_self(increment)?);
        let operation = self.begin();
        let (answer, run) = operation.answer(&call.spec).await?;
        let (renewal, run) = operation.name_node_on_error(call.parse(answer), run)?;
        if let Some(generation) = run.generation {
            self.shared.with(|session| session.tokens.renewed_by_caller(generation, renewal.clone(), sent));
        }
        Ok(renewal)
    }

    /// Revokes the client's token, if it has one, and closes the client like [`Client::close`].
    ///
    /// End point: `POST auth/token/revoke-self`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.revoke_self().await?;
    /// assert!(client.lookup_self().await.is_err());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Network errors, and [`RequestRejected`](crate::Code::RequestRejected) for a batch token. The client is closed
    /// anyway, and the token stays valid until it expires.
    pub async fn revoke_self(&self) -> Result<()> {
        self.revoke_and_close(call::auth::revoke_self()).await
    }

    async fn revoke_and_close(&self, call: Call<()>) -> Result<()> {
        let revocation = async {
            // From here on the client does not log in again: nobody would revoke that token.
            let Some(token) = self.shared.with(|session| session.tokens.retire()) else { return Ok(()) };
            let call = self.about_token(call).with_token(token);
            match self.begin().run(call).await {
                // The token is revoked already, perhaps by an earlier try whose answer was lost.
                Err(error) if error.code() == Code::AuthenticationFailed => Ok(()),
                result => result,
            }
        };
        let result = revocation.await;
        self.close();
        result
    }

    /// Closes the client like [`Client::close`], and first revokes the token if the client obtained it by a log-in. A
    /// token that was given stays valid, since it may have other users. So does a batch token, which can't be revoked.
    ///
    /// End point: `POST auth/token/revoke-self`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.log_out().await?;
    /// assert!(client.lookup_self().await.is_err()); // the client is closed
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Network errors. The client is closed anyway.
    pub async fn log_out(&self) -> Result<()> {
        if self.shared.with(|session| session.tokens.logs_in()) {
            return self.revoke_and_close(call::auth::log_out()).await;
        }
        self.close();
        Ok(())
    }

    /// A call about the client's own token, in the namespace where that was issued.
    fn about_token<T>(&self, call: Call<T>) -> Call<T> {
        self.shared.with(|session| session.tokens.in_login_namespace(call))
    }

    /// The same client without one of its rules; see [`Rule`](crate::Rule).
    #[cfg(feature = "broken-rules")]
    #[must_use]
    pub fn without(self, rule: crate::Rule) -> Self {
        self.shared.with(|session| session.rules = crate::rules::Rules::without(rule));
        self
    }

    /// Starts an operation: sets the deadline, and queues for a slot under the concurrency limit.
    fn begin(&self) -> Operation<'_, H> {
        self.begin_by(self.host.now().monotonic.saturating_add(self.timeout))
    }

    /// The same, for an operation that must end at this deadline.
    fn begin_by(&self, deadline: Duration) -> Operation<'_, H> {
        let slot = self.queue(&self.slots);
        Operation { client: self, node: None, shared_read: ReadId::default(), deadline, slot }
    }

    /// A slot, or a place in the queue for one. None on Workers: a request whose caller hangs up is neither continued nor
    /// dropped there, and would keep its slot for good.
    fn queue(&self, slots: &Arc<Semaphore>) -> Option<Slot> {
        self.host.wakes_across_tasks().then(|| slots.queue())
    }

    /// Waits for the turn of a slot until the deadline.
    async fn take(&self, slot: Option<&Slot>, deadline: Duration) -> Result<()> {
        let Some(slot) = slot else { return Ok(()) };
        if slot.take(&self.host, deadline).await {
            return Ok(());
        }
        let reason = "this many operations were already running";
        Err(Error::new(Code::DeadlineExceeded).about("VAULT_MAX_CONCURRENT_OPERATIONS").because(reason))
    }

    /// Starts an operation without a slot: a node's health is asked for above all when every other operation waits.
    fn begin_aside(&self) -> Operation<'_, H> {
        let deadline = self.host.now().monotonic.saturating_add(self.timeout);
        Operation { client: self, node: None, shared_read: ReadId::default(), deadline, slot: None }
    }
}

impl<H: Host + Clone> Client<H> {
    /// The same client with another deadline for its operations: log-ins, waits and retries included. It shares
    /// everything else, and the settings stay as they are. A day is the longest.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.write("openbao+kv2://secret/app#token", "value").await?;
    /// use std::time::Duration;
    ///
    /// let token = client.timeout(Duration::from_secs(2)).read("openbao+kv2://secret/app#token").await?;
    /// assert_eq!(token.expose_str()?, "value");
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn timeout(&self, timeout: Duration) -> Self {
        Self {
            host: self.host.clone(),
            shared: self.shared.clone(),
            settings: self.settings.clone(),
            slots: self.slots.clone(),
            searches: self.searches.clone(),
            timeout: timeout.min(DAY),
        }
    }
}

/// A change under way. When it is over, however it ended and if its caller dropped it, the cache holds nothing that was
/// read before it.
struct Changes<'a> {
    shared: &'a SharedSession,
    /// The secret that is changed; none where it may be any.
    key: Option<String>,
}

impl Drop for Changes<'_> {
    fn drop(&mut self) {
        self.shared.with(|session| match &self.key {
            Some(key) => session.changed(key),
            None => session.cache.clear(),
        });
    }
}

/// One operation under way: its calls share a deadline and a slot.
struct Operation<'a, H> {
    client: &'a Client<H>,
    /// The node that its calls go to; any node if none is named.
    node: Option<NodeId>,
    /// For whom it reads, where it reads for others too.
    shared_read: ReadId,
    deadline: Duration,
    slot: Option<Slot>,
}

impl<H: Host> Operation<'_, H> {
    /// Waits until the operation has its slot. Its first request does that too; what looks at the session before, so that
    /// it can judge the answer, waits first.
    async fn enter(&self) -> Result<()> {
        self.client.take(self.slot.as_ref(), self.deadline).await
    }

    async fn run<T>(&self, call: Call<T>) -> Result<T> {
        let (answer, run) = self.answer(&call.spec).await?;
        call.parse(answer).map_err(|error| self.with_node(&run, error))
    }

    /// Sends a request that isn't tracked per secret. A change clears the cache; a stale read is repeated at the leader.
    async fn answer(&self, spec: &Arc<RequestSpec>) -> Result<(Answer, CallSummary)> {
        // Whoever takes a mount away changes secrets too. Tokens come and go without that.
        let _changes = (!spec.method.is_read() && !spec.path().starts_with("auth/token/"))
            .then(|| Changes { shared: &self.client.shared, key: None });
        let answered = match self.send_spec(spec.clone()).await {
            // Every node that was asked lags behind. The leader doesn't.
            Err(error) if error.code() == Code::StaleRead && self.node.is_none() && spec.is_read() => {
                // Boxed so that this rare path doesn't enlarge the future of every call.
                Box::pin(self.read_at_leader(spec)).await
            }
            answered => answered,
        };
        if !spec.method.is_read() && spec.path().starts_with("sys/") {
            // Whoever changes mounts has to ask about them again.
            self.session(|session| session.mounts.clear());
        }
        answered
    }

    /// Sends a call and reads its answer.
    async fn send<T>(&self, call: &Call<T>) -> Result<(T, CallSummary)> {
        let (answer, run) = self.send_to(call.spec.clone(), self.node, self.deadline, false).await?;
        self.name_node_on_error(call.parse(answer), run)
    }

    /// Sends a request and returns the unparsed response.
    async fn send_spec(&self, spec: Arc<RequestSpec>) -> Result<(Answer, CallSummary)> {
        self.send_to(spec, self.node, self.deadline, false).await
    }

    /// Sends a request to this node, or any, until the deadline. `in_doubt` says whether an earlier try of it may have been
    /// carried out without an answer.
    async fn send_to(
        &self,
        spec: Arc<RequestSpec>,
        node: Option<NodeId>,
        deadline: Duration,
        in_doubt: bool,
    ) -> Result<(Answer, CallSummary)> {
        self.enter().await?;
        let Client { host, shared, .. } = self.client;
        self.client.check_backend(&spec)?;
        let mut seed = [0; 8];
        host.random(&mut seed);
        let mut run = CallRun::new(spec, node, deadline, u64::from_ne_bytes(seed));
        run.request.in_doubt = in_doubt;
        let answer = drive(host, shared, &mut run).await?;
        Ok((answer, run.summary()))
    }

    /// Waits before the next attempt. Returns `false` if no time is left for one.
    async fn pause(&self) -> bool {
        self.pause_for(PAUSE).await
    }

    async fn pause_for(&self, duration: Duration) -> bool {
        loop {
            let now = self.client.host.now().monotonic;
            // These attempts count against the retry budget like all others.
            let taken = self.session(|session| session.retry_budget.take(now));
            let wait = taken.err().unwrap_or(duration);
            if now.saturating_add(wait) >= self.deadline {
                return false;
            }
            self.client.host.sleep(wait).await;
            if taken.is_ok() {
                return true;
            }
        }
    }

    /// Whatever changes a secret holds this until it is done.
    fn changes(&self, at: Address<'_>) -> Changes<'_> {
        Changes { shared: &self.client.shared, key: Some(at.key()) }
    }

    fn session<T>(&self, look: impl FnOnce(&mut Session) -> T) -> T {
        self.client.shared.with(look)
    }

    /// Adds node and number of tries to an error that was found after the call.
    fn with_node(&self, run: &CallSummary, error: Error) -> Error {
        self.session(|session| {
            let error = if run.generation.is_some() { session.tokens.explain(error) } else { error };
            session.nodes.name_in(error, run.node, run.tries)
        })
    }

    /// Returns what was read of an answer beside the run of its call; an error gets the node.
    fn name_node_on_error<T>(&self, result: Result<T>, run: CallSummary) -> Result<(T, CallSummary)> {
        match result {
            Ok(value) => Ok((value, run)),
            Err(error) => Err(self.with_node(&run, error)),
        }
    }
}
