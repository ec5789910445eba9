//! Runs the Go program in the folder `porcupine` on a history.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, fs};

use ha_cluster::{Error, Result};
use tokio::process::Command;

use super::history::History;
use crate::cluster::{new_folder, within};
use crate::progress;

const MODULE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/porcupine");

/// How long Go may take to compile and run the checker.
const LIMIT: Duration = Duration::from_secs(600);

/// Returns an explanation for each secret whose calls aren't linearizable. If there is any, keeps the history's file.
pub(super) async fn check(history: &History) -> Result<Vec<String>> {
    let file = write(history)?;
    let violations = run(&file).await?;
    if violations.is_empty() {
        fs::remove_file(file).map_err(failed)?;
    } else {
        progress(format_args!("the history is in {}", file.display()));
    }
    Ok(violations)
}

/// Returns the number of secrets whose calls aren't linearizable.
pub(super) async fn count(history: &History) -> Result<usize> {
    let file = write(history)?;
    let count = run(&file).await?.len();
    fs::remove_file(file).map_err(failed)?;
    Ok(count)
}

fn write(history: &History) -> Result<PathBuf> {
    let name = new_folder(&format!("baokit-history-{}", std::process::id()));
    let file = env::temp_dir().join(name).with_extension("jsonl");
    let lines: Result<Vec<_>, _> = history.entries.iter().map(serde_json::to_string).collect();
    fs::write(&file, lines.map_err(failed)?.join("\n")).map_err(failed)?;
    Ok(file)
}

async fn run(file: &Path) -> Result<Vec<String>> {
    let output = Command::new("go").args(["run", "."]).arg(file).current_dir(MODULE).kill_on_drop(true).output();
    let output = within(LIMIT, "the checker", output).await?.map_err(failed)?;
    if !output.status.success() {
        return Err(failed(format_args!("{}: {}", file.display(), String::from_utf8_lossy(&output.stderr).trim())));
    }
    serde_json::from_slice(&output.stdout).map_err(failed)
}

fn failed(reason: impl Display) -> Error {
    Error::new(format!("the history could not be checked: {reason}"), "check that Go 1.27 or later is on the PATH")
}
