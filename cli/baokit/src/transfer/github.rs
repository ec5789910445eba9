//! Sets variables for the later steps of a GitHub Actions job, and masks their values in its log.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};

use crate::environment::Environment;
use crate::error::{Error, FAILURE, Result};

/// The variables that control the runner and the actions of later steps.
const RESERVED_PREFIXES: [&str; 4] = ["ACTIONS_", "GITHUB_", "INPUT_", "RUNNER_"];

pub fn open(environment: &Environment) -> Result<File> {
    let missing = || Error::usage("GITHUB_ENV isn't set: --format github only works in a step of GitHub Actions");
    let path = environment.path("GITHUB_ENV").ok_or_else(missing)?;
    if is_diverted(io::stdout()) {
        return Err(Error::usage(
            "the masks must reach the job's log, and baokit writes $GITHUB_ENV itself: remove the redirection",
        ));
    }
    let file = OpenOptions::new().read(true).append(true).create(true).open(&path);
    file.and_then(end_last_line).map_err(|error| Error::io(path.display(), error))
}

/// Returns `true` if `stream` is a file or `/dev/null`, as after `>> "$GITHUB_ENV"`.
#[cfg(unix)]
pub fn is_diverted(stream: impl std::os::fd::AsFd + io::IsTerminal) -> bool {
    use rustix::fs::{FileType, fstat};

    match fstat(&stream).map(|status| FileType::from_raw_mode(status.st_mode)) {
        Ok(FileType::RegularFile) => true,
        Ok(FileType::CharacterDevice) => !stream.is_terminal(),
        _ => false,
    }
}

/// Returns `false`, because the standard library can't tell a file from a pipe here.
#[cfg(not(unix))]
pub fn is_diverted(_stream: impl io::IsTerminal) -> bool {
    false
}

fn end_last_line(mut file: File) -> io::Result<File> {
    let mut last = *b"\n";
    if file.metadata()?.len() > 0 {
        file.seek(SeekFrom::End(-1))?;
        file.read_exact(&mut last)?;
    }
    if last != *b"\n" {
        file.write_all(b"\n")?;
    }
    Ok(file)
}

pub fn is_reserved(name: &str) -> bool {
    // A secret named `token` under `github` is common, and the runner doesn't set this one.
    let name = name.to_ascii_uppercase();
    name != "GITHUB_TOKEN" && RESERVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Writes an entry of `$GITHUB_ENV`. The delimiter is random, so that no value can end the entry.
pub fn assign(out: &mut String, name: &str, value: &str) -> Result<()> {
    let mut random = [0; 16];
    baokit_os::random(&mut random).map_err(|_| Error::new(FAILURE, "the system has no source of randomness"))?;
    let delimiter = format!("baokit_{:032x}", u128::from_ne_bytes(random));
    out.extend([name, "<<", &delimiter, "\n", value, "\n", &delimiter]);
    Ok(())
}

/// Writes the commands that mask `value`. The runner masks its log line by line.
pub fn mask(out: &mut String, value: &str) {
    for line in value.split(['\r', '\n']).filter(|line| !line.trim().is_empty()) {
        out.push_str("::add-mask::");
        line.split_inclusive('%').for_each(|part| out.extend([part, if part.ends_with('%') { "25" } else { "" }]));
        out.push('\n');
    }
}
