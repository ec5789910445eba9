//! Executes operations through host-registered strategies.

use baokit_core::{Code as CoreCode, Error as CoreError};

use crate::error::{Code, Error, Result};
use crate::operation::{Operation, Outcome};
use crate::policy::pdp::Attributes;
use crate::providers::{Listed, Strategy};
use crate::purpose::Purpose;
use crate::resource::Resource;

/// Executes a permitted operation.
pub(crate) async fn execute(strategy: &dyn Strategy, resource: &Resource, operation: Operation) -> Result<Outcome> {
    let is_change = !matches!(operation.purpose(), Purpose::Execute | Purpose::ReadMetadata);
    let name = operation.name();
    let provider = resource.provider();
    dispatch(strategy, resource, operation).await.map_err(|error| match error.code() {
        Code::OperationNotSupported if is_change && strategy.is_read_only() => error
            .because(format!("the provider {provider} is read-only"))
            .with_advice("edit the file itself, or keep the secret in OpenBao"),
        Code::OperationNotSupported if !error.has_reason() => {
            error.because(format!("the provider {provider} doesn't support {name}"))
        }
        _ => error,
    })
}

async fn dispatch(strategy: &dyn Strategy, resource: &Resource, operation: Operation) -> Result<Outcome> {
    let (reference, version) = resource.reference();
    let is_read = matches!(operation, Operation::Read | Operation::ReadAtLeast { .. });
    if version.is_some() && !is_read {
        // Only reads pass the version to the strategy. Other operations would silently act on the latest version.
        return Err(CoreError::new(CoreCode::VersionNotAllowed).about(resource.as_str().to_owned()).into());
    }
    let takes_fragment = is_read
        || matches!(
            operation,
            Operation::Write { .. } | Operation::Rotate { .. } | Operation::Patch { cas: Some(_), .. }
        );
    if resource.has_fragment() && !takes_fragment {
        // Reject the fragment, since a strategy that ignored it could delete the whole secret instead of one key.
        return Err(CoreError::new(CoreCode::FragmentNotAllowed).about(resource.as_str().to_owned()).into());
    }
    Ok(match operation {
        Operation::Read => Outcome::Value(strategy.read(reference, version).await?),
        Operation::ReadAtLeast { version: least, .. } => {
            let found = strategy.read(reference, version).await?;
            match found.version {
                // A version pinned in the URI takes precedence over the minimum.
                Some(newest) if version.is_none() && newest < least => {
                    return Err(CoreError::new(CoreCode::StaleRead).about(resource.as_str().to_owned()).into());
                }
                None if least > 0 => {
                    return Err(Error::new(Code::OperationNotSupported).because("the provider has no versions"));
                }
                _ => Outcome::Value(found),
            }
        }
        Operation::Write { cas: Some(_), .. } | Operation::Patch { cas: Some(_), .. } => {
            return Err(Error::new(Code::OperationNotSupported).because("only KVv2 secrets support cas"));
        }
        Operation::Patch { .. } => return Err(Error::new(Code::OperationNotSupported)),
        Operation::Write { value, .. } => Outcome::Changed(strategy.write(reference, value).await?),
        // Clients always send `must_exist`, so refusing it would refuse every rotation of these providers.
        Operation::Rotate { value, .. } => Outcome::Changed(strategy.rotate(reference, value).await?),
        Operation::Delete => Outcome::done(strategy.delete(reference).await)?,
        Operation::DestroyAll => Outcome::done(strategy.destroy(reference).await)?,
        Operation::Undelete(versions) => Outcome::done(strategy.undelete(reference, &versions).await)?,
        Operation::Destroy(versions) => Outcome::done(strategy.destroy_versions(reference, &versions).await)?,
        Operation::Versions => Outcome::Versions(strategy.versions(reference).await?),
        Operation::Metadata => Outcome::Metadata(strategy.metadata(reference).await?),
        Operation::Keys => {
            let keys = strategy.keys(reference).await?;
            let total = keys.len();
            Outcome::Items(Listed::new(keys, total))
        }
        Operation::SetOwner(owner) => Outcome::done(strategy.set_owner(reference, &owner).await)?,
        Operation::List(window) => Outcome::Items(strategy.list(reference, window.offset, window.limit).await?),
        Operation::ListAfter(..) => {
            return Err(Error::new(Code::OperationNotSupported).because("only KVv2 folders can be listed after a name"));
        }
        Operation::Engine(..) => return Err(Error::new(Code::OperationNotSupported)),
        Operation::Search(text, window) => {
            Outcome::Items(strategy.search(reference, &text, window.offset, window.limit).await?)
        }
    })
}

/// Fetches the attributes to send to the PDP. They are empty if the secret doesn't exist.
pub(crate) async fn attributes(strategy: &dyn Strategy, resource: &Resource) -> Result<Attributes> {
    let (reference, _) = resource.reference();
    match strategy.attributes(reference).await {
        Ok(attributes) => Ok(Attributes::of(&attributes.unwrap_or_default())),
        Err(error) if error.code() == Code::Core(CoreCode::SecretNotFound) => Ok(Attributes::missing()),
        Err(error) => Err(error),
    }
}
