//! Reads that are not older than what the client has seen.
//!
//! An everyday read is one request. If its answer is older than what the client has seen of the secret
//! ([`crate::session::last_seen`]), a leader read confirms what is there: no stale node can answer one.

use std::borrow::Cow;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use super::Operation;
use crate::call::kv2::{self, Address, ReadAnswer, VersionState};
use crate::call::metadata::{self, Metadata};
use crate::call::{Answer, Call, Needs, RequestSpec, wrapping};
use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice};
use crate::request_loop::CallSummary;
use crate::rules::Rule;
use crate::secret::Secret;
use crate::session::last_seen::{LastSeen, Observation};
use crate::session::nodes::NodeId;

/// How long OpenBao keeps a wrapped answer, in seconds. It is unwrapped at once.
const WRAP_SECONDS: u64 = 60;

/// How long to wait after a round in which no node gave a leader read.
const PAUSE: Duration = Duration::from_millis(100);

/// After how many rounds a secret that is missing behind one address is taken to be missing.
const ROUNDS: u32 = 10;

/// After how many rounds nodes that answer, and can't store anything, are taken to be standbys without a way to the leader.
const STANDBY_ROUNDS: u32 = 30;

/// How often a wrapped read is sent again behind one address, before a plain answer counts as the leader's.
const WRAPS_AGAIN: u32 = 5;

/// How long a node of several may take to show that it leads, in the first round; longer in later ones.
const PROBE_LIMIT: Duration = Duration::from_secs(1);

/// How long the leader may take over a read.
const LEADER_LIMIT: Duration = Duration::from_secs(5);

/// Requirements for a read. By default, the answer must not be older than what this client has already seen.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::ReadOptions;
///
/// // What another process wrote as version 7 must be there, or a later one.
/// let options = ReadOptions::new().min_version(7);
///
/// // As it is now, whatever that costs.
/// let options = ReadOptions::new().strong();
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    pub(super) min_version: u64,
    pub(super) strong: bool,
    /// If no leader can be had, a standby may answer that has everything this client has seen and written.
    pub(super) or_caught_up: bool,
    pub(super) cached: super::cached::Demands,
}

impl ReadOptions {
    /// The default requirements.
    #[must_use]
    pub const fn new() -> Self {
        Self { min_version: 0, strong: false, or_caught_up: false, cached: super::cached::Demands::NONE }
    }

    /// Requires that the newest version is at least this one, so that a process sees what another one wrote. 0, the
    /// default, requires nothing, and a pinned version ignores it. If no node has that version, the read fails with
    /// [`Code::StaleRead`].
    #[must_use]
    pub const fn min_version(mut self, version: u64) -> Self {
        self.min_version = version;
        self
    }

    /// Requires the leader's current state. This takes two requests and a write to the cluster's log, about 70 ms; an
    /// everyday read takes one request and about 1 ms.
    ///
    /// End points: that of the read, wrapped (`X-Vault-Wrap-TTL`), and `POST sys/wrapping/unwrap`; where there is
    /// nothing to wrap, `POST sys/wrapping/wrap` shows which node leads. The default policy allows both.
    #[must_use]
    pub const fn strong(mut self) -> Self {
        self.strong = true;
        self
    }
}

