//! SIGHUP handling: reloads the TLS files and the policy, and reopens the audit file, which may have been rotated.

use std::fs::File;
use std::path::PathBuf;

use baokit::Enforcer;
use baokit::service::{AuditQueue, JsonLines};
use tokio::signal::unix::Signal;

use crate::Error;
use crate::tls::Tls;

/// The destination of audit events.
#[derive(Clone)]
pub struct Audit {
    pub queue: AuditQueue,
    /// The audit file and its path, or `None` for standard error.
    file: Option<(PathBuf, JsonLines<File>)>,
}

impl Audit {
    pub fn open(path: Option<PathBuf>) -> Result<Self, Error> {
        let opened = path.map(|path| JsonLines::append(&path).map(|lines| (path, lines))).transpose();
        let file = opened.map_err(|error| format!("AUDIT_FILE: {error}"))?;
        let queue = match &file {
            Some((_, lines)) => AuditQueue::new(lines.clone()),
            None => AuditQueue::new(JsonLines::stderr()),
        };
        Ok(Self { queue: queue?, file })
    }

    fn reopen(&self) -> Result<(), Error> {
        let Some((path, lines)) = &self.file else { return Ok(()) };
        lines.reopen(path).map_err(|error| format!("AUDIT_FILE: {error}").into())
    }
}

/// Reloads all files on each signal, then verifies the rules again. If a file is invalid, its previous version stays in
/// use.
///
/// The client's CA files aren't handled here, because the client checks them before each new connection.
pub fn on_sighup(mut signals: Signal, tls: Option<Tls>, audit: Audit, enforcer: Enforcer) {
    tokio::spawn(async move {
        while signals.recv().await.is_some() {
            let (tls, audit, enforcer) = (tls.clone(), audit.clone(), enforcer.clone());
            // File I/O may block.
            let _ = baokit::threads::run_or_inline(move || reload(tls.as_ref(), &audit, &enforcer)).await;
        }
    });
}

fn reload(tls: Option<&Tls>, audit: &Audit, enforcer: &Enforcer) {
    let done = [tls.map_or(Ok(()), Tls::reload), audit.reopen(), enforcer.reload_rules().map_err(Error::from)];
    let errors: Vec<_> = done.into_iter().filter_map(Result::err).collect();
    for error in &errors {
        tracing::error!(target: "baokit", "SIGHUP: {error}; the old file stays in use");
    }
    if errors.is_empty() {
        tracing::info!(target: "baokit", "SIGHUP: all files were reloaded");
    }
    crate::check::verify_rules_in_background(enforcer.clone());
}
