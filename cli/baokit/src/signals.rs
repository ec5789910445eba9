//! The process's own signal dispositions.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};

/// Returns `true` if the signal is ignored, as with `nohup`. Only Linux tells without `unsafe` code.
pub fn is_ignored(number: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (number - 1)) != 0)
}

/// Dies of `SIGINT`, because a shell stops its script only then. Returns in PID 1, which the signal can't kill.
pub fn die_of_interrupt() {
    if !rustix::process::getpid().is_init() {
        // If it fails, the caller exits with 130.
        let _ = signal_hook::low_level::emulate_default_handler(SIGINT);
    }
}

/// In PID 1, makes the terminating signals exit while `condition` is set. It also works during a blocking call.
pub fn exit_as_init_while(condition: &Arc<AtomicBool>) -> io::Result<()> {
    if !rustix::process::getpid().is_init() {
        return Ok(());
    }
    // A handler would undo `nohup`.
    for signal in [SIGHUP, SIGINT, SIGQUIT, SIGTERM].into_iter().filter(|signal| !is_ignored(*signal)) {
        signal_hook::flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(condition))?;
    }
    Ok(())
}
