//! The settings of the logins that store no secret, or that read it from a file for each login.

use std::sync::Arc;

use super::Login;
use crate::config::credential::Method;
use crate::config::draft::invalid;
use crate::config::lookup::RawSetting;
use crate::config::{Credential, Source};
use crate::error::{Code, Error, Result};
use crate::identity::{self, AwsLogin, IdentityToken};
use crate::uri::path::Mount;

#[derive(Clone, Debug, Default)]
pub(in crate::config) struct Computed {
    pub secret_id_file: Option<RawSetting>,
    pub password_file: Option<RawSetting>,
    pub jwt_function: Option<Source>,
    pub identity: Option<RawSetting>,
    pub audience: Option<RawSetting>,
    pub url: Option<RawSetting>,
    pub client_id: Option<RawSetting>,
    /// The URL and the token that GitHub Actions gives to a job.
    pub github: (Option<RawSetting>, Option<RawSetting>),
    pub aws_region: Option<RawSetting>,
    pub aws_server_id: Option<RawSetting>,
}

impl Login {
    /// Returns the credential if the settings select one of these logins. It takes precedence over a token from the
    /// environment, unless the method is another.
    pub(super) fn computed(&self, missing: &dyn Fn(&str) -> Error) -> Result<Option<Credential>> {
        let Computed { secret_id_file, password_file, jwt_function, identity, .. } = &self.computed;
        let (is_aws, method) = (self.has_method("aws"), self.method.as_ref().map(|it| it.value.to_ascii_lowercase()));
        self.reject_unused(is_aws)?;
        // The method decides if the environment has the variables of several logins.
        let fits = |raw: &&RawSetting, methods: &[&str]| {
            !raw.is_variable() || method.as_deref().is_none_or(|method| methods.contains(&method))
        };
        let secret_id_file = secret_id_file.as_ref().filter(|raw| fits(raw, &["approle"]));
        let password_file = password_file.as_ref().filter(|raw| fits(raw, &["userpass", "ldap"]));
        let is_overridden = matches!(method.as_deref(), Some("token" | "none"))
            || self.method.as_ref().is_some_and(|method| !method.is_variable());
        let identity = identity.as_ref().filter(|raw| !is_overridden || fits(raw, &["jwt"]));
        let chosen = [secret_id_file, password_file, identity].into_iter().flatten();
        let mut names: Vec<_> = chosen.map(|raw| raw.key.as_str()).collect();
        names.extend(jwt_function.as_ref().map(|_| "the JWT function"));
        names.extend(self.method.as_ref().filter(|_| is_aws).map(|method| method.key.as_str()));
        let Some(&name) = names.first() else { return Ok(None) };
        let others =
            [&self.token, &self.secret_id, &self.id_token, &self.token_file, &self.password, &self.wrapped_secret_id];
        let role_id = self.role_id.as_ref().filter(|_| secret_id_file.is_none());
        let username = self.username.as_ref().filter(|_| password_file.is_none());
        let mut others = others.into_iter().flatten().chain(role_id).chain(username);
        let in_code = others.find(|raw| !raw.is_variable()).map(|raw| raw.key.as_str());
        if let Some(other) = names.get(1).copied().or(in_code) {
            return Err(invalid(name, format!("{other} selects another login: remove one of them")));
        }
        let text = |raw: &Option<RawSetting>| raw.as_ref().map(|raw| raw.value.to_string());
        let role = || text(&self.role).ok_or_else(|| missing("AUTH_ROLE"));
        let (login, methods) = if let Some(file) = secret_id_file {
            let role_id = self.role_id.as_ref().ok_or_else(|| missing("ROLE_ID"))?.secret();
            (Method::AppRole { role_id, file: file.value.as_str().into() }, &["approle"][..])
        } else if let Some(file) = password_file {
            let name = self.username.as_ref().ok_or_else(|| missing("USERNAME"))?;
            let name = Mount::one_name(&name.value).map_err(|_| invalid(&name.key, "this isn't a valid username"))?;
            (Method::Password { name, file: file.value.as_str().into() }, &["userpass", "ldap"][..])
        } else if let Some(identity) = identity {
            let source = Source::Identity(Arc::new(self.computed.identity_token(identity, missing)?));
            (Method::Jwt { role: role()?, source }, &["jwt"][..])
        } else if let Some(source) = jwt_function.clone() {
            (Method::Jwt { role: role()?, source }, &["jwt", "kubernetes"][..])
        } else {
            let Computed { aws_region, aws_server_id, url, .. } = &self.computed;
            let (region, server_id, metadata_url) = (text(aws_region), text(aws_server_id), text(url));
            let login = AwsLogin { role: text(&self.role), region, server_id, metadata_url };
            (Method::Aws(Source::Aws(Arc::new(login))), &["aws"][..])
        };
        let mount = methods.iter().find(|known| method.as_deref().is_none_or(|method| method == **known));
        let mount = mount.ok_or_else(|| invalid(name, format!("it needs the auth method {}", methods.join(" or "))))?;
        login.at(mount).map(Some)
    }

