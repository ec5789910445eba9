//! The requests, files and hashes that reqsign needs.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use baokit_core::config::credential_file_name;
use baokit_core::http::{Failure, FailureKind};
use baokit_core::identity::IdentityRequest;
use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use http::StatusCode;
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{Error, FileRead, HttpSend};
use sha1::Sha1;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use super::{about, blocking, permanent};
use crate::host::{identity, read_body};

/// The timeouts of a request to a metadata service, and to STS or single sign-on.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(5);
const REMOTE_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_FILE: usize = 4 * 1024 * 1024;

/// The error codes that mean an outage despite a 4xx status, and those that explain a denial.
const OUTAGES: [&str; 5] =
    ["Throttling", "ThrottlingException", "RequestLimitExceeded", "IDPCommunicationError", "slow_down"];
const DENIALS: [&str; 7] = [
    "AccessDenied",
    "ExpiredToken",
    "ExpiredTokenException",
    "IDPRejectedClaim",
    "InvalidClientTokenId",
    "InvalidIdentityToken",
    "SignatureDoesNotMatch",
];

/// Sends reqsign's requests, and keeps the failure, whose cause reqsign discards.
#[derive(Clone, Debug, Default)]
pub(super) struct Http(pub Arc<OnceLock<Failure>>);

impl HttpSend for Http {
    async fn http_send(&self, request: http::Request<Bytes>) -> reqsign_core::Result<http::Response<Bytes>> {
        let body = send(request).await.map_err(|failure| Error::unexpected(self.0.get_or_init(|| failure).reason()))?;
        Ok(http::Response::new(Bytes::from_owner(body)))
    }
}

pub(super) async fn send(request: http::Request<Bytes>) -> Result<Zeroizing<Vec<u8>>, Failure> {
    let host = request.uri().host().unwrap_or_default().to_owned();
    let request = reqwest::Request::try_from(request).map_err(|_| permanent("the URL is invalid"))?;
    let limit = if request.url().scheme() == "https" { REMOTE_TIMEOUT } else { LOCAL_TIMEOUT };
    let exchange = async {
        let response = identity::send(request).await?;
        Ok((response.status(), read_body(response, IdentityRequest::MAX_RESPONSE_BYTES).await?))
    };
    // The kind `Timeout` would mean that the operation's deadline has passed.
    let late = |_| Err(Failure::new(FailureKind::Connect, format!("no response within {limit:?}")));
    let result = tokio::time::timeout(limit, exchange).await.unwrap_or_else(late);
    let (status, body) = result.map_err(|failure| about(&host, &failure))?;
    if status.is_success() { Ok(body) } else { Err(rejection(&host, status, &body)) }
}

/// Classifies an error response. Its body may quote the request's token, so only a known code is reported.
fn rejection(host: &str, status: StatusCode, body: &[u8]) -> Failure {
    let body = str::from_utf8(body).unwrap_or_default();
    let is_in_body = |code: &&str| body.contains(&format!("<Code>{code}<")) || body.contains(&format!("\"{code}\""));
    let code = OUTAGES.into_iter().chain(DENIALS).find(is_in_body);
    let is_outage = matches!(status.as_u16(), 408 | 429 | 500..) || code.is_some_and(|code| OUTAGES.contains(&code));
    let kind = if is_outage { FailureKind::Connect } else { FailureKind::Caller };
    Failure::new(kind, format!("{host} returned {status}{}", code.map(|code| format!(" ({code})")).unwrap_or_default()))
}

/// Reads files for reqsign. The path [`Files::GENERATED`] has the content `generated`.
#[derive(Debug, Default)]
pub(super) struct Files {
    pub generated: String,
}

impl Files {
    pub const GENERATED: &str = "<generated>";
}

impl FileRead for Files {
    async fn file_read(&self, path: &str) -> reqsign_core::Result<Vec<u8>> {
        if path == Self::GENERATED {
            return Ok(self.generated.clone().into_bytes());
        }
        Ok(read_file("the file", path)
            .await
            .map_err(|failure| Error::config_invalid(failure.reason()))?
            .as_bytes()
            .to_vec())
    }
}

pub(super) async fn read_file(setting: &'static str, path: &str) -> Result<Zeroizing<String>, Failure> {
    let path = PathBuf::from(path);
    blocking(move || read_text(setting, &path)).await
}

/// Reads a file that may hold a credential. An error names `setting`.
pub(super) fn read_text(setting: &str, path: &Path) -> Result<Zeroizing<String>, Failure> {
    baokit_os::open_regular(path)
        .and_then(|file| baokit_os::read_text(file, MAX_FILE))
        .map_err(|error| permanent(format!("{}: {error}", credential_file_name(setting, &path.to_string_lossy()))))
}

/// For profiles that assume a role or use single sign-on.
#[derive(Debug)]
pub(super) struct Hashes;

impl CryptoProvider for Hashes {
    fn sha1(&self, input: &[u8]) -> reqsign_core::Result<[u8; 20]> {
        Ok(Sha1::digest(input).into())
    }

    fn sha256(&self, input: &[u8]) -> reqsign_core::Result<[u8; 32]> {
        Ok(Sha256::digest(input).into())
    }

    fn hmac_sha1(&self, _: &[u8], _: &[u8]) -> reqsign_core::Result<[u8; 20]> {
        Err(Error::unexpected("AWS signatures don't use HMAC-SHA1"))
    }

    fn hmac_sha256(&self, key: &[u8], input: &[u8]) -> reqsign_core::Result<[u8; 32]> {
        let mac =
            Hmac::<Sha256>::new_from_slice(key).map_err(|_| Error::unexpected("the key has an invalid length"))?;
        Ok(mac.chain_update(input).finalize().into_bytes().into())
    }
}
