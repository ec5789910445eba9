//! The logins that settings can select, in order of precedence. The manual prints this table.

use std::sync::Arc;

use super::LoginSettings;
use crate::config::draft::invalid;
use crate::config::{Credential, SERVICE_ACCOUNT_TOKEN};
use crate::error::{Cause, Code, Error, Result};
use crate::identity::{self, AwsLogin, IdentityToken};
use crate::login::{Loader, Method, Source, check_secret, check_token};
use crate::uri::path::Mount;

/// Stand-in setting names for the two inputs that have no string value: a JWT callback and a `Credential`. They appear
/// in errors and in the manual.
pub(super) const JWT_FUNCTION: &str = "the JWT function";
pub(super) const CREDENTIAL_IN_CODE: &str = "another credential in code";

/// Builds a credential, given the name of its auth method.
type BuildFn = fn(&LoginSettings, &str) -> Result<Credential>;

/// One login that the settings can select.
pub(super) struct LoginRule {
    /// The setting that selects the login.
    pub setting: &'static str,
    /// The values of `auth_method` that this login works with. The first is the default.
    pub methods: &'static [&'static str],
    /// Whether `setting` alone selects this login, even if `auth_method` is unset.
    pub is_inferred: bool,
    /// `Some` if the login is exclusive, which means that it can't be combined with another exclusive login or with a
    /// credential set in code. The list names the settings that are exempt, such as `role_id`.
    pub exclusive_except: Option<&'static [&'static str]>,
    description: &'static str,
    pub build: BuildFn,
}

pub(super) const LOGIN_RULES: &[LoginRule] = &[
    rule("secret_id_file", &["approle"], "AppRole, with `role_id`", build_secret_id_file).exclusive(&["role_id"]),
    rule("password_file", &["userpass", "ldap"], "A password, with `username`", build_password_file)
        .exclusive(&["username"]),
    rule("identity", &["jwt"], "A cloud's identity token", build_identity).exclusive(&[]),
    rule(JWT_FUNCTION, &["jwt", "kubernetes"], "Its JWT", build_jwt_function).exclusive(&[]),
    rule("auth_method", &["aws"], "AWS IAM", build_aws).needs_method().exclusive(&[]),
    rule("wrapped_secret_id", &["approle"], "AppRole, with `role_id`", build_wrapped_secret_id).exclusive(&["role_id"]),
    rule("wrapped_secret_id_file", &["approle"], "AppRole, with `role_id`", build_wrapped_secret_id_file)
        .exclusive(&["role_id"]),
    rule("username", &["userpass", "ldap"], "In code: with `password`", build_password)
        .exclusive(&["password", "role_id"]),
    rule("password", &["userpass", "ldap"], "An error without `username`", build_password).exclusive(&[]),
    rule(CREDENTIAL_IN_CODE, &["token", "approle"], "That credential", clone_credential),
    rule("secret_id", &["approle"], "AppRole, with `role_id`", build_secret_id),
    rule("role_id", &["approle"], "AppRole without a secret ID; an error unless the method is named", build_role_id),
    rule("token", &["token"], "The token", |it, _| it.require_secret("token", check_token).map(Credential::Token)),
    rule("token_file", &["token"], "The token in the file", |it, _| {
        require_path(it, "token_file").map(Credential::token_file)
    }),
    rule("token_file", &["jwt", "kubernetes"], "The JWT in the file", build_jwt_file).needs_method(),
    rule("id_token", &["jwt"], "The JWT", |it, _| Credential::jwt(require_role(it)?, it.require("id_token")?.secret())),
    rule("auth_method", &["kubernetes"], "The pod's service account token", build_jwt_file).needs_method(),
    rule("auth_method", &["cert"], "The client certificate", |it, _| {
        Credential::certificate(it.get_string("auth_role"))
    })
    .needs_method(),
    rule("auth_method", &["none"], "An agent's own token", |_, _| Ok(Credential::AutoAuth)).needs_method(),
];

const fn rule(
    setting: &'static str,
    methods: &'static [&'static str],
    description: &'static str,
    build: BuildFn,
) -> LoginRule {
    LoginRule { setting, methods, is_inferred: true, exclusive_except: None, description, build }
}

impl LoginRule {
    /// Makes the rule apply only if `auth_method` names one of its methods.
    const fn needs_method(self) -> Self {
        Self { is_inferred: false, ..self }
    }

    /// Makes it an error to combine this login with another, except for the settings in `companions`. See
    /// [`LoginRule::exclusive_except`].
    const fn exclusive(self, companions: &'static [&'static str]) -> Self {
        Self { exclusive_except: Some(companions), ..self }
    }
}

/// Returns the table in Markdown. It is public only for the manual's generator.
#[must_use]
pub fn precedence_table() -> String {
    let mut table = "| setting | `auth_method` | login | exclusive |\n|---|---|---|---|\n".to_owned();
    for rule in LOGIN_RULES {
        // A name with a space, such as "the JWT function", is a description and not a setting.
        let setting = if rule.setting.contains(' ') { rule.setting.to_owned() } else { format!("`{}`", rule.setting) };
        let unset = if rule.is_inferred { "unset, " } else { "" };
        let exclusive = if rule.exclusive_except.is_some() { "yes" } else { "no" };
        let methods = rule.methods.join("`, `");
        table += &format!("| {setting} | {unset}`{methods}` | {} | {exclusive} |\n", rule.description);
    }
    table
}

fn require_role(settings: &LoginSettings) -> Result<&str> {
    Ok(&settings.require("auth_role")?.value)
}

fn require_path(settings: &LoginSettings, name: &str) -> Result<Arc<str>> {
    Ok(settings.require(name)?.value.as_str().into())
}

