//! The fixed phrases in OpenBao's error messages that baokit recognises.

use std::borrow::Cow;

use crate::error::{Cause, Code, Reason};

/// A fixed phrase in an OpenBao error message, and the error that it maps to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Phrase {
    pub(super) text: &'static str,
    pub(super) code: Code,
    /// The reason that the error shows.
    pub(super) reason: Reason,
    pub(super) cause: Option<Cause>,
    /// Whether OpenBao returns this error before executing the request. If it is the only error, nothing was changed.
    pub(super) before_execution: bool,
}

const fn phrase(text: &'static str, code: Code) -> Phrase {
    phrase_with_reason(text, code, text)
}

const fn phrase_with_reason(text: &'static str, code: Code, reason: &'static str) -> Phrase {
    Phrase { text, code, reason: Reason::Message(Cow::Borrowed(reason)), cause: None, before_execution: false }
}

const fn phrase_before_execution(text: &'static str, code: Code) -> Phrase {
    let mut phrase = phrase(text, code);
    phrase.before_execution = true;
    phrase
}

const fn sealed() -> Phrase {
    let mut phrase = phrase_with_reason("Vault is sealed", Code::ServerSealed, "the server is sealed");
    phrase.before_execution = true;
    phrase
}

const fn unknown_namespace() -> Phrase {
    let mut phrase = phrase("namespace not found", Code::NotFound);
    phrase.cause = Some(Cause::UnknownNamespace);
    phrase
}

const fn wrong_approle() -> Phrase {
    let mut phrase = phrase("invalid role or secret ID", Code::AuthenticationFailed);
    phrase.cause = Some(Cause::WrongAppRole);
    phrase
}

const fn refused_renewal(text: &'static str, reason: &'static str) -> Phrase {
    phrase_with_reason(text, Code::RequestRejected, reason)
}

/// The error for an inline login that needs a second factor.
pub(super) const INLINE_MFA: Phrase =
    phrase("unable to perform inline authentication with login MFA", Code::AuthenticationFailed);

/// The prefix of OpenBao's message when inline authentication fails. It is absent for [`INLINE_MFA`], and if the auth
/// method returns its own message.
pub(super) const INLINE_PREFIX: &str = "failed to perform inline authentication";

pub(super) static INLINE_FAILED: Phrase = phrase(INLINE_PREFIX, Code::AuthenticationFailed);

/// The database engine couldn't reach its database, so it created no user.
pub(super) const DATABASE_UNREACHABLE: Phrase =
    phrase_with_reason("unable to start transaction", Code::ServerError, DATABASE_UNREACHABLE_REASON);

const DATABASE_UNREACHABLE_REASON: &str = "OpenBao can't connect to the database";

const SQL_REJECTED: &str =
    "the database rejected the role's SQL: check its statements, and the privileges of OpenBao's database user";

const USER_HAS_DEPENDENTS: &str = "PostgreSQL can't drop the user, which owns objects or holds privileges: as an \
     administrator, run REASSIGN OWNED and DROP OWNED for it in each database";

const ROLE_IS_GONE: &str = "the token can't be renewed, because its role was deleted or renamed";

const LOGIN_DATA_IS_MISSING: &str =
    "the token can't be renewed, because it lacks data that the server now checks, as after an upgrade";

