//! The checker: compares the client history with the cluster's authoritative log and reports invariant
//! violations.
//!
//! It doesn't trust the responses that clients received: only the log says what was committed, when, and by
//! which request. The tests have a history that violates each invariant.

mod fallbacks;
mod freshness;
mod reads;
mod rotations;
pub(crate) mod timeline;
mod transfers;
mod watches;
mod writes;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde_json::Value;

use crate::cluster::effect::Effect;
use crate::cluster::{Entry, Era};
use crate::history::{ClientId, Ending, History, Invariant, Kind, Operation, Sent, Violation};
use crate::network::SLACK;
use crate::world::World;
pub(crate) use rotations::external;
use timeline::Timeline;

/// For each invariant: whether core is expected to uphold it yet, its name and its description. Invariants are
/// disabled only here, so that a known violation doesn't mask the others. `--all` also checks the disabled ones.
///
/// `false-refusal` is reported only with `--all`, because a client can't confirm a denial if all other nodes are
/// suspect. A suspect node must not override a denial: a removed node keeps serving with policies that have since
/// been withdrawn.
const TABLE: &[(Invariant, bool, &str, &str)] = &[
    (Invariant::AcknowledgedWriteLost, true, "acknowledged-write-lost", "every acknowledged write was committed"),
    (Invariant::DuplicateVersion, true, "duplicate-version", "an operation creates at most one version"),
    (Invariant::StaleRead, true, "stale-read", "no read is older than a version its client has seen"),
    (Invariant::StaleAfterDelete, true, "stale-after-delete", "no read predates its client's own delete (2.7)"),
    (Invariant::BehindIndex, true, "behind-its-index", "no read is behind the index its client has seen (2.7)"),
    (Invariant::DestroyedRead, true, "destroyed-read", "no read returns a value that its client saw destroyed"),
    (Invariant::MissedChange, true, "missed-change", "while the leader responds, a read sees every earlier change"),
    (Invariant::NeedlessFallback, true, "needless-fallback", "while the leader responds, no standby serves a read"),
    (Invariant::StaleBase, true, "stale-base", "a key write keeps only what the secret held during the call"),
    (Invariant::UncommittedRead, true, "uncommitted-read", "reads return only committed values"),
    (Invariant::CrossPartitionRead, true, "cross-partition-read", "a cached value was fetched for the same partition"),
    (Invariant::FalseConflict, true, "false-conflict", "a conflict is always caused by another writer"),
    (Invariant::FailedButExecuted, true, "failed-but-executed", "a failed operation never takes effect"),
    (Invariant::DeletedTwice, true, "deleted-twice", "a delete of the latest version executes at most once"),
    (Invariant::LateDelete, true, "late-delete", "a delete doesn't execute after it was acknowledged"),
    (Invariant::FalseRefusal, false, "false-refusal", "a denial from one node is confirmed with another, if possible"),
    (Invariant::EarlyTlsFailure, true, "early-tls-failure", "a TLS failure is retried if the address verified before"),
    (
        Invariant::ConcurrentLogins,
        true,
        "concurrent-logins",
        "one call at a time logs in, with up to two open attempts",
    ),
    (Invariant::NeedlessLogin, true, "needless-login", "a client doesn't log in while its token is valid"),
    (Invariant::StepAfterDone, true, "step-after-done", "no state machine is stepped after it finishes"),
    (Invariant::LateEnd, true, "late-end", "an operation finishes by its deadline"),
    (Invariant::WaitPastDeadline, true, "wait-past-deadline", "no sleep extends past the deadline"),
    (Invariant::NoAgreement, true, "no-agreement", "after healing, every client reads the current state"),
    (Invariant::NeverSettles, true, "never-settles", "after healing, a repeated read takes one request"),
    (Invariant::MissedLeader, true, "missed-leader", "after healing, a probe reaches the leader in time (2.6)"),
    (Invariant::OverloadFailure, true, "overload-failure", "no read fails in a stall of up to 12 s, or a mass start"),
    (Invariant::AddedLoad, true, "added-load", "a slow server gets each request once, and a cluster recovers"),
    (Invariant::SlowRecovery, true, "slow-recovery", "a minute after a stall began, no queue is longer than 2 s"),
    (Invariant::RotatedTwice, true, "rotated-twice", "an operation ID creates one version, even if resumed"),
    (Invariant::IntentLast, true, "intent-last", "a rotation records its intent before writing the version"),
    (Invariant::RotationLost, true, "rotation-lost", "a rotation wrote the version that it reports"),
    (Invariant::FalseFinish, true, "false-finish", "a rotation recorded as finished wrote its version"),
    (Invariant::OtherValue, true, "other-value", "a rotation writes the value that the caller supplied"),
    (Invariant::RotationForgotten, true, "rotation-forgotten", "a recorded rotation can be resumed"),
    (Invariant::FalseBusy, true, "false-busy", "a rotation reported as in progress has a record"),
    (Invariant::NeverFinished, true, "never-finished", "after healing, every rotation finishes"),
    (Invariant::ExternalMismatch, true, "external-mismatch", "the external system ends up with the secret's value"),
    (Invariant::CopiedOther, true, "copied-other", "a copy writes a value its source held during the call"),
    (Invariant::Overwrote, true, "overwrote", "a copy without overwrite doesn't replace an existing secret"),
    (Invariant::MoveLost, true, "move-lost", "a move deletes only what it has copied"),
    (Invariant::MoveKept, true, "move-kept", "after a successful move, the source is deleted"),
    (Invariant::WentBack, true, "went-back", "a watcher receives versions in order, without duplicates"),
    (Invariant::GaveUp, true, "gave-up", "a watcher keeps running while no node is available"),
    (Invariant::MissedUpdate, true, "missed-update", "after healing, watches and kept secrets are updated in time"),
    (Invariant::TooManyPolls, true, "too-many-polls", "a client's watchers of a key share one poll per interval"),
    (Invariant::ExpiredCredential, true, "expired-credential", "a returned credential's lease and token are valid"),
    (Invariant::TooManyOrphans, true, "too-many-orphans", "a kept URI leaves at most 17 orphans in any minute"),
    (Invariant::NoCredential, true, "no-credential", "20 s plus the deadline after healing, a credential is available"),
    (Invariant::LeaseLeft, true, "lease-left", "closing revokes every known lease, or warns if it can't"),
    (Invariant::DeadConnection, true, "dead-connection", "a pool's query fails only once per destroyed user"),
    (Invariant::NeedlessWait, true, "needless-wait", "a pool connects immediately while its last user is valid"),
    (Invariant::NeedlessReplacement, true, "needless-replacement", "a replica's lag doesn't replace a pool's user"),
    (Invariant::SlowFailure, true, "slow-failure", "a healthy cluster serves every call, if requests take up to 8 s"),
    (Invariant::SlowToAdapt, true, "slow-to-adapt", "on such a link, the third read is fresh and takes one request"),
    (Invariant::TokenLost, true, "token-lost", "a periodic token survives an election during its renewal"),
];

