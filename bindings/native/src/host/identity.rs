//! Sends requests to metadata services and identity providers. None of the settings for OpenBao apply to them.

use baokit_core::config::Tls;
use baokit_core::http::{CONNECT_TIMEOUT, Failure, FailureKind, Response};
use baokit_core::identity::{IdentityRequest, check_url};
use reqwest::header::{HeaderName, HeaderValue};
use reqwest::{Client, Method, Request, Url};

use super::dns::Resolver;
use super::failure::failure;
use super::{read_body, require_runtime};
use crate::tls;

pub(super) async fn get(request: &IdentityRequest) -> Result<Response, Failure> {
    let (name, value) = request.expose_header();
    let mut value = HeaderValue::from_str(value).map_err(|_| refused("the request token has invalid characters"))?;
    value.set_sensitive(true);
    let mut outgoing = Request::new(Method::GET, Url::parse(request.url()).map_err(|_| refused("the URL is invalid"))?);
    outgoing.headers_mut().insert(HeaderName::from_static(name), value);
    let response = send(outgoing).await?;
    Ok(Response::new(response.status().as_u16(), read_body(response, IdentityRequest::MAX_RESPONSE_BYTES).await?))
}

/// Sends the request once, on a new connection: logins are too rare to keep one open.
pub(super) async fn send(request: Request) -> Result<reqwest::Response, Failure> {
    require_runtime()?;
    check_url(request.url().as_str()).map_err(refused)?;
    let tls = tls::config(&Tls::default(), request.url().scheme() == "https").map_err(refused)?;
    let client = Client::builder()
        .tls_backend_preconfigured(tls)
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .no_proxy()
        .dns_resolver(Resolver::default())
        .connect_timeout(CONNECT_TIMEOUT)
        .user_agent(crate::USER_AGENT);
    client.build().map_err(refused)?.execute(request).await.map_err(|error| failure(&error))
}

fn refused(reason: impl ToString) -> Failure {
    Failure::new(FailureKind::Caller, reason.to_string())
}
