//! Compares the input with the stored secrets, and writes those that differ.

use baokit::{Client, SecretUri, SecretValue};

use super::encode::members;
use crate::base::{Base, Outcome};
use crate::difference::{self, Difference};
use crate::error::{Error, FAILURE, Result};

/// A write that an import needs.
pub struct Step {
    pub uri: SecretUri,
    pub keys: Vec<(Difference, String)>,
    /// The deleted version whose keys should have been kept, but can't be read.
    pub unmerged: Option<u64>,
    data: SecretValue,
    /// The version that `data` was compared with, or 0 for a new secret.
    base: u64,
}

impl Step {
    /// Returns `None` if the secret is up to date. Keys that `data` lacks are kept, unless `replace` is set.
    pub async fn plan(client: &Client, uri: SecretUri, mut data: SecretValue, replace: bool) -> Result<Option<Self>> {
        let base = Base::read(client, &uri).await?;
        if !replace && let Some(new) = data.expose_mut().as_object_mut() {
            for (key, value) in members(base.data()) {
                new.entry(key).or_insert_with(|| value.clone());
            }
        }
        let keys = difference::between(base.data(), data.expose());
        if keys.is_empty() && base.secret.is_some() {
            return Ok(None);
        }
        let is_deleted = base.secret.is_none() && base.version > 0;
        let unmerged = (is_deleted && !replace).then_some(base.version);
        Ok(Some(Self { uri, keys, unmerged, data, base: base.version }))
    }

    /// Writes the secret. Fails if it has changed since [`Self::plan`].
    pub async fn apply(self, client: &Client) -> Result<()> {
        let Self { uri, data, base, .. } = self;
        let message = match Base::replace(client, &uri, base, data).await? {
            Outcome::Written { .. } => return Ok(()),
            Outcome::Conflict => {
                format!("{uri} was changed during the import, and wasn't overwritten: check with --dry-run")
            }
            Outcome::Overwrote { replaced } => {
                format!("{uri}: the import overwrote a concurrent write: compare it with ?version={replaced}")
            }
        };
        Err(Error::new(FAILURE, message))
    }
}