/// The invariants whose violation costs a fallback, requests or time. A campaign reports them as rates, and
/// tolerates each in one of [`SEEDS_PER_INEFFICIENCY`] seeds. Below that, they get no special case in core.
const INEFFICIENCIES: &[Invariant] = &[
    Invariant::NeedlessFallback,
    Invariant::NeverSettles,
    Invariant::TooManyPolls,
    Invariant::MissedLeader,
    Invariant::SlowRecovery,
    Invariant::NeedlessWait,
];

pub(crate) const SEEDS_PER_INEFFICIENCY: u64 = 1000;

/// Returns `true` if the invariant `name` is about efficiency instead of correctness.
pub(crate) fn is_inefficiency(name: &str) -> bool {
    INEFFICIENCIES.iter().any(|invariant| invariant.as_str() == name)
}

/// The longest backoff. An operation fails early rather than sleep past its deadline.
const MAX_BACKOFF: Duration = Duration::from_secs(1);

impl Invariant {
    /// Returns the name used in reports and on the command line.
    pub(crate) fn as_str(self) -> &'static str {
        TABLE.iter().find(|row| row.0 == self).map_or("unknown", |row| row.2)
    }

    fn is_expected(self) -> bool {
        TABLE.iter().any(|row| row.0 == self && row.1)
    }
}

