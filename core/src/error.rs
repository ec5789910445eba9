//! What can go wrong: one [`Error`] with a stable [`Code`], and one table of everything a code means.
//!
//! The table is the only list of codes. The package of each language builds its exception classes from [`Code::family`] and
//! its documentation from [`Code::advice`].
//!
//! An error names the key, path or node at fault. It never shows a secret, a token or a server's own text, which may quote
//! what was sent: only OpenBao's fixed phrases are repeated. The whole text is behind [`Error::server_messages`].

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use zeroize::Zeroizing;

/// The result type of baokit's functions.
///
/// ```
/// # use baokit_core as baokit;
/// fn port(text: &str) -> baokit::Result<u16> {
///     Ok(baokit::config::Origin::parse(text)?.port())
/// }
/// assert_eq!(port("https://openbao.internal:8200")?, 8200);
/// # Ok::<(), baokit_core::Error>(())
/// ```
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Who has to act on an error.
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
    /// The calling program: a malformed URI or setting, a missing secret, a conflict.
    Caller,
    /// Whoever grants permissions: the tenant guard, OpenBao's policies, a refused log-in.
    Policy,
    /// Whoever runs the server or a proxy in front of it.
    Server,
    /// Whoever runs the network: no node is reachable, no answer came in time, or the outcome is unknown.
    Transport,
    /// baokit's authors: please report it.
    Bug,
}

impl Family {
    /// The family's name in lower case, as packages use it to name their classes.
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
        /// What failed, as a stable name that programs may compare.
        ///
        /// New codes may come; a code's text, family and status do not change.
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

