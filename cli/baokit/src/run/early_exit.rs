//! Lets signals end baokit as PID 1, as in a container, before it has started the command.
//!
//! The kernel discards a signal for PID 1 unless it has a handler. The command would then start after `docker stop`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::Result;

/// Until it is dropped, `SIGHUP`, `SIGINT`, `SIGQUIT` and `SIGTERM` make PID 1 exit with 128 plus their number.
pub struct EarlyExit(Arc<AtomicBool>);

impl EarlyExit {
    pub fn enable() -> Result<Self> {
        let is_enabled = Arc::new(AtomicBool::new(true));
        #[cfg(unix)]
        crate::signals::exit_as_init_while(&is_enabled)
            .map_err(|error| crate::error::Error::io("the signal handlers", error))?;
        Ok(Self(is_enabled))
    }
}

impl Drop for EarlyExit {
    fn drop(&mut self) {
        self.0.store(false, Ordering::SeqCst);
    }
}
