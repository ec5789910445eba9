//! Audit sinks for JSON lines and `tracing`.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{self, Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use baokit_service::audit::{Effect, Event, Kind, KvVersion, Sink, SinkFailed};
use tracing::Level;

/// An audit sink that writes each event as one line of JSON. Each line is a single write, so several processes can
/// append to the same file without interleaving.
///
/// Requests block on the write unless the sink is wrapped in an `AuditQueue`. A line that fails to
/// be written is dropped and counted, and can't corrupt the next one. Clones share the writer.
///
/// ```
/// use baokit::service::JsonLines;
/// use baokit_service::audit::Audit;
/// use baokit_service::settings::Settings;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let path = std::env::temp_dir().join(format!("baokit-audit-doc-{}.jsonl", std::process::id()));
/// let random = [7; 32]; // use the system's random source in real code
/// let audit = Audit::new(&Settings::from_lookup(|_| None)?, random)
///     .with_sink(JsonLines::append(&path)?)
///     .with_sink(JsonLines::stderr());
/// # drop(audit);
/// # std::fs::remove_file(path)?;
/// # Ok(())
/// # }
/// ```
pub struct JsonLines<W>(Arc<Mutex<Lines<W>>>);

struct Lines<W> {
    writer: W,
    /// Whether the last write failed and may have left a partial line.
    is_torn: bool,
    /// Whether the file ended in a partial line when it was opened, and no write has been attempted since.
    was_opened_torn: bool,
    /// The buffer for the current line, which is kept to avoid reallocating it.
    line: Vec<u8>,
    /// `None` unless the writer is a file that was opened by its path.
    source: Option<Source<W>>,
}

/// Where a writer came from, so that it can be replaced.
struct Source<W> {
    path: PathBuf,
    /// Returns a new writer if the given one has been deleted.
    recreate: fn(&W, &Path) -> io::Result<Option<W>>,
}

impl<W> Lines<W> {
    /// Replaces the file if it was deleted. Writes to a deleted file succeed, but can never be read.
    fn recreate_if_deleted(&mut self) -> io::Result<()> {
        if let Some(Source { path, recreate }) = &self.source
            && let Some(writer) = recreate(&self.writer, path)?
        {
            (self.writer, self.is_torn) = (writer, false);
            self.was_opened_torn = ends_in_partial_line(path);
            tracing::warn!("the audit file was deleted or replaced, and has been opened again");
        }
        Ok(())
    }
}

impl<W> Clone for JsonLines<W> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<W: Write + Send> JsonLines<W> {
    /// Creates a sink that writes to `writer`.
    pub fn new(writer: W) -> Self {
        let lines = Lines { writer, is_torn: false, was_opened_torn: false, line: Vec::new(), source: None };
        Self(Arc::new(Mutex::new(lines)))
    }

    fn lines(&self) -> MutexGuard<'_, Lines<W>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl JsonLines<File> {
    /// Appends to a file. A newly created file is readable only by its owner. On Unix, a deleted file is created again
    /// for the next event. A renamed one stays in use until [`reopen`](Self::reopen).
    ///
    /// If the file ends in a partial line, as it can after a full disk, the first event starts on a new line.
    ///
    /// # Errors
    /// Fails if the file can't be opened.
    pub fn append(path: impl AsRef<Path>) -> io::Result<Self> {
        let sink = Self::new(open(path.as_ref())?);
        sink.lines().source = Some(source(path.as_ref())?);
        sink.lines().was_opened_torn = ends_in_partial_line(path.as_ref());
        Ok(sink)
    }

    /// Reopens the file, for example after logrotate has renamed it.
    ///
    /// # Errors
    /// Fails if the file can't be opened, in which case the old file stays in use.
    pub fn reopen(&self, path: impl AsRef<Path>) -> io::Result<()> {
        let (writer, source) = (open(path.as_ref())?, source(path.as_ref())?);
        let mut lines = self.lines();
        // Keep `is_torn`, since this may be the same file.
        (lines.writer, lines.source) = (writer, Some(source));
        lines.was_opened_torn = ends_in_partial_line(path.as_ref());
        drop(lines);
        Ok(())
    }
}

fn source(path: &Path) -> io::Result<Source<File>> {
    let recreate = |file: &File, path: &Path| is_deleted(file).then(|| open(path)).transpose();
    // The working directory may change.
    Ok(Source { path: path::absolute(path)?, recreate })
}

#[cfg(unix)]
fn is_deleted(file: &File) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.is_file() && std::os::unix::fs::MetadataExt::nlink(&metadata) == 0)
}

#[cfg(not(unix))]
fn is_deleted(_: &File) -> bool {
    false
}

