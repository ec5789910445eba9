//! The JavaScript host: sends single requests with `fetch` or `node:http`, and provides clocks and randomness.
//!
//! The platform calls themselves are plain JavaScript in `npm/host.js`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use baokit_core::config::Origin;
use baokit_core::http::{Failure, FailureKind, MAX_ANSWER_BYTES, Request, Response, Transfer};
use baokit_core::identity::{AwsCredentials, IdentityRequest};
use baokit_core::{Cause, Host, Notice, Now, Settings};
use secrecy::SecretString;
use wasm_bindgen::prelude::*;
use zeroize::Zeroizing;

use crate::login::{self, Supplier};
use crate::settings::{TLS_ADVICE, accepts_tls_settings, connect};
use crate::task::{Effect, Outcome, outcome_of};
use crate::values::{Header, js_error};

#[wasm_bindgen(raw_module = "../host.js")]
extern "C" {
    fn monotonic() -> f64;
    fn wall() -> f64;
    #[wasm_bindgen(catch)]
    fn random(buffer: &mut [u8]) -> Result<(), JsValue>;
    /// Logs a warning.
    pub fn warn(text: &str);
    fn sleep(milliseconds: f64) -> Effect;
    /// Calls `function` without arguments. The effect completes with its awaited result.
    fn obtain(function: &JsValue) -> Effect;
    #[wasm_bindgen(js_name = wakesAcrossTasks)]
    fn wakes_across_tasks() -> bool;

    /// Sends a request, and reads a response of at most `limit` bytes.
    #[allow(clippy::too_many_arguments, reason = "an object would cost a call into JavaScript for each field")]
    fn send(
        transport: &JsValue,
        method: &str,
        url: &str,
        target: &str,
        headers: Vec<Header>,
        body: Option<&[u8]>,
        limit: usize,
        is_change: bool,
        connect_timeout: f64,
    ) -> Effect;
    /// Closes a transport's idle connections to the node at `url`, if it can.
    #[wasm_bindgen(js_name = closeIdleConnections)]
    fn close_idle_connections(transport: &JsValue, url: &str);
    /// Closes the connections of a transport that belongs to one client.
    fn disconnect(transport: &JsValue);
    /// Copies a response's body into `buffer`, which has its length.
    #[wasm_bindgen(catch, js_name = copyBody)]
    fn copy_body(outcome: &Outcome, buffer: &mut [u8]) -> Result<(), JsValue>;
    /// Returns `true` in a web page or web worker.
    #[wasm_bindgen(js_name = isPage)]
    fn is_page() -> bool;
    /// Returns `true` if `url` is cross-origin for the page.
    #[wasm_bindgen(js_name = isForeign)]
    fn is_foreign(url: &str) -> bool;
}

/// Returns `true` if CORS restricts the requests to any node, because this is a web page of another origin.
pub(crate) fn is_cross_origin(settings: &Settings) -> bool {
    is_page() && settings.nodes().iter().any(|node| is_foreign(node.as_str()))
}

#[wasm_bindgen(raw_module = "../files.js")]
extern "C" {
    /// Returns a function that reads the file at `path`, or undefined if the runtime has no files.
    fn file(path: &str) -> JsValue;
}

#[wasm_bindgen(raw_module = "../identity.js")]
extern "C" {
    /// Sends a `GET` request on a connection of its own. Returns `None` if the runtime can't rule out a proxy.
    #[wasm_bindgen(js_name = sendDirectly)]
    fn send_directly(url: &str, header: Header, limit: usize) -> Option<Effect>;
}

#[wasm_bindgen]
extern "C" {
    /// A DPoP key pair, implemented in `npm/dpop.js`. Its methods return functions to pass to `obtain`.
    #[derive(Clone)]
    pub type DpopKey;

    #[wasm_bindgen(method, js_name = publicKey)]
    fn public_key(this: &DpopKey) -> JsValue;
    #[wasm_bindgen(method)]
    fn sign(this: &DpopKey, text: &str) -> JsValue;
}

/// A [`Host`] that performs one client's I/O through the JavaScript platform.
#[derive(Clone)]
pub struct FetchHost {
    /// A `fetch` function, a Node transport, or undefined for the global `fetch`.
    transport: JsValue,
    /// The function that supplies the credential, or undefined.
    token: JsValue,
    dpop_key: Option<DpopKey>,
    is_page: bool,
    is_disconnected: Arc<AtomicBool>,
}

