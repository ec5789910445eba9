//! Revokes the token that a command logged in for, which by default would stay valid for 32 days.

use std::cell::Cell;
use std::time::Duration;

use baokit::{Client, Code};

use crate::eprint_line;

/// How long an unresponsive cluster may delay the exit.
const LOGOUT_TIMEOUT: Duration = Duration::from_secs(5);

/// Holds a command's client, so that it can be logged out even after the command has failed or was cancelled.
#[derive(Default)]
pub struct Login(Cell<Option<Client>>);

impl Login {
    /// Remembers `client` for the next [`Self::log_out`], and returns it.
    pub fn track(&self, client: Client) -> Client {
        self.0.set(Some(client.clone()));
        client
    }

    /// Revokes the client's token, unless the user supplied it. A failure doesn't change the command's result.
    pub async fn log_out(&self) {
        let Some(client) = self.0.take() else { return };
        if let Err(mut error) = client.timeout(LOGOUT_TIMEOUT).log_out().await {
            if error.code() == Code::PermissionDenied {
                error = error.with_advice("give the role the `default` policy, which allows auth/token/revoke-self");
            }
            eprint_line(&format!("warning: could not revoke this login's token, so it may stay valid: {error}"));
        }
    }
}
