//! Gets a JWT from GitHub Actions, Google Cloud or Azure.

use std::time::Duration;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use secrecy::SecretString;

use super::IdentityRequest;
use crate::host::{Host, within};
use crate::http::{Failure, FailureKind, Response};
use crate::secret::from_json;

/// The metadata service of Google Cloud and Azure. The URL has an IP address instead of a host name, so that DNS can't
/// redirect the request.
const METADATA_URL: &str = "http://169.254.169.254";

const TIMEOUT: Duration = Duration::from_secs(8);

const DEFAULT_ADVICE: &str =
    "check that the application runs there with an identity, and identity_audience and identity_url";

/// A known error for a missing or ambiguous identity: the status, a phrase in the body, and the advice to show.
type KnownError = (u16, &'static str, &'static str);

const GOOGLE_ERRORS: &[KnownError] = &[(
    404,
    "",
    "the workload has no Google service account: attach one, or on GKE annotate the Kubernetes service account with \
     iam.gke.io/gcp-service-account",
)];
const AZURE_ERRORS: &[KnownError] = &[
    (400, "Multiple user assigned identities", "the machine has several identities: set identity_client_id"),
    (400, "Identity not found", "assign a managed identity to the machine, and check identity_client_id"),
];

#[derive(Debug)]
pub(crate) struct IdentityToken {
    pub name: &'static str,
    request: IdentityRequest,
    /// The response's field with the token, or `None` if the body is the token.
    field: Option<&'static str>,
    known_errors: &'static [KnownError],
}

impl IdentityToken {
    pub fn github(url: &str, bearer: &str, audience: &str) -> Self {
        let url = format!("{url}{}audience={}", if url.contains('?') { '&' } else { '?' }, percent_encode(audience));
        let request = IdentityRequest { url, header: ("authorization", ["Bearer ", bearer].concat().into()) };
        Self { name: "the identity token of GitHub Actions", request, field: Some("value"), known_errors: &[] }
    }

    pub fn google(url: Option<&str>, audience: &str) -> Self {
        let path = "computeMetadata/v1/instance/service-accounts/default/identity";
        let url = format!("{}/{path}?audience={}&format=full", base_url(url), percent_encode(audience));
        let request = IdentityRequest { url, header: ("metadata-flavor", "Google".into()) };
        Self { name: "the identity token of Google Cloud", request, field: None, known_errors: GOOGLE_ERRORS }
    }

    pub fn azure(url: Option<&str>, audience: &str, client_id: Option<&str>) -> Self {
        let client = client_id.map(|id| format!("&client_id={}", percent_encode(id))).unwrap_or_default();
        let path = "metadata/identity/oauth2/token?api-version=2018-02-01";
        let url = format!("{}/{path}&resource={}{client}", base_url(url), percent_encode(audience));
        let request = IdentityRequest { url, header: ("metadata", "true".into()) };
        Self { name: "Azure's managed identity", request, field: Some("access_token"), known_errors: AZURE_ERRORS }
    }

    /// Requests the JWT. A failure is of the kind [`FailureKind::Caller`] unless the service is only temporarily
    /// unavailable. Its message never quotes the response.
    pub async fn fetch(&self, host: &impl Host) -> Result<SecretString, Failure> {
        let mut advice = None;
        let (reason, is_outage) = match within(host, TIMEOUT, host.send_identity(self.request.clone())).await {
            Some(Ok(response)) if response.status() == 200 => match self.extract_jwt(&response) {
                Some(token) => return Ok(token),
                None => ("the response has no token".to_owned(), false),
            },
            Some(Ok(response)) => {
                let status = response.status();
                let mistake =
                    self.known_errors.iter().find(|(it, phrase, _)| *it == status && response.body_contains(phrase));
                advice = mistake.map(|(.., advice)| *advice);
                // Azure's metadata service returns 404 or 410 while it is being updated.
                (
                    format!("the response has status {status}"),
                    advice.is_none() && matches!(status, 404 | 410 | 429 | 500..),
                )
            }
            Some(Err(failure)) if failure.kind() == FailureKind::Caller => return Err(failure),
            Some(Err(failure)) => (failure.reason().to_owned(), super::is_outage(&failure)),
            None => (format!("no response within {TIMEOUT:?}"), true),
        };
        let address = self.request.url.split(['/', '?']).nth(2).unwrap_or_default();
        let kind = if is_outage { FailureKind::Connect } else { FailureKind::Caller };
        Err(Failure::new(kind, format!("{address}: {reason}")).with_advice(advice.unwrap_or(DEFAULT_ADVICE)))
    }

    fn extract_jwt(&self, response: &Response) -> Option<SecretString> {
        let document = self.field.map(|_| from_json(response.body())).transpose().ok()?;
        let token = match document.as_ref().zip(self.field) {
            Some((document, field)) => document.expose().get(field)?.as_str()?,
            None => str::from_utf8(response.body()).ok()?.trim(),
        };
        // Check that this is a JWT, so that a page from some other service is never sent to OpenBao.
        let is_jwt = token.split('.').count() == 3 && token.bytes().all(|byte| byte.is_ascii_graphic());
        is_jwt.then(|| token.into())
    }
}

fn base_url(url: Option<&str>) -> &str {
    url.unwrap_or(METADATA_URL).trim_end_matches('/')
}

fn percent_encode(text: &str) -> impl std::fmt::Display {
    utf8_percent_encode(text, NON_ALPHANUMERIC)
}