impl<H: Host> Operation<'_, H> {
    /// Reads a version of a secret, the newest where none is named.
    pub(super) async fn read_version(
        &self,
        at: Address<'_>,
        pin: Option<u64>,
        options: ReadOptions,
    ) -> Result<(VersionState, CallSummary)> {
        let (shown, run) = self.read_and_update_cache(at, pin, kv2::read_call(at, pin), options).await?;
        Ok((shown.version_state(), run))
    }

    /// Reads the metadata of a secret; none where there is no such secret.
    pub(super) async fn metadata(
        &self,
        at: Address<'_>,
        options: ReadOptions,
    ) -> Result<(Option<Box<Metadata>>, CallSummary)> {
        let (shown, run) = self.read_and_update_cache(at, None, metadata::read(at), options).await?;
        Ok((if let ReadAnswer::Metadata(metadata) = shown { metadata } else { None }, run))
    }

    /// Reads the metadata of a secret that must be there.
    pub(super) async fn require_metadata(&self, at: Address<'_>, options: ReadOptions) -> Result<Box<Metadata>> {
        let (metadata, run) = self.metadata(at, options).await?;
        metadata.ok_or_else(|| {
            let error = Error::new(Code::SecretNotFound).about(at.metadata_path());
            self.with_node(&run, at.hint().into_iter().fold(error, Error::because))
        })
    }

    /// Reads what this call asks for, no older than what the client has seen of the secret.
    pub(super) async fn read_and_update_cache(
        &self,
        at: Address<'_>,
        pin: Option<u64>,
        call: Call<ReadAnswer>,
        options: ReadOptions,
    ) -> Result<(ReadAnswer, CallSummary)> {
        self.enter().await?;
        let result = self.read_not_older(at, pin, &call, options).await;
        self.update_cache(at, pin, &call.spec, &result);
        result
    }

    /// Removes from the cache what a read has shown to be gone, old or forbidden.
    fn update_cache(
        &self,
        at: Address<'_>,
        pin: Option<u64>,
        spec: &RequestSpec,
        result: &Result<(ReadAnswer, CallSummary)>,
    ) {
        // Most reads show data, which removes nothing.
        if matches!(result, Ok((ReadAnswer::Version(VersionState::Data(_)), _))) {
            return;
        }
        let key = at.key();
        self.session(|session| match result {
            Ok((ReadAnswer::Version(_), _)) => session.cache.gone(&key, pin, &self.shared_read),
            Ok((shown, _)) => session.cache.shown(&key, shown.versions(), &self.shared_read),
            // Rights on the metadata, or on the names of the keys, are other ones.
            Err(error) if error.code() == Code::PermissionDenied && spec.path() == at.data_path() => {
                session.cache.purge(&key, &self.shared_read);
            }
            Err(error) if error.code() == Code::MountNotFound => session.cache.gone(&key, None, &self.shared_read),
            // All were read with the token that is refused now.
            Err(error) if error.code() == Code::AuthenticationFailed => session.cache.clear(),
            Err(_) => {}
        });
    }

    /// An everyday read; if its answer is older than what the client has seen, a leader read.
    async fn read_not_older(
        &self,
        at: Address<'_>,
        pin: Option<u64>,
        call: &Call<ReadAnswer>,
        options: ReadOptions,
    ) -> Result<(ReadAnswer, CallSummary)> {
        let (key, may_be_another_mounts) = (&at.key(), at.is_ambiguous());
        if may_be_another_mounts {
            self.require_kv2(at).await?;
        }
        let (known, seen_revision) = self.session(|session| session.last_seen(key));
        // The node whose answer was too old, and that answer.
        let mut doubted = None;
        if !options.strong {
            match self.send(call).await {
                Ok((value, run)) => {
                    let seen = value.observation();
                    if self.is_new_enough(&known, &seen, pin, options) {
                        self.session(|session| {
                            session.note(key, &seen, seen_revision, &self.shared_read);
                            if seen.version > 0 && !may_be_another_mounts {
                                session.mounts.saw_kv2(at.parts().0);
                            }
                        });
                        return Ok((value, run));
                    }
                    doubted = self.suspect(&run).map(|node| (node, seen));
                }
                Err(error) if error.code() == Code::StaleRead => {}
                Err(error) => return Err(self.with_mount(at, error).await),
            }
        }
        let mut rounds = 0;
        let (seen_revision, answer, run) = loop {
            let seen_revision = self.session(|session| session.seen.revision());
            if let Some((answer, run)) = self.try_read_at_leader(&call.spec, &mut rounds).await? {
                break (seen_revision, answer, run);
            }
            if (!options.strong || options.or_caught_up)
                && let Some(read) = self.read_at_standby(key, pin, call, options).await?
            {
                return Ok(read);
            }
        };
        let (value, run) = match self.name_node_on_error(call.parse(answer), run) {
            Ok(read) => read,
            Err(error) => return Err(self.with_mount(at, error).await),
        };
        let seen = value.observation();
        let fell = self.session(|session| session.confirm(key, &seen, pin, seen_revision, &self.shared_read));
        self.report_regression(key, fell, seen.version);
        if let Some((node, before)) = doubted
            && before == seen
        {
            self.session(|session| session.nodes.trust(node));
        }
        if pin.is_none() && seen.version < options.min_version {
            let reason = format!("the newest version is {}, and {} was requested", seen.version, options.min_version);
            return Err(self.with_node(&run, stale(key, reason)));
        }
        Ok((value, run))
    }

    /// Reads at a standby, since no leader can be had. None if the answer is older than what the client has seen or
    /// demands.
    async fn read_at_standby(
        &self,
        key: &str,
        pin: Option<u64>,
        call: &Call<ReadAnswer>,
        options: ReadOptions,
    ) -> Result<Option<(ReadAnswer, CallSummary)>> {
        let (known, seen_revision) = self.session(|session| session.last_seen(key));
        let (value, run) = match self.send(call).await {
            Err(error) if error.code() == Code::StaleRead => return Ok(None),
            result => result?,
        };
        let seen = value.observation();
        if !self.is_new_enough(&known, &seen, pin, options) {
            return Ok(None);
        }
        self.session(|session| session.note(key, &seen, seen_revision, &self.shared_read));
        Ok(Some((value, run)))
    }

    /// Whether an answer is new enough for the client and for its caller.
    fn is_new_enough(&self, known: &LastSeen, seen: &Observation, pin: Option<u64>, options: ReadOptions) -> bool {
        let is_judged = self.session(|session| session.rules.is_active(Rule::FloorIsJudged));
        (pin.is_some() || seen.version >= options.min_version) && (!is_judged || known.admits(seen, pin))
    }

    /// Tells the operator if a secret is at a lower version than before.
    pub(super) fn report_regression(&self, key: &str, fell: Option<u64>, found: u64) {
        if let Some(seen) = fell.filter(|seen| *seen > found) {
            let secret = self.client.shared.name(key);
            self.client.host.notice(&Notice::VersionRegressed { secret, seen, found });
        }
    }

    /// Avoids the node that answered from now on. Returns it if it was not avoided before.
    pub(super) fn suspect(&self, run: &CallSummary) -> Option<NodeId> {
        run.node.filter(|node| self.session(|session| session.nodes.suspect(*node)))
    }

    /// Reads at the leader. If only standbys answer, it asks again until the deadline.
    pub(super) async fn read_at_leader(&self, spec: &Arc<RequestSpec>) -> Result<(Answer, CallSummary)> {
        let mut rounds = 0;
        loop {
            if let Some(read) = self.try_read_at_leader(spec, &mut rounds).await? {
                return Ok(read);
            }
        }
    }

    /// Reads what no stale node can show: it asks for a wrapped answer, which takes a write to the cluster's log, and
    /// unwraps it. A standby passes such a request on to the leader; a deposed leader can't write.
    ///
    /// None if only standbys answer that can't pass it on, as those before OpenBao 2.6.2.
    async fn try_read_at_leader(
        &self,
        spec: &Arc<RequestSpec>,
        rounds: &mut u32,
    ) -> Result<Option<(Answer, CallSummary)>> {
        if !self.session(|session| session.rules.is_active(Rule::StrongReadsAreStrong)) {
            return self.send_spec(spec.clone()).await.map(Some);
        }
        let wrapped = Arc::new(spec.wrapped(WRAP_SECONDS));
        // No node gives out a wrapping token for such a path: OpenBao's leases take it for one that climbs.
        let is_wrapped = !spec.path().contains("..");
        let mut last = no_leader_read(spec);
        let (may_repeat, mut repeats) = (is_wrapped && self.client.settings().nodes().len() == 1, 0);
        loop {
            let read = if is_wrapped { Some(self.send_spec(wrapped.clone()).await) } else { None };
            let (answer, run) = match read {
                Some(Ok((answer, run))) if !answer.is_not_found() => (answer, run),
                Some(Err(error)) if error.code() != Code::ServerError => return Err(leader_read_failed(spec, error)),
                // There is nothing to wrap, so this took no leader; or nobody could wrap it.
                _ => match self.read_where_writes_work(spec, rounds, &mut last).await? {
                    // A load balancer may have sent the read to another node than the one that could write, such as a
                    // deposed leader. Once any node has shown something to wrap, a wrapped read can settle it.
                    Probed::Read((answer, _))
                        if may_repeat && repeats < WRAPS_AGAIN && (repeats > 0 || !answer.is_not_found()) =>
                    {
                        repeats += 1;
                        continue;
                    }
                    Probed::Read(read) => return Ok(Some(read)),
                    Probed::StandbysOnly => return Ok(None),
                    // The next wrapped read waits for a leader, together with all other requests that need one.
                    Probed::NoLeader => continue,
                },
            };
            if answer.is_deleted_version() {
                // A version that is deleted should have come wrapped as well.
                return Err(self.with_node(&run, unwrapped(spec)));
            }
            if !answer.is_success() {
                return Ok(Some((answer, run)));
            }
            let Ok(token) = wrapping::token_of(&wrapped, &answer) else {
                return Err(self.with_node(&run, unwrapped(spec)));
            };
            // The token is spent where this fails, or as good as lost: another is asked for.
            match self.send_spec(wrapping::unwrap(&token)?.spec).await {
                Ok((answer, run)) if answer.is_unwrapped() => {
                    return Ok(Some((answer, run)));
                }
                Ok((_, run)) => last = self.with_node(&run, no_leader_read(spec)),
                Err(error) if error.code() == Code::ClientClosed => return Err(error),
                Err(error) => last = leader_read_failed(spec, error),
            }
            if !self.pause().await {
                return Err(last);
            }
        }
    }

    /// Reads at the leader itself if there is nothing to wrap. It asks each node to store something: the one that can leads
    /// at that moment, so that its next answer is not stale.
    ///
    /// `last` says why the read has failed so far. Behind one address there may be several nodes, so new connections are
    /// tried; if the host can't close one, what is missing for a second is taken to be missing.
    async fn read_where_writes_work(
        &self,
        spec: &Arc<RequestSpec>,
        rounds: &mut u32,
        last: &mut Error,
    ) -> Result<Probed> {
        loop {
            *rounds += 1;
            let nodes = self.session(|session| session.nodes.in_order());
            let (count, mut refusals, mut silent, mut wait) = (nodes.len(), 0, 0, PAUSE);
            // A node that hangs must not use up the time of the others.
            let limit = if count > 1 { PROBE_LIMIT * *rounds } else { LEADER_LIMIT }.min(LEADER_LIMIT);
            for node in nodes {
                let probe = wrapping::probe(WRAP_SECONDS)?.spec;
                let read = match self.send_to(probe, Some(node), self.within(limit), false).await {
                    Ok((answer, _)) if answer.is_success() => {
                        self.session(|session| {
                            session.nodes.acknowledged(node);
                            session.served(Needs::Leader);
                        });
                        self.send_to(spec.clone(), Some(node), self.within(LEADER_LIMIT), false).await
                    }
                    Ok((answer, run)) => {
                        let code = answer.into_error(spec).code();
                        let reason = format!(
                            "the leader can't be determined: sys/wrapping/wrap, which the default policy allows, was \
                             refused ({code})"
                        );
                        *last = self.with_node(&run, stale(spec.path(), reason));
                        refusals += 1;
                        continue;
                    }
                    Err(error) => Err(error),
                };
                match read {
                    Err(error) if error.code() == Code::ClientClosed => return Err(error),
                    Err(error) => {
                        if error.code() != Code::ServerError {
                            // Nobody serves there, or not yet.
                            silent += 1;
                            wait = wait.max(error.retry_after().unwrap_or(PAUSE * (*rounds).min(5)));
                        }
                        *last = leader_read_failed(spec, error);
                    }
                    // Behind one address, another node may be there than the one that could write.
                    Ok((_, run)) if count == 1 && run.tries > 1 => *last = no_leader_read(spec),
                    read => return read.map(Probed::Read),
                }
            }
            if refusals == count || !self.pause_for(wait).await {
                return Err(last.clone());
            }
            if silent == 0 && *rounds >= STANDBY_ROUNDS {
                return Ok(Probed::StandbysOnly);
            }
            if count == 1 && self.client.host.closes_connections() {
                // Whatever it says: another node may be behind the next connection.
                let _ = self.send_to(wrapping::closing().spec, None, self.deadline, false).await;
            } else if count == 1 && *rounds >= ROUNDS {
                let read = self.send_spec(spec.clone()).await?;
                // Anything else is compared with what was seen before.
                return Ok(if read.0.is_not_found() { Probed::Read(read) } else { Probed::StandbysOnly });
            } else if silent == count {
                let (now, why) = (self.client.host.now().monotonic, (last.code(), None));
                self.session(|session| session.breaker.failed(Needs::Leader, now, count, why));
                return Ok(Probed::NoLeader);
            }
        }
    }

    /// The end of this time limit, or the deadline if that is earlier.
    fn within(&self, limit: Duration) -> Duration {
        self.client.host.now().monotonic.saturating_add(limit).min(self.deadline)
    }

    /// Waits a moment before the next try; false if no time is left for that.
    pub(super) async fn pause(&self) -> bool {
        self.pause_for(PAUSE).await
    }

    async fn pause_for(&self, moment: Duration) -> bool {
        loop {
            let now = self.client.host.now().monotonic;
            // These tries use up the retry budget as all others do.
            let taken = self.session(|session| session.retry_budget.take(now));
            let wait = taken.err().unwrap_or(moment);
            if now.saturating_add(wait) >= self.deadline {
                return false;
            }
            self.client.host.sleep(wait).await;
            if taken.is_ok() {
                return true;
            }
        }
    }
}

