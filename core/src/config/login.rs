//! Login settings from the environment or a binding's options: an auth method and its parameters.

pub(super) mod computed;

use self::computed::Computed;
use super::draft::invalid;
use super::lookup::RawSetting;
use super::{Credential, Method, SERVICE_ACCOUNT_TOKEN, Warning, WarningCode, check_secret, check_token};
use crate::error::{Code, Error, Result};
use crate::uri::path::ApiPath;

/// The raw login settings. [`Login::credential`] turns them into a [`Credential`].
#[derive(Clone, Debug, Default)]
pub(super) struct Login {
    pub token: Option<RawSetting>,
    pub role_id: Option<RawSetting>,
    pub secret_id: Option<RawSetting>,
    pub method: Option<RawSetting>,
    pub role: Option<RawSetting>,
    pub mount: Option<RawSetting>,
    pub namespace: Option<RawSetting>,
    /// A file with a JWT if the auth method takes one, and with a token otherwise.
    pub token_file: Option<RawSetting>,
    /// A JWT.
    pub id_token: Option<RawSetting>,
    pub username: Option<RawSetting>,
    pub password: Option<RawSetting>,
    pub wrapped_secret_id: Option<RawSetting>,
    /// Whether the credential is sent with every request.
    pub inline: bool,
    pub computed: Computed,
}

impl Login {
    /// Discards credentials from the environment, because `setting` supplies one in code. Also discards the auth
    /// method's variables, unless `setting` is a JWT, a file, an LDAP user or a wrapped secret ID, which need them. A secret ID
    /// in these forms keeps the role ID too.
    pub fn override_env(&mut self, setting: &str) {
        let is_wrapped = matches!(setting, "wrapped_secret_id" | "secret_id_file");
        let is_ldap = matches!(setting, "username" | "password") && self.has_method("ldap");
        let keeps_method =
            is_wrapped || is_ldap || matches!(setting, "token_file" | "id_token" | "identity" | "password_file");
        let Computed { secret_id_file, password_file, identity, .. } = &mut self.computed;
        let credentials = [&mut self.token, &mut self.secret_id, &mut self.token_file, &mut self.id_token];
        let username = Some(&mut self.username).filter(|_| setting != "password_file");
        let credentials = credentials.into_iter().chain([secret_id_file, password_file, identity]).chain(username);
        let role_id = Some(&mut self.role_id).filter(|_| !is_wrapped);
        let others = [&mut self.method, &mut self.role, &mut self.mount, &mut self.namespace];
        for slot in credentials.chain(role_id).chain(others.into_iter().filter(|_| !keeps_method)) {
            slot.take_if(|raw| raw.is_variable());
        }
    }

    /// Returns `true` if both AppRole IDs are set, or if a token is set and neither ID is.
    pub fn has_credential(&self) -> bool {
        let has_secret_id = self.secret_id.is_some() || self.computed.secret_id_file.is_some();
        self.role_id.is_some() == has_secret_id && (self.role_id.is_some() || self.token.is_some())
    }

    fn has_method(&self, name: &str) -> bool {
        self.method.as_ref().is_some_and(|method| method.value.eq_ignore_ascii_case(name))
    }

    /// Removes and returns the CLI's token file if the login has a JWT from another source. That file contains an
    /// OpenBao token, which must not be sent as the JWT.
    pub fn take_cli_token_file(&mut self) -> Option<RawSetting> {
        let has_jwt = self.has_method("kubernetes") || (self.has_method("jwt") && self.id_token.is_some());
        self.token_file.take_if(|file| has_jwt && matches!(file.key.as_str(), "BAO_TOKEN_PATH" | "VAULT_TOKEN_PATH"))
    }

    /// Returns a warning if a login takes precedence over the environment's token, without being named as the method.
    pub fn ignored_token(&self) -> Option<Warning> {
        let other = self.computed.identity.as_ref().or(self.computed.password_file.as_ref());
        if let Some(other) = other.filter(|_| self.method.is_none()) {
            let ignored = [&self.token, &self.secret_id].into_iter().flatten().find(|raw| raw.is_variable())?;
            let text = format!("{} is ignored: {} is used instead", ignored.key, other.key);
            return Some(Warning::new(WarningCode::TokenIgnored, text));
        }
        if self.method.is_some() && !self.has_method("approle") {
            return None;
        }
        let has_secret_id = self.secret_id.is_some() || self.computed.secret_id_file.is_some();
        let token = self.token.as_ref().filter(|token| token.is_variable() && has_secret_id)?;
        let (token, role_id) = (&token.key, &self.role_id.as_ref()?.key);
        let text = format!("{token} is ignored: the AppRole ({role_id}) is used instead");
        Some(Warning::new(WarningCode::TokenIgnored, text))
    }

