//! Selects the credential from the login settings. If several logins are configured, the [precedence table](precedence)
//! decides which one is used.

mod precedence;

use secrecy::SecretString;

pub use self::precedence::precedence_table;
use self::precedence::{CREDENTIAL_IN_CODE, JWT_FUNCTION, LOGIN_RULES, LoginRule};
use super::draft::invalid;
use super::lookup::RawSetting;
use super::table::SETTINGS;
use super::{Credential, Warning, WarningCode};
use crate::error::{Code, Error, Result};
use crate::login::{Loader, Login, Method};
use crate::uri::path::ApiPath;

const UNKNOWN_METHOD: &str =
    "it must be approle, aws, cert, jwt, kubernetes, token, none, or userpass or ldap with a username and a password";

/// The alternatives to `secret_id`: settings that supply an AppRole's secret ID from a file or a wrapping token.
pub(super) const SECRET_ID_SOURCES: [&str; 3] = ["secret_id_file", "wrapped_secret_id", "wrapped_secret_id_file"];

/// The login settings from the environment and from code.
#[derive(Clone, Debug, Default)]
pub(super) struct LoginSettings {
    /// The raw values, each with the name of its setting.
    values: Vec<(&'static str, RawSetting)>,
    /// The credentials in variables that are meant for another server, in order of precedence.
    withheld: Vec<Withheld>,
    /// A complete credential that was set in code.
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

/// A credential such as `VAULT_TOKEN`, if `VAULT_ADDR` names another server than the client's.
#[derive(Clone, Debug)]
struct Withheld {
    name: &'static str,
    raw: RawSetting,
    /// Both addresses, with their variables.
    addresses: String,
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
            self.discard_env_credentials(name);
        }
        self.replace(name, raw);
        Ok(())
    }

    fn replace(&mut self, name: &'static str, raw: RawSetting) {
        self.values.retain(|(known, _)| *known != name);
        self.values.push((name, raw));
    }

    fn retain(&mut self, is_kept: impl Fn(&str, &RawSetting) -> bool) {
        self.values.retain(|(name, raw)| is_kept(name, raw));
        self.withheld.retain(|withheld| is_kept(withheld.name, &withheld.raw));
    }

    /// Sets a credential aside, because it is meant for another server. `addresses` names both servers.
    pub fn withhold(&mut self, name: &'static str, raw: RawSetting, addresses: String) {
        self.withheld.push(Withheld { name, raw, addresses });
    }

    /// Applies the withheld credentials after all, because code has chosen the address.
    pub fn release_withheld(&mut self) {
        while let Some(Withheld { name, raw, .. }) = self.withheld.pop() {
            if self.get(name).is_none_or(RawSetting::is_variable) {
                self.replace(name, raw);
            }
        }
    }

    /// Returns the error for a missing credential, if one was withheld.
    pub fn withheld_error(&self) -> Option<Error> {
        let Withheld { name, raw, addresses } = self.withheld.first()?;
        let error = self.missing_error(name).because(format!("{} is for {addresses}", raw.key));
        Some(error.with_advice("set a credential for that server, or unset the address that you don't mean"))
    }

    /// Sets a complete credential from code, and discards the other login settings. Only `inline` and an
    /// `auth_namespace` that was set in code are kept, because they apply to any credential.
    pub fn put_credential(&mut self, credential: Credential) {
        self.retain(|name, raw| name == "auth_namespace" && !raw.is_variable());
        self.credential = Some(credential);
        self.jwt_function = None;
    }

    /// Discards the login settings so far, because a cloud login set in code replaces them. Keeps the cloud options,
    /// such as `aws_region`, and an `auth_namespace` that was set in code.
    pub fn prepare_cloud_login(&mut self) {
        self.retain(|name, raw| match name {
            "aws_region" | "aws_server_id" | "identity_client_id" | "identity_url" => true,
            "auth_namespace" => !raw.is_variable(),
            _ => false,
        });
        self.credential = None;
        self.jwt_function = None;
    }

    /// Discards the credentials from the environment, because code has set the credential option `setting`. Keeps the
    /// variables that complete that option, such as the username for `password_file`.
    pub fn discard_env_credentials(&mut self, setting: &str) {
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
        self.retain(|name, raw| !raw.is_variable() || is_kept(name));
        self.credential = None;
    }

    /// Returns `true` if there is a complete AppRole (role ID and secret ID), or a token and no part of an AppRole.
    /// A withheld one counts, or another tool's `VAULT_AUTH_METHOD` would replace it.
    pub fn has_token_or_app_role(&self) -> bool {
        let has = |name: &str| self.has(name) || self.withheld.iter().any(|withheld| withheld.name == name);
        let has_role_id = has("role_id");
        let has_secret_id = has("secret_id") || SECRET_ID_SOURCES.into_iter().any(has);
        has_role_id == has_secret_id && (has_role_id || has("token"))
    }

