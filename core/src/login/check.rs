//! Credential validation. Errors name the field, never its value.

use secrecy::{ExposeSecret, SecretString};

use super::{ComputedLogin, Credential, JwtSource, Method};
use crate::config::draft::invalid;
use crate::error::Result;

/// The maximum length of a token, role ID, secret ID, password or JWT, in bytes. Longer values exceed the header limits
/// of common proxies.
pub const MAX_CREDENTIAL: usize = 8192;

impl Credential {
    /// Validates every field.
    pub(in crate::config) fn check(&self) -> Result<()> {
        match self {
            Self::None | Self::AutoAuth | Self::TokenFrom(_) | Self::HostToken => Ok(()),
            Self::Elsewhere(inner, _) if matches!(**inner, Self::Inline(..)) => Err(invalid(
                "auth_namespace",
                "a credential that is sent with every request uses the request's namespace",
            )),
            Self::Elsewhere(inner, _) => inner.check(),
            Self::AppRoleId { role_id, .. } => check_secret("role_id", role_id),
            Self::Token(token) => check_token("token", token),
            Self::TokenFile(path, _) => check_path("token_file", path),
            Self::AppRole { role_id, secret_id, .. } => {
                check_secret("role_id", role_id)?;
                check_secret("secret_id", secret_id)
            }
            Self::WrappedAppRole { role_id, wrapping_token, .. } => {
                check_secret("role_id", role_id)?;
                check_token("wrapping_token", wrapping_token)
            }
            Self::UserPass { password, .. } => check_password("password", password),
            Self::Computed { login: ComputedLogin(Method::AppRole { role_id, file }), .. } => {
                check_secret("role_id", role_id)?;
                check_path("secret_id_file", file)
            }
            Self::Computed { login: ComputedLogin(Method::Password { file, .. }), .. } => {
                check_path("password_file", file)
            }
            Self::Computed { .. } => Ok(()),
            Self::Jwt { jwt: JwtSource::Text(jwt), .. } => check_secret("jwt", jwt),
            Self::Jwt { jwt: JwtSource::File(path), .. } => check_path("jwt_file", path),
            Self::Certificate { .. } => Ok(()),
            Self::Inline(inner, _) => match **inner {
                Self::AppRole { .. } | Self::UserPass { .. } | Self::Jwt { .. } => inner.check(),
                _ => Err(invalid("inline", "this credential can't be sent with every request")),
            },
        }
    }
}

/// Validates a token. It is sent in a header, where only visible ASCII reliably arrives unchanged.
pub(crate) fn check_token(key: &str, token: &SecretString) -> Result<()> {
    check_secret(key, token)?;
    if token.expose_secret().bytes().all(|byte| byte.is_ascii_graphic()) {
        return Ok(());
    }
    Err(invalid(key, "a token must contain only visible ASCII characters, without white space"))
}

/// Validates a role ID, secret ID or JWT. It is sent in a JSON body, so any printable text without surrounding
/// whitespace is allowed.
pub(crate) fn check_secret(key: &str, secret: &SecretString) -> Result<()> {
    check_password(key, secret)?;
    let secret = secret.expose_secret();
    if secret.ends_with('\n') {
        return Err(invalid(key, "it ends with a line break: was it read from a file?"));
    }
    if secret.chars().any(char::is_control) {
        return Err(invalid(key, "it contains control characters"));
    }
    if secret.trim().len() != secret.len() {
        return Err(invalid(key, "it begins or ends with white space"));
    }
    Ok(())
}

/// Validates a password. It may contain any character, so only its size is limited.
pub(crate) fn check_password(key: &str, secret: &SecretString) -> Result<()> {
    if secret.expose_secret().is_empty() {
        return Err(invalid(key, "it is empty"));
    }
    if secret.expose_secret().len() > MAX_CREDENTIAL {
        return Err(invalid(key, "it is longer than 8192 bytes"));
    }
    Ok(())
}

fn check_path(key: &str, path: &str) -> Result<()> {
    if path.is_empty() || path.contains(char::is_control) {
        return Err(invalid(key, "a path must not be empty or contain control characters"));
    }
    Ok(())
}
