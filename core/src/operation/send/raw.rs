//! Requests to endpoints that baokit doesn't model: as JSON in [`Client::request`], or as HTTP in [`Client::send`].

use crate::call::{Bearer, Call, RequestSpec, ServerResponse, is_node_local};
use crate::error::{Code, RawResponse, Result};
use crate::host::Host;
use crate::http::{ApiRequest, Method, Response};
use crate::observe::count_as_failed;
use crate::operation::Client;
use crate::operation::sys::{Sys, verify_download};
use crate::secret::SecretValue;

/// The node that must receive a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Destination {
    Any,
    /// The first configured node: the endpoint reads or changes the node that receives the request.
    First,
    /// Like `First`, for an endpoint that needs no token and works while the node is sealed.
    FirstWithoutLogin,
    /// The leader: standbys don't forward snapshots.
    Leader,
}

impl Destination {
    fn for_path(path: &str) -> Self {
        let Some(endpoint) = path.strip_prefix("sys/") else { return Self::Any };
        match endpoint {
            "health" | "init" | "leader" | "seal-status" | "unseal" => Self::FirstWithoutLogin,
            "storage/raft/bootstrap" | "storage/raft/join" => Self::FirstWithoutLogin,
            "storage/raft/snapshot" | "storage/raft/snapshot-force" => Self::Leader,
            // These fail over, so that monitoring continues while the first node is down.
            "config/state/sanitized" | "metrics" => Self::Any,
            _ if is_node_local(path) => Self::First,
            _ => Self::Any,
        }
    }
}

impl<H: Host> Client<H> {
    /// Sends any request to OpenBao's API, such as `request("GET", "sys/mounts", None)`, with the same failover,
    /// retries and redaction as every other operation. `LIST` and `SCAN` are methods here, as in OpenBao.
    ///
    /// Returns the whole JSON document, a string for a text response such as PEM, or null for an empty one. For a
    /// deleted version, it returns the document, with `data` set to null. Only reads are retried after an attempt that
    /// may have been executed. Use [`Client::send`] for the status, the headers and more request options.
    ///
    /// A request that creates a credential or a certificate, such as `GET database/creds/app` or `POST pki/issue/web`,
    /// is sent once and may take until the deadline. If its response is lost, the error is
    /// [`Indeterminate`](crate::Code::Indeterminate). The repository's `docs/limits/consistency.md` lists these paths.
    ///
    /// Requests about one node, such as `sys/health`, `sys/init`, `sys/unseal`, `sys/seal` and `sys/storage/raft/join`,
    /// go to the first configured node and don't fail over. Snapshots and restores go to the leader.
    ///
    /// Since OpenBao 2.7, reads see this client's earlier writes. Older servers don't report their index, so a standby
    /// may return the previous state for about 0.1 s after a change. The operations on secrets guard against that.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let mounts = client.request("GET", "sys/mounts", None).await?;
    /// assert_eq!(mounts.expose()["data"]["secret/"]["type"], "kv");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::IllegalSegment`] if a server or proxy could interpret the path differently;
    /// [`Code::NotFound`], [`Code::PermissionDenied`] or
    /// [`Code::RequestRejected`], depending on OpenBao's response.
    pub async fn request(&self, method: &str, path: &str, body: Option<&SecretValue>) -> Result<SecretValue> {
        let work = async {
            let mut request = ApiRequest::new(method, path);
            if let Some(body) = body {
                request = request.json(body);
            }
            self.dispatch(request.call(ServerResponse::value)?).await
        };
        self.span("request", "").run(work).await
    }

    /// Sends a request to OpenBao's API and returns status, headers and body, with the same failover, retries,
    /// deadline and redaction as every other operation.
    ///
    /// An error status becomes an error, unless [`ApiRequest::as_received`] is set. Only reads are retried after an
    /// attempt that may have been executed.
    ///
    /// # Errors
    /// Those of [`Client::request`], and [`Code::InvalidValue`] for a header that can't be
    /// sent.
    pub async fn send(&self, request: &ApiRequest) -> Result<Response> {
        let work = async {
            let is_checked = !request.is_as_received();
            let parse = if is_checked {
                ServerResponse::checked_raw_response
            } else {
                |_: &RequestSpec, reply: ServerResponse| {
                    if reply.response.status() == 403 {
                        count_as_failed(Code::PermissionDenied);
                    }
                    Ok(reply.response)
                }
            };
            let call = request.call(parse)?;
            let path = call.spec.path().to_owned();
            let is_snapshot =
                call.spec.method == Method::Get && call.spec.wrap_ttl.is_none() && path == "sys/storage/raft/snapshot";
            match self.dispatch(call).await {
                Ok(response) if is_snapshot && response.status() == 200 => {
                    verify_download(response.body()).map(|()| response)
                }
                // With `as_received`, the caller wants error responses too, so return the last one after the retries
                // have run out. An error about another path comes from the login, and stays an error.
                Err(error) if !is_checked && error.subject() == Some(path.as_str()) => {
                    count_as_failed(error.code());
                    error.into_response().map(RawResponse::into_http)
                }
                reply => reply,
            }
        };
        self.span("send", "").run(work).await
    }

    /// Sends `call` to the node that its path requires.
    async fn dispatch<T>(&self, mut call: Call<T>) -> Result<T> {
        let destination = Destination::for_path(call.spec.path());
        let is_read = call.spec.method.is_read();
        // Skip the login: these endpoints need no token, and must work on a sealed node, which would reject a login.
        if destination == Destination::FirstWithoutLogin
            && matches!(call.spec.bearer, Bearer::Client)
            && self.shared.with(|session| session.tokens.logs_in())
        {
            call = call.unauthenticated();
        }
        // Snapshots and `sys/init` can outlast an attempt's time limit, so let them run until the deadline. Cancelling
        // `sys/init` would lose the only copy of the keys.
        if destination == Destination::Leader || (call.spec.path() == "sys/init" && !is_read) {
            call = call.expensive();
        }
        self.select_node(destination, is_read).await?.run(call).await
    }

    /// Returns a handle that sends requests to `destination`.
    async fn select_node(&self, destination: Destination, is_read: bool) -> Result<Sys<'_, H>> {
        let any = self.sys();
        match (destination, self.settings.nodes()) {
            (Destination::First | Destination::FirstWithoutLogin, [first, ..]) => any.at(first.as_str()),
            // If the leader can't be reached, fall back to a standby's snapshot.
            (Destination::Leader, [_, _, ..]) if is_read => Ok(any.at_leader().await.unwrap_or(any)),
            (Destination::Leader, [_, _, ..]) => any.at_leader().await,
            _ => Ok(any),
        }
    }
}