            /// The stable text, such as `SECRET_NOT_FOUND`.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self { $( Self::$name => $text, )+ }
            }

            /// Who has to act on the error.
            #[must_use]
            pub const fn family(self) -> Family {
                match self { $( Self::$name => Family::$family, )+ }
            }

            /// The HTTP status with which the Secrets API reports this code.
            #[must_use]
            pub const fn http_status(self) -> u16 {
                match self { $( Self::$name => $status, )+ }
            }

            /// Whether the same call may succeed later without any other change.
            ///
            /// baokit has used its own retries up by then. [`Code::Indeterminate`] is not
            /// retryable: read first whether the change happened.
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
    /// The text is no secret URI: the provider, `://`, the mount or the path is missing.
    InvalidUri = "INVALID_URI", Caller, 400, final, "write it as openbao+kv2://mount/path#fragment?version=N";
    /// The URI or path is longer than [`crate::uri::MAX_LENGTH`] bytes.
    UriTooLong = "URI_TOO_LONG", Caller, 400, final, "shorten the path";
    /// A name in the path is empty, `.` or `..`, or contains an escaped slash or dot, a backslash, white space, a
    /// control character, or a character that looks like a dot or a slash.
    IllegalSegment = "ILLEGAL_SEGMENT", Caller, 400, final, "use plain path segments, separated by single slashes";
    /// A `*` stands before the end of the URI, or where no wildcard is allowed.
    InvalidWildcard = "INVALID_WILDCARD", Caller, 400, final, "name one secret; only a prefix may end in a wildcard, as in mount/path/*; write a * in a name as %2A";
    /// The provider or engine doesn't exist, or this client doesn't support it. A KVv1 mount is reported like this when
    /// something is written or found there; a missing secret is a [`Code::SecretNotFound`].
    UnsupportedEngine = "UNSUPPORTED_ENGINE", Caller, 400, final, "begin the URI with openbao+kv2://, hashicorp+kv2:// or yaml://, with a client for that provider and a KVv2 mount";
    /// The mount in the URI differs from the one that was given separately.
    AmbiguousMount = "AMBIGUOUS_MOUNT", Caller, 400, final, "give the mount once, in the URI";
    /// The mount was given twice: in the URI and separately.
    DoubleMountSource = "DOUBLE_MOUNT_SOURCE", Caller, 400, final, "give the mount once, in the URI";
    /// A query key is unknown or was given twice.
    AmbiguousQuery = "AMBIGUOUS_QUERY", Caller, 400, final, "keep only version in the query, and only once";
    /// The URI ends in a slash, which means a folder, where a secret is needed.
    TrailingSlash = "PROVIDER_TRAILING_SLASH_MISMATCH", Caller, 400, final, "remove the trailing slash: it means a folder, not a secret";
    /// The version isn't a positive integer, or none was given.
    InvalidVersion = "INVALID_VERSION", Caller, 400, final, "use a version number from 1";
    /// The fragment is empty or malformed.
    InvalidFragment = "INVALID_FRAGMENT", Caller, 400, final, "name one key of the secret after the #, or leave the # out";
    /// The URI names one key, but the operation works on the whole secret.
    FragmentNotAllowed = "FRAGMENT_NOT_ALLOWED", Caller, 400, final, "leave the fragment out: this operation concerns the whole secret";
    /// The URI names a version, but the operation creates a new one or needs the newest.
    VersionNotAllowed = "VERSION_NOT_ALLOWED", Caller, 400, final, "leave ?version= out: only a read or a delete of one version takes it";
    /// The `file:` or `db:credentials:` pointer is malformed.
    InvalidPointer = "INVALID_POINTER", Caller, 400, final, "write it as file:store:name or db:credentials:uuid";
    /// A required setting is missing.
    MissingSetting = "MISSING_SETTING", Caller, 500, final, "set it in the environment or in code";
    /// A setting has an illegal value.
    InvalidSetting = "INVALID_SETTING", Caller, 500, final, "correct this setting";
    /// The value can't be written, such as a string for a whole secret.
    InvalidValue = "INVALID_VALUE", Caller, 400, final, "correct the value";
    /// The value exceeds a limit: 1000 JSON strings (about 500 key-value pairs) or 32 MiB for a request, 1 MiB for a
    /// secret on Raft storage, or 32 MiB for the response that would return it.
    ValueTooLarge = "VALUE_TOO_LARGE", Caller, 413, final, "split the secret: the limits are 1000 strings (about 500 key-value pairs), and 1 MiB on Raft storage";
    /// The value has another type than the program asked for.
    WrongType = "WRONG_TYPE", Caller, 400, final, "expose it as the type it has";
    /// No secret was ever written at the path. A KVv1 mount gives the same answer; `sys().mounts()` tells them apart.
    SecretNotFound = "SECRET_NOT_FOUND", Caller, 404, final, "check the path and that the mount is KVv2, or write the secret first";
    /// Nothing exists at a path that isn't a KVv2 secret.
    NotFound = "NOT_FOUND", Caller, 404, final, "check the path";
    /// The secret's newest version is deleted. It can be undeleted.
    SecretDeleted = "SECRET_DELETED", Caller, 404, final, "undelete the version, write a new one, or read an older one";
    /// The secret's newest version is destroyed. Its data can't be restored.
    SecretDestroyed = "SECRET_DESTROYED", Caller, 404, final, "write a new version, or read an older one";
    /// The secret doesn't have this key.
    FragmentNotFound = "FRAGMENT_NOT_FOUND", Caller, 404, final, "check the key after the #";
    /// The requested version was never written, or was pruned.
    VersionNotFound = "VERSION_NOT_FOUND", Caller, 404, final, "list the secret's versions";
    /// The requested version is deleted. It can be undeleted.
    VersionDeleted = "VERSION_DELETED", Caller, 409, final, "undelete the version, or read another one";
    /// The requested version is destroyed. Its data can't be restored.
    VersionDestroyed = "VERSION_DESTROYED", Caller, 409, final, "read another version; this one can't be brought back";
    /// Another writer changed the secret first, so the check-and-set parameter no longer matches.
    CasConflict = "CAS_CONFLICT", Caller, 409, final, "read the secret again, then repeat the change if it still applies";
    /// Another process is rotating the secret.
    RotationInProgress = "ROTATION_IN_PROGRESS", Caller, 409, final, "wait for it to end; once its lease has expired, any process can resume it";
    /// The rotation to resume was never recorded, or isn't the secret's latest one.
    RotationUnknown = "ROTATION_UNKNOWN", Caller, 404, final, "check the secret's versions, and baokit_rotation in its custom_metadata";
    /// The part of a rotation outside OpenBao failed.
    RotationFailed = "ROTATION_FAILED", Caller, 502, final, "fix the cause; then rotate again if the old value was restored, otherwise resume the rotation";
    /// The mount or secret accepts writes only with a check-and-set parameter.
    CasRequired = "CAS_REQUIRED", Caller, 400, final, "write with cas: 0 for a new secret, otherwise its current version";
    /// OpenBao rejected the request as malformed.
    RequestRejected = "REQUEST_REJECTED", Caller, 400, final, "change the request as OpenBao's message says";
    /// The call needs one node, and none was chosen or the chosen one isn't a node of the client.
    InvalidNode = "INVALID_NODE", Caller, 400, final, "name one of the client's nodes, as in sys().at(url)";
    /// Something failed on the caller's machine: the reader, writer or function that was passed in, or the system's
    /// randomness.
    LocalIo = "LOCAL_IO", Caller, 500, final, "fix the cause; the operation is incomplete";
    /// The client is closed.
    ClientClosed = "CLIENT_CLOSED", Caller, 500, final, "this client was closed; create a new one";

    /// The tenant may not use the mount in the URI.
    TenantMountMismatch = "TENANT_MOUNT_MISMATCH", Policy, 400, final, "correct the mount, or add it to allowed_mounts if this tenant may use it";
    /// OpenBao rejected the credential, or the token is no longer valid and can't be replaced.
    AuthenticationFailed = "AUTHENTICATION_FAILED", Policy, 502, final, "check the credential, whether it has expired, and the mount of its auth method";
    /// The wrapping token is no longer valid: it has expired or was already unwrapped.
    WrappingTokenSpent = "WRAPPING_TOKEN_SPENT", Policy, 502, final, "it has expired or was already unwrapped, perhaps by someone else: revoke its content, such as a secret id, and issue a new one";
    /// The token is valid, but its policies don't allow the request.
    PermissionDenied = "PERMISSION_DENIED", Policy, 403, final, "grant the capability on this path (for KVv2, on mount/data/… or mount/metadata/…)";

    /// No engine is mounted at the path.
    MountNotFound = "MOUNT_NOT_FOUND", Server, 404, final, "check the mount's full name, such as team/kv, and its namespace, or enable it";
    /// The node is sealed.
    ServerSealed = "SERVER_SEALED", Server, 503, retryable, "unseal the node";
    /// The server isn't initialised.
    ServerNotInitialized = "SERVER_NOT_INITIALIZED", Server, 503, final, "initialise and unseal the cluster";
    /// The cluster has no leader at the moment, or the nodes that answer can't reach it.
    NoLeader = "NO_LEADER", Server, 503, retryable, "wait for the election, then check that a quorum of nodes is running";
    /// No node could return data that is as new as this client has seen, or as the read requires.
    StaleRead = "STALE_READ", Server, 503, retryable, "check that the cluster has a leader; the nodes that answer have outdated data";
    /// A rate limit quota rejected the request.
    RateLimited = "RATE_LIMITED", Server, 429, retryable, "send fewer requests, or raise the quota";
    /// The server failed to handle the request.
    ServerError = "SERVER_ERROR", Server, 502, retryable, "check the node's log";
    /// The answer isn't from OpenBao or is incomplete.
    MalformedAnswer = "MALFORMED_ANSWER", Server, 502, retryable, "check what answers at that address: perhaps a proxy or a log-in page";
    /// The answer is longer than [`crate::http::MAX_ANSWER_BYTES`].
    AnswerTooLarge = "ANSWER_TOO_LARGE", Server, 502, final, "check what answers at that address";
    /// The server redirected to an address that isn't one of the client's nodes. baokit didn't follow it.
    RedirectRefused = "REDIRECT_REFUSED", Server, 502, final, "add the node to the list of URLs if it belongs to the cluster";
    /// The server or a proxy redirected to another path. baokit didn't follow it.
    PathRewritten = "PATH_REWRITTEN", Server, 502, final, "check whether a proxy in front of OpenBao rewrites paths";
    /// The server doesn't support the operation.
    NotSupported = "NOT_SUPPORTED", Server, 501, final, "check the method and the server's version";

    /// No node accepted a connection.
    ServerUnreachable = "SERVER_UNREACHABLE", Transport, 502, retryable, "check the address and the port, and that the server is running";
    /// The TLS handshake failed: the authority is unknown, the name is wrong, the certificate has expired, or only one
    /// side uses TLS.
    TlsFailed = "TLS_FAILED", Transport, 502, final, "check the address and port, the private CA (OPENBAO_CACERT), and the certificate's names and dates";
    /// The connection broke before the answer was complete.
    ConnectionLost = "CONNECTION_LOST", Transport, 502, retryable, "check the network and whether the node restarted";
    /// The operation's deadline passed.
    DeadlineExceeded = "DEADLINE_EXCEEDED", Transport, 504, retryable, "check that the node responds, or raise the deadline of operations (timeout, OPENBAO_TIMEOUT)";
    /// A change was sent, but its outcome is unknown. It may have happened, or may still happen.
    Indeterminate = "INDETERMINATE", Transport, 502, final, "read the current state before you retry: the change may have happened, or may still happen";

    /// baokit reached a state that should be impossible.
    Internal = "INTERNAL", Bug, 500, final, "please report this text as a bug";

    // Newer codes stand at the end: the numbers of a public enum's variants stay as they are.
    /// The program runs no tokio runtime, which the Rust client needs.
    NoRuntime = "NO_RUNTIME", Caller, 500, final, "call it from inside a tokio runtime: #[tokio::main], or Runtime::block_on";
    /// The namespace is sealed, or an administrator has locked it.
    NamespaceSealed = "NAMESPACE_SEALED", Server, 503, final, "unseal or unlock the namespace; nothing was changed";
    /// The server doesn't allow the origin of the web page (CORS), or a proxy answered in its place.
    CorsRefused = "CORS_REFUSED", Server, 502, final, "allow the page's origin: bao write sys/config/cors allowed_origins=https://app.example, or SECRETS_ALLOWED_ORIGINS of a Secrets API";
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A failed operation: what failed, where, after how many tries, and what to do next.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::{Code, Error};
///
/// let error = Error::new(Code::SecretNotFound).about("secret/app/api");
/// assert_eq!(error.code().as_str(), "SECRET_NOT_FOUND");
/// assert_eq!(
///     error.to_string(),
///     "SECRET_NOT_FOUND: secret/app/api; check the path and that the mount is KVv2, or write the secret first",
/// );
/// ```
#[derive(Clone)]
pub struct Error(Box<Inner>);

