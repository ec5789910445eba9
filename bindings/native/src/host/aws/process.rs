//! Runs a `credential_process`. Its arguments and its output may hold keys, so errors quote neither.

use std::io;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use baokit_core::http::{Failure, FailureKind};
use reqsign_core::time::Timestamp;
use secrecy::SecretString;
use serde::Deserialize;
use zeroize::Zeroizing;

use super::ini::{Quoting, words};
use super::{Keys, permanent};

const MAX_OUTPUT: usize = 64 * 1024;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Output {
    version: u32,
    access_key_id: String,
    secret_access_key: SecretString,
    session_token: Option<SecretString>,
    expiration: Option<String>,
}

pub(super) async fn keys(command: &str) -> Result<Keys, Failure> {
    let words = words(command, if cfg!(windows) { Quoting::Windows } else { Quoting::Posix });
    let words = Zeroizing::new(words.ok_or_else(|| permanent("the command has an unmatched quote"))?);
    let (program, arguments) = words.split_first().ok_or_else(|| permanent("the command is empty"))?;
    let output = Process::output(program, arguments).await.map_err(|error| failure(&error))?;
    // serde_json would copy a string into its error, which isn't wiped.
    let is_object = output.trim_ascii_start().starts_with(b"{");
    let Some(Ok(output @ Output { version: 1, .. })) = is_object.then(|| serde_json::from_slice(&output)) else {
        return Err(permanent("its output must be a JSON object with Version 1, AccessKeyId and SecretAccessKey"));
    };
    if output.expiration.is_some_and(|time| time.parse::<Timestamp>().is_ok_and(|time| time <= Timestamp::now())) {
        return Err(permanent("the Expiration of its keys has passed"));
    }
    Ok(Keys { id: output.access_key_id, secret: output.secret_access_key, token: output.session_token })
}

fn failure(error: &io::Error) -> Failure {
    // The limit on processes and threads is reached, so a retry may succeed.
    if error.kind() == io::ErrorKind::WouldBlock {
        return Failure::new(FailureKind::Connect, error.to_string());
    }
    permanent(error.to_string())
}

/// A `credential_process`. It is killed on drop, so that it ends with the operation's deadline.
struct Process(Child);

impl Process {
    async fn output(program: &str, arguments: &[String]) -> io::Result<Zeroizing<Vec<u8>>> {
        let mut process =
            Self(Command::new(program).args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?);
        let pipe = process.0.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let output = crate::threads::run(move || baokit_os::read_bytes(pipe, MAX_OUTPUT)).await?;
        let output = output.map_err(|error| io::Error::other(format!("its output can't be read: {error}")))?;
        // The operation's deadline bounds this loop.
        loop {
            match process.0.try_wait()? {
                Some(status) if status.success() => return Ok(output),
                Some(status) => return Err(io::Error::other(status.to_string())),
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.0.kill().is_ok() {
            let _ = self.0.wait();
        }
    }
}
