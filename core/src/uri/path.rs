//! Standalone mounts and paths, outside a URI.
//!
//! **Notation**: `%XX` is an escape, and everything else is literal: a space, `*`, a backslash, a `%` that isn't
//! followed by two hexadecimal digits, and in a secret's path also `?` and `#`. Every name that baokit returns, from
//! list entries to [`SecretUri::path`](super::SecretUri::path), uses this notation and can be passed back unchanged.
//! Use [`escape`](super::escape) for names from other sources.
//!
//! `wire()` returns the exact text that follows `/v1/` in the request line. It is ASCII and contains nothing that a
//! browser's or Go's URL parser would change, such as dot segments or empty segments.

use std::borrow::Cow;
use std::str::FromStr;

use super::names::{Context, to_path_notation};
use super::{grammar, names};
use crate::error::{Code, Error, Result};

/// Declares a validated path type that stores its wire form.
macro_rules! wire_path_type {
    ($(#[doc = $doc:literal])+ $name:ident, $context:ident) => {
        $(#[doc = $doc])+
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Box<str>);

        impl $name {
            /// Validates `text` and converts it to wire form.
            ///
            /// # Errors
            /// [`Code::IllegalSegment`], [`Code::UriTooLong`], [`Code::TrailingSlash`].
            pub fn parse(text: &str) -> Result<Self> {
                canonicalize(text, Context::$context).map(Self)
            }

            /// The percent-encoded ASCII form for the request line, without leading or trailing slashes.
            #[must_use]
            pub fn wire(&self) -> &str {
                &self.0
            }

            /// The path in this module's notation. Parsing it returns an equal value.
            #[must_use]
            pub fn decoded(&self) -> Cow<'_, str> {
                to_path_notation(&self.0, Context::$context)
            }
        }

        impl FromStr for $name {
            type Err = Error;

            fn from_str(text: &str) -> Result<Self> {
                Self::parse(text)
            }
        }
    };
}

wire_path_type!(
    /// The path of a mount: one or more segments, with an optional trailing slash.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::{Code, uri::path::Mount};
    ///
    /// assert_eq!(Mount::parse("secret/").unwrap().wire(), "secret");
    /// assert_eq!(Mount::parse("team/kv").unwrap().wire(), "team/kv");
    /// assert_eq!(Mount::parse("team/../sys").unwrap_err().code(), Code::IllegalSegment);
    /// ```
    Mount,
    Mount
);

wire_path_type!(
    /// The path of a secret within its mount.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::uri::path::SecretPath;
    ///
    /// assert_eq!(SecretPath::parse("app/käse").unwrap().wire(), "app/k%C3%A4se");
    /// assert_eq!(SecretPath::parse("100% of *").unwrap().wire(), "100%25%20of%20%2A");
    /// ```
    SecretPath,
    Secret
);

wire_path_type!(
    /// The path of a raw request, such as `sys/health`, without `v1`, a leading or trailing slash, or a query.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// use baokit::{Code, uri::path::ApiPath};
    ///
    /// assert_eq!(ApiPath::parse("sys/health").unwrap().wire(), "sys/health");
    /// assert_eq!(ApiPath::parse("../sys/seal").unwrap_err().code(), Code::IllegalSegment);
    /// ```
    ApiPath,
    Api
);

impl Mount {
    /// Parses a single segment, such as the username in a login path.
    ///
    /// # Errors
    /// The errors of [`Mount::parse`], and [`Code::IllegalSegment`] if `text` contains a slash.
    pub fn one_name(text: &str) -> Result<Self> {
        if text.contains('/') {
            let error = Error::new(Code::IllegalSegment).about(format!("\"{}\"", names::excerpt(text)));
            return Err(error
                .because("a slash in a name")
                .with_advice("pass only the name, without a mount or folder"));
        }
        Self::parse(text)
    }
}

fn canonicalize(text: &str, context: Context) -> Result<Box<str>> {
    grammar::check_length(text.len())?;
    let (path, slash) = match text.strip_suffix('/') {
        Some(path) if !path.is_empty() => (path, true),
        _ => (text, false),
    };
    let mut out = String::with_capacity(text.len());
    names::append_canonical(path, context, &mut out)?;
    // Allow a trailing slash only on a mount, because OpenBao reports mounts with one.
    match context {
        Context::Api if slash => {
            Err(Error::new(Code::TrailingSlash).with_advice("remove the trailing slash; to list, use the method LIST"))
        }
        _ if slash && context != Context::Mount => Err(Error::new(Code::TrailingSlash)),
        _ => grammar::finish_canonical_form(out),
    }
}

/// The KVv2 endpoints that address a secret.
const KV2_ENDPOINTS: [&str; 7] = ["data", "metadata", "subkeys", "delete", "undelete", "destroy", "detailed-metadata"];

/// Returns `true` if a request in `mount` could reach a secret in another mount. For example, the secret `data/x` in
/// the mount `team` is requested as `team/data/data/x`. That is also the request for the secret `x` in a mount
/// `team/data`, or in a mount `data` of the namespace `team`. OpenBao never has both mounts, so the wrong one is
/// reached only if the intended mount doesn't exist.
///
/// Both arguments are in wire form. A folder's path ends in a slash.
pub(crate) fn is_ambiguous(mount: &str, path: &str) -> bool {
    let is_slash = |byte: &u8| *byte == b'/';
    let is_endpoint = |name: &[u8]| KV2_ENDPOINTS.iter().any(|endpoint| endpoint.as_bytes() == name);
    // Neither the mount's first name nor the path's last one can be mistaken for an endpoint.
    mount.as_bytes().split(is_slash).skip(1).any(is_endpoint)
        || path.as_bytes().rsplit(is_slash).skip(1).any(is_endpoint)
}
