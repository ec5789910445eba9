//! The data and the result of a write, shared by writes, patches and rotations.

mod spelling;

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::Client;
use super::read::require_data;
use crate::call::kv2::{SecretLocation, VersionState};
use crate::error::{Code, Error, Result};
use crate::host::{Host, Notice};
use crate::secret::{Secret, SecretValue, json_object};
use crate::uri::{SecretUri, excerpt};

/// The result of a write, patch or rotation.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// let change = client.write("openbao+kv2://secret/app#token", "one").await?;
/// assert_eq!((change.old_version, change.new_version), (0, 1));
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Change {
    /// The newest version before the change, or 0 if there was none.
    pub old_version: u64,
    /// The new version.
    pub new_version: u64,
    /// What the change created, if there was no value to replace. Never set for a patch.
    pub created: Option<Created>,
}

/// What a write or rotation created because there was nothing to replace. Displays as `key` or `secret`.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// # client.write("openbao+kv2://secret/app#password", "one").await?;
/// let change = client.write("openbao+kv2://secret/app#user", "ada").await?;
/// assert_eq!(change.created.map(|created| created.as_str()), Some("key"));
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Created {
    /// The key that the URI names, in an existing secret.
    Key,
    /// The whole secret: it didn't exist, or its newest version was deleted or destroyed.
    Secret,
}

impl Created {
    /// Returns what a write to `uri` would create, or `None` if it would replace a value. `held` is the secret's newest
    /// version.
    pub(super) fn for_write(uri: &SecretUri, held: &VersionState) -> Option<Self> {
        let VersionState::Data(secret) = held else { return Some(Self::Secret) };
        let fragment = uri.fragment()?;
        secret.value.expose().get(&*fragment).is_none().then_some(Self::Key)
    }

    /// Returns `key` or `secret`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Secret => "secret",
        }
    }
}

impl fmt::Display for Created {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl<H: Host> Client<H> {
    /// Warns if a rotation created a value instead of replacing one.
    pub(super) fn warn_if_created(&self, uri: &SecretUri, created: Option<Created>, old_version: u64) {
        let warn = |uri| self.host.notice(&Notice::RotationCreated { uri: self.shared.name(uri) });
        match created {
            Some(Created::Key) => warn(uri.as_str()),
            Some(Created::Secret) if old_version == 0 => warn(uri.whole().as_str()),
            // The name of a secret that has a deleted version isn't misspelt.
            Some(Created::Secret) | None => {}
        }
    }

    /// Warns if the write to `uri` has replaced a `deleted` version with a single key.
    pub(super) fn warn_if_keys_dropped(&self, uri: &SecretUri, deleted: Option<u64>) {
        if let Some(version) = deleted.filter(|_| uri.fragment().is_some()) {
            let secret = uri.whole();
            self.warn_once(secret.as_str(), Notice::KeysDropped { uri: self.shared.name(secret.as_str()), version });
        }
    }

    pub(super) fn warn_once(&self, uri: &str, notice: Notice<'_>) {
        if self.shared.with(|session| session.warned.insert(notice.code(), uri)) {
            self.host.notice(&notice);
        }
    }
}

/// Checks that the secret and key that `uri` names exist in `held`, the newest version, and returns `held`. If the key
/// is missing, the error suggests a similar key.
pub(super) fn require_existing(uri: &SecretUri, held: VersionState) -> Result<VersionState> {
    let secret = require_data(held, SecretLocation::from_uri(uri), uri, None).map_err(|error| match error.code() {
        Code::SecretNotFound if error.known_cause().is_none() => {
            error.with_advice("check the path; to create the secret, use write")
        }
        _ => error,
    })?;
    let Some(fragment) = uri.fragment() else { return Ok(VersionState::Data(secret)) };
    // The stored data may be null, which is treated as having no keys.
    let data = secret.value.expose().as_object();
    if data.is_some_and(|data| data.contains_key(&*fragment)) {
        return Ok(VersionState::Data(secret));
    }
    let mut reason = format!("version {} has no such key", secret.version);
    if let Some(nearest) = spelling::closest_key(&fragment, data.into_iter().flat_map(Map::keys)) {
        reason.push_str(&format!("; the nearest is \"{}\"", excerpt(nearest)));
    }
    let error = Error::new(Code::FragmentNotFound).about(uri.to_string()).because(reason);
    Err(error.with_advice("correct the key's name; to add a key, use write"))
}

/// Returns `{fragment: value}` if the URI names a key, and otherwise the value itself.
pub(super) fn nest_under_fragment(uri: &SecretUri, mut value: SecretValue) -> SecretValue {
    match uri.fragment() {
        Some(fragment) => json_object([(fragment, value.take())]).into(),
        None => value,
    }
}

/// Builds the data to write, from the secret's newest version (`held`) and the new `value`.
///
/// If the URI has a fragment, only that key changes, and a missing, deleted or destroyed secret is treated as empty.
/// Otherwise `value` is the whole secret, and the caller has checked that it is an object.
pub(super) fn build_data(uri: &SecretUri, held: VersionState, value: &SecretValue) -> Result<SecretValue> {
    let value = value.expose();
    let Some(fragment) = uri.fragment() else {
        return Ok(SecretValue::from(value));
    };
    let mut data = match held {
        VersionState::Data(mut secret) => match secret.value.take() {
            Value::Object(data) => data,
            Value::Null => Map::new(),
            _ => {
                let reason = "the stored secret isn't a JSON object";
                return Err(Error::new(Code::MalformedAnswer).about(uri.to_string()).because(reason));
            }
        },
        VersionState::Deleted { .. } | VersionState::Destroyed { .. } | VersionState::Nothing => Map::new(),
    };
    // Dropping the old value as a `SecretValue` wipes it.
    drop(data.insert(fragment.into_owned(), value.clone()).map(SecretValue::from));
    Ok(SecretValue::from(data))
}

/// Returns the secret if the version has data.
pub(super) fn secret_data(held: &VersionState) -> Option<&Secret> {
    match held {
        VersionState::Data(secret) => Some(secret),
        VersionState::Deleted { .. } | VersionState::Destroyed { .. } | VersionState::Nothing => None,
    }
}
