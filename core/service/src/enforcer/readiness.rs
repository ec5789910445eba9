//! The readiness probe. It is unauthenticated, so the result is cached and OpenBao is queried at most once a second.

use std::time::Duration;

use baokit_core::config::Origin;
use baokit_core::{Client, Code as CoreCode, Error as CoreError, Host, within};
use futures_util::future::{join_all, select_ok};

use crate::error::Result;
use crate::shared_answer::SharedResult;

/// How long a result is cached.
const MAX_AGE: Duration = Duration::from_secs(1);
/// The health check timeout. It is just under the one second that many probes allow.
const TIMEOUT: Duration = Duration::from_millis(900);

/// Checks that every cluster has an initialised, unsealed node. If `any` is set, one cluster is enough.
pub(super) async fn check<'a, H: Host + 'a>(
    shared: &SharedResult<Result<()>>,
    host: &H,
    clients: impl Iterator<Item = &'a Client<H>>,
    any: bool,
) -> Result<()> {
    let work = async {
        let asked = host.now().monotonic;
        let checks = clients.map(|client| Box::pin(check_in_time(host, client)));
        let response =
            if any { select_ok(checks).await.map(drop) } else { join_all(checks).await.into_iter().collect() };
        (response, asked.saturating_add(MAX_AGE))
    };
    shared.get(host, TIMEOUT, work).await.map_or_else(|| Err(late().into()), |(response, _)| response)
}

fn late() -> CoreError {
    CoreError::new(CoreCode::DeadlineExceeded).because("no node responded to the health check within 900 ms")
}

/// Checks that the cluster has a ready node, with a timeout.
async fn check_in_time<H: Host>(host: &H, client: &Client<H>) -> Result<()> {
    Ok(within(host, TIMEOUT, has_serving_node(client)).await.unwrap_or_else(|| Err(late()))?)
}

/// Returns `true` if any node responds, regardless of its state. A proxy's error response for a dead node doesn't
/// count.
pub(super) async fn is_reachable<H: Host>(host: &H, client: &Client<H>) -> bool {
    let checks = client
        .settings()
        .nodes()
        .iter()
        .map(|node| Box::pin(async move { client.sys().at(node.as_str())?.health().await }));
    within(host, TIMEOUT, select_ok(checks)).await.is_some_and(|response| response.is_ok())
}

/// Checks all nodes concurrently, so that a hung node causes no delay. Returns the last error if none is ready.
async fn has_serving_node<H: Host>(client: &Client<H>) -> baokit_core::Result<()> {
    // `select_ok` needs at least one future; the settings guarantee at least one node.
    let checks = client.settings().nodes().iter().map(|node| Box::pin(serves(client, node)));
    select_ok(checks).await.map(|((), _)| ())
}

async fn serves<H: Host>(client: &Client<H>, node: &Origin) -> baokit_core::Result<()> {
    let health = client.sys().at(node.as_str())?.health().await?;
    let code = match (health.initialized, health.sealed) {
        (true, false) => return Ok(()),
        (true, true) => CoreCode::ServerSealed,
        (false, _) => CoreCode::ServerNotInitialized,
    };
    Err(CoreError::new(code).about(node.to_string()))
}