    /// Returns the AppRole if set, and the token otherwise or if the method is `token`. A secret ID without a role ID
    /// is an error instead of a fallback to the token, because the user meant to use AppRole.
    fn app_role_or_token(&self) -> Result<Option<Credential>> {
        match (&self.role_id, &self.secret_id, &self.token) {
            (_, secret_id, Some(token)) if secret_id.is_none() || self.has_method("token") => {
                check_token(&token.key, &token.secret())?;
                Ok(Some(Credential::Token(token.secret())))
            }
            (Some(role_id), Some(secret_id), _) => {
                check_secret(&role_id.key, &role_id.secret())?;
                check_secret(&secret_id.key, &secret_id.secret())?;
                Credential::app_role(role_id.secret(), secret_id.secret()).map(Some)
            }
            (None, Some(secret_id), _) if secret_id.is_variable() => {
                Err(Error::new(Code::MissingSetting).about(secret_id.sibling("SECRET_ID", "ROLE_ID")))
            }
            (None, Some(_), _) => Err(invalid("role_id", "secret_id is set without it")),
            (_, None, _) => Ok(None),
        }
    }

    /// Builds the credential from `explicit` (one set in code) or from the settings. Without a credential, returns
    /// `AutoAuth` if the node is an agent, and `None` otherwise. `prefix` is used to name missing variables.
    pub fn credential(self, explicit: Option<Credential>, is_agent: bool, prefix: &str) -> Result<Option<Credential>> {
        let missing = |name: &str| Error::new(Code::MissingSetting).about(format!("{prefix}_{name}"));
        match self.computed(&missing)? {
            Some(_) if explicit.is_some() => Err(self.unknown("another credential is set as well")),
            Some(credential) => self.complete(credential).map(Some),
            None => self.stored(explicit, is_agent, &missing)?.map(|it| self.complete(it)).transpose(),
        }
    }

    /// Returns the credential of a login that isn't computed.
    fn stored(
        &self,
        explicit: Option<Credential>,
        is_agent: bool,
        missing: &dyn Fn(&str) -> Error,
    ) -> Result<Option<Credential>> {
        let given = if explicit.is_some() { explicit } else { self.app_role_or_token()? };
        let only_in_code = [&self.username, &self.password, &self.wrapped_secret_id]
            .into_iter()
            .flatten()
            .find(|raw| !raw.is_variable());
        let is_given = given.is_some() || self.token_file.is_some() || self.id_token.is_some();
        if let Some(other) = only_in_code.filter(|_| is_given) {
            return Err(invalid(&other.key, "another credential is set as well"));
        }
        let method = self.method.as_ref().map(|method| method.value.to_ascii_lowercase());
        let credential = match (method.as_deref(), given) {
            (method, None) if only_in_code.is_some() => self.method_credential(method.unwrap_or_default(), missing)?,
            (None, given) => {
                if let (Some(role_id), None) = (&self.role_id, &self.secret_id) {
                    return Err(missing_secret_id(role_id));
                }
                match given {
                    Some(given) => given,
                    None if self.token_file.is_some() || self.id_token.is_some() => {
                        self.method_credential("", missing)?
                    }
                    None if is_agent => Credential::AutoAuth,
                    None if self.role.is_some() => return Err(missing("AUTH_METHOD")),
                    None if self.inline => return Err(invalid("inline", "set a credential first")),
                    None => return Ok(None),
                }
            }
            (Some("none"), _) => Credential::AutoAuth,
            (Some("approle"), Some(given @ Credential::AppRole { .. })) => given,
            (Some("approle"), _) => {
                Credential::app_role_id(self.role_id.as_ref().ok_or_else(|| missing("ROLE_ID"))?.secret())?
            }
            (Some("token"), Some(given @ Credential::Token(_))) => given,
            (Some("token"), _) if self.token_file.is_none() => return Err(missing("TOKEN")),
            (Some("token"), _) => self.method_credential("", missing)?,
            (Some(method), _) => self.method_credential(method, missing)?,
        };
        Ok(Some(credential))
    }

