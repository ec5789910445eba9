//! Exports core's parsers for secret URIs, prefixes and pointers.

use std::fmt;
use std::sync::Arc;

use baokit_core::uri::ParseOptions;
use baokit_core::uri::path::Mount;
use baokit_core::{Code, Error};

use crate::error::Result;

/// Percent-encodes a literal name for use in a mount or path argument, where `%XX` is an escape. Names that baokit
/// returns are already escaped.
#[uniffi::export]
pub fn escape(name: &str) -> String {
    baokit_core::uri::escape(name).into_owned()
}

/// Returns the URI of `name` in `folder`, or of one `key` in that secret. Pass the name as it was listed, and the key
/// as it is in the secret. A name that ends in a slash yields the URI of that subfolder.
#[uniffi::export(default(key = None))]
pub fn join_uri(folder: &str, name: &str, key: Option<String>) -> Result<String> {
    Ok(baokit_core::uri::join(folder, name, key.as_deref())?)
}

fn parse_mounts(mounts: Option<Vec<String>>) -> Result<Vec<Mount>> {
    Ok(mounts.unwrap_or_default().iter().map(|mount| Mount::parse(mount)).collect::<baokit_core::Result<_>>()?)
}

/// The canonical URI of one secret, or of one key in it.
#[derive(Debug, PartialEq, Eq, Hash, uniffi::Object)]
#[uniffi::export(Display, Eq, Hash)]
pub struct SecretUri(baokit_core::SecretUri);

#[uniffi::export]
impl SecretUri {
    /// Parses a URI. `accept_legacy` allows double slashes and surrounding whitespace. `mounts` lists multi-segment
    /// mounts, such as `team/kv`, that the URI may start with. A separate `mount` is always rejected, because the URI
    /// already contains one.
    #[uniffi::constructor(default(accept_legacy = false, mount = None, mounts = None))]
    pub fn parse(text: &str, accept_legacy: bool, mount: Option<String>, mounts: Option<Vec<String>>) -> Result<Self> {
        let mounts = parse_mounts(mounts)?;
        let options = ParseOptions::new().accept_legacy(accept_legacy).mount(mount.as_deref()).mounts(&mounts);
        Ok(Self(options.parse(text)?))
    }

    /// The provider and engine, such as `openbao+kv2`.
    pub fn provider(&self) -> String {
        self.0.provider().to_string()
    }

    /// The mount, decoded.
    pub fn mount(&self) -> String {
        self.0.mount().into_owned()
    }

    /// The path below the mount, decoded.
    pub fn path(&self) -> String {
        self.0.path().into_owned()
    }

    /// The key in the secret, decoded, if the URI has one.
    pub fn fragment(&self) -> Option<String> {
        self.0.fragment().map(Into::into)
    }

    /// The version, if the URI has one.
    pub fn version(&self) -> Option<u64> {
        self.0.version().map(u64::from)
    }
}

impl fmt::Display for SecretUri {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The canonical prefix of a list, a search or a policy.
#[derive(Debug, PartialEq, Eq, Hash, uniffi::Object)]
#[uniffi::export(Display, Eq, Hash)]
pub struct SecretPrefix(pub(crate) baokit_core::uri::SecretPrefix);

#[uniffi::export]
impl SecretPrefix {
    /// Parses a prefix. With `wildcard`, it may end in a slash and a star.
    // The doc comment spells out "a slash and a star", because Kotlin would parse those characters as a nested comment.
    #[uniffi::constructor(default(accept_legacy = false, wildcard = false, mount = None, mounts = None))]
    pub fn parse(
        text: &str,
        accept_legacy: bool,
        wildcard: bool,
        mount: Option<String>,
        mounts: Option<Vec<String>>,
    ) -> Result<Self> {
        let mounts = parse_mounts(mounts)?;
        let options = ParseOptions::new().accept_legacy(accept_legacy).wildcard(wildcard);
        let options = options.mount(mount.as_deref()).mounts(&mounts);
        Ok(Self(options.parse_prefix(text)?))
    }
}

impl fmt::Display for SecretPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A pointer to a credential outside any mount: `file:store:name` or `db:credentials:uuid`.
#[derive(Debug, PartialEq, Eq, Hash, uniffi::Object)]
#[uniffi::export(Display, Eq, Hash)]
pub struct SecretPointer(baokit_core::uri::SecretPointer);

#[uniffi::export]
impl SecretPointer {
    /// Parses a pointer.
    #[uniffi::constructor]
    pub fn parse(text: &str) -> Result<Self> {
        Ok(Self(baokit_core::uri::SecretPointer::parse(text)?))
    }
}

impl fmt::Display for SecretPointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A URI or a pointer.
#[allow(missing_docs, reason = "each variant's only field is the parsed value")]
#[derive(uniffi::Enum)]
pub enum SecretRef {
    /// A secret URI.
    Uri { uri: Arc<SecretUri> },
    /// A pointer.
    Pointer { pointer: Arc<SecretPointer> },
}

/// Parses a pointer or a URI.
#[uniffi::export]
pub fn parse_secret_ref(text: &str) -> Result<SecretRef> {
    use baokit_core::uri::SecretRef as Ref;
    Ok(match Ref::parse(text)? {
        Ref::Uri(uri) => SecretRef::Uri { uri: Arc::new(SecretUri(uri)) },
        Ref::Pointer(pointer) => SecretRef::Pointer { pointer: Arc::new(SecretPointer(pointer)) },
        // Core may add a notation that this crate doesn't know yet.
        _ => return Err(Error::new(Code::Internal).because("this kind of reference is not supported here").into()),
    })
}
