//! Reads of a secret. Whichever node serves one, it never returns older state than the client has already seen.
//!
//! A plain read is one request, to the node that [`crate::route`] chooses. If its response is older than the last state
//! seen of the secret ([`crate::session::last_seen`]), a [strong read](super::strong) fetches the current state.

use std::fmt::Display;
use std::time::Duration;

use super::Operation;
use super::strong::{StrongRead, stale};
use crate::call::kv2::{self, Address, ReadResponse, VersionState};
use crate::call::metadata::{self, Metadata};
use crate::call::{Call, Observation, RequestSpec};
use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice};
use crate::request_loop::CallSummary;
use crate::route::{Route, ServedBy};
use crate::rules::Rule;
use crate::secret::Secret;
use crate::session::last_seen::LastSeen;
use crate::session::nodes::NodeId;
use crate::uri::SecretUri;

/// Requirements for a read, beyond those of the client's [`Consistency`](crate::config::Consistency).
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::ReadOptions;
///
/// // Another process wrote version 7: require that version or a later one.
/// let options = ReadOptions::new().min_version(7);
///
/// // Require the current state, at the cost of a slower read.
/// let options = ReadOptions::new().strong();
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadOptions {
    pub(super) min_version: u64,
    pub(super) strong: bool,
    /// Whether a node that has everything this client has seen and written may stand in for a confirmed leader.
    pub(super) or_caught_up: bool,
    /// [`Route::Read`], unless a change builds on the result.
    pub(super) route: Route,
    /// Whether that change writes the data back.
    pub(super) is_carried: bool,
    pub(super) cached: super::cached::CacheOptions,
}

impl Default for ReadOptions {
    fn default() -> Self {
        Self::new()
    }
}

impl ReadOptions {
    /// Returns the default requirements.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            min_version: 0,
            strong: false,
            or_caught_up: false,
            route: Route::Read,
            is_carried: false,
            cached: super::cached::CacheOptions::NONE,
        }
    }

    /// Requires at least `version`, so that one process can read what another wrote. The default, 0, requires nothing.
    /// Reads of a pinned version ignore it. If no node has that version, the read fails with [`Code::StaleRead`].
    #[must_use]
    pub const fn min_version(mut self, version: u64) -> Self {
        self.min_version = version;
        self
    }

    /// Requires the current state, for data that you are going to write back with `cas`. An outdated copy could bring
    /// back a deleted or destroyed value, because neither changes the version. The read bypasses the cache, never falls
    /// back to a standby, and confirms any data with a [strong](Self::strong) read, unless wrapping is blocked.
    #[must_use]
    pub const fn for_change(mut self) -> Self {
        (self.route, self.is_carried) = (Route::Leader, true);
        self
    }

    /// Requires the current state, even if a deposed leader still responds. This takes two requests, which both write
    /// to the cluster's log; a plain read takes one, and writes nothing.
    ///
    /// Endpoints: that of the read, wrapped (`X-Vault-Wrap-TTL`), and `POST sys/wrapping/unwrap`. If there is nothing
    /// to wrap, `POST sys/wrapping/wrap` identifies the leader. The default policy allows both.
    #[must_use]
    pub const fn strong(mut self) -> Self {
        self.strong = true;
        self
    }
}

