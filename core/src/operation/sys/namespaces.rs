//! Finds out whether the server has namespaces.

use crate::call::status::unknown_namespace_call;
use crate::error::{Code, Result};
use crate::host::Host;
use crate::operation::Client;

/// How often the probe is sent if it gets a server error. A load balancer may pass one attempt to a dead node.
const ATTEMPTS: usize = 3;

impl<H: Host> Client<H> {
    /// Returns `true` if the server evidently ignores the namespace of a request. It is public for the service, and
    /// isn't part of the stable API.
    ///
    /// # Errors
    /// If there is no response, or if the server is sealed, has no leader or limits the rate.
    #[doc(hidden)]
    pub async fn ignores_namespaces(&self) -> Result<bool> {
        for _ in 0..ATTEMPTS {
            match self.sys().run(unknown_namespace_call()).await {
                // A gateway that routes by namespace may fail or redirect for every unknown one.
                Err(error) if matches!(error.code(), Code::ServerError | Code::RedirectRefused) => {}
                result => return result,
            }
        }
        Ok(false)
    }
}
