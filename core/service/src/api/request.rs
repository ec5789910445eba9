//! The HTTP request type.

use std::net::IpAddr;
use std::time::Duration;

use baokit_core::observe::TraceParent;
use zeroize::Zeroizing;

use crate::bearer::certificate;
use crate::caller::{Caller, Context, SenderKey};
use crate::enforcer::VerifiedCaller;
use crate::error::Result;
use crate::settings::Settings;

/// An HTTP request as the host received it, without any decoding.
#[derive(Default)]
#[non_exhaustive]
pub struct Request<'a> {
    /// The method, such as `GET`.
    pub method: &'a str,
    /// The path without the query, not decoded.
    pub path: &'a str,
    /// The query without the question mark, not decoded.
    pub query: &'a str,
    /// The headers, with lower-case names. Omit values that aren't ASCII.
    pub headers: Vec<(&'a str, &'a str)>,
    /// The body. Hosts should reject one that exceeds [`Request::MAX_BODY`] before reading it.
    pub body: Zeroizing<Vec<u8>>,
    /// The remote IP address, which may be a proxy's.
    pub peer: Option<IpAddr>,
    /// The client certificate of the TLS connection, in DER.
    pub certificate: Option<&'a [u8]>,
    /// The caller, if the host has already authenticated it. If set, the access token is ignored.
    pub caller: Option<Caller>,
    /// The result of [`SecretsApi::authenticate`](super::SecretsApi::authenticate) for this request and this API.
    #[doc(hidden)]
    pub verified: Option<VerifiedCaller>,
    /// Whether the headers were split at `, `, which may also have been part of a value.
    has_split_headers: bool,
}

impl<'a> Request<'a> {
    /// The maximum body size, in bytes. It fits an escaped 1 MiB value, which is the limit of Raft storage.
    pub const MAX_BODY: usize = 2 * 1024 * 1024;
    /// The memory that all large bodies may use together, in bytes. Bodies arrive before authentication, so hosts
    /// should count what they have received, and reject the excess with [`Overloaded`](crate::Code::Overloaded).
    pub const MAX_BODY_MEMORY: usize = 32 * 1024 * 1024;
    /// The size up to which a body is exempt from [`MAX_BODY_MEMORY`](Self::MAX_BODY_MEMORY), so that stalled uploads
    /// can't block small requests.
    pub const SMALL_BODY: usize = 16 * 1024;
    /// How long a body may take to arrive.
    pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);

    /// Creates a request without headers or a body.
    #[must_use]
    pub fn new(method: &'a str, path: &'a str, query: &'a str) -> Self {
        Self { method, path, query, ..Self::default() }
    }

    /// Sets the headers of a runtime that joins repeated ones with `, `, as `fetch` does. They are split again, because
    /// the API must see that a credential was sent twice. Values that aren't ASCII are omitted.
    pub fn set_joined_headers(&mut self, headers: impl IntoIterator<Item = (&'a str, &'a str)>) {
        let ascii = headers.into_iter().filter(|(_, values)| values.is_ascii());
        self.headers = ascii.flat_map(|(name, values)| values.split(", ").map(move |value| (name, value))).collect();
        self.has_split_headers = true;
    }

    /// Returns the thumbprint of the client certificate, or `None` if the request has no certificate.
    pub(crate) fn certificate_thumbprint(&self, settings: &Settings) -> Result<Option<SenderKey>> {
        let values = settings.certificate_header.as_deref().map(|name| self.all(name)).unwrap_or_default();
        if self.has_split_headers && values.len() > 1 {
            let whole = values.join(", ");
            if certificate::is_single_value(&whole) {
                return certificate::of_request(settings, self.certificate, self.peer, &[&whole]);
            }
        }
        certificate::of_request(settings, self.certificate, self.peer, &values)
    }

    pub(crate) fn all(&self, name: &str) -> Vec<&'a str> {
        self.headers.iter().filter(|(candidate, _)| *candidate == name).map(|(_, value)| *value).collect()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&'a str> {
        self.headers.iter().find(|(candidate, _)| *candidate == name).map(|(_, value)| *value)
    }

    /// Extracts the correlation headers.
    ///
    /// The workflow, node and system IDs affect PDP decisions and could be spoofed, so they are accepted only from
    /// `TRUSTED_PROXY_CIDRS`. The correlation and trace IDs don't identify the caller, so they are always accepted.
    pub(crate) fn context(&self, settings: &Settings) -> Context {
        let text = |name: &str| self.header(name).map(bounded).filter(|text| !text.is_empty());
        let is_trusted = settings.trusts(self.peer);
        // Ignore a repeated header: it means that the proxy also forwarded the caller's own value.
        let fact = |name: &str| text(name).filter(|_| is_trusted && self.all(name).len() == 1);
        let trace_parent = self.trace_parent();
        Context {
            correlation_id: text("x-correlation-id").or_else(|| text("x-request-id")),
            workflow_run_id: fact("x-workflow-run-id"),
            node_id: fact("x-node-id"),
            system_id: fact("x-system-id"),
            trace_id: trace_parent.as_ref().map(|parent| parent.trace_id().to_owned()),
            trace_parent,
        }
    }

    /// Takes the caller that the host has authenticated. It joins the request's trace, unless it has a different one.
    pub(crate) fn take_caller(&mut self) -> Option<Caller> {
        let mut caller = self.caller.take()?;
        let Context { trace_id, trace_parent, .. } = &mut caller.context;
        let is_same_trace = |parent: &TraceParent| trace_id.as_deref().is_none_or(|id| id == parent.trace_id());
        *trace_parent = trace_parent.or_else(|| self.trace_parent().filter(is_same_trace));
        Some(caller)
    }

    /// Returns the `traceparent` header, unless it is invalid or repeated.
    fn trace_parent(&self) -> Option<TraceParent> {
        TraceParent::parse(self.header("traceparent")?).filter(|_| self.all("traceparent").len() == 1)
    }
}

/// Keeps at most 128 printable ASCII characters, since the value ends up in logs.
fn bounded(text: &str) -> String {
    text.chars().filter(char::is_ascii_graphic).take(128).collect()
}
