//! Dispatches a permitted operation to OpenBao, after verifying the mount's engine once, or to a host strategy. If
//! there is a fallback, an unreachable provider is abandoned early.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use baokit_core::uri::Provider;
use baokit_core::{Client, Code as CoreCode, Error as CoreError, Family, Host, within};

use super::mounts::KV2;
use super::{Access, Enforcer, Permit, readiness};
use crate::caller::Caller;
use crate::engines;
use crate::error::{Code, Error, Result};
use crate::kv2::{self, Lookup, OnBehalfOf};
use crate::operation::{Operation, Outcome};
use crate::policy::Store;
use crate::policy::pdp::Attributes;
use crate::providers::Strategy;
use crate::purpose::Purpose;
use crate::resource::Resource;
use crate::strategy;

/// How long to wait for a provider before checking its health, if there is a fallback.
const FALLBACK_DELAY: Duration = Duration::from_secs(2);

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Executes a permitted operation at its provider, and updates the metrics if the provider is unreachable.
    /// See [`kv2::execute`] for `deleted`.
    pub(super) async fn perform(
        &self,
        permit: &Permit,
        operation: Operation,
        wall: Duration,
        deleted: &mut Option<u64>,
    ) -> Result<Outcome> {
        let Access { shares_cache, is_verbatim, .. } = permit.access;
        let behalf = OnBehalfOf { caller: &permit.caller, wall, shares_cache, is_verbatim };
        let resource = &permit.access.resource;
        let work = pin!(self.perform_at(resource, operation, &behalf, deleted));
        let done = self.unless_unreachable(&permit.access, work).await;
        self.count_unreachable(resource, done)
    }

    /// Updates the metrics if `result` means that the provider was unreachable.
    pub(super) fn count_unreachable<T>(&self, resource: &Resource, result: Result<T>) -> Result<T> {
        if result.as_ref().is_err_and(is_unreachable) {
            self.audit.metrics().circuit_open(resource.provider());
        }
        result
    }

    /// Engines and strategies are boxed to keep the future small for KVv2 reads.
    async fn perform_at(
        &self,
        resource: &Resource,
        operation: Operation,
        behalf: &OnBehalfOf<'_>,
        deleted: &mut Option<u64>,
    ) -> Result<Outcome> {
        if let (Resource::Foreign(uri), Operation::Engine(operation, body)) = (resource, &operation)
            && let Some(engine) = uri.scheme().strip_prefix("openbao+")
        {
            let client = self.clients.get(&Provider::OpenBao).ok_or_else(|| missing_provider("openbao"))?;
            self.mounts.verify(client, uri.mount_and_name().0, engine).await?;
            return Box::pin(engines::execute(client, self.guard.engines(), uri, operation, body)).await;
        }
        if let Some(client) = self.client_of(resource) {
            self.verify_mount(client, resource).await?;
            return kv2::execute(client, resource, operation, behalf, deleted).await;
        }
        match self.strategy(resource, behalf.caller) {
            Some(provider) => {
                if let (Some(client), Some(value)) = (self.clients.values().next(), operation.value())
                    && !behalf.is_verbatim
                {
                    client.reject_printed_secret(&resource.as_str(), value)?;
                }
                let late = match operation.purpose() {
                    Purpose::Execute | Purpose::ReadMetadata => CoreCode::DeadlineExceeded,
                    _ => CoreCode::Indeterminate,
                };
                Box::pin(self.with_deadline(late, strategy::execute(&*provider, resource, operation))).await
            }
            None => Err(missing_provider(resource.provider())),
        }
    }

    /// Returns the error for copying or moving `resource`, which isn't in a KVv2 mount of a client.
    pub(super) fn cannot_transfer(&self, resource: &Resource) -> Error {
        // Only the URIs of known providers and engines are parsed as `Foreign`.
        if !matches!(resource, Resource::Foreign(_)) && self.providers.find(resource.as_str()).is_none() {
            return missing_provider(resource.provider());
        }
        let error = Error::new(Code::OperationNotSupported).because("only KVv2 secrets can be copied or moved");
        error.with_advice("read the source, and write the destination")
    }

    pub(super) async fn verify_mount(&self, client: &Client<H>, resource: &Resource) -> Result<()> {
        match resource {
            Resource::Secret(uri) => self.mounts.verify(client, uri.mount_wire(), KV2).await,
            Resource::Prefix(prefix) => self.mounts.verify(client, prefix.mount_wire(), KV2).await,
            _ => Ok(()),
        }
    }

    /// Fetches the attributes for the PDP. This is the only provider request made before the decision, and the caller
    /// never sees its response.
    pub(super) async fn attributes(&self, access: &Access, caller: &Caller, lookup: Lookup<'_>) -> Result<Attributes> {
        let found = self.unless_unreachable(access, pin!(self.attributes_at(&access.resource, caller, lookup))).await;
        self.count_unreachable(&access.resource, found)
    }

    /// Runs `work`, but fails early if no node is reachable, so that a fallback can be tried before the deadline.
    ///
    /// A sealed node counts as reachable. Never fails early without a fallback, or for a host-registered provider.
    /// `work` is borrowed, since this future would otherwise have room for three copies of it.
    async fn unless_unreachable<T>(
        &self,
        access: &Access,
        mut work: Pin<&mut impl Future<Output = Result<T>>>,
    ) -> Result<T> {
        let client = self.client_of(&access.resource).filter(|_| access.has_fallbacks);
        let Some(client) = client else { return work.await };
        if let Some(done) = within(&self.host, FALLBACK_DELAY, work.as_mut()).await {
            return done;
        }
        if Box::pin(readiness::is_reachable(&self.host, client)).await {
            return work.await;
        }
        Err(CoreError::new(CoreCode::ServerUnreachable).because("no node responded to the health check").into())
    }

    /// Returns the host-registered strategy for this resource and caller.
    fn strategy(&self, resource: &Resource, caller: &Caller) -> Option<Arc<dyn Strategy>> {
        let shared = self.providers.find(resource.as_str())?;
        Some(shared.on_behalf_of(self.guard.tenant(), caller).unwrap_or_else(|| shared.clone()))
    }

    async fn attributes_at(&self, resource: &Resource, caller: &Caller, lookup: Lookup<'_>) -> Result<Attributes> {
        if let Some(client) = self.client_of(resource) {
            let Resource::Secret(uri) = resource else { return Ok(Attributes::default()) };
            // Verify the engine first: on a non-KVv2 mount, the metadata path could refer to something else.
            self.verify_mount(client, resource).await?;
            return kv2::attributes(client, uri.uri(), lookup).await;
        }
        match self.strategy(resource, caller) {
            Some(provider) => {
                self.with_deadline(CoreCode::DeadlineExceeded, strategy::attributes(&*provider, resource)).await
            }
            None => Ok(Attributes::default()),
        }
    }

    /// Applies the client's operation timeout to a call to a host-registered provider. A timeout fails with `late`.
    async fn with_deadline<T>(&self, late: CoreCode, work: impl Future<Output = Result<T>>) -> Result<T> {
        let late = || Err(CoreError::new(late).because("the provider did not respond in time").into());
        within(&self.host, self.deadline(), work).await.unwrap_or_else(late)
    }

    /// Returns the same mount and path at the other `VAULT_FALLBACK_ORDER` providers, skipping those that aren't
    /// configured or that the tenant guard rejects. Each is a separate resource and needs its own decision.
    pub(super) fn fallbacks(&self, requested: &Resource) -> Vec<Resource> {
        let Resource::Secret(uri) = requested else { return Vec::new() };
        let (scheme, rest) = uri.as_str().split_once("://").unwrap_or_default();
        let others = self.settings.fallback.iter().filter(|provider| **provider != scheme);
        let candidates =
            others.filter_map(|provider| self.guard.secret(&format!("{provider}://{rest}"), None, None).ok());
        candidates
            .filter(|candidate| {
                self.client_of(candidate).is_some() || self.providers.find(candidate.as_str()).is_some()
            })
            .collect()
    }
}

fn missing_provider(name: &str) -> Error {
    Error::new(Code::OperationNotSupported)
        .because(format!("the provider {name} isn't configured"))
        .with_advice("check the URI's scheme, or add that provider to the service")
}

/// Returns `true` if the error means that the provider was unreachable.
pub(super) fn is_unreachable(error: &Error) -> bool {
    error.core().is_some_and(|error| error.code().family() == Family::Transport)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_overload_is_not_treated_as_unreachable() {
        let late = || CoreError::new(CoreCode::DeadlineExceeded);
        assert!(is_unreachable(&late().into()));
        assert!(is_unreachable(&late().about("secret/app").into()));
        let busy: Error = late().about("VAULT_MAX_CONCURRENT_OPERATIONS").into();
        assert!(!is_unreachable(&busy) && busy.code() == Code::Overloaded && busy.retry_after().is_some());
        assert!(!is_unreachable(&CoreError::new(CoreCode::SecretNotFound).into()));
    }
}
