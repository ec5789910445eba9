//! Exports core's error as a plain record, with one variant per error family.

use std::fmt;
use std::sync::Arc;

use baokit_core::{Code, Error, Family};

use crate::results::{IntoFfi, Wrapped};
use crate::secret::SecretValue;

/// The result type of this crate.
pub type Result<T> = std::result::Result<T, BaokitError>;

/// The details of an error.
#[derive(Clone, Debug, uniffi::Record)]
pub struct Failure {
    /// The error code and its properties. `advice` and `retryable` are this error's, and may differ from the code's.
    pub code: CodeInfo,
    /// The key, path, setting or host at fault, if it is known.
    pub subject: Option<String>,
    /// The last node that was contacted, if any.
    pub node: Option<String>,
    /// How many requests were sent.
    pub tries: u32,
    /// The list of OpenBao's own error messages. They may quote the request, so treat them as confidential.
    pub server_messages: Arc<SecretValue>,
    /// A one-line description that contains no secret values or tokens.
    pub message: String,
    /// The deferred request of `APPROVAL_REQUIRED`. Once it is approved, unwrapping its token executes it.
    pub approval: Option<Wrapped>,
    /// Whether the secret, version or key is missing, deleted or destroyed.
    pub is_not_found: bool,
    /// The HTTP status of the server's error response, if there was one.
    pub server_status: Option<u16>,
}

/// A failed call. The variant indicates where the problem must be fixed.
#[allow(missing_docs, reason = "each variant's only field is the error's details")]
#[derive(Clone, Debug, uniffi::Error)]
#[uniffi::export(Display)]
pub enum BaokitError {
    /// A mistake in the calling application.
    Caller { failure: Failure },
    /// A problem with permissions.
    Policy { failure: Failure },
    /// A problem on the server.
    Server { failure: Failure },
    /// A network problem.
    Transport { failure: Failure },
    /// A bug in baokit.
    Internal { failure: Failure },
}

impl From<Error> for Failure {
    fn from(mut error: Error) -> Self {
        if error.refers_to_server_messages() {
            // It is a method in Kotlin, and a property in Swift.
            error = error.with_advice("correct the request according to serverMessages");
        }
        Self {
            code: CodeInfo {
                advice: error.advice().to_owned(),
                retryable: error.is_retryable(),
                ..error.code().into()
            },
            subject: error.subject().map(str::to_owned),
            node: error.node().map(str::to_owned),
            tries: error.tries(),
            server_messages: Arc::new(SecretValue::from(error.server_messages())),
            message: error.to_string(),
            approval: error.approval().into_ffi(),
            is_not_found: error.is_not_found(),
            server_status: error.status(),
        }
    }
}

impl From<Error> for BaokitError {
    fn from(error: Error) -> Self {
        let (family, failure) = (error.code().family(), error.into());
        match family {
            Family::Caller => Self::Caller { failure },
            Family::Policy => Self::Policy { failure },
            Family::Server => Self::Server { failure },
            Family::Transport => Self::Transport { failure },
            // `Family::Bug`. If core adds a family, tests/crossing.rs fails until it has a variant here.
            _ => Self::Internal { failure },
        }
    }
}

impl fmt::Display for BaokitError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Caller { failure }
        | Self::Policy { failure }
        | Self::Server { failure }
        | Self::Transport { failure }
        | Self::Internal { failure }) = self;
        f.write_str(&failure.message)
    }
}

impl std::error::Error for BaokitError {}

/// An error code and its properties.
#[derive(Clone, Debug, uniffi::Record)]
pub struct CodeInfo {
    /// The stable code, such as `SECRET_NOT_FOUND`.
    pub code: String,
    /// Where the problem must be fixed: `caller`, `policy`, `server`, `transport` or `bug`.
    pub family: String,
    /// The HTTP status that the Secrets API returns for this code.
    pub http_status: u16,
    /// Whether the same call may succeed later.
    pub retryable: bool,
    /// What to do next, in one line.
    pub advice: String,
}

impl From<Code> for CodeInfo {
    fn from(code: Code) -> Self {
        Self {
            code: code.as_str().to_owned(),
            family: code.family().as_str().to_owned(),
            http_status: code.http_status(),
            retryable: code.is_retryable(),
            advice: code.advice().to_owned(),
        }
    }
}

/// Returns `WRONG_TYPE`, for a binding that can't decode a value. `reason` must not quote the value.
#[uniffi::export]
pub fn wrong_type(reason: String) -> Failure {
    Error::new(Code::WrongType).because(reason).into()
}

/// Returns `INVALID_VALUE`, for a binding that can't encode a value. `reason` must not quote the value.
#[uniffi::export]
pub fn invalid_value(reason: String) -> Failure {
    Error::new(Code::InvalidValue).because(reason).into()
}

/// Returns `LOCAL_IO`, for a binding that can't write the file at `path`.
#[uniffi::export]
pub fn local_io(path: String, reason: String) -> Failure {
    Error::new(Code::LocalIo).about(path).because(reason).into()
}

/// Returns all error codes and their properties.
#[uniffi::export]
pub fn codes() -> Vec<CodeInfo> {
    Code::ALL.iter().copied().map(CodeInfo::from).collect()
}
