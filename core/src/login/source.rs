//! Credentials that are loaded on demand, from a file, an application callback or a cloud.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::Arc;

use secrecy::SecretString;

use super::{Credential, JwtSource};
use crate::host::Host;
use crate::http::{Failure, FailureKind};
use crate::identity::{AwsLogin, IdentityToken};

/// The names of the application's functions in errors.
const TOKEN_FUNCTION: &str = "the function that returns the token";
pub(in crate::config) const JWT_FUNCTION: &str = "the function that returns the JWT";
pub(super) const LOGIN_FUNCTION: &str = "the login function";

type TokenFuture = Pin<Box<dyn Future<Output = Result<SecretString, Failure>> + Send>>;

/// An application callback that returns a token. Created by [`Credential::token_from`].
#[derive(Clone)]
pub struct TokenFunction(Arc<dyn Fn() -> TokenFuture + Send + Sync + UnwindSafe + RefUnwindSafe>);

impl TokenFunction {
    pub(in crate::config) fn new<F, T, E>(function: impl Fn() -> F + Send + Sync + 'static) -> Self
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

    fn call(&self) -> TokenFuture {
        self.0()
    }
}

impl fmt::Debug for TokenFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenFunction")
    }
}

/// Where a credential is loaded from.
#[derive(Clone, Debug)]
pub(crate) enum Source {
    File(Arc<str>),
    /// A function, and its name.
    Function(TokenFunction, &'static str),
    /// A function that the host owns, and its name.
    Host(&'static str),
    Identity(Arc<IdentityToken>),
    Aws(Arc<AwsLogin>),
}

impl Source {
    /// Returns the name that is shown in errors and passed to the host.
    pub fn name(&self) -> &str {
        match self {
            Self::File(path) => path,
            Self::Function(_, name) | Self::Host(name) => name,
            Self::Identity(identity) => identity.name,
            Self::Aws(_) => "the AWS credentials",
        }
    }

    pub async fn load(&self, host: &impl Host) -> Result<SecretString, Failure> {
        match self {
            Self::File(_) | Self::Host(_) => host.load(self.name()).await,
            Self::Function(function, _) => function.call().await,
            Self::Identity(identity) => identity.fetch(host).await,
            Self::Aws(login) => login.body(host).await,
        }
    }
}

impl Credential {
    /// Returns where the credential is loaded from, or `None` if it is in memory.
    pub(crate) fn source(&self) -> Option<Source> {
        match self {
            Self::TokenFile(path, _) | Self::Jwt { jwt: JwtSource::File(path), .. } => Some(Source::File(path.clone())),
            Self::TokenFrom(function) => Some(Source::Function(function.clone(), TOKEN_FUNCTION)),
            Self::HostToken => Some(Source::Host(TOKEN_FUNCTION)),
            Self::Computed { login, .. } => Some(login.0.source()),
            Self::Inline(inner, _) => inner.source(),
            _ => None,
        }
    }
}
