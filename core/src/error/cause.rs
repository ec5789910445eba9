//! Typed causes, and the default advice that follows from an error's code and cause.

use super::Code;

/// A known cause of an error, where the code alone doesn't tell what to do. Hosts match on it instead of searching the
/// message. It isn't part of the stable API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// No server address is set.
    NoAddress,
    /// No token or login is set.
    NoCredential,
    /// The only token or login is in the variables of another server.
    CredentialOfOtherServer,
    /// A variable sets a role ID, but none sets a secret ID.
    NoSecretId,
    /// The client reads variables, and no mount is allowed.
    NoMounts,
    /// The prefix of a rule in `SECRETS_POLICY` is invalid, or isn't the tenant's.
    RulePrefix,
    /// The secret's path starts with `data/` or `metadata/`, as it does in OpenBao's API.
    CopiedApiPath,
    /// A policy denies a path with KVv2's `data/` or `metadata/`, which its rules must contain too.
    DeniedInKv2,
    /// The secret is missing from a mount that is known to be KVv1.
    MissingInKv1,
    /// The namespace doesn't exist.
    UnknownNamespace,
    /// The server rejected the token.
    TokenRejected,
    /// The server rejected a role ID or its secret ID, and doesn't say which.
    WrongAppRole,
    /// The server denied a login without giving a reason.
    BareLoginDenial,
    /// The token function failed, or returned a token that the server has rejected.
    TokenFunction,
    /// No trusted CA has signed the server's certificate.
    UntrustedIssuer,
    /// The server's certificate doesn't list the host's name.
    WrongHostName,
    /// The server's certificate has a wildcard such as `*.internal`, which TLS libraries reject.
    TldWildcard,
    /// The server's certificate has expired, or isn't valid yet.
    CertificateDates,
    /// The server ended the TLS handshake because the client's certificate is missing or unacceptable.
    ClientCertificate,
    /// A connection failed while a variable such as `HTTPS_PROXY` is set, which baokit ignores.
    IgnoredProxy,
    /// DNS, the connection or the TLS handshake timed out.
    ConnectTimeout,
    /// The deadline passed while the call was making progress.
    ShortTimeout,
    /// The Secrets API's readiness probe timed out.
    SlowProbe,
    /// A rotation with steps stopped midway, and this call can't finish it.
    RotationInterrupted,
    /// The last rotation had steps, and this one would generate a value without them.
    RotationNeedsSteps,
    /// A rotation would remove a key, or replace a value with null, an empty string or another type.
    RotationChangesShape,
    /// A rotation failed, and its step `undo` succeeded.
    OldValueRestored,
    /// The destination of a copy or move has versions, and the call may not add one.
    DestinationExists,
    /// The destination of a move has dropped copied versions, because of its `max_versions`.
    DestinationDropsVersions,
}

#[cfg(test)]
impl Cause {
    pub(super) const ALL: &[Self] = &[
        Self::NoAddress,
        Self::NoCredential,
        Self::CredentialOfOtherServer,
        Self::NoSecretId,
        Self::NoMounts,
        Self::RulePrefix,
        Self::CopiedApiPath,
        Self::DeniedInKv2,
        Self::MissingInKv1,
        Self::UnknownNamespace,
        Self::TokenRejected,
        Self::WrongAppRole,
        Self::BareLoginDenial,
        Self::TokenFunction,
        Self::UntrustedIssuer,
        Self::WrongHostName,
        Self::TldWildcard,
        Self::CertificateDates,
        Self::ClientCertificate,
        Self::IgnoredProxy,
        Self::ConnectTimeout,
        Self::ShortTimeout,
        Self::SlowProbe,
        Self::RotationInterrupted,
        Self::RotationNeedsSteps,
        Self::RotationChangesShape,
        Self::OldValueRestored,
        Self::DestinationExists,
        Self::DestinationDropsVersions,
    ];
}

/// Joins the parts with the prefix of the client's variables. A client for Vault ignores most `OPENBAO_` variables.
macro_rules! with_prefix {
    ($is_for_vault:ident, $start:literal $(, $rest:literal)+) => {
        if $is_for_vault { concat!($start $(, "VAULT", $rest)+) } else { concat!($start $(, "OPENBAO", $rest)+) }
    };
}

