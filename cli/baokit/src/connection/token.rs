//! Keeps a supervisor's token from expiring while it sends no other request.

use std::time::Duration;

use baokit::{Client, Credential};
use tokio::time::sleep;

const MIN_PAUSE: Duration = Duration::from_secs(1);
/// How long it takes to notice that a token that can't be renewed was replaced.
const MAX_PAUSE: Duration = Duration::from_secs(300);

/// Runs until the client is closed, or the task is dropped.
pub async fn keep_alive(client: Client) {
    let settings = client.settings();
    match settings.credential() {
        _ if settings.keeps_token_alive() || settings.is_via_secrets_api() => {}
        None | Some(Credential::AutoAuth | Credential::Inline(..)) => {}
        // The client leaves these to the process that wrote them, but `bao login` has exited.
        Some(Credential::TokenFile(..) | Credential::TokenFrom(_)) => loop {
            let pause = match renew(&client).await {
                Ok(Some(ttl)) => Duration::from_secs(ttl) / 3,
                Err(error) if error.is_retryable() => MIN_PAUSE,
                // The next read or replacement reports a rejected token.
                Ok(None) | Err(_) => MAX_PAUSE,
            };
            sleep(pause.clamp(MIN_PAUSE, MAX_PAUSE)).await;
        },
        Some(_) => client.keep_token_alive().await,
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

/// Returns `true` if the client logs in, so that its logout revokes the token.
pub fn comes_from_login(client: &Client) -> bool {
    use Credential::{AutoAuth, Token, TokenFile, TokenFrom};

    !matches!(client.settings().credential(), None | Some(AutoAuth | Token(_) | TokenFile(..) | TokenFrom(_)))
}
