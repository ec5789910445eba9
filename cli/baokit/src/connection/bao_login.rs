//! Finds the token that `bao login` stored: in `~/.vault-token`, or with a token helper.

pub mod store;

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};

use baokit::config::quotable_path;
use baokit::{MAX_CREDENTIAL, Provider, SettingsBuilder};
use zeroize::Zeroizing;

use crate::environment::Environment;
use crate::error::{Error, FAILURE, Result};

const MAX_CONFIG: usize = 64 * 1024;
const MAX_TOKEN: usize = MAX_CREDENTIAL + "\r\n".len();

pub enum BaoLogin {
    /// `None` without a home directory.
    File(Option<PathBuf>),
    Helper(Helper),
}

pub struct Helper {
    path: PathBuf,
    /// The shell that runs it.
    shell: Option<PathBuf>,
    /// If only Vault's configuration names the helper: the file in which `bao` stores its token instead.
    file_of_bao: Option<PathBuf>,
}

impl BaoLogin {
    /// Reads `bao`'s configuration, from `BAO_CONFIG_PATH` or `~/.bao`, or else `vault`'s from `~/.vault` if the
    /// address is meant for `vault`.
    pub fn configured(environment: &Environment, provider: Provider) -> Result<Self> {
        let home = environment.path("HOME").or_else(|| environment.path("USERPROFILE"));
        let named = environment.path("BAO_CONFIG_PATH").or_else(|| environment.path("VAULT_CONFIG_PATH"));
        let in_home = |name| Some(home.as_ref()?.join(name)).filter(|path| path.is_file());
        let file = home.as_ref().map(|home| home.join(".vault-token"));
        let (config, file_of_bao) = match named.or_else(|| in_home(".bao")) {
            Some(config) => (Some(config), None),
            None => (in_home(".vault").filter(|_| is_meant_for_vault(environment, provider)), file.clone()),
        };
        if let Some(config) = config
            && let Some(text) = read(&config, config.display(), MAX_CONFIG)?
            && let Some(path) = token_helper(&text).map_err(|error| error.context(config.display()))?
        {
            return Ok(Self::Helper(Helper { path, shell: environment.path("SHELL"), file_of_bao }));
        }
        Ok(Self::File(file))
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
        match self {
            Self::File(path) => token_in(path.as_deref()),
            Self::Helper(helper) => {
                let token = trimmed(&run(&helper.path, helper.command("get", address))?);
                helper.check_no_other(token.as_ref())?;
                Ok(token)
            }
        }
    }
}

impl Helper {
    /// Fails if `bao` has stored another token than `own`. `bao` reads `VAULT_ADDR` too, so either token may be the
    /// one for this server, and the other must not reach it.
    fn check_no_other(&self, own: Option<&Zeroizing<String>>) -> Result<()> {
        let Some(file) = &self.file_of_bao else { return Ok(()) };
        if token_in(Some(file))?.is_none_or(|other| Some(&other) == own) {
            return Ok(());
        }
        Err(Error::usage(format!(
            "it is unclear which login is for this server: `vault` uses the token helper {}, and `bao` has a token in \
             {}. For OpenBao, set BAO_ADDR. For Vault, set VAULT_CONFIG_PATH=$HOME/.vault, or remove that file",
            self.path.display(),
            file.display()
        )))
    }

    /// Builds the command as `bao` does. A helper may have no `#!` line, and may store a token for each address.
    fn command(&self, operation: &str, address: &str) -> Command {
        let mut command;
        if cfg!(windows) {
            // The standard library runs batch files through cmd.
            command = Command::new(&self.path);
            command.arg(operation);
        } else {
            let mut script = String::new();
            crate::shell::quote(&mut script, &self.path.to_string_lossy());
            command = Command::new(self.shell.as_deref().unwrap_or(Path::new("/bin/sh")));
            command.arg("-c").arg(format!("{script} {operation}"));
        }
        command.envs([("BAO_ADDR", address), ("VAULT_ADDR", address)]);
        command
    }
}

/// Returns `true` if the address comes from one of Vault's variables, and no variable names a token file for `bao`.
fn is_meant_for_vault(environment: &Environment, provider: Provider) -> bool {
    let address = |is_read: &dyn Fn(&str) -> bool| {
        let lookup = |name: &str| environment.text(name).filter(|_| is_read(name));
        let settings = SettingsBuilder::from_lookup(provider, lookup).without_credential().build().ok()?;
        settings.nodes().first().cloned()
    };
    let is_vaults = |name: &str| name.starts_with("VAULT_") || name.starts_with("HASHICORP_");
    let Some(used) = address(&|_| true) else { return false };
    // People often set BAO_ADDR and VAULT_ADDR to the same OpenBao server.
    let is_openbao = provider != Provider::HashiCorp && address(&|name| !is_vaults(name)).as_ref() == Some(&used);
    let has_token_path = store::TOKEN_PATHS.iter().any(|name| environment.text(name).is_some());
    address(&is_vaults) == Some(used) && !is_openbao && !has_token_path
}

fn token_in(path: Option<&Path>) -> Result<Option<Zeroizing<String>>> {
    let Some(path) = path else { return Ok(None) };
    Ok(read(path, token_file_name(path), MAX_TOKEN)?.and_then(|text| trimmed(&text)))
}

/// Returns the token in `text`, or `None` if it is blank.
fn trimmed(text: &str) -> Option<Zeroizing<String>> {
    let token = text.trim();
    (!token.is_empty()).then(|| Zeroizing::new(token.to_owned()))
}

/// Returns the file's content, or `None` if it doesn't exist.
fn read(path: &Path, name: impl Display, limit: usize) -> Result<Option<Zeroizing<String>>> {
    match baokit_os::open_regular(path).and_then(|file| baokit_os::read_text(file, limit)) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io(name, error)),
    }
}

/// Returns how messages refer to the token's file. `BAO_TOKEN_PATH` may hold a token instead of a path.
fn token_file_name(path: &Path) -> &str {
    path.to_str().and_then(quotable_path).unwrap_or("the token's file")
}

/// Parses the configuration's only setting, `token_helper = "/path"`, which may also be written as JSON.
fn token_helper(config: &str) -> Result<Option<PathBuf>> {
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

fn run(helper: &Path, command: Command) -> Result<Zeroizing<String>> {
    let subject = format!("the token helper {}", helper.display());
    let (status, stdout) = get(command).map_err(|error| Error::io(&subject, error))?;
    match status.filter(|status| !status.success()) {
        Some(status) => Err(Error::new(FAILURE, format!("{subject} failed ({status}): run `baokit login`"))),
        None => Ok(stdout),
    }
}

/// Returns the status and the output. The status is `None` if the supervisor, which reaps every child, took it.
fn get(mut command: Command) -> io::Result<(Option<ExitStatus>, Zeroizing<String>)> {
    // The helper may prompt on standard error, but standard input belongs to the command.
    let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?;
    let pipe = child.stdout.as_mut().ok_or(ErrorKind::BrokenPipe)?;
    let stdout = match baokit_os::read_text(pipe, MAX_TOKEN) {
        Ok(stdout) => stdout,
        Err(error) => {
            child.kill()?;
            child.wait()?;
            return Err(io::Error::other(format!("it didn't print a token ({error}): run `baokit login`")));
        }
    };
    Ok((child.wait().ok(), stdout))
}
