//! The `wasi:http` component. Each request has its own instance, and so its own login.

use baokit::service::{Handler, JsonLines};
use baokit::{Client, Enforcer};
use wstd::http::{Body, Error, Request, Response};

use crate::Warnings;

static WARNINGS: Warnings = Warnings(|line| eprintln!("{line}"));

#[wstd::http_server]
async fn main(request: Request<Body>) -> Result<Response<Body>, Error> {
    WARNINGS.install();
    let enforcer = Enforcer::builder_from_env(Client::from_env()?)?.sink(JsonLines::stdout()).build()?;
    let response = Handler::new(enforcer)?.handle(request.map(Body::into_boxed_body)).await;
    Ok(response.map(Body::from_http_body))
}
