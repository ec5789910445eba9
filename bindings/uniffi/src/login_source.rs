//! The application's login callback.

use std::sync::Arc;

use baokit_core::config::{self, SettingsBuilder};

use crate::foreign;
use crate::joinable::joinable;
use crate::token_source::TokenError;
use crate::value::Value;

/// Computes the request for each login, for any auth method or plugin.
#[uniffi::export(with_foreign)]
#[async_trait::async_trait]
pub trait LoginSource: Send + Sync {
    /// Returns the request.
    async fn login(&self) -> Result<LoginRequest, TokenError>;
}

/// A login's request. Printing it doesn't show the body.
#[derive(uniffi::Record)]
pub struct LoginRequest {
    /// The endpoint, below `auth/`, such as `auth/gcp/login`.
    pub path: String,
    /// The body, which must be an object.
    pub body: Value,
}

pub(crate) fn with_login_function(builder: SettingsBuilder, source: Arc<dyn LoginSource>) -> SettingsBuilder {
    builder.login_from(joinable(move || {
        let source = source.clone();
        Box::pin(async move {
            let LoginRequest { path, body } = foreign::call(source.login()).await.map_err(|error| error.to_string())?;
            body.into_secret().map(|body| config::LoginRequest::new(path, body)).map_err(|error| error.to_string())
        })
    }))
}
