//! Waits for a signal that would otherwise end a command before it cleans up.

use std::future::pending;

/// Waits for SIGHUP, SIGINT, SIGQUIT or SIGTERM, and returns 128 plus the signal's number.
pub async fn wait() -> u8 {
    wait_except(|_| false).await
}

/// Like [`wait`], but ignores a signal if `is_ignored` returns `true` for its code.
#[cfg(unix)]
pub async fn wait_except(is_ignored: impl Fn(u8) -> bool) -> u8 {
    use tokio::signal::unix::{SignalKind, signal};

    let is_ignored = &is_ignored;
    // A handler would undo `nohup`.
    let received = |number: u8| async move {
        if !crate::signals::is_ignored(number.into())
            && let Ok(mut signals) = signal(SignalKind::from_raw(number.into()))
        {
            while signals.recv().await.is_some() {
                if !is_ignored(128 + number) {
                    return 128 + number;
                }
            }
        }
        pending().await
    };
    // POSIX fixes these numbers.
    futures_util::future::select_all([1, 2, 3, 15].map(|number| Box::pin(received(number)))).await.0
}

/// Waits for a Ctrl-C that isn't ignored, and returns the exit code for SIGINT.
#[cfg(not(unix))]
pub async fn wait_except(is_ignored: impl Fn(u8) -> bool) -> u8 {
    use crate::error::INTERRUPTED;

    while tokio::signal::ctrl_c().await.is_ok() {
        if !is_ignored(INTERRUPTED) {
            return INTERRUPTED;
        }
    }
    pending().await
}
