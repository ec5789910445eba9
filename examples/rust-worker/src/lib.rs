//! A Cloudflare Worker that reads a secret. docs/guide/rust-edge.md has the commands that run it.
//!
//! Build it with `RUN_TO_COMPLETION=1`, or a visitor who leaves during the login makes the others wait.

#![cfg(target_family = "wasm")]

use std::sync::OnceLock;

use baokit::{Client, Secret};
use worker::{Context, Env, Request, Response, console_error, event};

/// The requests of an isolate share one client, and with it one login.
static CLIENT: OnceLock<baokit::Result<Client>> = OnceLock::new();

async fn api_token(env: &Env) -> baokit::Result<Secret> {
    let client = CLIENT.get_or_init(|| Client::from_worker_env(env)).clone()?;
    client.read("openbao+kv2://secret/app/api#token").await
}

#[event(fetch)]
async fn fetch(_request: Request, env: Env, _context: Context) -> worker::Result<Response> {
    match api_token(&env).await {
        Ok(token) => Response::ok(format!("read version {} of the token\n", token.version())),
        Err(error) => {
            console_error!("{error}");
            Response::error("the token is unavailable\n", 503)
        }
    }
}
