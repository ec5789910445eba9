//! The JVM's [`Transport`]: one call hands over the request, and one returns its outcome.
//!
//! UniFFI's async callbacks also take a call when they are dropped, and return through a function pointer with nested
//! structures, which JNA handles by reflection.

use std::any::Any;
use std::future::poll_fn;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use baokit_core::config::Origin;
use futures_util::task::AtomicWaker;

use crate::transport::{FailureKind, HttpRequest, HttpResponse, Transport, TransportError};

type Outcome = Result<HttpResponse, TransportError>;

/// Starts and cancels HTTP requests. The methods must not block or throw.
#[uniffi::export(callback_interface)]
pub trait RequestSender: Send + Sync {
    /// Starts sending `request`, by the rules of a `Transport`. Its outcome goes to `reply`.
    fn start(&self, id: u64, request: HttpRequest, reply: Arc<Reply>);

    /// Aborts a request that the client has abandoned. It may have just ended.
    fn cancel(&self, id: u64);

    /// Keeps later requests to `origin`, such as `https://openbao:8200`, off its present connections, which may be
    /// dead. Requests in flight continue.
    fn retire_connections(&self, origin: String);

    /// Reports that the client is closed or collected, and that its last request has ended.
    fn release(&self);
}

/// Receives the outcome of one request.
#[derive(Default, uniffi::Object)]
pub struct Reply {
    outcome: Mutex<Option<Outcome>>,
    waker: AtomicWaker,
}

#[uniffi::export]
impl Reply {
    /// Reports a response with any status.
    pub fn respond(&self, response: HttpResponse) {
        self.set(Ok(response));
    }

    /// Reports that there is no response. `reason` appears in errors, so it must not contain a header or a body.
    pub fn fail(&self, kind: FailureKind, reason: String) {
        self.set(Err(TransportError::Failed { kind, reason }));
    }
}

impl Reply {
    fn set(&self, outcome: Outcome) {
        *self.outcome() = Some(outcome);
        self.waker.wake();
    }

    fn poll(&self, context: &Context<'_>) -> Poll<Outcome> {
        self.waker.register(context.waker());
        self.outcome().take().map_or(Poll::Pending, Poll::Ready)
    }

    fn outcome(&self) -> MutexGuard<'_, Option<Outcome>> {
        self.outcome.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a transport that passes its requests to `sender`.
#[uniffi::export]
pub fn sender_transport(sender: Box<dyn RequestSender>) -> Arc<dyn Transport> {
    Arc::new(Bridge { sender, next_id: AtomicU64::new(0) })
}

/// Retires the connections to `node`, if `transport` has a [`RequestSender`]. This can't be a method of [`Transport`],
/// because the applications that implement it would no longer compile.
pub(crate) fn retire_connections(transport: &dyn Transport, node: &Origin) {
    if let Some(bridge) = (transport as &dyn Any).downcast_ref::<Bridge>() {
        let origin = node.base().strip_suffix(node.prefix()).unwrap_or(node.base());
        bridge.sender.retire_connections(origin.to_owned());
    }
}

struct Bridge {
    sender: Box<dyn RequestSender>,
    next_id: AtomicU64,
}

#[async_trait::async_trait]
impl Transport for Bridge {
    async fn send(&self, request: HttpRequest) -> Outcome {
        let (id, reply) = (self.next_id.fetch_add(1, Ordering::Relaxed), Arc::<Reply>::default());
        self.sender.start(id, request, reply.clone());
        let cancel = CancelOnDrop(self.sender.as_ref(), id);
        let outcome = poll_fn(|context| reply.poll(context)).await;
        std::mem::forget(cancel);
        outcome
    }
}

impl Drop for Bridge {
    fn drop(&mut self) {
        self.sender.release();
    }
}

struct CancelOnDrop<'a>(&'a dyn RequestSender, u64);

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        self.0.cancel(self.1);
    }
}
