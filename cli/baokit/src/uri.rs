//! Short paths such as `secret/db#password`, and the URIs of engines other than KV.

use std::convert::Infallible;

use baokit::Provider;
use baokit::reference::has_provider;
use baokit::uri::Engine;
use baokit::uri::path::SecretPath;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};

use crate::error::Error;

/// Everything but RFC 3986's unreserved characters.
pub const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

const ISSUERS: [Engine; 3] = [Engine::Database, Engine::Pki, Engine::Lease];

/// The value parser of arguments that take a URI or a short path.
pub fn argument(text: &str) -> Result<String, Infallible> {
    Ok(from_short_path(text).unwrap_or_else(|| text.to_owned()))
}

/// Returns the URI of a short path, whose names are written as `list` prints them. Returns `None` for a URI.
pub fn from_short_path(text: &str) -> Option<String> {
    if text.contains("://") || has_provider(text) {
        return None;
    }
    let (mut uri, mut rest) = (format!("{}://", Provider::OpenBao.as_str()), text.trim_start_matches('/'));
    while !rest.is_empty() {
        let end = rest.find(['/', '#', '?']).unwrap_or(rest.len());
        let (name, tail) = rest.split_at_checked(end)?;
        // Keep an invalid name, so that the client explains it.
        uri += SecretPath::parse(name).as_ref().map_or(name, SecretPath::wire);
        let mut tail = tail.chars();
        uri.extend(tail.next());
        rest = tail.as_str();
    }
    Some(uri)
}

pub fn with_scheme(uri: &str, scheme: &str) -> String {
    format!("{scheme}://{}", uri.split_once("://").map_or(uri, |(_, rest)| rest))
}

/// Returns the mount and path, or the mount and role.
pub fn names(uri: &str) -> &str {
    uri.split_once("://").and_then(|(_, rest)| rest.split(['#', '?']).next()).unwrap_or_default()
}

/// Returns the engine if it issues credentials that expire.
pub fn issuer(uri: &str) -> Option<Engine> {
    let scheme = uri.split_once("://")?.0;
    ISSUERS.into_iter().find(|engine| engine.scheme().eq_ignore_ascii_case(scheme))
}

/// Fails if `uri` names a role instead of a stored secret.
pub fn require_stored(uri: &str) -> Result<(), Error> {
    issuer(uri).map_or(Ok(()), |engine| Err(not_stored(engine, names(uri))))
}

/// Returns the error for reading a role like a stored secret. `role` is the mount and the role's name.
pub fn not_stored(engine: Engine, role: &str) -> Error {
    let uri = format!("{}://{role}", engine.scheme());
    Error::usage(match engine {
        Engine::Pki => format!(
            "{role} issues certificates, and isn't a stored secret: use `baokit run \
             --file CERT='{uri}?common_name=NAME#certificate' --file KEY='{uri}?common_name=NAME#private_key' -- COMMAND`"
        ),
        _ => format!(
            "{role} issues credentials, and isn't a stored secret: use `baokit run --from DB_={uri} -- COMMAND`"
        ),
    })
}
