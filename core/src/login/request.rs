//! The steps from a credential to a token. Most credentials need only the login request. Others must first be loaded
//! from a file or callback, or unwrapped.

use std::sync::Arc;

use secrecy::{ExposeSecret, SecretString};

use crate::call::Call;
use crate::call::auth::{LeasedProof, Login, LoginResponse, Proof, login_call_at};
use crate::call::wrapping::{lookup_creation_path, unwrap_secret_id};
use crate::config::{Credential, JwtSource, Method, Source, check_password, check_secret, check_token};
use crate::error::{Code, Error, Result};
use crate::secret::{SecretValue, from_json};
use crate::uri::path::{ApiPath, Mount};

/// The next step towards a token.
#[derive(Debug)]
pub(crate) enum LoginStep {
    /// Load the credential from this source.
    Load(Source),
    /// Send this request.
    Send(Call<LoginResponse>),
    /// The token is ready.
    Done(LeasedProof),
}

/// Returns the first step for `credential`, or the next one if it has been `loaded`.
pub(super) fn first(credential: Option<&Credential>, loaded: Option<&SecretString>) -> Result<LoginStep> {
    let Some(credential) = credential else { return Err(auth_error("the client has given up its credential")) };
    let reason = match (credential, credential.source(), loaded) {
        (_, Some(source), None) => return Ok(LoginStep::Load(source)),
        (Credential::TokenFile(..) | Credential::TokenFrom(_) | Credential::HostToken, Some(source), Some(token)) => {
            check_token(source.name(), token)?;
            return Ok(LoginStep::Done(LeasedProof::lasting(Proof::Token(Arc::new(token.clone())))));
        }
        (Credential::Computed { mount, login }, Some(source), Some(loaded)) => {
            return computed(mount, &login.0, source.name(), loaded).map(LoginStep::Send);
        }
        (Credential::WrappedAppRole { wrapping_token, role: Some(_), .. }, ..) => {
            return lookup_creation_path(wrapping_token).map(LoginStep::Send);
        }
        (Credential::WrappedAppRole { wrapping_token, .. }, ..) => {
            return unwrap_secret_id(wrapping_token.clone()).map(LoginStep::Send);
        }
        (Credential::Inline(inner, _), ..) => match build_login(inner, loaded)? {
            Some(login) => return Ok(LoginStep::Done(LeasedProof::lasting(login.headers()?))),
            None => "this credential can't be sent with every request",
        },
        (Credential::None, ..) => "the client has no credential",
        _ => match build_login(credential, loaded)? {
            Some(login) => return login.call().map(LoginStep::Send),
            None => "the token is no longer valid, and the client has no credential to log in again",
        },
    };
    Err(auth_error(reason))
}

/// Builds the login request from what was loaded from the source `name`.
fn computed(mount: &ApiPath, method: &Method, name: &str, loaded: &SecretString) -> Result<Call<LoginResponse>> {
    let invalid = |reason| Error::new(Code::InvalidSetting).about(name.to_owned()).because(reason);
    let json = || from_json(loaded.expose_secret().as_bytes()).map_err(|_| invalid("its result isn't JSON"));
    match method {
        Method::Jwt { role, .. } => {
            check_secret(name, loaded).and_then(|()| Login::jwt(mount, Some(role), loaded).call())
        }
        Method::AppRole { role_id, .. } => {
            check_secret(name, loaded).and_then(|()| Login::app_role(mount, role_id, loaded).call())
        }
        Method::Password { name: user, .. } => {
            check_password(name, loaded).and_then(|()| Login::user_pass(mount, user, loaded).call())
        }
        Method::Aws(_) => login_call_at(&format!("auth/{}/login", mount.wire()), &json()?),
        Method::Request(_) => {
            let mut request = json()?;
            let path = request.expose().get("path").and_then(|path| ApiPath::parse(path.as_str()?).ok());
            let path = path.filter(|path| path.wire().strip_prefix("auth/").is_some_and(|rest| rest.contains('/')));
            let path = path.ok_or_else(|| invalid("it must return a path below auth/, such as auth/gcp/login"))?;
            let body = request.expose_mut().get_mut("body").filter(|body| body.is_object());
            let body = SecretValue::from(body.ok_or_else(|| invalid("it must return an object as the body"))?.take());
            login_call_at(path.wire(), &body)
        }
    }
}

fn auth_error(reason: &'static str) -> Error {
    Error::new(Code::AuthenticationFailed).because(reason)
}

/// Builds the login request. Returns `None` if the credential can't log in or its file hasn't been read yet.
fn build_login<'a>(credential: &'a Credential, loaded: Option<&'a SecretString>) -> Result<Option<Login<'a>>> {
    Ok(Some(match credential {
        Credential::AppRole { mount, role_id, secret_id } => Login::app_role(mount, role_id, secret_id),
        Credential::AppRoleId { mount, role_id } => Login::app_role_id(mount, role_id),
        Credential::UserPass { mount, name, password, .. } => Login::user_pass(mount, name, password),
        Credential::Certificate { mount, name, .. } => Login::cert(mount, name.as_deref()),
        Credential::Jwt { mount, role, jwt, .. } => {
            let jwt = match (jwt, loaded) {
                (JwtSource::Text(jwt), _) => jwt,
                (JwtSource::File(path), Some(jwt)) => {
                    check_secret(path, jwt)?;
                    jwt
                }
                (JwtSource::File(_), None) => return Ok(None),
            };
            Login::jwt(mount, role.as_deref(), jwt)
        }
        _ => return Ok(None),
    }))
}

/// Checks that a wrapping token's creation path is the role's `secret-id` endpoint. If not, the token may have been
/// swapped. Role names are case-insensitive ASCII, and OpenBao 2.7 lowercases them in this path.
pub(super) fn check_creation_path(mount: &ApiPath, role: Option<&Mount>, path: &str) -> Result<()> {
    let Some(role) = role else { return Ok(()) };
    let expected = format!("auth/{}/role/{}/secret-id", mount.decoded(), role.decoded());
    let name = path.strip_prefix(&format!("auth/{}/role/", mount.decoded()));
    let name = name.and_then(|name| name.strip_suffix("/secret-id"));
    if name.is_some_and(|name| name.eq_ignore_ascii_case(&role.decoded())) {
        return Ok(());
    }
    let reason = "the wrapping token is for something else: someone may have replaced it";
    Err(Error::new(Code::AuthenticationFailed).about(expected).because(reason))
}

/// Removes what editors add to a file: a byte-order mark and the final line break.
pub(super) fn trim_file(content: &SecretString) -> SecretString {
    let text = content.expose_secret();
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    text.strip_suffix("\r\n").or_else(|| text.strip_suffix('\n')).unwrap_or(text).into()
}