/// Returns each invariant's name, whether it is checked by default, and its description.
pub(crate) fn table() -> impl Iterator<Item = (&'static str, bool, &'static str)> {
    TABLE.iter().map(|(_, checked, name, text)| (*name, *checked, *text))
}

/// The input to the checks, and the violations found so far.
pub(crate) struct Case<'a> {
    era: Era,
    /// The number of nodes in the cluster.
    nodes: usize,
    log: &'a [Entry],
    pub(crate) history: &'a History,
    timeline: Timeline,
    observations: Vec<reads::Observation<'a>>,
    readers: BTreeMap<ClientId, fallbacks::Reader<'a>>,
    pub(crate) found: RefCell<Vec<Violation>>,
}

impl<'a> Case<'a> {
    pub(crate) fn new(era: Era, nodes: usize, log: &'a [Entry], history: &'a History) -> Self {
        let (timeline, found) = (Timeline::new(log), RefCell::default());
        let mut case =
            Self { era, nodes, log, history, timeline, observations: Vec::new(), readers: BTreeMap::new(), found };
        case.observations = reads::observations(&case);
        let reader =
            |(client, timeout): (&ClientId, &Duration)| (*client, fallbacks::Reader::new(&case, *client, *timeout));
        case.readers = history.leader_readers.iter().map(reader).collect();
        case
    }

    fn operations(&self) -> impl Iterator<Item = CheckedOp<'_, 'a>> {
        self.history.operations.iter().enumerate().map(|(id, op)| CheckedOp { case: self, id, op })
    }

    fn operation(&self, id: usize) -> Option<CheckedOp<'_, 'a>> {
        self.history.operations.get(id).map(|op| CheckedOp { case: self, id, op })
    }

    /// Returns the key, version and value written by the log entry at `pos`, if it is a write.
    fn wrote(&self, pos: usize) -> Option<(&'a str, u64, &'a Value)> {
        match &self.log.get(pos)?.effect {
            Effect::Wrote { key, version, value } => Some((key, *version, value)),
            _ => None,
        }
    }

    /// Returns `true` if the entry at `pos` is a write that was sent before its key was purged, or a snapshot was
    /// restored. Both reuse version numbers. That is a known limit of OpenBao's `cas`, which compares only the number,
    /// and docs/limits/consistency.md describes it.
    pub(crate) fn is_write_from_before_purge(&self, pos: usize) -> bool {
        let sent = self.log.get(pos).and_then(|entry| self.history.sent.get(entry.by?.0));
        let Some(((key, ..), sent)) = self.wrote(pos).zip(sent) else { return false };
        let mut in_flight = self.log.iter().take(pos).skip(sent.length);
        in_flight.any(|entry| match &entry.effect {
            Effect::Gone { key: purged } => purged == key,
            effect => matches!(effect, Effect::Restored { .. }),
        })
    }

    /// Returns `true` if the log entry at `pos` wrote `version` of `key`.
    fn is_version(&self, pos: usize, key: &str, version: u64) -> bool {
        self.wrote(pos).is_some_and(|(of, number, _)| (of, number) == (key, version))
    }
}

/// An operation together with the context needed to check it.
#[derive(Clone, Copy)]
struct CheckedOp<'c, 'a> {
    case: &'c Case<'a>,
    id: usize,
    op: &'a Operation,
}

