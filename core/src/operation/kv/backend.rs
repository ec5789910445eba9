//! Decides whether an operation goes to OpenBao ([`DirectBackend`]) or to a Secrets API ([`SecretsApiBackend`]).
//!
//! An operation that both backends offer is a method of the same name on both types, called through [`on_backend`]. All
//! other operations always build requests for OpenBao. If the client talks to a Secrets API, [`Client::check_backend`]
//! rejects those requests.

use std::time::Duration;

use super::change::nest_under_fragment;
use super::manage::OWNER_KEY;
use super::read::extract_fragment;
use super::secrets_api::SecretsApiBackend;
use super::write::WriteKind;
use super::{Change, Client, Copied, CopyOptions, ReadOptions, WriteOptions};
use crate::call::kv2::{SecretLocation, VersionChange};
use crate::call::metadata::{Metadata, MetadataChange, UpdateMode};
use crate::error::Result;
use crate::host::Host;
use crate::secret::{Secret, SecretValue};
use crate::uri::SecretUri;
use crate::uri::tenant::TenantUriRef;

/// Calls and awaits a method of the client's backend.
///
/// This is a macro because a trait object would need boxed futures, which must be `Send` for all hosts or for none.
macro_rules! on_backend {
    ($client:expr, $method:ident($($argument:expr),*)) => {
        match $client.backend() {
            $crate::operation::kv::backend::Backend::Direct(backend) => backend.$method($($argument),*).await,
            $crate::operation::kv::backend::Backend::SecretsApi(backend) => backend.$method($($argument),*).await,
        }
    };
}
pub(super) use on_backend;

pub(super) enum Backend<'a, H> {
    Direct(DirectBackend<'a, H>),
    SecretsApi(SecretsApiBackend<'a, H>),
}

impl<H: Host> Client<H> {
    pub(super) fn backend(&self) -> Backend<'_, H> {
        if self.settings.is_via_secrets_api() {
            Backend::SecretsApi(SecretsApiBackend(self.begin()))
        } else {
            Backend::Direct(DirectBackend(self))
        }
    }

    /// Reads a URI with an explicit deadline, so that several reads can share one.
    pub(super) async fn read_with_deadline(&self, uri: &SecretUri, deadline: Duration) -> Result<Secret> {
        let admitted = self.settings.tenant().admit_borrowed(uri)?;
        if self.settings.is_via_secrets_api() {
            return SecretsApiBackend(self.begin_with_deadline(deadline)).read(admitted, ReadOptions::new()).await;
        }
        DirectBackend(self).read_with_deadline(admitted, ReadOptions::new(), Some(deadline)).await
    }
}

/// The backend that talks to OpenBao directly. It holds the client instead of a running operation, so that a read
/// served from the cache doesn't count against the limit on concurrent operations.
pub(super) struct DirectBackend<'a, H>(pub &'a Client<H>);

impl<H: Host> DirectBackend<'_, H> {
    pub fn read(&self, admitted: TenantUriRef<'_>, options: ReadOptions) -> impl Future<Output = Result<Secret>> {
        self.read_with_deadline(admitted, options, None)
    }

    /// Reads a secret. `deadline` defaults to the client's timeout from now.
    async fn read_with_deadline(
        &self,
        admitted: TenantUriRef<'_>,
        options: ReadOptions,
        deadline: Option<Duration>,
    ) -> Result<Secret> {
        if self.0.settings.cache().is_some() {
            return self.0.read_cached(admitted, options, deadline).await;
        }
        let operation = deadline.map_or_else(|| self.0.begin(), |deadline| self.0.begin_with_deadline(deadline));
        let uri = admitted.uri();
        let (secret, summary) = operation.read_secret(uri, options).await?;
        match uri.fragment() {
            Some(fragment) => {
                extract_fragment(secret, &fragment, uri).map_err(|error| operation.annotate_error(&summary, error))
            }
            None => Ok(secret),
        }
    }

    pub async fn change(
        &self,
        purpose: WriteKind,
        uri: &SecretUri,
        value: SecretValue,
        is_verbatim: bool,
    ) -> Result<Change> {
        // Writes wait for this client's earlier changes of the secret. Rotations don't: if two run concurrently, one of
        // them must fail with a conflict.
        let queued = match purpose {
            WriteKind::Write | WriteKind::IfVersion(_) | WriteKind::Copy => {
                self.0.begin_queued(SecretLocation::from_uri(uri)).await?
            }
            WriteKind::Rotate(_) => self.0.begin_unqueued(),
        };
        let checked = |old: Option<&Secret>| {
            if !is_verbatim {
                self.0.reject_added_mask(uri, uri.fragment().as_deref(), old, &value)?;
            }
            Ok(&value)
        };
        let change = queued.operation.replace_newest(uri, purpose, checked).await?;
        if purpose.is_rotation() {
            self.0.warn_if_created(uri, change.created, change.old_version);
        }
        Ok(change)
    }

    pub async fn patch(&self, uri: &SecretUri, changes: SecretValue, options: WriteOptions) -> Result<Change> {
        let at = SecretLocation::from_uri(uri);
        self.0.begin_queued(at).await?.operation.patch(at, &nest_under_fragment(uri, changes), options, uri).await
    }

    pub async fn delete(&self, uri: &SecretUri) -> Result<()> {
        let operation = self.0.begin();
        let at = SecretLocation::from_uri(uri);
        match uri.version() {
            Some(version) => operation.change_versions(at, VersionChange::Delete, &[version.into()], None).await,
            None => operation.delete_newest(at).await,
        }
    }

    pub async fn undelete(&self, uri: &SecretUri, versions: &[u64]) -> Result<()> {
        self.0.begin().undelete_existing(SecretLocation::from_uri(uri), versions).await
    }

    pub async fn destroy(&self, uri: &SecretUri, versions: &[u64]) -> Result<()> {
        self.0.begin().destroy_existing(SecretLocation::from_uri(uri), versions).await
    }

    pub async fn metadata(&self, uri: &SecretUri, options: ReadOptions) -> Result<Metadata> {
        Ok(*self.0.begin().require_metadata(SecretLocation::from_uri(uri), options).await?)
    }

    pub async fn set_owner(&self, uri: &SecretUri, owner: &str) -> Result<()> {
        let change = MetadataChange::new().custom(OWNER_KEY, owner);
        let at = SecretLocation::from_uri(uri);
        self.0.begin_queued(at).await?.operation.change_metadata(at, &change, UpdateMode::Merge, None).await
    }

    pub async fn copy(&self, from: &SecretUri, to: &SecretUri, options: CopyOptions) -> Result<Copied> {
        self.0.begin_copy(to, options).await?.operation.copy(from, to, options).await
    }

    pub async fn move_to(&self, from: &SecretUri, to: &SecretUri, options: CopyOptions) -> Result<Copied> {
        self.0.begin_copy(to, options).await?.operation.move_secret(from, to, options).await
    }
}
