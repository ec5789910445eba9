//! Where a login's secret comes from: a value, a file, an application callback or an identity service.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use secrecy::{ExposeSecret, SecretString};

use crate::error::{Code, Error, Result};
use crate::host::{Host, within};
use crate::http::{Failure, FailureKind};
use crate::identity::{AwsLogin, IdentityToken, is_outage};
use crate::uri::path::Mount;

/// The names of the application's functions in errors.
pub(crate) const TOKEN_FUNCTION: &str = "the function that returns the token";
pub(crate) const JWT_FUNCTION: &str = "the function that returns the JWT";
pub(crate) const LOGIN_FUNCTION: &str = "the login function";

/// The first and the longest pause between requests to an identity service that is unavailable.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(4));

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
        // A panic in the callback can't corrupt the client's state.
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
    /// A token that wraps the value, and the role that it must be checked against. The first login unwraps it.
    Wrapped {
        token: Arc<SecretString>,
        role: Option<Mount>,
    },
    /// A file with such a token. The first login reads it.
    WrappedInFile {
        file: Loader,
        role: Option<Mount>,
    },
    /// The value is loaded for each login.
    Loaded(Loader),
}

#[derive(Clone, Debug)]
pub(crate) enum Loader {
    File(Arc<str>),
    /// A function, and its name.
    Function(TokenFunction, &'static str),
    /// A function that the host owns, and its name.
    Host(&'static str),
    Identity(Arc<IdentityToken>),
    Aws(Arc<AwsLogin>),
}

impl Loader {
    /// Returns the name that is shown in errors and passed to the host.
    pub fn name(&self) -> &str {
        match self {
            Self::File(path) => path,
            Self::Function(_, name) | Self::Host(name) => name,
            Self::Identity(identity) => identity.name,
            Self::Aws(_) => "the AWS credentials",
        }
    }

    /// Loads the value within `limit`. An identity service is retried, because it may start after the application.
    pub async fn load(&self, host: &impl Host, limit: Duration) -> Result<SecretString> {
        let mut outage = None;
        let attempts = async {
            let mut pause = PAUSES.0;
            loop {
                match self.attempt(host).await {
                    Err(failure) if self.is_service() && is_outage(&failure) => outage = Some(failure),
                    result => return result,
                }
                host.sleep(pause).await;
                pause = PAUSES.1.min(pause * 2);
            }
        };
        let result = within(host, limit, attempts).await;
        let late = || Err(outage.unwrap_or_else(|| Failure::new(FailureKind::Timeout, "timed out")));
        result.unwrap_or_else(late).map(|value| trim(&value)).map_err(|failure| self.error(failure))
    }

    async fn attempt(&self, host: &impl Host) -> Result<SecretString, Failure> {
        match self {
            Self::File(_) | Self::Host(_) => host.load(self.name()).await,
            Self::Function(function, _) => function.0().await,
            Self::Identity(identity) => identity.fetch(host).await,
            Self::Aws(login) => login.body(host).await,
        }
    }

    fn is_service(&self) -> bool {
        matches!(self, Self::Identity(_) | Self::Aws(_))
    }

    fn error(&self, failure: Failure) -> Error {
        let code = match self {
            Self::File(_) => Code::InvalidSetting,
            _ if failure.kind() == FailureKind::Timeout => Code::DeadlineExceeded,
            _ if !self.is_service() => Code::LocalIo,
            _ if is_outage(&failure) => Code::ServerUnreachable,
            _ => Code::AuthenticationFailed,
        };
        let error = Error::new(code).about(self.name().to_owned());
        failure.advice.into_iter().fold(error, Error::with_advice).because(failure.into_reason())
    }
}

/// Removes what editors add to a file: a byte-order mark and the final line break.
fn trim(content: &SecretString) -> SecretString {
    let text = content.expose_secret();
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).unwrap_or(text).into()
}
