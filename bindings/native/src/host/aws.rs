//! Loads AWS credentials. One source is chosen from variables and files, and only that one is called: a fallback
//! would log in with another identity.

mod config;
mod container;
mod ini;
mod io;
mod process;
mod remote;
mod source;

use std::borrow::Cow;

use baokit_core::http::{Failure, FailureKind};
use baokit_core::identity::{AwsCredentials, is_outage};
use secrecy::SecretString;

use self::config::Config;
use self::remote::Remote;
use self::source::{Kind, Source};
use super::require_runtime;

struct Keys {
    id: String,
    secret: SecretString,
    token: Option<SecretString>,
}

pub(super) async fn credentials(metadata_url: Option<&str>) -> Result<AwsCredentials, Failure> {
    require_runtime()?;
    let keys = find(metadata_url).await.map_err(|failure| {
        let advice = if is_outage(&failure) {
            "check that this source is the intended one, and that it is reachable without a proxy"
        } else {
            "check the workload's IAM role, variables and profile with `aws sts get-caller-identity`"
        };
        failure.with_advice(advice)
    })?;
    Ok(AwsCredentials::new(keys.id, keys.secret, keys.token))
}

async fn find(metadata_url: Option<&str>) -> Result<Keys, Failure> {
    let config = blocking(Config::read).await?;
    config.warn_of_two_profiles();
    let (Source { name, kind }, roles) = source::choose(&config)?;
    let remote = Remote::new(&config, metadata_url)?;
    let keys = match kind {
        Kind::Keys(keys) => Ok(keys),
        Kind::Process(command) => process::keys(command).await,
        Kind::WebIdentity { role, token_file, session } => remote.web_identity(role, token_file, session).await,
        Kind::SingleSignOn(profile) => remote.single_sign_on(&profile).await,
        Kind::Container(url) => container::keys(&config, &url).await,
        Kind::Instance => remote.instance().await,
    };
    let mut keys = keys.map_err(|failure| about(&name, &failure))?;
    for role in roles.iter().rev() {
        keys =
            remote.assume_role(role, keys).await.map_err(|failure| about(&format!("the role of {role}"), &failure))?;
    }
    Ok(keys)
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> Result<T, Failure> + Send + 'static) -> Result<T, Failure> {
    crate::threads::run_or_inline(work).await.map_err(|error| permanent(error.to_string()))?
}

/// Creates a failure that a retry can't fix.
fn permanent(reason: impl Into<Cow<'static, str>>) -> Failure {
    Failure::new(FailureKind::Caller, reason)
}

fn about(subject: &str, failure: &Failure) -> Failure {
    Failure::new(failure.kind(), format!("{subject}: {}", failure.reason()))
}
