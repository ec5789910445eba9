//! Starts the async runtime within the thread limit. A container may see 96 cores, and be allowed only 40 threads.

use std::num::NonZeroUsize;
use std::thread::available_parallelism;

use baokit::threads::{ADVICE, available};
use tokio::runtime::{Builder, Runtime};

use crate::Error;

/// The threads needed besides the main one: the log, the audit log, a worker, DNS lookups and file I/O.
const MIN_THREADS: usize = 5;
/// How many threads the workers should leave for DNS lookups and file I/O.
const SPARE_THREADS: usize = 8;

/// Fails if the service can't start its threads. Call it before starting the log, whose library would panic.
pub fn require_threads() -> Result<(), Error> {
    let free = available(MIN_THREADS);
    if free < MIN_THREADS {
        return Err(format!("could start only {free} of the {MIN_THREADS} threads that it needs; {ADVICE}").into());
    }
    Ok(())
}

/// Starts a worker for each core, or as many as the thread limit allows.
pub fn start() -> Result<Runtime, Error> {
    let wanted = wanted_workers()?;
    let free = available(wanted.saturating_add(SPARE_THREADS));
    let workers = free.saturating_sub(SPARE_THREADS).max(1);
    if workers < wanted {
        tracing::warn!(target: "baokit", "using {workers} of {wanted} worker threads; set TOKIO_WORKER_THREADS, or {ADVICE}");
    }
    let runtime = Builder::new_multi_thread().worker_threads(workers).enable_all().build();
    runtime.map_err(|error| format!("could not start the async runtime: {error}").into())
}

/// Returns the number of workers that tokio would start.
fn wanted_workers() -> Result<usize, Error> {
    let count = match std::env::var("TOKIO_WORKER_THREADS") {
        Ok(count) => count.parse().map_err(|_| "TOKIO_WORKER_THREADS must be a positive number")?,
        Err(_) => available_parallelism().unwrap_or(NonZeroUsize::MIN),
    };
    Ok(count.get())
}
