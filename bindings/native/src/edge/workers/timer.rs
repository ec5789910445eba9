//! Sleeps with `setTimeout`.
//!
//! Workers allow 10,000 timers, which the waiting reads of a large `read_many` would exceed. So sleeps of the same
//! length share a timer if they start in the same turn of the event loop, and thus in the same incoming request.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use js_sys::{Function, Promise};
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::{JsFuture, spawn_local};

use super::js;

thread_local! {
    /// The timers that have started in this turn of the event loop, by their milliseconds.
    static STARTED: RefCell<BTreeMap<i32, Rc<Timer>>> = const { RefCell::new(BTreeMap::new()) };
}

pub(in crate::edge) async fn sleep(duration: Duration) {
    // Round up, or the caller would wake before its deadline. A delay above `i32::MAX` would fire immediately.
    let milliseconds = i32::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(i32::MAX);
    let timer = STARTED.with_borrow_mut(|started| {
        if started.is_empty() {
            spawn_local(async { drop(STARTED.take()) });
        }
        started.entry(milliseconds).or_insert_with(|| Rc::new(Timer::start(milliseconds))).clone()
    });
    drop(JsFuture::from(timer.elapsed.clone()).await);
}

/// A timer that is cancelled when dropped.
struct Timer {
    elapsed: Promise,
    resolve: Option<Function>,
    id: Option<JsValue>,
}

impl Timer {
    /// Starts a timer. If the runtime refuses, it never elapses. Elapsing immediately would turn a wait into a busy
    /// loop, because a Worker's clock advances only with I/O.
    fn start(milliseconds: i32) -> Self {
        let mut resolve = None;
        let elapsed = Promise::new(&mut |function, _| resolve = Some(function));
        let id = resolve.as_ref().and_then(|resolve| js::set_timeout(resolve, milliseconds).ok());
        Self { elapsed, resolve, id }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        if let Some(id) = &self.id {
            drop(js::clear_timeout(id));
        }
        // `JsFuture` frees its callbacks only when the promise settles.
        if let Some(resolve) = &self.resolve {
            drop(resolve.call0(&JsValue::UNDEFINED));
        }
    }
}