    /// Rejects an option that the login doesn't use. A variable may be meant for another process.
    fn reject_unused(&self, is_aws: bool) -> Result<()> {
        let Computed { identity, audience, url, client_id, aws_region, aws_server_id, .. } = &self.computed;
        let is_azure = identity.as_ref().is_some_and(|identity| identity.value.eq_ignore_ascii_case("azure"));
        for (setting, is_used, reason) in [
            (audience, identity.is_some(), "identity isn't set"),
            (url, identity.is_some() || is_aws, "it needs identity, or the auth method aws"),
            (client_id, is_azure, "identity isn't azure"),
            (aws_region, is_aws, "auth_method isn't aws"),
            (aws_server_id, is_aws, "auth_method isn't aws"),
        ] {
            if let Some(raw) = setting.as_ref().filter(|raw| !is_used && !raw.is_variable()) {
                return Err(invalid(&raw.key, reason));
            }
        }
        Ok(())
    }
}

impl Computed {
    fn identity_token(&self, identity: &RawSetting, missing: &dyn Fn(&str) -> Error) -> Result<IdentityToken> {
        let audience = self.audience.as_ref().filter(|audience| !audience.value.is_empty());
        let audience = || audience.map(|audience| audience.value.as_str()).ok_or_else(|| missing("IDENTITY_AUDIENCE"));
        let url = self.url.as_ref().map(|url| url.value.as_str());
        match identity.value.to_ascii_lowercase().as_str() {
            "gcp" => Ok(IdentityToken::google(url, audience()?)),
            "azure" => Ok(IdentityToken::azure(url, audience()?, self.client_id.as_ref().map(|id| id.value.as_str()))),
            "github" => {
                let Some((url, token)) = self.url.as_ref().or(self.github.0.as_ref()).zip(self.github.1.as_ref())
                else {
                    let error = Error::new(Code::MissingSetting).about("ACTIONS_ID_TOKEN_REQUEST_TOKEN");
                    return Err(error.because("GitHub sets it in a job with the permission `id-token: write`"));
                };
                url.parse(identity::check_url)?;
                Ok(IdentityToken::github(&url.value, &token.value, audience()?))
            }
            _ => Err(invalid(&identity.key, "it must be github, gcp or azure")),
        }
    }
}

/// Checks the name of an AWS region, which becomes a part of a host name.
pub(in crate::config) fn region(text: &str) -> Result<(), &'static str> {
    let is_valid =
        (1..64).contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    if is_valid { Ok(()) } else { Err("it must be a region, such as eu-west-1") }
}

/// Checks a value that is sent in a signed header.
pub(in crate::config) fn header_value(text: &str) -> Result<(), &'static str> {
    let is_valid = (1..=1024).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
    if is_valid { Ok(()) } else { Err("it must have 1 to 1024 visible ASCII characters") }
}
