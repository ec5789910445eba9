//! SIGHUP: reads the TLS files and the policy again, and reopens the audit's file, which another program may have renamed.

use std::fs::File;
use std::path::PathBuf;

use baokit::Enforcer;
use baokit::service::{AuditQueue, JsonLines};
use tokio::signal::unix::Signal;

use crate::Error;
use crate::tls::Tls;

/// Where the audit goes.
#[derive(Clone)]
pub struct Audit {
    pub queue: AuditQueue,
    /// The file with its path; none for standard error.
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

/// Reads all files again at each of these signals. If one can't be used, the old one stays.
///
/// The CA files of the client aren't here: it looks at them before each new connection.
pub fn on_hang_up(mut signals: Signal, tls: Option<Tls>, audit: Audit, enforcer: Enforcer) {
    tokio::spawn(async move {
        while signals.recv().await.is_some() {
            let (tls, audit, enforcer) = (tls.clone(), audit.clone(), enforcer.clone());
            // On a thread where it may wait for a file.
            let _ = tokio::task::spawn_blocking(move || reload(tls.as_ref(), &audit, &enforcer)).await;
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
        tracing::info!(target: "baokit", "SIGHUP: all files were read again");
    }
    crate::check::verify_rules_in_background(enforcer.clone());
}
