//! Runs the tenant guard. It precedes authentication, so a caller that it denies is identified only for the audit.

use std::sync::OnceLock;

use baokit_core::Host;
use baokit_core::uri::Provider;

use super::record::{Completion, OpenEvent};
use super::who::Attribution;
use super::{Enforcer, Who};
use crate::error::{Error, Result};
use crate::operation::Operation;
use crate::policy::Store;
use crate::purpose::Purpose;
use crate::resource::{Requested, Resource};

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Parses a URI or pointer and checks that the tenant may use it. For a list or search, `text` is a prefix.
    ///
    /// This can't wait for an issuer's keys, so it audits the denial of an unverified [`Who::presented`] as anonymous.
    /// [`SecretsApi::run`](crate::SecretsApi::run) identifies such a caller.
    ///
    /// # Errors
    /// A URI parsing error, `TENANT_MOUNT_MISMATCH`, or [`PolicyDenied`](crate::Code::PolicyDenied) for a file that is
    /// not in `FILE_ALLOWED_NAMES`.
    pub fn admit(&self, who: &Who<'_>, text: &str, operation: &Operation) -> Result<Resource> {
        let requested = Requested { prefix_of: self.prefix_provider(operation), ..Requested::secret(text) };
        let resource = self.guard.admit(requested).inspect_err(|error| {
            let name = error.code().is_refusal().then(|| self.guard.canonical(requested)).flatten();
            self.audit.record(self.count_refusal(error.code(), operation.purpose(), name.as_deref(), who.caller()));
        })?;
        Ok(resource.widened_for(operation).unwrap_or(resource))
    }

    /// Like [`admit`](Self::admit), but identifies a denied caller, and takes the mount and version as parameters.
    pub(crate) async fn admit_with(
        &self,
        who: &Who<'_>,
        text: &str,
        operation: &Operation,
        mount: Option<&str>,
        version: Option<&str>,
    ) -> Result<Resource> {
        let requested = Requested { text, mount, version, prefix_of: self.prefix_provider(operation) };
        let resource = self.admit_requested(who, operation.purpose(), requested).await?;
        Ok(resource.widened_for(operation).unwrap_or(resource))
    }

    /// Parses and checks a secret URI or pointer, auditing a failure under `purpose`.
    pub(crate) async fn secret(&self, who: &Who<'_>, purpose: Purpose, text: &str) -> Result<Resource> {
        self.admit_requested(who, purpose, Requested::secret(text)).await
    }

    /// Returns the default provider if `operation` targets a prefix.
    fn prefix_provider(&self, operation: &Operation) -> Option<Provider> {
        operation.window().map(|_| self.clients.keys().next().copied().unwrap_or(Provider::OpenBao))
    }

    async fn admit_requested(&self, who: &Who<'_>, purpose: Purpose, requested: Requested<'_>) -> Result<Resource> {
        match self.guard.admit(requested) {
            Ok(resource) => Ok(resource),
            Err(error) if error.code().is_refusal() => {
                let name = self.guard.canonical(requested);
                // Boxed to keep the future small for admitted requests.
                Err(Box::pin(self.deny_resource(who, purpose, name.as_deref(), error)).await)
            }
            Err(error) => Err(self.refuse(who, purpose, None, error)),
        }
    }

    /// Audits a denial by the guard under the caller's name, and returns `error`.
    pub(super) async fn deny_resource(
        &self,
        who: &Who<'_>,
        purpose: Purpose,
        resource: Option<&str>,
        error: Error,
    ) -> Error {
        let found = OnceLock::<Attribution>::new();
        // Record the denial even if the caller disconnects while the issuer's keys are fetched.
        let event = OpenEvent::new(|_| {
            let caller = found.get().map_or(who.caller(), |found| &found.caller);
            let mut event = self.count_refusal(error.code(), purpose, resource, caller);
            event.subject_unproven = found.get().is_some_and(|found| !found.is_proven);
            self.audit.record(event);
        });
        if let Some(attribution) = who.attribute(&self.bearer, &self.settings, &self.host).await {
            found.get_or_init(|| attribution);
        }
        event.end(Completion::failed(&error));
        error
    }
}
