//! Streams audit events.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use baokit_core::Host;
use baokit_service::audit::Subscription;
use baokit_wasm_host::{FetchHost, Promise, start};
use wasm_bindgen::prelude::*;

/// The keep-alive interval. Proxies and browsers close an idle stream.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// A stream of server-sent events.
#[wasm_bindgen]
pub struct Events(Rc<RefCell<Option<State>>>);

struct State {
    host: FetchHost,
    subscription: Subscription,
    /// The monotonic time at which the stream closes, forcing the caller to be authorized again. `None` before the
    /// first chunk.
    end: Option<Duration>,
}

impl Events {
    pub(crate) fn new(host: FetchHost, subscription: Subscription) -> Self {
        Self(Rc::new(RefCell::new(Some(State { host, subscription, end: None }))))
    }
}

#[wasm_bindgen]
impl Events {
    /// Returns the next chunk, or undefined at the end of the stream.
    pub fn next(&self) -> Promise {
        let state = self.0.clone();
        let work = async move {
            let Some(mut taken) = state.take() else { return Ok(JsValue::UNDEFINED) };
            let Some(text) = taken.next().await else { return Ok(JsValue::UNDEFINED) };
            state.replace(Some(taken));
            Ok(text.into())
        };
        Ok(start(work, JsValue::UNDEFINED, &JsValue::UNDEFINED))
    }
}

impl State {
    async fn next(&mut self) -> Option<String> {
        let now = self.host.now().monotonic;
        let Some(end) = self.end else {
            self.end = Some(self.subscription.lasts().map_or(Duration::MAX, |lifetime| now.saturating_add(lifetime)));
            return Some(self.subscription.to_server_sent_event());
        };
        let left = end.saturating_sub(now);
        if left.is_zero() {
            return None;
        }
        if self.host.is_disconnected() {
            // The service was closed. End after its remaining events, so that the subscriber reconnects to its successor.
            return self.subscription.try_next().map(|event| event.to_server_sent_event());
        }
        Some(self.subscription.next_server_sent_event(&self.host, left.min(KEEP_ALIVE)).await)
    }
}
