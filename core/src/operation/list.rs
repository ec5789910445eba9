//! Lists, page by page, and scans of all that lies below a folder.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::fmt;
use std::vec::IntoIter;

use serde::Serialize;

use super::backend::Backend;
use super::secrets_api::ViaSecretsApi;
use super::{Client, Operation};
use crate::call::Call;
use crate::call::kv2::list::{self, Entry, Folder, Item, Items, PageSize, Part};
use crate::error::{Code, Result};
use crate::host::Host;
use crate::uri::{escape, unescape};

/// How many names a page has where nothing else is said, and how many it may have.
const PAGE: usize = 1000;
const MAX_PAGE: usize = 10_000;

/// How many keys and folders a scan visits, and how deep, where it has to go from folder to folder.
pub(super) const MAX_SCAN: usize = 100_000;
const MAX_LEVELS: usize = 64;

/// A list of the names in a folder, fetched page by page.
///
/// Names come in the order of their bytes; a folder's ends in a slash, and a key of the same name comes apart from it.
/// They can be passed on as they are, to a read for example. What is made or deleted while the list is read is seen
/// or not, and nothing comes twice.
///
/// Without a [`limit`](Self::limit) one request fetches all names. With a limit, or of a detailed list, each page is a
/// request of its own, and one more makes sure that no policy has hidden the rest.
///
/// What this client wrote is in it, from OpenBao 2.7 on; in that of an older standby it may be missing for a moment.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// # let data = serde_json::json!({"token": "one"}).into();
/// # client.kv2_write("secret", "app", &data, None).await?;
/// let mut pages = client.kv2_list("secret", "")?.after("a").limit(100);
/// assert_eq!(pages.next(&client).await?, Some(vec!["app".to_owned()]));
/// # Ok(())
/// # });
/// ```
pub struct Pages<T = String> {
    folder: Folder,
    part: Part,
    /// What an item is returned as.
    shown: fn(Item) -> T,
    /// The last name that was fetched, unescaped.
    after: Option<String>,
    limit: usize,
    /// What to ask for next; none at the end.
    next: Option<PageSize>,
    /// Names that were fetched and not returned yet.
    waiting: IntoIter<Item>,
    is_complete: bool,
}

impl Pages {
    pub(super) fn names(folder: Folder) -> Self {
        Self::new(folder, Part::Names, |item| item.name)
    }
}

impl Pages<Entry> {
    pub(super) fn detailed(folder: Folder) -> Self {
        let entry = |item: Item| Entry { name: item.name, metadata: item.metadata.map(|metadata| *metadata) };
        Self::new(folder, Part::Detailed, entry)
    }
}

impl<T> Pages<T> {
    fn new(folder: Folder, part: Part, shown: fn(Item) -> T) -> Self {
        // A detailed list is paged, because OpenBao reads the metadata of each key for it.
        let next = if part == Part::Detailed { PageSize::Limit(PAGE) } else { PageSize::All };
        Self {
            folder,
            part,
            shown,
            after: None,
            limit: PAGE,
            next: Some(next),
            waiting: Vec::new().into_iter(),
            is_complete: false,
        }
    }

    /// Starts after this name, whether it exists or not: `app`, or `app/` for a folder. It is written as in a path.
    #[must_use]
    pub fn after(mut self, name: impl Into<String>) -> Self {
        self.after = Some(unescape(&name.into()).into_owned());
        self
    }

    /// Sets how many names a page has at most: 1 to 10,000, 1000 by default. A number outside is changed to the nearest
    /// one.
    #[must_use]
    pub fn limit(mut self, names: usize) -> Self {
        self.limit = names.clamp(1, MAX_PAGE);
        self.next = Some(PageSize::Limit(self.limit));
        self
    }

