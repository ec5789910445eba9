//! Selects the credential from the login settings, by the [table of precedence](precedence).

mod precedence;

use secrecy::SecretString;

pub use self::precedence::precedence_table;
use self::precedence::{CREDENTIAL, JWT_FUNCTION, ROWS, Row};
use super::draft::invalid;
use super::lookup::RawSetting;
use super::table::SETTINGS;
use super::{Credential, Warning, WarningCode};
use crate::error::{Code, Error, Result};
use crate::login::{Loader, Login, Method};
use crate::uri::path::ApiPath;

const UNKNOWN_METHOD: &str =
    "it must be approle, aws, cert, jwt, kubernetes, token, none, or userpass or ldap with a username and a password";

/// The settings that supply an AppRole's secret ID in another way than `secret_id`.
pub(super) const SECRET_ID_SOURCES: [&str; 3] = ["secret_id_file", "wrapped_secret_id", "wrapped_secret_id_file"];

/// The login settings from the environment and from code.
#[derive(Clone, Debug, Default)]
pub(super) struct LoginSettings {
    /// The values, by the names of their settings.
    values: Vec<(&'static str, RawSetting)>,
    pub credential: Option<Credential>,
    pub jwt_function: Option<Loader>,
    /// Whether the credential is sent with every request.
    pub inline: bool,
    /// The URL from which a GitHub Actions job gets its identity token.
    pub github_url: Option<RawSetting>,
    /// The bearer token for `github_url`.
    pub github_token: Option<RawSetting>,
    /// The prefix of variable names in errors, such as `OPENBAO`.
    pub prefix: &'static str,
}

fn is_credential(name: &str) -> bool {
    SETTINGS.iter().any(|setting| setting.name == name && setting.is_credential)
}

impl LoginSettings {
    pub fn get(&self, name: &str) -> Option<&RawSetting> {
        self.values.iter().find(|(known, _)| *known == name).map(|(_, raw)| raw)
    }

    pub fn put(&mut self, name: &'static str, raw: RawSetting) -> Result<()> {
        // A credential set in code overrides one from the environment, whatever their order in the precedence table.
        if !raw.is_variable() && is_credential(name) {
            self.override_variables(name);
        }
        self.values.retain(|(known, _)| *known != name);
        self.values.push((name, raw));
        Ok(())
    }

    /// Replaces all settings, except `inline` and a login namespace from code, which apply to any credential.
    pub fn put_credential(&mut self, credential: Credential) {
        self.values.retain(|(name, raw)| *name == "auth_namespace" && !raw.is_variable());
        self.credential = Some(credential);
        self.jwt_function = None;
    }

    /// Discards any earlier login, because a cloud login in code replaces it. Keeps the options of cloud logins.
    pub fn prepare_cloud_login(&mut self) {
        self.values.retain(|(name, raw)| match *name {
            "aws_region" | "aws_server_id" | "identity_client_id" | "identity_url" => true,
            "auth_namespace" => !raw.is_variable(),
            _ => false,
        });
        self.credential = None;
        self.jwt_function = None;
    }

    /// Discards the credentials from the environment, because `setting` supplies one in code. Keeps the variables that
    /// `setting` needs to be complete.
    pub fn override_variables(&mut self, setting: &str) {
        let is_secret_id_source = SECRET_ID_SOURCES.contains(&setting);
        // Whether the variables for the method, role, mount and namespace still apply.
        let keeps_auth_variables = match setting {
            "password_file" | "token_file" | "id_token" | "identity" => true,
            "username" | "password" => self.method() == "ldap",
            _ => is_secret_id_source,
        };
        // The other half of the credential, which may still come from the environment.
        let companion = match setting {
            "password_file" => Some("username"),
            _ if is_secret_id_source => Some("role_id"),
            _ => None,
        };
        let is_kept = |name: &str| {
            if name.starts_with("auth_") {
                keeps_auth_variables
            } else {
                companion == Some(name) || !is_credential(name)
            }
        };
        self.values.retain(|(name, raw)| !raw.is_variable() || is_kept(name));
        self.credential = None;
    }

