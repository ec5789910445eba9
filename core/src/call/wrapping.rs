//! Response wrapping calls for strong reads, logins with a wrapped secret ID, and `Sys::unwrap`. A wrapped response can
//! be retrieved once, with its wrapping token.

use std::sync::Arc;

use secrecy::{ExposeSecret, SecretString};
use serde_json::Value;

use super::auth::LoginResponse;
use super::{Call, Fields, Parser, RequestSpec, RetrySafety, ServerResponse, health, kv2};
use crate::error::Result;
use crate::http::Method;
use crate::login::{check_secret, check_token};
use crate::secret::SecretValue;

/// Returns the wrapping token of a successful response, if it has one.
pub(crate) fn token_of(spec: &RequestSpec, response: &ServerResponse) -> Option<SecretValue> {
    if !response.is_success() {
        return None;
    }
    response.parse_part(spec, "wrap_info", |mut info| Some(info.take("token"))).ok()
}

fn post<T>(endpoint: &str, replay: RetrySafety, body: &Fields<'_, &str>, parser: Parser<T>) -> Result<Call<T>> {
    Call::with_body(Method::Post, ["/v1/sys/wrapping/", endpoint].concat(), replay, body, parser)
}

/// Returns a request that only the leader can complete, because it stores a wrapped response for `seconds`: the lookup
/// of `mount`, or else `POST sys/wrapping/wrap` with a dummy value.
pub(crate) fn leader_probe(mount: Option<&str>, seconds: u64) -> Result<RequestSpec> {
    let dummy = Fields(&[("baokit", "who leads?")]);
    let spec = match mount {
        Some(mount) => kv2::mount::find(mount).spec,
        None => post("wrap", RetrySafety::Harmless, &dummy, ServerResponse::discard_body)?.spec,
    };
    Ok(RequestSpec { is_leader_probe: true, ..spec.wrapped(seconds) })
}

/// A dummy request that closes its connection, so that a load balancer can route the next request to another node.
pub(crate) fn close_connection_call() -> Call<()> {
    health(ServerResponse::discard_body).with(|spec| spec.closes = true)
}

/// `POST sys/wrapping/unwrap`: returns the whole wrapped response. The wrapping token authenticates the request.
pub(crate) fn unwrap(token: &SecretValue) -> Result<Call<SecretValue>> {
    unwrap_as(Arc::new(SecretString::from(token.expose_str()?)), ServerResponse::whole_body)
}

/// Like [`unwrap`], but sends the wrapping token in the body, and authenticates with the client's token.
pub(crate) fn unwrap_with_client_token(token: &SecretValue) -> Result<Call<SecretValue>> {
    post("unwrap", RetrySafety::Unsafe, &Fields(&[("token", token.expose_str()?)]), ServerResponse::whole_body)
}

fn unwrap_as<T>(token: Arc<SecretString>, parser: Parser<T>) -> Result<Call<T>> {
    check_token("the wrapping token", &token)?;
    Ok(post("unwrap", RetrySafety::Unsafe, &Fields(&[]), parser)?.with_token(token))
}

/// `POST sys/wrapping/lookup`: returns the path that created the wrapped response.
pub(crate) fn lookup_creation_path(token: &SecretString) -> Result<Call<LoginResponse>> {
    let fields = [("token", token.expose_secret())];
    let call = post("lookup", RetrySafety::Harmless, &Fields(&fields), |spec, response| {
        response.data_as(spec, |data| data.get("creation_path").map(LoginResponse::CreationPath))
    })?;
    Ok(call.unauthenticated())
}

/// Like [`unwrap`], but extracts the wrapped secret ID.
pub(crate) fn unwrap_secret_id(token: Arc<SecretString>) -> Result<Call<LoginResponse>> {
    unwrap_as(token, |spec, response| {
        response.data_as(spec, |mut data| {
            let Value::String(text) = data.take("secret_id").take() else { return None };
            let secret_id = SecretString::from(text);
            check_secret("secret_id", &secret_id).ok().map(|()| LoginResponse::SecretId(secret_id))
        })
    })
}
