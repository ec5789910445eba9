//! Changes of metadata under `metadata_cas`, of a whole key, and of a mount's settings.
//!
//! A mismatch is believed only after a leader read, as it is for writes of data: see [`super::confirm`].

use super::confirm::{start_over, trust_if_unreadable};
use super::patch::is_no_patch;
use super::{Operation, ReadOptions};
use crate::call::Call;
use crate::call::kv2::config::{self, Kv2Config};
use crate::call::kv2::{Address, VersionState};
use crate::call::metadata::{self, CustomMetadata, Metadata, MetadataAnswer, MetadataChange};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::request_loop::CallSummary;
use crate::uri::path::{Mount, SecretPath};

const AT_LEADER: ReadOptions = ReadOptions::new().strong();

impl<H: Host> Operation<'_, H> {
    /// Changes the metadata, which must be at version `cas` if that is given. If it is not, and another writer comes first,
    /// it starts over.
    pub(super) async fn change_metadata(
        &self,
        at: Address<'_>,
        change: &MetadataChange,
        how: CustomMetadata,
        cas: Option<u64>,
    ) -> Result<()> {
        change.check(how, at.metadata_path())?;
        let mut options = ReadOptions::new();
        let mut round = 1;
        loop {
            let (held, run) = match self.metadata(at, options).await {
                // The token may change metadata and not read it.
                Err(error) if error.code() == Code::PermissionDenied => {
                    self.check_mount(at).await?;
                    return self.change_metadata_after(at, change, how, cas).await;
                }
                result => result?,
            };
            if held.is_none() {
                self.check_mount(at).await?;
            }
            let version = match self.metadata_version(at, held.as_deref(), &run) {
                // The server has no versions of metadata, and the caller allows to change it without.
                Err(_) if cas.is_none() && change.is_unguarded() => None,
                version => Some(version?),
            };
            if let (Some(cas), Some(version)) = (cas, version)
                && cas != version
            {
                if options == AT_LEADER {
                    return Err(self.with_node(&run, conflict(at, version, cas)));
                }
                options = AT_LEADER;
                continue;
            }
            if held.is_none() && how == CustomMetadata::Merge {
                return Err(self.with_node(&run, not_found(at)));
            }
            let done = match (held, self.change_metadata_after(at, change, how, version).await) {
                // The merge is made here.
                (Some(held), Err(error)) if how == CustomMetadata::Merge && is_no_patch(&error) => {
                    let change = change.onto(held.custom_metadata());
                    self.change_metadata_after(at, &change, CustomMetadata::Replace, version).await
                }
                (_, done) => done,
            };
            match done {
                Err(error) if cas.is_none() => {
                    start_over(error, &mut round)?;
                    // An everyday read may be old: what it shows is compared with versions of the data alone.
                    options = AT_LEADER;
                }
                done => return done,
            }
        }
    }

    /// Changes the metadata if it is at version `cas`, and finds out whether that was done. Without `cas` the change is sent
    /// once.
    pub(super) async fn change_metadata_after(
        &self,
        at: Address<'_>,
        change: &MetadataChange,
        how: CustomMetadata,
        cas: Option<u64>,
    ) -> Result<()> {
        let call = change.call(at, how, cas)?;
        let _changes = self.changes(at);
        let mut in_doubt = false;
        loop {
            let (changed, run) = self.send_guarded(&call, &mut in_doubt).await?;
            if matches!(changed, MetadataAnswer::Done) {
                return Ok(());
            }
            // Without `cas` it is a patch that found nothing.
            let Some(cas) = cas else { return Err(self.with_node(&run, not_found(at))) };
            let doubtful = |error: Error| if in_doubt { error.into_indeterminate() } else { error };
            let (held, looked) = match self.metadata(at, AT_LEADER).await {
                // Who may not read has to take the server's word.
                Err(error) if error.code() == Code::PermissionDenied && !in_doubt => {
                    return Err(self.with_node(&run, Error::new(Code::CasConflict).about(at.metadata_path())));
                }
                result => result.map_err(doubtful)?,
            };
            let version = self.metadata_version(at, held.as_deref(), &looked).map_err(doubtful)?;
            if held.is_none() && how == CustomMetadata::Merge {
                return Err(self.with_node(&run, doubtful(not_found(at))));
            }
            if version != cas {
                let is_next = in_doubt && Some(version) == cas.checked_add(1);
                if is_next && held.is_some_and(|held| change.is_in(&held, how)) {
                    return Ok(());
                }
                return Err(self.with_node(&run, doubtful(conflict(at, version, cas))));
            }
            self.leave_lagging_node(&run, &at.metadata_path(), in_doubt).await?;
        }
    }

    /// The version of this metadata, which a change of it follows; 0 where there is none.
    fn metadata_version(&self, at: Address<'_>, held: Option<&Metadata>, run: &CallSummary) -> Result<u64> {
        let version = held.map_or(Ok(0), |held| held.versions().metadata_cas(at));
        version.map_err(|error| self.with_node(run, error))
    }

    /// Deletes the key with all its versions.
    ///
    /// It is sent once: a late request would delete a key that was made anew. A lagging node acknowledges it and does
    /// nothing; where the servers don't say how far they are, a leader read shows that, and it is sent again.
    pub(super) async fn delete_whole(&self, at: Address<'_>) -> Result<()> {
        self.check_mount(at).await?;
        let key = &at.key();
        let _changes = self.changes(at);
        let before = self.session(|session| session.last_seen(key).0);
        let call = metadata::delete(at);
        loop {
            // Set before sending: a concurrent read can see the deletion before its response arrives.
            self.session(|session| session.seen.expect_deletion(key, true));
            let ((), run) = self.send(&call).await.inspect_err(|error| {
                self.session(|session| session.seen.expect_deletion(key, error.code() == Code::Indeterminate));
            })?;
            if before.version > 0 {
                self.session(|session| session.seen.changed(key, &[before.version], true));
            }
            if run.is_current {
                return Ok(());
            }
            let held = self.version_at_leader(at, None).await;
            let held =
                held.map(|held| if matches!(held, VersionState::Nothing) { None } else { Some(held.observation()) });
            let Some(newest) = trust_if_unreadable(held)? else { return Ok(()) };
            self.suspect(&run);
            // Only what was seen before is known to be no key made anew.
            let is_same = newest.version == before.version && newest.created == before.created;
            if !is_same || !self.pause().await {
                let reason = format!("version {} exists; the secret may have been recreated", newest.version);
                return Err(self.unknown(&run, key, reason));
            }
        }
    }

    /// Writes the settings of a mount. A lost answer is a success if they are in place.
    pub(super) async fn write_config(&self, mount: &Mount, wanted: &Kv2Config) -> Result<()> {
        // To KVv1 it is a secret of that name.
        self.check_mount(Address::new(mount, &SecretPath::parse("config")?)).await?;
        match self.run(config::write(mount, wanted)?).await {
            Err(error) if error.code() == Code::Indeterminate => {
                let read: Call<Kv2Config> = config::read(mount);
                match self.read_at_leader(&read.spec).await.and_then(|(answer, _)| read.parse(answer)) {
                    Ok(found) if found == *wanted => Ok(()),
                    _ => Err(error),
                }
            }
            result => result,
        }
    }
}

fn not_found(at: Address<'_>) -> Error {
    Error::new(Code::SecretNotFound).about(at.metadata_path())
}

fn conflict(at: Address<'_>, version: u64, cas: u64) -> Error {
    let reason = format!("the metadata has version {version}, not {cas}");
    Error::new(Code::CasConflict).about(at.metadata_path()).because(reason)
}
