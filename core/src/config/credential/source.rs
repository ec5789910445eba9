//! Credentials that are loaded on demand, from a file or an application callback.

use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::Arc;

use secrecy::SecretString;

use super::{Credential, JwtSource};
use crate::http::{Failure, FailureKind};

type TokenFuture = Pin<Box<dyn Future<Output = Result<SecretString, Failure>> + Send>>;

/// An application callback that returns a token. Created by [`Credential::token_from`].
#[derive(Clone)]
pub struct TokenFunction(Arc<dyn Fn() -> TokenFuture + Send + Sync + UnwindSafe + RefUnwindSafe>);

impl TokenFunction {
    pub(super) fn new<F, T, E>(function: impl Fn() -> F + Send + Sync + 'static) -> Self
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

    pub(crate) fn call(&self) -> TokenFuture {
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
    Function(TokenFunction),
    Host,
}

impl Source {
    /// Returns the name that is shown in errors and passed to the host.
    pub fn name(&self) -> &str {
        match self {
            Self::File(path) => path,
            Self::Function(_) | Self::Host => "the function that returns the token",
        }
    }
}

impl Credential {
    /// Returns where the credential is loaded from, or `None` if it is in memory.
    pub(crate) fn source(&self) -> Option<Source> {
        match self {
            Self::TokenFile(path, _) | Self::Jwt { jwt: JwtSource::File(path), .. } => Some(Source::File(path.clone())),
            Self::TokenFrom(function) => Some(Source::Function(function.clone())),
            Self::HostToken => Some(Source::Host),
            Self::Inline(inner, _) => inner.source(),
            _ => None,
        }
    }
}
