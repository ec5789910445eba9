//! The application's token or JWT callback.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use secrecy::SecretString;
use uniffi::UnexpectedUniFFICallbackError;

use crate::foreign;
use crate::joinable::joinable;

/// Supplies the client's token, for example from another secret store. Called on the first operation, and again when a
/// server no longer recognises the token. As a JWT function, it is called for each login.
#[uniffi::export(with_foreign)]
#[async_trait::async_trait]
pub trait TokenSource: Send + Sync {
    /// Returns the token.
    async fn token(&self) -> Result<String, TokenError>;
}

/// A failure to supply the token, the JWT or the login's request.
#[derive(Clone, Debug, thiserror::Error, uniffi::Error)]
pub enum TokenError {
    /// The callback failed. The reason appears in errors, so it must not contain the token.
    #[error("{reason}")]
    Failed {
        /// A description of the failure, such as an error's name or code.
        reason: String,
    },
}

impl From<UnexpectedUniFFICallbackError> for TokenError {
    fn from(_: UnexpectedUniFFICallbackError) -> Self {
        // Omit the original message, which could contain the token.
        Self::Failed { reason: "it failed with an error other than TokenError".to_owned() }
    }
}

/// Adapts `source` for core's builder.
pub(crate) fn token_function(
    source: Arc<dyn TokenSource>,
) -> impl Fn() -> BoxFuture<'static, Result<SecretString, TokenError>> + Send + Sync + 'static {
    joinable(move || {
        let source = source.clone();
        Box::pin(async move { foreign::call(source.token()).await.map(SecretString::from) })
    })
}
