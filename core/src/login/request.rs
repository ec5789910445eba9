//! The steps from a credential to a token: loading or unwrapping its source, and then the login request.

use std::sync::Arc;

use base64ct::{Base64UrlUnpadded, Encoding};
use secrecy::{ExposeSecret, SecretString};
use serde::Serialize;
use serde_json::Value;

use super::{Loader, Login, Method, Source, check_token, refusal};
use crate::call::auth::{LeasedAuth, LoginResponse, Renewal, RequestAuth};
use crate::call::wrapping::{lookup_creation_path, unwrap_secret_id};
use crate::call::{Call, Fields, RequestSpec, RetrySafety, ServerResponse};
use crate::config::invalid;
use crate::error::{Code, Error, Result};
use crate::http::{self, Header};
use crate::secret::{SecretValue, from_json, to_body};
use crate::uri::path::{ApiPath, Mount};

/// The header names for inline login parameters. The suffixes are arbitrary but must differ. No login has more than two
/// parameters.
const INLINE_PARAMETER_HEADERS: [&str; 2] = ["x-vault-inline-auth-parameter-1", "x-vault-inline-auth-parameter-2"];

/// The header for the login's namespace, which is independent of the request's namespace.
pub(crate) const INLINE_NAMESPACE_HEADER: &str = "x-vault-inline-auth-namespace";

/// The next step towards a token.
#[derive(Debug)]
pub(crate) enum LoginStep {
    Load(Loader),
    Send(Call<LoginResponse>),
    Done(LeasedAuth),
}

impl Login {
    /// Returns the first step towards a new token.
    pub fn begin(&self) -> Result<LoginStep> {
        match &self.source {
            Source::None => self.build_request(None),
            Source::Value(value) => self.build_request(Some(value)),
            // Check which role the wrapping token was issued for before unwrapping it, in case someone has swapped it.
            Source::Wrapped { token, role: Some(_), .. } => lookup_creation_path(token).map(LoginStep::Send),
            Source::Wrapped { token, role: None, .. } => unwrap_secret_id(token.clone()).map(LoginStep::Send),
            Source::Loaded(loader) | Source::WrappedInFile { file: loader, .. } => Ok(LoginStep::Load(loader.clone())),
        }
    }

    /// Returns the step after [`LoginStep::Load`].
    pub fn on_loaded(&mut self, value: SecretString) -> Result<LoginStep> {
        if let Source::WrappedInFile { file, role } = &self.source {
            check_token(&file.name(), &value)?;
            let read_from = Some(Box::new(self.source.clone()));
            self.source = Source::Wrapped { token: Arc::new(value), role: role.clone(), read_from };
            return self.begin();
        }
        self.validate_secret(&self.loader().map(Loader::name).unwrap_or_default(), &value)?;
        match self.method {
            Method::Token => Ok(LoginStep::Done(LeasedAuth::without_lease(RequestAuth::Token(Arc::new(value))))),
            _ => self.build_request(Some(&value)),
        }
    }

    /// Returns the step after [`LoginStep::Send`].
    pub fn on_response(&mut self, response: LoginResponse) -> Result<LoginStep> {
        match (response, &mut self.source) {
            (LoginResponse::Proof(grant), _) => return Ok(LoginStep::Done(grant)),
            (LoginResponse::CreationPath(path), Source::Wrapped { role, .. }) => {
                if let (Some(mount), Some(role)) = (&self.mount, &role) {
                    check_creation_path(mount, role, &path)?;
                }
                // The check has passed. Clear the role, so that `begin` unwraps the token instead of checking it again.
                *role = None;
            }
            // Store the unwrapped secret ID. The source may have been reset to `WrappedInFile` while this response was
            // in flight, if another call found the wrapping token spent.
            (LoginResponse::SecretId(id), source @ (Source::Wrapped { .. } | Source::WrappedInFile { .. })) => {
                *source = Source::Value(Arc::new(id));
            }
            // Another call has unwrapped the secret ID in the meantime.
            _ => {}
        }
        self.begin()
    }

    /// Discards a wrapping token that the server has rejected, so that the next login reads the token's file again.
    /// Does nothing if the token didn't come from a file.
    pub fn discard_wrapping_token(&mut self) {
        if let Source::Wrapped { read_from, .. } = &mut self.source
            && let Some(file) = read_from.take()
        {
            self.source = *file;
        }
    }

