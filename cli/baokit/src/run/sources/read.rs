//! Reads the KV secrets and folders of references.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;

use baokit::{Client, Code, MAX_READS, SecretValue};
use futures_util::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use serde_json::{Map, Value};

use super::{References, Values};
use crate::connection::mounts;
use crate::error::{self, Error, Result};
use crate::kv1;
use crate::run::reference::Reference;
use crate::transfer::{Entry, Location};

const MAX_ERRORS: usize = 20;

/// Each concurrent read needs a new connection, whose TLS handshake costs as much as several reads.
const MIN_CONCURRENCY: usize = 5;
const READS_PER_CONNECTION: usize = 6;

/// Reads every KV reference. The error names those that failed.
pub async fn all(client: &Client, wanted: &References) -> Result<Values> {
    let (folders, secrets): (Vec<_>, Vec<_>) =
        wanted.iter().filter(|(reference, _)| reference.issuer().is_none()).partition(|(it, _)| it.is_folder);
    let (mut values, mut errors) = (Values::new(), Vec::new());
    let mut add = |reference: &Reference, name: &str, result: baokit::Result<SecretValue>| match result {
        Ok(value) => drop(values.insert(reference.clone(), Some(value))),
        Err(error) if reference.is_optional && error::is_missing(&error) => {
            drop(values.insert(reference.clone(), None))
        }
        // An outage would repeat the message for every reference.
        Err(error) if error.is_retryable() && !errors.is_empty() => {}
        Err(error) => errors.push(Error::from(error).context(name)),
    };
    // The keys of one secret stay together, so that they come from the same version.
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (reference, name) in secrets {
        groups.entry(crate::uri::names(&reference.uri)).or_default().push((reference, name));
    }
    let mut reads = groups.values().flat_map(|group| group.chunks(MAX_READS)).map(async |group| {
        let uris: Vec<_> = group.iter().map(|(reference, _)| kv1::resolve(client, reference.as_given())).collect();
        client.read_many(&uris).await.map(|results| group.iter().zip(uris).zip(results))
    });
    // The first response shows the way to the leader. Any read that was sent beside it would have to be repeated.
    let first = stream::iter(reads.next()).buffered(1);
    let concurrency = MIN_CONCURRENCY.max(groups.len() / READS_PER_CONNECTION).min(client.settings().max_concurrent());
    let (mut reads, mut is_outage) = (pin!(first.chain(stream::iter(reads).buffered(concurrency))), false);
    while !is_outage && let Some(results) = reads.try_next().await? {
        for (((reference, name), uri), result) in results {
            is_outage |= result.as_ref().is_err_and(baokit::Error::is_retryable);
            add(reference, name, result.and_then(|secret| not_null(secret.into_value(), &uri)));
        }
    }
    for (reference, name) in folders {
        let uri = kv1::resolve(client, reference.as_given());
        let value = folder(client, &uri).await.map_err(|error| error.context(name))?;
        let empty = || baokit::Error::new(Code::SecretNotFound).about(uri);
        add(reference, name, value.ok_or_else(|| empty().because("the folder has no secrets")));
    }
    if errors.len() > MAX_ERRORS {
        let rest = errors.split_off(MAX_ERRORS).len();
        errors.push(Error::usage(format!("{rest} more references failed")));
    }
    errors.into_iter().reduce(Error::and).map_or(Ok(values), Err)
}

/// Fails if an optional secret seems to be missing only because its mount isn't KVv2.
pub async fn confirm_missing(client: &Client, wanted: &References, values: &Values) -> Result<()> {
    let (tenant, mut confirmed) = (client.settings().tenant(), BTreeSet::new());
    let mount_of = |reference: &Reference| {
        let path = format!("{}/", crate::uri::names(&reference.uri));
        let mounts = tenant.mounts().iter().map(|mount| mount.wire());
        mounts.filter(|mount| path.starts_with(&format!("{mount}/"))).max_by_key(|mount| mount.len())
    };
    // The client has confirmed the mounts of KVv1.
    let kv2 = values.iter().filter(|(it, _)| kv1::scheme(&kv1::resolve(client, it.as_given())).is_none());
    let (found, missing): (Vec<_>, Vec<_>) = kv2.partition(|(_, value)| value.is_some());
    if !missing.is_empty() {
        confirmed.extend(found.into_iter().filter_map(|(reference, _)| mount_of(reference)));
    }
    for (reference, _) in missing {
        if let Some(mount) = mount_of(reference).filter(|mount| confirmed.insert(mount)) {
            let name = wanted.get(reference).map_or("", String::as_str);
            mounts::require_kv2(client, mount).await.map_err(|error| error.context(name))?;
        }
    }
    Ok(())
}

fn not_null(value: SecretValue, uri: &str) -> baokit::Result<SecretValue> {
    if value.expose().is_null() {
        return Err(baokit::Error::new(Code::FragmentNotFound)
            .about(uri.to_owned())
            .because("the key's value is null"));
    }
    Ok(value)
}

/// Returns the secrets below a folder by their paths, or `None` if it has none.
async fn folder(client: &Client, uri: &str) -> Result<Option<SecretValue>> {
    let (location, bar) = (Location::parse(client, uri)?, ProgressBar::hidden());
    let (mut secrets, mut entries) =
        (SecretValue::from(Value::Object(Map::new())), pin!(location.entries(client, &bar)));
    while let Some(Entry { path, secret, .. }) = entries.try_next().await? {
        if let (Ok(secret), Some(secrets)) = (secret, secrets.expose_mut().as_object_mut()) {
            secrets.insert(path, secret.into_value().expose_mut().take());
        }
    }
    Ok(Some(secrets).filter(|secrets| secrets.expose().as_object().is_some_and(|it| !it.is_empty())))
}
