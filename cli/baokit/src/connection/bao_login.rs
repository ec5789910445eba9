//! Finds the token that `bao login` stored: in `~/.vault-token`, or with a token helper.

pub mod store;

use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use baokit::MAX_CREDENTIAL;
use zeroize::Zeroizing;

use crate::environment::Environment;
use crate::error::{Error, FAILURE, Result};

const MAX_CONFIG: usize = 64 * 1024;
const MAX_TOKEN: usize = MAX_CREDENTIAL + "\r\n".len();

pub enum BaoLogin {
    /// `None` without a home directory.
    File(Option<PathBuf>),
    /// The helper's path, and the shell that runs it.
    Helper(PathBuf, Option<PathBuf>),
}

impl BaoLogin {
    /// Reads `bao`'s configuration, from `BAO_CONFIG_PATH` or `~/.bao`, or else `vault`'s from `~/.vault`.
    pub fn configured(environment: &Environment) -> Result<Self> {
        let home = environment.path("HOME").or_else(|| environment.path("USERPROFILE"));
        let named = environment.path("BAO_CONFIG_PATH").or_else(|| environment.path("VAULT_CONFIG_PATH"));
        let in_home = |name| Some(home.as_ref()?.join(name)).filter(|path| path.is_file());
        let path = named.or_else(|| in_home(".bao")).or_else(|| in_home(".vault"));
        if let Some(path) = path
            && let Some(config) = read(&path, MAX_CONFIG)?
            && let Some(helper) = token_helper(&config).map_err(|error| error.context(path.display()))?
        {
            return Ok(Self::Helper(helper, environment.path("SHELL")));
        }
        Ok(Self::File(home.map(|home| home.join(".vault-token"))))
    }

    /// Returns `false` if it is certain that nobody has logged in.
    pub fn may_exist(&self) -> bool {
        match self {
            Self::File(path) => path.as_ref().is_some_and(|path| path.exists()),
            Self::Helper(..) => true,
        }
    }

    /// Returns the token that is stored for `address`, or `None` if nobody has logged in.
    pub fn token(&self, address: &str) -> Result<Option<Zeroizing<String>>> {
        let text = match self {
            Self::File(None) => None,
            Self::File(Some(path)) => read(path, MAX_TOKEN)?,
            Self::Helper(helper, shell) => Some(run(helper, command(helper, shell.as_deref(), "get", address))?),
        };
        let token = text.map(|text| Zeroizing::new(text.trim_start_matches('\u{feff}').trim().to_owned()));
        Ok(token.filter(|token| !token.is_empty()))
    }
}

/// Returns the file's content, or `None` if it doesn't exist.
fn read(path: &Path, limit: usize) -> Result<Option<Zeroizing<String>>> {
    let too_long = || format!("it is longer than {limit} bytes");
    match baokit_os::open_regular(path).and_then(|file| baokit_os::read_text(file, limit, too_long)) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io(path.display(), error)),
    }
}

/// Parses the configuration's only setting, `token_helper = "/path"`, which may also be written as JSON.
fn token_helper(config: &str) -> Result<Option<PathBuf>> {
    let config = config.trim_start_matches('\u{feff}');
    let value = match serde_json::from_str::<serde_json::Value>(config) {
        Ok(json) => json.get("token_helper").cloned(),
        Err(_) => {
            let assignment = |line: &'_ str| {
                Some(line.trim().strip_prefix("token_helper")?.trim_start().strip_prefix('=')?.to_owned())
            };
            // HCL quotes strings like JSON. Parse only the first value, because a comment may follow it.
            let first =
                |text: String| serde_json::Deserializer::from_str(&text).into_iter().next().and_then(Result::ok);
            config.lines().find_map(assignment).map(|text| first(text).unwrap_or_default())
        }
    };
    match value.as_ref().map(serde_json::Value::as_str) {
        None | Some(Some("")) => Ok(None),
        Some(Some(path)) if Path::new(path).is_absolute() => Ok(Some(path.into())),
        Some(_) => Err(Error::usage("token_helper must be an absolute path in double quotes")),
    }
}

/// Builds the command as `bao` does. A helper may have no `#!` line, and may store a token for each address.
fn command(helper: &Path, shell: Option<&Path>, operation: &str, address: &str) -> Command {
    let mut command;
    if cfg!(windows) {
        // The standard library runs batch files through cmd.
        command = Command::new(helper);
        command.arg(operation);
    } else {
        let mut script = String::new();
        crate::shell::quote(&mut script, &helper.to_string_lossy());
        command = Command::new(shell.unwrap_or(Path::new("/bin/sh")));
        command.arg("-c").arg(format!("{script} {operation}"));
    }
    command.envs([("BAO_ADDR", address), ("VAULT_ADDR", address)]);
    command
}

fn run(helper: &Path, command: Command) -> Result<Zeroizing<String>> {
    let subject = format!("the token helper {}", helper.display());
    let (status, stdout) = get(command).map_err(|error| Error::io(&subject, error))?;
    match (std::str::from_utf8(&stdout), status.filter(|status| !status.success())) {
        (Ok(token), None) => Ok(Zeroizing::new(token.to_owned())),
        (Ok(_), Some(status)) => Err(Error::new(FAILURE, format!("{subject} failed ({status}): run `baokit login`"))),
        (Err(_), _) => Err(Error::new(FAILURE, format!("{subject} didn't print a token: run `baokit login`"))),
    }
}

/// Returns the status and the output. The status is `None` if the supervisor, which reaps every child, took it.
fn get(mut command: Command) -> io::Result<(Option<ExitStatus>, Zeroizing<Vec<u8>>)> {
    // The helper may prompt on standard error, but standard input belongs to the command.
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    // A reallocation would leave a copy of the token behind.
    let mut stdout = Zeroizing::new(Vec::with_capacity(MAX_TOKEN + 2));
    if let Some(pipe) = &mut child.stdout {
        pipe.take(MAX_TOKEN as u64 + 1).read_to_end(&mut stdout)?;
    }
    if stdout.len() > MAX_TOKEN {
        child.kill()?;
        child.wait()?;
        return Err(io::Error::other(format!("its output is longer than {MAX_TOKEN} bytes")));
    }
    Ok((child.wait().ok(), stdout))
}
