//! Credential validation. Errors name the field, never its value.

use secrecy::{ExposeSecret, SecretString};

use super::{Loader, Login, Method, Source};
use crate::config::invalid;
use crate::error::Result;

/// The maximum length of a token, role ID, secret ID, password or JWT, in bytes. Longer values exceed the header limits
/// of common proxies.
pub const MAX_CREDENTIAL: usize = 8192;

impl Login {
    /// Validates every field.
    pub fn check(&self) -> Result<()> {
        let may_be_inline = matches!(
            (&self.method, &self.source),
            (Method::AppRole { .. } | Method::Password { .. } | Method::Jwt { .. }, Source::Value(_))
                | (Method::Jwt { .. }, Source::Loaded(Loader::File(_)))
        );
        if self.is_inline && self.namespace.is_some() {
            let reason = "a credential that is sent with every request uses the request's namespace";
            return Err(invalid("auth_namespace", reason));
        }
        if self.is_inline && !may_be_inline {
            return Err(invalid("inline", "this credential can't be sent with every request"));
        }
        if let Method::AppRole { role_id } = &self.method {
            check_secret("role_id", role_id)?;
        }
        match &self.source {
            Source::Value(value) => self.validate_secret(self.method.secret_parameter(), value),
            Source::Wrapped { token, .. } => check_token("wrapping_token", token),
            Source::WrappedInFile { file: Loader::File(file), .. } => check_path(&file.setting, &file.path),
            Source::Loaded(Loader::File(file)) => {
                check_path(&format!("{}_file", self.method.secret_parameter()), &file.path)
            }
            Source::WrappedInFile { .. } | Source::Loaded(_) | Source::None => Ok(()),
        }
    }

    /// Validates the login's secret as its auth method requires. `key` is the name of the setting, for error messages.
    pub(super) fn validate_secret(&self, key: &str, value: &SecretString) -> Result<()> {
        match self.method {
            Method::Token => check_token(key, value),
            Method::Password { .. } => check_password(key, value),
            // The value is a JSON document, which is validated when the request is built.
            Method::Aws | Method::Request => Ok(()),
            _ => check_secret(key, value),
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
fn check_password(key: &str, secret: &SecretString) -> Result<()> {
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