#[derive(Clone)]
struct Inner {
    code: Code,
    subject: Option<Cow<'static, str>>,
    reason: Option<Reason>,
    /// A possible cause that the reason can't confirm.
    hint: Option<&'static str>,
    node: Option<String>,
    tries: u32,
    retry_after: Option<Duration>,
    response: Option<Arc<RawResponse>>,
}

/// Why an operation failed. A reason that code reacts to has its own variant, so that its wording can change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// The request exceeds the limit of a listener that doesn't set `max_request_json_strings`.
    TooManyStrings,
    /// Another value is stored at the version that a write would have created. Either another writer came first, or the
    /// write succeeded and the secret was deleted since. In both cases the write is absent and can't arrive late.
    OtherValueStored,
    /// A URL has an IPv6 address without brackets.
    BareIpv6,
    Message(Cow<'static, str>),
}

impl Reason {
    pub fn as_str(&self) -> &str {
        match self {
            Self::TooManyStrings => "OpenBao takes at most 1000 strings in one request, keys included",
            Self::OtherValueStored => "another value is stored; the secret may have been recreated",
            Self::BareIpv6 => "an IPv6 address must be in brackets, as in https://[2001:db8::1]:8200",
            Self::Message(message) => message,
        }
    }
}

/// The response that caused an error, as plain data. [`crate::http::Response`] converts and parses it.
#[derive(Clone)]
pub(crate) struct RawResponse {
    pub status: u16,
    pub headers: String,
    pub body: Zeroizing<Vec<u8>>,
}

