//! Bulk requests. Each operation is checked separately and has its own result.

use std::time::Duration;

use baokit_core::Host;
use serde_json::{Value, json};

use super::SecretsApi;
use super::response::Response;
use crate::enforcer::Who;
use crate::error::Result;
use crate::operation::{Operation, Outcome};
use crate::policy::Store;
use crate::providers::Changed;

/// The messages for a skipped operation, without and with `continueOnError`.
const AFTER_FAILURE: &str = "an earlier operation failed; set continueOnError to continue after failures";
const AFTER_FAILURES: &str = "earlier operations failed and used up the operation timeout";

impl<H: Host, S: Store> SecretsApi<H, S> {
    /// Executes the operations in order, stopping at the first failure, with the status 424. With `continue_on_error`,
    /// it stops only once the failures add up to one operation timeout, since each remaining operation could take that
    /// long too.
    pub(super) async fn bulk(
        &self,
        who: &mut Who<'_>,
        operations: Vec<(String, String, Operation)>,
        continue_on_error: bool,
    ) -> Result<Response> {
        let mut results = Vec::with_capacity(operations.len());
        let (mut stopped, mut failure, mut lost) = (false, None, Duration::ZERO);
        let now = || self.enforcer.now();
        for (name, uri, operation) in operations {
            if !results.is_empty() {
                // If the first URI was invalid, the caller hasn't been authenticated yet and must not see any results.
                self.enforcer.authenticate(who, operation.purpose()).await?;
            }
            if stopped {
                let message = if continue_on_error { AFTER_FAILURES } else { AFTER_FAILURE };
                results
                    .push(json!({"op": name, "uri": uri, "status": 424, "code": "NOT_ATTEMPTED", "message": message}));
                continue;
            }
            let started = now();
            let (uri, result) = self.run_item(who, uri, operation).await;
            // If the caller itself was rejected, nothing has run and every other operation would fail too.
            if let Some(error) = who.refusal() {
                return Err(error.clone());
            }
            if result.is_err() {
                lost = lost.saturating_add(now().saturating_sub(started));
                stopped = !continue_on_error || lost >= self.enforcer.deadline();
            }
            failure = failure.or(result.as_ref().err().cloned());
            results.push(result_of(&name, &uri, &result));
        }
        let status = if failure.is_some() && !continue_on_error { 424 } else { 200 };
        let mut response = Response::json(status, &json!({"results": results}));
        // The host only logs the first failure; the audit log has them all.
        response.failure = failure;
        Ok(response)
    }

    async fn run_item(&self, who: &mut Who<'_>, uri: String, operation: Operation) -> (String, Result<Outcome>) {
        match self.enforcer.admit_with(who, &uri, &operation, None, None).await {
            Ok(resource) => {
                let canonical = resource.as_str().to_owned();
                (canonical, self.enforcer.run(who, resource, operation).await)
            }
            Err(error) => (uri, Err(error)),
        }
    }
}

fn result_of(name: &str, uri: &str, result: &Result<Outcome>) -> Value {
    match result {
        Ok(Outcome::Changed(Changed { old_version, new_version, created })) => json!({
            "op": name, "uri": uri, "status": 200, "old_version": old_version, "new_version": new_version,
            "created": created,
        }),
        Ok(outcome) => {
            let is_changed = !matches!(outcome, Outcome::Unchanged);
            json!({"op": name, "uri": uri, "status": 200, "changed": is_changed})
        }
        Err(error) => {
            let code = error.code();
            json!({"op": name, "uri": uri, "status": code.status(), "code": code.as_str(), "message": error.public_message()})
        }
    }
}
