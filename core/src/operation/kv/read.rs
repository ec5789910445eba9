//! Reads of a secret. Whichever node serves one, it never returns older state than the client has already seen.
//!
//! A plain read is one request, to the node that [`crate::route`] chooses. If its response is older than the last state
//! seen of the secret ([`crate::session::last_seen`]), a [strong read](crate::operation::send::strong) fetches the
//! current state.

use std::fmt::Display;

use super::guarantee::Guarantee;
use super::{Operation, ReadOptions};
use crate::call::kv2::{self, ReadResponse, SecretLocation, VersionState};
use crate::call::metadata::{self, Metadata};
use crate::call::{Call, Observation, ServerResponse};
use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice};
use crate::operation::send::strong::{StrongOptions, StrongRead, stale_read_error};
use crate::request_loop::CallSummary;
use crate::route::{Route, Routing, ServedBy};
use crate::rules::Rule;
use crate::secret::Secret;
use crate::session::cache::Partition;
use crate::session::last_seen::LastSeen;
use crate::session::nodes::NodeId;
use crate::uri::SecretUri;

/// A read of one secret's data or metadata.
pub(super) struct Read<'a> {
    pub at: SecretLocation<'a>,
    /// The version to read, or `None` for the newest.
    pin: Option<u64>,
    call: Call<ReadResponse>,
    pub guarantee: Guarantee,
    min_version: u64,
    partition: Partition,
    /// If this read prepares a write of one key, the name of that key. The write keeps the secret's other keys.
    pub replaced_key: Option<&'a str>,
}

/// A parsed response to a [`Read`], and the details of the call that got it.
pub(super) struct ReadResult {
    pub response: ReadResponse,
    pub summary: CallSummary,
}

impl<'a> Read<'a> {
    pub fn new(at: SecretLocation<'a>, pin: Option<u64>, call: Call<ReadResponse>, guarantee: Guarantee) -> Self {
        Self { at, pin, call, guarantee, min_version: 0, partition: Partition::default(), replaced_key: None }
    }

    /// Creates a read with the application's options.
    pub fn with_options(
        at: SecretLocation<'a>,
        pin: Option<u64>,
        call: Call<ReadResponse>,
        options: ReadOptions,
    ) -> Self {
        Self {
            min_version: options.min_version,
            partition: options.partition.unwrap_or_default(),
            ..Self::new(at, pin, call, options.guarantee())
        }
    }

    /// Creates a read of the newest version, which a change will build on. `replaced_key` is the key that the change
    /// replaces, if any.
    pub fn for_base(at: SecretLocation<'a>, replaced_key: Option<&'a str>, guarantee: Guarantee) -> Self {
        Self { replaced_key, ..Self::new(at, None, kv2::read_call(at, None), guarantee) }
    }
}

