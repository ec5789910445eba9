//! Checks a cluster and its clients' settings for common production problems, such as unhealthy nodes, non-expiring or
//! overly broad access, and expiring certificates.
//!
//! ```no_run
//! # async fn example() -> baokit::Result<()> {
//! use baokit::doctor::Facts;
//!
//! let mut facts = Facts::new();
//! facts.ask(&baokit::Client::from_env()?).await;
//! let report = facts.report();
//! println!("{report}");
//! std::process::exit(report.exit_status().into());
//! # }
//! ```
//!
//! Gather [`Facts`] first, then evaluate them with [`Facts::report`], which does no I/O. [`CHECKS`] lists all checks.
//! `docs/doctor.md` in the repository has the policy that the client's token needs. Reports never contain a secret, a
//! token or an accessor.

mod access;
mod certificate;
mod checks;
mod cluster;
#[doc(hidden)]
pub mod dotenv;
mod env_file;
mod facts;
mod gather;
mod policy;
mod settings;
#[cfg(test)]
mod tests;

use std::fmt;

use serde::Serialize;

pub use self::certificate::shown_certificates;
pub use self::checks::{CHECKS, Check};
pub use self::facts::Facts;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Something is broken or exposed.
    Error,
    /// Harmless until another component fails or a credential leaks.
    Warning,
    /// Informational; no action is required.
    Note,
}

/// A problem found by a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The check's stable code, such as `NODE_SEALED`.
    pub code: &'static str,
    /// The severity of this finding, which may differ from the check's default.
    pub severity: Severity,
    /// What is wrong, and where.
    pub what: String,
    /// Why the problem matters.
    pub reason: &'static str,
    /// The command or configuration change that fixes the problem.
    pub fix: String,
}

/// A check that could not be run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Unchecked {
    /// What wasn't checked.
    pub what: String,
    /// The cause, and how to fix it.
    pub reason: String,
}

/// The result of running all checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// A one-line summary of the cluster, or empty if none was queried.
    pub cluster: String,
    /// The findings, most severe first.
    pub findings: Vec<Finding>,
    /// The checks that could not be run.
    pub unchecked: Vec<Unchecked>,
    /// Items that were skipped, for example because there are too many.
    pub left_out: Vec<String>,
}

impl Report {
    /// Returns a process exit status: 1 if there is an error or a warning, otherwise 2 if a check could not be run,
    /// otherwise 0.
    #[must_use]
    pub fn exit_status(&self) -> u8 {
        match self.findings.iter().any(|finding| finding.severity < Severity::Note) {
            true => 1,
            false if !self.unchecked.is_empty() => 2,
            false => 0,
        }
    }

    /// Serializes the report as a JSON object.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default()
    }

    fn count(&self, severity: Severity) -> usize {
        self.findings.iter().filter(|finding| finding.severity == severity).count()
    }
}

/// The maximum number of findings per code in the text report.
const MAX_PER_CODE: usize = 8;

/// Formats a human-readable report, truncating long runs of findings with the same code.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.cluster.is_empty() {
            writeln!(f, "{}\n", self.cluster)?;
        }
        for same in self.findings.chunk_by(|one, other| (one.code, one.severity) == (other.code, other.severity)) {
            for finding in same.iter().take(MAX_PER_CODE) {
                let Finding { code, severity, what, .. } = finding;
                writeln!(f, "{severity:<8} {code}: {what}")?;
                for line in finding.fix.lines() {
                    writeln!(f, "           {line}")?;
                }
            }
            if let Some(more) = same.len().checked_sub(MAX_PER_CODE).filter(|more| *more > 0) {
                writeln!(f, "           … and {more} more, listed in the JSON report")?;
            }
            if let Some(first) = same.first() {
                writeln!(f, "         Why: {}\n", first.reason)?;
            }
        }
        for Unchecked { what, reason } in &self.unchecked {
            writeln!(f, "not checked: {what}: {reason}")?;
        }
        for what in &self.left_out {
            writeln!(f, "left out: {what}")?;
        }
        let [errors, warnings, notes] = [Severity::Error, Severity::Warning, Severity::Note].map(|it| self.count(it));
        write!(f, "errors: {errors}, warnings: {warnings}, notes: {notes}, not checked: {}", self.unchecked.len())
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Error => "error",
            Self::Warning => "warning",
            Self::Note => "note",
        })
    }
}

/// Quotes an untrusted name as a single shell argument.
fn shell_quote(name: &str) -> String {
    let name = name.replace(char::is_control, "\u{fffd}");
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:@".contains(c);
    if !name.is_empty() && name.chars().all(is_plain) { name } else { format!("'{}'", name.replace('\'', r"'\''")) }
}
