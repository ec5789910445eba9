//! Signs the `sts:GetCallerIdentity` request with which the `aws` auth method verifies an IAM identity.

use std::fmt;
use std::time::{Duration, UNIX_EPOCH};

use base16ct::lower::encode_string as hex;
use base64ct::{Base64, Encoding};
use hmac::{Hmac, KeyInit, Mac};
use secrecy::{ExposeSecret, SecretString};
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::host::Host;
use crate::http::{Failure, FailureKind};
use crate::secret::{SecretValue, json_object, to_json};

const STS_REQUEST_BODY: &str = "Action=GetCallerIdentity&Version=2011-06-15";
const CONTENT_TYPE: &str = "application/x-www-form-urlencoded; charset=utf-8";
const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// The start of the year 10000, which RFC 3339 can't express.
const YEAR_10000: Duration = Duration::from_secs(253_402_300_800);

/// The credentials of an IAM user or role. See [`Host::aws_credentials`].
#[derive(Clone)]
pub struct AwsCredentials {
    access_key_id: String,
    secret_access_key: SecretString,
    session_token: Option<SecretString>,
}

impl AwsCredentials {
    /// Creates credentials. Only temporary credentials, such as those of a role, have a `session_token`.
    #[must_use]
    pub fn new(access_key_id: String, secret_access_key: SecretString, session_token: Option<SecretString>) -> Self {
        let session_token = session_token.filter(|token| !token.expose_secret().is_empty());
        Self { access_key_id, secret_access_key, session_token }
    }
}

impl fmt::Debug for AwsCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AwsCredentials([redacted])")
    }
}

#[derive(Debug)]
pub(crate) struct AwsLogin {
    pub role: Option<String>,
    /// The region of the STS endpoint, or `None` for the global endpoint. It doesn't default to `AWS_REGION`, because
    /// it must match the server's `sts_region`.
    pub region: Option<String>,
    pub server_id: Option<String>,
    pub metadata_url: Option<String>,
}

impl AwsLogin {
    /// Returns the login's body as JSON.
    pub async fn body(&self, host: &impl Host) -> Result<SecretString, Failure> {
        let credentials = host.aws_credentials(self.metadata_url.as_deref()).await?;
        let fields = [credentials.access_key_id.as_str(), credentials.secret_access_key.expose_secret()];
        let mut fields = fields.into_iter().chain(credentials.session_token.as_ref().map(|it| it.expose_secret()));
        if fields.any(|field| field.is_empty() || !field.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(Failure::new(FailureKind::Caller, "a key is empty, or contains white space"));
        }
        let unsigned = || Failure::new(FailureKind::Caller, "the request can't be signed; check the system's clock");
        self.sign(&credentials, host.now().wall).ok_or_else(unsigned)
    }

    fn sign(&self, credentials: &AwsCredentials, now: Duration) -> Option<SecretString> {
        let (region, host) = match self.region.as_deref() {
            None => ("us-east-1", "sts.amazonaws.com".to_owned()),
            Some(region) if region.starts_with("cn-") => (region, format!("sts.{region}.amazonaws.com.cn")),
            Some(region) if region.starts_with("eusc-") => (region, format!("sts.{region}.amazonaws.eu")),
            Some(region) => (region, format!("sts.{region}.amazonaws.com")),
        };
        let time = UNIX_EPOCH.checked_add(now).filter(|_| now < YEAR_10000)?;
        let time = humantime::format_rfc3339_seconds(time).to_string().replace(['-', ':'], "");
        let scope = format!("{}/{region}/sts/aws4_request", time.split('T').next()?);

        // The signature requires the headers to be sorted by name.
        let mut headers = vec![("Content-Type", CONTENT_TYPE), ("Host", &host), ("X-Amz-Date", &time)];
        headers.extend(credentials.session_token.as_ref().map(|token| ("X-Amz-Security-Token", token.expose_secret())));
        headers.extend(self.server_id.as_deref().map(|id| ("X-Vault-AWS-IAM-Server-ID", id)));
        let names: Vec<_> = headers.iter().map(|(name, _)| name.to_ascii_lowercase()).collect();
        let mut canonical = Sha256::new_with_prefix("POST\n/\n\n");
        for (name, (_, value)) in names.iter().zip(&headers) {
            [name, ":", value, "\n"].into_iter().for_each(|part| canonical.update(part));
        }
        let names = names.join(";");
        canonical.update(format!("\n{names}\n{}", hex(&Sha256::digest(STS_REQUEST_BODY))));
        let text = format!("{ALGORITHM}\n{time}\n{scope}\n{}", hex(&canonical.finalize()));

        let key = Zeroizing::new([b"AWS4", credentials.secret_access_key.expose_secret().as_bytes()].concat());
        let signature = scope.split('/').chain([text.as_str()]).try_fold(key, |key, part| {
            let mac = Hmac::<Sha256>::new_from_slice(&key).ok()?.chain_update(part);
            Some(Zeroizing::new(mac.finalize().into_bytes().to_vec()))
        })?;
        let id = &credentials.access_key_id;
        let signature = hex(&signature);
        let authorization =
            format!("{ALGORITHM} Credential={id}/{scope}, SignedHeaders={names}, Signature={signature}");
        headers.push(("Authorization", &authorization));

        let headers = SecretValue::from(json_object(headers.iter().map(|(name, value)| (*name, vec![*value]))));
        let fields = [
            ("iam_http_request_method", "POST".to_owned()),
            ("iam_request_url", Base64::encode_string(format!("https://{host}/").as_bytes())),
            ("iam_request_body", Base64::encode_string(STS_REQUEST_BODY.as_bytes())),
            ("iam_request_headers", Base64::encode_string(&to_json(headers.expose()).ok()?)),
        ];
        let body = SecretValue::from(json_object(fields.into_iter().chain(self.role.clone().map(|it| ("role", it)))));
        Some(str::from_utf8(&to_json(body.expose()).ok()?).ok()?.into())
    }
}
