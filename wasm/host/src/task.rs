//! Operations as tasks that JavaScript drives, and what JavaScript does for them meanwhile.
//!
//! There is no executor here: `run` in `npm/host.js` makes a promise of a task and polls it whenever something it waits
//! for has happened. So each task runs in the context of its own request. Dropping a task drops its future, which
//! cancels what it waited for.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake};

use wasm_bindgen::prelude::*;

use crate::values::Header;

/// What an operation returns to JavaScript: a promise, or what it throws.
pub type Promise = Result<JsValue, JsValue>;

#[wasm_bindgen(raw_module = "../host.js")]
extern "C" {
    /// Makes JavaScript poll the task of this number soon.
    fn wake(task: u32);

    /// Makes a promise of a task, which begins at once. The signal, if there is one, ends it.
    fn run(task: RawTask, signal: JsValue, token: &JsValue) -> JsValue;

    /// A request or a timer that is under way.
    pub type Effect;

    /// What came of it, or nothing yet: then this task is woken later.
    #[wasm_bindgen(method)]
    fn poll(this: &Effect, task: u32) -> Option<Outcome>;

    /// Cancels it.
    #[wasm_bindgen(method)]
    fn end(this: &Effect);

    /// `{ status, headers, body }` for a request, `{ value }` for a function, `{}` for a timer, or `{ failure, reason }`.
    pub type Outcome;

    #[wasm_bindgen(method, getter)]
    pub fn status(this: &Outcome) -> u16;
    #[wasm_bindgen(method, getter)]
    pub fn headers(this: &Outcome) -> Vec<Header>;
    #[wasm_bindgen(method, getter)]
    pub fn body(this: &Outcome) -> Vec<u8>;
    #[wasm_bindgen(method, getter)]
    pub fn value(this: &Outcome) -> JsValue;
    #[wasm_bindgen(method, getter)]
    pub fn failure(this: &Outcome) -> Option<String>;
    #[wasm_bindgen(method, getter)]
    pub fn reason(this: &Outcome) -> String;
}

thread_local! {
    /// The task that is being polled.
    static CURRENT: Cell<u32> = const { Cell::new(0) };
}

struct TaskWaker(u32);

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        wake(self.0);
    }
}

/// An operation under way.
#[wasm_bindgen]
pub struct RawTask(Pin<Box<dyn Future<Output = Promise>>>);

/// Starts an operation, and returns its promise.
///
/// `token` is the function that returns the token, or undefined. Its exception becomes the `cause` of the operation's error.
pub fn start(future: impl Future<Output = Promise> + 'static, signal: JsValue, token: &JsValue) -> JsValue {
    run(RawTask(Box::pin(future)), signal, token)
}

#[wasm_bindgen]
impl RawTask {
    /// Polls the operation, which is woken by this number. Returns `pending` while it has to wait; after any other result it
    /// must not be called again.
    pub fn poll(&mut self, number: u32, pending: JsValue) -> Result<JsValue, JsValue> {
        let outer = CURRENT.replace(number);
        let waker = Arc::new(TaskWaker(number)).into();
        let result = self.0.as_mut().poll(&mut Context::from_waker(&waker));
        CURRENT.set(outer);
        match result {
            Poll::Ready(result) => result,
            Poll::Pending => Ok(pending),
        }
    }
}

/// Cancels the effect when it is dropped.
struct CancelOnDrop(Effect);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.end();
    }
}

/// Waits for what comes of an effect.
pub(crate) async fn outcome_of(effect: Effect) -> Outcome {
    let running = CancelOnDrop(effect);
    poll_fn(|_| match running.0.poll(CURRENT.get()) {
        Some(outcome) => Poll::Ready(outcome),
        None => Poll::Pending,
    })
    .await
}
