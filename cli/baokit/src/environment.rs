//! A set of environment variables: the process's own, or those that a child will get.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;

/// Each name and value, by its [`identity`]. It has no `Debug`, because values may be secret.
#[derive(Clone, Default)]
pub struct Environment(BTreeMap<OsString, (OsString, OsString)>);

/// Returns the form in which names are compared. Windows ignores their case.
pub fn identity(name: impl AsRef<OsStr>) -> OsString {
    if cfg!(windows) { name.as_ref().to_ascii_uppercase() } else { name.as_ref().to_owned() }
}

impl Environment {
    pub fn of_process() -> Self {
        let mut environment = Self::default();
        std::env::vars_os().for_each(|(name, value)| environment.set(name, value));
        environment
    }

    /// Returns a variable, even if it is empty.
    pub fn get(&self, name: &str) -> Option<&OsStr> {
        self.0.get(&identity(name)).map(|(_, value)| value.as_os_str())
    }

    /// Returns a variable unless it is unset or empty. Invalid Unicode is replaced, so that settings reject it.
    pub fn text(&self, name: &str) -> Option<String> {
        self.lookup()(name).filter(|value| !value.is_empty())
    }

    /// Returns a function that looks up a variable like [`Self::text`], but also finds an empty one.
    pub fn lookup(&self) -> impl Fn(&str) -> Option<String> {
        |name| self.get(name).map(|value| value.to_string_lossy().into_owned())
    }

    /// Returns a variable unless it is unset or empty.
    pub fn path(&self, name: &str) -> Option<PathBuf> {
        self.get(name).filter(|value| !value.is_empty()).map(PathBuf::from)
    }

    pub fn set(&mut self, name: impl Into<OsString>, value: impl Into<OsString>) {
        let name = name.into();
        self.0.insert(identity(&name), (name, value.into()));
    }

    pub fn remove(&mut self, name: &str) {
        self.0.remove(&identity(name));
    }

    /// Keeps the variables that `keep` accepts, given their [`identity`] and value.
    pub fn retain(&mut self, keep: impl Fn(&str, &OsStr) -> bool) {
        self.0.retain(|name, (_, value)| keep(&name.to_string_lossy(), value));
    }

    pub fn iter(&self) -> impl Iterator<Item = (&OsStr, &OsStr)> {
        self.0.values().map(|(name, value)| (name.as_os_str(), value.as_os_str()))
    }
}
