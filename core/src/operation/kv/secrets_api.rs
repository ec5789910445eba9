//! The operations of a client that talks to a Secrets API instead of OpenBao.
//!
//! Each operation is one request. Operations that the API doesn't offer aren't listed here: they build requests for
//! OpenBao as usual, and [`check_backend`](crate::Client::check_backend) rejects those requests.

use super::change::nest_under_fragment;
use super::review::Review;
use super::write::WriteKind;
use super::{Change, Copied, CopyOptions, Operation, ReadOptions, Search, WriteOptions};
use crate::call::kv2::SecretLocation;
use crate::call::metadata::Metadata;
use crate::call::{Call, Observation, secrets_api as api};
use crate::error::{Cause, Code, Error, Result};
use crate::host::Host;
use crate::route::Route;
use crate::secret::{Secret, SecretValue};
use crate::uri::tenant::TenantUriRef;
use crate::uri::{SecretPrefix, SecretUri};

/// Runs an operation through a Secrets API.
pub(crate) struct SecretsApiBackend<'a, H>(pub Operation<'a, H>);

/// Returns the error for a feature that the API doesn't offer.
pub(crate) fn unsupported_by_api_error(what: &str) -> Error {
    let reason = "the Secrets API doesn't offer this: use a client that connects to OpenBao directly";
    Error::new(Code::NotSupported).about(what.to_owned()).because(reason)
}

/// Adds the advice that a direct client gives for the service's checks of a rotation.
fn explain_rejected_rotation(error: Error) -> Error {
    match error.code() {
        Code::InvalidValue => {
            let reason =
                "the Secrets API refused the value, which may contain null, or differ in shape from the old one";
            error.because(reason).caused_by(Cause::RotationChangesShape)
        }
        Code::FragmentNotFound => error.with_advice("correct the key's name; to add a key, use write"),
        Code::SecretNotFound => error.with_advice("check the path; to create the secret, use write"),
        Code::RequestRejected if error.status() == Some(400) => {
            error.with_hint("a service before 0.12 rejects every rotation of this client, so upgrade it first")
        }
        _ => error,
    }
}

