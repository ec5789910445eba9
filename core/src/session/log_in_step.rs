//! The steps from a credential to a token. Most credentials take one request, the log-in. Others are read from a file or a
//! function first, or a secret id has to be unwrapped.

use std::sync::Arc;

use secrecy::{ExposeSecret, SecretString};

use crate::call::Call;
use crate::call::auth::{LeasedProof, LogIn, LogInAnswer, Proof};
use crate::call::wrapping::{lookup_place, unwrap_secret_id};
use crate::config::{Credential, JwtSource, Source, check_secret, check_token};
use crate::error::{Code, Error, Result};
use crate::uri::path::{ApiPath, Mount};

/// The next step on the way to a token.
#[derive(Debug)]
pub(crate) enum LogInStep {
    /// The credential is read from there.
    Load(Source),
    /// A server answers this.
    Ask(Call<LogInAnswer>),
    /// Nothing is left to do.
    Have(LeasedProof),
}

/// The first step for a credential, or the one after it was read.
pub(super) fn first(credential: Option<&Credential>, loaded: Option<&SecretString>) -> Result<LogInStep> {
    let Some(credential) = credential else { return Err(nothing("the client has given up its credential")) };
    let reason = match (credential, credential.source(), loaded) {
        (_, Some(source), None) => return Ok(LogInStep::Load(source)),
        (Credential::TokenFile(..) | Credential::TokenFrom(_) | Credential::HostToken, Some(source), Some(token)) => {
            check_token(source.name(), token)?;
            return Ok(LogInStep::Have(LeasedProof::lasting(Proof::Token(Arc::new(token.clone())))));
        }
        (Credential::WrappedAppRole { wrapping_token, role: Some(_), .. }, ..) => {
            return lookup_place(wrapping_token).map(LogInStep::Ask);
        }
        (Credential::WrappedAppRole { wrapping_token, .. }, ..) => {
            return unwrap_secret_id(wrapping_token.clone()).map(LogInStep::Ask);
        }
        (Credential::Inline(inner, _), ..) => match log_in(inner, loaded)? {
            Some(log_in) => return Ok(LogInStep::Have(LeasedProof::lasting(log_in.headers()?))),
            None => "this credential can't be sent with every request",
        },
        (Credential::None, ..) => "the client has no credential",
        _ => match log_in(credential, loaded)? {
            Some(log_in) => return log_in.call().map(LogInStep::Ask),
            None => "the token is no longer valid, and the client has no credential to log in again",
        },
    };
    Err(nothing(reason))
}

fn nothing(reason: &'static str) -> Error {
    Error::new(Code::AuthenticationFailed).because(reason)
}

/// The log-in request, or none if this credential has none or its file was not read yet.
fn log_in<'a>(credential: &'a Credential, loaded: Option<&'a SecretString>) -> Result<Option<LogIn<'a>>> {
    Ok(Some(match credential {
        Credential::AppRole { mount, role_id, secret_id } => LogIn::app_role(mount, role_id, secret_id),
        Credential::AppRoleId { mount, role_id } => LogIn::app_role_id(mount, role_id),
        Credential::UserPass { mount, name, password, .. } => LogIn::user_pass(mount, name, password),
        Credential::Certificate { mount, name, .. } => LogIn::cert(mount, name.as_deref()),
        Credential::Jwt { mount, role, jwt, .. } => {
            let jwt = match (jwt, loaded) {
                (JwtSource::Text(jwt), _) => jwt,
                (JwtSource::File(path), Some(jwt)) => {
                    check_secret(path, jwt)?;
                    jwt
                }
                (JwtSource::File(_), None) => return Ok(None),
            };
            LogIn::jwt(mount, role.as_deref(), jwt)
        }
        _ => return Ok(None),
    }))
}

/// Checks that a wrapping token was made where the role's secret ids are made. If not, somebody may have put another
/// token in its place. Names of roles are ASCII without case, and OpenBao 2.7 writes them in lower case there.
pub(super) fn check_place(mount: &ApiPath, role: Option<&Mount>, path: &str) -> Result<()> {
    let Some(role) = role else { return Ok(()) };
    let right = format!("auth/{}/role/{}/secret-id", mount.decoded(), role.decoded());
    let name = path.strip_prefix(&format!("auth/{}/role/", mount.decoded()));
    let name = name.and_then(|name| name.strip_suffix("/secret-id"));
    if name.is_some_and(|name| name.eq_ignore_ascii_case(&role.decoded())) {
        return Ok(());
    }
    let reason = "the wrapping token is for something else: someone may have replaced it";
    Err(Error::new(Code::AuthenticationFailed).about(right).because(reason))
}

/// Removes what editors add to a file: a byte-order mark and the final line break.
pub(super) fn trim_file(content: &SecretString) -> SecretString {
    let text = content.expose_secret();
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).unwrap_or(text).into()
}
