//! Finds AWS credentials as the AWS SDKs do, with reqsign: in variables, profiles, web identity, ECS, EKS and EC2.

use std::io::{self, Read};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::http::{Failure, FailureKind};
use baokit_core::identity::{AwsCredentials, IdentityRequest, is_outage};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use hmac::{Hmac, KeyInit, Mac};
use reqsign_aws_core::{DefaultCredentialProvider, IMDSv2CredentialProvider};
use reqsign_core::crypto::CryptoProvider;
use reqsign_core::{
    CommandExecute, CommandOutput, Context, Env, Error, FileRead, HttpSend, OsEnv, ProvideCredential, StaticEnv,
};
use sha1::Sha1;
use sha2::{Digest, Sha256};
use tokio::task::spawn_blocking;

use super::{identity, read_body, require_runtime};

/// The timeouts of a request to a metadata service, and to STS or single sign-on.
const LOCAL_TIMEOUT: Duration = Duration::from_secs(2);
const REMOTE_TIMEOUT: Duration = Duration::from_secs(8);
const MAX_FILE: usize = 4 * 1024 * 1024;
const MAX_OUTPUT: u64 = 64 * 1024;

/// The variables that give a process its own identity.
const WORKLOAD_VARIABLES: [&str; 6] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_PROFILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
];

/// The future is boxed, because reqsign's types would exceed the compiler's recursion limit in every caller.
pub(super) fn credentials(metadata_url: Option<&str>) -> BoxFuture<'_, Result<AwsCredentials, Failure>> {
    Box::pin(find(metadata_url))
}

async fn find(metadata_url: Option<&str>) -> Result<AwsCredentials, Failure> {
    require_runtime()?;
    let io = Io::default();
    let context = Context::new().with_env(environment(metadata_url)).with_file_read(io.clone());
    let context = context.with_http_send(io.clone()).with_command_execute(io.clone()).with_crypto(Hashes);
    let mut found = DefaultCredentialProvider::builder().no_imds().build().provide_credential(&context).await;
    // reqsign continues after a failure, which would log a pod in with the identity of its node.
    let variable = WORKLOAD_VARIABLES.into_iter().find(|name| context.env_var(name).is_some());
    if matches!(found, Ok(None)) && variable.is_none() && !io.events().has_run_process {
        found = IMDSv2CredentialProvider::new().provide_credential(&context).await;
    }
    // reqsign's errors may quote a response, so report only their kind.
    let reason = match (found, variable) {
        (Ok(Some(found)), _) => {
            let (secret, token) = (found.secret_access_key.into(), found.session_token.map(Into::into));
            return Ok(AwsCredentials::new(found.access_key_id, secret, token));
        }
        (Ok(None), Some(variable)) => format!("none were found, and {variable} rules out the instance's role"),
        (Ok(None), None) => "none were found".to_owned(),
        (Err(error), _) => format!("they can't be loaded ({:?})", error.kind()),
    };
    let cause = io.events().last_failure.take();
    let kind = if io.events().has_outage { FailureKind::Connect } else { FailureKind::Caller };
    let failure = Failure::new(kind, reason + &cause.map(|it| format!("; {it}")).unwrap_or_default());
    Err(failure.with_advice("give the workload an IAM role, or check its variables with `aws sts get-caller-identity`"))
}

/// Returns the AWS variables. reqsign's own reader takes an empty variable for a key, and panics if any isn't UTF-8.
fn environment(metadata_url: Option<&str>) -> StaticEnv {
    let variables = std::env::vars_os().filter_map(|(name, value)| {
        let name = name.into_string().ok().filter(|name| name.starts_with("AWS_"))?;
        Some((name, value.into_string().ok().filter(|value| !value.is_empty())?))
    });
    let url = metadata_url.map(|url| ("AWS_EC2_METADATA_SERVICE_ENDPOINT".into(), url.trim_end_matches('/').into()));
    StaticEnv { home_dir: OsEnv.home_dir(), envs: variables.chain(url).collect() }
}

