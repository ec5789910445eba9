//! Finds the mounts, so that `team/kv/app` works without `TENANT_ALLOWED_MOUNTS`, and explains a wrong engine.

use std::collections::{BTreeMap, BTreeSet};

use baokit::uri::Engine;
use baokit::uri::path::SecretPath;
use baokit::{Cause, Client, Code, ParseOptions, Provider, TenantGuard};
use serde_json::Value;

use crate::error::{Error, Result};
use crate::{kv1, uri};

const ENDPOINT: &str = "sys/internal/ui/mounts";

/// The type of each mount, such as `kv2` or `database`, by its path as a URI spells it.
pub type Mounts = BTreeMap<String, String>;

/// The KV version that a path may be in.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Version {
    /// With the URI's scheme.
    One(&'static str),
    Two,
    /// For a short path.
    Either,
}

/// Returns the provider of the KV URIs, by default OpenBao. Short paths have none of their own.
pub fn provider(uris: &[impl AsRef<str>]) -> Result<Provider> {
    let provider = |uri: &str| uri.split_once("://")?.0.parse().ok().filter(|provider| *provider != Provider::Yaml);
    let mut providers = uris.iter().filter_map(|uri| provider(&kv1::as_kv2(uri.as_ref())));
    let first = providers.next().unwrap_or(Provider::OpenBao);
    if providers.any(|other| other != first) {
        let advice = "a command uses one server: begin all KV URIs with openbao+, or all with hashicorp+";
        return Err(Error::usage(format!("{}: {advice}", Code::UnsupportedEngine)));
    }
    Ok(first)
}

/// Returns a URI that has a KVv2 scheme instead of none or a KVv1 scheme, and the version that `text` asks for.
fn expand(text: &str) -> (String, Version) {
    match (uri::from_short_path(text), kv1::scheme(text)) {
        (Some(uri), _) => (uri, Version::Either),
        (None, scheme) => (kv1::as_kv2(text), scheme.map_or(Version::Two, |(scheme, _)| Version::One(scheme))),
    }
}

/// Returns a clone of `client` that may use `uris`. The server's policies still apply.
pub async fn discover(client: &Client, uris: &[impl AsRef<str>]) -> Result<Client> {
    let tenant = client.settings().tenant().tenant();
    let (mut entries, mut paths) = (BTreeSet::new(), BTreeSet::new());
    for (uri, version) in uris.iter().map(|uri| expand(uri.as_ref())) {
        let (Some((scheme, _)), names) = (uri.split_once("://"), uri::names(&uri)) else { continue };
        if scheme.parse::<Provider>().is_ok() {
            let first = names.split('/').next().unwrap_or_default();
            let is_valid = ParseOptions::new().parse_prefix(&format!("{scheme}://{first}/")).is_ok();
            if is_valid && TenantGuard::new(tenant, [first]).is_err() {
                return Err(Error::usage(
                    "the URI must name a KV mount, not a wildcard or the built-in sys, auth, identity or cubbyhole",
                ));
            }
            // Allow the first segment too, so that the server reports a missing mount or permission.
            entries.insert(if let Version::One(scheme) = version { format!("{scheme}:{first}") } else { first.into() });
            paths.insert((names.to_owned(), version));
        } else if let Some((mount, _)) = names.rsplit_once('/') {
            let mount = mount.strip_suffix("/static-creds").unwrap_or(mount);
            entries.insert(format!("{}:{mount}", scheme.to_ascii_lowercase()));
        }
    }
    entries.extend(containing(client, paths).await?);
    // An invalid mount is left out, and the URI's own error is reported when it is used.
    entries.retain(|entry| TenantGuard::new(tenant, [entry]).is_ok());
    Ok(client.with_tenant(TenantGuard::new(tenant, entries)?))
}

/// Returns the entries that allow the mounts of `paths`. Fails if a mount has the wrong engine.
async fn containing(client: &Client, paths: BTreeSet<(String, Version)>) -> Result<Vec<String>> {
    let (mut found, mut unknown) = (Vec::new(), BTreeSet::new());
    let Some((first, _)) = paths.first() else { return Ok(found) };
    let Some(mut mounts) = list(client, first).await? else { return Ok(found) };
    for (path, version) in paths.iter().filter_map(|(path, it)| Some((wire(path.trim_end_matches('/'))?, *it))) {
        let first = path.split('/').next().unwrap_or_default().to_owned();
        // The list omits the mounts of other namespaces.
        if mount_of(&mounts, &path).is_none() && !unknown.contains(&first) {
            match look_up(client, &path).await? {
                Some((mount, kind)) => drop(mounts.insert(mount, kind)),
                None => drop(unknown.insert(first)),
            }
        }
        if let Some((mount, kind)) = mount_of(&mounts, &path) {
            if kind == "kv2" {
                client.record_kv2_mount(mount);
            }
            found.push(match (version, kind.as_str()) {
                // The client explains a KVv1 URI for a KVv2 mount.
                (Version::One(scheme), "kv1" | "kv2") => format!("{scheme}:{mount}"),
                (Version::Either, "kv1") => format!("{}:{mount}", kv1::scheme_for(client.settings().provider())),
                _ => check_kind(mount, kind, &path).map(|()| mount.clone())?,
            });
        }
    }
    Ok(found)
}

