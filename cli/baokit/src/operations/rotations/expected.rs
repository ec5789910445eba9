//! `--secret`: a secret or key that must have been rotated.

use baokit::{ParseOptions, RotationStatus, SecretUri};

use crate::error::{Error, Result};
use crate::uri;

#[derive(PartialEq, Eq)]
pub struct Expected {
    pub uri: SecretUri,
}

impl Expected {
    /// `name` is relative to `folder`, unless it is a URI or starts with the folder's mount.
    pub fn parse(name: &str, folder: &str, options: &ParseOptions<'_>) -> Result<Self> {
        let folder = options.parse_prefix(folder)?;
        let mount = format!("{}/", folder.mount_wire());
        let text = match uri::from_short_path(name).as_deref().and_then(|uri| uri.split_once("://")) {
            Some((_, path)) if path.starts_with(&mount) => uri::with_scheme(path, folder.provider().as_str()),
            Some((_, path)) => format!("{}{path}", folder.as_str()),
            None => name.to_owned(),
        };
        let uri = options.parse(&text).map_err(|error| Error::from(error).context("--secret"))?;
        if !uri.as_str().starts_with(folder.as_str()) {
            let folder = folder.as_str();
            return Err(Error::usage(format!("--secret: {uri} isn't in {folder}: choose a folder that contains it")));
        }
        if uri.version().is_some() {
            return Err(Error::usage("--secret: a status doesn't belong to one version: remove ?version"));
        }
        Ok(Self { uri })
    }

    /// A rotation of the whole secret doesn't match a key, because it may leave that key unchanged.
    pub fn matches(&self, status: &RotationStatus) -> bool {
        self.is_same_secret(status) && self.uri.fragment().is_none_or(|key| status.is_for_key(&key))
    }

    /// Explains why none of `statuses` matches.
    pub fn advice(&self, statuses: &[RotationStatus]) -> &'static str {
        if statuses.iter().any(|status| status.is_whole && self.is_same_secret(status)) {
            "the whole secret has a recorded rotation, but this key doesn't; remove the #key, or check its job"
        } else {
            "it doesn't exist, is deleted, was never rotated, or its stamp was erased; check the name and its job"
        }
    }

    fn is_same_secret(&self, status: &RotationStatus) -> bool {
        status.uri.as_str() == self.uri.whole().as_str()
    }
}
