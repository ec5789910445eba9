//! The process's own signal dispositions.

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
        let _ = signal_hook::low_level::emulate_default_handler(signal_hook::consts::SIGINT);
    }
}
