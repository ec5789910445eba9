//! Captures baokit's debug log to count its requests, and optionally writes it to a file along with the injected
//! faults. The file shows which reads needed more than one request, and what happened after each fault.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use ha_cluster::{Error, Result};
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::time::uptime;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

/// The number of requests that baokit has sent in this process.
pub(crate) static REQUESTS: AtomicU64 = AtomicU64::new(0);

/// The number of leader reads in this process, measured by counting their unwrap requests.
pub(crate) static LEADER_READS: AtomicU64 = AtomicU64::new(0);

static FILE: Mutex<Option<File>> = Mutex::new(None);

/// Logs baokit's requests and the injected faults to `file`.
///
/// # Errors
/// Fails if the file can't be created.
pub fn log_to(file: &Path) -> Result<()> {
    let failed = |error| format!("could not create the log file {}: {error}", file.display());
    start(Some(File::create(file).map_err(|error| Error::new(failed(error), "choose another file with --log"))?));
    Ok(())
}

/// Starts counting requests and writing to `file`. The subscriber is global, so later calls have no effect.
pub(crate) fn start(file: Option<File>) {
    let targets = Targets::new().with_target("baokit", Level::DEBUG).with_target("chaos", Level::INFO);
    let lines = tracing_subscriber::fmt().with_max_level(Level::DEBUG).with_ansi(false).with_timer(uptime());
    if lines.with_writer(|| Lines).finish().with(targets).try_init().is_ok() {
        *FILE.lock().unwrap_or_else(PoisonError::into_inner) = file;
    }
}

/// A log writer that counts requests and copies each line to `FILE`. Expects one complete line per call.
struct Lines;

impl Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        REQUESTS.fetch_add(u64::from(text.contains(" target=")), Ordering::Relaxed);
        LEADER_READS.fetch_add(u64::from(text.contains("/v1/sys/wrapping/unwrap")), Ordering::Relaxed);
        if let Some(file) = FILE.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
            // A full disk must not abort a test that takes hours.
            let _ = file.write_all(line);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
