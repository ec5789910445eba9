//! Runs `rotate_applied`. The rotation pauses at each step, so that `baokit/_steps.py` can call the application's code
//! from the caller's own thread or task.

use std::sync::Arc;

use baokit::{Apply, ApplyError, Result, Rotated, Rotation, Secret, SecretValue};
use futures_util::future::{BoxFuture, Either, select};
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::{IntoPyObjectExt, type_hint_identifier};
use tokio::sync::{Mutex, mpsc, oneshot};

use crate::results::{Blocking, Coroutine, IntoPython};
use crate::run::ObjectResult;

/// The name of a method of the application's steps, and its arguments.
struct Step {
    name: &'static str,
    old: Option<Secret>,
    new: SecretValue,
}

/// Takes the reason why a step failed, or `None` if it succeeded.
type Reply = oneshot::Sender<Option<String>>;

/// An [`Apply`] that sends each step to a [`RunningRotation`].
struct Forward(mpsc::UnboundedSender<(Step, Reply)>);

impl Forward {
    async fn run(&self, name: &'static str, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        let (reply, failure) = oneshot::channel();
        // If this fails, `reply` is dropped, which is reported below.
        let _ = self.0.send((Step { name, old: old.cloned(), new: new.clone() }, reply));
        let failure = failure.await.unwrap_or_else(|_| Some("it could not be called".to_owned()));
        failure.map_or(Ok(()), |reason| Err(ApplyError::new(reason)))
    }
}

impl Apply for Forward {
    async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("apply", old, new).await
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("test", None, new).await
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("undo", old, new).await
    }
}

/// Where a rotation stopped.
enum Progress {
    Paused(Step),
    Done(Rotated),
}

impl IntoPython for Progress {
    const TYPE: PyStaticExpr = type_hint_identifier!("typing", "Any");

    fn into_python(self, py: Python<'_>) -> ObjectResult {
        match self {
            Self::Paused(Step { name: "test", new, .. }) => ("test", new.into_python(py)?).into_py_any(py),
            Self::Paused(Step { name, old, new }) => (name, old.into_python(py)?, new.into_python(py)?).into_py_any(py),
            Self::Done(rotated) => rotated.into_python(py),
        }
    }
}

struct State {
    rotation: BoxFuture<'static, Result<Rotated>>,
    steps: mpsc::UnboundedReceiver<(Step, Reply)>,
    /// The reply to the step that is running.
    reply: Option<Reply>,
}

/// A rotation driven by `baokit/_steps.py`.
#[pyclass(frozen)]
#[derive(Clone)]
pub struct RunningRotation(Arc<Mutex<Option<State>>>);

impl RunningRotation {
    pub fn new(client: baokit::Client, uri: String, rotation: Rotation) -> Self {
        let (sender, steps) = mpsc::unbounded_channel();
        let rotation = Box::pin(async move { client.rotate_applied(uri, &rotation, &Forward(sender)).await });
        Self(Arc::new(Mutex::new(Some(State { rotation, steps, reply: None }))))
    }

    /// Reports the outcome of the last step, and runs until the next step or the end.
    async fn advance(self, failure: Option<String>) -> Result<Progress> {
        let mut slot = self.0.lock().await;
        // Taken, so that cancelling this call drops the rotation and its request.
        let mut state = slot.take().ok_or_else(|| baokit::Error::new(baokit::Code::Internal))?;
        if let Some(reply) = state.reply.take() {
            let _ = reply.send(failure);
        }
        let (step, reply) = match select(&mut state.rotation, Box::pin(state.steps.recv())).await {
            Either::Left((result, _)) => return result.map(Progress::Done),
            Either::Right((Some(step), _)) => step,
            Either::Right((None, rotation)) => return rotation.await.map(Progress::Done),
        };
        state.reply = Some(reply);
        *slot = Some(state);
        Ok(Progress::Paused(step))
    }
}

#[pymethods]
impl RunningRotation {
    fn resume(&self, py: Python<'_>, failure: Option<String>) -> PyResult<Blocking<Progress>> {
        Blocking::run(py, self.clone(), |rotation| rotation.advance(failure))
    }

    fn resume_async(&self, py: Python<'_>, failure: Option<String>) -> PyResult<Coroutine<Progress>> {
        Coroutine::run(py, self.clone(), |rotation| rotation.advance(failure))
    }

    /// Drops a paused rotation, which a traceback could otherwise keep alive along with its concurrency slot.
    fn close(&self) {
        drop(self.0.try_lock().map(|mut slot| slot.take()));
    }
}

impl Blocking<Rotated> {
    pub fn run_steps(py: Python<'_>, rotation: RunningRotation, steps: Py<PyAny>) -> PyResult<Self> {
        py.import("baokit._steps")?.call_method1("run", (rotation, steps)).map(Self::from_object)
    }
}

impl Coroutine<Rotated> {
    pub fn run_steps(py: Python<'_>, rotation: RunningRotation, steps: Py<PyAny>) -> PyResult<Self> {
        let coroutine = py.import("baokit._steps")?.call_method1("run_async", (rotation, steps))?;
        // For the "never awaited" warning.
        coroutine.setattr("__qualname__", "AsyncClient.rotate_applied")?;
        Ok(Self::from_object(coroutine))
    }
}