    /// Builds a login request, or the headers for inline authentication. `value` is the secret from the credential's
    /// source, if any.
    fn build_request(&self, value: Option<&SecretString>) -> Result<LoginStep> {
        let failed = |reason| Err(Error::new(Code::AuthenticationFailed).because(reason));
        let source = &self.loader().map(Loader::name).unwrap_or_default();
        let value = value.map(ExposeSecret::expose_secret);
        let json =
            || from_json(value.unwrap_or_default().as_bytes()).map_err(|_| invalid(source, "its result isn't JSON"));
        let mut path = format!("auth/{}/login", self.mount.as_ref().map_or("", ApiPath::wire));
        let identity = match &self.method {
            Method::None => return failed("the client has no credential"),
            Method::AutoAuth | Method::Token => {
                return failed("the token is no longer valid, and the client has no credential to log in again");
            }
            Method::AppRole { role_id } => Some(("role_id", role_id.expose_secret())),
            Method::Password { name } => {
                path = format!("{path}/{}", name.wire());
                None
            }
            Method::Jwt { role } => role.as_deref().map(|role| ("role", role)),
            Method::Certificate { name } => name.as_deref().map(|name| ("name", name)),
            Method::Aws => return post(&path, json()?.expose()),
            Method::Request => {
                let (path, body) = split_request(json()?).map_err(|reason| invalid(source, reason))?;
                return post(path.wire(), body.expose());
            }
        };
        let secret = value.map(|value| (self.method.secret_parameter(), value));
        let parameters: Vec<_> = identity.into_iter().chain(secret).collect();
        if self.is_inline { encode_inline(path, &parameters) } else { post(&path, &Fields(&parameters)) }
    }
}

/// Extracts the path and the body from the JSON that the application's login function returned.
fn split_request(mut request: SecretValue) -> Result<(ApiPath, SecretValue), &'static str> {
    let path = request.expose().get("path").and_then(|path| ApiPath::parse(path.as_str()?).ok());
    let path = path.filter(|path| path.wire().strip_prefix("auth/").is_some_and(|rest| rest.contains('/')));
    let path = path.ok_or("it must return a path below auth/, such as auth/gcp/login")?;
    let body = request.expose_mut().get_mut("body").filter(|body| body.is_object());
    let body = body.ok_or("it must return an object as the body")?;
    Ok((path, body.take().into()))
}

/// Posts `body` to a login endpoint. It is safe to retry: a second login only creates a second token, which expires
/// with its lease. A single-use secret ID is consumed by the first attempt, so the retry is rejected.
fn post(path: &str, body: &impl Serialize) -> Result<LoginStep> {
    let call = Call::with_body(http::Method::Post, format!("/v1/{path}"), RetrySafety::Harmless, body, parse_login)?;
    Ok(LoginStep::Send(call.unauthenticated().bypassing_cache()))
}

/// Encodes a login as the headers of inline authentication, which take the place of a token.
fn encode_inline(path: String, parameters: &[(&str, &str)]) -> Result<LoginStep> {
    let mut headers = vec![Header::secret("x-vault-inline-auth-path", Arc::new(path.into()))];
    for (name, (key, value)) in INLINE_PARAMETER_HEADERS.into_iter().zip(parameters) {
        let json = to_body(&Fields(&[("key", *key), ("value", *value)]))?;
        headers.push(Header::secret(name, Arc::new(Base64UrlUnpadded::encode_string(json.as_ref()).into())));
    }
    Ok(LoginStep::Done(LeasedAuth::without_lease(RequestAuth::Inline(headers.into()))))
}

/// Extracts the token and its lease from the response to a login.
fn parse_login(spec: &RequestSpec, response: ServerResponse) -> Result<LoginResponse> {
    match refusal::from_login_response(spec, &response.response, response.error_response) {
        Some(refusal) if response.in_doubt && refusal.is_counted => {
            return Err(refusal.error.because("an earlier attempt may have succeeded and used up the secret ID"));
        }
        Some(refusal) if response.is_success() => return Err(refusal.error),
        Some(refusal) => return Err(refusal.error.with_response(response.response)),
        None => {}
    }
    let (token, lease, num_uses, accessor) = response.auth_as(spec, |mut auth| {
        let lease: Renewal = auth.parse()?;
        // OpenBao reports 0 for a token with unlimited uses.
        let num_uses = auth.get("num_uses").filter(|uses| *uses > 0);
        let accessor = auth.get::<String>("accessor").filter(|accessor| !accessor.is_empty());
        let Value::String(token) = auth.take("client_token").take() else { return None };
        Some((SecretString::from(token), lease, num_uses, accessor))
    })?;
    // The token will be sent in headers, so it must be a valid header value.
    check_token("client_token", &token).map_err(|_| {
        Error::new(Code::MalformedAnswer).about(spec.path().to_owned()).because("the token contains illegal characters")
    })?;
    Ok(LoginResponse::Proof(LeasedAuth { num_uses, accessor, ..lease.with_auth(RequestAuth::Token(Arc::new(token))) }))
}

/// Checks that a wrapping token's creation path is the role's `secret-id` endpoint. If not, the token may have been
/// swapped. Role names are case-insensitive ASCII, and OpenBao 2.7 lowercases them in this path.
fn check_creation_path(mount: &ApiPath, role: &Mount, path: &str) -> Result<()> {
    let expected = format!("auth/{}/role/{}/secret-id", mount.decoded(), role.decoded());
    let name = path.strip_prefix(&format!("auth/{}/role/", mount.decoded()));
    let name = name.and_then(|name| name.strip_suffix("/secret-id"));
    if name.is_some_and(|name| name.eq_ignore_ascii_case(&role.decoded())) {
        return Ok(());
    }
    let reason = "the wrapping token is for something else: someone may have replaced it";
    Err(Error::new(Code::AuthenticationFailed).about(expected).because(reason))
}
