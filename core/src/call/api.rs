//! Raw requests to OpenBao's API, for [`Client::send`](crate::Client::send).

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::SecretString;
use zeroize::Zeroizing;

use super::{Bearer, Call, Parser, RequestSpec, RetrySafety, paths, size};
use crate::error::{Code, Error, Result};
use crate::http::{Body, Header, Method};
use crate::login::check_token;
use crate::secret::{MAX_DEPTH, SecretValue, check_depth, from_json, to_body};
use crate::uri::path::ApiPath;

/// Endpoints that report a node's state. Their response is a valid result even if it has an error status.
const NODE_STATUS_PATHS: [&str; 4] = ["sys/health", "sys/init", "sys/leader", "sys/seal-status"];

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
    path: RawPath,
    query: String,
    headers: Vec<(String, SecretString)>,
    body: Option<Result<Body>>,
    bearer: Bearer,
    namespace: Option<String>,
    as_received: bool,
}

/// A path as the caller wrote it, which may contain a token.
#[derive(Clone)]
struct RawPath(String);

impl fmt::Debug for RawPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        paths::redact_path(&self.0).fmt(f)
    }
}

impl ApiRequest {
    /// Creates a request. `method` is `GET`, `HEAD`, `LIST`, `SCAN`, `POST`, `PUT`, `PATCH` or `DELETE`, in any case.
    ///
    /// Write `path` as in OpenBao's documentation. A leading `/v1/` or `/` is optional.
    #[must_use]
    pub fn new(method: impl Into<String>, path: impl Into<String>) -> Self {
        Self {
            method: method.into(),
            path: RawPath(path.into()),
            query: String::new(),
            headers: Vec::new(),
            body: None,
            bearer: Bearer::Client,
            namespace: None,
            as_received: false,
        }
    }

    /// Adds a query parameter.
    #[must_use]
    pub fn query(mut self, name: &str, value: &str) -> Self {
        self.query.extend(["&"].into_iter().chain(utf8_percent_encode(name, NON_ALPHANUMERIC)));
        self.query.extend(["="].into_iter().chain(utf8_percent_encode(value, NON_ALPHANUMERIC)));
        self
    }

    /// Adds a header, overriding baokit's header of the same name. Its value is always redacted.
    #[must_use]
    pub fn header(mut self, name: impl Into<String>, value: impl Into<SecretString>) -> Self {
        let name = name.into();
        let value = value.into();
        if name.eq_ignore_ascii_case("x-vault-token") {
            return self.token(value);
        }
        self.headers.push((name, value));
        self
    }

    /// Sets a JSON body.
    #[must_use]
    pub fn json(mut self, value: &SecretValue) -> Self {
        self.body = Some(check_depth(value, MAX_DEPTH).and_then(|()| to_body(value.expose())));
        self
    }

    /// Sets a raw body, such as an OCSP request. Also set the `Content-Type` header.
    #[must_use]
    pub fn body(mut self, bytes: Zeroizing<Vec<u8>>) -> Self {
        self.body = Some(Ok(Body::new(bytes)));
        self
    }

    /// Uses `token` instead of the client's token. If the server rejects it, the client doesn't log in and retry.
    #[must_use]
    pub fn token(mut self, token: impl Into<SecretString>) -> Self {
        self.bearer = Bearer::Token(Arc::new(token.into()));
        self
    }

    /// Sends no token, as for a login.
    #[must_use]
    pub fn without_token(mut self) -> Self {
        self.bearer = Bearer::None;
        self
    }

    /// Uses `namespace` instead of the client's. An empty string selects the root namespace.
    #[must_use]
    pub fn namespace(mut self, namespace: impl Into<String>) -> Self {
        self.namespace = Some(namespace.into());
        self
    }

    /// Returns the server's response regardless of its status, instead of an error for a 403, for example. Transient
    /// failures are still retried first.
    #[must_use]
    pub fn as_received(mut self) -> Self {
        self.as_received = true;
        self
    }

    pub(crate) fn is_as_received(&self) -> bool {
        self.as_received
    }

    /// Builds a call whose response is parsed by `parser`.
    pub(crate) fn call<T>(&self, parser: Parser<T>) -> Result<Call<T>> {
        Ok(Call { spec: Arc::new(self.spec()?), parser })
    }

    /// Builds the request. Writes are marked unsafe to retry, because baokit can't tell whether they are idempotent.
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
        let RawPath(path) = &self.path;
        let path = path.strip_prefix("/v1/").or_else(|| path.strip_prefix('/')).unwrap_or(path);
        // A trailing slash is optional for lists, because the server adds it.
        let path = if query.is_empty() { path } else { path.strip_suffix('/').unwrap_or(path) };
        // The parser's error quotes the invalid segment, which may be a token with a line break.
        let may_have_token = path.contains("auth/token/");
        let path = ApiPath::parse(path).map_err(|error| if may_have_token { error.about("path") } else { error })?;
        let query = [query, &self.query].concat();
        let target = ["/v1/", path.wire(), &query.replacen('&', "?", 1)].concat();

        let has_flag = |name: &str| query.split('&').any(|pair| pair.split_once('=') == Some((name, "true")));
        let is_scan = has_flag("scan");
        let creates_credential = !is_scan && !has_flag("list") && paths::creates_credential(path.wire());
        let replay = if method.is_read() && !creates_credential { RetrySafety::Harmless } else { RetrySafety::Unsafe };
        let mut spec = RequestSpec::new(method, target, replay);
        if let Cow::Owned(redacted) = paths::redact_path(path.wire()) {
            spec.redacted_path = Some(redacted.into());
        }
        if let Some(body) = self.body.clone() {
            let body = body?;
            spec.set_body(body.clone())?;
            if size::may_exceed_response_limit(body.as_ref().len())
                && let Ok(document) = from_json(body.as_ref())
            {
                size::check_response_size(document.expose(), spec.path())?;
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
        let is_status_path = method.is_read() && NODE_STATUS_PATHS.contains(&path.wire());
        // 0 only marks the request as wrapped: the caller's header supplies the actual TTL.
        spec.wrap_ttl = headers.iter().any(|header| header.name() == "x-vault-wrap-ttl").then_some(0);
        spec.headers = headers;
        spec.bearer = self.bearer.clone();
        spec.namespaced = self.namespace.is_none() && !is_status_path;
        spec.is_node_status = is_status_path;
        spec.is_expensive = is_scan || creates_credential || paths::issues_certificate(path.wire());
        Ok(spec)
    }
}
