//! A request as a host received it.

use std::net::IpAddr;

use zeroize::Zeroizing;

use crate::caller::{Caller, Context};
use crate::settings::Settings;

/// A request as a host received it, with nothing decoded.
#[derive(Default)]
#[non_exhaustive]
pub struct Request<'a> {
    /// The method, such as `GET`.
    pub method: &'a str,
    /// The path without the query, not decoded.
    pub path: &'a str,
    /// The query without the question mark, not decoded.
    pub query: &'a str,
    /// The headers, with names in lower case. Leave out values that are not ASCII text.
    pub headers: Vec<(&'a str, &'a str)>,
    /// The body. Refuse one that is longer than [`Request::MAX_BODY`] before it is read.
    pub body: Zeroizing<Vec<u8>>,
    /// The IP address of the other end of the connection: the caller, or a proxy.
    pub peer: Option<IpAddr>,
    /// The client certificate of the TLS connection, in DER.
    pub certificate: Option<&'a [u8]>,
    /// The caller, if the host has authenticated it itself. Then the access token is ignored.
    pub caller: Option<Caller>,
}

impl<'a> Request<'a> {
    /// Longest body, in bytes. A value of 1 MiB, the limit of Raft storage, fits with its escapes.
    pub const MAX_BODY: usize = 2 * 1024 * 1024;

    /// A request of this method and path.
    #[must_use]
    pub fn new(method: &'a str, path: &'a str, query: &'a str) -> Self {
        Self { method, path, query, ..Self::default() }
    }

    pub(crate) fn all(&self, name: &str) -> Vec<&'a str> {
        self.headers.iter().filter(|(there, _)| *there == name).map(|(_, value)| *value).collect()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&'a str> {
        self.headers.iter().find(|(there, _)| *there == name).map(|(_, value)| *value)
    }

    /// The headers that link the request to others.
    ///
    /// Workflow, node and system are facts that a PDP decides by, so they count only from a proxy of
    /// `TRUSTED_PROXY_CIDRS`: anybody else could claim them. Correlation and trace say nothing about the caller, and
    /// count from everybody.
    pub(crate) fn context(&self, settings: &Settings) -> Context {
        let text = |name: &str| self.header(name).map(bounded).filter(|text| !text.is_empty());
        let is_trusted = settings.trusts(self.peer);
        // If it is there twice, the proxy has passed on a caller's own header.
        let fact = |name: &str| text(name).filter(|_| is_trusted && self.all(name).len() == 1);
        Context {
            correlation_id: text("x-correlation-id").or_else(|| text("x-request-id")),
            workflow_run_id: fact("x-workflow-run-id"),
            node_id: fact("x-node-id"),
            system_id: fact("x-system-id"),
            // version-traceid-parentid-flags
            trace_id: self.header("traceparent").and_then(|text| text.split('-').nth(1)).map(bounded),
        }
    }
}

/// Keeps at most 128 printable ASCII characters, since the text goes into every log.
fn bounded(text: &str) -> String {
    text.chars().filter(char::is_ascii_graphic).take(128).collect()
}