impl<H: Host> Operation<'_, H> {
    /// Reads the whole secret that a URI names, ignoring its fragment.
    pub(super) async fn read_secret(&self, uri: &SecretUri, options: ReadOptions) -> Result<(Secret, CallSummary)> {
        let at = SecretLocation::from_uri(uri);
        let pin = uri.version().map(u64::from);
        let ReadResult { response, summary } =
            self.read(&Read::with_options(at, pin, kv2::read_call(at, pin), options)).await?;
        self.annotate_result(require_data(response.version_state(), at, uri, pin), summary)
    }

    /// Reads version `pin` of a secret, or the newest version if `pin` is `None`.
    pub(super) async fn read_version(
        &self,
        at: SecretLocation<'_>,
        pin: Option<u64>,
        guarantee: Guarantee,
    ) -> Result<(VersionState, CallSummary)> {
        let ReadResult { response, summary } =
            self.read(&Read::new(at, pin, kv2::read_call(at, pin), guarantee)).await?;
        Ok((response.version_state(), summary))
    }

    /// Like [`Self::read_version`], with a strong read.
    pub(super) async fn read_version_strong(&self, at: SecretLocation<'_>, pin: Option<u64>) -> Result<VersionState> {
        Ok(self.read_version(at, pin, Guarantee::Strong).await?.0)
    }

    /// Reads the metadata of a secret. Returns `None` if the secret doesn't exist.
    pub(super) async fn read_metadata(
        &self,
        at: SecretLocation<'_>,
        guarantee: Guarantee,
    ) -> Result<(Option<Box<Metadata>>, CallSummary)> {
        let ReadResult { response, summary } = self.read(&Read::new(at, None, metadata::read(at), guarantee)).await?;
        Ok((response.into_metadata(), summary))
    }

    /// Reads the metadata of a secret, and fails if the secret doesn't exist.
    pub(super) async fn require_metadata(&self, at: SecretLocation<'_>, options: ReadOptions) -> Result<Box<Metadata>> {
        let ReadResult { response, summary } =
            self.read(&Read::with_options(at, None, metadata::read(at), options)).await?;
        response.into_metadata().ok_or_else(|| self.annotate_error(&summary, at.not_found_error(at.metadata_path())))
    }

    /// Sends a read, and returns a response that meets its guarantee.
    pub(super) async fn read(&self, read: &Read<'_>) -> Result<ReadResult> {
        let first = self.read_monotonic(read).await;
        if read.guarantee.strategy().is_for_change() {
            // Boxed so that this branch, which only changes take, doesn't enlarge the future of every read.
            return Box::pin(self.confirm_base(read, first?)).await;
        }
        first
    }

    /// Sends a read. If the response is older than what the client has already seen, repeats it as a strong read. A
    /// change must [confirm](Self::confirm_base) the result before it writes any of it back.
    pub(super) async fn read_monotonic(&self, read: &Read<'_>) -> Result<ReadResult> {
        self.acquire_slot().await?;
        let key = &read.at.key();
        // If the mount `team` doesn't exist, a read of its secret `data/x` could reach `x` in a mount named
        // `team/data`. For such ambiguous paths, check the mount first.
        let is_ambiguous = read.at.is_ambiguous();
        if is_ambiguous {
            self.require_kv2(read.at).await.inspect_err(|error| self.evict_outdated(read, Err(error)))?;
        }
        let (known, seen_revision) = self.with_session(|session| session.last_seen(key));
        let strategy = self.strategy_for(read);
        let plain = match strategy.route {
            Some(route) => Some(self.read_plain(read, route).await),
            None => None,
        };
        let seen = plain.as_ref().and_then(|plain| plain.as_ref().ok()).map(|plain| plain.response.observation());
        let result = match (plain, seen) {
            (Some(Ok(plain)), Some(seen)) if self.is_new_enough(read, &known, &seen, &plain.summary) => {
                self.with_session(|session| {
                    session.record_regular_read(key, &seen, seen_revision, &self.shared_read);
                    if let Some(position) = plain.summary.position.filter(|_| seen.version > known.version) {
                        session.seen.record_position(key, seen.version, position);
                    }
                    if seen.version > 0 && !is_ambiguous {
                        session.mounts.record_kv2(read.at.parts().0);
                    }
                });
                Ok(plain)
            }
            (Some(Err(error)), _) if error.code() != Code::StaleRead => {
                Err(self.explain_mount_error(read.at, error).await)
            }
            (outdated, _) => {
                let outdated = outdated.and_then(Result::ok);
                if outdated.is_some() {
                    // The stale response suggests that standbys serve reads. Have the next read find out how to reach
                    // the leader, which also logs a warning if reads bypass the leader.
                    self.with_session(|session| session.leader.request_discovery());
                }
                let suspect = outdated.and_then(|outdated| {
                    let node = self.mark_suspect(&outdated.summary)?;
                    Some((node, outdated.response.observation()))
                });
                let accepts_standby = strategy.route.is_some() || strategy.accepts_caught_up;
                // Boxed so that this rare path doesn't enlarge the future of every read.
                Box::pin(self.read_confirmed(read, accepts_standby, suspect)).await
            }
        };
        self.evict_outdated(read, result.as_ref().map(|result| &result.response));
        result
    }

    /// Sends an ordinary read: unlike a strong read, it doesn't use response wrapping.
    async fn read_plain(&self, read: &Read<'_>, route: Route) -> Result<ReadResult> {
        // Concurrent identical reads can share one request. A cache refresh doesn't need that, because the cache
        // already shares it between callers.
        let is_shared = route == Route::Read && self.shared_read.is_none();
        let (response, summary) = self.send_read(&read.call.spec, route, is_shared.then_some(read.partition)).await?;
        self.parse_read(read, response, summary)
    }

    fn parse_read(&self, read: &Read<'_>, response: ServerResponse, summary: CallSummary) -> Result<ReadResult> {
        let (response, summary) = self.annotate_result(read.call.parse(response), summary)?;
        Ok(ReadResult { response, summary })
    }

    /// Evicts the cache entries that a read has shown to be deleted, outdated or forbidden.
    pub(super) fn evict_outdated(&self, read: &Read<'_>, result: Result<&ReadResponse, &Error>) {
        // Fast path: most reads return data, which evicts nothing.
        if matches!(result, Ok(ReadResponse::Version(VersionState::Data(_)))) {
            return;
        }
        let key = read.at.key();
        self.with_session(|session| match result {
            Ok(ReadResponse::Version(_)) => session.cache.invalidate_missing(&key, read.pin, &self.shared_read),
            Ok(response) => session.cache.apply_metadata(&key, response.versions(), &self.shared_read),
            // Purge only if the data path was denied: metadata and subkeys have their own permissions.
            Err(error) if error.code() == Code::PermissionDenied && read.call.spec.path() == read.at.data_path() => {
                session.cache.purge(&key, &self.shared_read);
            }
            Err(error) if error.code() == Code::MountNotFound => {
                session.cache.invalidate_missing(&key, None, &self.shared_read)
            }
            // Clear the whole cache: every entry was read with the token that is now rejected.
            Err(error) if error.code() == Code::AuthenticationFailed => session.cache.clear(),
            Err(_) => {}
        });
    }

    /// Sends a strong read and records the result. With `accepts_standby`, a standby that has caught up with the client
    /// may respond if no node can reach the leader. `suspect` is a node whose response seemed stale, and the state that
    /// it returned.
    pub(super) async fn read_confirmed(
        &self,
        read: &Read<'_>,
        accepts_standby: bool,
        suspect: Option<(NodeId, Observation)>,
    ) -> Result<ReadResult> {
        let Read { at, pin, call, min_version, .. } = read;
        let key = &at.key();
        let mut strong_read = StrongRead::new(self, &call.spec, self.strong_options(read, key));
        let (seen_revision, response, summary) = loop {
            let seen_revision = self.with_session(|session| session.seen.revision());
            let result = strong_read.run().await;
            if result.is_err() && strong_read.is_confirming_404() {
                self.with_session(|session| session.seen.record_unconfirmed_404(key));
            }
            if let Some((response, summary)) = result? {
                break (seen_revision, response, summary);
            }
            if !accepts_standby {
                continue;
            }
            if let Some(result) = self.read_at_standby(read, key, strong_read.is_missing()).await? {
                return Ok(result);
            }
        };
        let summary = CallSummary { served_by: ServedBy::ConfirmedLeader, ..summary };
        let result = match self.parse_read(read, response, summary) {
            Ok(result) => result,
            Err(error) => return Err(self.explain_mount_error(*at, error).await),
        };
        let seen = result.response.observation();
        let lowered_from =
            self.with_session(|session| session.record_strong_read(key, &seen, *pin, seen_revision, &self.shared_read));
        self.warn_if_regressed(key, lowered_from, seen.version);
        // If the leader has the same state, the suspected node wasn't stale after all.
        if let Some((node, before)) = suspect
            && before == seen
        {
            self.with_session(|session| session.nodes.clear_suspect(node));
        }
        if pin.is_none() && seen.version < *min_version {
            let reason = format!("the newest version is {}, and {min_version} was requested", seen.version);
            return Err(self.annotate_error(&result.summary, stale_read_error(key, reason)));
        }
        Ok(result)
    }

    fn strong_options<'a>(&self, read: &Read<'a>, key: &str) -> StrongOptions<'a> {
        let was_seen = self.with_session(|session| session.seen.should_exist(key, read.pin));
        // If a change follows this read, limit the time spent looking for the leader among standbys, so that the change
        // has time left.
        let standby_limit = self.strategy_for(read).is_for_change().then(|| self.leader_search_timeout());
        StrongOptions {
            mount: Some(read.at.parts().0),
            is_expected: was_seen || read.guarantee == Guarantee::StrongExpected,
            standby_deadline: standby_limit.map(|limit| self.now().saturating_add(limit)),
        }
    }

    /// Falls back to a standby when no leader is available. Returns `None` if the response is too old, or if it has a
    /// secret that `is_missing` according to a wrapped read.
    async fn read_at_standby(&self, read: &Read<'_>, key: &str, is_missing: bool) -> Result<Option<ReadResult>> {
        let (known, seen_revision) = self.with_session(|session| session.last_seen(key));
        let (response, summary) = match self.send_request(read.call.spec.clone(), Routing::default()).await {
            Err(error) if error.code() == Code::StaleRead => return Ok(None),
            result => result?,
        };
        let result = self.parse_read(read, response, summary)?;
        let seen = result.response.observation();
        let is_overruled = is_missing && !result.response.is_missing();
        if is_overruled || !self.is_new_enough(read, &known, &seen, &result.summary) {
            return Ok(None);
        }
        self.with_session(|session| session.record_regular_read(key, &seen, seen_revision, &self.shared_read));
        Ok(Some(result))
    }

    /// Returns `true` if the response has the read's minimum version, and isn't older than what the client has seen.
    fn is_new_enough(&self, read: &Read<'_>, known: &LastSeen, seen: &Observation, summary: &CallSummary) -> bool {
        let is_checked = self.with_session(|session| session.rules.is_active(Rule::OlderVersionIsRejected));
        let is_monotonic = known.admits(seen, read.pin) && !known.supersedes(seen, summary.position);
        let has_min_version = read.pin.is_some() || seen.version >= read.min_version;
        has_min_version && (!is_checked || is_monotonic)
    }

    /// Warns if the secret's version went backwards: `lowered_from` is the version seen earlier, and `found` is the
    /// current one.
    pub(super) fn warn_if_regressed(&self, key: &str, lowered_from: Option<u64>, found: u64) {
        if let Some(seen) = lowered_from.filter(|seen| *seen > found) {
            let secret = self.client.shared.name(key);
            self.client.host.notice(&Notice::VersionRegressed { secret, seen, found });
        }
    }

    /// Marks the responding node as suspect, so that later requests avoid it. Returns the node if it was newly marked.
    pub(super) fn mark_suspect(&self, summary: &CallSummary) -> Option<NodeId> {
        let node = summary.node?;
        let is_newly_suspect = self.with_session(|session| session.nodes.mark_suspect(node));
        is_newly_suspect.then_some(node)
    }
}