/// The data, or the reason why there is none. It has codes of its own for a version that the caller named.
pub(super) fn require_data(
    held: VersionState,
    at: Address<'_>,
    name: &dyn Display,
    pin: Option<u64>,
) -> Result<Secret> {
    let pinned = pin.is_some();
    let (code, reason) = match held {
        VersionState::Data(secret) if pin.is_none_or(|pin| pin == secret.version) => return Ok(secret),
        VersionState::Data(secret) => {
            (Code::MalformedAnswer, Some(format!("the server returned version {} instead", secret.version)))
        }
        VersionState::Nothing => match pin {
            Some(pin) => (Code::VersionNotFound, Some(format!("there is no version {pin}"))),
            None => (Code::SecretNotFound, at.hint()),
        },
        VersionState::Deleted { version, deletion_time, .. } => {
            let code = if pinned { Code::VersionDeleted } else { Code::SecretDeleted };
            (code, Some(format!("version {version} was deleted at {deletion_time}")))
        }
        VersionState::Destroyed { version, .. } => {
            let code = if pinned { Code::VersionDestroyed } else { Code::SecretDestroyed };
            (code, Some(format!("version {version} was destroyed")))
        }
    };
    let error = Error::new(code).about(name.to_string());
    Err(match reason {
        Some(reason) => error.because(reason),
        None => error,
    })
}

/// What a search for the leader came to.
enum Probed {
    Read((Answer, CallSummary)),
    /// No node leads, nor has a leader.
    NoLeader,
    /// Nodes answer, and none of them could store anything.
    StandbysOnly,
}

/// The error of a leader read that this one ended.
fn leader_read_failed(spec: &RequestSpec, error: Error) -> Error {
    match error.code() {
        code if code.is_retryable() || code == Code::Indeterminate => {
            let stale = stale(spec.path(), format!("the read from the leader failed ({code})"));
            match error.node() {
                Some(node) => stale.at(node, error.tries()),
                None => stale,
            }
        }
        _ => error,
    }
}

fn unwrapped(spec: &RequestSpec) -> Error {
    stale(spec.path(), "the answer isn't wrapped: check whether a proxy drops X-Vault-Wrap-TTL")
}

fn no_leader_read(spec: &RequestSpec) -> Error {
    stale(spec.path(), "the read from the leader failed")
}

fn stale(path: &str, reason: impl Into<Cow<'static, str>>) -> Error {
    Error::new(Code::StaleRead).about(path.to_owned()).because(reason)
}
