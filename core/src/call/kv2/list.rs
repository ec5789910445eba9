//! Listing KVv2 folders: paginated lists and recursive scans.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::SecretLocation;
use crate::call::metadata::Metadata;
use crate::call::object::Object;
use crate::call::response::Envelope;
use crate::call::{Call, Parser, RequestSpec, RetrySafety, ServerResponse};
use crate::error::Result;
use crate::http::Method;
use crate::uri::path::{Mount, SecretPath, is_ambiguous};
use crate::uri::{Kv1Uri, SecretPrefix, escape};

/// The level of detail of a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ListDetail {
    /// Only the names.
    Names,
    /// The names, and the metadata of each secret.
    Detailed,
}

/// A folder of a mount, validated and escaped for the request line. The root has an empty path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Folder {
    mount: Box<str>,
    path: Box<str>,
    pub is_kv1: bool,
}

impl Folder {
    /// Parses a folder name, with an optional trailing slash. An empty name is the root.
    pub fn parse(mount: &str, folder: &str) -> Result<Self> {
        let mount = Mount::parse(mount)?;
        let path = match folder.strip_suffix('/').unwrap_or(folder) {
            "" => "".into(),
            path => SecretPath::parse(path)?.wire().into(),
        };
        Ok(Self { mount: mount.wire().into(), path, is_kv1: false })
    }

    pub fn from_prefix(prefix: &SecretPrefix) -> Self {
        Self { mount: prefix.mount_wire().into(), path: prefix.path_wire().into(), is_kv1: false }
    }

    pub fn from_kv1(folder: &Kv1Uri) -> Self {
        Self { mount: folder.mount.as_str().into(), path: folder.path.as_str().into(), is_kv1: true }
    }

    /// Resolves a listed name relative to this folder. Returns `None` if no request can address it, for example because
    /// it isn't valid UTF-8.
    pub fn resolve_child(&self, names: &str) -> Option<(Mount, SecretPath)> {
        let slash = if self.path.is_empty() { "" } else { "/" };
        let names = names.strip_suffix('/').unwrap_or(names);
        let path = SecretPath::parse(&[&self.path, slash, &escape(names)].concat()).ok()?;
        Some((Mount::parse(&self.mount).ok()?, path))
    }

    /// Returns the subfolder `names`, or `None` if no request can address it.
    pub fn subfolder(&self, names: &str) -> Option<Self> {
        let (mount, path) = self.resolve_child(names)?;
        Some(Self { mount: mount.wire().into(), path: path.wire().into(), is_kv1: self.is_kv1 })
    }

    /// The URI of the folder.
    pub fn uri(&self, provider: crate::uri::Provider) -> String {
        let slash = if self.path.is_empty() { "" } else { "/" };
        [provider.as_str(), "://", &self.mount, "/", &self.path, slash].concat()
    }

    /// Returns a stand-in secret address in this folder's mount. It is used to check the mount's engine, and whether
    /// another mount could serve the list request.
    pub fn mount_check_address(&self) -> SecretLocation<'_> {
        SecretLocation { mount: &self.mount, path: "metadata/" }
    }

    /// Returns `true` if the request could list a folder in another mount; see [`is_ambiguous`].
    pub fn is_ambiguous(&self) -> bool {
        is_ambiguous(&self.mount, &[&self.path, "/"].concat())
    }

    fn target(&self, part: ListDetail, query: &str) -> String {
        if self.is_kv1 {
            // Omit `query`: KVv1 has no pagination, and would warn about the unknown parameters.
            return ["/v1/", &self.mount, "/", &self.path, "?list=true"].concat();
        }
        let part = if part == ListDetail::Names { "metadata" } else { "detailed-metadata" };
        let slash = if self.path.is_empty() { "" } else { "/" };
        ["/v1/", &self.mount, "/", part, slash, &self.path, query].concat()
    }
}

/// An entry of a folder: a subfolder, or a secret with its metadata if a detailed list was requested.
/// See `Kv2::list_detailed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Entry {
    /// The name, ready to use in a path. A folder's name ends in a slash.
    pub name: String,
    /// The secret's metadata, or `None` for a folder or if the list has no details.
    pub metadata: Option<Metadata>,
}

