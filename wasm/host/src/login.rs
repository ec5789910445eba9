//! The function that supplies a client's credential. `npm/login.js` checks and converts its results.

use baokit_core::config::table::{Group, SETTINGS};
use baokit_core::config::{Credential, Settings, SettingsBuilder};
use baokit_core::http::{Failure, FailureKind};
use baokit_core::identity::AwsCredentials;
use baokit_core::{Code, Error, Result};
use wasm_bindgen::prelude::*;

use crate::host::call;

#[wasm_bindgen]
extern "C" {
    /// The application's credential function, or else one that reads the AWS variables.
    pub type Supplier;

    /// The option that the application set: `token`, `login`, `jwt` or `awsCredentials`.
    #[wasm_bindgen(method, getter)]
    fn option(this: &Supplier) -> Option<String>;
    #[wasm_bindgen(method, getter)]
    fn supply(this: &Supplier) -> JsValue;

    type AwsKeys;

    #[wasm_bindgen(method, getter = accessKeyId)]
    fn access_key_id(this: &AwsKeys) -> Option<String>;
    #[wasm_bindgen(method, getter = secretAccessKey)]
    fn secret_access_key(this: &AwsKeys) -> Option<String>;
    #[wasm_bindgen(method, getter = sessionToken)]
    fn session_token(this: &AwsKeys) -> Option<String>;
}

impl Supplier {
    /// Makes the function the credential. Fails if one of the `given` options belongs to another login.
    pub(crate) fn apply<'a>(
        &self,
        builder: SettingsBuilder,
        mut given: impl Iterator<Item = &'a str>,
    ) -> Result<SettingsBuilder> {
        let (option, builder) = match self.option().as_deref() {
            Some("token") => return Ok(builder.credential(Credential::HostToken)),
            Some("login") => ("login", builder.try_credential(Credential::host_login())),
            Some("jwt") => ("jwt", builder.host_jwt()),
            _ => return Ok(builder),
        };
        let conflicts = |name: &&str| match *name {
            "auth_method" | "auth_role" | "auth_mount" => option != "jwt",
            "auth_namespace" | "inline" | "keep_token_alive" => false,
            name => SETTINGS.iter().any(|setting| setting.name == name && setting.group == Group::Login),
        };
        match given.find(conflicts) {
            Some(other) => {
                let reason = format!("{other} belongs to another login: remove one of them");
                Err(Error::new(Code::InvalidSetting).about(option).because(reason))
            }
            None => Ok(builder),
        }
    }

    /// Returns the function that the host must call for these settings, or undefined if they need none.
    pub(crate) fn function(&self, settings: &Settings) -> Result<JsValue> {
        let is_aws = settings.describe().get("credential").is_some_and(|kind| kind == "aws");
        match self.option().as_deref() {
            Some("awsCredentials") if !is_aws => {
                Err(Error::new(Code::InvalidSetting).about("aws_credentials").because("auth_method isn't aws"))
            }
            None if !is_aws => Ok(JsValue::UNDEFINED),
            _ => Ok(self.supply()),
        }
    }
}

/// Gets the AWS credentials from `function`. This host never queries a metadata service for them.
pub(crate) async fn aws_credentials(function: &JsValue, metadata_url: Option<&str>) -> Result<AwsCredentials, Failure> {
    if metadata_url.is_some() {
        let failure = Failure::new(FailureKind::Caller, "JavaScript doesn't query AWS's metadata service");
        return Err(failure.with_advice("remove identity_url, and pass a provider of the AWS SDK as awsCredentials"));
    }
    let keys = AwsKeys::from(call(function).await.map_err(|reason| Failure::new(FailureKind::Caller, reason))?);
    let (id, secret) = keys.access_key_id().zip(keys.secret_access_key()).ok_or_else(|| {
        Failure::new(FailureKind::Caller, "AWS_ACCESS_KEY_ID or AWS_SECRET_ACCESS_KEY isn't set")
            .with_advice("set both, or pass a provider of the AWS SDK as awsCredentials")
    })?;
    Ok(AwsCredentials::new(id, secret.into(), keys.session_token().map(Into::into)))
}
