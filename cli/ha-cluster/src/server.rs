//! Finds the OpenBao binary and verifies its version. The search order is `BAO_BIN`, `PATH`, then the binaries
//! installed by `tests/openbao/fetch`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use std::{env, fs};

use tokio::process::Command;
use tokio::time::timeout;

use crate::{Error, Result};

/// The timeout for `bao version`. The binary is large and may not be in the page cache.
const VERSION_TIMEOUT: Duration = Duration::from_secs(20);

/// An OpenBao binary and the version it reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Server {
    pub program: PathBuf,
    pub version: String,
}

/// Finds a binary of `version`, or of any version if `None`. `known` is where it was last found, and is tried first.
///
/// If `BAO_BIN` is set, it is the only candidate and must have the requested version.
pub(crate) async fn find(version: Option<&str>, known: Option<&Path>) -> Result<Server> {
    let wanted = version.map_or("OpenBao".to_owned(), |version| format!("OpenBao {version}"));
    if let Some(named) = env::var_os("BAO_BIN").filter(|named| !named.is_empty()) {
        let next = "set BAO_BIN to the `bao` binary of that version, or unset it";
        let found = query_version(Path::new(&named)).await.map_err(|reason| {
            Error::new(
                format!("BAO_BIN is set to {}, which is not OpenBao: {reason}", Path::new(&named).display()),
                next,
            )
        })?;
        return if version.is_none_or(|version| version == found.version) {
            Ok(found)
        } else {
            Err(Error::new(format!("BAO_BIN is OpenBao {}, but {wanted} is needed", found.version), next))
        };
    }
    let mut seen = Vec::new();
    for program in known.map(Path::to_owned).into_iter().chain(on_path("bao")).chain(fetched()) {
        match query_version(&program).await {
            Ok(found) if version.is_none_or(|version| version == found.version) => return Ok(found),
            Ok(found) => seen.push(format!("{} is {}", found.program.display(), found.version)),
            Err(reason) => seen.push(format!("{}: {reason}", program.display())),
        }
    }
    let seen = if seen.is_empty() { String::new() } else { format!(" ({})", seen.join("; ")) };
    Err(Error::new(
        format!("{wanted} was not found on PATH or among the binaries from tests/openbao/fetch{seen}"),
        "run tests/openbao/fetch in baokit's repository, or set BAO_BIN",
    ))
}

/// Returns the newest installed binary, or `BAO_BIN` if it is set.
pub(crate) async fn newest() -> Result<Server> {
    let any = find(None, None).await?;
    if env::var_os("BAO_BIN").is_some_and(|named| !named.is_empty()) {
        return Ok(any);
    }
    let mut all = vec![any];
    for program in on_path("bao").into_iter().chain(fetched()) {
        all.extend(query_version(&program).await.ok());
    }
    let newest = all.into_iter().max_by_key(|found| semver::Version::parse(&found.version).ok());
    newest.ok_or_else(|| Error::new("no OpenBao was found", "run tests/openbao/fetch in baokit's repository"))
}

/// Runs `program version` and parses the output. The error is a short reason.
async fn query_version(program: &Path) -> Result<Server, String> {
    let program = program.canonicalize().map_err(|error| error.to_string())?;
    let run = Command::new(&program)
        .arg("version")
        .env_clear()
        .env("PATH", crate::process::PATH)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = match timeout(VERSION_TIMEOUT, run).await {
        Err(_) => return Err(format!("`version` did not exit within {} s", VERSION_TIMEOUT.as_secs())),
        Ok(Err(error)) => return Err(error.to_string()),
        Ok(Ok(output)) => output,
    };
    let version = parse_version(&String::from_utf8_lossy(&output.stdout));
    version.map(|version| Server { program, version }).ok_or_else(|| "`version` printed no OpenBao version".to_owned())
}

/// Extracts the version from the output of `bao version`: `OpenBao v2.7.2 (…), built …` → `2.7.2`.
fn parse_version(text: &str) -> Option<String> {
    checked_version(text.strip_prefix("OpenBao ")?.split_whitespace().next()?).ok()
}

/// Validates a version and strips the `v` that `bao version` prints: `v2.7.2` → `2.7.2`.
pub(crate) fn checked_version(text: &str) -> Result<String> {
    let version = text.strip_prefix('v').unwrap_or(text);
    match semver::Version::parse(version) {
        Ok(_) => Ok(version.to_owned()),
        Err(error) => {
            Err(Error::usage(format!("{text:?} is not a valid OpenBao version: {error}"), "use one such as 2.7.2"))
        }
    }
}

/// Returns all files called `name` on `PATH`.
pub(crate) fn on_path(name: &str) -> Vec<PathBuf> {
    let folders = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&folders)
        .filter(|folder| folder.is_absolute())
        .map(|folder| folder.join(name))
        .filter(|program| program.is_file())
        .collect()
}

/// Returns the binaries that `tests/openbao/fetch` installed in the source tree, newest first.
fn fetched() -> Vec<PathBuf> {
    let servers =
        Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).map(|root| root.join("tests/openbao/.servers"));
    let folders = servers.and_then(|servers| fs::read_dir(servers).ok()).into_iter().flatten().flatten();
    let by_version: BTreeMap<_, _> = folders
        .filter_map(|folder| {
            Some((semver::Version::parse(folder.file_name().to_str()?).ok()?, folder.path().join("bao")))
        })
        .collect();
    by_version.into_values().rev().filter(|binary| binary.is_file()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_version_output_parses() {
        let real = "OpenBao v2.7.2 (9e0a0d3c3504a0a00b45e61355afac5e35c78379), committed 2026-10-26T20:32:27Z\n";
        assert_eq!(parse_version(real).as_deref(), Some("2.7.2"));
        assert_eq!(parse_version("OpenBao v2.8.0-beta1\n").as_deref(), Some("2.8.0-beta1"));
        for wrong in ["", "Vault v1.14.0 (x)", "OpenBao v", "OpenBao vx", "OpenBao v2;rm"] {
            assert_eq!(parse_version(wrong), None, "{wrong}");
        }
    }
}
