//! Reads the KV secrets and folders of references.

use std::collections::BTreeMap;
use std::pin::pin;

use baokit::{Client, Code, MAX_READS, Secret, SecretValue};
use futures_util::{StreamExt, TryStreamExt, stream};
use indicatif::ProgressBar;
use serde_json::{Map, Value};

use super::{References, Values};
use crate::error::{Error, Result};
use crate::run::reference::Reference;
use crate::transfer::{Entry, Location};
use crate::{kv1, warnings};

const MAX_ERRORS: usize = 20;

/// Each concurrent read needs a new connection, whose TLS handshake costs as much as several reads.
const MIN_CONCURRENCY: usize = 5;
const READS_PER_CONNECTION: usize = 6;

/// Reads every KV reference. The error names those that failed.
pub async fn all(client: &Client, wanted: &References) -> Result<Values> {
    let (values, mut errors) = available(client, wanted).await;
    if errors.len() > MAX_ERRORS {
        let rest = errors.split_off(MAX_ERRORS).len();
        errors.push(Error::usage(format!("{rest} more references failed")));
    }
    errors.into_iter().reduce(Error::and).map_or(Ok(values), Err)
}

/// Returns the values of the secrets that have all their keys, and the failures. Stops at an outage.
pub async fn available(client: &Client, wanted: &References) -> (Values, Vec<Error>) {
    // The keys of one secret stay together, so that they come from the same version.
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for (reference, name) in wanted.iter().filter(|(it, _)| it.issuer().is_none() && !it.is_folder) {
        groups.entry(reference.source()).or_default().push((reference, name));
    }
    let mut reads = groups.values().flat_map(|group| group.chunks(MAX_READS)).map(|group| keys(client, group));
    // The first response shows the way to the leader. Any read that was sent beside it would have to be repeated.
    let first = stream::iter(reads.next()).buffered(1);
    let concurrency = MIN_CONCURRENCY.max(groups.len() / READS_PER_CONNECTION).min(client.settings().max_concurrent());
    let folders = stream::iter(wanted.iter().filter(|(it, _)| it.is_folder)).then(|(reference, name)| async move {
        let value = folder(client, reference).await.map_err(|error| vec![error.context(name)])?;
        Ok(Values::from([(reference.clone(), value)]))
    });
    let mut reads = pin!(first.chain(stream::iter(reads).buffered(concurrency)).chain(folders));
    let (mut values, mut errors) = (Values::new(), Vec::new());
    while !errors.last().is_some_and(Error::is_outage)
        && let Some(read) = reads.next().await
    {
        match read {
            Ok(read) => values.extend(read),
            Err(failures) => errors.extend(failures),
        }
    }
    (values, errors)
}

/// Reads the references to one secret.
async fn keys(client: &Client, group: &[(&Reference, &String)]) -> Result<Values, Vec<Error>> {
    let text =
        |it: &Reference| [if it.is_optional { "optional:" } else { "" }, &kv1::resolve(client, it.as_given())].concat();
    let texts: Vec<_> = group.iter().map(|(reference, _)| text(reference)).collect();
    let results = client.read_references(&texts).await.map_err(|error| vec![Error::from(error)])?;
    let (mut values, mut errors) = (Values::new(), Vec::new());
    for (&(reference, name), result) in group.iter().zip(results) {
        match result.map_err(|error| Error::from(error).context(name)) {
            Ok(secret) => drop(values.insert(reference.clone(), secret.map(Secret::into_value))),
            Err(error) if error.is_outage() => return Err(vec![error]),
            Err(error) => errors.push(error),
        }
    }
    if errors.is_empty() { Ok(values) } else { Err(errors) }
}

/// Returns the secrets below a folder by their paths, or `None` if it is optional and has none.
async fn folder(client: &Client, reference: &Reference) -> Result<Option<SecretValue>> {
    let uri = kv1::resolve(client, reference.as_given());
    let (location, bar) = (Location::parse(client, &uri)?, ProgressBar::hidden());
    let (mut secrets, mut entries) =
        (SecretValue::from(Value::Object(Map::new())), pin!(location.entries(client, &bar)));
    while let Some(Entry { path, uri, secret }) = entries.try_next().await? {
        if let (Ok(secret), Some(secrets)) = (secret, secrets.expose_mut().as_object_mut()) {
            secrets.insert(path, secret.into_value().expose_mut().take());
        } else {
            log::warn!(target: warnings::ONCE, "--from skips {uri}, which is deleted; `baokit undelete` restores it");
        }
    }
    match secrets.expose().as_object().is_some_and(Map::is_empty) {
        false => Ok(Some(secrets)),
        true if reference.is_optional => {
            // As a secret's URI, it gets the warnings about a mistaken path.
            client.read_references(&[format!("optional:{}", uri.trim_end_matches(['/', '*']))]).await?;
            Ok(None)
        }
        true => Err(baokit::Error::new(Code::SecretNotFound).about(uri).because("the folder has no secrets").into()),
    }
}
