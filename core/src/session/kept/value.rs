//! The value of a kept credential, and why it changed.

use std::fmt;

use serde::Deserialize;

use crate::error::Result;
use crate::secret::SecretValue;

/// One value of a credential that the client keeps valid.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct KeptValue {
    /// `username` and `password` for a database role; `certificate`, `ca_chain`, `private_key`, `private_key_type`,
    /// `serial_number` and `expiration` for a certificate; or the value of a KVv2 secret.
    pub value: SecretValue,
    /// The value's sequence number, starting at 1.
    pub generation: u64,
    /// Why it replaced the previous value: `initial`, `expiring`, `revoked`, `rejected` or `updated`.
    pub reason: ChangeReason,
    /// When the value expires unless it is renewed, in seconds since the Unix epoch; none for a KVv2 secret. A renewal
    /// postpones it without starting a new generation.
    pub expires_at: Option<u64>,
}

impl KeptValue {
    /// Returns a string field of the value, such as `password`.
    ///
    /// # Errors
    /// [`WrongType`](crate::Code::WrongType) if the value has no such string.
    pub fn expose_field(&self, name: &str) -> Result<&str> {
        self.value.expose_field(name)
    }

    /// Deserializes the value into your own type. See [`SecretValue::deserialize`].
    ///
    /// # Errors
    /// [`WrongType`](crate::Code::WrongType), which names the field and never the value.
    pub fn deserialize<'a, T: Deserialize<'a>>(&'a self) -> Result<T> {
        self.value.deserialize()
    }
}

/// Why a kept credential has a new value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChangeReason {
    /// It is the first value.
    Initial,
    /// The previous value couldn't be renewed. Unless an outage delayed this one, it stays valid for about a third of
    /// its TTL.
    Expiring,
    /// The previous lease was revoked.
    Revoked,
    /// The application reported the previous value as rejected.
    Rejected,
    /// The secret was written, or the static role was rotated.
    Updated,
}

impl ChangeReason {
    /// Returns the name in lower case, such as `expiring`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Initial => "initial",
            Self::Expiring => "expiring",
            Self::Revoked => "revoked",
            Self::Rejected => "rejected",
            Self::Updated => "updated",
        }
    }
}

impl fmt::Display for ChangeReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
