//! How a credential becomes a token.
//!
//! The public [`Credential`] is converted once into a [`Login`]: a [`Method`], which decides what is sent, and a
//! [`Source`], which supplies its secret.
//!
//! ```text
//! settings ─► Credential ─► Login ─► load or unwrap the source ─► request ─┬─► token
//!                                      ▲                                   └─► refusal ─┐
//!                                      └──────────────── backoff ◄──────────────────────┘
//! ```
//!
//! `config/login.rs` selects the credential, and `request_loop/login.rs` sends the requests.

pub(crate) mod backoff;
mod check;
pub(crate) mod refusal;
mod request;
mod source;

use std::sync::Arc;

use secrecy::SecretString;

pub use self::check::MAX_CREDENTIAL;
pub(crate) use self::check::{check_secret, check_token};
pub(crate) use self::request::{INLINE_NAMESPACE_HEADER, LoginStep};
pub use self::source::TokenFunction;
pub(crate) use self::source::{
    JWT_FUNCTION_NAME, LOGIN_FUNCTION_NAME, Loader, SLOW_SOURCE_ADVICE, Source, TOKEN_FUNCTION_NAME,
};
use crate::config::{Credential, JwtSource};
use crate::uri::path::{ApiPath, Mount};

#[derive(Debug, Default)]
pub(crate) struct Login {
    pub method: Method,
    pub source: Source,
    /// The auth method's path below `auth/`, or `None` for a token.
    mount: Option<ApiPath>,
    /// The namespace to log in to, if it differs from the client's.
    pub namespace: Option<Arc<str>>,
    /// Whether the client uses inline authentication: every request carries the credential instead of a token.
    pub is_inline: bool,
}

/// The auth method, with the login's parameters other than the secret that the [`Source`] supplies.
#[derive(Clone, Debug, Default)]
pub(crate) enum Method {
    #[default]
    None,
    /// The client sends no token, because an Agent or Proxy adds its own.
    AutoAuth,
    Token,
    AppRole {
        role_id: SecretString,
    },
    Password {
        name: Mount,
    },
    Jwt {
        role: Option<String>,
    },
    Certificate {
        name: Option<String>,
    },
    /// AWS IAM. The source supplies the whole body.
    Aws,
    /// A login that an application's function builds. The source supplies the path and the body.
    Request,
}

impl From<&Credential> for Login {
    fn from(credential: &Credential) -> Self {
        let value = |secret: &SecretString| Source::Value(Arc::new(secret.clone()));
        let file = |path: &Arc<str>| Source::Loaded(Loader::file("token_file", path.clone()));
        let token = |source| Self { method: Method::Token, source, ..Self::default() };
        let login_at =
            |mount: &ApiPath, method, source| Self { method, source, mount: Some(mount.clone()), ..Self::default() };
        let app_role = |role_id: &SecretString| Method::AppRole { role_id: role_id.clone() };
        match credential {
            Credential::None => Self::default(),
            Credential::AutoAuth => Self { method: Method::AutoAuth, ..Self::default() },
            Credential::Token(text) => token(value(text)),
            Credential::TokenFile(path) => token(file(path)),
            Credential::TokenFrom(function) => {
                token(Source::Loaded(Loader::Function(function.clone(), TOKEN_FUNCTION_NAME)))
            }
            Credential::HostToken => token(Source::Loaded(Loader::Host(TOKEN_FUNCTION_NAME))),
            Credential::AppRole { mount, role_id, secret_id } => login_at(mount, app_role(role_id), value(secret_id)),
            Credential::AppRoleId { mount, role_id } => login_at(mount, app_role(role_id), Source::None),
            Credential::WrappedAppRole { mount, role_id, wrapping_token, role, .. } => login_at(
                mount,
                app_role(role_id),
                Source::Wrapped { token: wrapping_token.clone(), role: role.clone(), read_from: None },
            ),
            Credential::UserPass { mount, name, password, .. } => {
                login_at(mount, Method::Password { name: name.clone() }, value(password))
            }
            Credential::Jwt { mount, role, jwt, .. } => {
                let source = match jwt {
                    JwtSource::Text(jwt) => value(jwt),
                    JwtSource::File(path) => file(path),
                };
                login_at(mount, Method::Jwt { role: role.clone() }, source)
            }
            Credential::Certificate { mount, name, .. } => {
                login_at(mount, Method::Certificate { name: name.clone() }, Source::None)
            }
            Credential::Computed { mount, login } => login_at(mount, login.0.clone(), login.1.clone()),
            Credential::Inline(inner) => Self { is_inline: true, ..Self::from(&**inner) },
            Credential::Elsewhere(inner, namespace) => {
                Self { namespace: Some(namespace.clone()), ..Self::from(&**inner) }
            }
        }
    }
}

impl Login {
    /// Returns `true` if the client can log in whenever it needs a new token.
    pub fn logs_in(&self) -> bool {
        self.mount.is_some() && !self.is_inline
    }

    /// Returns the token if the application supplied it as a value.
    pub fn supplied_token(&self) -> Option<&Arc<SecretString>> {
        match (&self.method, &self.source) {
            (Method::Token, Source::Value(token)) => Some(token),
            _ => None,
        }
    }

    /// Returns the loader of the secret, if the next login must load it first.
    pub fn loader(&self) -> Option<&Loader> {
        match &self.source {
            Source::Loaded(loader) | Source::WrappedInFile { file: loader, .. } => Some(loader),
            Source::None | Source::Value(_) | Source::Wrapped { .. } => None,
        }
    }

    /// Sets the variable or option by which errors refer to the credential's file.
    pub fn set_file_setting(&mut self, setting: &str) {
        if let Source::Loaded(Loader::File(file)) | Source::WrappedInFile { file: Loader::File(file), .. } =
            &mut self.source
        {
            file.setting = setting.into();
        }
    }

    /// Returns the name of this kind of credential, as shown by debug output and `describe`.
    pub fn kind(&self) -> &'static str {
        if self.is_inline {
            return "inline";
        }
        match (&self.method, &self.source) {
            (Method::None, _) => "none",
            (Method::AutoAuth, _) => "auto_auth",
            (Method::Token, Source::Loaded(Loader::File(_))) => "token_file",
            (Method::Token, Source::Loaded(_)) => "token_from",
            (Method::Token, _) => "token",
            (Method::AppRole { .. }, Source::Wrapped { .. } | Source::WrappedInFile { .. }) => "wrapped_app_role",
            (Method::AppRole { .. }, _) => "app_role",
            (Method::Password { .. }, _) => "user_pass",
            (Method::Jwt { .. }, _) => "jwt",
            (Method::Certificate { .. }, _) => "certificate",
            (Method::Aws, _) => "aws",
            (Method::Request, _) => "login_from",
        }
    }
}

impl Method {
    /// Returns the name of the login parameter that holds the secret. Errors use this name too.
    fn secret_parameter(&self) -> &'static str {
        match self {
            Self::AppRole { .. } => "secret_id",
            Self::Password { .. } => "password",
            Self::Jwt { .. } => "jwt",
            _ => "token",
        }
    }
}