    /// Removes and returns `BAO_TOKEN_PATH` or `VAULT_TOKEN_PATH`, if the login gets its JWT from another source. These
    /// variables name the CLI's token file. It contains an OpenBao token, which must not be sent as the JWT.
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

    /// Selects and builds the credential. Also returns a warning if a token or secret ID in the environment is ignored
    /// as a result. If no credential is set, returns `AutoAuth` if the node is an agent, and `None` otherwise.
    pub fn resolve(&self, is_agent: bool) -> Result<Option<(Credential, Option<Warning>)>> {
        self.reject_unused_options()?;
        let method = self.method();
        let mut rules = LOGIN_RULES.iter().filter(|rule| self.is_rule_selected(rule, &method));
        let Some(rule) = rules.next() else {
            let credential = self.default_credential(&method, is_agent)?;
            return Ok(credential.map(|credential| (credential, None)));
        };
        // Some logins are exclusive: if another login is configured too, it is unclear which identity the user wants.
        // Fail instead of guessing.
        if let Some(companions) = rule.exclusive_except {
            let in_code = self.values.iter().filter(|(name, raw)| !raw.is_variable() && is_credential(name));
            let in_code = in_code.map(|(name, _)| *name).chain(self.credential.as_ref().map(|_| CREDENTIAL_IN_CODE));
            let mut others =
                rules.filter(|other| other.exclusive_except.is_some()).map(|other| other.setting).chain(in_code);
            let conflict = others.find(|name| *name != rule.setting && !companions.contains(name));
            if let Some(other) = conflict {
                let reason = format!("{} selects another login: remove one of them", self.source_name(other));
                return Err(invalid(self.source_name(rule.setting), reason));
            }
        }
        // Find the auth method: the configured one, or else the rule's default. Its name is also its default mount.
        let Some(mount) = rule.methods.iter().find(|known| method.is_empty() || method == **known) else {
            let reason = format!("it needs the auth method {}", rule.methods.join(" or "));
            return Err(invalid(self.source_name(rule.setting), reason));
        };
        let credential = (rule.build)(self, mount)?;
        let credential = self.apply_options(credential)?;
        Ok(Some((credential, self.ignored_token_warning(rule, &method))))
    }

    /// Handles the case that no rule of the precedence table applies. Returns `AutoAuth` for an agent, `None` if no
    /// login is configured, or an error that says which setting is missing or invalid.
    fn default_credential(&self, method: &str, is_agent: bool) -> Result<Option<Credential>> {
        let Some(raw_method) = self.get("auth_method") else {
            if is_agent {
                return self.apply_options(Credential::AutoAuth).map(Some);
            }
            if self.has("auth_role") {
                return Err(self.missing_error("auth_method"));
            }
            if self.inline {
                return Err(invalid("inline", "set a credential first"));
            }
            return Ok(None);
        };
        Err(match method {
            "approle" => self.missing_error("role_id"),
            "token" => self.missing_error("token"),
            "jwt" => Error::new(Code::MissingSetting).about(format!("{}_TOKEN_FILE, with the JWT", self.prefix)),
            "oidc" => {
                invalid(&raw_method.key, "single sign-on needs a browser").with_advice(self.stored_login_advice())
            }
            _ => invalid(&raw_method.key, UNKNOWN_METHOD),
        })
    }

    /// Returns `true` if the settings select the login in `rule`. Some rules are selected even though they contradict
    /// the auth method `method`, so that the mistake is reported instead of ignored.
    fn is_rule_selected(&self, rule: &LoginRule, method: &str) -> bool {
        let suits_method = if method.is_empty() { rule.is_inferred } else { rule.methods.contains(&method) };
        match (rule.setting, self.get(rule.setting)) {
            (CREDENTIAL_IN_CODE, _) => matches!(
                (method, &self.credential),
                ("", Some(_)) | ("token", Some(Credential::Token(_))) | ("approle", Some(Credential::AppRole { .. }))
            ),
            (JWT_FUNCTION, _) => self.jwt_function.is_some(),
            (_, None) => false,
            // A secret ID without a role ID is an error, which the `secret_id` rule reports. Select that rule, unless a
            // token is set and `auth_method=token` chooses it.
            ("secret_id", Some(_)) if !self.has("role_id") => method != "token" || !self.has("token"),
            // `OPENBAO_USERNAME` only completes `password_file`, and selects no login by itself.
            ("username", Some(raw)) => !raw.is_variable(),
            // Another tool may have set a variable such as `VAULT_AUTH_METHOD=kubernetes`, which must not silently
            // replace the `identity` login. Select this rule anyway, so that `resolve` reports the conflict. Only the
            // methods `token` and `none` turn `identity` off.
            ("identity", Some(raw))
                if raw.is_variable() && self.get("auth_method").is_some_and(RawSetting::is_variable) =>
            {
                !matches!(method, "token" | "none")
            }
            (_, Some(raw)) => {
                // Some logins can't be combined with others. If such a login was set in code, not in the environment,
                // select it even if it contradicts `method`, so that `resolve` reports the conflict.
                let is_exclusive_in_code = rule.is_inferred && rule.exclusive_except.is_some() && !raw.is_variable();
                suits_method || is_exclusive_in_code
            }
        }
    }