    /// Whether the list was complete. It is false until [`next`](Self::next) has returned none. It stays false if a
    /// policy both hides names and limits the size of pages: then there may be more names that can't be fetched.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # let data = serde_json::json!({"token": "one"}).into();
    /// # client.kv2_write("secret", "app", &data, None).await?;
    /// let mut pages = client.kv2_list("secret", "")?;
    /// while let Some(names) = pages.next(&client).await? {
    ///     println!("{names:?}");
    /// }
    /// assert!(pages.is_complete());
    /// # Ok(())
    /// # });
    /// ```
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_complete && self.waiting.len() == 0
    }

    /// Fetches the next page; none after the last. An empty or missing folder has no page. After an error, call it
    /// again for the same page.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # let data = serde_json::json!({"token": "one"}).into();
    /// # client.kv2_write("secret", "app", &data, None).await?;
    /// let mut pages = client.kv2_list("secret", "")?;
    /// while let Some(names) = pages.next(&client).await? {
    ///     println!("{names:?}");
    /// }
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::PermissionDenied`] without the capability `list` on the folder (`mount/metadata/…/`, of a detailed
    /// list `mount/detailed-metadata/…/`).
    pub async fn next<H: Host>(&mut self, client: &Client<H>) -> Result<Option<Vec<T>>> {
        if self.waiting.len() == 0 && self.next.is_some() {
            match client.backend() {
                Backend::Direct(_) => self.fetch(&client.begin()).await?,
                Backend::SecretsApi(api) => self.fetch_from_api(&api).await?,
            }
        }
        let page = self.waiting.by_ref().take(self.limit).map(|mut item| {
            escape_name(&mut item.name);
            (self.shown)(item)
        });
        Ok(Some(page.collect::<Vec<T>>()).filter(|page| !page.is_empty()))
    }

    /// Fetches the next names from a Secrets API.
    async fn fetch_from_api<H: Host>(&mut self, api: &ViaSecretsApi<'_, H>) -> Result<()> {
        if self.part != Part::Names {
            // The API lists names only, so this fails as every request for OpenBao does.
            return self.fetch(&api.0).await;
        }
        let prefix = self.folder.uri(api.0.client.settings.provider());
        let after = escape(self.after.as_deref().unwrap_or_default());
        let (names, is_complete) = api.names(&prefix, &after, self.limit).await?;
        let items: Vec<_> =
            names.iter().map(|name| Item { name: unescape(name).into_owned(), metadata: None }).collect();
        if is_complete || items.is_empty() {
            self.next = None;
        }
        if let Some(last) = items.last() {
            self.after = Some(last.name.clone());
        }
        (self.is_complete, self.waiting) = (is_complete, items.into_iter());
        Ok(())
    }

    /// Fetches the next names, unescaped, unless there are none left.
    async fn fetch<H: Host>(&mut self, operation: &Operation<'_, H>) -> Result<()> {
        let mut was_too_large = false;
        while self.waiting.len() == 0
            && let Some(size) = self.next
        {
            let call = list::list(&self.folder, self.part, self.after.as_deref(), size);
            let found = match operation.look_into(&self.folder, call).await {
                // Perhaps it is only the size of the page that a policy forbids.
                Err(error) if error.code() == Code::PermissionDenied && size != PageSize::Allowed => {
                    self.next = Some(PageSize::Allowed);
                    continue;
                }
                Err(error) if error.code() == Code::AnswerTooLarge && size == PageSize::All && !was_too_large => {
                    was_too_large = true;
                    self.next = Some(PageSize::Limit(MAX_PAGE));
                    continue;
                }
                found => found?,
            };
            let is_end = found.is_some();
            let mut items = found.unwrap_or_default();
            let count = items.len();
            if let Some(after) = &self.after {
                // A server that knows no pages answers with all there is.
                items.retain(|item| item.name > *after);
            }
            (self.next, self.is_complete) = match size {
                // Policies hide names of a page that is complete, so a short page need not be the last.
                PageSize::Limit(limit) if count < limit => (Some(PageSize::All), false),
                PageSize::Limit(limit) if count == limit && !items.is_empty() => (self.next, false),
                PageSize::Allowed if !items.is_empty() => (self.next, false),
                PageSize::Allowed => (None, is_end),
                PageSize::Limit(_) | PageSize::All => (None, true),
            };
            if let Some(last) = items.last() {
                self.after = Some(last.name.clone());
            }
            self.waiting = items.into_iter();
        }
        Ok(())
    }
}

/// Escapes a name, as paths are written.
fn escape_name(name: &mut String) {
    if let Cow::Owned(escaped) = escape(name) {
        *name = escaped;
    }
}

// By hand, so that `T` need not be `Debug`; and without the names that wait, which may be thousands.
impl<T> fmt::Debug for Pages<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pages")
            .field("folder", &self.folder)
            .field("after", &self.after)
            .field("limit", &self.limit)
            .finish_non_exhaustive()
    }
}

/// All secrets below a folder.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// # client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
/// let found = client.kv2_scan("secret", "").await?;
/// assert_eq!((found.keys, found.is_complete), (vec!["app".to_owned()], true));
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Scan {
    /// The paths of the secrets below the folder, in the order of their bytes. They can be passed on unchanged.
    pub keys: Vec<String>,
    /// Whether these are all: not where the bounds of a scan were reached, where a folder has a name that no request
    /// can have, nor where a list is not complete (see [`Pages::is_complete`]).
    pub is_complete: bool,
}

impl<H: Host> Operation<'_, H> {
    /// Sends a call about a folder, after a look whether its mount is KVv2: the names that another engine or mount
    /// returns look no different.
    pub(super) async fn look_into(&self, folder: &Folder, call: Call<Items>) -> Result<Items> {
        self.enter().await?;
        let (at, is_ambiguous) = (folder.at(), folder.is_ambiguous());
        let asked = if is_ambiguous { self.require_kv2(at).await } else { self.is_kv2(at).await.map(drop) };
        match asked {
            Ok(()) => self.run(call).await,
            // A token without any right below the mount is not told of it. Then the list is refused as well, and that
            // error names the missing right.
            Err(error) if error.code() == Code::MountNotFound && !is_ambiguous => match self.run(call).await {
                Err(denied) if denied.code() == Code::PermissionDenied => Err(denied),
                _ => Err(error),
            },
            Err(error) => Err(error.about(at.key())),
        }
    }

    /// What `keys_below` finds, escaped as paths are written. A search needs the names unescaped.
    pub(super) async fn scan(&self, folder: &Folder) -> Result<Scan> {
        let mut scan = self.keys_below(folder).await?;
        scan.keys.iter_mut().for_each(escape_name);
        Ok(scan)
    }

    /// Scans a folder by one request; none if this token or this server does not allow that.
    pub(super) async fn scan_at_once(&self, folder: &Folder, part: Part) -> Result<Items> {
        let found = unless_unavailable(self.look_into(folder, list::scan(folder, part)).await)?;
        // An older server takes the scan for a read, and finds nothing.
        Ok(found.flatten().filter(|found| !found.is_empty()))
    }

    /// All keys below a folder, unescaped: by one request if that is possible, else from folder to folder.
    pub(super) async fn keys_below(&self, folder: &Folder) -> Result<Scan> {
        let Walk { secrets, is_complete } = match self.scan_at_once(folder, Part::Names).await? {
            Some(secrets) => Walk { secrets, is_complete: true },
            None => self.walk(folder, Part::Names, |_| false).await?,
        };
        let mut keys: Vec<_> = secrets.into_iter().map(|item| item.name).collect();
        keys.sort_unstable();
        Ok(Scan { keys, is_complete })
    }

    /// Lists `root` and its subfolders breadth first. `should_stop` is called after each folder.
    pub(super) async fn walk(&self, root: &Folder, part: Part, should_stop: fn(WalkProgress) -> bool) -> Result<Walk> {
        let mut walk = Walk { secrets: Vec::new(), is_complete: true };
        let (mut pending, mut visited, mut listed) = (VecDeque::from([String::new()]), 0, 0);
        while let Some(prefix) = pending.pop_front() {
            let Some(folder) = (if prefix.is_empty() { Some(root.clone()) } else { root.enter(&prefix) }) else {
                walk.is_complete = false;
                continue;
            };
            let mut pages = Pages::new(folder, part, |item| item);
            loop {
                pages.fetch(self).await?;
                if pages.waiting.len() == 0 {
                    break;
                }
                for Item { name, metadata } in pages.waiting.by_ref() {
                    visited += 1;
                    if visited > MAX_SCAN {
                        return Ok(Walk { is_complete: false, ..walk });
                    }
                    let path = [prefix.as_str(), name.as_str()].concat();
                    if path.matches('/').count() > MAX_LEVELS {
                        walk.is_complete = false;
                    } else if name.ends_with('/') {
                        pending.push_back(path);
                    } else {
                        walk.secrets.push(Item { name: path, metadata });
                    }
                }
            }
            walk.is_complete &= pages.is_complete;
            listed += 1;
            if should_stop(WalkProgress { listed, pending: pending.len(), secrets: walk.secrets.len() }) {
                return Ok(Walk { is_complete: false, ..walk });
            }
        }
        Ok(walk)
    }
}

/// The secrets below a folder, named by their unescaped paths from that folder.
pub(super) struct Walk {
    pub secrets: Vec<Item>,
    pub is_complete: bool,
}

/// How many folders a walk has listed and queued, and how many secrets it has found.
pub(super) struct WalkProgress {
    pub listed: usize,
    pub pending: usize,
    pub secrets: usize,
}

/// Returns `None` if the error means that the token or the server doesn't support this way of listing.
pub(super) fn unless_unavailable<T>(result: Result<T>) -> Result<Option<T>> {
    result.map(Some).or_else(|error| match error.code() {
        Code::PermissionDenied
        | Code::NotSupported
        | Code::NotFound
        | Code::RequestRejected
        | Code::MalformedAnswer
        | Code::AnswerTooLarge => Ok(None),
        _ => Err(error),
    })
}