impl<H: Host> SecretsApiBackend<'_, H> {
    /// Sends a call, and sets `about` as the subject of its error.
    pub async fn send<T>(&self, about: &str, call: Call<T>) -> Result<T> {
        match self.0.send(&call, Route::Any).await {
            Ok((value, _)) => Ok(value),
            // An error from the token provider keeps its own subject.
            Err(error) if error.subject() == Some(call.spec.path()) => Err(error.about(about.to_owned())),
            Err(error) => Err(error),
        }
    }

    /// Reads a secret, or the key that the URI names. The request carries the newest version that this client has seen,
    /// as a minimum. The service can't enforce that by itself: several instances may share the address, and each knows
    /// only the versions that it has seen.
    pub async fn read(&self, uri: TenantUriRef<'_>, options: ReadOptions) -> Result<Secret> {
        let uri = uri.uri();
        let text = uri.as_str();
        let read = |at_least, strong| self.send(text, api::read(text, at_least, strong));
        if uri.version().is_some() {
            return read(0, options.strong).await;
        }
        let (known, revision) = self.0.with_session(|session| session.last_seen(&SecretLocation::from_uri(uri).key()));
        let at_least = options.min_version.max(known.version);
        let plain = if options.strong { None } else { Some(read(at_least, false).await) };
        let secret = match plain {
            Some(Ok(secret)) if !options.is_for_change => secret,
            // Confirm the result with a strong read, but keep it if the service's own token isn't allowed one.
            Some(Ok(secret)) => match read(options.min_version, true).await {
                Err(error) if error.code() == Code::PermissionDenied => secret,
                confirmed => confirmed?,
            },
            Some(Err(error)) if error.code() != Code::StaleRead || at_least == options.min_version => {
                return Err(error);
            }
            // Send a strong read, without the last seen version as a minimum: the current version may be lower if the
            // secret was recreated or a snapshot was restored.
            _ => read(options.min_version, true).await?,
        };
        self.record_version(uri, secret.version, revision);
        Ok(secret)
    }

    /// Writes, merges or rotates a value, depending on `endpoint`.
    async fn write(&self, endpoint: &str, uri: &SecretUri, value: SecretValue, purpose: WriteKind) -> Result<Change> {
        // Nest the value under its key, or the service would treat an object value as the whole secret.
        let value = nest_under_fragment(uri, value).take();
        let condition = match purpose {
            WriteKind::IfVersion(cas) => Some(("cas", cas.into())),
            WriteKind::Rotate(checks) => checks.must_exist.map(|must_exist| ("mustExist", must_exist.into())),
            WriteKind::Write | WriteKind::Copy => None,
        };
        let revision = self.0.with_session(|session| session.seen.revision());
        let change = self.send(uri.as_str(), api::write(endpoint, uri.as_str(), value, condition)?).await?;
        self.record_version(uri, change.new_version, revision);
        if let Some(cas) = purpose.cas().filter(|cas| *cas != change.old_version) {
            let reason = format!("the Secrets API replaced version {}, although cas was {cas}", change.old_version);
            let error = Error::new(Code::Indeterminate).about(uri.to_string()).because(reason);
            return Err(error.with_advice("compare the secret's versions, and check that no gateway drops cas"));
        }
        Ok(change)
    }

    pub async fn change(
        &self,
        purpose: WriteKind,
        uri: &SecretUri,
        value: SecretValue,
        is_verbatim: bool,
    ) -> Result<Change> {
        if !is_verbatim {
            self.0.client.reject_printed_secret(uri, &value)?;
        }
        if !purpose.is_rotation() {
            return self.write("", uri, value, purpose).await;
        }
        let review = Review::of_rotation(uri, None, &value);
        let change = self.write("/rotate", uri, value, purpose).await.map_err(explain_rejected_rotation)?;
        self.0.client.report_review(uri, review);
        Ok(change)
    }

    pub async fn patch(&self, uri: &SecretUri, changes: SecretValue, options: WriteOptions) -> Result<Change> {
        if !options.is_verbatim {
            self.0.client.reject_printed_secret(uri, &changes)?;
        }
        self.write("/patch", uri, changes, options.cas.map_or(WriteKind::Write, WriteKind::IfVersion)).await
    }

    /// Deletes the newest version, or the one that the URI names.
    pub async fn delete(&self, uri: &SecretUri) -> Result<()> {
        self.send(uri.as_str(), api::delete(uri.as_str(), uri.version().is_some())).await
    }

    pub async fn undelete(&self, uri: &SecretUri, versions: &[u64]) -> Result<()> {
        self.send(uri.as_str(), api::undelete(uri.as_str(), versions)?).await
    }

    pub async fn destroy(&self, uri: &SecretUri, versions: &[u64]) -> Result<()> {
        self.send(uri.as_str(), api::destroy(uri.as_str(), versions)?).await
    }

    pub async fn metadata(&self, uri: &SecretUri, options: ReadOptions) -> Result<Metadata> {
        if options != ReadOptions::new() {
            return Err(unsupported_by_api_error("a metadata read with read options"));
        }
        self.send(uri.as_str(), api::metadata(uri.as_str())).await
    }

    pub async fn set_owner(&self, uri: &SecretUri, owner: &str) -> Result<()> {
        self.send(uri.as_str(), api::set_owner(uri.as_str(), owner)?).await
    }

    /// Searches the secrets below a prefix, and fetches all pages of the result.
    pub async fn search(&self, prefix: &SecretPrefix, text: &str) -> Result<Search> {
        let prefix = prefix.as_str();
        let mut uris = Vec::new();
        let mut seen = 0;
        let mut all_parsed = true;
        loop {
            let (found, total, is_complete) = self.send(prefix, api::search(prefix, text, seen)).await?;
            seen += found.len();
            let is_last = found.is_empty() || seen as u64 >= total;
            for uri in found {
                match SecretUri::parse(&uri) {
                    Ok(uri) => uris.push(uri),
                    Err(_) => all_parsed = false,
                }
            }
            if is_last {
                return Ok(Search { uris, is_complete: is_complete && all_parsed });
            }
        }
    }

    pub async fn copy(&self, from: &SecretUri, to: &SecretUri, options: CopyOptions) -> Result<Copied> {
        self.transfer("/copy", from, to, options).await
    }

    pub async fn move_to(&self, from: &SecretUri, to: &SecretUri, options: CopyOptions) -> Result<Copied> {
        self.transfer("/move", from, to, options).await
    }

    /// Copies or moves a secret. The API doesn't report the newest version of the source.
    async fn transfer(&self, endpoint: &str, from: &SecretUri, to: &SecretUri, options: CopyOptions) -> Result<Copied> {
        if options.all_versions {
            return Err(unsupported_by_api_error("a copy of all versions"));
        }
        let revision = self.0.with_session(|session| session.seen.revision());
        let call = api::copy_or_move(endpoint, from.as_str(), to.as_str(), options.overwrite)?;
        let (old_version, new_version) = self.send(to.as_str(), call).await.map_err(|error| {
            let may_exist = error.code() == Code::CasConflict && !options.overwrite;
            if may_exist { error.caused_by(Cause::DestinationExists) } else { error }
        })?;
        self.record_version(to, new_version, revision);
        let source_version = from.version().map_or(0, u64::from);
        Ok(Copied { source_version, old_version, new_version, created: None, older: Vec::new(), has_metadata: false })
    }

    /// Returns up to `limit` names below `prefix` that sort after `after`, and whether this is the last page.
    pub async fn names(&self, prefix: &str, after: &str, limit: usize) -> Result<(Vec<String>, bool)> {
        match self.send(prefix, api::list_names(prefix, after, limit)).await {
            // The service responds with `NotFound` if a policy in OpenBao hides the rest of the list.
            Err(error) if error.code() == Code::NotFound && !after.is_empty() => Ok((Vec::new(), false)),
            names => names,
        }
    }

    /// Records `version` as the newest version seen of the secret. `revision` is the change counter of `session.seen`,
    /// as it was before the request was sent.
    fn record_version(&self, uri: &SecretUri, version: u64, revision: u64) {
        let seen = Observation { version, ..Observation::default() };
        self.0.with_session(|session| {
            session.seen.record_confirmed(&SecretLocation::from_uri(uri).key(), &seen, None, revision)
        });
    }
}
