//! Reads [references](mod@crate::reference), and decides when an optional one counts as missing.

use super::Client;
use crate::call::kv2::SecretLocation;
use crate::error::{Cause, Code, Error, Family, Reason, Result};
use crate::host::Host;
use crate::reference::{Reference, reject_unexpanded};
use crate::secret::Secret;
use crate::uri::SecretUri;

/// The codes of a missing, deleted or destroyed secret, version or key. A missing mount isn't included, because it
/// indicates a configuration error.
const ABSENCE_CODES: [Code; 7] = [
    Code::SecretNotFound,
    Code::SecretDeleted,
    Code::SecretDestroyed,
    Code::VersionNotFound,
    Code::VersionDeleted,
    Code::VersionDestroyed,
    Code::FragmentNotFound,
];

/// The result of checking each mount that has a missing secret.
type CheckedMounts = Vec<(String, Result<()>)>;

impl<H: Host> Client<H> {
    /// Reads references with one [`read_many`](Self::read_many), and returns one result for each, in order.
    ///
    /// For a reference that starts with `optional:`, the result is `None` if the secret, version or key is missing,
    /// deleted or null.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let results = client.read_references(&["optional:openbao+kv2://secret/a#b", "openbao+kv2://secret/a#b"]).await?;
    /// assert!(matches!(&results[..], [Ok(None), Err(_)]));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// Those of `read_many`. A result is [`FragmentNotFound`](Code::FragmentNotFound) for a null value, and
    /// [`UnsupportedEngine`](Code::UnsupportedEngine) for a credential that expires, or for an optional KVv2 URI whose
    /// mount has another engine. It is [`InvalidUri`](Code::InvalidUri) for a missing optional secret whose URI has `$`,
    /// `{` or `|`, or that exists without the `data/` in its path.
    pub async fn read_references(&self, references: &[impl AsRef<str>]) -> Result<Vec<Result<Option<Secret>>>> {
        let references: Vec<_> = references.iter().map(|text| Reference::split(text.as_ref())).collect();
        let uris: Vec<_> = references.iter().map(|reference| reference.uri.to_owned()).collect();
        let mut results = Vec::new();
        let mut mounts = CheckedMounts::new();
        for (reference, read) in references.iter().zip(self.read_many(&uris).await?) {
            results.push(match require_value(reference, read) {
                Err(error) if reference.is_optional && ABSENCE_CODES.contains(&error.code()) => {
                    self.confirm_absence(reference.uri, error.code(), &mut mounts).await.map(|()| None)
                }
                read => read.map(Some),
            });
        }
        Ok(results)
    }

    /// Checks that an optional secret is really missing, and not just misaddressed. Fails if the mount isn't KVv2,
    /// because a read from such a mount also reports the secret as missing.
    async fn confirm_absence(&self, uri: &str, code: Code, mounts: &mut CheckedMounts) -> Result<()> {
        reject_unexpanded(uri).map_err(|error| error.about(uri.to_owned()))?;
        // A KVv1 URI fails to parse here. It needs no check, because reading it has already confirmed the mount.
        let (Code::SecretNotFound | Code::VersionNotFound, Ok(admitted)) = (code, self.parse_uri(uri)) else {
            return Ok(());
        };
        let at = SecretLocation::from_uri(admitted.uri());
        if let Some(endpoint) = at.copied_endpoint() {
            self.reject_copied_path(admitted.uri(), endpoint).await?;
        }
        let (mount, _) = at.parts();
        if let Some((_, result)) = mounts.iter().find(|(known, _)| known == mount) {
            return result.clone();
        }
        let result = if self.settings.is_via_secrets_api() { Ok(()) } else { self.reject_other_engine(at).await };
        mounts.push((mount.to_owned(), result.clone()));
        result
    }

    /// Fails if a secret exists without the `endpoint` that its path starts with, as in a policy or an API URL.
    async fn reject_copied_path(&self, uri: &SecretUri, endpoint: &str) -> Result<()> {
        let path = uri.path_wire().strip_prefix(endpoint).unwrap_or_default();
        match self.read(format!("{}://{}/{path}", uri.provider(), uri.mount_wire())).await {
            Ok(_) => {
                let reason = format!("the secret exists without {endpoint}, which baokit adds itself");
                Err(Error::new(Code::InvalidUri).about(uri.to_string()).because(reason).caused_by(Cause::CopiedApiPath))
            }
            Err(error) if ABSENCE_CODES.contains(&error.code()) || error.code().family() == Family::Policy => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn reject_other_engine(&self, at: SecretLocation<'_>) -> Result<()> {
        match self.begin().is_kv2(at).await {
            Err(error) if error.code() == Code::UnsupportedEngine => {
                let error = error.about(at.parts().0.to_owned()).because("the mount isn't KVv2");
                Err(error.with_advice("for KVv1, write openbao+kv1://"))
            }
            // Report a failed mount lookup, unless it was denied or found nothing: a proxy may be blocking it.
            Err(error) if !matches!(error.code(), Code::PermissionDenied | Code::MountNotFound) => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns the secret. Rejects a null value, and a reference to a lease or certificate, which would expire.
fn require_value(reference: &Reference<'_>, read: Result<Secret>) -> Result<Secret> {
    if reference.issuer().is_some() {
        let error = Error::new(Code::UnsupportedEngine).because("a lease or certificate expires");
        return Err(error.with_advice("use `keep` or `baokit run`, which renew it"));
    }
    match read? {
        secret if secret.expose().is_null() => {
            let error = Error::new(Code::FragmentNotFound).about(reference.uri.to_owned());
            Err(error.with_reason(Reason::NullValue).with_advice("store a value, or write optional: before the URI"))
        }
        secret => Ok(secret),
    }
}