impl<'c, 'a> CheckedOp<'c, 'a> {
    /// Records that this operation violates `invariant`.
    fn violate(&self, invariant: Invariant, text: impl AsRef<str>) {
        let Operation { client, kind, key, outcome, .. } = self.op;
        let outcome = crate::world::describe(outcome);
        let text = format!("op {} of client {} ({kind:?} {key}: {outcome}): {}", self.id, client.0, text.as_ref());
        let is_after_healing = matches!(invariant, Invariant::NeverFinished | Invariant::NoAgreement);
        let invariant = if is_after_healing && self.timed_out_probing() { Invariant::MissedLeader } else { invariant };
        self.case.found.borrow_mut().push(Violation { invariant, text });
    }

    /// Returns `true` if the operation ran out of time while a load balancer sent its probes to standbys. Before 2.7,
    /// they don't forward a probe, so reaching the leader is a matter of chance.
    fn timed_out_probing(&self) -> bool {
        let last = self.requests().filter(|sent| !sent.request_line.starts_with("GET /v1/sys/health")).last();
        let was_probing = last.is_some_and(|sent| sent.node.is_none() && sent.request_line.contains("/wrapping/wrap"));
        self.case.era == Era::Unindexed && self.op.code() == Some("STALE_READ") && was_probing
    }

    /// Returns the operation's requests, excluding token requests and status queries.
    fn requests(&self) -> impl Iterator<Item = &'a Sent> + use<'a> {
        let id = self.id;
        self.case
            .history
            .sent
            .iter()
            .filter(move |sent| !sent.of_token && !sent.is_liveness_query() && sent.op.is_some_and(|op| op.0 == id))
    }