    /// Returns a warning if the login in `rule` is used instead of a token or secret ID from the environment. There is
    /// no warning if `auth_method` chose the login explicitly, except in the rules `secret_id` and `secret_id_file`.
    fn ignored_token_warning(&self, rule: &LoginRule, method: &str) -> Option<Warning> {
        let (displaced, login) = match rule.setting {
            "secret_id" | "secret_id_file" => {
                (self.get("token"), format!("the AppRole ({})", self.source_name("role_id")))
            }
            setting if method.is_empty() && rule.exclusive_except.is_some() => {
                (self.get("token").or(self.get("secret_id")), self.source_name(setting).to_owned())
            }
            _ => return None,
        };
        let displaced = displaced.filter(|raw| raw.is_variable())?;
        let text = format!("{} is ignored: {login} is used instead", displaced.key);
        Some(Warning::new(WarningCode::TokenIgnored, text))
    }

    /// Rejects a cloud login option that was set in code but that the login doesn't use. Unused environment variables
    /// are allowed, because they may be meant for another process.
    fn reject_unused_options(&self) -> Result<()> {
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

    /// Applies `auth_mount`, `inline` and `auth_namespace` to the credential, and validates the result.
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

    /// Explains how to use the token that `baokit login` stores, because the libraries don't read that file
    /// automatically.
    fn stored_login_advice(&self) -> &'static str {
        match self.prefix {
            "OPENBAO" => "unset it, run `baokit login`, and set OPENBAO_TOKEN_FILE=$HOME/.vault-token",
            _ => "unset it, run `baokit login`, and set HASHICORP_TOKEN_FILE=$HOME/.vault-token",
        }
    }

    fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    fn get_string(&self, name: &str) -> Option<String> {
        self.get(name).map(|raw| raw.value.to_string())
    }

    /// Returns `auth_method` in lowercase, or an empty string.
    fn method(&self) -> String {
        self.get_string("auth_method").unwrap_or_default().to_ascii_lowercase()
    }

    /// Returns the name of the variable or option that supplied the setting `name`, or `name` itself if it is unset.
    fn source_name<'a>(&'a self, name: &'a str) -> &'a str {
        self.get(name).map_or(name, |raw| &raw.key)
    }

    /// Returns the name of the variable or option that supplied the file of `login`, if it has one.
    pub fn file_source(&self, login: &Login) -> Option<String> {
        let Some(Loader::File(file)) = login.loader() else { return None };
        Some(self.source_name(&file.setting).to_owned())
    }

    fn missing_error(&self, name: &str) -> Error {
        Error::new(Code::MissingSetting).about(format!("{}_{}", self.prefix, name.to_ascii_uppercase()))
    }

    fn require(&self, name: &str) -> Result<&RawSetting> {
        self.get(name).ok_or_else(|| self.missing_error(name))
    }

    /// Returns the setting `name`, which must be set because `required_by` is. Fails if it is missing.
    fn require_for(&self, name: &str, required_by: &str) -> Result<&RawSetting> {
        self.get(name).ok_or_else(|| match self.get(required_by).filter(|raw| raw.is_variable()) {
            // Use the same prefix: if `VAULT_SECRET_ID` is set, report `VAULT_ROLE_ID` as missing.
            Some(raw) => Error::new(Code::MissingSetting)
                .about(raw.sibling_key(&required_by.to_ascii_uppercase(), &name.to_ascii_uppercase())),
            None => invalid(name, format!("{} is set without it", self.source_name(required_by))),
        })
    }

    /// Returns the required setting `name` as a secret, after validating it with `check`.
    fn require_secret(&self, name: &str, check: fn(&str, &SecretString) -> Result<()>) -> Result<SecretString> {
        let secret = self.require(name)?.secret();
        check(self.source_name(name), &secret).map(|()| secret)
    }
}

/// Validates a namespace and strips the surrounding slashes. Returns `None` for the root.
pub(super) fn parse_namespace(text: &str) -> Result<Option<String>, &'static str> {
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
pub(super) fn check_region(text: &str) -> Result<(), &'static str> {
    let is_valid =
        (1..64).contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if is_valid { Ok(()) } else { Err("it must be a region, such as eu-west-1") }
}

/// Checks a value that the AWS login sends in a signed header, such as `aws_server_id`.
pub(super) fn check_header_value(text: &str) -> Result<(), &'static str> {
    let is_valid = (1..=1024).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
    if is_valid { Ok(()) } else { Err("it must have 1 to 1024 visible ASCII characters") }
}
