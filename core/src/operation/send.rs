//! Sends an operation's calls through the [request loop](crate::request_loop).
//!
//! [`read`] routes a read to the leader, [`strong`] rules out a deposed leader, and [`raw`] sends the application's own
//! requests.

mod raw;
mod read;
pub(super) mod strong;

use std::sync::Arc;

use super::kv::secrets_api::not_offered;
use super::{CacheInvalidation, Client, Operation};
use crate::call::{self, Call, RequestSpec, ServerResponse};
use crate::drive::drive;
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::request_loop::{CallRun, CallSummary};
use crate::route::{Route, Routing};

/// A response, and the details of the call that got it.
pub(super) type CallResponse = (ServerResponse, CallSummary);

impl<H: Host> Client<H> {
    /// Rejects a request for OpenBao if the client's address and token are those of a Secrets API.
    pub(super) fn check_backend(&self, spec: &RequestSpec) -> Result<()> {
        if self.settings.is_via_secrets_api() && !spec.is_for_secrets_api() {
            return Err(not_offered(spec.path()));
        }
        Ok(())
    }
}

impl<H: Host> Operation<'_, H> {
    pub(super) async fn run<T>(&self, call: Call<T>) -> Result<T> {
        let (response, run) = self.fetch(&call.spec).await?;
        call.parse(response).map_err(|error| self.with_node(&run, error))
    }

    /// Sends a request without checking last seen versions. A write clears the cache, unless it is a token operation. A
    /// stale read is repeated at the leader.
    pub(super) async fn fetch(&self, spec: &Arc<RequestSpec>) -> Result<CallResponse> {
        // Arbitrary writes, such as disabling a mount, can affect any secret. Token operations can't.
        let may_change_secrets = !spec.method.is_read() && !spec.path().starts_with("auth/token/");
        let _invalidation = may_change_secrets.then(|| CacheInvalidation { shared: &self.client.shared, key: None });
        let may_route_to_leader = self.node.is_none() && !spec.is_about_node() && !spec.is_for_secrets_api();
        let result = if may_route_to_leader && spec.is_read() {
            self.send_read(spec, Route::Read, None).await
        } else {
            // A standby would check a change of a secret against its own stale data, so that goes to the leader. Other
            // requests may be for an engine that standbys serve, such as transit.
            let is_secret_change =
                may_route_to_leader && !spec.method.is_read() && call::secret_path(&spec.target).is_some();
            let route = if is_secret_change { Route::Leader } else { Route::Any };
            self.send_request(spec.clone(), Routing::new(route)).await
        };
        let result = self.or_read_strong(spec, result).await;
        if !spec.method.is_read() && spec.path().starts_with("sys/") {
            // Mounts may have changed, so look them up again.
            self.session(|session| session.mounts.clear());
        }
        result
    }

    /// Falls back to a strong read if `result` shows that every node was behind the client's index. Either the nodes
    /// lag, or a disaster recovery has lowered the index. Only the leader can tell which.
    async fn or_read_strong(&self, spec: &Arc<RequestSpec>, result: Result<CallResponse>) -> Result<CallResponse> {
        let may_reach_leader = self.node.is_none() && spec.is_read() && !spec.is_for_secrets_api();
        match result {
            Err(error) if error.code() == Code::StaleRead && may_reach_leader => {
                // Boxed so that this rare path doesn't enlarge the future of every call.
                Box::pin(self.read_strong(spec)).await
            }
            result => result,
        }
    }

    /// Sends a read as the setting `consistency` requires, and doesn't parse its response.
    pub(super) async fn read_response(&self, spec: &Arc<RequestSpec>) -> Result<CallResponse> {
        self.or_read_strong(spec, self.send_read(spec, Route::Read, None).await).await
    }

    /// Sends a call along `route`, and parses its response. A change of a secret needs [`Route::Leader`]: a standby
    /// would check it against its own data first, and could reject or ignore it.
    pub(super) async fn send<T>(&self, call: &Call<T>, route: Route) -> Result<(T, CallSummary)> {
        let result = self.send_request(call.spec.clone(), Routing::new(route)).await;
        let (response, run) = self.or_read_strong(&call.spec, result).await?;
        self.name_node_on_error(call.parse(response), run)
    }

    /// Runs the request loop for one request, and returns the unparsed response.
    pub(super) async fn send_request(&self, spec: Arc<RequestSpec>, routing: Routing) -> Result<CallResponse> {
        self.acquire_slot().await?;
        let Client { host, shared, .. } = self.client;
        self.client.check_backend(&spec)?;
        let mut run = CallRun::new(spec, self.node, self.deadline, shared.next_seed(host));
        run.request.routing = routing;
        run.request.attempt_limit = self.attempt_limit;
        let response = drive(host, shared, &mut run).await?;
        Ok((response, run.summary()))
    }

    /// Like [`Self::send`] to the leader, for a change that can't be repeated. If `is_checkable`, reserves time for a
    /// read that checks whether the change was applied.
    pub(super) async fn send_once<T>(&self, call: &Call<T>, is_checkable: bool) -> Result<(T, CallSummary)> {
        let checked = if is_checkable { Some(self.reserve_time_for_check().await?) } else { None };
        checked.as_ref().unwrap_or(self).send(call, Route::Leader).await
    }

    /// Adds the node and the number of attempts to an error detected after the call.
    pub(super) fn with_node(&self, run: &CallSummary, error: Error) -> Error {
        self.session(|session| {
            let error = if run.generation.is_some() { session.tokens.explain(error) } else { error };
            session.nodes.annotate_error(error, run.node, run.attempts)
        })
    }

    /// Pairs a parsed response with its call summary, or adds the node to the error.
    pub(super) fn name_node_on_error<T>(&self, result: Result<T>, run: CallSummary) -> Result<(T, CallSummary)> {
        match result {
            Ok(value) => Ok((value, run)),
            Err(error) => Err(self.with_node(&run, error)),
        }
    }
}
