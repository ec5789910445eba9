//! The operations of a client that asks a Secrets API instead of OpenBao.
//!
//! Each is one request. Operations that the API doesn't offer would ask OpenBao, which [`Operation::send_to`] refuses.

use serde_json::{Map, Value};

use super::confirm::Purpose;
use super::{Change, Client, Created, Operation, ReadOptions, Search};
use crate::call::kv2::Address;
use crate::call::metadata::Metadata;
use crate::call::{Call, secrets_api as api};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::secret::{Secret, SecretValue};
use crate::session::last_seen::Observation;
use crate::uri::SecretUri;

/// An operation that a Secrets API carries out.
pub(super) struct ViaSecretsApi<'a, H>(Operation<'a, H>);

impl<H: Host> Client<H> {
    /// Starts an operation over the Secrets API; none if the client asks OpenBao itself.
    pub(super) fn via_secrets_api(&self) -> Option<ViaSecretsApi<'_, H>> {
        self.settings.is_via_secrets_api().then(|| ViaSecretsApi(self.begin()))
    }
}

/// The error of what the API doesn't offer.
pub(super) fn not_offered(what: &str) -> Error {
    let reason = "the Secrets API doesn't offer this: it needs a client of OpenBao itself";
    Error::new(Code::NotSupported).about(what.to_owned()).because(reason)
}

impl<H: Host> ViaSecretsApi<'_, H> {
    /// Sends a call. Its error names what it is about.
    async fn ask<T>(&self, about: &str, call: Call<T>) -> Result<T> {
        match self.0.send(&call).await {
            Ok((value, _)) => Ok(value),
            // An error of the function that returns the token is about that.
            Err(error) if error.subject() == Some(call.spec.path()) => Err(error.about(about.to_owned())),
            Err(error) => Err(error),
        }
    }

    /// Reads a secret, or the key that the URI names. Behind the address there may be several services, each of which knows
    /// what it has seen itself. So they are told which version this client has seen.
    pub async fn read(&self, uri: &SecretUri, options: ReadOptions) -> Result<Secret> {
        let text = uri.as_str();
        let ask = |least, strong| self.ask(text, api::read(text, least, strong));
        if uri.version().is_some() {
            return ask(0, options.strong).await;
        }
        let (known, revision) = self.0.session(|session| session.last_seen(&Address::of(uri).key()));
        let least = options.min_version.max(known.version);
        let everyday = if options.strong { None } else { Some(ask(least, false).await) };
        let secret = match everyday {
            Some(Ok(secret)) => secret,
            Some(Err(error)) if error.code() != Code::StaleRead || least == options.min_version => return Err(error),
            // If the leader has less than was seen, the secret was made anew, or a snapshot was restored.
            _ => ask(options.min_version, true).await?,
        };
        self.saw(uri, secret.version, revision);
        Ok(secret)
    }

    /// Writes, merges or rotates a value by this end point.
    pub async fn write(&self, end_point: &str, uri: &SecretUri, mut value: SecretValue) -> Result<Change> {
        let mut value = value.take();
        if let Some(fragment) = uri.fragment() {
            // So that an object is taken for the value of the key.
            let mut key = Map::new();
            key.insert(fragment.into_owned(), value);
            value = Value::Object(key);
        }
        let revision = self.0.session(|session| session.seen.revision());
        let (old_version, new_version) = self.ask(uri.as_str(), api::write(end_point, uri.as_str(), value)?).await?;
        self.saw(uri, new_version, revision);
        Ok(Change { old_version, new_version, created: (old_version == 0).then_some(Created::Secret) })
    }

    /// Writes or rotates a value.
    pub async fn change(&self, purpose: Purpose, uri: &SecretUri, value: SecretValue) -> Result<Change> {
        let end_point = match purpose {
            Purpose::Write => "",
            Purpose::Rotate => "/rotate",
            Purpose::RotateExisting => return Err(not_offered("a rotation that may not create anything")),
        };
        self.write(end_point, uri, value).await
    }

    /// Deletes the newest version, or the one that the URI names.
    pub async fn delete(&self, uri: &SecretUri) -> Result<()> {
        self.ask(uri.as_str(), api::delete(uri.as_str(), uri.version().is_some())).await
    }

    /// Restores deleted versions.
    pub async fn undelete(&self, uri: &SecretUri, versions: &[u64]) -> Result<()> {
        self.ask(uri.as_str(), api::undelete(uri.as_str(), versions)?).await
    }

    /// Destroys versions for good.
    pub async fn destroy(&self, uri: &SecretUri, versions: &[u64]) -> Result<()> {
        self.ask(uri.as_str(), api::destroy(uri.as_str(), versions)?).await
    }

    /// Reads the metadata of a secret.
    pub async fn metadata(&self, uri: &SecretUri) -> Result<Metadata> {
        self.ask(uri.as_str(), api::metadata(uri.as_str())).await
    }

    /// Sets the owner of a secret.
    pub async fn set_owner(&self, uri: &SecretUri, owner: &str) -> Result<()> {
        self.ask(uri.as_str(), api::set_owner(uri.as_str(), owner)?).await
    }

    /// Searches the secrets below a prefix.
    pub async fn search(&self, prefix: &str, text: &str) -> Result<Search> {
        let (mut uris, mut seen, mut is_legible) = (Vec::new(), 0, true);
        loop {
            let (found, total, is_complete) = self.ask(prefix, api::search(prefix, text, seen)).await?;
            seen += found.len();
            let is_last = found.is_empty() || seen as u64 >= total;
            for uri in found {
                match SecretUri::parse(&uri) {
                    Ok(uri) => uris.push(uri),
                    Err(_) => is_legible = false,
                }
            }
            if is_last {
                return Ok(Search { uris, is_complete: is_complete && is_legible });
            }
        }
    }

    /// Copies or moves a secret by this end point. Returns the versions of the destination before and after.
    pub async fn transfer(
        &self,
        end_point: &str,
        from: &SecretUri,
        to: &SecretUri,
        overwrite: bool,
    ) -> Result<(u64, u64)> {
        let revision = self.0.session(|session| session.seen.revision());
        let call = api::transfer(end_point, from.as_str(), to.as_str(), overwrite)?;
        let versions = self.ask(to.as_str(), call).await?;
        self.saw(to, versions.1, revision);
        Ok(versions)
    }

    /// Lists the names below a prefix that follow this one, as many as a page may have, and whether they are the last.
    pub async fn names(&self, prefix: &str, after: &str, limit: usize) -> Result<(Vec<String>, bool)> {
        match self.ask(prefix, api::names(prefix, after, limit)).await {
            // So the service ends a list of which OpenBao hides a part.
            Err(error) if error.code() == Code::NotFound && !after.is_empty() => Ok((Vec::new(), false)),
            names => names,
        }
    }

    /// Notes the newest version, which the API has read or written after this revision.
    fn saw(&self, uri: &SecretUri, version: u64, revision: u64) {
        let seen = Observation { version, ..Observation::default() };
        self.0.session(|session| session.seen.confirm(&Address::of(uri).key(), &seen, None, revision));
    }
}
