//! Data keys for envelope encryption: the application encrypts locally, and stores the encrypted key beside its data.

use super::{Plaintext, Transit, parse_ciphertext, parse_plaintext, request_item};
use crate::call::engine::EngineAction;
use crate::error::Result;
use crate::host::Host;

/// A new random key. Store its `ciphertext`; [`Transit::decrypt`] returns the key again.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct DataKey {
    /// The key.
    pub plaintext: Plaintext,
    /// The key, encrypted with the transit key.
    pub ciphertext: String,
}

impl<H: Host> Transit<'_, H> {
    /// Generates a data key of 256 [bits](Transit::bits).
    ///
    /// Endpoint: `POST mount/datakey/plaintext/key`.
    pub async fn data_key(&self) -> Result<DataKey> {
        self.run(EngineAction::DataKey, request_item([]), |fields| {
            Some(DataKey { ciphertext: fields.get("ciphertext")?, plaintext: parse_plaintext(fields)? })
        })
        .await
    }

    /// Generates a data key and returns only its ciphertext, for a process that must not see the key.
    ///
    /// Endpoint: `POST mount/datakey/wrapped/key`.
    pub async fn wrapped_data_key(&self) -> Result<String> {
        self.run(EngineAction::WrappedDataKey, request_item([]), parse_ciphertext).await
    }
}