impl FetchHost {
    /// Creates a host. `transport` is a `fetch` function, a Node transport, or undefined for the global `fetch`.
    pub fn new(transport: JsValue, supplier: &Supplier, settings: &Settings) -> Result<Self, JsValue> {
        let token = supplier.function(settings).map_err(js_error)?;
        Ok(Self { transport, token, dpop_key: None, is_page: is_page(), is_disconnected: Arc::default() })
    }

    /// Returns the function that supplies the credential, or undefined.
    #[must_use]
    pub fn token_function(&self) -> &JsValue {
        &self.token
    }

    /// Sets the DPoP key that access tokens are bound to.
    #[must_use]
    pub fn with_dpop_key(self, dpop_key: Option<DpopKey>) -> Self {
        Self { dpop_key, ..self }
    }

    /// Applies the connection settings. Fails if the runtime doesn't support one of them.
    pub fn with_connection_settings(self, settings: &Settings) -> Result<Self, JsValue> {
        Ok(Self { transport: connect(settings, self.transport)?, ..self })
    }

    /// Closes the client's own connections, each as soon as it is idle. Those that clients share stay open.
    pub fn disconnect(&self) {
        self.is_disconnected.store(true, Ordering::Relaxed);
        disconnect(&self.transport);
    }

    /// Returns `true` once [`disconnect`](Self::disconnect) was called on this host or one of its clones.
    #[must_use]
    pub fn is_disconnected(&self) -> bool {
        self.is_disconnected.load(Ordering::Relaxed)
    }

    /// Sends the request with this body, and reads a response of at most `limit` bytes.
    async fn exchange(&self, request: &Request, body: Option<&[u8]>, limit: usize) -> Result<Response, Failure> {
        let (method, url) = (request.method(), request.url());
        let target = [request.node().prefix(), request.target()].concat();
        let mut headers: Vec<_> =
            request.headers().iter().map(|header| Header::new(header.name(), header.expose())).collect();
        if request.closes_connection() && self.closes_connections() {
            headers.push(Header::new("connection", "close"));
        }
        let (is_change, connect_timeout) = (request.is_change(), request.connect_timeout().as_secs_f64() * 1000.0);
        let effect =
            send(&self.transport, method.as_str(), &url, &target, headers, body, limit, is_change, connect_timeout);
        let outcome = outcome_of(effect).await;
        response(&outcome).map_err(|failure| match failure.kind() {
            FailureKind::Tls if !accepts_tls_settings(&self.transport) => match failure.known_cause() {
                Some(Cause::ClientCertificate) => failure.with_advice("pass a fetch function that presents one"),
                _ => failure.with_advice(TLS_ADVICE),
            },
            _ => failure,
        })
    }

    /// Uploads or downloads a snapshot. This host buffers it in memory instead of streaming it.
    async fn send_transfer(&self, request: &Request, transfer: &Transfer) -> Result<Response, Failure> {
        let mut body = None;
        if let Transfer::Upload(source) = transfer {
            let mut bytes = vec![0; usize::try_from(source.rewind()?).unwrap_or_default()];
            source.read(&mut bytes)?;
            body = Some(bytes);
        }
        let response = self.exchange(request, body.as_deref(), usize::MAX).await?;
        match transfer {
            Transfer::Download(sink) if (200..300).contains(&response.status()) => sink.write(response.body())?,
            _ => {}
        }
        Ok(response)
    }
}

impl Host for FetchHost {
    fn now(&self) -> Now {
        Now { monotonic: milliseconds(monotonic()), wall: milliseconds(wall()) }
    }

    fn random(&self, buffer: &mut [u8]) {
        if self.try_random(buffer).is_err() {
            warn("crypto.getRandomValues failed: retries and request IDs are not random");
        }
    }

    fn try_random(&self, buffer: &mut [u8]) -> Result<(), Failure> {
        random(buffer).map_err(|_| Failure::new(FailureKind::Caller, "crypto.getRandomValues failed"))
    }

    fn notice(&self, notice: &Notice<'_>) {
        warn(&notice.to_string());
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let request = match self.is_page && is_foreign(request.node().as_str()) {
            true => match request.from_page() {
                Ok(request) => request,
                Err(refusal) => return Ok(refusal),
            },
            false => request,
        };
        match request.transfer() {
            Some(transfer) => self.send_transfer(&request, transfer).await,
            None => self.exchange(&request, request.body().map(AsRef::as_ref), MAX_ANSWER_BYTES).await,
        }
    }