/// Returns the libraries' advice for an error that has no specific one.
pub(super) fn default_advice(code: Code, cause: Option<Cause>, is_for_vault: bool) -> &'static str {
    match (code, cause) {
        (_, Some(Cause::NoCredential)) => "set one of those variables, or pass token",
        (_, Some(Cause::NoSecretId)) => {
            with_prefix!(is_for_vault, "set it, or for a role without secret IDs set ", "_AUTH_METHOD=approle")
        }
        (_, Some(Cause::NoMounts)) => "list it in allowed_mounts or TENANT_ALLOWED_MOUNTS",
        // The secret may really be in a folder with that name, and the policy may be wrong.
        (Code::PermissionDenied, Some(Cause::CopiedApiPath)) => {
            "if you copied data/ or metadata/ from an API path, leave it out; otherwise grant the capability"
        }
        (_, Some(Cause::CopiedApiPath)) => "leave it out",
        (_, Some(Cause::DeniedInKv2)) => {
            "check the path, or grant the capability in a policy, whose path must include data/ or metadata/"
        }
        (_, Some(Cause::WrongAppRole)) => {
            "the secret ID may be expired or used up; also check the role ID (not the role's name), the auth mount and \
             the namespace"
        }
        (_, Some(Cause::MissingInKv1)) => "check the path; for a folder use list",
        (_, Some(Cause::UnknownNamespace)) => "correct the client's namespace, or unset it",
        (_, Some(Cause::TokenRejected)) => "get a new one",
        (_, Some(Cause::UntrustedIssuer)) => {
            with_prefix!(is_for_vault, "pass your CA's file as ca_path, or with from_env in ", "_CACERT")
        }
        (_, Some(Cause::WrongHostName)) => {
            "use a name that the certificate lists, in the address or as tls_server_name"
        }
        (_, Some(Cause::TldWildcard)) => with_prefix!(
            is_for_vault,
            "a wildcard is only valid before two or more labels: issue a certificate that lists the host, or set ",
            "_TLS_SERVER_NAME to another name in this one"
        ),
        (_, Some(Cause::CertificateDates)) => "renew the certificate, or correct this machine's clock",
        (_, Some(Cause::ClientCertificate)) => with_prefix!(
            is_for_vault,
            "set client_certificate_pem and client_key_pem, or with from_env ",
            "_CLIENT_CERT and ",
            "_CLIENT_KEY"
        ),
        (_, Some(Cause::IgnoredProxy)) => with_prefix!(
            is_for_vault,
            "check the address, and that the server is running; baokit ignores HTTPS_PROXY, so set proxy (",
            "_PROXY_ADDR) if you need one"
        ),
        (_, Some(Cause::BareLoginDenial)) => "check auth_mount, and then the credential",
        (_, Some(Cause::ConnectTimeout)) => {
            "check the address, DNS, and any firewall or proxy; on a slow link, raise the timeout"
        }
        (_, Some(Cause::ShortTimeout)) => "raise the timeout",
        (_, Some(Cause::RotationInterrupted)) => "finish it with rotate_applied and the URI that it was started with",
        (_, Some(Cause::RotationNeedsSteps)) => {
            "rotate it with those steps; if that system is retired, remove baokit_rotation from the secret's \
             custom_metadata, and delete any stage"
        }
        (_, Some(Cause::RotationChangesShape)) => {
            "correct the value; to change the secret's keys or their types, use write"
        }
        (_, Some(Cause::DestinationExists)) => "to add a version to an existing destination, set overwrite",
        (_, Some(Cause::DestinationDropsVersions)) => {
            "raise max_versions of the destination and move again with overwrite, or delete the source if you don't \
             need its oldest versions"
        }
        (Code::TlsFailed, _) if is_for_vault => {
            "pass a private CA as ca_path or with from_env in VAULT_CACERT, or check the certificate's names and dates"
        }
        (Code::ServerSealed, _) if is_for_vault => {
            "an operator must run `vault operator unseal`, or initialize a new server"
        }
        _ => code.advice(),
    }
}
