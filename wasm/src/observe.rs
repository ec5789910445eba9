//! Passes core's spans to `npm/observer.js`, and returns the client's counters.

use baokit_core::observe::{AttributeValue, Kind, Observer, Outcome, Span, TraceParent};
use baokit_wasm_host::js_error;
use wasm_bindgen::prelude::*;

use crate::client::Client;
use crate::results::ToJs;

#[wasm_bindgen]
extern "C" {
    /// The application's observer, wrapped by `npm/observer.js`. Its methods never throw.
    pub type RawObserver;

    /// Returns the `traceparent`, or an empty string.
    #[wasm_bindgen(method, js_name = start)]
    fn on_start(
        this: &RawObserver,
        id: f64,
        parent: Option<f64>,
        name: &str,
        is_attempt: bool,
        is_background: bool,
        attributes: Attributes,
    ) -> String;
    #[wasm_bindgen(method, js_name = end)]
    fn on_end(this: &RawObserver, id: f64, seconds: f64, attributes: Attributes);

    #[wasm_bindgen(js_name = Object)]
    type Attributes;

    #[wasm_bindgen(constructor, js_class = Object)]
    fn new() -> Attributes;
    #[wasm_bindgen(method, indexing_setter)]
    fn set_text(this: &Attributes, name: &str, value: &str);
    #[wasm_bindgen(method, indexing_setter)]
    fn set_number(this: &Attributes, name: &str, value: u32);
}

#[wasm_bindgen]
impl Client {
    /// Sets the client's only observer.
    #[wasm_bindgen(skip_typescript)]
    pub fn observe(&self, observer: RawObserver, include_paths: bool) -> Result<(), JsValue> {
        self.core().observe(JsObserver { observer, include_paths }).map_err(js_error)
    }

    /// Returns the client's counters and TTLs.
    #[wasm_bindgen(skip_typescript)]
    pub fn stats(&self) -> Result<JsValue, JsValue> {
        self.core().stats().to_js()
    }
}

struct JsObserver {
    observer: RawObserver,
    include_paths: bool,
}

impl Observer for JsObserver {
    fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
        let (id, parent) = (span.id as f64, span.parent.map(|id| id as f64));
        let is_attempt = matches!(span.kind, Kind::Attempt(_));
        let attributes = js_attributes(span.attributes(self.include_paths));
        let header = self.observer.on_start(id, parent, &span.name(), is_attempt, span.is_background, attributes);
        TraceParent::parse(&header)
    }

    fn end(&self, span: &Span<'_>, outcome: &Outcome<'_>) {
        self.observer.on_end(span.id as f64, outcome.duration.as_secs_f64(), js_attributes(outcome.attributes()));
    }
}

fn js_attributes(attributes: Vec<(&str, AttributeValue<'_>)>) -> Attributes {
    let object = Attributes::new();
    for (name, value) in &attributes {
        match value {
            AttributeValue::Text(text) => object.set_text(name, text),
            AttributeValue::Number(number) => object.set_number(name, *number),
        }
    }
    object
}
