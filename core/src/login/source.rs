//! Where a login's secret comes from: a value, a file, an application callback or an identity service.

use std::borrow::Cow;
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use secrecy::{ExposeSecret, SecretString};

use crate::config::credential_file_name;
use crate::config::parse::without_mark;
use crate::error::{Cause, Code, Error, Result};
use crate::host::{Host, within};
use crate::http::{Failure, FailureKind};
use crate::identity::{AwsLogin, IdentityToken, is_outage};
use crate::uri::path::Mount;

/// How error messages refer to the application's callbacks.
pub(crate) const TOKEN_FUNCTION_NAME: &str = "the function that returns the token";
pub(crate) const JWT_FUNCTION_NAME: &str = "the function that returns the JWT";
pub(crate) const LOGIN_FUNCTION_NAME: &str = "the login function";

/// The advice if loading a credential timed out.
pub(crate) const SLOW_SOURCE_ADVICE: &str = "check that the credential's source responds, or raise the timeout";

/// The bounds of the backoff for an unavailable identity service. The pause doubles with each failure.
const MIN_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(4);

type TokenFuture = Pin<Box<dyn Future<Output = Result<SecretString, Failure>> + Send>>;

/// An application callback that returns a token. Created by [`Credential::token_from`](crate::config::Credential::token_from).
#[derive(Clone)]
pub struct TokenFunction(Arc<dyn Fn() -> TokenFuture + Send + Sync + UnwindSafe + RefUnwindSafe>);

impl TokenFunction {
    pub(crate) fn new<F, T, E>(function: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        T: Into<SecretString>,
        E: fmt::Display,
    {
        // Asserting unwind safety is sound here, because a panic in the callback can't corrupt the client's state.
        let function = std::panic::AssertUnwindSafe(function);
        let call = move || -> TokenFuture {
            let token = (*function)();
            Box::pin(async move {
                token.await.map(Into::into).map_err(|error| Failure::new(FailureKind::Caller, error.to_string()))
            })
        };
        Self(Arc::new(call))
    }
}

impl fmt::Debug for TokenFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenFunction")
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) enum Source {
    #[default]
    None,
    Value(Arc<SecretString>),
    /// A wrapping token that the first login unwraps. If `role` is set, the token must have been issued for that role.
    Wrapped {
        token: Arc<SecretString>,
        role: Option<Mount>,
        /// The `WrappedInFile` source that the token was read from, if any. It is restored if the token turns out to be
        /// spent.
        read_from: Option<Box<Self>>,
    },
    /// A file with a wrapping token. The first login reads it.
    WrappedInFile {
        file: Loader,
        role: Option<Mount>,
    },
    /// The value is loaded for each login.
    Loaded(Loader),
}

#[derive(Clone, Debug)]
pub(crate) enum Loader {
    File(CredentialFile),
    /// An application's function, and its name in errors.
    Function(TokenFunction, &'static str),
    /// An application's function that is called through `Host::load`, and its name in errors.
    Host(&'static str),
    Identity(Arc<IdentityToken>),
    Aws(Arc<AwsLogin>),
}

#[derive(Clone)]
pub(crate) struct CredentialFile {
    /// The variable or option that names the file.
    pub setting: Arc<str>,
    /// Not to be shown as it is, because it may be the credential itself.
    pub path: Arc<str>,
}

impl fmt::Debug for CredentialFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&credential_file_name(&self.setting, &self.path))
    }
}

impl Loader {
    pub fn file(setting: &str, path: Arc<str>) -> Self {
        Self::File(CredentialFile { setting: setting.into(), path })
    }

    /// Returns the name that is shown in errors.
    pub fn name(&self) -> Cow<'static, str> {
        match self {
            Self::File(file) => credential_file_name(&file.setting, &file.path).into(),
            Self::Function(_, name) | Self::Host(name) => (*name).into(),
            Self::Identity(identity) => identity.name.into(),
            Self::Aws(_) => "the AWS credentials".into(),
        }
    }

    /// Loads the secret within `limit`. If a cloud's identity service is unavailable, the request is retried, because
    /// that service may start later than the application.
    pub async fn load(&self, host: &impl Host, limit: Duration) -> Result<SecretString> {
        let mut last_outage = None;
        let attempts = async {
            let mut pause = MIN_BACKOFF;
            loop {
                match self.load_once(host).await {
                    Err(failure) if self.is_identity_service() && is_outage(&failure) => last_outage = Some(failure),
                    result => return result,
                }
                host.sleep(pause).await;
                pause = MAX_BACKOFF.min(pause * 2);
            }
        };
        let result = within(host, limit, attempts).await;
        // After a timeout, report the service's last failure if there is one, because it names the cause.
        let timed_out = || Err(last_outage.unwrap_or_else(|| Failure::new(FailureKind::Timeout, "timed out")));
        match result.unwrap_or_else(timed_out) {
            Ok(value) => Ok(trim_bom_and_newline(&value)),
            Err(failure) => Err(self.map_failure(failure)),
        }
    }

    async fn load_once(&self, host: &impl Host) -> Result<SecretString, Failure> {
        match self {
            Self::File(file) => host.load(&file.path).await,
            Self::Host(name) => host.load(name).await,
            Self::Function(function, _) => function.0().await,
            Self::Identity(identity) => identity.fetch(host).await,
            Self::Aws(login) => login.body(host).await,
        }
    }

    /// Returns `true` for an application's function that returns the token itself.
    pub fn is_token_function(&self) -> bool {
        matches!(self, Self::Function(_, TOKEN_FUNCTION_NAME) | Self::Host(TOKEN_FUNCTION_NAME))
    }

    fn is_identity_service(&self) -> bool {
        matches!(self, Self::Identity(_) | Self::Aws(_))
    }

    fn map_failure(&self, failure: Failure) -> Error {
        let code = if matches!(self, Self::File(_)) {
            Code::InvalidSetting
        } else if failure.kind() == FailureKind::Timeout {
            Code::DeadlineExceeded
        } else if !self.is_identity_service() {
            Code::LocalIo
        } else if is_outage(&failure) {
            Code::ServerUnreachable
        } else {
            Code::AuthenticationFailed
        };
        let cause = self.is_token_function().then_some(Cause::TokenFunction);
        let mut error = Error::new(code).about(self.name()).caused_by(cause);
        if code == Code::DeadlineExceeded {
            // The default advice is about a node, but none was contacted.
            error = error.with_advice(SLOW_SOURCE_ADVICE);
        }
        failure.advice.into_iter().fold(error, Error::with_advice).because(failure.into_reason())
    }
}

/// Removes what editors add to a file: a byte-order mark and the final line break.
fn trim_bom_and_newline(content: &SecretString) -> SecretString {
    let text = without_mark(content.expose_secret());
    text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).unwrap_or(text).into()
}
