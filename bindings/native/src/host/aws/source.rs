//! Chooses the source of the credentials without any I/O, in the order of botocore's `create_credential_resolver`.

use baokit_core::http::Failure;

use super::config::{Config, Profile, get};
use super::ini::Section;
use super::{Keys, permanent};

const MAX_ROLES: usize = 16;
const KEY_SETTINGS: [&str; 4] =
    ["aws_access_key_id", "aws_secret_access_key", "aws_security_token", "aws_session_token"];
const KEY_VARIABLES: [&str; 4] =
    ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SECURITY_TOKEN", "AWS_SESSION_TOKEN"];

pub(super) struct Source<'a> {
    /// The source's name in errors.
    pub name: String,
    pub kind: Kind<'a>,
}

pub(super) enum Kind<'a> {
    Keys(Keys),
    Process(&'a str),
    WebIdentity { role: &'a str, token_file: &'a str, session: Option<&'a str> },
    SingleSignOn(Profile<'a>),
    Container(String),
    Instance,
}

/// `None` if the source isn't configured, and an error if it is incomplete or unsupported.
type Candidate<'a> = Option<Result<Source<'a>, Failure>>;

/// Returns the source, and the profiles whose roles must then be assumed, from the last to the first.
pub(super) fn choose(config: &Config) -> Result<(Source<'_>, Vec<Profile<'_>>), Failure> {
    let profile = config.selected_profile()?;
    let mut roles = Vec::new();
    let source = variables(config)
        .or_else(|| assumes_role(&profile).then(|| role_source(config, &profile, &mut roles)))
        .or_else(|| web_identity(&profile, |name| config.variable(name)))
        .or_else(|| profile_source(&profile))
        .or_else(|| config.obsolete_files.clone().err().map(Err))
        .or_else(|| container(config))
        .unwrap_or_else(|| instance(config))?;
    Ok((source, roles))
}

fn variables(config: &Config) -> Candidate<'_> {
    keys("the environment".into(), KEY_VARIABLES, |name| config.variable(name))
}

fn keys<'a>(name: String, settings: [&str; 4], get: impl Fn(&str) -> Option<&'a str>) -> Candidate<'a> {
    let [id, secret, old_token, token] = settings;
    match (get(id), get(secret)) {
        (None, None) => None,
        (Some(id), Some(secret)) => {
            let token = get(old_token).or(get(token)).map(Into::into);
            Some(Ok(Source { name, kind: Kind::Keys(Keys { id: id.into(), secret: secret.into(), token }) }))
        }
        _ => Some(Err(permanent(format!("{name} has only one of {id} and {secret}")))),
    }
}

fn assumes_role(profile: &Profile<'_>) -> bool {
    profile.has("role_arn") && !profile.has("web_identity_token_file")
}

/// Follows a chain of roles to its source, and appends each profile to `roles`.
fn role_source<'a>(
    config: &'a Config,
    profile: &Profile<'a>,
    roles: &mut Vec<Profile<'a>>,
) -> Result<Source<'a>, Failure> {
    let invalid = |problem: &str| Err(permanent(format!("the role of {profile}: {problem}")));
    if profile.has("mfa_serial") {
        return invalid("mfa_serial isn't supported");
    }
    let parent = profile.get("source_profile");
    if roles.len() == MAX_ROLES || roles.iter().any(|role| Some(role.name) == parent) {
        return invalid(&format!("source_profile forms a cycle, or a chain of more than {MAX_ROLES} roles"));
    }
    roles.push(profile.clone());
    match (parent, profile.get("credential_source").map(str::to_lowercase).as_deref()) {
        (Some(name), None) => {
            let parent = config.existing_profile("source_profile", name)?;
            if assumes_role(&parent) && !parent.has("aws_access_key_id") && !parent.has("aws_secret_access_key") {
                return role_source(config, &parent, roles);
            }
            let source = web_identity(&parent, |_| None).or_else(|| profile_source(&parent));
            source.unwrap_or_else(|| invalid(&format!("{parent} has no credentials")))
        }
        (None, Some("environment")) => variables(config).unwrap_or_else(|| invalid("AWS_ACCESS_KEY_ID isn't set")),
        (None, Some("ecscontainer")) => container(config).unwrap_or_else(|| invalid("the container has no role")),
        (None, Some("ec2instancemetadata")) => instance(config),
        (None, Some(_)) => invalid("credential_source must be Environment, EcsContainer or Ec2InstanceMetadata"),
        _ => invalid("it needs either source_profile or credential_source"),
    }
}

fn web_identity<'a>(profile: &Profile<'a>, variable: impl Fn(&str) -> Option<&'a str>) -> Candidate<'a> {
    let (name, token_file) = match variable("AWS_WEB_IDENTITY_TOKEN_FILE") {
        Some(file) => ("the web identity of AWS_WEB_IDENTITY_TOKEN_FILE".to_owned(), file),
        None => (format!("the web identity of {profile}"), profile.get("web_identity_token_file")?),
    };
    let session = variable("AWS_ROLE_SESSION_NAME").or(profile.get("role_session_name"));
    Some(match variable("AWS_ROLE_ARN").or(profile.get("role_arn")) {
        Some(role) => Ok(Source { name, kind: Kind::WebIdentity { role, token_file, session } }),
        None => Err(permanent(format!("{name} needs AWS_ROLE_ARN or role_arn"))),
    })
}

fn profile_source<'a>(profile: &Profile<'a>) -> Candidate<'a> {
    let source = |name: &str, kind| Some(Ok(Source { name: format!("{name} of {profile}"), kind }));
    let keys_in = |sections: &[&'a Section]| keys(profile.to_string(), KEY_SETTINGS, |key| get(sections, key));
    if profile.has("sso_account_id") || profile.has("sso_role_name") {
        return source("the single sign-on", Kind::SingleSignOn(profile.clone()));
    }
    let unsupported = || Err(permanent(format!("{profile}: login_session isn't supported; use credential_process")));
    keys_in(&profile.credentials)
        .or_else(|| profile.has("login_session").then(unsupported))
        .or_else(|| source("the credential_process", Kind::Process(profile.get("credential_process")?)))
        .or_else(|| keys_in(&profile.config))
}

fn container(config: &Config) -> Candidate<'_> {
    let url = match config.variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") {
        Some(path) => format!("http://169.254.170.2/{}", path.trim_start_matches('/')),
        None => config.variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")?.to_owned(),
    };
    Some(Ok(Source { name: "the container's role".into(), kind: Kind::Container(url) }))
}

fn instance(config: &Config) -> Result<Source<'_>, Failure> {
    if config.variable("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(permanent("none were found, and AWS_EC2_METADATA_DISABLED rules out the instance's role"));
    }
    Ok(Source { name: "the instance's role (IMDSv2)".into(), kind: Kind::Instance })
}
