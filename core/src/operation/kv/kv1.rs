//! Reads from KV version 1, for installations that still have it. Changes need KVv2.
//!
//! KVv1 paths have no prefix such as `data/`, so a KVv1 read could reach any engine: `secret/data/x` reads from KVv2,
//! and `database/creds/app` creates a user. Therefore no read is sent until the server has confirmed the mount's
//! engine.

use super::{Client, Operation, ReadOptions};
use crate::call::Call;
use crate::error::{Cause, Code, Error, Result};
use crate::host::Host;
use crate::secret::{Secret, SecretValue};
use crate::uri::{Kv1Uri, Provider};

impl<H: Host> Client<H> {
    /// Returns the provider and what follows `://`, if `text` is a KVv1 URI. Always returns `None` for a client of a
    /// Secrets API, which doesn't serve KVv1.
    pub(super) fn split_kv1_uri<'a>(&self, text: &'a str) -> Option<(Provider, &'a str)> {
        Kv1Uri::split(text)
            .filter(|(provider, _)| *provider == self.settings.provider() && !self.settings.is_via_secrets_api())
    }

    /// Reads a KVv1 secret or key. Takes the URI in the two parts that [`Self::split_kv1_uri`] returns.
    pub(super) async fn read_kv1(&self, (provider, rest): (Provider, &str), options: ReadOptions) -> Result<Secret> {
        let (uri, key) = self.settings.tenant().admit_kv1(provider, rest)?;
        if options.strong || options.min_version > 0 {
            let reason = "KVv1 has no versions, which strong and min_version need";
            return Err(Error::new(Code::NotSupported).about(uri.to_string()).because(reason));
        }
        select_key(&self.begin().read_kv1(&uri).await?, &uri, key.as_deref())
    }
}

/// Returns one key of the secret, or all of it.
pub(super) fn select_key(secret: &Secret, uri: &Kv1Uri, key: Option<&str>) -> Result<Secret> {
    secret.select(key).ok_or_else(|| {
        let subject = format!("{uri}#{}", key.unwrap_or_default());
        Error::new(Code::FragmentNotFound).about(subject).because("the secret has no such key")
    })
}

impl<H: Host> Operation<'_, H> {
    /// Reads a KVv1 secret. KVv1 has no versions, so the result's version is 0.
    pub(super) async fn read_kv1(&self, uri: &Kv1Uri) -> Result<Secret> {
        self.require_kv1(&uri.mount).await?;
        let call = Call::<Option<SecretValue>>::get(&format!("{}/{}", uri.mount, uri.path), |spec, response| {
            if response.is_not_found() {
                return Ok(None);
            }
            if !response.is_success() {
                return Err(response.into_error(spec));
            }
            response
                .parse(spec, |mut document| Some(document.take("data")).filter(|data| data.expose().is_object()))
                .map(Some)
        })?;
        let (response, summary) = self.send_consistent_read(&call.spec).await?;
        let missing = || Error::new(Code::SecretNotFound).about(uri.to_string()).caused_by(Cause::MissingInKv1);
        let (value, _) =
            self.annotate_result(call.parse(response).and_then(|value| value.ok_or_else(missing)), summary)?;
        Ok(Secret::new(0, value))
    }
}
