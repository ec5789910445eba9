//! A `wasi:http` component that reads a secret. docs/guide/rust-edge.md has the commands that run it.

#![cfg(target_family = "wasm")]

use baokit::{Client, Secret};
use wstd::http::{Body, Error, Request, Response};

async fn api_token() -> baokit::Result<Secret> {
    // Each request has its own instance, and so its own login. setup.sh creates a role for that.
    let client = Client::from_env()?;
    client.read("openbao+kv2://secret/app/api#token").await
}

#[wstd::http_server]
async fn main(_request: Request<Body>) -> Result<Response<Body>, Error> {
    match api_token().await {
        Ok(token) => Ok(Response::new(format!("read version {} of the token\n", token.version()).into())),
        Err(error) => {
            eprintln!("{error}");
            Ok(Response::builder().status(503).body("the token is unavailable\n".into())?)
        }
    }
}