fn require_file(settings: &LoginSettings, name: &str) -> Result<Loader> {
    Ok(Loader::file(name, require_path(settings, name)?))
}

fn clone_credential(settings: &LoginSettings, _: &str) -> Result<Credential> {
    settings.credential.clone().ok_or_else(|| settings.missing_error("token"))
}

fn build_secret_id(settings: &LoginSettings, _: &str) -> Result<Credential> {
    settings.require_for("role_id", "secret_id")?;
    Credential::app_role(
        settings.require_secret("role_id", check_secret)?,
        settings.require_secret("secret_id", check_secret)?,
    )
}

fn build_role_id(settings: &LoginSettings, _: &str) -> Result<Credential> {
    let role_id = settings.require("role_id")?;
    if !settings.has("auth_method") {
        // A role ID alone probably means that the secret ID was forgotten. Report it as missing, instead of falling
        // back to a token.
        settings.require_for("secret_id", "role_id").map_err(|error| {
            let error = error.because(format!("{} is set without it", role_id.key));
            if role_id.is_variable() {
                error.caused_by(Cause::NoSecretId)
            } else {
                error.with_advice("set it, or for a role without secret IDs set auth_method to approle")
            }
        })?;
    }
    Credential::app_role_id(role_id.secret())
}

fn build_secret_id_file(settings: &LoginSettings, mount: &str) -> Result<Credential> {
    let method = Method::AppRole { role_id: settings.require("role_id")?.secret() };
    Credential::from_loader(mount, method, require_file(settings, "secret_id_file")?)
}

fn build_wrapped_secret_id(settings: &LoginSettings, _: &str) -> Result<Credential> {
    let role_id = settings.require_for("role_id", "wrapped_secret_id")?.secret();
    let wrapping_token = settings.require_secret("wrapped_secret_id", check_token)?;
    Credential::wrapped_app_role(role_id, wrapping_token, require_role(settings).ok())
}

fn build_wrapped_secret_id_file(settings: &LoginSettings, mount: &str) -> Result<Credential> {
    let method = Method::AppRole { role_id: settings.require_for("role_id", "wrapped_secret_id_file")?.secret() };
    let file = require_file(settings, "wrapped_secret_id_file")?;
    let role = require_role(settings).ok().map(Mount::one_name).transpose()?;
    Credential::from_source(mount, method, Source::WrappedInFile { file, role })
}

fn parse_username(settings: &LoginSettings) -> Result<Mount> {
    settings.require("username")?.parse(|name| Mount::one_name(name).map_err(|_| "this isn't a valid username"))
}

fn build_password(settings: &LoginSettings, mount: &str) -> Result<Credential> {
    let name = settings.require_for("username", "password")?;
    let password = settings.require_for("password", "username")?;
    // Validate the name here, so that the error names its setting.
    parse_username(settings)?;
    Credential::user_pass(&name.value, password.secret())?.at(mount)
}

fn build_password_file(settings: &LoginSettings, mount: &str) -> Result<Credential> {
    let method = Method::Password { name: parse_username(settings)? };
    Credential::from_loader(mount, method, require_file(settings, "password_file")?)
}

fn build_jwt_file(settings: &LoginSettings, mount: &str) -> Result<Credential> {
    let path = settings.get("token_file").map_or(SERVICE_ACCOUNT_TOKEN, |file| &file.value);
    Credential::jwt_file(require_role(settings)?, path)?.at(mount)
}

fn build_jwt_function(settings: &LoginSettings, mount: &str) -> Result<Credential> {
    let function = settings.jwt_function.clone().ok_or_else(|| settings.missing_error("id_token"))?;
    Credential::from_loader(mount, Method::Jwt { role: Some(require_role(settings)?.to_owned()) }, function)
}

fn build_identity(settings: &LoginSettings, mount: &str) -> Result<Credential> {
    let audience = settings.get_string("identity_audience").filter(|audience| !audience.is_empty());
    let audience = audience.as_deref().ok_or_else(|| settings.missing_error("identity_audience"));
    let identity = settings.require("identity")?;
    let url = settings.get_string("identity_url");
    let token = match identity.value.to_ascii_lowercase().as_str() {
        "gcp" => IdentityToken::google(url.as_deref(), audience?),
        "azure" => {
            IdentityToken::azure(url.as_deref(), audience?, settings.get_string("identity_client_id").as_deref())
        }
        "github" => {
            let url = settings.get("identity_url").or(settings.github_url.as_ref());
            let Some((url, token)) = url.zip(settings.github_token.as_ref()) else {
                let error = Error::new(Code::MissingSetting).about("ACTIONS_ID_TOKEN_REQUEST_TOKEN");
                let error = error.because("GitHub sets it in a job with the permission `id-token: write`");
                return Err(error.with_advice("add that permission to the job"));
            };
            url.parse(identity::check_url)?;
            IdentityToken::github(&url.value, &token.value, audience?)
        }
        _ => return Err(invalid(&identity.key, "it must be github, gcp or azure")),
    };
    let method = Method::Jwt { role: Some(require_role(settings)?.to_owned()) };
    Credential::from_loader(mount, method, Loader::Identity(Arc::new(token)))
}

fn build_aws(settings: &LoginSettings, mount: &str) -> Result<Credential> {
    let login = AwsLogin {
        role: settings.get_string("auth_role"),
        region: settings.get_string("aws_region"),
        server_id: settings.get_string("aws_server_id"),
        metadata_url: settings.get_string("identity_url"),
    };
    Credential::from_loader(mount, Method::Aws, Loader::Aws(Arc::new(login)))
}