    /// Applies the mount, `inline` and the login's namespace, and validates the result.
    fn complete(&self, credential: Credential) -> Result<Credential> {
        let has_own_path =
            matches!(&credential, Credential::Computed { login, .. } if matches!(login.0, Method::Request(_)));
        let credential = match &self.mount {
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
        let credential = match &self.namespace {
            // The credential's own namespace takes precedence.
            Some(_) if matches!(credential, Credential::Elsewhere(..)) => credential,
            Some(namespace) => {
                credential.in_namespace(&namespace.value).map_err(|error| error.about(namespace.key.clone()))?
            }
            None => credential,
        };
        credential.check()?;
        Ok(credential)
    }

    /// Builds any credential other than a plain token or AppRole. If `method` is empty, it is inferred from the other
    /// settings.
    fn method_credential(&self, method: &str, missing: &dyn Fn(&str) -> Error) -> Result<Credential> {
        let role = self.role.as_ref().map(|role| role.value.to_string());
        let file = self.token_file.as_ref().map(|file| file.value.as_str());
        let of_pair = |half: &'static str, other| invalid(half, format!("{other} is set without it"));
        // The variable belongs to `password_file`.
        let username = self.username.as_ref().filter(|name| !name.is_variable());
        match (&self.wrapped_secret_id, username, &self.password) {
            (None, None, None) => {}
            (Some(token), None, None) if matches!(method, "" | "approle") => {
                let role_id = self.role_id.as_ref().ok_or_else(|| of_pair("role_id", &token.key))?;
                check_token(&token.key, &token.secret())?;
                return Credential::wrapped_app_role(role_id.secret(), token.secret(), role.as_deref());
            }
            (None, Some(name), Some(password)) if matches!(method, "" | "userpass" | "ldap") => {
                let user = if method == "ldap" { Credential::ldap } else { Credential::user_pass };
                let user = user(&name.value, password.secret());
                return user.map_err(|_| invalid(&name.key, "this isn't a valid username"));
            }
            (None, Some(name), None) => return Err(of_pair("password", &name.key)),
            (None, None, Some(password)) => return Err(of_pair("username", &password.key)),
            _ => return Err(self.unknown("it can't be combined with username, password or wrapped_secret_id")),
        }
        match (method, file, &self.id_token) {
            ("", Some(path), _) => Ok(Credential::token_file(path)),
            ("kubernetes", path, _) => {
                let role = role.ok_or_else(|| missing("AUTH_ROLE"))?;
                Credential::jwt_file(role, path.unwrap_or(SERVICE_ACCOUNT_TOKEN))?.at("kubernetes")
            }
            ("jwt" | "", path, jwt) => {
                let role = role.ok_or_else(|| missing("AUTH_ROLE"))?;
                match (path, jwt) {
                    (Some(path), _) => Credential::jwt_file(role, path),
                    (None, Some(jwt)) => Credential::jwt(role, jwt.secret()),
                    (None, None) => Err(missing("TOKEN_FILE, with the JWT")),
                }
            }
            ("cert", ..) => Credential::certificate(role),
            _ => Err(self.unknown(
                "it must be approle, aws, cert, jwt, kubernetes, token, none, or userpass or ldap with a username and a password",
            )),
        }
    }

    fn unknown(&self, reason: &'static str) -> Error {
        let others = [&self.username, &self.password, &self.wrapped_secret_id];
        let key = [&self.method, &self.token_file, &self.id_token].into_iter().chain(others).flatten().next();
        invalid(key.map_or("auth_method", |raw| &raw.key), reason)
    }
}

/// Returns the error for a role ID without a secret ID, which was probably forgotten.
fn missing_secret_id(role_id: &RawSetting) -> Error {
    if !role_id.is_variable() {
        return invalid("secret_id", "role_id is set without it; a role without secret IDs needs auth_method approle");
    }
    let error = Error::new(Code::MissingSetting).about(role_id.sibling("ROLE_ID", "SECRET_ID"));
    error.because("a role without secret IDs needs AUTH_METHOD=approle")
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