    /// Returns `true` if both AppRole IDs are set, or if a token is set and neither ID is.
    pub fn has_credential(&self) -> bool {
        let has_role_id = self.has("role_id");
        let has_secret_id = self.has("secret_id") || SECRET_ID_SOURCES.iter().any(|name| self.has(name));
        has_role_id == has_secret_id && (has_role_id || self.has("token"))
    }

    /// Removes and returns the CLI's token file if the login has a JWT from another source. That file contains an
    /// OpenBao token, which must not be sent as the JWT.
    pub fn take_cli_token_file(&mut self) -> Option<RawSetting> {
        let has_jwt = self.method() == "kubernetes" || (self.method() == "jwt" && self.has("id_token"));
        if !has_jwt {
            return None;
        }
        let is_cli_token_file = |raw: &RawSetting| matches!(raw.key.as_str(), "BAO_TOKEN_PATH" | "VAULT_TOKEN_PATH");
        let position = self.values.iter().position(|(_, raw)| is_cli_token_file(raw))?;
        let (_, raw) = self.values.remove(position);
        Some(raw)
    }

    /// Returns the credential, and a warning if it displaces the environment's token. If no credential is set, returns
    /// `AutoAuth` if the node is an agent, and `None` otherwise.
    pub fn resolve(&self, is_agent: bool) -> Result<Option<(Credential, Option<Warning>)>> {
        self.reject_unused()?;
        let method = self.method();
        let mut rows = ROWS.iter().filter(|row| self.selects(row, &method));
        let Some(row) = rows.next() else {
            let credential = self.default_credential(&method, is_agent)?;
            return Ok(credential.map(|credential| (credential, None)));
        };
        // Combining an exclusive login with another login is ambiguous, so fail instead of guessing the identity.
        if let Some(companions) = row.exclusive_except {
            let in_code = self.values.iter().filter(|(name, raw)| !raw.is_variable() && is_credential(name));
            let in_code = in_code.map(|(name, _)| *name).chain(self.credential.as_ref().map(|_| CREDENTIAL));
            let mut others =
                rows.filter(|other| other.exclusive_except.is_some()).map(|other| other.setting).chain(in_code);
            let conflict = others.find(|name| *name != row.setting && !companions.contains(name));
            if let Some(other) = conflict {
                let reason = format!("{} selects another login: remove one of them", self.key(other));
                return Err(invalid(self.key(row.setting), reason));
            }
        }
        // An auth method's default mount is its name.
        let Some(mount) = row.methods.iter().find(|known| method.is_empty() || method == **known) else {
            let reason = format!("it needs the auth method {}", row.methods.join(" or "));
            return Err(invalid(self.key(row.setting), reason));
        };
        let credential = (row.build)(self, mount)?;
        let credential = self.apply_options(credential)?;
        Ok(Some((credential, self.displacement_warning(row, &method))))
    }

    /// Handles settings that match no row: returns an agent's auto-auth, `None`, or an error that says what is missing.
    fn default_credential(&self, method: &str, is_agent: bool) -> Result<Option<Credential>> {
        let Some(raw_method) = self.get("auth_method") else {
            if is_agent {
                return self.apply_options(Credential::AutoAuth).map(Some);
            }
            if self.has("auth_role") {
                return Err(self.missing("auth_method"));
            }
            if self.inline {
                return Err(invalid("inline", "set a credential first"));
            }
            return Ok(None);
        };
        Err(match method {
            "approle" => self.missing("role_id"),
            "token" => self.missing("token"),
            "jwt" => Error::new(Code::MissingSetting).about(format!("{}_TOKEN_FILE, with the JWT", self.prefix)),
            "oidc" => {
                invalid(&raw_method.key, "single sign-on needs a browser").with_advice(self.stored_login_advice())
            }
            _ => invalid(&raw_method.key, UNKNOWN_METHOD),
        })
    }

