//! A reference to a secret, and the filters that encode its value.

use baokit::reference::{Kind, Reference as Parsed, classify};
use baokit::uri::Engine;
use base64ct::{Base64, Base64Unpadded, Encoding};
use percent_encoding::percent_encode;
use serde_json::Value;
use zeroize::Zeroizing;

use super::sources::Values;
use crate::error::{Error, Result};
use crate::transfer::{inline_json, text};
use crate::{shell, uri};

/// Each filter can multiply a value's size.
const MAX_FILTERS: usize = 3;

pub type Bytes = Zeroizing<Vec<u8>>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    pub uri: String,
    pub is_optional: bool,
    /// Whether it selects all secrets below a folder.
    pub is_folder: bool,
    /// Whether it was given as a short path, which may be in either KV version. `uri` then has the scheme of KVv2.
    pub is_short: bool,
}

impl Reference {
    /// Returns `None` if `text` isn't meant as a reference.
    pub fn parse(text: &str) -> Option<Self> {
        let Parsed { uri, is_optional } = Parsed::parse(text)?;
        Some(Self { uri: uri.to_owned(), is_optional, is_folder: false, is_short: false })
    }

    /// Like [`Self::parse`], but also accepts a short path.
    pub fn parse_argument(text: &str) -> Option<Self> {
        let Parsed { uri: path, is_optional } = Parsed::split(text);
        let short = || uri::from_short_path(path).filter(|_| path.contains('/'));
        Self::parse(text).or_else(|| Some(Self { uri: short()?, is_optional, is_folder: false, is_short: true }))
    }

    /// Returns the URI, or the short path.
    pub fn as_given(&self) -> &str {
        // The remaining slash keeps the path from looking like a URI.
        self.uri.split_once(":/").filter(|_| self.is_short).map_or(&self.uri, |(_, path)| path)
    }

    /// Identifies the secret and its version, or the role. References that share it must change together.
    pub fn source(&self) -> (&str, Option<&str>) {
        (uri::names(&self.uri), self.uri.split_once("?version=").and_then(|(_, rest)| rest.split('#').next()))
    }

    pub fn issuer(&self) -> Option<Engine> {
        uri::issuer(&self.uri)
    }
}

/// Returns `true` if `text` is meant as a reference.
pub fn is_reference(text: &str) -> bool {
    matches!(classify(text), Kind::Reference(_))
}

/// Splits a reference without braces from its filters. A name may contain `|`, so a space or a filter must be next to it.
pub fn split_filters(text: &str) -> (&str, Option<&str>) {
    let is_filter = |rest: &str| rest.split('|').next().is_some_and(|name| Filter::parse(name.trim()).is_ok());
    let mut splits = text.match_indices('|').filter_map(|(bar, _)| text.get(..bar).zip(text.get(bar + 1..)));
    splits
        .find(|(uri, rest)| uri.ends_with(' ') || is_filter(rest))
        .map_or((text, None), |(uri, rest)| (uri.trim_end(), Some(rest)))
}

/// `URI | filter | …`.
pub struct Placeholder {
    pub reference: Reference,
    filters: Vec<Filter>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Filter {
    Url,
    Json,
    Shell,
    Base64,
    Base64Decode,
}

impl Placeholder {
    /// `filters` is what follows the first `|`.
    pub fn new(reference: Reference, filters: Option<&str>) -> Result<Self> {
        if let Some(engine) = Parsed::split(&reference.uri).issuer()
            && reference.issuer().is_none()
        {
            return Err(Error::usage(format!("write {}://…, also for Vault", engine.scheme())));
        }
        let names = || filters.into_iter().flat_map(|filters| filters.split('|'));
        if names().count() > MAX_FILTERS {
            return Err(Error::usage(format!("there are more than {MAX_FILTERS} filters: remove some")));
        }
        Ok(Self { reference, filters: names().map(|name| Filter::parse(name.trim())).collect::<Result<_>>()? })
    }

    /// Returns `true` if it may have lost its `#key`. A filter comes after the key, so it proves that nothing was cut.
    pub fn may_be_cut(&self) -> bool {
        !self.reference.uri.contains('#') && self.filters.is_empty()
    }

    /// Returns the value before any filter, or `None` if it is optional and missing.
    pub fn value<'a>(&self, values: &'a Values) -> Option<&'a Value> {
        Some(values.get(&self.reference)?.as_ref()?.expose())
    }

    /// Returns the filtered value. In a file, a certificate's PEM ends in a newline, which many parsers require.
    pub fn render(&self, value: &Value, is_file: bool) -> Result<Bytes> {
        let mut filters = self.filters.iter().peekable();
        let text = match value {
            _ if !value.is_string() && filters.next_if_eq(&&Filter::Json).is_some() => json(value)?,
            _ => text(value),
        };
        let is_pem = self.reference.issuer() == Some(Engine::Pki) && text.ends_with("-----");
        let bytes = [text.as_bytes(), if is_file && is_pem { b"\n" } else { b"" }].concat().into();
        filters
            .try_fold(bytes, |bytes: Bytes, filter| filter.apply(&bytes))
            .map_err(|it| it.context(&self.reference.uri))
    }
}

impl Filter {
    fn parse(name: &str) -> Result<Self> {
        match name {
            "url" => Ok(Self::Url),
            "json" => Ok(Self::Json),
            "shell" => Ok(Self::Shell),
            "base64" => Ok(Self::Base64),
            "base64-decode" => Ok(Self::Base64Decode),
            _ => Err(Error::usage("the filter is unknown: use url, json, shell, base64 or base64-decode")),
        }
    }

    fn apply(self, bytes: &[u8]) -> Result<Bytes> {
        let binary = |_| Error::usage("the decoded value isn't UTF-8, which the filters json and shell require");
        // Reserve the worst case, because a reallocation would leave a copy behind.
        let buffer = |factor: usize| Zeroizing::new(String::with_capacity(factor * bytes.len() + 2));
        let mut text = match self {
            Self::Url => {
                let mut text = buffer("%00".len());
                text.extend(percent_encode(bytes, uri::ESCAPED));
                text
            }
            Self::Json => json(baokit::SecretValue::from(str::from_utf8(bytes).map_err(binary)?).expose())?,
            Self::Shell => {
                if bytes.contains(&0) {
                    return Err(Error::usage("the value contains a NUL byte, which a shell can't hold: use base64"));
                }
                let mut text = buffer(r"'\''".len());
                shell::quote(&mut text, str::from_utf8(bytes).map_err(binary)?);
                text
            }
            Self::Base64 => Base64::encode_string(bytes).into(),
            Self::Base64Decode => return decode_base64(bytes),
        };
        Ok(std::mem::take(&mut *text).into_bytes().into())
    }
}

fn json(value: &Value) -> Result<Zeroizing<String>> {
    let mut text = Zeroizing::new(String::new());
    inline_json(&mut text, value).map(|()| text)
}

/// Accepts line breaks, both alphabets, and missing padding.
fn decode_base64(encoded: &[u8]) -> Result<Bytes> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(encoded.len()));
    bytes.extend(encoded.iter().filter(|byte| !byte.is_ascii_whitespace()).map(|byte| match byte {
        b'-' => b'+',
        b'_' => b'/',
        _ => *byte,
    }));
    while bytes.pop_if(|byte| *byte == b'=').is_some() {}
    let invalid = |_| Error::usage("the value isn't base64: remove the filter base64-decode, or store it encoded");
    let length = Base64Unpadded::decode_in_place(&mut bytes).map_err(invalid)?.len();
    bytes.truncate(length);
    Ok(bytes)
}