/// A listed secret or folder. The metadata is boxed to keep long lists of plain names small.
#[derive(Debug)]
pub(crate) struct Item {
    /// The unescaped name.
    pub name: String,
    pub metadata: Option<Box<Metadata>>,
}

impl Item {
    pub fn named(name: String) -> Self {
        Self { name, metadata: None }
    }
}

/// The items of a list, or `None` for a 404: the folder is empty, or the token can't see any of its entries.
pub(crate) type Items = Option<Vec<Item>>;

fn list_call(folder: &Folder, part: ListDetail, query: &str) -> Call<Items> {
    let parser: Parser<Items> = match part {
        ListDetail::Names => parse_names,
        ListDetail::Detailed => |spec, response| parse(spec, response, extract_detailed),
    };
    Call::new(Method::Get, folder.target(part, query), RetrySafety::Harmless, parser)
}

fn parse(spec: &RequestSpec, response: ServerResponse, items: fn(Object) -> Option<Vec<Item>>) -> Result<Items> {
    if response.is_not_found() { Ok(None) } else { response.data_as(spec, items).map(Some) }
}

/// Parses a list of names. A successful response is deserialized directly, because [`parse`] would build a JSON tree of
/// all names and then copy them.
fn parse_names(spec: &RequestSpec, response: ServerResponse) -> Result<Items> {
    #[derive(Deserialize)]
    struct Keys {
        keys: Vec<String>,
    }
    match response.response.deserialize().filter(|_| response.is_success()) {
        Some(Envelope { data: Keys { keys } }) => Ok(Some(keys.into_iter().map(Item::named).collect())),
        None => parse(spec, response, extract_names),
    }
}

/// Extracts the names from `keys`. An empty `data` object is an empty list, which is how OpenBao reports a scan that
/// found nothing. Returns `None` for any other object without `keys`.
fn extract_names(data: Object) -> Option<Vec<Item>> {
    let names: Vec<String> = if data.entries()?.is_empty() { Vec::new() } else { data.get("keys")? };
    Some(names.into_iter().map(Item::named).collect())
}

fn extract_detailed(mut data: Object) -> Option<Vec<Item>> {
    let about = data.object("key_info");
    let mut items = extract_names(data)?;
    if items.is_empty() {
        return Some(items);
    }
    let mut about = about?;
    for item in &mut items {
        // Skip folders: for a folder, OpenBao returns the metadata of the secret with the same name, if any.
        if let Some(about) = about.object(&item.name).filter(|about| !item.name.ends_with('/') && about.has("versions"))
        {
            item.metadata = Metadata::parse(about)?.map(Box::new);
        }
    }
    Some(items)
}

/// How many names to request per page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PageSize {
    /// At most this many names.
    Limit(usize),
    /// All names. A policy that limits the page size rejects this.
    All,
    /// As many as the policy allows.
    Allowed,
}

/// `GET mount/metadata/path?list=true`: the names that follow `after`.
pub(crate) fn list(folder: &Folder, part: ListDetail, after: Option<&str>, size: PageSize) -> Call<Items> {
    let mut query = match size {
        PageSize::Limit(names) => format!("?list=true&limit={names}"),
        PageSize::All => "?list=true&limit=2147483647".to_owned(),
        // OpenBao doesn't know the parameter `end`, so it adds a warning. With a warning, the empty page at the end of
        // a list has status 200 instead of 404. A 404 then means that the page has names, but that all of them are
        // hidden from this token.
        PageSize::Allowed => "?list=true&limit=0&end=200".to_owned(),
    };
    if let Some(after) = after {
        query.push_str("&after=");
        query.extend(utf8_percent_encode(after, NON_ALPHANUMERIC));
    }
    let call = list_call(folder, part, &query);
    if part == ListDetail::Detailed && !matches!(size, PageSize::Limit(_)) { call.expensive() } else { call }
}

/// `GET mount/metadata/path?scan=true`: all secrets below the folder.
pub(crate) fn scan(folder: &Folder, part: ListDetail) -> Call<Items> {
    list_call(folder, part, "?scan=true").expensive()
}
