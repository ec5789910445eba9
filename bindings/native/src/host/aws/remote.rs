//! Gets credentials from STS, single sign-on or EC2, each with a single provider of reqsign.

use std::time::Duration;

use baokit_core::http::Failure;
use reqsign_aws_core::signing::{SigV4SigningOptions, sign_request_parts};
use reqsign_aws_core::{
    AssumeRoleCredentialProvider, AssumeRoleWithWebIdentityCredentialProvider, Credential, IMDSv2CredentialProvider,
    PercentEncodingMode, SSOCredentialProvider, StaticCredentialProvider,
};
use reqsign_core::time::Timestamp;
use reqsign_core::{Context, Env, Error, ErrorKind, OsEnv, ProvideCredential, SignRequest, Signer, StaticEnv};
use secrecy::ExposeSecret;

use super::config::{Config, Profile, get};
use super::io::{Files, Hashes, Http, read_file};
use super::{Keys, permanent};

/// The variables that reqsign may read. They select an endpoint, never an identity.
const ENDPOINT_VARIABLES: [&str; 6] = [
    "AWS_CONFIG_FILE",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_STS",
    "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
    "AWS_SSO_ENDPOINT",
    "AWS_STS_REGIONAL_ENDPOINTS",
];

pub(super) struct Remote<'a> {
    config: &'a Config,
    region: Option<&'a str>,
    environment: StaticEnv,
}

impl<'a> Remote<'a> {
    pub fn new(config: &'a Config, metadata_url: Option<&str>) -> Result<Self, Failure> {
        let profile = config.selected_profile()?;
        let setting = |variable, key| config.variable(variable).or(profile.get(key));
        let (endpoint, mode) = ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE");
        let metadata_url = metadata_url.or(setting(endpoint, "ec2_metadata_service_endpoint"));
        let region = config.variable("AWS_REGION").or(setting("AWS_DEFAULT_REGION", "region"));
        let region = region.filter(|region| !matches!(*region, "" | "aws-global"));
        let variables = ENDPOINT_VARIABLES.into_iter().map(|name| (name, config.variable(name))).chain([
            ("AWS_PROFILE", Some(profile.name)),
            ("AWS_REGION", region),
            (endpoint, metadata_url.map(|url| url.trim_end_matches('/'))),
            (mode, setting(mode, "ec2_metadata_service_endpoint_mode")),
        ]);
        let envs = variables.filter_map(|(name, value)| Some((name.to_owned(), value?.to_owned()))).collect();
        Ok(Self { config, region, environment: StaticEnv { home_dir: OsEnv.home_dir(), envs } })
    }

    pub async fn instance(&self) -> Result<Keys, Failure> {
        call(IMDSv2CredentialProvider::new(), self.context()).await
    }

    pub async fn web_identity(&self, role: &str, token_file: &str, session: Option<&str>) -> Result<Keys, Failure> {
        let token = read_file("its token file", token_file).await?;
        if token.trim().is_empty() {
            return Err(permanent("the token file is empty"));
        }
        let mut provider = AssumeRoleWithWebIdentityCredentialProvider::new().with_role_arn(role);
        if let Some(session) = session {
            provider = provider.with_role_session_name(session.into());
        }
        call(provider.with_subject_token(token.trim()), self.context()).await
    }

    /// reqsign takes a session only from a config file, and may find another profile in the real one. So it gets a
    /// generated file with just this profile.
    pub async fn single_sign_on(&self, profile: &Profile<'_>) -> Result<Keys, Failure> {
        let mut generated = sso_section("default", |key| profile.get(key))?;
        if let Some(name) = profile.get("sso_session") {
            let session = self.config.sso_session(name);
            generated += &sso_section(&format!("sso-session {name}"), |key| get(&session, key))?;
        }
        let mut environment = self.environment.clone();
        environment.envs.insert("AWS_CONFIG_FILE".into(), Files::GENERATED.into());
        let context = self.context().with_env(environment).with_file_read(Files { generated });
        call(SSOCredentialProvider::new().with_profile("default"), context).await
    }

    pub async fn assume_role(&self, profile: &Profile<'_>, keys: Keys) -> Result<Keys, Failure> {
        let mut source = StaticCredentialProvider::new(&keys.id, keys.secret.expose_secret());
        if let Some(token) = keys.token.filter(|token| !token.expose_secret().is_empty()) {
            source = source.with_session_token(token.expose_secret());
        }
        let signer =
            Signer::new(self.context(), source, StsSigner { region: self.region.unwrap_or("us-east-1").into() });
        let mut provider =
            AssumeRoleCredentialProvider::new(profile.get("role_arn").unwrap_or_default().into(), signer);
        if let Some(region) = self.region {
            provider = provider.with_region(region.into()).with_regional_sts_endpoint();
        }
        if let Some(session) = profile.get("role_session_name") {
            provider = provider.with_role_session_name(session.into());
        }
        if let Some(id) = profile.get("external_id") {
            provider = provider.with_external_id(id.into());
        }
        if let Some(seconds) = profile.get("duration_seconds") {
            let seconds = seconds.parse().map_err(|_| permanent("duration_seconds isn't a number"))?;
            provider = provider.with_duration_seconds(seconds);
        }
        call(provider, self.context()).await
    }

    fn context(&self) -> Context {
        Context::new().with_env(self.environment.clone()).with_file_read(Files::default()).with_crypto(Hashes)
    }
}

async fn call(provider: impl ProvideCredential<Credential = Credential>, context: Context) -> Result<Keys, Failure> {
    let http = Http::default();
    let result = provider.provide_credential(&context.with_http_send(http.clone())).await;
    match (result, http.0.get()) {
        (Ok(Some(Credential { access_key_id, secret_access_key, session_token, .. })), _) => {
            Ok(Keys { id: access_key_id, secret: secret_access_key.into(), token: session_token.map(Into::into) })
        }
        (_, Some(failure)) => Err(failure.clone()),
        (Ok(None), None) => Err(permanent("its settings are incomplete")),
        (Err(error), None) => Err(permanent(match error.kind() {
            ErrorKind::ConfigInvalid | ErrorKind::RequestInvalid => error.to_string(),
            // The other errors may quote a response.
            kind => format!("the response has no valid credentials ({kind:?})"),
        })),
    }
}

fn sso_section<'a>(header: &str, get: impl Fn(&str) -> Option<&'a str>) -> Result<String, Failure> {
    let mut section = format!("[{header}]\n");
    for key in ["sso_session", "sso_account_id", "sso_role_name", "sso_region", "sso_start_url"] {
        match get(key) {
            Some(value) if value.contains('\n') => return Err(permanent(format!("the line after {key} is indented"))),
            Some(value) => section.extend([key, "=", value, "\n"]),
            None => {}
        }
    }
    Ok(section)
}

#[derive(Debug)]
struct StsSigner {
    region: String,
}

impl SignRequest for StsSigner {
    type Credential = Credential;

    async fn sign_request(
        &self,
        _: &Context,
        request: &mut http::request::Parts,
        credential: Option<&Credential>,
        _: Option<Duration>,
    ) -> reqsign_core::Result<()> {
        let credential = credential.ok_or_else(|| Error::config_invalid("the source has no credentials"))?;
        let options = SigV4SigningOptions {
            service: "sts",
            region: &self.region,
            percent_encoding_mode: PercentEncodingMode::Single,
            uses_s3_express_session_token: false,
        };
        sign_request_parts(&Hashes, request, credential, None, Timestamp::now(), options)
    }
}
