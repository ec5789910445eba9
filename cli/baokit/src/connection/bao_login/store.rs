//! Stores and erases a login's token where `bao` does.

use std::fmt;
use std::io::{self, ErrorKind, Write};
use std::path::Path;
use std::process::{Command, Stdio};

use baokit::config::realm::Realm;
use baokit::{Provider, Settings};
use tempfile::NamedTempFile;
use zeroize::Zeroizing;

use super::BaoLogin;
use crate::connection::{SECRETS_API, as_written};
use crate::environment::Environment;
use crate::error::{Error, Result};

pub const TOKEN_PATHS: [&str; 2] = ["BAO_TOKEN_PATH", "VAULT_TOKEN_PATH"];

/// The place of one server's token. `Display` names it.
pub struct Store {
    login: BaoLogin,
    address: String,
}

impl Store {
    pub fn configured(environment: &Environment, settings: &Settings) -> Result<Self> {
        // As in `bao`, an empty BAO_TOKEN_PATH masks VAULT_TOKEN_PATH.
        let named = TOKEN_PATHS.into_iter().find(|name| environment.get(name).is_some());
        let login = match BaoLogin::configured(environment, settings.provider())? {
            BaoLogin::File(default) => {
                let path = named.and_then(|name| environment.path(name)).or(default);
                let missing = || Error::usage("there is no place for the token: set HOME or BAO_TOKEN_PATH");
                BaoLogin::File(Some(path.ok_or_else(missing)?))
            }
            helper => helper,
        };
        let address = settings.nodes().first().map(|node| as_written(node, environment));
        Ok(Self { login, address: address.unwrap_or_default() })
    }

    /// Returns `None` if nobody has logged in.
    pub fn token(&self) -> Result<Option<Zeroizing<String>>> {
        self.login.token(&self.address)
    }

    /// Fails if later commands couldn't tell a new login from the one that `bao` has stored.
    pub fn check_unambiguous(&self) -> Result<()> {
        match &self.login {
            BaoLogin::File(_) => Ok(()),
            BaoLogin::Helper(helper) => helper.check_no_other(None),
        }
    }

    pub fn save(&self, token: &str) -> Result<()> {
        self.change("store", token, |path| replace(path, token))
    }

    pub fn erase(&self) -> Result<()> {
        self.change("erase", "", |path| match std::fs::remove_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result,
        })
    }

    fn change(&self, operation: &str, input: &str, on_file: impl FnOnce(&Path) -> io::Result<()>) -> Result<()> {
        let result = match &self.login {
            BaoLogin::File(path) => path.as_deref().map_or(Ok(()), on_file),
            BaoLogin::Helper(helper) => feed(helper.command(operation, &self.address), input),
        };
        result.map_err(|error| Error::io(format_args!("can't {operation} the token in {self}"), error))
    }
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.login {
            BaoLogin::File(path) => path.iter().try_for_each(|path| f.write_str(super::token_file_name(path))),
            BaoLogin::Helper(helper) => write!(f, "the token helper {}", helper.path.display()),
        }
    }
}

/// Returns the names of the variables that take precedence over the stored login, if there are any.
pub fn overriding_variables(environment: &Environment) -> Option<String> {
    if environment.text(SECRETS_API).is_some() {
        return Some(SECRETS_API.to_owned());
    }
    let lookup = |name: &str| environment.text(name).filter(|_| !TOKEN_PATHS.contains(&name));
    // Without a credential, the settings are incomplete.
    Settings::from_lookup(Provider::OpenBao, lookup).ok()?;
    let names = Realm::of(Provider::OpenBao).map(|realm| realm.credentials().chain([realm.variable("AUTH_METHOD")]));
    let names: Vec<_> = names.into_iter().flatten().filter(|name| lookup(name).is_some()).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// Replaces the file atomically, with one that has mode 0600. Like `bao`, it replaces a symlink instead of its target.
fn replace(path: &Path, token: &str) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    if path.metadata().is_ok_and(|metadata| !metadata.is_file()) {
        return Err(io::Error::other("it isn't a regular file"));
    }
    let mut file = NamedTempFile::with_prefix_in(".baokit-token-", path.parent().unwrap_or(&path))?;
    file.write_all(token.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path).map(drop).map_err(|error| error.error)
}

fn feed(mut command: Command, input: &str) -> io::Result<()> {
    // The helper may prompt on standard error, and may echo the token on standard output.
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?;
    let written = child.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(input.as_bytes()));
    match child.wait()? {
        status if status.success() => written,
        status => Err(io::Error::other(format!("it failed ({status})"))),
    }
}
