//! The native host: HTTP via reqwest, clocks and randomness. All protocol decisions are made by the core.

#[cfg(feature = "aws")]
mod aws;
mod clients;
mod connect;
pub(crate) mod dns;
mod failure;
mod identity;
mod request_log;

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use baokit_core::config::{DpopKey, Origin};
use baokit_core::http::{Failure, FailureKind, MAX_ANSWER_BYTES, Request, Response, Transfer};
use baokit_core::identity::IdentityRequest;
use baokit_core::observe::{Attempt, Outcome};
use baokit_core::{Code, Error, Host, Notice, Now, Result, Settings};
use baokit_os::{may_need_proxy, read_credential};
use bytes::Bytes;
use reqwest::Url;
use reqwest::header::{CONNECTION, HOST, HeaderMap, HeaderName, HeaderValue};
use secrecy::SecretString;
use tokio::runtime::Handle;
use zeroize::Zeroizing;

use self::clients::HttpClients;
pub(crate) use self::failure::innermost;
use self::failure::{failure, is_thread_limit};
use self::request_log::RequestLog;
use crate::body::BodyBuffer;
use crate::boxed::BoxFuture;
use crate::logging;
use crate::tls::Reloading;
use crate::transfer::{Upload, download, run_blocking};

/// The I/O layer of a client: reqwest, tokio's timer, and the system's clocks and randomness. Applications don't
/// construct it; it is public because it appears in [`Sys`](crate::Sys).
#[derive(Clone)]
pub struct NativeHost {
    /// The connection pools, until the client is closed. Each request in flight holds its own reference.
    clients: Arc<RwLock<Option<Arc<Reloading<HttpClients>>>>>,
    /// The parsed URL of each configured node.
    urls: Arc<[(Origin, Url)]>,
    dpop_key: Option<DpopKey>,
    /// Whether `send` logs each request. A client's request loop calls `log_attempt` instead.
    logs_sends: bool,
    /// Replaces the process's AWS credentials.
    #[cfg(feature = "aws")]
    aws_keys: Option<Arc<baokit_core::identity::AwsCredentials>>,
}

impl NativeHost {
    /// Creates a host with the connection settings. It is public for the Kotlin and Swift binding.
    #[doc(hidden)]
    pub fn new(settings: &Settings) -> Result<Self> {
        let parse = |node: &Origin| match Url::parse(node.base()) {
            Ok(url) => Ok((node.clone(), url)),
            Err(_) => {
                Err(Error::new(Code::InvalidSetting).about(format!("URL {node}")).because("its host name is invalid"))
            }
        };
        let urls = settings.nodes().iter().map(parse).collect::<Result<_>>()?;
        let clients = Arc::new(RwLock::new(Some(Arc::new(HttpClients::of(settings)?))));
        Ok(Self {
            clients,
            urls,
            dpop_key: settings.dpop_key().cloned(),
            logs_sends: false,
            #[cfg(feature = "aws")]
            aws_keys: None,
        })
    }

    #[cfg(feature = "aws")]
    pub(crate) fn with_aws_keys(self, aws_keys: Option<Arc<baokit_core::identity::AwsCredentials>>) -> Self {
        Self { aws_keys, ..self }
    }

    /// Closes the connections as soon as no request is in flight. Later requests fail.
    #[doc(hidden)]
    pub fn disconnect(&self) {
        let clients = self.clients.write().unwrap_or_else(PoisonError::into_inner).take();
        // Dropped after the lock is released: the HTTP libraries may log, and the application's logger may block.
        drop(clients);
    }

    /// Returns `true` if the host has clones. Every handle and task of a client holds one, or the client itself.
    pub(crate) fn is_shared(&self) -> bool {
        Arc::strong_count(&self.clients) > 1
    }

    fn clients(&self) -> Result<Arc<HttpClients>, Failure> {
        let clients = self.clients.read().unwrap_or_else(PoisonError::into_inner).clone();
        // After a failure that could be retried, core reports `ClientClosed`. A final one would be reported as a bug.
        Ok(clients.ok_or_else(|| Failure::new(FailureKind::Connect, "the client is closed"))?.current())
    }

    /// Logs each request in [`Host::send`], for requests that no client sends.
    #[cfg(feature = "service")]
    pub(crate) fn logging_sends(self) -> Self {
        Self { logs_sends: true, ..self }
    }