    /// Returns the log entries that the operation's requests created, as `(position, send ID, entry)`.
    fn entries(&self) -> impl Iterator<Item = (usize, usize, &'a Entry)> + use<'a> {
        let (id, history) = (self.id, self.case.history);
        self.case.log.iter().enumerate().filter_map(move |(pos, entry)| {
            let send = entry.by?;
            (history.operation_of(send)?.0 == id).then_some((pos, send.0, entry))
        })
    }

    /// Returns `true` if the client had received a response before the operation ended.
    fn has_verified_address(&self) -> bool {
        let history = self.case.history;
        let is_own =
            |sent: &&Sent| sent.op.and_then(|op| history.get(op)).is_some_and(|op| op.client == self.op.client);
        let ended = || history.sent.iter().filter(is_own).filter(|sent| sent.ended <= self.op.end);
        // A watch may report a failure long after it happened.
        let failed = ended().filter(|sent| sent.ending == Ending::Unreachable).filter_map(|sent| sent.ended).max();
        ended().any(|sent| {
            !matches!(sent.ending, Ending::Silent | Ending::Unreachable | Ending::Failed) && sent.ended < failed
        })
    }

    /// Returns the log positions from just before the operation's start to its end.
    fn span(&self) -> Range<usize> {
        self.op.start_length.saturating_sub(1)..self.op.end_length
    }

    /// Returns the key's epoch after the log entry at `pos`.
    fn epoch(&self, pos: usize) -> usize {
        self.case.timeline.epoch(&self.op.key, pos)
    }

    /// Returns `true` if the outcome matches the key's state after the log entry at `pos`.
    fn matches_at(&self, pos: usize) -> bool {
        let Operation { key, kind, outcome, .. } = self.op;
        self.case.timeline.shows(self.case.log, key, pos, kind, outcome)
    }

    /// Returns `true` if the outcome matches the key's state at any point from `pos` to the operation's end.
    fn matches_since(&self, pos: usize) -> bool {
        (pos..self.op.end_length).any(|pos| self.matches_at(pos))
    }
}

/// Checks a finished run and returns its violations. If `all` is set, includes those of disabled invariants.
pub(crate) fn check(world: &World, all: bool) -> Vec<Violation> {
    let (cluster, history) = (world.cluster.borrow(), world.history.borrow());
    let case = Case::new(cluster.era, world.profile.nodes, &cluster.log, &history);
    check_history(&case);
    deadlines(&case, |op| world.client_states.borrow().get(op.client.0).is_some_and(|state| !state.dead));
    external(&case, &world.external.borrow(), &world.tally.borrow());
    let mut found = case.found.take();
    found.extend(history.violations.iter().cloned());
    found.retain(|violation| all || violation.invariant.is_expected());
    (0..reads::old_epochs(&case)).for_each(|_| world.note(crate::tally::Event::OldEpoch));
    found
}

/// Runs the checks that need only the history and the log.
pub(crate) fn check_history(case: &Case<'_>) {
    for it in case.operations() {
        reads::check(&it);
        freshness::check(&it);
        writes::check(&it);
        transfers::check(&it);
        watches::check(&it);
        refusals(&it);
        tls_failures(&it);
        agreement(&it);
    }
    rotations::check(case);
    watches::shared_polls(case);
}

/// Checks for unconfirmed denials and internal errors.
///
/// The policy and mount always exist, so a node that denies access is lagging, and a client with several nodes must
/// confirm the denial with a second one. A client behind a load balancer can't, so it is exempt. A denial from two
/// nodes is accepted, because both may be lagging.
fn refusals(it: &CheckedOp<'_, '_>) {
    let mut nodes: Vec<_> = it.requests().map(|sent| sent.node).collect();
    nodes.sort_unstable();
    nodes.dedup();
    match it.op.code() {
        Some("PERMISSION_DENIED" | "MOUNT_NOT_FOUND") if matches!(nodes.as_slice(), [Some(_)]) => {
            it.violate(Invariant::FalseRefusal, "the policy and mount existed throughout");
        }
        Some("INTERNAL") => it.violate(Invariant::StepAfterDone, "reached a state that should be impossible"),
        _ => {}
    }
}

/// Checks that a client retries a TLS failure until its deadline, if its address has verified before.
fn tls_failures(it: &CheckedOp<'_, '_>) {
    let took = it.op.end.unwrap_or_default().saturating_sub(it.op.start);
    // These consist of several calls, each with its own deadline.
    let is_compound = matches!(it.op.kind, Kind::Watch { .. } | Kind::Recorded(_));
    let is_early = took.saturating_add(MAX_BACKOFF) < it.op.limit && !is_compound;
    if it.op.code() == Some("TLS_FAILED") && is_early && it.has_verified_address() {
        it.violate(Invariant::EarlyTlsFailure, format!("it gave up after {} ms", took.as_millis()));
    }
}

/// Checks that every operation of a live client finishes by its deadline.
pub(crate) fn deadlines(case: &Case<'_>, is_alive: impl Fn(&Operation) -> bool) {
    for it in case.operations() {
        let (start, limit) = (it.op.start, it.op.limit);
        match it.op.end {
            Some(end) if end > start.saturating_add(limit).saturating_add(SLACK) => {
                it.violate(
                    Invariant::LateEnd,
                    format!("took {} ms, limit {} ms", (end - start).as_millis(), limit.as_millis()),
                );
            }
            None if is_alive(it.op) => it.violate(Invariant::LateEnd, "never ended"),
            _ => {}
        }
    }
}

/// Checks that reads after healing return the cluster's current state, and that a repeated read takes one request.
fn agreement(it: &CheckedOp<'_, '_>) {
    // Skip authentication failures: a static token may have been revoked, and the client can't replace it.
    let has_token = it.op.code() != Some("AUTHENTICATION_FAILED");
    if it.op.fresh.is_none() || matches!(it.op.kind, Kind::Recorded(_)) || !has_token {
        return;
    }
    if !it.matches_at(it.case.log.len().saturating_sub(1)) {
        it.violate(Invariant::NoAgreement, "the result differs from the cluster's state");
    }
    // The periodic search for the leader isn't part of the read.
    let count = it.requests().filter(|sent| !sent.request_line.starts_with("GET /v1/sys/health")).count();
    if it.op.fresh > Some(1) && count > 1 {
        it.violate(Invariant::NeverSettles, format!("it took {count} requests"));
    }
}