    async fn load(&self, path: &str) -> Result<SecretString, Failure> {
        // The application's function takes the place of a file.
        let function = if self.token.is_undefined() { &file(path) } else { &self.token };
        if function.is_undefined() {
            let failure = Failure::new(FailureKind::Caller, "NO_FILES: this runtime can't read files");
            return Err(failure.with_advice("pass the value itself or a function, or use Node"));
        }
        call_for_string(function, FailureKind::Caller).await.map(SecretString::from)
    }

    async fn send_identity(&self, request: IdentityRequest) -> Result<Response, Failure> {
        let (name, value) = request.expose_header();
        let sending = send_directly(request.url(), Header::new(name, value), IdentityRequest::MAX_RESPONSE_BYTES);
        let sending = sending.ok_or_else(|| {
            Failure::new(FailureKind::Caller, "only Node can request an identity token safely")
                .with_advice("get the token with the platform's SDK, and return it from the function jwt")
        })?;
        response(&outcome_of(sending).await)
    }

    async fn aws_credentials(&self, metadata_url: Option<&str>) -> Result<AwsCredentials, Failure> {
        login::aws_credentials(&self.token, metadata_url).await
    }

    async fn dpop_key(&self) -> Result<Option<String>, Failure> {
        match &self.dpop_key {
            Some(key) => call_for_string(&key.public_key(), FailureKind::NotSigned).await.map(Some),
            None => Ok(None),
        }
    }

    async fn sign(&self, text: &str) -> Result<String, Failure> {
        let signing = self.dpop_key.as_ref().map_or(JsValue::UNDEFINED, |key| key.sign(text));
        call_for_string(&signing, FailureKind::NotSigned).await
    }

    async fn sleep(&self, duration: Duration) {
        outcome_of(sleep(duration.as_secs_f64() * 1000.0)).await;
    }

    fn close_idle_connections(&self, node: &Origin) {
        close_idle_connections(&self.transport, node.as_str());
    }

    fn closes_connections(&self) -> bool {
        // Only a Node transport is an object. The Fetch standard forbids the `Connection` header.
        self.transport.is_object()
    }

    fn limits_connections(&self) -> bool {
        self.is_page || !wakes_across_tasks()
    }

    fn resends_requests(&self) -> bool {
        self.is_page
    }

    fn wakes_across_tasks(&self) -> bool {
        wakes_across_tasks()
    }
}

/// Calls a JavaScript function and awaits its result. If it throws, returns the exception's code or class name.
pub async fn call(function: &JsValue) -> Result<JsValue, String> {
    let outcome = outcome_of(obtain(function)).await;
    if outcome.failure().is_some() { Err(outcome.reason()) } else { Ok(outcome.value()) }
}

/// Calls a function that must return a string.
async fn call_for_string(function: &JsValue, kind: FailureKind) -> Result<String, Failure> {
    let value = call(function).await.map_err(|reason| Failure::new(kind, reason))?;
    value.as_string().ok_or_else(|| Failure::new(kind, "it returned no string"))
}

fn milliseconds(milliseconds: f64) -> Duration {
    Duration::try_from_secs_f64(milliseconds / 1000.0).unwrap_or_default()
}

fn response(outcome: &Outcome) -> Result<Response, Failure> {
    if let Some(failure) = outcome.failure() {
        let kind = match failure.as_str() {
            "connect" => FailureKind::Connect,
            "tls" => FailureKind::Tls,
            "client-certificate" => return Err(Failure::client_certificate(outcome.reason())),
            "before-send" => FailureKind::BeforeSend,
            "body" => FailureKind::Body,
            "too-large" => FailureKind::TooLarge,
            "not-http" => FailureKind::NotHttp,
            "no-fetch" | "refused" => FailureKind::Denied,
            "request-limit" => FailureKind::RequestLimit,
            "proxy-denied" => FailureKind::ProxyDenied,
            "cors" => FailureKind::Cors,
            "thrown" => FailureKind::Caller,
            _ => FailureKind::AfterSend,
        };
        return Err(Failure::new(kind, outcome.reason()));
    }
    let mut body = Zeroizing::new(vec![0; outcome.length()]);
    copy_body(outcome, &mut body).map_err(|_| Failure::new(FailureKind::Body, "it has a chunk that isn't bytes"))?;
    Ok(Response::new(outcome.status(), body).with_header_lines(outcome.headers()))
}
