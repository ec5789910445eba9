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
    /// The URL and the token that GitHub Actions gives to a job.
    pub github: (Option<RawSetting>, Option<RawSetting>),
    /// The prefix with which errors name a missing variable.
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
        (self.credential, self.jwt_function) = (Some(credential), None);
    }

    /// Discards the credentials from the environment, because `setting` supplies one in code. Keeps the variables that
    /// `setting` needs to be complete.
    pub fn override_variables(&mut self, setting: &str) {
        let (keeps_method, partner) = match setting {
            _ if SECRET_ID_SOURCES.contains(&setting) => (true, "role_id"),
            "password_file" => (true, "username"),
            "username" | "password" => (self.method() == "ldap", ""),
            _ => (matches!(setting, "token_file" | "id_token" | "identity"), ""),
        };
        let is_kept =
            |name: &str| if name.starts_with("auth_") { keeps_method } else { name == partner || !is_credential(name) };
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
        let is_file = |raw: &RawSetting| matches!(raw.key.as_str(), "BAO_TOKEN_PATH" | "VAULT_TOKEN_PATH");
        let position = self.values.iter().position(|(_, raw)| has_jwt && is_file(raw))?;
        Some(self.values.remove(position).1)
    }

    /// Returns the credential, and a warning if it displaces the environment's token. Without any, returns `AutoAuth`
    /// if the node is an agent, and `None` otherwise.
    pub fn resolve(&self, is_agent: bool) -> Result<Option<(Credential, Option<Warning>)>> {
        self.reject_unused()?;
        let method = self.method();
        let mut rows = ROWS.iter().filter(|row| self.selects(row, &method));
        let Some(row) = rows.next() else {
            return match (method.as_str(), self.get("auth_method")) {
                (_, None) if is_agent => Ok(Some((self.complete(Credential::AutoAuth)?, None))),
                (_, None) if self.has("auth_role") => Err(self.missing("auth_method")),
                (_, None) if self.inline => Err(invalid("inline", "set a credential first")),
                (_, None) => Ok(None),
                ("approle", _) => Err(self.missing("role_id")),
                ("token", _) => Err(self.missing("token")),
                ("jwt", _) => {
                    Err(Error::new(Code::MissingSetting).about(format!("{}_TOKEN_FILE, with the JWT", self.prefix)))
                }
                ("oidc", Some(raw)) => {
                    Err(invalid(&raw.key, "single sign-on needs a browser").with_advice(self.stored_login_advice()))
                }
                (_, Some(raw)) => Err(invalid(&raw.key, UNKNOWN_METHOD)),
            };
        };
        if let Some(partners) = row.allows_only {
            let in_code = self.values.iter().filter(|(name, raw)| !raw.is_variable() && is_credential(name));
            let in_code = in_code.map(|(name, _)| *name).chain(self.credential.as_ref().map(|_| CREDENTIAL));
            let mut others = rows.filter(|other| other.allows_only.is_some()).map(|other| other.setting).chain(in_code);
            if let Some(other) = others.find(|name| *name != row.setting && !partners.contains(name)) {
                let reason = format!("{} selects another login: remove one of them", self.key(other));
                return Err(invalid(self.key(row.setting), reason));
            }
        }
        let Some(mount) = row.methods.iter().find(|known| method.is_empty() || method == **known) else {
            return Err(invalid(
                self.key(row.setting),
                format!("it needs the auth method {}", row.methods.join(" or ")),
            ));
        };
        Ok(Some((self.complete((row.build)(self, mount)?)?, self.displaced_by(row, &method))))
    }

    /// Returns `true` if `row` applies, or if its setting contradicts `method` and mustn't be ignored.
    fn selects(&self, row: &Row, method: &str) -> bool {
        let fits = if method.is_empty() { row.is_inferred } else { row.methods.contains(&method) };
        match (row.setting, self.get(row.setting)) {
            (CREDENTIAL, _) => matches!(
                (method, &self.credential),
                ("", Some(_)) | ("token", Some(Credential::Token(_))) | ("approle", Some(Credential::AppRole { .. }))
            ),
            (JWT_FUNCTION, _) => self.jwt_function.is_some(),
            (_, None) => false,
            // Half an AppRole is a mistake, unless the token is chosen by name.
            ("secret_id", Some(_)) if !self.has("role_id") => method != "token" || !self.has("token"),
            // The variable belongs to `password_file`.
            ("username", Some(raw)) => !raw.is_variable(),
            // Another tool's variable for the method must not replace the workload's identity with another login.
            ("identity", Some(raw))
                if raw.is_variable() && self.get("auth_method").is_some_and(RawSetting::is_variable) =>
            {
                !matches!(method, "token" | "none")
            }
            (_, Some(raw)) => fits || (row.is_inferred && row.allows_only.is_some() && !raw.is_variable()),
        }
    }

    /// Returns a warning if `row` takes precedence over the environment's token or secret ID. A named method is no
    /// surprise, unless it is AppRole.
    fn displaced_by(&self, row: &Row, method: &str) -> Option<Warning> {
        let (displaced, login) = match row.setting {
            "secret_id" | "secret_id_file" => (self.get("token"), format!("the AppRole ({})", self.key("role_id"))),
            setting if method.is_empty() && row.allows_only.is_some() => {
                (self.get("token").or(self.get("secret_id")), self.key(setting).to_owned())
            }
            _ => return None,
        };
        let text = format!("{} is ignored: {login} is used instead", displaced.filter(|raw| raw.is_variable())?.key);
        Some(Warning::new(WarningCode::TokenIgnored, text))
    }

    /// Rejects an option that the login doesn't use. A variable may be meant for another process.
    fn reject_unused(&self) -> Result<()> {
        let (identity, is_aws) = (self.get("identity"), self.method() == "aws");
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
    fn complete(&self, credential: Credential) -> Result<Credential> {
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

    /// Returns the setting `name`, which `by` can't do without.
    fn partner(&self, name: &str, by: &str) -> Result<&RawSetting> {
        self.get(name).ok_or_else(|| match self.get(by).filter(|raw| raw.is_variable()) {
            Some(raw) => Error::new(Code::MissingSetting)
                .about(raw.sibling(&by.to_ascii_uppercase(), &name.to_ascii_uppercase())),
            None => invalid(name, format!("{} is set without it", self.key(by))),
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
