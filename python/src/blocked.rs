//! Runs blocking calls. The calling thread drives the I/O itself, because a handoff to another thread and back would
//! cost more than the rest of the call.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::sleep;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;
use tokio::task::yield_now;

/// How long [`Connections::keep`] pauses after a call starts, leaving the I/O to the calling thread.
const PAUSE: Duration = Duration::from_millis(20);

/// The connections of all blocking calls. One thread at a time drives their I/O.
pub struct Connections {
    runtime: Runtime,
    called: Notify,
}

impl Connections {
    pub fn new() -> io::Result<Self> {
        Ok(Self { runtime: Builder::new_current_thread().enable_all().build()?, called: Notify::new() })
    }

    /// Blocks until `call` completes.
    pub fn wait<T>(&self, call: impl Future<Output = T>) -> T {
        let _runtime = self.runtime.enter();
        self.called.notify_one();
        // First process events that arrived since the last call, such as a closed connection.
        self.runtime.block_on(yield_now());
        let (mut call, woken) = (pin!(call), Arc::new(Woken::default()));
        let waker = Waker::from(woken.clone());
        loop {
            // Poll outside `block_on`: a call may wait for the GIL, and must not stall other calls meanwhile.
            if let Poll::Ready(result) = call.as_mut().poll(&mut Context::from_waker(&waker)) {
                return result;
            }
            self.runtime.block_on(woken.0.notified());
        }
    }

    /// Drives I/O between calls, so that idle connections are released when the server closes them. Never returns.
    pub fn keep(&self) {
        loop {
            self.runtime.block_on(self.called.notified());
            sleep(PAUSE);
        }
    }
}

#[derive(Default)]
struct Woken(Notify);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.notify_one();
    }
}