/// The I/O that reqsign needs.
#[derive(Clone, Debug, Default)]
struct Io(Arc<Mutex<Events>>);

/// What reqsign only logs.
#[derive(Debug, Default)]
struct Events {
    last_failure: Option<String>,
    has_outage: bool,
    has_run_process: bool,
}

impl Io {
    fn events(&self) -> MutexGuard<'_, Events> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn fail(&self, cause: String) -> Error {
        self.events().last_failure = Some(cause.clone());
        Error::unexpected(cause)
    }
}

impl HttpSend for Io {
    async fn http_send(&self, request: http::Request<Bytes>) -> reqsign_core::Result<http::Response<Bytes>> {
        let host = request.uri().host().unwrap_or_default().to_owned();
        let request =
            reqwest::Request::try_from(request).map_err(|_| self.fail(format!("{host}: the URL is invalid")))?;
        let limit = if request.url().scheme() == "https" { REMOTE_TIMEOUT } else { LOCAL_TIMEOUT };
        let exchange = async {
            let response = identity::send(request).await?;
            let status = response.status();
            Ok::<_, Failure>((status, read_body(response, IdentityRequest::MAX_RESPONSE_BYTES).await?))
        };
        let result = tokio::time::timeout(limit, exchange).await;
        self.events().has_outage = match &result {
            Ok(Ok((status, _))) => status.is_server_error() || status.as_u16() == 429,
            Ok(Err(failure)) => is_outage(failure),
            Err(_) => true,
        };
        let result = result.map_err(|_| self.fail(format!("{host}: no response within {limit:?}")))?;
        let (status, body) = result.map_err(|failure| self.fail(format!("{host}: {}", failure.reason())))?;
        if !status.is_success() {
            // The body may quote the request's token, and reqsign would log it.
            return Err(self.fail(format!("{host} returned {status}")));
        }
        Ok(http::Response::new(Bytes::from_owner(body)))
    }
}

impl FileRead for Io {
    async fn file_read(&self, path: &str) -> reqsign_core::Result<Vec<u8>> {
        let owned = path.to_owned();
        let read = move || baokit_os::read_text(baokit_os::open_regular(owned)?, MAX_FILE, || "it is too long".into());
        match spawn_blocking(read).await.unwrap_or_else(|error| Err(error.into())) {
            Ok(text) => Ok(text.as_bytes().to_vec()),
            Err(error) => {
                let failure = match error.kind() {
                    io::ErrorKind::NotFound if !path.contains("token") => Error::unexpected("the file is missing"),
                    _ => self.fail(format!("{path}: {error}")),
                };
                Err(failure.with_source(error))
            }
        }
    }
}

impl CommandExecute for Io {
    async fn command_execute(&self, program: &str, arguments: &[&str]) -> reqsign_core::Result<CommandOutput> {
        self.events().has_run_process = true;
        match Process::output(program, arguments).await {
            Ok(stdout) => Ok(CommandOutput { status: 0, stdout, stderr: Vec::new() }),
            Err(error) => Err(self.fail(format!("the credential_process failed: {error}"))),
        }
    }
}

/// A `credential_process`. It is killed on drop, so that it ends with the operation's deadline.
struct Process(Child);

impl Process {
    async fn output(program: &str, arguments: &[&str]) -> io::Result<Vec<u8>> {
        let mut process =
            Self(Command::new(program).args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).spawn()?);
        let mut pipe = process.0.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?.take(MAX_OUTPUT);
        let output = spawn_blocking(move || {
            let mut output = Vec::new();
            pipe.read_to_end(&mut output)?;
            if pipe.limit() == 0 { Err(io::Error::other("its output is too long")) } else { Ok(output) }
        });
        let output = output.await??;
        // The operation's deadline bounds this loop.
        loop {
            match process.0.try_wait()? {
                Some(status) if status.success() => return Ok(output),
                Some(status) => return Err(io::Error::other(status.to_string())),
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.0.kill().is_ok() {
            let _ = self.0.wait();
        }
    }
}

/// For profiles that assume a role or use single sign-on.
#[derive(Debug)]
struct Hashes;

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
