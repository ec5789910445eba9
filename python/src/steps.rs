//! Runs `rotate_applied`. The rotation pauses at each step, so that `baokit/_steps.py` can call the application's code
//! from the caller's own thread or task.

use std::sync::Arc;

use baokit::{Apply, ApplyError, Code, Result, Rotated, Rotation, Secret, SecretValue};
use baokit_core::TestPlaceholder;
use futures_util::future::{BoxFuture, Either, select};
use pyo3::inspect::PyStaticExpr;
use pyo3::prelude::*;
use pyo3::{IntoPyObjectExt, type_hint_identifier};
use tokio::sync::{Mutex, mpsc, oneshot};

use crate::arguments::Data;
use crate::results::{Blocking, Coroutine, IntoPython};
use crate::run::ObjectResult;
use crate::values::{self, secret_value};

/// The name of a method of the application's steps, and its arguments.
struct Step {
    name: &'static str,
    old: Option<Secret>,
    new: values::SecretValue,
}

/// The result of a step. Only `create` returns a value.
type Outcome = Result<Option<SecretValue>, ApplyError>;

type Reply = oneshot::Sender<Outcome>;

/// An [`Apply`] that sends each step to a [`RunningRotation`].
struct Forward {
    sender: mpsc::UnboundedSender<(Step, Reply)>,
    can_create: bool,
    placeholder: TestPlaceholder,
}

impl Forward {
    async fn run(&self, name: &'static str, old: Option<&Secret>, new: &SecretValue) -> Outcome {
        self.send(Step { name, old: old.cloned(), new: new.clone().into() }).await
    }

    async fn send(&self, step: Step) -> Outcome {
        let (reply, outcome) = oneshot::channel();
        // If this fails, `reply` is dropped, which is reported below.
        let _ = self.sender.send((step, reply));
        outcome.await.unwrap_or_else(|_| Err(ApplyError::new("it could not be called")))
    }
}

impl Apply for Forward {
    async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("apply", old, new).await.map(drop)
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        let new = values::SecretValue::with_placeholder(new.clone(), self.placeholder.clone());
        let outcome = self.send(Step { name: "test", old: None, new }).await;
        self.placeholder.finish_test(outcome.is_ok());
        outcome.map(drop)
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("undo", old, new).await.map(drop)
    }

    fn can_create(&self) -> bool {
        self.can_create
    }

    async fn create(&self, old: Option<&Secret>, generated: &SecretValue) -> Result<SecretValue, ApplyError> {
        self.run("create", old, generated).await?.ok_or_else(|| ApplyError::new("it returned no value"))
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
            Self::Paused(Step { name: "test", new, .. }) => ("test", new).into_py_any(py),
            Self::Paused(Step { name, old, new }) => (name, old.into_python(py)?, new).into_py_any(py),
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
    pub fn new(client: baokit::Client, uri: String, rotation: Rotation, can_create: bool) -> Self {
        let (sender, steps) = mpsc::unbounded_channel();
        let forward = Forward { sender, can_create, placeholder: TestPlaceholder::new(client.host()) };
        let rotation = Box::pin(async move {
            client.rotate_applied(uri, &rotation, &forward).await.map_err(|error| forward.placeholder.explain(error))
        });
        Self(Arc::new(Mutex::new(Some(State { rotation, steps, reply: None }))))
    }

    /// Reports the outcome of the last step, and runs until the next step or the end.
    async fn advance(self, failure: Option<String>, created: Option<Data>) -> Result<Progress> {
        let mut slot = self.0.lock().await;
        // Taken, so that cancelling this call drops the rotation and its request.
        let mut state = slot.take().ok_or_else(|| baokit::Error::new(Code::Internal))?;
        if let Some(reply) = state.reply.take() {
            let outcome = match failure {
                Some(reason) => Err(ApplyError::new(reason)),
                None => Ok(created.map(|created| created.0)),
            };
            let _ = reply.send(outcome);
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
    fn resume(&self, py: Python<'_>, failure: Option<String>, created: Option<Data>) -> PyResult<Blocking<Progress>> {
        Blocking::run(py, self.clone(), |rotation| rotation.advance(failure, created))
    }

    fn resume_async(
        &self,
        py: Python<'_>,
        failure: Option<String>,
        created: Option<Data>,
    ) -> PyResult<Coroutine<Progress>> {
        Coroutine::run(py, self.clone(), |rotation| rotation.advance(failure, created))
    }

    /// Converts the result of `create` before `resume`, so that an invalid one fails the step and releases the lease.
    #[staticmethod]
    fn convert(created: &Bound<'_, PyAny>) -> ObjectResult {
        secret_value("the result of create", created, Code::InvalidValue)?.into_python(created.py())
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
