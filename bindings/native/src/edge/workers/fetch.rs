//! Sends one request with `fetch`.

use baokit_core::http::{Failure, FailureKind, Request, Response};
use js_sys::{Array, Object, Promise, Reflect, Uint8Array};
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use zeroize::Zeroizing;

use super::js;
use crate::edge::{NativeHost, rejected, request_headers, response_head};

pub(in crate::edge) async fn send(host: &NativeHost, request: &Request) -> Result<Response, Failure> {
    let abort = AbortOnDrop(js::AbortController::new().map_err(|error| failure(&error, request))?);
    let body = request.body().map(|body| WipeOnDrop(Uint8Array::from(body.as_ref())));
    let outgoing = to_js(request, body.as_ref(), &abort.0)?;
    let call = match host.fetcher.get() {
        Some(fetcher) => fetcher.fetch_through(&outgoing),
        None => js::fetch(&outgoing),
    };
    let incoming: js::Response = settled(call).await.map_err(|error| failure(&error, request))?;

    let (head, mut buffer) = response_head(incoming.status(), pairs(&incoming.headers()))?;
    if let Some(stream) = incoming.body() {
        let truncated = |error| Failure::new(FailureKind::Body, reason(&error, request));
        let reader = stream.get_reader().map_err(truncated)?;
        while let Some(chunk) = settled::<js::ReadResult>(reader.read()).await.map_err(truncated)?.value() {
            let chunk = WipeOnDrop(chunk);
            buffer.push(&Zeroizing::new(chunk.0.to_vec()))?;
        }
    }
    Ok(head.with_body(buffer.finish()))
}

/// Converts the request. The runtime's messages aren't passed on, because they can quote a header.
fn to_js(request: &Request, body: Option<&WipeOnDrop>, abort: &js::AbortController) -> Result<js::Request, Failure> {
    let url = js::URL::new(&request.url()).map_err(|_| rejected("the URL"))?;
    // A changed path would address a different secret.
    if url.pathname() + &url.search() != [request.node().prefix(), request.target()].concat() {
        return Err(Failure::new(FailureKind::BeforeSend, "the URL parser would change the path"));
    }
    let options = Object::new();
    for (name, value) in [
        ("method", request.method().as_str().into()),
        ("redirect", "manual".into()),
        ("signal", abort.signal()),
        ("body", body.map_or(JsValue::UNDEFINED, |body| body.0.clone().into())),
    ] {
        Reflect::set(&options, &name.into(), &value).map_err(|_| rejected("the request's options"))?;
    }
    let outgoing = js::Request::new(&url, &options).map_err(|_| rejected("a body with this method"))?;
    let headers = outgoing.headers();
    for (name, value) in request_headers(request) {
        headers.set(name, value).map_err(|_| rejected(&format!("the header {name}")))?;
    }
    Ok(outgoing)
}

fn pairs(headers: &js::Headers) -> impl Iterator<Item = (String, String)> + use<> {
    Array::from(headers).into_iter().filter_map(|pair| {
        let pair: Array = pair.unchecked_into();
        pair.get(0).as_string().zip(pair.get(1).as_string())
    })
}

/// Awaits the promise that a call has returned.
async fn settled<T: JsCast>(call: Result<Promise, JsValue>) -> Result<T, JsValue> {
    JsFuture::from(call?).await.map(JsCast::unchecked_into)
}

/// Classifies an exception of `fetch`. Workers report a refused connection like a lost one, so the request counts as
/// sent unless the runtime has denied it.
fn failure(exception: &JsValue, request: &Request) -> Failure {
    let message = reason(exception, request);
    if message.starts_with("Too many subrequests") {
        Failure::new(FailureKind::RequestLimit, "the Worker has used up its subrequests")
            .with_advice("cache secrets, read fewer, or raise limits.subrequests")
    } else if message.contains("not permitted to access the internet") {
        Failure::new(FailureKind::Denied, "the runtime allows this Worker no outgoing requests")
            .with_advice("give the Worker a globalOutbound that reaches the server")
    } else if message.contains("within global scope") {
        Failure::new(FailureKind::Denied, "Workers allow no request outside a handler")
            .with_advice("call baokit from a handler")
    } else {
        Failure::new(FailureKind::AfterSend, message)
    }
}

/// Returns the exception's message without the request's target, whose query may hold a credential.
fn reason(exception: &JsValue, request: &Request) -> String {
    js::message(exception).replace(request.target(), "")
}

/// Cancels a request, and the download of its response, when dropped.
struct AbortOnDrop(js::AbortController);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        drop(self.0.abort());
    }
}

/// Wipes bytes on JavaScript's heap when dropped.
struct WipeOnDrop(Uint8Array);

impl Drop for WipeOnDrop {
    fn drop(&mut self) {
        // If the runtime has taken over the buffer, the array is empty and `fill` would throw.
        if self.0.length() > 0 {
            self.0.fill(0, 0, self.0.length());
        }
    }
}
