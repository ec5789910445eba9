//! URIs of KV version 1, such as `openbao+kv1://legacy/app#password`. They follow the rules of
//! [`SecretUri`](super::SecretUri), and have no version.

use std::fmt;

use super::provider::is_same_scheme;
use super::tenant::TenantGuard;
use super::{Provider, excerpt, grammar};
use crate::error::{Code, Error, Result};

/// The advice for an operation that needs KVv2, on a mount or URI that is KVv1.
pub(crate) const KV1_ADVICE: &str =
    "read or list KVv1 with openbao+kv1://; for anything else, copy the secret to a KVv2 mount";

/// The URI of a KVv1 secret or folder whose mount the tenant guard has allowed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Kv1Uri {
    scheme: &'static str,
    /// The mount and the path are percent-encoded. A folder's path has no final slash, and may be empty.
    pub mount: String,
    pub path: String,
}

impl Kv1Uri {
    /// Splits a KVv1 URI into its provider and what follows `://`. Returns `None` for any other scheme.
    pub fn split(text: &str) -> Option<(Provider, &str)> {
        let (given, rest) = text.split_once("://")?;
        let provider =
            [Provider::OpenBao, Provider::HashiCorp].into_iter().find(|it| is_same_scheme(given, scheme(*it)))?;
        Some((provider, rest))
    }
}

pub(super) fn scheme(provider: Provider) -> &'static str {
    if provider == Provider::HashiCorp { "hashicorp+kv1" } else { "openbao+kv1" }
}

impl fmt::Display for Kv1Uri {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}/{}", self.scheme, self.mount, self.path)
    }
}

impl TenantGuard {
    /// Parses `rest`, the part of a URI after `://`, as a secret, and checks that its mount is allowed. Returns the
    /// secret's URI and the key after `#`, if any.
    pub(crate) fn admit_kv1(&self, provider: Provider, rest: &str) -> Result<(Kv1Uri, Option<String>)> {
        // The parser needs a provider, so prepend `yaml://` as a placeholder.
        let parsed = grammar::parse_secret(&[Provider::Yaml.prefix(), rest].concat(), false)?;
        let uri = self.resolve_kv1_mount(provider, parsed.mount_and_path())?;
        if uri.path.is_empty() {
            return Err(Error::new(Code::InvalidUri)
                .about(uri.to_string())
                .because("the path after the mount is missing")
                .with_advice("append a secret's name; list shows the names in a mount"));
        }
        if parsed.version().is_some() {
            let error = Error::new(Code::VersionNotAllowed).about(uri.to_string()).because("KVv1 has no versions");
            return Err(error.with_advice("remove ?version="));
        }
        Ok((uri, parsed.fragment().map(String::from)))
    }

    /// Parses `rest`, the part of a URI after `://`, as a folder, and checks that its mount is allowed.
    pub(crate) fn admit_kv1_folder(&self, provider: Provider, rest: &str) -> Result<Kv1Uri> {
        let parsed = grammar::parse_prefix(&[Provider::Yaml.prefix(), rest].concat(), false, false)?;
        self.resolve_kv1_mount(provider, [parsed.mount_wire(), "/", parsed.path_wire()].concat().trim_end_matches('/'))
    }

    /// Splits `names` into the longest allowed KVv1 mount and the path in it. The allowed mounts must list it with the
    /// scheme, as in `openbao+kv1:legacy`, so that allowing a KVv2 mount doesn't also allow KVv1 access.
    fn resolve_kv1_mount(&self, provider: Provider, names: &str) -> Result<Kv1Uri> {
        let scheme = scheme(provider);
        let mounts = self.mounts().iter().filter_map(|entry| entry.wire().strip_prefix(scheme)?.strip_prefix(':'));
        let below = |mount| match names.strip_prefix(mount)? {
            "" => Some((mount, "")),
            rest => Some((mount, rest.strip_prefix('/')?)),
        };
        if let Some((mount, path)) = mounts.filter_map(below).max_by_key(|(mount, _): &(&str, _)| mount.len()) {
            return Ok(Kv1Uri { scheme, mount: mount.to_owned(), path: path.to_owned() });
        }
        if grammar::has_password(names) {
            return Err(grammar::embedded_password_error());
        }
        // In `token@legacy/app`, the part before the mount may be a credential, so don't quote it.
        let first = names.split('/').next().and_then(|first| first.rsplit('@').next()).unwrap_or_default();
        let entry = excerpt(&format!("{scheme}:{first}"));
        let reason =
            format!("{} must list a mount of this engine with its scheme, as \"{entry}\"", self.mounts_setting);
        Err(Error::new(Code::TenantMountMismatch).about(format!("mount \"{entry}\"")).because(reason))
    }
}
