//! A store shared between processes: documents in an OpenBao KVv2 mount, updated with check-and-set.
//!
//! | path below `mount/data/prefix/` | contents | window length |
//! |---|---|---|
//! | `used/WINDOW/HASH` | a used proof, by expiry time | 10 minutes |
//! | `tokens/WINDOW/HASH` | a used token, by time of use | a day |
//! | `grants/WINDOW/HASH` | a grant or denial, by creation time | an hour |
//!
//! `WINDOW` is the Unix time divided by the window length, and `HASH` is the key in hex. A document holds hashes,
//! numbers, the decision ID and the policy version, but no secret, token or URI:
//!
//! ```json
//! {"kind": "grant", "until_ms": 1800000300000, "uses": 2, "sender": "9f86…", "decision_id": "d-1", "writer": "a1b2…"}
//! ```
//!
//! This is format 1, which every later version must read. `kind` is `used`, `grant` or `denial`, and `sender` is the
//! hash of the caller's DPoP key or certificate. Hashes are SHA-256. [`Grants`](crate::policy::Grants) chooses the
//! keys in `grants`.
//!
//! `writer` is random for each operation. Without it, two processes racing for the last use would write identical
//! documents, and one that lost its response would mistake the other's write for its own.
//!
//! **Racing writers always share a path.** A proof's window is derived from its expiry time, so every request with it
//! writes the same path, and `cas=0` admits only one. A token can be presented at any time, so it is recorded in the
//! previous window and then in the current one: processes on either side of midnight still collide in one of them. A
//! grant expires within an hour, so it is looked up in the current window and then in the previous one.
//!
//! **Storage is bounded.** Each write also deletes up to two documents, with their metadata, from windows at least
//! three behind the current one; see [`super::sweep`]. Those windows are unused even with a few minutes of clock skew,
//! so a delayed deletion can't remove a live entry.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use baokit_core::uri::escape;
use baokit_core::uri::path::{Mount, SecretPath};
use baokit_core::{Client, Code as CoreCode, Host, Now, ReadOptions, SecretValue};
use base16ct::lower;
use serde::{Deserialize, Serialize};

use super::locks::{Lock, Locks};
use super::queue::{Previous, Queues, Update};
use super::sweep::Sweeper;
use super::{Remembered, Store, Taken, decision};
use crate::error::{Code, Error, Result};
use crate::policy::Key;

/// A category of documents, and its window length in seconds.
#[derive(Clone, Copy)]
pub(super) struct Folder {
    pub name: &'static str,
    seconds: u64,
}

const USED: Folder = Folder { name: "used", seconds: 600 };
const TOKENS: Folder = Folder { name: "tokens", seconds: 24 * 60 * 60 };
const GRANTS: Folder = Folder { name: "grants", seconds: 60 * 60 };

impl Folder {
    fn window(self, wall: Duration) -> u64 {
        wall.as_secs() / self.seconds
    }