impl Error {
    /// Creates an error with this code and no details.
    #[must_use]
    pub fn new(code: Code) -> Self {
        let (subject, reason, node, response) = (None, None, None, None);
        Self(Box::new(Inner { code, subject, reason, hint: None, node, tries: 0, retry_after: None, response }))
    }

    /// Adds the key, path or host that the error is about. Never pass a value or a token.
    #[must_use]
    pub fn about(mut self, subject: impl Into<Cow<'static, str>>) -> Self {
        self.0.subject = Some(subject.into());
        self
    }

    /// Adds the exact reason. Never pass text from a server, a value or a token.
    #[must_use]
    pub fn because(self, reason: impl Into<Cow<'static, str>>) -> Self {
        self.with_reason(Reason::Message(reason.into()))
    }

    pub(crate) fn with_reason(mut self, reason: Reason) -> Self {
        self.0.reason = Some(reason);
        self
    }

    pub(crate) fn has_reason(&self, reason: &Reason) -> bool {
        self.0.reason.as_ref() == Some(reason)
    }

    /// Adds the node that was asked last, and how many requests were sent.
    #[must_use]
    pub fn at(mut self, node: impl Into<String>, tries: u32) -> Self {
        self.0.node = Some(node.into());
        self.0.tries = tries;
        self
    }

