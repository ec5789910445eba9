//! Revokes the token of the command's own login, which would otherwise stay valid for its whole TTL.

use std::cell::RefCell;
use std::time::Duration;

use baokit::Client;

use crate::error::Error;

const REVOKE_TIMEOUT: Duration = Duration::from_secs(2);

/// The client to log out when the command ends.
#[derive(Debug, Default)]
pub struct OwnLogin(RefCell<Option<Client>>);

impl OwnLogin {
    pub(super) fn track(&self, client: &Client) {
        self.0.replace(Some(client.clone()));
    }

    /// Leaves the token to the caller, because its leases would be revoked with it.
    pub fn release(&self) {
        self.0.take();
    }

    /// Closes the client. A supplied or stored token stays valid, and a failure is only a warning.
    pub async fn revoke(&self) {
        let Some(client) = self.0.take() else { return };
        if let Err(error) = client.timeout(REVOKE_TIMEOUT).log_out().await {
            log::warn!("could not revoke the token, which stays valid until it expires: {}", Error::from(error));
        }
    }
}
