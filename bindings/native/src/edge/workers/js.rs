//! The web APIs that the host uses. An uncaught exception would skip Rust's destructors, so whatever can throw has
//! `catch`.

use js_sys::{Function, Object, Promise, Uint8Array};
use wasm_bindgen::prelude::*;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(catch, js_name = setTimeout)]
    pub fn set_timeout(callback: &Function, milliseconds: i32) -> Result<JsValue, JsValue>;
    #[wasm_bindgen(catch, js_name = clearTimeout)]
    pub fn clear_timeout(id: &JsValue) -> Result<(), JsValue>;
    #[wasm_bindgen(catch, js_namespace = crypto, js_name = getRandomValues)]
    pub fn get_random_values(buffer: &mut [u8]) -> Result<(), JsValue>;
    // The namespace distinguishes it from the Worker's handler, which the same module exports as `fetch`.
    #[wasm_bindgen(catch, js_namespace = globalThis)]
    pub fn fetch(request: &Request) -> Result<Promise, JsValue>;

    pub type Fetcher;
    #[wasm_bindgen(catch, method, js_name = fetch)]
    pub fn fetch_through(this: &Fetcher, request: &Request) -> Result<Promise, JsValue>;

    pub type AbortController;
    #[wasm_bindgen(catch, constructor)]
    pub fn new() -> Result<AbortController, JsValue>;
    #[wasm_bindgen(method, getter)]
    pub fn signal(this: &AbortController) -> JsValue;
    #[wasm_bindgen(catch, method)]
    pub fn abort(this: &AbortController) -> Result<(), JsValue>;

    pub type URL;
    #[wasm_bindgen(catch, constructor)]
    pub fn new(url: &str) -> Result<URL, JsValue>;
    #[wasm_bindgen(method, getter)]
    pub fn pathname(this: &URL) -> String;
    #[wasm_bindgen(method, getter)]
    pub fn search(this: &URL) -> String;

    pub type Headers;
    #[wasm_bindgen(catch, method)]
    pub fn set(this: &Headers, name: &str, value: &str) -> Result<(), JsValue>;

    pub type Request;
    #[wasm_bindgen(catch, constructor)]
    pub fn new(url: &URL, options: &Object) -> Result<Request, JsValue>;
    #[wasm_bindgen(method, getter)]
    pub fn headers(this: &Request) -> Headers;

    pub type Response;
    #[wasm_bindgen(method, getter)]
    pub fn status(this: &Response) -> u16;
    #[wasm_bindgen(method, getter)]
    pub fn headers(this: &Response) -> Headers;
    #[wasm_bindgen(method, getter)]
    pub fn body(this: &Response) -> Option<ReadableStream>;

    pub type ReadableStream;
    #[wasm_bindgen(catch, method, js_name = getReader)]
    pub fn get_reader(this: &ReadableStream) -> Result<Reader, JsValue>;

    pub type Reader;
    #[wasm_bindgen(catch, method)]
    pub fn read(this: &Reader) -> Result<Promise, JsValue>;

    pub type ReadResult;
    /// The next chunk, or `None` at the end of the stream.
    #[wasm_bindgen(method, getter)]
    pub fn value(this: &ReadResult) -> Option<Uint8Array>;
}

/// Returns the message of an exception.
pub fn message(exception: &JsValue) -> String {
    let message = exception.dyn_ref::<js_sys::Error>().and_then(|error| error.message().as_string());
    message.unwrap_or_else(|| "the runtime threw an exception".to_owned())
}
