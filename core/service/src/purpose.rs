//! Operation purposes and the scopes they require.

use std::fmt;

use crate::names::named_enum;

named_enum! {
    /// The purpose of an operation. It is sent to the PDP as the action name.
    #[derive(PartialOrd, Ord)]
    Purpose {
        /// Read a value.
        Execute = "execute",
        /// Read a value in order to copy or move it.
        Read = "read",
        /// Write a new version.
        Write = "write",
        /// Replace a value.
        Rotate = "rotate",
        /// Soft-delete a version.
        Delete = "delete",
        /// Restore deleted versions.
        Undelete = "undelete",
        /// Permanently destroy versions.
        DestroyVersions = "destroy_versions",
        /// Read versions, metadata, names and audit events.
        ReadMetadata = "read_metadata",
        /// Set the owner of a secret.
        OwnerUpdate = "owner_update",
        /// Generate leased credentials.
        Lease = "lease",
        /// Renew a lease.
        RenewLease = "renew_lease",
        /// Revoke a lease and its credentials.
        RevokeLease = "revoke_lease",
        /// Encrypt with a Transit key.
        Encrypt = "encrypt",
        /// Decrypt with a Transit key.
        Decrypt = "decrypt",
        /// Sign with a Transit key.
        Sign = "sign",
        /// Verify a signature.
        Verify = "verify",
        /// Issue a certificate.
        Issue = "issue",
    }
}

impl Purpose {
    /// Returns `true` unless an operation with this purpose leaves secrets and leases as they are.
    pub(crate) const fn changes_state(self) -> bool {
        use Purpose::{Decrypt, Encrypt, Execute, Read, ReadMetadata, Sign, Verify};
        !matches!(self, Execute | Read | ReadMetadata | Encrypt | Decrypt | Sign | Verify)
    }

    /// Returns the access token scope that this purpose requires.
    #[must_use]
    pub const fn scope(self) -> &'static str {
        match self {
            Self::Execute | Self::Read => "secrets.read",
            Self::Write => "secrets.write",
            Self::Rotate => "secrets.rotate",
            Self::Delete | Self::Undelete => "secrets.delete",
            Self::DestroyVersions => "secrets.destroy",
            Self::ReadMetadata => "secrets.read_metadata",
            Self::OwnerUpdate => "secrets.set_owner",
            Self::Lease | Self::RenewLease | Self::RevokeLease => "secrets.lease",
            Self::Encrypt => "secrets.encrypt",
            Self::Decrypt => "secrets.decrypt",
            Self::Sign => "secrets.sign",
            Self::Verify => "secrets.verify",
            Self::Issue => "secrets.issue",
        }
    }
}

impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}
