//! Substring search over the paths and owners of the secrets below a prefix.

use serde::Serialize;

use super::backend::{DirectBackend, on_backend};
use super::list::{Walk, WalkProgress, none_if_unavailable};
use super::manage::OWNER_KEY;
use super::{Client, Operation};
use crate::call::kv2::list::{Folder, Items, ListDetail};
use crate::call::kv2::{ReadResponse, SecretLocation};
use crate::call::metadata;
use crate::error::{Code, Result};
use crate::host::Host;
use crate::uri::{Provider, SecretPrefix, SecretUri};

/// The maximum number of secrets whose metadata a search reads one by one, if it can't list the metadata in bulk.
pub(super) const MAX_METADATA_READS: usize = 1000;

/// How many folders a search lists before it may decide that a single scan would be cheaper.
const SAMPLE_FOLDERS: usize = 20;

/// A search pauses its lists and sends a single scan if it has found more than `MANY_FOLDERS_THRESHOLD` folders,
/// and the listed ones average fewer than `SMALL_FOLDER_THRESHOLD` secrets.
const MANY_FOLDERS_THRESHOLD: usize = 100;
const SMALL_FOLDER_THRESHOLD: usize = 20;

/// The result of a search.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// # client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
/// let found = client.search("openbao+kv2://secret/", "APP").await?;
/// assert_eq!(found.uris[0].as_str(), "openbao+kv2://secret/app");
/// assert!(found.is_complete);
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Search {
    /// The URIs of the matching secrets, sorted by path.
    pub uris: Vec<SecretUri>,
    /// Whether everything below the prefix was searched. The search is incomplete if a limit was reached, a name can't
    /// be used in a URI, a secret's metadata can't be read, or a list was incomplete.
    pub is_complete: bool,
}

impl<H: Host> Client<H> {
    /// Searches the secrets below a prefix by path or owner. Matches if the path, or `owner` in `custom_metadata`,
    /// contains `text`, ignoring case. An empty string matches every secret.
    ///
    /// Endpoints: `LIST mount/detailed-metadata/folder`, page by page. If that is denied, or there are many small
    /// folders, one `SCAN mount/detailed-metadata/folder`. If only that is unavailable, the lists continue. Without
    /// either, the keys are listed as in `Kv2::scan`, and `GET mount/metadata/path` fetches the owners of up to 1000
    /// secrets whose path doesn't match.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.write("openbao+kv2://secret/app/api", serde_json::json!({})).await?;
    /// let found = client.search("openbao+kv2://secret/", "API").await?;
    /// assert_eq!(found.uris[0].as_str(), "openbao+kv2://secret/app/api");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied) if neither scans nor lists are allowed;
    /// [`DeadlineExceeded`](crate::Code::DeadlineExceeded); those of [`Client::list`].
    pub async fn search(&self, prefix: impl AsRef<str>, text: &str) -> Result<Search> {
        let prefix = prefix.as_ref();
        let work = async {
            let prefix = self.parse_prefix(prefix)?;
            on_backend!(self, search(prefix.prefix(), text))
        };
        self.span("search", prefix).run(work).await
    }
}

impl<H: Host> DirectBackend<'_, H> {
    pub async fn search(&self, prefix: &SecretPrefix, text: &str) -> Result<Search> {
        let client = self.0;
        let folder = Folder::from_prefix(prefix);
        let text = text.to_lowercase();
        let deadline = client.host.now().monotonic.saturating_add(client.timeout);
        let slot = client.queue_for_slot(&client.searches);
        client.wait_for_slot(slot.as_ref(), deadline).await?;
        client.begin_with_deadline(deadline).search(prefix.provider(), &folder, &text).await
    }
}

impl<H: Host> Operation<'_, H> {
    /// Returns all secrets below `folder` with their metadata, or `None` if they can't be fetched in bulk.
    ///
    /// Tries paged lists first: OpenBao can't page a scan, and a detailed scan of a large folder takes minutes.
    pub(super) async fn secrets_with_metadata(&self, folder: &Folder) -> Result<Items> {
        // Don't trust an empty result: a server without detailed lists also returns nothing.
        let has_all = |walk: &Walk<'_>| walk.is_complete() && !walk.secrets.is_empty();
        let mut walk = Walk::new(folder, ListDetail::Detailed);
        let can_list = none_if_unavailable(walk.run(self, has_many_small_folders).await)?.is_some();
        if can_list && has_all(&walk) {
            return Ok(Some(walk.secrets));
        }
        let scanned = self.scan_in_one_request(folder, ListDetail::Detailed).await;
        let has_no_result = match &scanned {
            Ok(found) => found.is_none(),
            // With a single deadline, no time is left for the lists.
            Err(error) => error.code() == Code::DeadlineExceeded && self.client.has_timeout_per_page,
        };
        if !(has_no_result && can_list && walk.is_paused()) {
            return scanned;
        }
        let has_finished = none_if_unavailable(walk.run(self, |_| false).await)?.is_some();
        Ok((has_finished && has_all(&walk)).then_some(walk.secrets))
    }

    async fn search(&self, provider: Provider, folder: &Folder, text: &str) -> Result<Search> {
        let has_text = |name: &str| name.to_lowercase().contains(text);
        let mut found = Search { uris: Vec::new(), is_complete: true };
        if let Some(entries) = self.secrets_with_metadata(folder).await? {
            for entry in entries {
                let owner = entry.metadata.as_ref().and_then(|metadata| metadata.custom_metadata().get(OWNER_KEY));
                if has_text(&entry.name) || owner.is_some_and(|owner| has_text(owner)) {
                    found.add_match(provider, folder, &entry.name);
                }
            }
            found.uris.sort_unstable();
            return Ok(found);
        }
        let scan = self.scan_unescaped(folder).await?;
        found.is_complete = scan.is_complete;
        let mut reads = 0;
        for name in scan.keys {
            if has_text(&name) {
                found.add_match(provider, folder, &name);
                continue;
            }
            let Some((mount, path)) = folder.resolve_child(&name).filter(|_| reads < MAX_METADATA_READS) else {
                found.is_complete = false;
                continue;
            };
            reads += 1;
            self.begin_page();
            // Use `run` instead of the usual read, which records the last version seen of each secret. That table is
            // bounded, and a large search would evict the secrets that the application really uses.
            match self.run(metadata::read(SecretLocation::new(&mount, &path))).await {
                Ok(ReadResponse::Metadata(Some(metadata))) => {
                    if metadata.custom_metadata().get(OWNER_KEY).is_some_and(|owner| has_text(owner)) {
                        found.add_match(provider, folder, &name);
                    }
                }
                Ok(_) => {}
                Err(error) if error.code() == Code::PermissionDenied => found.is_complete = false,
                Err(error) => return Err(error),
            }
        }
        found.uris.sort_unstable();
        Ok(found)
    }
}

/// Returns `true` if one scan is cheaper than a round trip for each remaining folder.
fn has_many_small_folders(WalkProgress { listed, pending, secrets }: WalkProgress) -> bool {
    listed >= SAMPLE_FOLDERS && listed + pending > MANY_FOLDERS_THRESHOLD && secrets < listed * SMALL_FOLDER_THRESHOLD
}

impl Search {
    fn add_match(&mut self, provider: Provider, folder: &Folder, name: &str) {
        let uri = folder.resolve_child(name).and_then(|(mount, path)| SecretUri::new(provider, &mount, &path).ok());
        match uri {
            Some(uri) => self.uris.push(uri),
            None => self.is_complete = false,
        }
    }
}
