//! Gets the client's token from a Python callback.

use std::sync::{Arc, Mutex, PoisonError};

use baokit::SettingsBuilder;
use pyo3::prelude::*;
use pyo3::types::PyCFunction;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use crate::run::{attached, event_loop};

/// Configures the client to call `function` whenever it needs a token.
pub fn from_function(builder: SettingsBuilder, function: Py<PyAny>) -> SettingsBuilder {
    let function = Arc::new(function);
    builder.token_from(move || fetch(function.clone()))
}

/// Returns the token or a failure reason. `baokit/_token.py` runs the callback on a Python thread.
async fn fetch(function: Arc<Py<PyAny>>) -> Result<String, String> {
    let event_loop = event_loop();
    let (reply, receiver) = oneshot::channel();
    let reply = Mutex::new(Some(reply));
    let begin = move |py: Python<'_>| {
        let reply = PyCFunction::new_closure(py, None, None, move |arguments, _| {
            let (token, failure) = arguments.extract::<(Option<String>, String)>()?;
            if let Some(reply) = reply.lock().unwrap_or_else(PoisonError::into_inner).take() {
                // This fails if the caller has stopped waiting.
                let _ = reply.send(token.ok_or(failure));
            }
            PyResult::Ok(())
        })?;
        py.import("baokit._token")?.getattr("fetch")?.call1((&*function, event_loop(py), reply)).map(drop)
    };
    // Use the blocking pool, so that waiting for the GIL doesn't block a runtime worker.
    spawn_blocking(|| attached(begin));
    receiver.await.unwrap_or_else(|_| Err("it could not be called".to_owned()))
}
