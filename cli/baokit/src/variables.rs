//! Turns the keys of secrets into environment variables. `run`, `export` and `import` share these rules.

use std::collections::BTreeMap;
use std::ffi::OsString;

use baokit::doctor::dotenv;

use crate::environment::identity;
use crate::error::{Error, Result};

/// Variables that decide which code a process loads or runs, or which servers it trusts with its token.
const RESERVED: &str = "\
    ALL_PROXY BASHOPTS BASH_ENV BROWSER CDPATH CLASSPATH COMSPEC CURL_CA_BUNDLE DOTNET_STARTUP_HOOKS EDITOR ENV \
    GCONV_PATH GEM_HOME GEM_PATH GIT_ASKPASS GIT_DIR GIT_EXEC_PATH GIT_SSH GIT_SSH_COMMAND GLIBC_TUNABLES HOME \
    HOSTALIASES HTTPS_PROXY HTTP_PROXY IFS JAVA_HOME JAVA_OPTS JAVA_TOOL_OPTIONS JDK_JAVA_OPTIONS LESSOPEN LOCPATH \
    LUA_CPATH LUA_INIT LUA_PATH NODE_EXTRA_CA_CERTS NODE_OPTIONS NODE_PATH NODE_TLS_REJECT_UNAUTHORIZED OPENSSL_CONF \
    OPENSSL_ENGINES OPENSSL_MODULES PAGER PATH PATHEXT PERL5DB PERL5LIB PERL5OPT PERLLIB PHPRC PHP_INI_SCAN_DIR \
    PROMPT_COMMAND PS0 PS1 PS2 PS4 PSMODULEPATH \
    PYTHONHOME PYTHONPATH PYTHONSTARTUP PYTHONUSERBASE PYTHONWARNINGS \
    REQUESTS_CA_BUNDLE RUBYLIB RUBYOPT SHELL SHELLOPTS SSH_ASKPASS SSL_CERT_DIR SSL_CERT_FILE VISUAL XDG_CONFIG_HOME \
    ZDOTDIR _JAVA_OPTIONS";
const RESERVED_PREFIXES: &str = "\
    BAOKIT_ BAO_ BASH_FUNC_ COMPLUS_ CORECLR_ COR_ DYLD_ GIT_CONFIG HASHICORP_ LD_ NPM_CONFIG_ OPENBAO_ VAULT_";

/// Terraform, Packer and Gradle match the rest of such a name with its case.
const CASE_SENSITIVE_PREFIXES: [&str; 3] = ["TF_VAR_", "PKR_VAR_", "ORG_GRADLE_PROJECT_"];

/// Assigns variable names to keys, and detects collisions.
pub struct Names {
    origins: BTreeMap<OsString, String>,
    keeps_case: bool,
    /// What else resolves a collision.
    alternative: &'static str,
}

impl Names {
    pub fn new(keeps_case: bool, alternative: &'static str) -> Self {
        Self { origins: BTreeMap::new(), keeps_case, alternative }
    }

    /// Returns [`name_of`] `key`, if it is valid and unused. Include any prefix in `key`.
    ///
    /// `origin` identifies the key in errors, for example by its URI.
    pub fn assign(&mut self, key: &str, origin: &str) -> Result<String> {
        let name = name_of(key, self.keeps_case);
        check_name(&name).map_err(|error| error.context(origin))?;
        self.claim(&name, origin).map(|()| name)
    }

    /// Records that `origin` sets the variable `name`.
    pub fn claim(&mut self, name: &str, origin: &str) -> Result<()> {
        match self.origins.insert(identity(name), origin.to_owned()) {
            Some(other) => Err(Error::usage(format!(
                "{other} and {origin} would both set {name}: rename one of them{}",
                self.alternative
            ))),
            None => Ok(()),
        }
    }
}

/// Replaces `-`, `.` and `/` in `key` with `_`. Converts it to upper case, unless `keeps_case` is set or that would
/// hide the variable from the tool that reads it.
pub fn name_of(key: &str, keeps_case: bool) -> String {
    let name = key.replace(['-', '.', '/'], "_");
    let is_case_sensitive = CASE_SENSITIVE_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    if keeps_case || is_case_sensitive { name } else { name.to_ascii_uppercase() }
}

/// Checks that a shell accepts `name` as a variable.
pub fn check_name(name: &str) -> Result<()> {
    if dotenv::is_name(name) {
        return Ok(());
    }
    Err(Error::usage(format!(
        "{name:?} isn't a valid variable name: use ASCII letters, digits and `_`, and don't start with a digit"
    )))
}

/// Checks that a variable can hold `value`.
pub fn check_value(value: &str, origin: &str) -> Result<()> {
    if value.contains('\0') {
        return Err(Error::usage(format!("{origin} contains a NUL byte, which a variable can't hold: use a file")));
    }
    Ok(())
}

/// Returns `true` for `PATH`, `LD_PRELOAD` and their like, which would let a secret's writer control the process.
pub fn is_reserved(name: &str) -> bool {
    // Windows ignores the case, and elsewhere tools read `https_proxy` and `npm_config_…`.
    let name = name.to_ascii_uppercase();
    RESERVED.split(' ').any(|reserved| reserved == name) || RESERVED_PREFIXES.split(' ').any(|it| name.starts_with(it))
}
