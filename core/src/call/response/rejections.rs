//! The errors for OpenBao's two kinds of 403: an invalid token, and a missing capability.

use crate::call::{Bearer, RequestSpec};
use crate::error::{Cause, Code, Error};
use crate::http::Method;

/// What the API path of a KVv2 request contains if the secret's own path starts with `data/` or `metadata/`.
const REPEATED_ENDPOINTS: [&str; 4] = ["/data/data/", "/data/metadata/", "/metadata/data/", "/metadata/metadata/"];

pub(super) fn invalid_token(spec: &RequestSpec) -> Error {
    let error = Error::new(Code::AuthenticationFailed).about(spec.path().to_owned());
    match spec.bearer {
        Bearer::None if spec.path().starts_with("auth/") => {
            error.because("the login was refused, or no auth method is mounted there").caused_by(Cause::BareLoginDenial)
        }
        Bearer::None => error.because("the server requires a token"),
        Bearer::Client | Bearer::Token(_) => error
            .because("the server rejected the token, which may be expired, revoked or a spent wrapping token")
            .caused_by(Cause::TokenRejected),
    }
}

pub(super) fn missing_capability(spec: &RequestSpec) -> Error {
    let path = spec.path();
    let reason = format!("the token's policies don't allow {}", capability(spec));
    let error = Error::new(Code::PermissionDenied).about(path.to_owned()).because(reason);
    if matches!(path, "auth/token/lookup-self" | "auth/token/renew-self") {
        return error.with_advice("use a token that has the default policy");
    }
    if REPEATED_ENDPOINTS.iter().any(|endpoints| path.contains(endpoints)) {
        return error.caused_by(Cause::CopiedApiPath);
    }
    let is_in_kv2 = path.split('/').skip(1).any(|name| matches!(name, "data" | "metadata"));
    error.caused_by(is_in_kv2.then_some(Cause::DeniedInKv2))
}

/// Returns the capability that the request needs. Only the server knows whether a write creates or updates.
fn capability(spec: &RequestSpec) -> &'static str {
    let query = spec.target.split_once('?').map_or("", |(_, query)| query);
    let has = |parameter: &str| query.split('&').any(|given| given == parameter);
    match spec.method {
        Method::Get if has("list=true") => "list",
        Method::Get if has("scan=true") => "scan",
        Method::Get | Method::Head => "read",
        Method::Post | Method::Put => "create or update",
        Method::Patch => "patch",
        Method::Delete => "delete",
    }
}