/// Replaces the secret's value with the value of its key `fragment`. Fails if there is no such key.
pub(super) fn extract_fragment(mut secret: Secret, fragment: &str, uri: &SecretUri) -> Result<Secret> {
    let value = secret.value.expose_mut().as_object_mut().and_then(|map| map.remove(fragment));
    // Replacing the value drops the old one, which wipes the other keys.
    secret.value = value.ok_or_else(|| no_such_key_error(uri, secret.version))?.into();
    Ok(secret)
}

pub(super) fn no_such_key_error(uri: &SecretUri, version: u64) -> Error {
    let reason = format!("version {version} has no such key");
    Error::new(Code::FragmentNotFound).about(uri.to_string()).because(reason)
}

/// Returns the data, or an error that explains its absence. Pinned versions have their own error codes.
pub(super) fn require_data(
    state: VersionState,
    at: SecretLocation<'_>,
    name: &dyn Display,
    pin: Option<u64>,
) -> Result<Secret> {
    let pinned = pin.is_some();
    let (code, reason) = match state {
        VersionState::Data(secret) if pin.is_none_or(|pin| pin == secret.version) => return Ok(secret),
        VersionState::Data(secret) => {
            (Code::MalformedAnswer, format!("the server returned version {} instead", secret.version))
        }
        VersionState::Nothing => match pin {
            Some(pin) => (Code::VersionNotFound, format!("there is no version {pin}")),
            None => return Err(at.not_found_error(name.to_string())),
        },
        VersionState::Deleted { version, deletion_time, .. } => {
            let code = if pinned { Code::VersionDeleted } else { Code::SecretDeleted };
            (code, format!("version {version} was deleted at {deletion_time}"))
        }
        VersionState::Destroyed { version, .. } => {
            let code = if pinned { Code::VersionDestroyed } else { Code::SecretDestroyed };
            (code, format!("version {version} was destroyed"))
        }
    };
    Err(Error::new(code).about(name.to_string()).because(reason))
}
