//! Executes KVv2 operations. New secrets are stamped: their `custom_metadata` records creator, creation time and owner.

mod list;
mod transfer;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use baokit_core::uri::SecretUri;
use baokit_core::{
    Client, Code as CoreCode, Error as CoreError, Host, Metadata, MetadataChange, ReadOptions, SecretValue, Version,
    Versions,
};
use serde_json::{Value, json};

pub(crate) use self::transfer::{copy, finish_move};
use crate::audit::rfc3339;
use crate::caller::{Caller, SenderKey};
use crate::error::{Code, Error, Result};
use crate::operation::{Operation, Outcome};
use crate::policy::{Key, ResourceAttributes};
use crate::providers::{Changed, Found, VersionEntry, VersionList};
use crate::purpose::Purpose;
use crate::resource::Resource;

/// Errors from stamping that don't prevent the secret from being written.
const IGNORED_STAMP_ERRORS: [CoreCode; 3] = [CoreCode::CasConflict, CoreCode::PermissionDenied, CoreCode::NotSupported];

const CREATED_BY: &str = "created_by";
const CREATED_AT: &str = "created_at";
const OWNER: &str = "owner";
/// OpenBao's limit for a `custom_metadata` value, in bytes.
const MAX_METADATA_TEXT: usize = 512;

/// The caller and time of an operation, used to stamp new secrets and to partition the read cache.
pub(crate) struct OnBehalfOf<'a> {
    pub caller: &'a Arc<Caller>,
    pub wall: Duration,
}

/// Executes a permitted operation.
pub(crate) async fn execute<H: Host>(
    client: &Client<H>,
    resource: &Resource,
    operation: Operation,
    behalf: &OnBehalfOf<'_>,
) -> Result<Outcome> {
    let options = match operation {
        Operation::Read => behalf.read_options(client),
        Operation::ReadAtLeast { version, strong } => {
            let options = behalf.read_options(client).min_version(version);
            if strong { options.strong() } else { options }
        }
        // Boxed to keep the future small for reads.
        _ => return Box::pin(execute_other(client, resource, operation, behalf)).await,
    };
    let secret = client.read_uri(resource.uri()?.uri(), options).await?;
    let version = secret.version();
    Ok(Outcome::Value(Found::new(secret.into_value()).with_version(version)))
}

/// Executes an operation other than reading a value.
async fn execute_other<H: Host>(
    client: &Client<H>,
    resource: &Resource,
    operation: Operation,
    behalf: &OnBehalfOf<'_>,
) -> Result<Outcome> {
    if let Resource::Prefix(prefix) = resource {
        return match operation {
            Operation::List(window) => list::names(client, prefix.as_str(), window).await,
            Operation::ListAfter(name, window) => list::names_after(client, prefix.as_str(), name, window).await,
            Operation::Search(text, window) => list::search(client, prefix.as_str(), &text, window).await,
            _ => Err(Error::new(Code::OperationNotSupported)),
        };
    }
    let uri = resource.uri()?.uri();
    let text = uri.as_str();
    match operation {
        Operation::Write(value) => {
            let change = client.write(text, prepare_write(client, uri, value, behalf).await?).await?;
            Ok(changed(change.old_version, change.new_version))
        }
        Operation::Patch(changes) => {
            let change = client.patch(text, value_of_fragment(uri, changes)?).await?;
            Ok(changed(change.old_version, change.new_version))
        }
        Operation::Rotate(value) => {
            let change = client.rotate(text, prepare_write(client, uri, value, behalf).await?).await?;
            Ok(changed(change.old_version, change.new_version))
        }
        Operation::Delete | Operation::DestroyAll | Operation::Undelete(_) | Operation::Destroy(_) => {
            versions::change(client, uri, &operation, behalf.wall).await
        }
        Operation::Versions => Ok(Outcome::Versions(version_list(&client.versions(text).await?))),
        Operation::Metadata => Ok(Outcome::Metadata(detail(&client.metadata(text).await?))),
        Operation::Keys => list::keys(client, uri).await,
        Operation::SetOwner(owner) => Outcome::done(client.set_owner(text, &owner).await),
        Operation::Read
        | Operation::ReadAtLeast { .. }
        | Operation::List(_)
        | Operation::ListAfter(..)
        | Operation::Search(..)
        | Operation::Engine(..) => Err(Error::new(Code::OperationNotSupported)),
    }
}

/// Builds an [`Outcome::Changed`]. An `old` version of 0 means that this was the first write.
pub(crate) fn changed(old: u64, new: u64) -> Outcome {
    Outcome::Changed(Changed::new((old > 0).then_some(old), Some(new)))
}

fn version_list(stored: &Versions) -> VersionList {
    let each = |version: &Version| {
        let mut entry = VersionEntry::new(version.version());
        entry.created_time = Some(version.created_time().to_owned());
        entry.deletion_time = version.deletion_time().map(str::to_owned);
        entry.destroyed = version.is_destroyed();
        entry
    };
    let mut list = VersionList::new(stored.versions().iter().map(each).collect());
    list.current_version = Some(stored.current_version());
    list
}

fn detail(metadata: &Metadata) -> Value {
    let list = version_list(metadata.versions());
    json!({
        "current_version": list.current_version,
        "versions": list.versions,
        "oldest_version": metadata.oldest_version(),
        "created_time": metadata.created_time(),
        "updated_time": metadata.updated_time(),
        "max_versions": metadata.max_versions(),
        "cas_required": metadata.is_cas_required(),
        "delete_version_after_seconds": metadata.delete_version_after().as_secs(),
        "custom_metadata": metadata.custom_metadata(),
    })
}