fn open(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.append(true).create(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.open(path)
}

/// Returns `true` if `path` is a regular file whose last byte isn't a line break. Errors are ignored, because the
/// service may be allowed to append to its log without being allowed to read it.
fn ends_in_partial_line(path: &Path) -> bool {
    let last_byte = || -> io::Result<[u8; 1]> {
        let mut file = File::open(path)?;
        let mut byte = [0];
        file.seek(SeekFrom::End(-1))?;
        file.read_exact(&mut byte)?;
        Ok(byte)
    };
    // Opening a pipe or a device for reading could block.
    let is_regular = fs::metadata(path).is_ok_and(|metadata| metadata.is_file());
    is_regular && last_byte().is_ok_and(|byte| byte != *b"\n")
}

// On Workers, the standard streams discard everything.
#[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
impl JsonLines<io::Stdout> {
    /// Creates a sink that writes to standard output.
    #[must_use]
    pub fn stdout() -> Self {
        Self::new(io::stdout())
    }
}

#[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
impl JsonLines<io::Stderr> {
    /// Creates a sink that writes to standard error.
    #[must_use]
    pub fn stderr() -> Self {
        Self::new(io::stderr())
    }
}

impl<W: Write + Send> Sink for JsonLines<W> {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        let mut lines = self.lines();
        let opened = lines.recreate_if_deleted();
        let Lines { writer, is_torn, was_opened_torn, line, .. } = &mut *lines;
        line.clear();
        // Terminate any partial line left by a failed write, whether of this process or an earlier one.
        line.extend((std::mem::take(was_opened_torn) || *is_torn).then_some(b'\n'));
        serde_json::to_writer(&mut *line, event).map_err(|_| SinkFailed)?;
        line.push(b'\n');
        // Set the flag before writing, in case the writer panics.
        let was_torn = std::mem::replace(is_torn, true);
        let written = opened.and_then(|()| writer.write_all(line)).and_then(|()| writer.flush());
        *is_torn = written.is_err();
        drop(lines);
        written.map_err(|error| {
            if !was_torn {
                tracing::error!(%error, "an audit event can't be written");
            }
            SinkFailed
        })
    }
}

/// An audit sink that emits `tracing` events with the target `baokit::audit`: `INFO` for permitted operations that
/// succeeded, `WARN` for everything else. OpenTelemetry subscribers export the fields as attributes.
///
/// | attribute | event field |
/// |---|---|
/// | `event.name` | `event` |
/// | `enduser.id`, `enduser.unproven` | `subject`, `subject_unproven` |
/// | `token.issuer`, `token.client_id` | `issuer`, `client_id` |
/// | `tenant.id`, `enduser.tenant` | `tenant_id`, `caller_tenant` |
/// | `secret.purpose`, `secret.effect`, `secret.ref`, `secret.salt_id` | `purpose`, `effect`, `resource_ref`, `salt_id` |
/// | `secret.decision_id`, `secret.policy_version` | `decision_id`, `policy_version` |
/// | `secret.version` | `kv_version`: `4`, `1,2`, or `3->4` for an update |
/// | `error.type` | `code` |
/// | `system.id`, `workflow.run_id`, `workflow.node_id` | `system_id`, `workflow_run_id`, `node_id` |
/// | `correlation.id`, `trace_id` | `correlation_id`, `trace_id` |
/// | `token.jti`, `token.cnf.jkt`, `tls.client.thumbprint` | `token_jti`, `cnf_jkt`, `mtls_thumbprint` |
/// | `secret.sampled`, `event.time` | `sampled`, `ts` |
/// | `secret.secret_ref`, `secret.version_count` | `secret_ref`, `kv_version_count` |
/// | `secret.source_id`, `secret.sequence` | `source_id`, `sequence` |
///
/// Fields without a value are omitted.
#[derive(Clone, Copy, Debug, Default)]
pub struct TracingSink;

impl Sink for TracingSink {
    fn record(&self, event: &Event) -> Result<(), SinkFailed> {
        if event.effect == Effect::Permit && event.event != Kind::Error {
            emit!(Level::INFO, event);
        } else {
            emit!(Level::WARN, event);
        }
        Ok(())
    }
}

/// Emits an audit event at `$level`. This is a macro because `tracing` needs the level at compile time.
macro_rules! emit {
    ($level:expr, $event:ident) => {
        tracing::event!(
            target: "baokit::audit",
            $level,
            event.name = $event.event.as_str(),
            event.time = $event.ts.as_str(),
            tenant.id = $event.tenant_id.as_str(),
            enduser.id = $event.subject.as_str(),
            enduser.unproven = $event.subject_unproven.then_some(true),
            enduser.tenant = $event.caller_tenant.as_deref(),
            token.issuer = $event.issuer.as_deref(),
            token.client_id = $event.client_id.as_deref(),
            secret.purpose = $event.purpose.as_str(),
            secret.effect = $event.effect.as_str(),
            secret.r#ref = $event.resource_ref.as_deref(),
            secret.salt_id = $event.salt_id.as_str(),
            secret.decision_id = $event.decision_id.as_deref(),
            secret.policy_version = $event.policy_version.as_deref(),
            secret.version = $event.kv_version.as_ref().map(version).as_deref(),
            error.r#type = $event.code,
            system.id = $event.system_id.as_deref(),
            workflow.run_id = $event.workflow_run_id.as_deref(),
            workflow.node_id = $event.node_id.as_deref(),
            correlation.id = $event.correlation_id.as_deref(),
            trace_id = $event.trace_id.as_deref(),
            token.jti = $event.token_jti.as_deref(),
            token.cnf.jkt = $event.cnf_jkt.as_deref(),
            tls.client.thumbprint = $event.mtls_thumbprint.as_deref(),
            secret.sampled = $event.sampled,
            secret.secret_ref = $event.secret_ref.as_deref(),
            secret.version_count = $event.kv_version_count,
            secret.source_id = $event.source_id.as_str(),
            secret.sequence = $event.sequence,
        )
    };
}
use emit;

fn version(version: &KvVersion) -> String {
    match version {
        KvVersion::One(version) => version.to_string(),
        KvVersion::Several(versions) => versions.iter().map(u64::to_string).collect::<Vec<_>>().join(","),
        KvVersion::Replaced { old, new } => format!("{}->{new}", old.map(|old| old.to_string()).unwrap_or_default()),
        _ => String::new(),
    }
}