    /// Says when the same request may succeed, where the server has said so.
    pub(crate) fn after(mut self, time: Option<Duration>) -> Self {
        self.0.retry_after = time;
        self
    }

    /// Adds a possible cause, which is shown after the reason.
    pub(crate) fn with_hint(mut self, hint: &'static str) -> Self {
        self.0.hint = Some(hint);
        self
    }

    /// Attaches the response that caused the error.
    pub(crate) fn answered(mut self, response: impl Into<RawResponse>) -> Self {
        self.0.response = Some(Arc::new(response.into()));
        self
    }

    /// Drops the response, because a later request had none.
    pub(crate) fn unanswered(mut self) -> Self {
        self.0.response = None;
        self
    }

    /// Returns the body of the response that caused the error.
    pub(crate) fn response_body(&self) -> Option<&[u8]> {
        self.0.response.as_deref().map(|response| response.body.as_slice())
    }

    /// Returns the response that caused the error, or the error if there was none.
    pub(crate) fn into_response(mut self) -> Result<RawResponse> {
        self.0.response.take().map(Arc::unwrap_or_clone).ok_or(self)
    }

    /// The same error, saying that the outcome is not known.
    pub(crate) fn into_indeterminate(mut self) -> Self {
        let reason = format!("the outcome is unknown ({})", self.reason().unwrap_or(self.0.code.as_str()));
        self.0.code = Code::Indeterminate;
        self.because(reason)
    }

    /// The stable code.
    #[must_use]
    pub fn code(&self) -> Code {
        self.0.code
    }

    /// The key, path or host that the error is about, if known.
    #[must_use]
    pub fn subject(&self) -> Option<&str> {
        self.0.subject.as_deref()
    }

    /// The exact reason, if known, in baokit's own words.
    #[must_use]
    pub fn reason(&self) -> Option<&str> {
        self.0.reason.as_ref().map(Reason::as_str)
    }

    /// The node that was asked last, as `https://host:port`, if any.
    #[must_use]
    pub fn node(&self) -> Option<&str> {
        self.0.node.as_deref()
    }

    /// How many requests were sent.
    #[must_use]
    pub fn tries(&self) -> u32 {
        self.0.tries
    }

    /// How long to wait before the same call may succeed, if the server said so. This is its `Retry-After` plus one
    /// second, since OpenBao rounds down. The client has already waited as long as its deadline allowed.
    #[must_use]
    pub fn retry_after(&self) -> Option<Duration> {
        self.0.retry_after
    }

    /// Whether the same call may succeed later; see [`Code::is_retryable`].
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.0.code.is_retryable()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Inner { code, subject, reason, hint, node, tries, .. } = &*self.0;
        write!(f, "{code}: ")?;
        if let Some(subject) = subject {
            write!(f, "{subject}")?;
        }
        if let Some(reason) = self.reason() {
            write!(f, "{}{reason}", if subject.is_some() { ": " } else { "" })?;
        }
        if let Some(hint) = hint {
            write!(f, "; {hint}")?;
        }
        if let Some(node) = node {
            let plural = if *tries == 1 { "try" } else { "tries" };
            write!(f, " (node {node}, {tries} {plural})")?;
        }
        let lead = if subject.is_none() && reason.is_none() && node.is_none() { "" } else { "; " };
        write!(f, "{lead}{}", code.advice())
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Error({self})")
    }
}

impl std::error::Error for Error {}