    /// Returns `true` if `row` applies, or if its setting contradicts `method` and mustn't be ignored.
    fn selects(&self, row: &Row, method: &str) -> bool {
        let suits_method = if method.is_empty() { row.is_inferred } else { row.methods.contains(&method) };
        match (row.setting, self.get(row.setting)) {
            (CREDENTIAL, _) => matches!(
                (method, &self.credential),
                ("", Some(_)) | ("token", Some(Credential::Token(_))) | ("approle", Some(Credential::AppRole { .. }))
            ),
            (JWT_FUNCTION, _) => self.jwt_function.is_some(),
            (_, None) => false,
            // A secret ID without a role ID is an error, which the `secret_id` row reports. Select that row, unless a
            // token is set and `auth_method=token` chooses it.
            ("secret_id", Some(_)) if !self.has("role_id") => method != "token" || !self.has("token"),
            // `OPENBAO_USERNAME` only completes `password_file`, and selects no login by itself.
            ("username", Some(raw)) => !raw.is_variable(),
            // Another tool may have set a variable such as `VAULT_AUTH_METHOD=kubernetes`. That must not silently
            // replace the workload's identity with another login.
            ("identity", Some(raw))
                if raw.is_variable() && self.get("auth_method").is_some_and(RawSetting::is_variable) =>
            {
                !matches!(method, "token" | "none")
            }
            (_, Some(raw)) => {
                // If an exclusive login was set in code, select it even if it contradicts `method`, so that `resolve`
                // reports the conflict.
                let is_exclusive_in_code = row.is_inferred && row.exclusive_except.is_some() && !raw.is_variable();
                suits_method || is_exclusive_in_code
            }
        }
    }

    /// Returns a warning if `row` takes precedence over the environment's token or secret ID. Except for AppRole, there
    /// is no warning if `auth_method` is set, since that choice is explicit.
    fn displacement_warning(&self, row: &Row, method: &str) -> Option<Warning> {
        let (displaced, login) = match row.setting {
            "secret_id" | "secret_id_file" => (self.get("token"), format!("the AppRole ({})", self.key("role_id"))),
            setting if method.is_empty() && row.exclusive_except.is_some() => {
                (self.get("token").or(self.get("secret_id")), self.key(setting).to_owned())
            }
            _ => return None,
        };
        let displaced = displaced.filter(|raw| raw.is_variable())?;
        let text = format!("{} is ignored: {login} is used instead", displaced.key);
        Some(Warning::new(WarningCode::TokenIgnored, text))
    }

    /// Rejects an option in code that the login doesn't use. Variables are allowed: they may be for another process.
    fn reject_unused(&self) -> Result<()> {
        let identity = self.get("identity");
        let is_aws = self.method() == "aws";
        let is_azure = identity.is_some_and(|identity| identity.value.eq_ignore_ascii_case("azure"));
        for (setting, is_used, reason) in [
            ("identity_audience", identity.is_some(), "identity isn't set"),
            ("identity_url", identity.is_some() || is_aws, "it needs identity, or the auth method aws"),
            ("identity_client_id", is_azure, "identity isn't azure"),
            ("aws_region", is_aws, "auth_method isn't aws"),
            ("aws_server_id", is_aws, "auth_method isn't aws"),
        ] {
            if let Some(raw) = self.get(setting).filter(|raw| !is_used && !raw.is_variable()) {
                return Err(invalid(&raw.key, reason));
            }
        }
        Ok(())
    }

    /// Applies the mount, `inline` and the login's namespace, and validates the result.
    fn apply_options(&self, credential: Credential) -> Result<Credential> {
        let has_own_path = matches!(Login::from(&credential).method, Method::Request);
        let credential = match self.get("auth_mount") {
            Some(mount) if has_own_path => return Err(invalid(&mount.key, "a login function returns its own path")),
            Some(mount) => {
                // Accept both `auth/kubernetes`, as in agent configurations, and `kubernetes/`, as in the CLI.
                let path = mount.value.trim_matches('/');
                let path = path.strip_prefix("auth/").unwrap_or(path);
                credential.at(path).map_err(|_| invalid(&mount.key, "this isn't a valid mount path"))?
            }
            None => credential,
        };
        let credential = if self.inline { credential.inline() } else { credential };
        let credential = match self.get("auth_namespace") {
            // The credential's own namespace takes precedence.
            Some(_) if matches!(credential, Credential::Elsewhere(..)) => credential,
            Some(namespace) => {
                credential.in_namespace(&namespace.value).map_err(|error| error.about(namespace.key.clone()))?
            }
            None => credential,
        };
        Login::from(&credential).check()?;
        Ok(credential)
    }