    fn length(self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

/// The limits for retrying after a check-and-set conflict, within the client's deadline. When `n` processes keep
/// updating one grant, only about one attempt in `n` succeeds.
const MAX_ATTEMPTS: u32 = 100;
const MAX_BACKOFF_MS: u64 = 40;

const MALFORMED: &str = "a store entry is malformed or was written by another application";
const CONTENDED: &str = "too many requests are updating the same store entry";

/// Stores grants, denials, and used proofs and tokens in OpenBao, for all processes that use the same mount and prefix.
///
/// Use a separate KVv2 mount that callers can't access. For mount `pep` and prefix `state`, the client's token needs
/// these capabilities:
///
/// ```hcl
/// path "pep/data/state/*"     { capabilities = ["create", "read", "update"] }
/// path "pep/metadata/state/*" { capabilities = ["list", "delete"] }
/// ```
///
/// A DPoP proof costs one write, a request with a grant one read and one write, and a single-use token two writes.
/// Concurrent requests in one process share the read and the write of a grant.
/// Expired entries are deleted during later writes. Grants and denials last at most an hour. A few minutes of clock
/// skew between processes is tolerated.
///
/// If OpenBao fails, the request fails with [`Code::StoreUnreachable`]. Don't set `delete_version_after` on the mount.
///
/// Configure it with `SECRETS_STORE`, or in Rust with `shared_store` on the `baokit::Enforcer` builder.
pub struct OpenBaoStore<H> {
    client: Arc<Client<H>>,
    mount: Mount,
    prefix: SecretPath,
    /// The actual mount, if it has more segments than assumed: `team/pep` for mount `team` and prefix `pep/state`.
    found: OnceLock<Mount>,
    sweeper: Sweeper,
    locks: Locks,
    queues: Queues,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    #[default]
    Used,
    Grant,
    Denial,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Document {
    kind: Kind,
    until_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    uses: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sender: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    decision_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy_version: Option<String>,
    #[serde(default)]
    writer: String,
}

impl Document {
    fn used(until: Duration) -> Self {
        Self { until_ms: millis(until), ..Self::default() }
    }

    fn of(decision: Remembered) -> Self {
        let Remembered { sender, uses, until, decision_id, policy_version } = decision;
        let kind = if uses.is_some() { Kind::Grant } else { Kind::Denial };
        let sender = sender.map(|key| key.to_hex());
        Self { kind, until_ms: millis(until), uses, sender, decision_id, policy_version, writer: String::new() }
    }

    /// Returns the document's decision, or `None` if it is malformed or of another kind.
    fn decision(&self) -> Option<Remembered> {
        let sender = match &self.sender {
            None => None,
            Some(text) => Some(Key::from_hex(text)?),
        };
        let is_one = match self.kind {
            Kind::Used => false,
            Kind::Grant => self.uses.is_some(),
            Kind::Denial => self.uses.is_none(),
        };
        let (decision_id, policy_version) = (self.decision_id.clone(), self.policy_version.clone());
        is_one.then(|| Remembered { sender, uses: self.uses, until: self.until(), decision_id, policy_version })
    }

    fn until(&self) -> Duration {
        Duration::from_millis(self.until_ms)
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

/// A document and its version for check-and-set. The version is 0 if the document doesn't exist.
#[derive(Default)]
struct Snapshot {
    document: Option<Document>,
    version: u64,
}

impl<H: Host> OpenBaoStore<H> {
    /// Creates a store below `prefix` in a KVv2 mount. No request is sent yet.
    ///
    /// # Errors
    /// [`baokit_core::Code::IllegalSegment`] or a related code if the mount or prefix is invalid.
    pub fn new(client: Arc<Client<H>>, mount: &str, prefix: &str) -> baokit_core::Result<Self> {
        let prefix = prefix.trim_end_matches('/');
        if prefix.is_empty() {
            return Err(baokit_core::Error::new(CoreCode::IllegalSegment).because("the store's prefix is empty"));
        }
        Ok(Self {
            client,
            mount: Mount::parse(mount)?,
            prefix: SecretPath::parse(prefix)?,
            found: OnceLock::new(),
            sweeper: Sweeper::default(),
            locks: Locks::default(),
            queues: Queues::default(),
        })
    }

    fn path(&self, folder: Folder, window: u64, key: &Key) -> String {
        format!("{}/{}/{window}/{}", self.prefix.wire(), folder.name, key.to_hex())
    }

    /// Returns the actual mount, and `path` relative to it.
    fn locate<'a>(&'a self, path: &'a str) -> (&'a str, &'a str) {
        let mount = self.found.get().unwrap_or(&self.mount).wire();
        (mount, path.get(mount.len().saturating_sub(self.mount.wire().len())..).unwrap_or_default())
    }

    /// Looks for a longer mount path after `mount` wasn't found, since a URI doesn't show where its mount ends. Caches
    /// it in `found`. Returns `true` if a mount other than `mount` is now known, so the request should be retried.
    async fn finds_other_mount(&self, mount: &str) -> bool {
        if self.locate("").0 != mount {
            return true;
        }
        let location = format!("{mount}/{}/", self.prefix.wire());
        let look = format!("sys/internal/ui/mounts/{}", location.trim_end_matches('/'));
        let Ok(response) = self.client.request("GET", &look, None).await else { return false };
        let found = response.expose().pointer("/data/path").and_then(|path| Mount::parse(&escape(path.as_str()?)).ok());
        let found = found
            .filter(|found| found.wire().len() > mount.len() && location.starts_with(&format!("{}/", found.wire())));
        found.is_some_and(|found| self.found.set(found).is_ok() || self.locate("").0 != mount)
    }

    async fn read(&self, path: &str) -> Result<Snapshot> {
        let (mount, below) = self.locate(path);
        let mut secret = self.client.kv2_read(mount, below, None, ReadOptions::new()).await;
        if may_be_missing_mount(&secret) && self.finds_other_mount(mount).await {
            let (mount, below) = self.locate(path);
            secret = self.client.kv2_read(mount, below, None, ReadOptions::new()).await;
        }
        match secret {
            Ok(secret) => {
                let document = Document::deserialize(secret.expose()).map_err(|_| store_error(MALFORMED))?;
                Ok(Snapshot { document: Some(document), version: secret.version() })
            }
            Err(error) if error.code() == CoreCode::SecretNotFound => Ok(Snapshot::default()),
            Err(error) => Err(failed(&error)),
        }
    }

    /// Applies `update` to the decision at `path`, in one write with the other updates that wait for it.
    async fn update(&self, path: &str, update: Update, now: Now) -> Result<Previous> {
        let ticket = self.queues.join(path, update, now.wall);
        let is_done = || ticket.result().is_some();
        let lock = self.locks.lock_unless(self.client.host(), path, self.client.settings().deadline(), is_done).await;
        // Another thread may have applied the update just before it released the lock.
        if let Some(lock) = lock.filter(|_| !is_done()) {
            let batch = ticket.batch();
            let results = self
                .change(&lock, None, |document, is_in_doubt| {
                    let (results, changed) = batch.apply(decision_of(document)?.as_ref(), is_in_doubt);
                    Ok((results, changed.map(Document::of)))
                })
                .await?;
            batch.complete(results);
        }
        ticket.result().cloned().ok_or_else(|| store_error(CONTENDED))
    }

    /// Updates the locked document atomically. `seen` is its assumed state, which saves the first read.
    ///
    /// `step` returns the result and the new document, if any, and is called again after a conflict. Its second
    /// argument is `true` if an earlier attempt may have been written.
    async fn change<T>(
        &self,
        lock: &Lock<'_>,
        seen: Option<Snapshot>,
        step: impl Fn(Option<&Document>, bool) -> Result<(T, Option<Document>)>,
    ) -> Result<T> {
        let host = self.client.host();
        let path = lock.name;
        let mut bytes = [0; 16];
        // Writer IDs must be unique, or two processes could each mistake the other's write for their own.
        host.try_random(&mut bytes).map_err(|_| store_error("the system has no source of randomness"))?;
        let writer = lower::encode_string(&bytes);
        let (mut before, mut seen) = (None, seen.filter(|_| !lock.has_waited));
        let mut is_in_doubt = false;
        for attempt in 1..=MAX_ATTEMPTS {
            let Snapshot { document, version } = match seen.take() {
                Some(seen) => seen,
                None => self.read(path).await?,
            };
            if document.as_ref().is_some_and(|document| document.writer == writer)
                && let Some(response) = before
            {
                // An earlier attempt succeeded, but its response was lost.
                return Ok(response);
            }
            let (response, next) = step(document.as_ref(), is_in_doubt)?;
            let Some(next) = next else { return Ok(response) };
            let value = serde_json::to_value(Document { writer: writer.clone(), ..next });
            let value = SecretValue::from(value.map_err(|_| store_error("an entry can't be serialised as JSON"))?);
            let (mount, below) = self.locate(path);
            let written = self.client.kv2_write_document(mount, below, &value, version).await;
            if may_be_missing_mount(&written) && self.finds_other_mount(mount).await {
                continue;
            }
            match written {
                Ok(_) => return Ok(response),
                // Another writer won, or the outcome is unknown. The next read resolves both cases.
                Err(error) if matches!(error.code(), CoreCode::CasConflict | CoreCode::Indeterminate) => {
                    if host.now().monotonic >= lock.end {
                        return Err(failed(&error));
                    }
                    is_in_doubt |= error.code() == CoreCode::Indeterminate;
                    before = Some(response);
                    self.back_off(attempt).await;
                }
                Err(error) => return Err(failed(&error)),
            }
        }
        Err(store_error(CONTENDED))
    }

    async fn back_off(&self, attempt: u32) {
        let mut byte = [0];
        self.client.host().random(&mut byte);
        let most = MAX_BACKOFF_MS.min(1 << attempt.min(6));
        let [byte] = byte;
        self.client.host().sleep(Duration::from_millis(u64::from(byte) * most / 256)).await;
    }

    /// Records a use at `path`. Returns `false` if an unexpired use is already recorded.
    async fn use_once(&self, path: &str, until: Duration, now: Now) -> Result<bool> {
        let lock = self.locks.lock(self.client.host(), path, self.client.settings().deadline()).await;
        let lock = lock.ok_or_else(|| store_error(CONTENDED))?;
        // Assume that the document doesn't exist, which is almost always true, to save a read.
        self.change(&lock, Some(Snapshot::default()), |document, _| match document {
            Some(document) if document.kind != Kind::Used => Err(store_error(MALFORMED)),
            Some(document) if now.wall < document.until() => Ok((false, None)),
            _ => Ok((true, Some(Document::used(until)))),
        })
        .await
    }

    /// Deletes a few expired documents. A failure doesn't affect the request.
    async fn sweep(&self, folder: Folder, now: Now) {
        let folders = format!("{}/{}/", self.prefix.wire(), folder.name);
        let (mount, folders) = self.locate(&folders);
        self.sweeper.sweep(&self.client, mount, folders, folder.name, folder.window(now.wall)).await;
    }
}

fn decision_of(document: Option<&Document>) -> Result<Option<Remembered>> {
    let malformed = || store_error(MALFORMED);
    document.map(|document| document.decision().ok_or_else(malformed)).transpose()
}

/// Returns `true` if the error could mean that the mount doesn't exist. That includes a denial, because OpenBao checks
/// policies before it looks up the mount.
fn may_be_missing_mount<T>(result: &baokit_core::Result<T>) -> bool {
    result.as_ref().is_err_and(|error| matches!(error.code(), CoreCode::MountNotFound | CoreCode::PermissionDenied))
}

fn store_error(reason: &'static str) -> Error {
    Error::new(Code::StoreUnreachable).because(reason)
}

fn failed(error: &baokit_core::Error) -> Error {
    Error::new(Code::StoreUnreachable).because(format!("the request to OpenBao failed with {}", error.code()))
}

impl<H: Host> Store for OpenBaoStore<H> {
    async fn insert_if_absent(&self, key: &Key, _by: &Key, until: Duration, now: Now) -> Result<bool> {
        let is_first = self.use_once(&self.path(USED, USED.window(until), key), until, now).await?;
        self.sweep(USED, now).await;
        Ok(is_first)
    }

    async fn insert_for(&self, key: &Key, _by: &Key, time: Duration, now: Now) -> Result<bool> {
        let until = now.wall.saturating_add(time.min(TOKENS.length()));
        let window = TOKENS.window(now.wall);
        for window in [window.saturating_sub(1), window] {
            if !self.use_once(&self.path(TOKENS, window, key), until, now).await? {
                return Ok(false);
            }
            self.sweep(TOKENS, now).await;
        }
        Ok(true)
    }

    async fn put(&self, key: &Key, mut new: Remembered, now: Now) -> Result<bool> {
        // Cap the lifetime at one window, since lookups go back only one window.
        new.until = new.until.min(now.wall.saturating_add(GRANTS.length()));
        let path = self.path(GRANTS, GRANTS.window(now.wall), key);
        let previous = self.update(&path, Update::Put(new.clone()), now).await?;
        self.sweep(GRANTS, now).await;
        Ok(decision::may_replace(previous.as_ref(), &new, now.wall))
    }

    async fn take_use(&self, key: &Key, sender: Option<&Key>, now: Now) -> Result<Taken> {
        let window = GRANTS.window(now.wall);
        for window in [window, window.saturating_sub(1)] {
            let update = Update::TakeUse { sender: sender.copied() };
            let previous = self.update(&self.path(GRANTS, window, key), update, now).await?;
            // The newer grant wins, even if it has no uses left.
            if decision::unexpired(previous.as_ref(), now.wall).is_some() {
                return Ok(decision::take(previous.as_ref(), sender, now.wall).0);
            }
        }
        Ok(Taken::Nothing)
    }
}

impl<H> fmt::Debug for OpenBaoStore<H> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenBaoStore")
            .field("mount", &self.mount.wire())
            .field("prefix", &self.prefix.wire())
            .finish_non_exhaustive()
    }
}
