//! Reads the KV secrets and folders of references.

use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;

use baokit::reference::reject_unexpanded;
use baokit::{Cause, Client, Code, MAX_READS, Secret, SecretValue};
use futures_util::TryStreamExt;
use indicatif::ProgressBar;
use serde_json::{Map, Value};

use super::{References, Values};
use crate::error::{Error, Result};
use crate::run::reference::Reference;
use crate::transfer::{Entry, Location, Stages};
use crate::{kv1, warnings};

const MAX_ERRORS: usize = 20;

/// How many secrets one call reads. They share its deadline.
const SECRETS_PER_CALL: usize = 300;

/// A reference, and the name that errors give it.
type Named<'a> = (&'a Reference, &'a String);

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
    let mut unread: VecDeque<_> = groups.values().flat_map(|group| group.chunks(MAX_READS)).collect();
    let (mut values, mut errors) = (Values::new(), Vec::new());
    while !unread.is_empty() && !errors.iter().any(Error::is_outage) {
        let batch: Vec<_> = unread.drain(..batch_length(&unread)).collect();
        match keys(client, &batch, &mut values, &mut errors).await {
            Ok(postponed) => unread.extend(postponed),
            Err(error) => errors.push(error),
        }
    }
    for (reference, name) in wanted.iter().filter(|(it, _)| it.is_folder) {
        if errors.last().is_some_and(Error::is_outage) {
            break;
        }
        match folder(client, reference).await {
            Ok(value) => drop(values.insert(reference.clone(), value)),
            Err(error) => errors.push(error.context(name)),
        }
    }
    (values, errors)
}

/// Returns how many of the first `groups` fit into one call.
fn batch_length(groups: &VecDeque<&[Named<'_>]>) -> usize {
    let mut references = 0;
    let fits = |group: &&&[Named<'_>]| {
        references += group.len();
        references <= MAX_READS
    };
    groups.iter().take(SECRETS_PER_CALL).take_while(fits).count()
}

/// Reads groups of references to one secret each, into `values` and `errors`. Fails with the first outage, if any.
///
/// If some were read, it returns those that ran out of time. They get a new deadline, as under a rate limit quota.
async fn keys<'a>(
    client: &Client,
    groups: &[&'a [Named<'a>]],
    values: &mut Values,
    errors: &mut Vec<Error>,
) -> Result<Vec<&'a [Named<'a>]>> {
    let text =
        |it: &Reference| [if it.is_optional { "optional:" } else { "" }, &kv1::resolve(client, it.as_given())].concat();
    let texts: Vec<_> = groups.iter().copied().flatten().map(|(reference, _)| text(reference)).collect();
    let results = client.read_references(&texts).await?;
    let has_progress = results.iter().any(|result| !is_out_of_time(result));
    let mut results = results.into_iter();
    let mut postponed = Vec::new();
    let mut outage = None;
    for group in groups {
        let results: Vec<_> = results.by_ref().take(group.len()).collect();
        if has_progress && results.iter().all(is_out_of_time) {
            postponed.push(*group);
            continue;
        }
        let mut read = Values::new();
        for (&(reference, name), result) in group.iter().zip(results) {
            match result.map_err(|error| Error::from(error).context(name)) {
                Ok(secret) => drop(read.insert(reference.clone(), secret.map(Secret::into_value))),
                Err(error) if error.is_outage() => outage = outage.or(Some(error)),
                Err(error) => errors.push(error),
            }
        }
        if read.len() == group.len() {
            values.extend(read);
        }
    }
    outage.map_or(Ok(postponed), Err)
}

fn is_out_of_time(result: &baokit::Result<Option<Secret>>) -> bool {
    result.as_ref().is_err_and(|error| matches!(error.code(), Code::DeadlineExceeded | Code::RateLimited))
}

/// Returns the secrets below a folder by their paths, or `None` if it is optional and has none.
async fn folder(client: &Client, reference: &Reference) -> Result<Option<SecretValue>> {
    let uri = kv1::resolve(client, reference.as_given());
    let (location, bar) = (Location::parse(client, &uri)?, ProgressBar::hidden());
    let (mut secrets, mut entries) =
        (SecretValue::from(Value::Object(Map::new())), pin!(location.entries(client, Stages::Skip, &bar)));
    while let Some(Entry { path, uri, secret }) = entries.try_next().await? {
        match (secret, secrets.expose_mut().as_object_mut()) {
            (Ok(secret), Some(secrets)) => _ = secrets.insert(path, secret.into_value().expose_mut().take()),
            (Err(error), _) if error.code() == baokit::Code::SecretDeleted => {
                log::warn!(target: warnings::ONCE, "--from skips {uri}, which is deleted; `baokit undelete` restores it");
            }
            _ => log::warn!(target: warnings::ONCE, "--from skips {uri}, whose newest version is destroyed or missing"),
        }
    }
    match secrets.expose().as_object().is_some_and(Map::is_empty) {
        false => Ok(Some(secrets)),
        true if reference.is_optional => {
            reject_unexpanded(&uri).map_err(|error| error.about(uri.clone()))?;
            reject_copied_path(client, &location).await.map(|()| None)
        }
        true => Err(baokit::Error::new(Code::SecretNotFound).about(uri).because("the folder has no secrets").into()),
    }
}

/// Fails if an empty folder has secrets without the `data/` that its path starts with, as in a policy.
async fn reject_copied_path(client: &Client, location: &Location) -> Result<()> {
    let Location::Folder(folder) = location else { return Ok(()) };
    let admitted = client.settings().tenant().admit_prefix(folder.clone())?;
    let folder = admitted.prefix();
    let path = format!("{}/", folder.path_wire());
    let Some((endpoint @ ("data" | "metadata"), path)) = path.split_once('/') else { return Ok(()) };
    let meant = Location::parse(client, &format!("{}://{}/{path}", folder.provider(), folder.mount_wire()))?;
    match meant.paths(client, Stages::Skip).try_next().await {
        Ok(Some(_)) => {
            let reason = format!("the folder exists without {endpoint}/, which baokit adds itself");
            let error = baokit::Error::new(Code::InvalidUri).about(folder.to_string()).because(reason);
            Err(error.caused_by(Cause::CopiedApiPath).into())
        }
        Err(error) if !error.is_denial() => Err(error),
        _ => Ok(()),
    }
}
