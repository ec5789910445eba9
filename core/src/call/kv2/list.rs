//! The names in a folder of a KVv2 mount: lists, page by page, and scans, which include all folders below.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;

use super::Address;
use crate::call::metadata::Metadata;
use crate::call::object::Object;
use crate::call::{Answer, Call, Parser, Replay, RequestSpec};
use crate::error::Result;
use crate::http::Method;
use crate::uri::path::{Mount, SecretPath, is_ambiguous};
use crate::uri::{SecretPrefix, escape};

/// How much a list tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    /// The names.
    Names,
    /// The names, and the metadata of each secret.
    Detailed,
}

/// A folder of a mount, validated and escaped for the request line. The root has an empty path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Folder {
    mount: Box<str>,
    path: Box<str>,
}

impl Folder {
    /// Parses the name of a folder, with a slash at its end or without. An empty name is the root.
    pub fn parse(mount: &str, folder: &str) -> Result<Self> {
        let mount = Mount::parse(mount)?;
        let path = match folder.strip_suffix('/').unwrap_or(folder) {
            "" => "".into(),
            path => SecretPath::parse(path)?.wire().into(),
        };
        Ok(Self { mount: mount.wire().into(), path })
    }

    pub fn of(prefix: &SecretPrefix) -> Self {
        Self { mount: prefix.mount_wire().into(), path: prefix.path_wire().into() }
    }

    /// The secret or folder of this name, as a list of the folder has named it. None if no request can name it, such as a
    /// name that is no UTF-8.
    pub fn below(&self, names: &str) -> Option<(Mount, SecretPath)> {
        let slash = if self.path.is_empty() { "" } else { "/" };
        let names = names.strip_suffix('/').unwrap_or(names);
        let path = SecretPath::parse(&[&self.path, slash, &escape(names)].concat()).ok()?;
        Some((Mount::parse(&self.mount).ok()?, path))
    }

    /// The folder of this name in this one.
    pub fn enter(&self, names: &str) -> Option<Self> {
        let (mount, path) = self.below(names)?;
        Some(Self { mount: mount.wire().into(), path: path.wire().into() })
    }

    /// The URI of the folder.
    pub fn uri(&self, provider: crate::uri::Provider) -> String {
        let slash = if self.path.is_empty() { "" } else { "/" };
        [provider.as_str(), "://", &self.mount, "/", &self.path, slash].concat()
    }

    /// The address that lists go to, to see whether another mount could answer them.
    pub fn at(&self) -> Address<'_> {
        Address { mount: &self.mount, path: "metadata/" }
    }

    /// Whether the same request could list a folder of another mount; see [`is_ambiguous`].
    pub fn is_ambiguous(&self) -> bool {
        is_ambiguous(&self.mount, &[&self.path, "/"].concat())
    }

    fn target(&self, part: Part, query: &str) -> String {
        let part = if part == Part::Names { "metadata" } else { "detailed-metadata" };
        let slash = if self.path.is_empty() { "" } else { "/" };
        ["/v1/", &self.mount, "/", part, slash, &self.path, query].concat()
    }
}

/// What lies in a folder: a key, with its metadata where a detailed list was asked for, or a folder.
/// See [`Client::kv2_list_detailed`](crate::Client::kv2_list_detailed).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Entry {
    /// The name, as paths take it. That of a folder ends in a slash.
    pub name: String,
    /// The key's metadata; none of a folder.
    pub metadata: Option<Metadata>,
}

/// What a list tells of a key or a folder. It is small where there is only a name: lists can be long.
#[derive(Debug)]
pub(crate) struct Item {
    /// Unescaped.
    pub name: String,
    pub metadata: Option<Box<Metadata>>,
}

/// The items of a list; none for a 404: there is nothing, or nothing that the token may see.
pub(crate) type Items = Option<Vec<Item>>;

fn call(folder: &Folder, part: Part, query: &str) -> Call<Items> {
    let parser: Parser<Items> = match part {
        Part::Names => |spec, answer| parse(spec, answer, names),
        Part::Detailed => |spec, answer| parse(spec, answer, entries),
    };
    Call::new(Method::Get, folder.target(part, query), Replay::Harmless, parser)
}

fn parse(spec: &RequestSpec, answer: Answer, items: fn(Object) -> Option<Vec<Item>>) -> Result<Items> {
    if answer.is_not_found() { Ok(None) } else { answer.data_as(spec, items).map(Some) }
}

/// The names; none if the data has other fields only, which is no answer to a list. An empty scan is an empty object.
fn names(data: Object) -> Option<Vec<Item>> {
    let names: Vec<String> = if data.entries()?.is_empty() { Vec::new() } else { data.get("keys")? };
    Some(names.into_iter().map(|name| Item { name, metadata: None }).collect())
}

fn entries(mut data: Object) -> Option<Vec<Item>> {
    let about = data.object("key_info");
    let mut items = names(data)?;
    if items.is_empty() {
        return Some(items);
    }
    let mut about = about?;
    for item in &mut items {
        // For a folder, OpenBao gives the metadata of the secret of the same name, if there is one.
        if let Some(about) = about.object(&item.name).filter(|about| !item.name.ends_with('/') && about.has("versions"))
        {
            item.metadata = Metadata::parse(about)?.map(Box::new);
        }
    }
    Some(items)
}

/// How many names are asked for at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PageSize {
    /// At most so many names.
    Limit(usize),
    /// All of it. A policy that caps the size of pages refuses that.
    All,
    /// As many as the policy allows.
    Allowed,
}

/// `GET mount/metadata/path?list=true`: the names that follow `after`.
pub(crate) fn list(folder: &Folder, part: Part, after: Option<&str>, size: PageSize) -> Call<Items> {
    let mut query = match size {
        PageSize::Limit(names) => format!("?list=true&limit={names}"),
        PageSize::All => "?list=true&limit=2147483647".to_owned(),
        // OpenBao doesn't know the last parameter, and warns of it. This makes the end of a list a 200, so that a 404 means
        // a page on which all names are hidden from this token.
        PageSize::Allowed => "?list=true&limit=0&end=200".to_owned(),
    };
    if let Some(after) = after {
        query.push_str("&after=");
        query.extend(utf8_percent_encode(after, NON_ALPHANUMERIC));
    }
    let call = call(folder, part, &query);
    if part == Part::Detailed && !matches!(size, PageSize::Limit(_)) { call.expensive() } else { call }
}

/// `GET mount/metadata/path?scan=true`: all secrets below the folder.
pub(crate) fn scan(folder: &Folder, part: Part) -> Call<Items> {
    call(folder, part, "?scan=true").expensive()
}