    /// [`Host::send_identity`], which needs no settings. It is public for the Kotlin and Swift binding.
    #[doc(hidden)]
    pub async fn send_identity_request(request: IdentityRequest) -> Result<Response, Failure> {
        erased(identity::get(&request)).await
    }

    /// [`Host::aws_credentials`], which needs no settings. It is public for the Kotlin and Swift binding.
    #[cfg(feature = "aws")]
    #[doc(hidden)]
    pub async fn find_aws_credentials(
        metadata_url: Option<&str>,
    ) -> Result<baokit_core::identity::AwsCredentials, Failure> {
        erased(aws::credentials(metadata_url)).await
    }

    /// Returns the request's URL. Fails if URL syntax would change its path, which would address a different secret.
    fn url(&self, request: &Request) -> Result<Url, Failure> {
        let (node, target) = (request.node(), request.target());
        let mut url = match self.urls.iter().find(|(known, _)| known == node) {
            Some((_, url)) => url.clone(),
            None => Url::parse(node.base()).map_err(|_| unsendable("the address isn't a URL"))?,
        };
        let (path, query) = target.split_once('?').map_or((target, None), |(path, query)| (path, Some(query)));
        let path = [node.prefix(), path].concat();
        url.set_path(&path);
        url.set_query(query);
        if (url.path(), url.query()) != (&path, query) {
            return Err(unsendable("the URL parser would change the path"));
        }
        Ok(url)
    }

    /// Sends the request once. Streams a successful download into its sink, and buffers any other response body.
    async fn send_once(&self, request: &Request) -> Result<Response, Failure> {
        require_runtime()?;
        let clients = self.clients()?;
        let (client, server_name) =
            clients.for_request(request).map_err(|error| Failure::new(FailureKind::BeforeSend, error.to_string()))?;
        let mut outgoing = to_reqwest(request, self.url(request)?, server_name)?;
        if let Some(Transfer::Upload(source)) = request.transfer() {
            *outgoing.body_mut() = Some(reqwest::Body::wrap(Upload::new(source).await?));
        }
        let response = connect::TIMEOUT.scope(request.connect_timeout(), client.execute(outgoing)).await;
        let response = response.map_err(|error| on_failure(&clients, request, &error))?;
        clients.record_response(request.node(), &response);
        let mut reply = Response::new(response.status().as_u16(), Zeroizing::new(Vec::new()));
        for (name, value) in response.headers() {
            reply = reply.header(name.as_str(), value.as_bytes());
        }
        match request.transfer() {
            Some(Transfer::Download(sink)) if response.status().is_success() => {
                download(response, sink).await?;
                Ok(reply)
            }
            _ => Ok(reply.with_body(read_body(response, MAX_ANSWER_BYTES).await?)),
        }
    }
}

impl Host for NativeHost {
    fn now(&self) -> Now {
        baokit_os::now()
    }

    fn random(&self, buffer: &mut [u8]) {
        // Only used for jitter. Values that must be unpredictable come from `try_random`.
        if self.try_random(buffer).is_err() {
            tracing::error!("the system's random source failed");
        }
    }

    fn try_random(&self, buffer: &mut [u8]) -> Result<(), Failure> {
        baokit_os::random(buffer)
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let log = self.logs_sends.then(|| RequestLog::start(&request));
        let result = erased(self.send_once(&request)).await;
        if let Some(log) = log {
            log.end(&result);
        }
        result
    }

    fn log_attempt(&self, attempt: &Attempt, outcome: &Outcome<'_>) {
        logging::attempt(attempt, outcome);
    }

    async fn load(&self, path: &str) -> Result<SecretString, Failure> {
        if require_runtime().is_err() {
            // Without a runtime there are no tasks to block, so read the file directly. The request then fails with
            // `NoRuntime`.
            return read_credential(path);
        }
        let path = path.to_owned();
        // Avoid `tokio::fs`, whose internal buffers aren't zeroized.
        erased(run_blocking(move || read_credential(&path))).await
    }

    async fn send_identity(&self, request: IdentityRequest) -> Result<Response, Failure> {
        erased(identity::get(&request)).await
    }

    #[cfg(feature = "aws")]
    async fn aws_credentials(
        &self,
        metadata_url: Option<&str>,
    ) -> Result<baokit_core::identity::AwsCredentials, Failure> {
        match self.aws_keys.as_deref() {
            Some(keys) => Ok(keys.clone()),
            None => erased(aws::credentials(metadata_url)).await,
        }
    }

    async fn dpop_key(&self) -> Result<Option<String>, Failure> {
        Ok(self.dpop_key.as_ref().map(|key| key.jwk().to_owned()))
    }

