//! Any request to OpenBao's API, for [`Client::send`](crate::Client::send).

use std::sync::Arc;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::SecretString;
use zeroize::Zeroizing;

use super::{Bearer, Call, Parser, Replay, RequestSpec, paths, size};
use crate::config::check_token;
use crate::error::{Code, Error, Result};
use crate::http::{Body, Header, Method};
use crate::secret::{MAX_DEPTH, SecretValue, from_json, require_depth, to_body};
use crate::uri::path::ApiPath;

/// Paths that tell the state of a node, whatever the status of the answer is.
const OF_NODE: [&str; 4] = ["sys/health", "sys/init", "sys/leader", "sys/seal-status"];

/// A request to OpenBao's API for [`Client::send`](crate::Client::send).
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::http::ApiRequest;
///
/// let page = ApiRequest::new("LIST", "secret/metadata/app").query("limit", "100").query("after", "billing");
/// let wrapped = ApiRequest::new("GET", "secret/data/app").header("X-Vault-Wrap-TTL", "60s");
/// let login = ApiRequest::new("POST", "auth/userpass/login/mary")
///     .json(&serde_json::json!({"password": "hunter2"}).into())
///     .without_token()
///     .as_received();
/// assert!(!format!("{login:?}").contains("hunter2"));
/// ```
#[derive(Clone, Debug)]
pub struct ApiRequest {
    method: String,
    path: String,
    query: String,
    headers: Vec<(String, SecretString)>,
    body: Option<Result<Body>>,
    bearer: Bearer,
    namespace: Option<String>,
    as_received: bool,
}

impl ApiRequest {
    /// A request with one of `GET`, `HEAD`, `LIST`, `SCAN`, `POST`, `PUT`, `PATCH` and `DELETE`, in any letter case.
    ///
    /// The path is written as in OpenBao's documentation, with the leading `/v1/` or without it.
    #[must_use]
    pub fn new(method: impl Into<String>, path: impl Into<String>) -> Self {
        Self {
            method: method.into(),
            path: path.into(),
            query: String::new(),
            headers: Vec::new(),
            body: None,
            bearer: Bearer::Client,
            namespace: None,
            as_received: false,
        }
    }

    /// Adds a parameter to the query.
    #[must_use]
    pub fn query(mut self, name: &str, value: &str) -> Self {
        self.query.extend(["&"].into_iter().chain(utf8_percent_encode(name, NON_ALPHANUMERIC)));
        self.query.extend(["="].into_iter().chain(utf8_percent_encode(value, NON_ALPHANUMERIC)));
        self
    }

    /// Adds a header. It takes the place of one that baokit would send, and its value is never shown.
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<SecretString>) -> Self {
        let (name, value) = (name.into(), value.into());
        if name.eq_ignore_ascii_case("x-vault-token") {
            return self.token(value);
        }
        self.headers.push((name, value));
        self
    }

    /// Sends a JSON document.
    #[must_use]
    pub fn json(mut self, value: &SecretValue) -> Self {
        self.body = Some(require_depth(value, MAX_DEPTH).and_then(|()| to_body(value)));
        self
    }

    /// Sends these bytes, such as an OCSP request. Say what they are with the header `Content-Type`.
    #[must_use]
    pub fn body(mut self, bytes: Zeroizing<Vec<u8>>) -> Self {
        self.body = Some(Ok(Body::new(bytes)));
        self
    }

    /// Shows this token instead of the client's. It can't be replaced where it has expired.
    #[must_use]
    pub fn token(mut self, token: impl Into<SecretString>) -> Self {
        self.bearer = Bearer::Token(Arc::new(token.into()));
        self
    }

    /// Shows no token, as for a log-in.
    #[must_use]
    pub fn without_token(mut self) -> Self {
        self.bearer = Bearer::None;
        self
    }

    /// Asks this namespace instead of the client's; the root where it is empty.
    #[must_use]
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.namespace = Some(namespace.into());
        self
    }

    /// Wants the server's answer whatever its status, instead of an error for a 403, say. What a retry may mend is
    /// still sent again first.
    #[must_use]
    pub fn as_received(mut self) -> Self {
        self.as_received = true;
        self
    }

    pub(crate) fn is_as_received(&self) -> bool {
        self.as_received
    }

    /// The call, whose answer is read by this parser.
    pub(crate) fn call<T>(&self, parser: Parser<T>) -> Result<Call<T>> {
        Ok(Call { spec: Arc::new(self.spec()?), parser })
    }

    /// The request. A change is never repeated, since nothing is known of its effect.
    fn spec(&self) -> Result<RequestSpec> {
        let (method, query) = match self.method.to_ascii_uppercase().as_str() {
            "GET" => (Method::Get, ""),
            "HEAD" => (Method::Head, ""),
            "LIST" => (Method::Get, "&list=true"),
            "SCAN" => (Method::Get, "&scan=true"),
            "POST" => (Method::Post, ""),
            "PUT" => (Method::Put, ""),
            "PATCH" => (Method::Patch, ""),
            "DELETE" => (Method::Delete, ""),
            _ => {
                let reason = "use GET, HEAD, LIST, SCAN, POST, PUT, PATCH or DELETE";
                return Err(Error::new(Code::NotSupported).about("method").because(reason));
            }
        };
        let path = self.path.strip_prefix("/v1/").unwrap_or(&self.path);
        // A folder may be written with its slash; the server adds it to the path of a list.
        let path = if query.is_empty() { path } else { path.strip_suffix('/').unwrap_or(path) };
        let path = ApiPath::parse(path)?;
        let query = [query, &self.query].concat();
        let target = ["/v1/", path.wire(), &query.replacen('&', "?", 1)].concat();

        let has_flag = |name: &str| query.split('&').any(|pair| pair.split_once('=') == Some((name, "true")));
        let is_scan = has_flag("scan");
        let creates_credential = !is_scan && !has_flag("list") && paths::creates_credential(path.wire());
        let replay = if method.is_read() && !creates_credential { Replay::Harmless } else { Replay::Unsafe };
        let mut spec = RequestSpec::new(method, target, replay);
        if let Some(body) = self.body.clone() {
            let body = body?;
            spec.carry(body.clone())?;
            if size::may_be_unreadable(body.as_ref().len())
                && let Ok(document) = from_json(body.as_ref())
            {
                size::require_readable(document.expose(), spec.path())?;
            }
        }
        if let Bearer::Token(token) = &self.bearer {
            check_token("the token", token)?;
        }
        let mut headers = Vec::with_capacity(self.headers.len() + 1);
        for (name, value) in &self.headers {
            headers.push(Header::custom(name, value.clone())?);
        }
        if let Some(namespace) = self.namespace.as_deref().filter(|namespace| !namespace.is_empty()) {
            headers.push(Header::custom("x-vault-namespace", namespace.into())?);
        }
        let is_of_node = method.is_read() && OF_NODE.contains(&path.wire());
        // The time to live is in the header.
        spec.wrap_ttl = headers.iter().any(|header| header.name() == "x-vault-wrap-ttl").then_some(0);
        spec.headers = headers;
        spec.bearer = self.bearer.clone();
        spec.namespaced = self.namespace.is_none() && !is_of_node;
        spec.about_node = is_of_node;
        spec.takes_long = is_scan || creates_credential || paths::issues_certificate(path.wire());
        Ok(spec)
    }
}
