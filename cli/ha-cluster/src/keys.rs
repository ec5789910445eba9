//! `keys.json`: the unseal keys and root token, in the format of `bao operator init -format=json`. The file is written
//! immediately after initialisation and is readable only by its owner.

use baokit::sys::{Initialization, SealStatus};
use baokit::{Client, Code, SecretValue};
use serde::{Deserialize, Serialize, Serializer};
use zeroize::Zeroizing;

use crate::files::{self, Pending};
use crate::folder::Folder;
use crate::{Error, Result};

/// The number of unseal key shares. Five shares with a threshold of three is what OpenBao's guides use.
pub(crate) const SHARES: u8 = 5;
/// The number of shares needed to unseal a node.
pub(crate) const THRESHOLD: u8 = 3;

/// The unseal keys and the root token.
#[derive(Serialize, Deserialize)]
pub(crate) struct Keys {
    #[serde(serialize_with = "expose_all")]
    unseal_keys_b64: Vec<SecretValue>,
    unseal_threshold: u8,
    #[serde(serialize_with = "expose")]
    root_token: SecretValue,
}

/// Serialises the real value, for a file that only its owner can read.
pub(crate) fn expose<S: Serializer>(value: &SecretValue, serializer: S) -> std::result::Result<S::Ok, S::Error> {
    value.expose().serialize(serializer)
}

fn expose_all<S: Serializer>(values: &[SecretValue], serializer: S) -> std::result::Result<S::Ok, S::Error> {
    serializer.collect_seq(values.iter().map(SecretValue::expose))
}

/// The state of `keys.json`.
pub(crate) enum KeysState {
    /// The file exists.
    Keys(Keys),
    /// The temporary file is complete, but `up` was interrupted before renaming it.
    Uncommitted(Keys),
    /// `up` was interrupted while initialising node-1, before any keys were saved.
    Interrupted,
    /// Initialisation has not started.
    Nothing,
}

impl Keys {
    /// Loads the keys of an initialised cluster.
    pub(crate) fn load(folder: &Folder) -> Result<Self> {
        match Self::find(folder)? {
            KeysState::Keys(keys) | KeysState::Uncommitted(keys) => Ok(keys),
            KeysState::Interrupted | KeysState::Nothing => Err(Error::new(
                format!("the cluster has no keys yet: {} is not there", folder.keys().display()),
                "run `up` to initialise the cluster",
            )),
        }
    }

    /// Looks for the keys without modifying any file, because `up` may be writing them.
    pub(crate) fn find(folder: &Folder) -> Result<KeysState> {
        if let Some(keys) = Self::load_committed(folder)? {
            return Ok(KeysState::Keys(keys));
        }
        let temporary = files::unfinished(&folder.keys());
        let text = if files::is_regular(&temporary) { files::read(&temporary)?.map(Zeroizing::new) } else { None };
        // Check again: `up` may have renamed the temporary file to `keys.json` in the meantime.
        if let Some(keys) = Self::load_committed(folder)? {
            return Ok(KeysState::Keys(keys));
        }
        let Some(text) = text else { return Ok(KeysState::Nothing) };
        Ok(Self::parse(&text).map_or(KeysState::Interrupted, KeysState::Uncommitted))
    }

    /// Renames the temporary file to `keys.json`. Only `up` may call this, while holding the lock.
    pub(crate) fn commit(folder: &Folder) -> Result<()> {
        files::adopt(&folder.keys())
    }

    fn load_committed(folder: &Folder) -> Result<Option<Self>> {
        let path = folder.keys();
        let Some(text) = files::read(&path)?.map(Zeroizing::new) else { return Ok(None) };
        Self::parse(&text).map(Some).ok_or_else(|| {
            let what = if text.is_empty() { "is empty" } else { "holds no unseal keys" };
            Error::new(format!("{} {what}", path.display()), lost_keys_advice())
        })
    }

    /// Creates the temporary file, so that a write error surfaces before the keys are generated.
    pub(crate) fn begin(folder: &Folder) -> Result<Pending> {
        files::begin(&folder.keys())
    }

    /// Saves the keys returned by initialisation.
    pub(crate) fn keep(pending: Pending, response: Initialization) -> Result<Self> {
        let keys =
            Self { unseal_keys_b64: response.shares, unseal_threshold: THRESHOLD, root_token: response.root_token };
        let text = serde_json::to_string_pretty(&keys)
            .map(Zeroizing::new)
            .map_err(|_| Error::new("could not serialize the keys", "remove the cluster with `down --delete-data`"))?;
        pending.finish(text.as_bytes())?;
        Ok(keys)
    }

