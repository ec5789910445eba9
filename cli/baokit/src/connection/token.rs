//! Keeps a supervisor's token from expiring while it sends no other request.

use std::time::Duration;

use baokit::{Client, Code};
use tokio::time::sleep;

const MIN_PAUSE: Duration = Duration::from_secs(1);
/// How long it takes to notice a new login after a rejection.
const LOGIN_PAUSE: Duration = Duration::from_secs(5);
/// How long it takes to notice that a token that can't be renewed was replaced.
const MAX_PAUSE: Duration = Duration::from_secs(300);

/// Where a client's token comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// An agent adds its own.
    Agent,
    /// The client has no token of its own.
    Nowhere,
    /// A variable.
    Given,
    /// A file or a token helper.
    Stored,
    /// The client logs in, and its logout revokes the token.
    Login,
}

impl Source {
    pub fn of(client: &Client) -> Self {
        // A client's settings keep only the kind of its credential.
        match client.settings().describe().get("credential").and_then(|kind| kind.as_str()) {
            Some("auto_auth") => Self::Agent,
            None | Some("none" | "inline") => Self::Nowhere,
            Some("token") => Self::Given,
            Some("token_file" | "token_from") => Self::Stored,
            Some(_) => Self::Login,
        }
    }
}

/// Runs until the client is closed, or the task is dropped.
pub async fn keep_alive(client: Client) {
    let settings = client.settings();
    match Source::of(&client) {
        _ if settings.keeps_token_alive() || settings.is_via_secrets_api() => {}
        Source::Agent | Source::Nowhere => {}
        // The client leaves these to the process that wrote them, but `bao login` has exited.
        Source::Stored => loop {
            let pause = match renew(&client).await {
                Ok(Some(ttl)) => Duration::from_secs(ttl) / 3,
                Err(error) if error.is_retryable() => MIN_PAUSE,
                // The next read or replacement reports a rejected token.
                Err(error) if error.code() != Code::PermissionDenied => LOGIN_PAUSE,
                Ok(None) | Err(_) => MAX_PAUSE,
            };
            sleep(pause.clamp(MIN_PAUSE, MAX_PAUSE)).await;
        },
        Source::Given | Source::Login => client.keep_token_alive().await,
    }
}

/// Returns the new TTL in seconds, or `None` if the token can't be renewed.
async fn renew(client: &Client) -> baokit::Result<Option<u64>> {
    let token = client.lookup_self().await?;
    if !token.is_renewable() || token.num_uses() > 0 {
        return Ok(None);
    }
    Ok(Some(client.renew_self(None).await?.lease_duration()))
}