/// Lists the mounts that the token has access to. Returns `None` if a proxy blocks the endpoint.
///
/// Errors name `subject`, which is what the user asked for.
pub async fn list(client: &Client, subject: &str) -> Result<Option<Mounts>> {
    let Some(data) = get(client, ENDPOINT, subject).await? else { return Ok(None) };
    let mounts = data.get("secret").and_then(Value::as_object).into_iter().flatten();
    Ok(Some(mounts.filter_map(|(path, mount)| describe(path, mount)).collect()))
}

/// Explains a path such as `database/creds/app` that is outside the allowed KV mounts.
pub fn reject_roles(tenant: &TenantGuard, uris: &[impl AsRef<str>]) -> Result<()> {
    let is_kv = |uri: &str| uri.split_once("://").is_some_and(|(scheme, _)| scheme.parse::<Provider>().is_ok());
    let uris = uris.iter().map(|uri| expand(uri.as_ref()));
    let uris = uris.filter(|(uri, version)| is_kv(uri) && !matches!(version, Version::One(_)));
    let paths = uris.filter_map(|(uri, version)| Some((wire(uri::names(&uri).trim_end_matches('/'))?, version)));
    for (path, version) in paths.filter(|(path, _)| tenant.check_below(path).is_err()) {
        match kv1::mount_of(tenant, &path) {
            Some(_) if version == Version::Either => continue,
            Some(mount) => return Err(kv1::not_kv2(mount, &path)),
            None => {}
        }
        if let Some((mount, _)) = path.split_once("/creds/")
            && tenant.check(&format!("{}:{mount}", Engine::Lease.scheme())).is_ok()
        {
            return check_kind(mount, "lease", &path);
        }
        for (action, kind) in [("/creds/", "database"), ("/static-creds/", "database"), ("/issue/", "pki")] {
            path.split_once(action).map_or(Ok(()), |(mount, _)| check_kind(mount, kind, &path))?;
        }
    }
    Ok(())
}

/// Returns the mount that contains `path`, and its type.
async fn look_up(client: &Client, path: &str) -> Result<Option<(String, String)>> {
    let Some(data) = get(client, &format!("{ENDPOINT}/{path}"), path).await? else { return Ok(None) };
    let Some(mount) = data.get("path").and_then(Value::as_str) else { return Ok(None) };
    // The path of a mount in another namespace starts at the root.
    let below = client.settings().namespace().and_then(|namespace| mount.strip_prefix(namespace)?.strip_prefix('/'));
    let mut spellings = below.into_iter().chain([mount]).filter_map(|mount| describe(mount, &data));
    Ok(spellings.find(|(mount, _)| format!("{path}/").starts_with(&format!("{mount}/"))))
}

async fn get(client: &Client, endpoint: &str, subject: &str) -> Result<Option<Value>> {
    match client.request("GET", endpoint, None).await {
        Ok(response) => Ok(response.expose().get("data").cloned()),
        Err(error) if is_blocked(&error) => Ok(None),
        Err(error) if error.subject() == Some(endpoint) => Err(error.about(subject.to_owned()).into()),
        Err(error) => Err(error.into()),
    }
}

fn is_blocked(error: &baokit::Error) -> bool {
    let is_refused = matches!(error.code(), Code::PermissionDenied | Code::NotFound);
    is_refused && error.known_cause() != Some(Cause::UnknownNamespace)
}

fn describe(path: &str, mount: &Value) -> Option<(String, String)> {
    let kind = match mount.get("type")?.as_str()? {
        "kv" if mount.pointer("/options/version").is_some_and(|version| version == "2") => "kv2",
        "kv" | "generic" => "kv1",
        kind => kind,
    };
    Some((wire(&baokit::escape(path.trim_end_matches('/')))?, kind.to_owned()))
}

fn wire(path: &str) -> Option<String> {
    SecretPath::parse(path).ok().map(|path| path.wire().to_owned())
}

fn mount_of<'a>(mounts: &'a Mounts, path: &str) -> Option<(&'a String, &'a String)> {
    let ends = path.match_indices('/').map(|(end, _)| end).chain([path.len()]);
    ends.filter_map(|end| mounts.get_key_value(path.get(..end)?)).next_back()
}

fn check_kind(mount: &str, kind: &str, path: &str) -> Result<()> {
    let rest = path.get(mount.len() + 1..).unwrap_or_default();
    let name = rest.rsplit('/').next().filter(|name| !name.is_empty()).unwrap_or("ROLE");
    match kind {
        "kv2" => Ok(()),
        "database" if rest.starts_with("static-creds/") => Err(uri::not_stored(Engine::Database, path)),
        "database" => Err(uri::not_stored(Engine::Database, &format!("{mount}/{name}"))),
        "pki" => Err(uri::not_stored(Engine::Pki, &format!("{mount}/{name}"))),
        "kv1" => Err(kv1::not_kv2(mount, path)),
        _ if rest.starts_with("creds/") => Err(uri::not_stored(Engine::Lease, &format!("{mount}/{name}"))),
        _ => {
            let reason = format!("{mount} is a {kind} mount, not KVv2");
            let error = baokit::Error::new(Code::UnsupportedEngine).about(path.to_owned()).because(reason);
            Err(error.with_advice("name a KVv2 mount: `baokit list` shows their types").into())
        }
    }
}