/// Returns the value to write. If the URI names a key, an object with only that key is unwrapped to its value.
fn value_of_fragment(uri: &SecretUri, mut value: SecretValue) -> Result<SecretValue> {
    if uri.version().is_some() {
        return Err(CoreError::new(CoreCode::VersionNotAllowed).about(uri.to_string()).into());
    }
    let wrapped = match (uri.fragment(), value.expose_mut()) {
        (Some(key), Value::Object(map)) if map.len() == 1 => map.remove(key.as_ref()),
        _ => None,
    };
    Ok(wrapped.map_or(value, SecretValue::from))
}

/// Validates the value and stamps the secret if it is new. Returns the value to write. Validation comes first so that
/// an invalid value doesn't leave behind metadata without a version.
async fn prepare_write<H: Host>(
    client: &Client<H>,
    uri: &SecretUri,
    value: SecretValue,
    behalf: &OnBehalfOf<'_>,
) -> Result<SecretValue> {
    let value = value_of_fragment(uri, value)?;
    client.check_value(uri, &value)?;
    stamp_first(client, uri, behalf).await?;
    Ok(value)
}

fn require_whole_secret(uri: &SecretUri) -> Result<()> {
    let code = match (uri.fragment(), uri.version()) {
        (Some(_), _) => CoreCode::FragmentNotAllowed,
        (None, Some(_)) => CoreCode::VersionNotAllowed,
        (None, None) => return Ok(()),
    };
    Err(CoreError::new(code).about(uri.to_string()).into())
}

/// Stamps a secret that has no versions yet. The metadata is written before the value, since only one of several
/// concurrent writers can create it.
///
/// Stamping is skipped if the token can't access the metadata, or if the server doesn't report the metadata version
/// (HashiCorp Vault).
async fn stamp_first<H: Host>(client: &Client<H>, uri: &SecretUri, behalf: &OnBehalfOf<'_>) -> Result<()> {
    let stamped = match client.metadata(uri.whole().as_str()).await {
        Ok(metadata) if metadata.versions().current_version() == 0 => {
            stamp_existing(client, uri, &metadata, behalf).await
        }
        Err(error) if error.code() == CoreCode::SecretNotFound => {
            let change = behalf.change(&BTreeMap::new());
            client.kv2_write_metadata(uri.mount_wire(), uri.path_wire(), &change, Some(0)).await
        }
        result => result.map(drop),
    };
    match stamped {
        Err(error) if IGNORED_STAMP_ERRORS.contains(&error.code()) => Ok(()),
        result => result.map_err(Error::from),
    }
}

/// Stamps existing metadata, unless it already has a creator. An existing owner is preserved.
async fn stamp_existing<H: Host>(
    client: &Client<H>,
    uri: &SecretUri,
    metadata: &Metadata,
    behalf: &OnBehalfOf<'_>,
) -> baokit_core::Result<()> {
    let stored = metadata.custom_metadata();
    if stored.contains_key(CREATED_BY) {
        return Ok(());
    }
    let (change, cas) = (behalf.change(stored), metadata.versions().metadata_version());
    client.kv2_patch_metadata(uri.mount_wire(), uri.path_wire(), &change, cas).await
}

impl OnBehalfOf<'_> {
    /// Returns read options that give each caller its own cache partition, even for secrets that several may read.
    fn read_options<H: Host>(&self, client: &Client<H>) -> ReadOptions {
        let (settings, options) = (client.settings(), ReadOptions::new());
        if settings.cache().is_none() {
            return options;
        }
        let Caller { issuer, subject, client_id, sender_key, .. } = &**self.caller;
        let principal = Key::of("principal", &[issuer.as_deref(), subject.as_deref(), client_id.as_deref()]).to_hex();
        let (tenant, sender_key) = (settings.tenant().tenant(), sender_key.as_ref().map(SenderKey::thumbprint));
        options.partition(baokit_core::Partition::new(tenant, &principal, Purpose::Execute.as_str(), sender_key))
    }

    fn change(&self, stored: &BTreeMap<String, String>) -> MetadataChange {
        let subject = metadata_text(self.caller.subject());
        let marks = [(CREATED_BY, subject.clone()), (CREATED_AT, rfc3339(self.wall)), (OWNER, subject)];
        let missing = marks.into_iter().filter(|(key, _)| !stored.contains_key(*key));
        missing.fold(MetadataChange::new(), |change, (key, value)| change.custom(key, value))
    }
}

/// Truncates `text` and replaces unprintable characters to fit `custom_metadata`. Otherwise, an unusual subject could
/// make OpenBao reject the first write.
fn metadata_text(text: &str) -> String {
    let is_printed = |c: char| c.is_alphanumeric() || c.is_ascii_graphic() || c == ' ';
    let mut marked = String::new();
    for c in text.chars().map(|c| if is_printed(c) { c } else { '_' }) {
        if marked.len() + c.len_utf8() > MAX_METADATA_TEXT {
            break;
        }
        marked.push(c);
    }
    marked
}

/// Fetches the PDP attributes from the secret's `custom_metadata`. A missing secret yields empty attributes rather than
/// an error, so that a denial doesn't reveal whether the secret exists.
pub(crate) async fn attributes<H: Host>(client: &Client<H>, uri: &SecretUri) -> Result<ResourceAttributes> {
    match client.metadata(uri.whole().as_str()).await {
        Ok(metadata) => Ok(ResourceAttributes::of(metadata.custom_metadata())),
        Err(error) if error.code() == CoreCode::SecretNotFound => Ok(ResourceAttributes::default()),
        Err(error) => Err(error.into()),
    }
}