impl<H: Host> Operation<'_, H> {
    /// Reads the whole secret that a URI names, ignoring its fragment.
    pub(super) async fn read_secret(&self, uri: &SecretUri, options: ReadOptions) -> Result<(Secret, CallSummary)> {
        let (at, pin) = (Address::of(uri), uri.version().map(u64::from));
        let (read, run) = self.read_consistent(at, pin, kv2::read_call(at, pin), options, None).await?;
        self.name_node_on_error(require_data(read.version_state(), at, uri, pin), run)
    }

    /// Reads version `pin` of a secret, or the newest version if `pin` is `None`.
    pub(super) async fn read_version(
        &self,
        at: Address<'_>,
        pin: Option<u64>,
        options: ReadOptions,
    ) -> Result<(VersionState, CallSummary)> {
        let (read, run) = self.read_consistent(at, pin, kv2::read_call(at, pin), options, None).await?;
        Ok((read.version_state(), run))
    }

    /// Reads the metadata of a secret. Returns `None` if the secret doesn't exist.
    pub(super) async fn metadata(
        &self,
        at: Address<'_>,
        options: ReadOptions,
    ) -> Result<(Option<Box<Metadata>>, CallSummary)> {
        let (read, run) = self.read_consistent(at, None, metadata::read(at), options, None).await?;
        Ok((if let ReadResponse::Metadata(metadata) = read { metadata } else { None }, run))
    }

    /// Reads the metadata of a secret, and fails if the secret doesn't exist.
    pub(super) async fn require_metadata(&self, at: Address<'_>, options: ReadOptions) -> Result<Box<Metadata>> {
        let (metadata, run) = self.metadata(at, options).await?;
        metadata.ok_or_else(|| {
            let error = Error::new(Code::SecretNotFound).about(at.metadata_path());
            self.with_node(&run, at.hint().into_iter().fold(error, Error::because))
        })
    }

    /// Sends a read, and replaces a response that is older than what the client has seen with a strong read. If a
    /// change builds on the result, it doesn't carry over the key `replaced`.
    pub(super) async fn read_consistent(
        &self,
        at: Address<'_>,
        pin: Option<u64>,
        call: Call<ReadResponse>,
        mut options: ReadOptions,
        replaced: Option<&str>,
    ) -> Result<(ReadResponse, CallSummary)> {
        self.enter().await?;
        if options.route != Route::Read && !self.session(|session| session.rules.is_active(Rule::ChangesStartAtLeader))
        {
            options.route = Route::Read;
        }
        let (key, may_be_another_mounts) = (&at.key(), at.is_ambiguous());
        if may_be_another_mounts {
            self.require_kv2(at).await.inspect_err(|error| self.update_cache(at, pin, &call.spec, Err(error)))?;
        }
        let (known, seen_revision) = self.session(|session| session.last_seen(key));
        let plain = if options.strong { None } else { Some(self.read_plain(&call, options).await) };
        let mut result = match plain {
            Some(Ok(read)) if self.is_new_enough(&known, &read, pin, options) => {
                let seen = read.0.observation();
                self.session(|session| {
                    session.note(key, &seen, seen_revision, &self.shared_read);
                    if let Some(position) = read.1.position.filter(|_| seen.version > known.version) {
                        session.seen.record_position(key, seen.version, position);
                    }
                    if seen.version > 0 && !may_be_another_mounts {
                        session.mounts.saw_kv2(at.parts().0);
                    }
                });
                Ok(read)
            }
            Some(Err(error)) if error.code() != Code::StaleRead => Err(self.with_mount(at, error).await),
            outdated => {
                let outdated = outdated.and_then(Result::ok);
                if outdated.is_some() {
                    // A standby may have responded, so let the next read find out whether to warn.
                    self.session(|session| session.leader.survey_due = Some(Duration::ZERO));
                }
                let suspect = outdated.and_then(|(value, run)| Some((self.suspect(&run)?, value.observation())));
                // Boxed so that this rare path doesn't enlarge the future of every read.
                Box::pin(self.read_confirmed(at, pin, &call, options, suspect)).await
            }
        };
        if options.route != Route::Read
            && let Ok(read) = result
        {
            result = Box::pin(self.confirm_base(at, pin, &call, options, replaced, read)).await;
        }
        self.update_cache(at, pin, &call.spec, result.as_ref().map(|(value, _)| value));
        result
    }

    /// Sends a read without wrapping it.
    async fn read_plain(&self, call: &Call<ReadResponse>, options: ReadOptions) -> Result<(ReadResponse, CallSummary)> {
        // The cache shares reads by its own rules.
        let is_shared = options.route == Route::Read && self.shared_read.is_none();
        let partition = is_shared.then(|| options.cached.partition.unwrap_or_default());
        let (response, run) = self.send_read(&call.spec, options.route, partition).await?;
        self.name_node_on_error(call.parse(response), run)
    }

    /// Evicts the cache entries that a read has shown to be deleted, outdated or forbidden.
    fn update_cache(
        &self,
        at: Address<'_>,
        pin: Option<u64>,
        spec: &RequestSpec,
        result: Result<&ReadResponse, &Error>,
    ) {
        // Fast path: most reads return data, which evicts nothing.
        if matches!(result, Ok(ReadResponse::Version(VersionState::Data(_)))) {
            return;
        }
        let key = at.key();
        self.session(|session| match result {
            Ok(ReadResponse::Version(_)) => session.cache.gone(&key, pin, &self.shared_read),
            Ok(read) => session.cache.apply_metadata(&key, read.versions(), &self.shared_read),
            // Purge only if the data path was denied: metadata and subkeys have their own permissions.
            Err(error) if error.code() == Code::PermissionDenied && spec.path() == at.data_path() => {
                session.cache.purge(&key, &self.shared_read);
            }
            Err(error) if error.code() == Code::MountNotFound => session.cache.gone(&key, None, &self.shared_read),
            // Clear the whole cache: every entry was read with the token that is now rejected.
            Err(error) if error.code() == Code::AuthenticationFailed => session.cache.clear(),
            Err(_) => {}
        });
    }

    /// Reads from the leader and records the result. `suspect` is the node that seemed stale, and its response.
    pub(super) async fn read_confirmed(
        &self,
        at: Address<'_>,
        pin: Option<u64>,
        call: &Call<ReadResponse>,
        options: ReadOptions,
        suspect: Option<(NodeId, Observation)>,
    ) -> Result<(ReadResponse, CallSummary)> {
        let key = &at.key();
        // Leave time for the change.
        let standby_limit = (options.route != Route::Read).then(|| self.leader_wait());
        let mut strong_read = StrongRead::new(self, &call.spec, standby_limit);
        let (seen_revision, response, run) = loop {
            let seen_revision = self.session(|session| session.seen.revision());
            if let Some((response, run)) = strong_read.attempt().await? {
                break (seen_revision, response, run);
            }
            if (!options.strong || options.or_caught_up)
                && let Some(read) = self.read_at_standby(key, pin, call, options).await?
            {
                return Ok(read);
            }
        };
        let run = CallSummary { served_by: ServedBy::ConfirmedLeader, ..run };
        let (value, run) = match self.name_node_on_error(call.parse(response), run) {
            Ok(read) => read,
            Err(error) => return Err(self.with_mount(at, error).await),
        };
        let seen = value.observation();
        let lowered_from = self.session(|session| session.confirm(key, &seen, pin, seen_revision, &self.shared_read));
        self.report_regression(key, lowered_from, seen.version);
        if let Some((node, before)) = suspect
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

    /// Falls back to a standby when no leader is available. Returns `None` if the response is older than what the
    /// client has seen or `options` require.
    async fn read_at_standby(
        &self,
        key: &str,
        pin: Option<u64>,
        call: &Call<ReadResponse>,
        options: ReadOptions,
    ) -> Result<Option<(ReadResponse, CallSummary)>> {
        let (known, seen_revision) = self.session(|session| session.last_seen(key));
        let read = match self.send(call, Route::Any).await {
            Err(error) if error.code() == Code::StaleRead => return Ok(None),
            result => result?,
        };
        if !self.is_new_enough(&known, &read, pin, options) {
            return Ok(None);
        }
        self.session(|session| session.note(key, &read.0.observation(), seen_revision, &self.shared_read));
        Ok(Some(read))
    }

    /// Returns `true` if the response satisfies `options` and isn't older than what the client has seen.
    fn is_new_enough(
        &self,
        known: &LastSeen,
        (value, run): &(ReadResponse, CallSummary),
        pin: Option<u64>,
        options: ReadOptions,
    ) -> bool {
        let seen = value.observation();
        let is_checked = self.session(|session| session.rules.is_active(Rule::FloorIsJudged));
        let is_monotonic = known.admits(&seen, pin) && !known.supersedes(&seen, run.position);
        (pin.is_some() || seen.version >= options.min_version) && (!is_checked || is_monotonic)
    }

    /// Warns if `found` is lower than `lowered_from`, the version of the secret that was seen earlier.
    pub(super) fn report_regression(&self, key: &str, lowered_from: Option<u64>, found: u64) {
        if let Some(seen) = lowered_from.filter(|seen| *seen > found) {
            let secret = self.client.shared.name(key);
            self.client.host.notice(&Notice::VersionRegressed { secret, seen, found });
        }
    }

    /// Marks the responding node as suspect, so that later requests avoid it. Returns the node if it was newly marked.
    pub(super) fn suspect(&self, run: &CallSummary) -> Option<NodeId> {
        run.node.filter(|node| self.session(|session| session.nodes.suspect(*node)))
    }
}

/// Replaces the secret's value with the value of its key `fragment`. Fails if there is no such key.
pub(super) fn pick(mut secret: Secret, fragment: &str, uri: &SecretUri) -> Result<Secret> {
    let value = secret.value.expose_mut().as_object_mut().and_then(|map| map.remove(fragment));
    // The assignment wipes the other keys.
    secret.value = value.ok_or_else(|| no_such_key(uri, secret.version))?.into();
    Ok(secret)
}

pub(super) fn no_such_key(uri: &SecretUri, version: u64) -> Error {
    let reason = format!("version {version} has no such key");
    Error::new(Code::FragmentNotFound).about(uri.to_string()).because(reason)
}

/// Returns the data, or an error that explains its absence. Pinned versions have their own error codes.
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