    /// Parses `keys.json`. Returns `None` if a field is missing or invalid. The parser's error is discarded because it
    /// could quote a key.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let keys: Self = serde_json::from_str(text).ok()?;
        let enough = (1..=keys.unseal_keys_b64.len()).contains(&usize::from(keys.unseal_threshold));
        let is_text = |value: &SecretValue| value.expose_str().is_ok_and(|text| !text.is_empty());
        let whole = keys.unseal_keys_b64.iter().all(is_text) && is_text(&keys.root_token);
        (enough && whole).then_some(keys)
    }

    /// Returns just enough shares to unseal a node.
    pub(crate) fn shares(&self) -> impl Iterator<Item = &SecretValue> {
        self.unseal_keys_b64.iter().take(usize::from(self.unseal_threshold))
    }

    /// Submits shares to the node at `url` until it is unsealed or they run out. Returns the last seal status.
    pub(crate) async fn open(&self, client: &Client, url: &str) -> baokit::Result<SealStatus> {
        let node = client.sys().at(url)?;
        // Discard any shares submitted earlier, such as by an interrupted `up`.
        let mut status = node.reset_unseal().await?;
        for share in self.shares() {
            if status.sealed {
                status = node.unseal(share.clone()).await?;
            }
        }
        Ok(status)
    }

    pub(crate) fn root_token(&self) -> &SecretValue {
        &self.root_token
    }
}

/// Returns the advice for a cluster that can no longer be unsealed.
pub(crate) fn lost_keys_advice() -> String {
    "restore the correct keys.json: the cluster can't be unsealed without it. To discard the cluster and its data, \
     run `down --delete-data`, then `up`"
        .to_owned()
}

/// Returns `true` if the error means that the root token is invalid, revoked, or lacks root permissions.
pub(crate) fn is_token_rejected(error: &baokit::Error) -> bool {
    matches!(error.code(), Code::AuthenticationFailed | Code::PermissionDenied)
}

/// Returns the error for a rejected root token, with recovery advice.
pub(crate) fn root_token_error(folder: &Folder) -> Error {
    let path = folder.keys();
    Error::new(
        format!("the nodes refuse the root token in {}: it is wrong, or was revoked", path.display()),
        format!(
            "restore the correct keys.json; or generate a root token with {THRESHOLD} of the unseal keys in that file, \
             write it there as root_token, and run the command again. `bao operator generate-root -init` needs an \
             administrator's token; without one, follow \"Lost root token\" in cli/ha-cluster/README.md"
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn find_accepts_only_complete_keys() {
        let path = std::env::temp_dir().join(format!("ha-cluster-keys-{}", std::process::id()));
        let folder = Folder::create(&path).unwrap();
        assert!(matches!(Keys::find(&folder).unwrap(), KeysState::Nothing));
        drop(Keys::begin(&folder).unwrap());
        assert!(matches!(Keys::find(&folder).unwrap(), KeysState::Interrupted));
        let good = r#"{"unseal_keys_b64":["a","b","c"],"unseal_threshold":3,"root_token":"s.x"}"#;
        // Simulate a kill between the write and the rename. Readers must not rename the file.
        fs::write(files::unfinished(&folder.keys()), good).unwrap();
        let KeysState::Uncommitted(keys) = Keys::find(&folder).unwrap() else { panic!() };
        assert_eq!(keys.shares().count(), 3);
        assert_eq!(Keys::load(&folder).unwrap().root_token().expose_str().unwrap(), "s.x");
        assert!(!folder.keys().exists());
        Keys::commit(&folder).unwrap();
        assert!(matches!(Keys::find(&folder).unwrap(), KeysState::Keys(_)));
        assert_eq!(fs::read_to_string(folder.keys()).unwrap(), good);
        assert!(!files::unfinished(&folder.keys()).exists());
        for broken in ["", "{}", &good.replace("3", "4"), &good.replace("3", "0"), &good.replace("s.x", "")] {
            fs::write(folder.keys(), broken).unwrap();
            let error = Keys::find(&folder).err().unwrap().to_string();
            assert!(error.contains("keys.json") && error.contains("down --delete-data"), "{error}");
        }
        fs::remove_dir_all(path).unwrap();
    }
}
