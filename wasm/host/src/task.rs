//! Runs operations as tasks that JavaScript polls, and awaits JavaScript's I/O from them.
//!
//! There is no executor here: `run` in `npm/host.js` wraps a task in a promise and polls it whenever it is woken, so
//! each task runs in the context of its own request. Dropping a task drops its future, which cancels its pending I/O.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};

use baokit_core::{Code, Error};
use wasm_bindgen::prelude::*;

use crate::values::js_error;

/// The value that an operation returns to JavaScript, or the exception that it throws.
pub type Promise = Result<JsValue, JsValue>;

#[wasm_bindgen(raw_module = "../host.js")]
extern "C" {
    /// Schedules the task with this number to be polled.
    fn wake(task: u32);

    /// Starts a task immediately, and returns its result or a promise of it. Aborting `signal` cancels the task.
    fn run(task: RawTask, signal: JsValue, token: &JsValue) -> JsValue;

    /// Starts a task whose timers don't keep the process alive.
    #[wasm_bindgen(js_name = runInBackground)]
    fn run_in_background(task: RawTask);

    /// A pending request, timer or function call.
    pub type Effect;

    /// Returns the outcome if it is ready. Otherwise, the effect belongs to `task`, and calls `wake(key)` later.
    #[wasm_bindgen(method)]
    fn poll(this: &Effect, task: u32, wake: &Closure<dyn Fn(u32)>, key: u32) -> Option<Outcome>;

    /// Cancels the effect, which then no longer calls `wake`.
    #[wasm_bindgen(method)]
    fn end(this: &Effect);

    /// The result of an effect: `{ status, headers, chunks, length }` for a request, `{ value }` for a function call,
    /// `{}` for a timer, or `{ failure, reason }` if it failed.
    pub type Outcome;

    #[wasm_bindgen(method, getter)]
    pub fn status(this: &Outcome) -> u16;
    /// One `name:value` line per header, with the name in lower case.
    #[wasm_bindgen(method, getter)]
    pub fn headers(this: &Outcome) -> String;
    /// The length of the body.
    #[wasm_bindgen(method, getter)]
    pub fn length(this: &Outcome) -> usize;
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

/// A running operation.
#[wasm_bindgen]
pub struct RawTask(Pin<Box<dyn Future<Output = Promise>>>);

/// Starts an operation. Returns its result if it succeeds without waiting, and otherwise its promise.
///
/// `token` is the function that supplies the credential, or undefined. If it throws, the exception becomes the `cause` of the
/// operation's error.
pub fn start(future: impl Future<Output = Promise> + 'static, signal: JsValue, token: &JsValue) -> JsValue {
    run(RawTask(Box::pin(future)), signal, token)
}

/// Runs `future` in the background until it ends, without keeping the process alive.
pub fn spawn(future: impl Future<Output = ()> + 'static) {
    run_in_background(RawTask(Box::pin(async {
        future.await;
        Ok(JsValue::UNDEFINED)
    })));
}

#[wasm_bindgen]
impl RawTask {
    /// Polls the operation, with a waker for task `number`. Returns `pending` if it isn't finished. Must not be called
    /// again after any other result.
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

    /// Returns the error of an operation that is dropped because its request seemed to have ended.
    #[wasm_bindgen(js_name = stalledError)]
    pub fn stalled_error(&self, may_have_changed: bool) -> JsValue {
        let code = if may_have_changed { Code::Indeterminate } else { Code::DeadlineExceeded };
        let reason = "the runtime suspended it, as blockConcurrencyWhile does, and it was cancelled so that other \
                      calls could continue";
        js_error(Error::new(code).about("the call").because(reason))
    }
}

thread_local! {
    /// The waker that last polled each pending effect. Waking only its task isn't enough: a combinator such as
    /// `FuturesUnordered` polls only the futures whose own waker has fired.
    static WAKERS: RefCell<BTreeMap<u32, Waker>> = const { RefCell::new(BTreeMap::new()) };
    /// The last key of [`WAKERS`] that was assigned.
    static LAST_KEY: Cell<u32> = const { Cell::new(0) };
    /// The function that an effect calls with its key when it settles.
    static WAKE: Closure<dyn Fn(u32)> = Closure::new(|key| {
        if let Some(waker) = WAKERS.with_borrow_mut(|wakers| wakers.remove(&key)) {
            waker.wake();
        }
    });
}

/// An effect that is awaited. Dropping it cancels the effect.
struct Awaited {
    effect: Effect,
    key: u32,
}

impl Drop for Awaited {
    fn drop(&mut self) {
        WAKERS.with_borrow_mut(|wakers| wakers.remove(&self.key));
        self.effect.end();
    }
}

/// Awaits the outcome of an effect.
pub(crate) async fn outcome_of(effect: Effect) -> Outcome {
    let key = LAST_KEY.get().wrapping_add(1);
    LAST_KEY.set(key);
    let awaited = Awaited { effect, key };
    poll_fn(|context| {
        WAKERS.with_borrow_mut(|wakers| wakers.insert(key, context.waker().clone()));
        WAKE.with(|wake| awaited.effect.poll(CURRENT.get(), wake, key)).map_or(Poll::Pending, Poll::Ready)
    })
    .await
}
