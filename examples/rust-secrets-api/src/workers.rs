//! The Worker. Build it with `RUN_TO_COMPLETION=1`, so that a visitor who leaves doesn't interrupt a write.

use std::cell::OnceCell;
use std::error::Error;

use baokit::service::{Console, Handler, ResponseBody};
use baokit::{Client, Enforcer};
use http::Response;
use worker::{Context, Env, HttpRequest, console_warn, event};

use crate::Warnings;

static WARNINGS: Warnings = Warnings(|line| console_warn!("{line}"));

thread_local! {
    /// The requests of an isolate share one login, the issuer's keys and the stored permits.
    static HANDLER: OnceCell<baokit::Result<Handler>> = const { OnceCell::new() };
}

fn create_handler(env: &Env) -> baokit::Result<Handler> {
    let mut client = Client::from_worker_env(env)?;
    if let Ok(cluster) = env.service("CLUSTER") {
        client = client.with_fetcher(cluster)?;
    }
    Handler::new(Enforcer::builder_from_worker_env(client, env)?.sink(Console).build()?)
}

#[event(fetch)]
async fn fetch(request: HttpRequest, env: Env, _: Context) -> Result<Response<ResponseBody>, Box<dyn Error>> {
    WARNINGS.install();
    let handler = HANDLER.with(|handler| handler.get_or_init(|| create_handler(&env)).clone())?;
    Ok(handler.handle(request).await)
}