    /// Returns the advice for a client without a credential. Libraries don't read the stored login by themselves.
    pub fn stored_login_advice(&self) -> &'static str {
        match self.prefix {
            "OPENBAO" => "set a credential; after `baokit login`, set OPENBAO_TOKEN_FILE=$HOME/.vault-token",
            _ => "set a credential; after `baokit login`, set HASHICORP_TOKEN_FILE=$HOME/.vault-token",
        }
    }

    fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    fn text(&self, name: &str) -> Option<String> {
        self.get(name).map(|raw| raw.value.to_string())
    }

    /// Returns `auth_method` in lowercase, or an empty string.
    fn method(&self) -> String {
        self.text("auth_method").unwrap_or_default().to_ascii_lowercase()
    }

    /// Returns the variable or option that has set `name`.
    fn key<'a>(&'a self, name: &'a str) -> &'a str {
        self.get(name).map_or(name, |raw| &raw.key)
    }

    fn missing(&self, name: &str) -> Error {
        Error::new(Code::MissingSetting).about(format!("{}_{}", self.prefix, name.to_ascii_uppercase()))
    }

    fn require(&self, name: &str) -> Result<&RawSetting> {
        self.get(name).ok_or_else(|| self.missing(name))
    }

    /// Returns the setting `name`, which the setting `required_by` requires.
    fn require_for(&self, name: &str, required_by: &str) -> Result<&RawSetting> {
        self.get(name).ok_or_else(|| match self.get(required_by).filter(|raw| raw.is_variable()) {
            // Use the same prefix: if `VAULT_SECRET_ID` is set, report `VAULT_ROLE_ID` as missing.
            Some(raw) => Error::new(Code::MissingSetting)
                .about(raw.sibling(&required_by.to_ascii_uppercase(), &name.to_ascii_uppercase())),
            None => invalid(name, format!("{} is set without it", self.key(required_by))),
        })
    }

    /// Returns the value of `name`, after `check` has accepted it.
    fn secret(&self, name: &str, check: fn(&str, &SecretString) -> Result<()>) -> Result<SecretString> {
        let secret = self.require(name)?.secret();
        check(self.key(name), &secret).map(|()| secret)
    }
}

/// Validates a namespace and strips the surrounding slashes. Returns `None` for the root.
pub(super) fn namespace(text: &str) -> Result<Option<String>, &'static str> {
    let path = text.strip_prefix('/').unwrap_or(text);
    let path = path.strip_suffix('/').unwrap_or(path);
    // An empty string and `/` are the root namespace, but `//` is invalid.
    if path.is_empty() && text.len() < 2 {
        return Ok(None);
    }
    // The namespace is sent verbatim in a header, so it must not need escaping or decoding.
    if !ApiPath::parse(path).is_ok_and(|parsed| parsed.wire() == path) {
        return Err(
            "a namespace must be one or more plain ASCII names, separated by single slashes, without whitespace",
        );
    }
    Ok(Some(path.to_owned()))
}

/// Checks the name of an AWS region, which becomes a part of a host name.
pub(super) fn region(text: &str) -> Result<(), &'static str> {
    let is_valid =
        (1..64).contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if is_valid { Ok(()) } else { Err("it must be a region, such as eu-west-1") }
}

/// Checks a value that is sent in a signed header.
pub(super) fn header_value(text: &str) -> Result<(), &'static str> {
    let is_valid = (1..=1024).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
    if is_valid { Ok(()) } else { Err("it must have 1 to 1024 visible ASCII characters") }
}
