//! The table of warnings that a running client logs.
//!
//! A row's doc comment has two paragraphs, the meaning and what to do. `docs/warnings.md` is generated from them.

use std::fmt;
use std::time::Duration;

use crate::error::Code;

macro_rules! notices {
    ($( $(#[doc = $doc:literal])+ $name:ident = $code:literal $({ $($fields:tt)+ })?, )+) => {
        /// An event that operators should know about, but not an error. It names paths, nodes and database users,
        /// never a password, another value or a token.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Notice<'a> {
            $( $(#[doc = $doc])+ #[doc = concat!("\n Its code is `", $code, "`.")] $name $({ $($fields)+ })?, )+
        }

        impl Notice<'_> {
            /// Returns the stable code, which is also part of the message.
            #[must_use]
            pub const fn code(&self) -> &'static str {
                match self { $( Self::$name { .. } => $code, )+ }
            }
        }
    };
}

notices! {
    /// A secret's version went backwards: it was deleted and recreated, or a snapshot was restored. The client discards
    /// what it knew about the secret.
    ///
    /// If you expected neither, find the deletion or the restore in the audit log. Check URIs that name a version: the
    /// number may now mean another value.
    VersionRegressed = "VERSION_REGRESSED" {
        /// The secret's mount and path, percent-encoded; see [`Client::hide_names`](crate::Client::hide_names).
        secret: &'a str,
        /// The latest version seen before.
        seen: u64,
        /// The latest version now, or 0 if the secret doesn't exist.
        found: u64,
    },
    /// A rotation with `must_exist` turned off, or through a Secrets API, created a secret or key that didn't exist.
    ///
    /// Check the URI. If it is misspelt, the old value is still in use: rotate the right secret, and delete the new
    /// one.
    RotationCreated = "ROTATION_CREATED" {
        /// The URI of the created key or secret; see
        /// [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
    },
    /// No request of this client has succeeded yet, and the nodes are unreachable, sealed or without a leader. It keeps
    /// retrying until the deadline, because they may still be starting. The message begins with the error, and ends
    /// with this code. It is reported once.
    ///
    /// If the server should be ready, follow the error's advice.
    NotReached = "NOT_REACHED" {
        /// The error, including the node that was contacted last.
        error: &'a str,
        /// The time until the operation's deadline.
        left: Duration,
    },
    /// A copy of all versions exceeded the destination's `max_versions`, which dropped the oldest copies.
    ///
    /// To keep all versions, raise `max_versions` of the destination before you copy.
    VersionsDropped = "VERSIONS_DROPPED" {
        /// The destination; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
        /// How many versions were copied.
        copied: usize,
        /// How many of them the destination kept.
        kept: usize,
    },
    /// A copy or move of all versions changed their numbers: the source has gaps, or the destination had versions.
    ///
    /// Update URIs that name a version.
    VersionsRenumbered = "VERSIONS_RENUMBERED" {
        /// The destination; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
        /// The oldest version of the source whose number changed.
        from: u64,
        /// That version's number at the destination.
        to: u64,
    },
    /// A move took only the data, although the source has custom metadata or expires. The destination lacks the source's
    /// owner, tags, expiry or rotation times, and nothing may stop a rotation without steps. Through a Secrets API, the
    /// service reports it.
    ///
    /// Set what the destination needs with `patch_metadata`: the source still has its metadata. If a key is rotated with
    /// steps, rotate it that way at the new path, which guards it again.
    MetadataNotMoved = "METADATA_NOT_MOVED" {
        /// The destination; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
        /// The cause.
        reason: &'a str,
    },
    /// A kept credential or the client's token couldn't be renewed or replaced. The client keeps trying, and reports
    /// only the first of consecutive failures.
    ///
    /// Fix the cause that the message names before the credential or token expires.
    UpkeepFailed = "UPKEEP_FAILED" {
        /// The credential's URI, or `the token`.
        name: &'a str,
        /// The error.
        error: &'a str,
    },
    /// Closing a kept credential couldn't revoke its lease, so its database user remains until the lease expires.
    ///
    /// Fix the cause that the message names, and close handles before their client. If the user must go now, revoke the
    /// lease with `bao lease revoke`.
    LeaseNotRevoked = "LEASE_NOT_REVOKED" {
        /// The role's URI.
        uri: &'a str,
        /// The error.
        error: &'a str,
    },
    /// The leader doesn't respond, so standbys serve reads, which may miss recent changes by other clients.
    ///
    /// Unless [`Notice::LeaderAvailable`] follows soon, check the cluster with `baokit doctor`. Use a strong read where
    /// a stale value is unacceptable.
    LeaderUnavailable = "LEADER_UNAVAILABLE",
    /// The leader serves reads again, after [`Notice::LeaderUnavailable`].
    ///
    /// No action is needed.
    LeaderAvailable = "LEADER_AVAILABLE",
    /// A policy, a proxy or an old standby blocks strong reads. A change may therefore start from an outdated copy of
    /// the secret, and bring back a destroyed value. It is reported once.
    ///
    /// Allow response wrapping and `sys/wrapping/` in policies and proxies, and upgrade old standbys.
    WrappingUnavailable = "WRAPPING_UNAVAILABLE",
    /// A rotation ended, but couldn't delete the secret in which it stages the new value, so that copy may still be
    /// readable.
    ///
    /// Delete the stage's metadata, and grant `delete` on `MOUNT/metadata/PATH.baokit-stage`.
    StageNotDeleted = "STAGE_NOT_DELETED" {
        /// The stage's mount and path, percent-encoded; see [`Client::hide_names`](crate::Client::hide_names).
        stage: &'a str,
        /// The error code of the deletion.
        code: Code,
    },
    /// Reads don't reach the leader although it is available, so they may miss recent changes by other clients. It is
    /// reported once.
    ///
    /// Unless a leader was just deposed, run `baokit doctor` with the same address: it shows whether a proxy removes
    /// `X-Vault-Index`, or the server's version is the cause.
    LeaderBypassed = "LEADER_BYPASSED",
    /// The cache has begun to serve expired values, as `cache_stale_if_error` allows. It is reported again only after a
    /// secret was read from the server, and at most once a minute.
    ///
    /// Fix the cause that the message names before `cache_stale_if_error` runs out.
    StaleValues = "STALE_VALUES" {
        /// The code of the error that prevented the refresh.
        code: Code,
    },
    /// A pool's temporary user owns tables or other objects. PostgreSQL can't drop that user, and will deny its
    /// successor access to them. Each pool reports it once.
    ///
    /// As an administrator, run the statement in the message, in that database and with your permanent role. Then create
    /// objects as that role, as the guide to database credentials shows.
    UserOwnsObjects = "USER_OWNS_OBJECTS" {
        /// The database user.
        user: &'a str,
        /// How many objects it owns.
        objects: u64,
    },
    /// One key was written while the secret's newest version was deleted or expired, so the new version lacks any other
    /// keys. A client reports it once per secret.
    ///
    /// If the secret had other keys, undelete the version that the message names, and write them again.
    KeysDropped = "KEYS_DROPPED" {
        /// The secret; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
        /// The deleted version.
        version: u64,
    },
    /// A rotation with `must_exist` turned off, or through a Secrets API, set a key to null, which often comes from an
    /// unset variable. A client reports it once per key.
    ///
    /// Rotate the key to the intended value. To store null on purpose, use `write`.
    RotatedToNull = "ROTATED_TO_NULL" {
        /// The key's URI; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
    },
    /// A rotation published its staged value over a later change, because the target accepts only the staged value.
    ///
    /// If the change was more than a rollback of the credential, repeat it from the version that the message names.
    RotationOverwrote = "ROTATION_OVERWROTE" {
        /// The rotated URI; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
        /// The version that was replaced.
        version: u64,
    },
    /// A secret has changed since its last rotation, and a scheduled call couldn't test the new version. If that doesn't
    /// work, neither the job nor the status shows it.
    ///
    /// Check that the stored value works, and fix the cause that the message names.
    VersionNotTested = "VERSION_NOT_TESTED" {
        /// The rotated URI; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
        /// The untested version.
        version: u64,
        /// The cause, and how to fix it.
        reason: &'a str,
    },
    /// OpenBao denied a request of the Secrets API or an enforcer: the service's own policy lacks the path. It is
    /// reported at most once a minute.
    ///
    /// If callers should reach that path, run `baokit doctor` with a token that can read policies, and without
    /// `OPENBAO_ROLE_ID`, which would take precedence. A KVv2 policy needs paths such as `secret/data/app/*` and
    /// `secret/metadata/app/*`, not `secret/app/*`.
    ServiceDenied = "SERVICE_DENIED" {
        /// What was denied, without its path, and how to fix it.
        message: &'a str,
    },
    /// The Secrets API can't refresh an issuer's keys. It uses the last ones until they are `AUTH_JWKS_TTL_S` old, and
    /// then rejects that issuer's tokens. Only the first of consecutive failures is reported.
    ///
    /// Fix the cause that the message names before the keys expire.
    KeysNotRefreshed = "KEYS_NOT_REFRESHED" {
        /// The cause, and when the keys expire.
        message: &'a str,
    },
    /// A rotation replaced a string with an empty one, or with another type. Often a variable was unset, or the value was
    /// a length or an object around the password. Only a rotation with `must_exist` turned off, a recovery, or the step
    /// `create` can store such a value. A client reports it once per URI. Through a Secrets API, the service reports it.
    ///
    /// Rotate again, to the value itself. Pass a length as the rotation's `length`, or in Java to `generatedRotation`. To
    /// change a key's type on purpose, use `write`.
    RotatedToUnlikelyValue = "ROTATED_TO_UNLIKELY_VALUE" {
        /// The rotated URI; see [`Client::hide_names`](crate::Client::hide_names).
        uri: &'a str,
        /// What replaced the string, such as `a number`.
        stored: &'a str,
    },
}

impl fmt::Display for Notice<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The message of `NotReached` starts with the connection error's code, which applications may match on. So that
        // notice has its own code at the end instead.
        if !matches!(self, Self::NotReached { .. }) {
            write!(f, "{}: ", self.code())?;
        }
        match self {
            Self::VersionRegressed { secret, seen, found } => write!(
                f,
                "{secret}: the newest version was {seen} and is now {found}: the secret was deleted and recreated, or \
                 a snapshot was restored"
            ),
            Self::RotationCreated { uri } => write!(
                f,
                "{uri}: the rotation created it, as it didn't exist; if the name is misspelt, the old value is still \
                 in use"
            ),
            Self::RotationOverwrote { uri, version } => write!(
                f,
                "{uri}: the staged value replaced version {version}, which the target rejects; check whether that \
                 version had changes that you need"
            ),
            Self::VersionNotTested { uri, version, reason } => {
                write!(f, "{uri}: version {version} was written after the last rotation, but can't be tested: {reason}")
            }
            Self::KeysDropped { uri, version } => write!(
                f,
                "{uri}: version {version} is deleted or expired, so the new version has only the written key; to \
                 recover other keys, undelete version {version} and write them again"
            ),
            Self::RotatedToNull { uri } => {
                write!(f, "{uri}: the rotation stored null; if a variable was unset, rotate again with its value")
            }
            Self::RotatedToUnlikelyValue { uri, stored } => write!(
                f,
                "{uri}: the rotation replaced a string with {stored}; if a variable was unset, or the value was a \
                 length or an object around the password, rotate again with the value itself"
            ),
            Self::NotReached { error, left } => {
                write!(f, "{error}; retrying for up to {} s ({})", left.as_secs(), self.code())
            }
            Self::VersionsDropped { uri, copied, kept } => write!(
                f,
                "{uri}: only the newest {kept} of the {copied} copied versions were kept; to keep all, raise \
                 max_versions of the destination before copying"
            ),
            Self::VersionsRenumbered { uri, from, to } => write!(
                f,
                "{uri}: version {from} of the source is now version {to}, and later versions follow it; update URIs \
                 that name a version"
            ),
            Self::MetadataNotMoved { uri, reason } => write!(
                f,
                "{uri}: the data was moved without the source's metadata, because {reason}; set any owner, tags or \
                 expiry again, and if a key is rotated with steps, rotate it that way to guard it again"
            ),
            Self::UpkeepFailed { name, error } => write!(f, "{name} can't be kept valid: {error}"),
            Self::LeaseNotRevoked { uri, error } => {
                write!(f, "{uri}: the database user remains until its lease expires: {error}")
            }
            Self::LeaderUnavailable => f.write_str(
                "the leader doesn't respond, so standbys serve reads until it does; they may miss recent changes by \
                 other clients",
            ),
            Self::ServiceDenied { message } | Self::KeysNotRefreshed { message } => f.write_str(message),
            Self::LeaderAvailable => f.write_str("the leader serves reads again"),
            Self::WrappingUnavailable => f.write_str(
                "changes may start from an outdated copy of a secret, and bring back a destroyed value, because a \
                 policy, a proxy or an old standby blocks strong reads; allow response wrapping and sys/wrapping/",
            ),
            Self::StaleValues { code } => write!(
                f,
                "the cache serves expired values, because a refresh failed with {code}; they may miss changes by other \
                 clients"
            ),
            Self::UserOwnsObjects { user, objects } => write!(
                f,
                "the pool's temporary user owns database objects ({objects}), so it can't be dropped, and its \
                 successor will be denied access to them; as an administrator, run REASSIGN OWNED BY \"{}\" TO your \
                 permanent role, and create tables and large objects only after SET ROLE",
                user.replace('"', "\"\"")
            ),
            Self::LeaderBypassed => f.write_str(
                "reads through this address may not reach the leader, and miss recent changes by other clients; \
                 unless a leader was just deposed, let proxies pass X-Vault-Index, and on OpenBao 2.5 and 2.6 list \
                 the nodes or set disable_standby_reads",
            ),
            Self::StageNotDeleted { stage, code } => write!(
                f,
                "{stage} may still hold the rotation's value, because its deletion failed with {code}; delete its \
                 metadata, and check that the policy allows that"
            ),
        }
    }
}