/// The known phrases. The first match wins.
pub(super) static PHRASES: &[Phrase] = &[
    // baokit's dev server always returns this with status 400. Keep it first: the message may also have a more general
    // phrase, such as "failed to parse policy".
    phrase_with_reason(
        "not modelled by the dev server",
        Code::RequestRejected,
        "the request uses a feature that is not modelled by the dev server: test it on a real OpenBao",
    ),
    INLINE_MFA,
    phrase(INLINE_PREFIX, Code::AuthenticationFailed),
    phrase("check-and-set parameter did not match the current version", Code::CasConflict),
    phrase("metadata check-and-set parameter does not match the current version", Code::CasConflict),
    phrase("metadata_cas must be 0 when creating new metadata", Code::CasConflict),
    phrase("check-and-set parameter required for this call", Code::CasRequired),
    phrase("namespace is sealed", Code::NamespaceSealed),
    phrase("API access to this namespace has been locked", Code::NamespaceSealed),
    phrase_with_reason("no handler for route", Code::MountNotFound, "nothing is mounted there"),
    phrase("unsupported path", Code::NotSupported),
    phrase("unsupported operation", Code::NotSupported),
    sealed(),
    phrase_before_execution("Vault is not initialized", Code::ServerNotInitialized),
    phrase_before_execution("local node not active but active cluster node not found", Code::NoLeader),
    phrase_before_execution("rate limit quota exceeded", Code::RateLimited),
    phrase_before_execution("Upgrading from non-versioned to versioned data", Code::ServerError),
    // A standby returns this until it learns that the leader has finished the upgrade.
    phrase_before_execution(
        "Waiting for the primary to upgrade from non-versioned to versioned data",
        Code::ServerError,
    ),
    phrase_with_reason("(SQLSTATE 2BP01)", Code::RequestRejected, USER_HAS_DEPENDENTS),
    // Keep this entry early: OpenBao appends the database's own message, which could match any phrase below.
    phrase_with_reason("failed to execute query: ERROR", Code::RequestRejected, SQL_REJECTED),
    // 42000 is the SQLSTATE of MySQL's syntax and access errors.
    phrase_with_reason(" (42000): ", Code::RequestRejected, SQL_REJECTED),
    phrase_with_reason(
        "(SQLSTATE 28P01)",
        Code::RequestRejected,
        "the database rejected the password of OpenBao's own user",
    ),
    DATABASE_UNREACHABLE,
    phrase_with_reason("failed to connect to `", Code::ServerError, DATABASE_UNREACHABLE_REASON),
    // OpenBao returns these two with status 400 if an election interrupts a lease renewal or revocation. Both
    // operations are safe to repeat, so they are treated as not executed.
    phrase_before_execution("failed to persist lease entry", Code::ServerError),
    phrase_before_execution("failed to delete lease entry", Code::ServerError),
    phrase_with_reason(
        "is not an allowed role",
        Code::RequestRejected,
        "the role isn't in its connection's allowed_roles",
    ),
    phrase_with_reason(
        "beyond the expiration of the CA certificate",
        Code::RequestRejected,
        "the certificate would outlive its CA: renew the CA, or request a shorter TTL",
    ),
    phrase_with_reason(
        "not allowed by this role",
        Code::RequestRejected,
        "the role doesn't allow one of the requested names",
    ),
    phrase("no default issuer currently configured", Code::RequestRejected),
    // Transit reports these input errors with status 500.
    phrase("failed to RSA decrypt the ciphertext", Code::RequestRejected),
    phrase_with_reason(
        "failed to RSA encrypt the plaintext",
        Code::RequestRejected,
        "the plaintext is too long for the RSA key",
    ),
    phrase_with_reason(
        "unsupported rsa signature algorithm",
        Code::RequestRejected,
        "signature_algorithm must be pss or pkcs1v15",
    ),
    phrase_with_reason(
        "crypto/rsa: message too long",
        Code::RequestRejected,
        "the RSA key is too short for the hash algorithm",
    ),
    phrase("crypto/rsa: input must be hashed", Code::RequestRejected),
    phrase("crypto/rsa: unsupported hash function", Code::RequestRejected),
    phrase_with_reason(
        "missing 'context' for key derivation",
        Code::RequestRejected,
        "the key is derived, so it needs a context",
    ),
    phrase("key version does not have a private counterpart", Code::RequestRejected),
    phrase("message signing not supported for key type", Code::RequestRejected),
    phrase("unsupported hash algorithm", Code::RequestRejected),
    phrase("unsupported key type", Code::RequestRejected),
    phrase("failed to parse batch input", Code::RequestRejected),
    wrong_approle(),
    phrase("invalid role ID", Code::AuthenticationFailed),
    phrase("invalid secret id", Code::AuthenticationFailed),
    phrase("missing secret_id", Code::AuthenticationFailed),
    phrase("missing role_id", Code::AuthenticationFailed),
    phrase("missing client token", Code::AuthenticationFailed),
    phrase("invalid username or password", Code::AuthenticationFailed),
    phrase("error validating token", Code::AuthenticationFailed),
    // The Kubernetes auth method reports this with status 500.
    phrase("could not load backend configuration", Code::RequestRejected),
    // The server refuses to renew a token with these phrases and status 500, and only a new login helps. Don't match
    // "failed to renew entry" or "during renewal" alone: both also wrap storage errors, after which a retry succeeds.
    refused_renewal("does not exist during renewal", ROLE_IS_GONE),
    refused_renewal("could not be found, not renewing", ROLE_IS_GONE),
    refused_renewal("failed to renew entry: role entry not found", ROLE_IS_GONE),
    refused_renewal(
        "policies have changed, not renewing",
        "the token can't be renewed, because its role's policies have changed since the login",
    ),
    refused_renewal(
        "no longer bound to ARN",
        "the token can't be renewed, because its role no longer accepts the AWS principal",
    ),
    refused_renewal(
        "identity during renewal not matching",
        "the token can't be renewed, because the client certificate has changed since the login",
    ),
    refused_renewal("failed to fetch jwt during renewal", LOGIN_DATA_IS_MISSING),
    refused_renewal("failed to fetch role during renewal", LOGIN_DATA_IS_MISSING),
    refused_renewal("failed to fetch role_name during renewal", LOGIN_DATA_IS_MISSING),
    refused_renewal("failed to fetch cel role_name during renewal", LOGIN_DATA_IS_MISSING),
    refused_renewal("error retrieving role_name during renewal", LOGIN_DATA_IS_MISSING),
    refused_renewal("failed to renew entry: unknown role type", LOGIN_DATA_IS_MISSING),
    refused_renewal("not found in auth metadata", LOGIN_DATA_IS_MISSING),
    refused_renewal("for non-stored client certificate", LOGIN_DATA_IS_MISSING),
    refused_renewal("failed to base64-decode original certificate", LOGIN_DATA_IS_MISSING),
    phrase("past the max TTL, cannot renew", Code::RequestRejected),
    unknown_namespace(),
    phrase("request body too large", Code::ValueTooLarge),
    phrase("value being too large", Code::ValueTooLarge),
    Phrase {
        text: "exceeded maximum number of strings",
        code: Code::ValueTooLarge,
        reason: Reason::TooManyStrings,
        cause: None,
        before_execution: false,
    },
    phrase("refused JSON input due to high complexity", Code::ValueTooLarge),
    phrase_with_reason(
        "contains unprintable characters",
        Code::RequestRejected,
        "custom_metadata may not contain newlines, tabs or other unprintable characters",
    ),
    phrase_with_reason(
        "payload must contain at most 64 keys",
        Code::RequestRejected,
        "custom_metadata would have more than 64 keys, including those already stored",
    ),
    phrase_with_reason(
        "batch tokens cannot be revoked",
        Code::RequestRejected,
        "a batch token can't be revoked; it stays valid until it expires",
    ),
    phrase("no data provided", Code::RequestRejected),
    phrase("error parsing check-and-set parameter", Code::RequestRejected),
    phrase("wrapping token is not valid or does not exist", Code::WrappingTokenSpent),
    phrase("failed to decode JSON input", Code::RequestRejected),
    phrase("failed to parse JSON input", Code::RequestRejected),
    phrase("lease is not renewable", Code::RequestRejected),
    phrase("lease not found", Code::NotFound),
    phrase("invalid lease", Code::NotFound),
    phrase("unknown role", Code::NotFound),
    phrase("key not found", Code::NotFound),
    phrase("endpoint requires response wrapping to be used", Code::RequestRejected),
    phrase("path is already in use", Code::RequestRejected),
    phrase("plugin not found in the catalog", Code::RequestRejected),
    phrase("No secret engine mount at", Code::MountNotFound),
    phrase("failed to parse policy", Code::RequestRejected),
    phrase("Vault is already initialized", Code::RequestRejected),
    phrase("invalid seal configuration", Code::RequestRejected),
    phrase("'key' must be", Code::RequestRejected),
    phrase("failed to decrypt keys from storage", Code::RequestRejected),
    phrase("invalid key", Code::RequestRejected),
    phrase("failed to join raft cluster", Code::RequestRejected),
    phrase("server is already a non-voter", Code::RequestRejected),
    phrase("server is not a non-voter", Code::RequestRejected),
    phrase("not found in raft configuration", Code::RequestRejected),
    phrase("failed to decompress snapshot", Code::RequestRejected),
    phrase("Field validation failed", Code::RequestRejected),
];

/// A stand-in phrase for a response that has only a warning, which an engine returns for a path that it doesn't serve.
pub(super) static NO_SUCH_PATH: Phrase = phrase_with_reason(
    "the engine has no such path",
    Code::NotSupported,
    "the engine has no such path; in a raw KVv2 request, data/ or metadata/ must follow the mount",
);

/// A stand-in phrase for a transit batch with failed items. It counts as a rejected request, although OpenBao returns
/// 500 if the items failed with one of the transit input errors in `PHRASES`.
pub(super) static BATCH_REJECTED: Phrase = phrase("items of the batch were rejected", Code::RequestRejected);