    async fn sign(&self, text: &str) -> Result<String, Failure> {
        match &self.dpop_key {
            Some(key) => erased(key.sign(text)).await,
            None => Err(Failure::new(FailureKind::NotSigned, "no DPoP key is configured")),
        }
    }

    fn notice(&self, notice: &Notice<'_>) {
        tracing::warn!("{notice}");
    }

    fn close_idle_connections(&self, node: &Origin) {
        if let Ok(clients) = self.clients() {
            clients.record_no_response(node);
            clients.close_idle_connections(node);
        }
    }

    fn closes_connections(&self) -> bool {
        true
    }

    async fn sleep(&self, duration: Duration) {
        // Without a runtime no request is sent, so there is nothing to wait for.
        if require_runtime().is_ok() {
            tokio::time::sleep(duration).await;
        }
    }
}

/// Hides the type of a future of another library. To prove that an application's task is `Send`, the compiler descends
/// into every future that it awaits, and fails at a depth of 128.
fn erased<'a, T>(future: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    Box::pin(future)
}

/// Updates the node's client after a failure, and adds advice about the likely cause.
fn on_failure(clients: &HttpClients, request: &Request, error: &reqwest::Error) -> Failure {
    let failure = failure(error);
    if is_thread_limit(error) {
        return failure.with_advice(crate::threads::ADVICE);
    }
    clients.record_no_response(request.node());
    if failure.kind() != FailureKind::Connect || request.node().socket().is_some() {
        return failure;
    }
    clients.connect_failed(request.node(), request.connect_timeout());
    if clients.has_proxy() {
        failure.with_advice("check the proxy's address, and that it allows and reaches this node")
    } else if may_need_proxy(&failure) {
        failure.caused_by(crate::Cause::IgnoredProxy)
    } else {
        failure
    }
}

/// Checks for a tokio runtime, without which reqwest and tokio's timers panic.
fn require_runtime() -> Result<(), Failure> {
    match Handle::try_current() {
        Ok(_) => Ok(()),
        Err(_) => Err(Failure::new(FailureKind::NoRuntime, "the call was made outside a tokio runtime")),
    }
}

/// Converts the request for reqwest. `server_name` replaces the node's host in the URL, but not in the `Host` header.
fn to_reqwest(request: &Request, mut url: Url, server_name: Option<&str>) -> Result<reqwest::Request, Failure> {
    let node = request.node();
    if server_name.is_some() {
        url.set_host(server_name).map_err(|_| unsendable("the TLS server name isn't a host name"))?;
    }
    let method = reqwest::Method::from_bytes(request.method().as_str().as_bytes());
    let method = method.map_err(|_| unsendable("the HTTP method is invalid"))?;
    let mut outgoing = reqwest::Request::new(method, url);
    let headers: &mut HeaderMap = outgoing.headers_mut();
    // Leave room for the headers that reqwest and hyper add, so that the map isn't rehashed.
    headers.reserve(request.headers().len() + 4);
    for header in request.headers() {
        let mut value =
            HeaderValue::from_str(header.expose()).map_err(|_| unsendable("a header contains invalid characters"))?;
        value.set_sensitive(header.is_secret());
        headers.insert(HeaderName::from_static(header.name()), value);
    }
    if server_name.is_some() {
        let named =
            if node.port() == 443 { node.host().to_owned() } else { format!("{}:{}", node.host(), node.port()) };
        headers.insert(HOST, HeaderValue::try_from(named).map_err(|_| unsendable("the node's host name is invalid"))?);
    }
    if request.closes_connection() {
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
    }
    if let Some(body) = request.body() {
        // Share the buffer, so that the only copy is the one that the core zeroizes.
        *outgoing.body_mut() = Some(Bytes::from_owner(body.clone()).into());
    }
    Ok(outgoing)
}

fn unsendable(reason: &'static str) -> Failure {
    Failure::new(FailureKind::BeforeSend, reason)
}

/// Reads a response body into a zeroizing buffer.
async fn read_body(mut response: reqwest::Response, limit: usize) -> Result<Zeroizing<Vec<u8>>, Failure> {
    let mut body = BodyBuffer::new(response.content_length(), limit)?;
    while let Some(chunk) =
        response.chunk().await.map_err(|error| Failure::new(FailureKind::Body, innermost(&error)))?
    {
        body.push(&chunk)?;
    }
    Ok(body.finish())
}
