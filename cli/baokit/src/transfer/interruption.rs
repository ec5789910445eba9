//! Waits for a signal that would otherwise end a command before it cleans up.

use std::future::pending;

/// Waits for SIGHUP, SIGINT, SIGQUIT or SIGTERM, and returns 128 plus the signal's number.
#[cfg(unix)]
pub async fn wait() -> u8 {
    use tokio::signal::unix::{SignalKind, signal};

    // A handler would undo `nohup`.
    let received = |number: u8| async move {
        if !crate::signals::is_ignored(number.into())
            && let Ok(mut signals) = signal(SignalKind::from_raw(number.into()))
            && signals.recv().await.is_some()
        {
            return 128 + number;
        }
        pending().await
    };
    // POSIX fixes these numbers.
    futures_util::future::select_all([1, 2, 3, 15].map(|number| Box::pin(received(number)))).await.0
}

/// Waits for Ctrl-C, and returns the exit code for SIGINT.
#[cfg(not(unix))]
pub async fn wait() -> u8 {
    match tokio::signal::ctrl_c().await {
        Ok(()) => crate::error::INTERRUPTED,
        Err(_) => pending().await,
    }
}
