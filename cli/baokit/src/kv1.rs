//! KV version 1, which can be read, listed and copied from. A short path gets its scheme once the mounts are known.

use baokit::{Client, Code, Provider, TenantGuard};

use crate::error::Error;
use crate::uri::{self, with_scheme};

const SCHEME: &str = "openbao+kv1";
const SCHEMES: [(&str, Provider); 2] = [(SCHEME, Provider::OpenBao), ("hashicorp+kv1", Provider::HashiCorp)];

/// Returns the scheme in lower case and its provider, if `uri` is a KVv1 URI.
pub fn scheme(uri: &str) -> Option<(&'static str, Provider)> {
    let (given, _) = uri.split_once("://")?;
    SCHEMES.into_iter().find(|(scheme, _)| scheme.eq_ignore_ascii_case(given))
}

pub fn scheme_for(provider: Provider) -> &'static str {
    SCHEMES.into_iter().find(|(_, it)| *it == provider).map_or(SCHEME, |(scheme, _)| scheme)
}

/// Returns the URI of a short path, with the client's provider and its mount's engine. Returns a URI unchanged.
pub fn resolve(client: &Client, text: &str) -> String {
    let Some(uri) = uri::from_short_path(text) else { return text.to_owned() };
    let provider = client.settings().provider();
    match mount_of(client.settings().tenant(), uri::names(&uri)) {
        Some(_) => with_scheme(&uri, scheme_for(provider)),
        None => with_scheme(&uri, provider.as_str()),
    }
}

/// Returns the allowed KVv1 mount that contains `path`, unless a longer KVv2 mount does too.
pub fn mount_of<'a>(tenant: &'a TenantGuard, path: &str) -> Option<&'a str> {
    let path = format!("{path}/");
    let mounts = tenant.mounts().iter().map(|entry| match entry.wire().split_once(':') {
        Some((scheme, mount)) if SCHEMES.iter().any(|(it, _)| *it == scheme) => (mount, true),
        _ => (entry.wire(), false),
    });
    let containing = mounts.filter(|(mount, _)| path.starts_with(&format!("{mount}/")));
    let (mount, is_kv1) = containing.max_by_key(|(mount, is_kv1)| (mount.len(), *is_kv1))?;
    is_kv1.then_some(mount)
}

/// Returns a KVv1 URI with the scheme of KVv2, so that the URI parser accepts it. Returns other text unchanged.
pub fn as_kv2(uri: &str) -> String {
    scheme(uri).map_or_else(|| uri.to_owned(), |(_, provider)| with_scheme(uri, provider.as_str()))
}

/// Fails for a KVv1 URI.
pub fn reject(uri: &str) -> Result<(), Error> {
    let reason = "changes, versions and searches need KVv2; `baokit copy` migrates a secret there";
    scheme(uri).map_or(Ok(()), |(scheme, _)| Err(unsupported(scheme, reason)))
}

/// Returns the error for a KVv2 operation on `path`, which is in the KVv1 mount `mount`.
pub fn not_kv2(mount: &str, path: &str) -> Error {
    let advice = format!("read it as {SCHEME}://{path}; changes, versions and searches need KVv2");
    unsupported(path, &format!("{mount} is a KVv1 mount, not KVv2: {advice}"))
}

fn unsupported(subject: &str, reason: &str) -> Error {
    Error::usage(format!("{}: {subject}: {reason}", Code::UnsupportedEngine))
}
