//! The table of stable error [`Code`]s.
//!
//! It is the only list of codes. Each language binding derives its exception classes from [`Code::family`] and its
//! documentation from [`Code::advice`].

use std::fmt;

/// The category of an error, by who can fix it.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{Code, Family};
///
/// assert_eq!(Code::PermissionDenied.family(), Family::Policy);
/// assert_eq!(Family::Policy.as_str(), "policy");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Family {
    /// An error in the application: a malformed URI or setting, a missing secret, a conflict.
    Caller,
    /// Access was denied: by the tenant guard, by OpenBao's policies, or at login.
    Policy,
    /// A problem with the server or a proxy in front of it.
    Server,
    /// A network problem: no node is reachable, the request timed out, or its outcome is unknown.
    Transport,
    /// A bug in baokit. Please report it.
    Bug,
}

impl Family {
    /// The family's name in lower case. The bindings name their exception classes after it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Caller => "caller",
            Self::Policy => "policy",
            Self::Server => "server",
            Self::Transport => "transport",
            Self::Bug => "bug",
        }
    }
}

macro_rules! codes {
    ($( $(#[doc = $doc:literal])+ $name:ident = $text:literal, $family:ident, $status:literal, $retry:ident, $advice:literal; )+) => {
        /// A stable error code that applications can match on.
        ///
        /// New codes may be added. The name, family and status of an existing code never change.
        ///
        /// ```
        /// # use baokit_core as baokit;
        /// use baokit::Code;
        ///
        /// let code = Code::NoLeader;
        /// assert_eq!((code.as_str(), code.http_status(), code.is_retryable()), ("NO_LEADER", 503, true));
        /// println!("{code}: {}", code.advice());
        /// ```
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Code { $( $(#[doc = $doc])+ $name, )+ }

        impl Code {
            /// Every code, in the order of the table.
            pub const ALL: &'static [Self] = &[$( Self::$name, )+];

            /// The stable name, such as `SECRET_NOT_FOUND`.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $( Self::$name => $text, )+ }
            }

            /// The category of the error.
            #[must_use]
            pub const fn family(self) -> Family {
                match self { $( Self::$name => Family::$family, )+ }
            }

            /// The HTTP status that the Secrets API returns for this code.
            #[must_use]
            pub const fn http_status(self) -> u16 {
                match self { $( Self::$name => $status, )+ }
            }

            /// Returns `true` if the same call may succeed later.
            ///
            /// baokit has already exhausted its own retries. [`Code::Indeterminate`] is not retryable: first check
            /// whether the change was applied.
            #[must_use]
            pub const fn is_retryable(self) -> bool {
                match self { $( Self::$name => codes!(@retry $retry), )+ }
            }

            /// What to do next, in one line.
            #[must_use]
            pub const fn advice(self) -> &'static str {
                match self { $( Self::$name => $advice, )+ }
            }
        }
    };
    (@retry retryable) => { true };
    (@retry final) => { false };
}

codes! {
    /// The string isn't a secret URI: the provider, `://`, the mount or the path is missing.
    InvalidUri = "INVALID_URI", Caller, 400, final, "write it as openbao+kv2://mount/path#key?version=N";
    /// The URI or path is longer than [`crate::uri::MAX_LENGTH`] bytes.
    UriTooLong = "URI_TOO_LONG", Caller, 400, final, "shorten the path";
    /// A path segment is empty, `.` or `..`, or contains an escaped slash or dot, a backslash, whitespace, a control
    /// character, or a character that looks like a dot or a slash.
    IllegalSegment = "ILLEGAL_SEGMENT", Caller, 400, final, "use plain path segments, separated by single slashes";
    /// A `*` appears before the end of the URI, or where no wildcard is allowed.
    InvalidWildcard = "INVALID_WILDCARD", Caller, 400, final, "name one secret; only a prefix may end in a wildcard, as in mount/path/*; write a * in a name as %2A";
    /// The provider or engine is unknown or unsupported. A KVv1 mount causes this on a write or when a secret is found;
    /// a missing secret is [`Code::SecretNotFound`].
    UnsupportedEngine = "UNSUPPORTED_ENGINE", Caller, 400, final, "begin the URI with openbao+kv2://, or for Vault with hashicorp+kv2://";
    /// The mount in the URI differs from the one passed separately.
    AmbiguousMount = "AMBIGUOUS_MOUNT", Caller, 400, final, "give the mount once, in the URI";
    /// The mount was specified twice: in the URI and separately.
    DoubleMountSource = "DOUBLE_MOUNT_SOURCE", Caller, 400, final, "give the mount once, in the URI";
    /// A query parameter is unknown or duplicated.
    AmbiguousQuery = "AMBIGUOUS_QUERY", Caller, 400, final, "keep only version in the query, and only once";
    /// The URI ends in a slash, which denotes a folder, but the operation needs a secret.
    TrailingSlash = "PROVIDER_TRAILING_SLASH_MISMATCH", Caller, 400, final, "a trailing slash means a folder: list it and append a secret's name, or remove the slash if it is a secret";
    /// The version is missing or isn't a positive integer.
    InvalidVersion = "INVALID_VERSION", Caller, 400, final, "use a version number from 1";
    /// The key after `#` is empty or malformed.
    InvalidFragment = "INVALID_FRAGMENT", Caller, 400, final, "name one key of the secret after the #, or remove the #";
    /// The URI names one key, but the operation works on the whole secret.
    FragmentNotAllowed = "FRAGMENT_NOT_ALLOWED", Caller, 400, final, "remove the #key: this operation applies to the whole secret";
    /// The URI names a version, but the operation creates a new one or needs the latest.
    VersionNotAllowed = "VERSION_NOT_ALLOWED", Caller, 400, final, "remove ?version=: it only applies to reading or deleting one version";
    /// The `file:` or `db:credentials:` pointer is malformed.
    InvalidPointer = "INVALID_POINTER", Caller, 400, final, "write it as file:store:name or db:credentials:uuid";
    /// A required setting is missing.
    MissingSetting = "MISSING_SETTING", Caller, 500, final, "set it in the environment or in code";
    /// A setting has an invalid value.
    InvalidSetting = "INVALID_SETTING", Caller, 500, final, "correct this setting";
    /// The value can't be written, such as a string for a whole secret.
    InvalidValue = "INVALID_VALUE", Caller, 400, final, "correct the value";
    /// The value exceeds a limit: 1000 JSON strings (about 500 key-value pairs) or 32 MiB for a request, 1 MiB for a
    /// secret on Raft storage, or 32 MiB for the response that would return it.
    ValueTooLarge = "VALUE_TOO_LARGE", Caller, 413, final, "split the secret: the limits are 1000 strings (about 500 key-value pairs), and 1 MiB on Raft storage";
    /// The value doesn't have the requested type.
    WrongType = "WRONG_TYPE", Caller, 400, final, "expose the value as its actual type";
    /// No secret exists at the path: it is misspelt, or was never written. A folder and a secret in a KVv1 mount look
    /// the same; `sys().mounts()` shows the engine.
    SecretNotFound = "SECRET_NOT_FOUND", Caller, 404, final, "check the path; for a folder use list, and for a KVv1 mount openbao+kv1://";
    /// The path doesn't exist. For a KVv2 secret, the code is [`Code::SecretNotFound`].
    NotFound = "NOT_FOUND", Caller, 404, final, "check the path";
    /// The secret's latest version is deleted. It can be undeleted.
    SecretDeleted = "SECRET_DELETED", Caller, 404, final, "undelete the version, write a new one, or read an older one";
    /// The secret's latest version is destroyed. Its data can't be restored.
    SecretDestroyed = "SECRET_DESTROYED", Caller, 404, final, "write a new version, or read an older one";
    /// The secret doesn't have this key.
    FragmentNotFound = "FRAGMENT_NOT_FOUND", Caller, 404, final, "check the key after the #";
    /// The requested version was never written, or was pruned.
    VersionNotFound = "VERSION_NOT_FOUND", Caller, 404, final, "list the secret's versions";
    /// The requested version is deleted. It can be undeleted.
    VersionDeleted = "VERSION_DELETED", Caller, 409, final, "undelete the version, or read another one";
    /// The requested version is destroyed. Its data can't be restored.
    VersionDestroyed = "VERSION_DESTROYED", Caller, 409, final, "read another version; this one can't be restored";
    /// Another writer changed the secret first, so the check-and-set parameter no longer matches.
    CasConflict = "CAS_CONFLICT", Caller, 409, final, "read the secret again, then repeat the change if it still applies";
    /// Another process is rotating the secret.
    RotationInProgress = "ROTATION_IN_PROGRESS", Caller, 409, final, "wait for it to finish; once its lock has expired, any process can resume it";
    /// The rotation to resume was never recorded, or isn't the secret's latest one.
    RotationUnknown = "ROTATION_UNKNOWN", Caller, 404, final, "check the secret's versions, and baokit_rotation in its custom_metadata";
    /// The external step of a rotation, outside OpenBao, failed.
    RotationFailed = "ROTATION_FAILED", Caller, 502, final, "fix the cause; then rotate again if the old value was restored, otherwise resume the rotation";
    /// The mount or secret requires a check-and-set parameter on writes.
    CasRequired = "CAS_REQUIRED", Caller, 400, final, "write with cas: 0 for a new secret, otherwise its current version";
    /// OpenBao rejected the request as malformed, and the error's server messages have the reason. Or the call can't be
    /// completed as requested, such as a move whose destination drops versions.
    RequestRejected = "REQUEST_REJECTED", Caller, 400, final, "correct the request";
    /// The call needs a specific node, but none was selected or it isn't one of the client's nodes.
    InvalidNode = "INVALID_NODE", Caller, 400, final, "name one of the client's nodes, as in sys().at(url)";
    /// A local failure: in the reader, writer or callback that was passed in, or in the system's random number
    /// generator.
    LocalIo = "LOCAL_IO", Caller, 500, final, "fix the cause; the operation is incomplete";
    /// The client is closed.
    ClientClosed = "CLIENT_CLOSED", Caller, 500, final, "this client was closed; create a new one";

    /// The tenant may not use the mount in the URI. `allowed_mounts` or `TENANT_ALLOWED_MOUNTS` lists the allowed ones.
    TenantMountMismatch = "TENANT_MOUNT_MISMATCH", Policy, 400, final, "correct the mount, or allow it for this tenant";
    /// OpenBao rejected the credential, or the token is no longer valid and can't be replaced.
    ///
    /// A token is also rejected if its entity is disabled, it is bound to other addresses, or a proxy removes the header
    /// `X-Vault-Token`. A login also fails if its auth method is mounted elsewhere. From a Secrets API with status 502,
    /// it is about the service's own credential.
    AuthenticationFailed = "AUTHENTICATION_FAILED", Policy, 502, final, "check the credential, its expiry and its namespace";
    /// The wrapping token is no longer valid: it has expired or was already unwrapped.
    WrappingTokenSpent = "WRAPPING_TOKEN_SPENT", Policy, 502, final, "it has expired or was already unwrapped, perhaps by someone else: revoke its content, such as a secret ID, and issue a new one";
    /// The token is valid, but its policies don't allow the request. The error names the path as a policy spells it,
    /// for KVv2 with `data/` or `metadata/` after the mount.
    ///
    /// OpenBao responds the same way to a misspelt mount, another namespace's token, a missing `sudo`, and a parameter
    /// that the policy forbids. It also denies a wrapping token, which must be unwrapped instead; the denied request
    /// spends it.
    PermissionDenied = "PERMISSION_DENIED", Policy, 403, final, "check the path, or grant the capability in a policy";

    /// No engine is mounted at the path, in the client's namespace.
    MountNotFound = "MOUNT_NOT_FOUND", Server, 404, final, "check the mount's full name, such as team/kv, and the namespace";
    /// The node is sealed.
    ServerSealed = "SERVER_SEALED", Server, 503, retryable, "an operator must run `bao operator unseal`, or initialize a new server";
    /// The server isn't initialised.
    ServerNotInitialized = "SERVER_NOT_INITIALIZED", Server, 503, final, "initialise and unseal the cluster";
    /// The cluster currently has no leader, or the reachable nodes can't contact it.
    NoLeader = "NO_LEADER", Server, 503, retryable, "wait for the election, then check that a quorum of nodes is running";
    /// The available nodes returned older data than this client has already seen, or than the read requires.
    StaleRead = "STALE_READ", Server, 503, retryable, "check that the cluster has a leader; the reachable nodes have outdated data";
    /// A rate limit quota rejected the request.
    RateLimited = "RATE_LIMITED", Server, 429, retryable, "send fewer requests, or raise the quota";
    /// The server failed to handle the request.
    ServerError = "SERVER_ERROR", Server, 502, retryable, "check the node's log";
    /// The response is incomplete or isn't from OpenBao.
    MalformedAnswer = "MALFORMED_ANSWER", Server, 502, retryable, "check that the address points to OpenBao, not to a proxy or a login page";
    /// The response is larger than [`crate::http::MAX_ANSWER_BYTES`].
    AnswerTooLarge = "ANSWER_TOO_LARGE", Server, 502, final, "check which server is listening at that address";
    /// The server redirected to an address that isn't one of the client's nodes. baokit didn't follow it.
    RedirectRefused = "REDIRECT_REFUSED", Server, 502, final, "add the node to the list of URLs if it belongs to the cluster";
    /// The server or a proxy redirected to another path. baokit didn't follow it. A gateway redirects to its login page
    /// if its credentials, in the setting `headers`, are missing or wrong.
    PathRewritten = "PATH_REWRITTEN", Server, 502, final, "check whether a proxy rewrites paths, or a gateway needs credentials in its headers";
    /// The server doesn't support the operation.
    NotSupported = "NOT_SUPPORTED", Server, 501, final, "check the method and the server's version";

    /// No node accepted a connection.
    ServerUnreachable = "SERVER_UNREACHABLE", Transport, 502, retryable, "check the address, and that the server is running";
    /// The TLS handshake failed: unknown CA, host name mismatch, expired certificate, or TLS on only one side.
    /// From a Secrets API with status 502, it is about the service's own connection.
    TlsFailed = "TLS_FAILED", Transport, 502, final, "pass a private CA as ca_path or with from_env in OPENBAO_CACERT, or check the certificate's names and dates";
    /// The connection was lost before the response was complete. On Bun, a missing client certificate looks
    /// like this too, because it hides the server's TLS alert.
    ConnectionLost = "CONNECTION_LOST", Transport, 502, retryable, "check the network and whether the node restarted";
    /// The operation timed out.
    DeadlineExceeded = "DEADLINE_EXCEEDED", Transport, 504, retryable, "check that the node responds, or raise the timeout";
    /// A change was sent, but its outcome is unknown. It may have been applied, or may still be.
    Indeterminate = "INDETERMINATE", Transport, 502, final, "read the current state before you retry: the change may have happened, or may still happen";

    /// baokit reached a state that should be impossible.
    Internal = "INTERNAL", Bug, 500, final, "please report this message as a bug";

    /// The Rust client was called outside a tokio runtime.
    NoRuntime = "NO_RUNTIME", Caller, 500, final, "call it from inside a tokio runtime: #[tokio::main], or Runtime::block_on";
    /// The namespace is sealed, or an administrator has locked it.
    NamespaceSealed = "NAMESPACE_SEALED", Server, 503, final, "unseal or unlock the namespace; nothing was changed";
    /// The server doesn't allow the web page's origin (CORS), or a proxy responded instead.
    CorsRefused = "CORS_REFUSED", Server, 502, final, "allow the page's origin: bao write sys/config/cors allowed_origins=https://app.example, or SECRETS_ALLOWED_ORIGINS of a Secrets API";
    /// A kept credential has no valid value: it couldn't be renewed or replaced in time.
    CredentialExpired = "CREDENTIAL_EXPIRED", Server, 503, retryable, "check that OpenBao is reachable; the client keeps trying, and refresh waits for a new value";
    /// A control group in the token's policies deferred the request, so it wasn't executed. See [`Error::approval`](super::Error::approval).
    ApprovalRequired = "APPROVAL_REQUIRED", Policy, 403, final, "have it approved, then unwrap the token in the error's approval; a retry would file another request";
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
