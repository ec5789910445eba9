//! Logins with a cloud's identity. The host only records its requests, so the default addresses are never contacted.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod aws;
mod precedence;

use std::cell::RefCell;
use std::time::Duration;

use baokit_core::config::{Settings, SettingsBuilder};
use baokit_core::http::{Failure, FailureKind, Request, Response};
use baokit_core::identity::{AwsCredentials, IdentityRequest, check_url};
use baokit_core::uri::Provider;
use baokit_core::{Client, Code, Error, Host, Now};
use secrecy::SecretString;
use serde_json::{Value, json};

use crate::scenario::{self, Reply, SECOND, World, errors, logged_in, raw, secret};

const URI: &str = "openbao+kv2://secret/app#token";
const JWT: &str = "canary.canary.canary";
const GITHUB: [(&str, &str); 2] = [
    ("ACTIONS_ID_TOKEN_REQUEST_URL", "https://actions.example/token?api-version=2.0"),
    ("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "canary-request-token"),
];

/// Returns the response to an attempt, by its number.
type Issuer = fn(usize) -> Reply;

/// A host with an issuer and AWS credentials.
struct Cloud {
    world: World,
    issuer: Issuer,
    requests: RefCell<Vec<(Duration, IdentityRequest)>>,
    aws: Option<AwsCredentials>,
    metadata_urls: RefCell<Vec<Option<String>>>,
}

impl Cloud {
    fn new(issuer: Issuer) -> Self {
        let world = World::new(|seen| if seen.target.ends_with("/login") { logged_in(1, 0) } else { secret(1) });
        Self { world, issuer, requests: RefCell::default(), aws: None, metadata_urls: RefCell::default() }
    }

    fn client(&self, settings: SettingsBuilder) -> Client<&Self> {
        Client::new(self, settings.build().unwrap())
    }

    /// Reads a secret with a new client. Returns the login's path and body.
    fn log_in(&self, settings: SettingsBuilder) -> Result<(String, Value), Error> {
        let client = self.client(settings);
        let result = self.world.run(client.read(URI));
        let message = result.as_ref().err().map(Error::to_string);
        let (settings, requests) = (client.settings(), self.requests.borrow());
        let output = format!("{result:?} {message:?} {settings:?} {} {requests:?} {:?}", settings.describe(), self.aws);
        assert!(!output.contains("canary"), "{output}");
        result?;
        let login = self.world.seen().remove(0);
        Ok((login.target, serde_json::from_str(&login.body).unwrap()))
    }

    fn attempts_in_millis(&self) -> Vec<u128> {
        self.requests.borrow().iter().map(|(at, _)| at.as_millis()).collect()
    }
}

impl Host for &Cloud {
    fn now(&self) -> Now {
        self.world.now()
    }

    fn random(&self, buffer: &mut [u8]) {
        self.world.random(buffer);
    }

    async fn sleep(&self, duration: Duration) {
        self.world.sleep(duration).await;
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        self.world.send(request).await
    }

    async fn load(&self, path: &str) -> Result<SecretString, Failure> {
        self.world.load(path).await
    }

    async fn send_identity(&self, request: IdentityRequest) -> Result<Response, Failure> {
        let attempt = self.requests.borrow().len();
        self.requests.borrow_mut().push((self.world.elapsed(), request));
        match (self.issuer)(attempt) {
            Reply::Response(response) | Reply::Gone(response) => Ok(response),
            Reply::Fail(kind) => Err(Failure::new(kind, "injected failure")),
            Reply::Never => std::future::pending().await,
        }
    }

    async fn aws_credentials(&self, metadata_url: Option<&str>) -> Result<AwsCredentials, Failure> {
        self.metadata_urls.borrow_mut().push(metadata_url.map(str::to_owned));
        self.aws.clone().ok_or_else(|| Failure::new(FailureKind::Caller, "none were found"))
    }
}

fn from_variables(variables: &[(&str, &str)]) -> SettingsBuilder {
    let lookup = |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
    SettingsBuilder::from_lookup(Provider::OpenBao, lookup).url("http://127.0.0.1:1").allowed_mounts(["secret"])
}

fn identity(name: &str) -> SettingsBuilder {
    let settings = from_variables(&GITHUB).option("identity", name).option("auth_role", "app");
    settings.option("identity_audience", "https://bao.example/a&b")
}

fn text(status: u16, body: &str) -> Reply {
    raw(status, "text/plain", body.into())
}

fn fields(_: usize) -> Reply {
    scenario::json(200, json!({"value": JWT, "access_token": JWT}).to_string())
}

#[test]
fn each_source_has_its_default_url_and_header() {
    let audience = "https%3A%2F%2Fbao%2Eexample%2Fa%26b";
    let google = "http://169.254.169.254/computeMetadata/v1/instance/service-accounts/default/identity";
    let azure = "metadata/identity/oauth2/token?api-version=2018-02-01";
    let bearer = ("authorization", "Bearer canary-request-token");
    let cases: [(_, Issuer, _, _); 6] = [
        (identity("github"), fields, format!("{}&audience={audience}", GITHUB[0].1), bearer),
        (
            identity("github").option("identity_url", "https://other.example/token"),
            fields,
            format!("https://other.example/token?audience={audience}"),
            bearer,
        ),
        (
            identity("gcp"),
            |_| text(200, "canary.canary.canary\n"),
            format!("{google}?audience={audience}&format=full"),
            ("metadata-flavor", "Google"),
        ),
        (
            identity("azure"),
            fields,
            format!("http://169.254.169.254/{azure}&resource={audience}"),
            ("metadata", "true"),
        ),
        (
            identity("azure").option("identity_client_id", "a b"),
            fields,
            format!("http://169.254.169.254/{azure}&resource={audience}&client_id=a%20b"),
            ("metadata", "true"),
        ),
        (
            identity("AZURE").option("identity_url", "http://127.0.0.1:2/"),
            fields,
            format!("http://127.0.0.1:2/{azure}&resource={audience}"),
            ("metadata", "true"),
        ),
    ];
    for (settings, issuer, url, header) in cases {
        let cloud = Cloud::new(issuer);
        let (path, body) = cloud.log_in(settings).unwrap();
        assert_eq!((path.as_str(), body), ("/v1/auth/jwt/login", json!({"role": "app", "jwt": JWT})));
        let [(_, request)] = &cloud.requests.borrow()[..] else { panic!("expected one request") };
        assert_eq!((request.url(), request.expose_header()), (url.as_str(), header));
    }
}

#[test]
fn cloud_is_never_guessed() {
    let cloud = Cloud::new(fields);
    let variables = [GITHUB[0], GITHUB[1], ("AWS_ACCESS_KEY_ID", "id"), ("OPENBAO_IDENTITY_AUDIENCE", "bao")];
    assert_eq!(from_variables(&variables).build().unwrap_err().code(), Code::MissingSetting);
    cloud.log_in(from_variables(&variables).app_role("role", "id")).unwrap();
    assert!(cloud.requests.borrow().is_empty() && cloud.metadata_urls.borrow().is_empty());
}

#[test]
fn transient_failures_are_retried() {
    let cloud = Cloud::new(|attempt| match attempt {
        0 => Reply::Fail(FailureKind::Connect),
        1 => text(410, ""),
        _ => fields(0),
    });
    cloud.log_in(identity("azure")).unwrap();
    assert_eq!(cloud.attempts_in_millis(), [0, 250, 750]);
}

#[test]
fn issuer_failure_is_bounded_and_never_quotes_response() {
    type Case = (&'static str, Issuer, &'static [u128], &'static str);
    let cases: [Case; 9] = [
        ("gcp", |_| Reply::Never, &[0, 8250, 16_750, 25_750], "169.254.169.254: no response within 8s"),
        ("github", |_| Reply::Never, &[0, 8250, 16_750, 25_750], "actions.example: no response within 8s"),
        (
            "gcp",
            |_| text(503, "canary"),
            &[0, 250, 750, 1750, 3750, 7750, 11_750, 15_750, 19_750, 23_750, 27_750],
            "status 503",
        ),
        ("github", |_| text(403, "canary"), &[0], "status 403"),
        ("gcp", |_| text(302, JWT), &[0], "status 302"),
        ("gcp", |_| text(200, "<p>A canary. In. A portal</p>"), &[0], "no token"),
        ("azure", |_| text(200, JWT), &[0], "no token"),
        ("github", |_| text(200, r#"{"value":["canary"]}"#), &[0], "no token"),
        ("azure", |_| Reply::Fail(FailureKind::Caller), &[0], "injected failure"),
    ];
    for (name, issuer, attempts, reason) in cases {
        let cloud = Cloud::new(issuer);
        let error = cloud.log_in(identity(name)).unwrap_err();
        let code = if attempts.len() > 1 { Code::ServerUnreachable } else { Code::AuthenticationFailed };
        assert!(error.code() == code && error.to_string().contains(reason), "{error}");
        assert_eq!(cloud.attempts_in_millis(), attempts, "{error}");
        assert_eq!(cloud.world.seen(), []);
    }
}

#[test]
fn metadata_service_may_start_late() {
    let cloud = Cloud::new(|attempt| if attempt < 10 { Reply::Fail(FailureKind::Connect) } else { fields(0) });
    cloud.log_in(identity("azure")).unwrap();
}

#[test]
fn misconfigured_identity_is_named_with_its_remedy() {
    let cases: [(_, Issuer, _); 3] = [
        ("azure", |_| text(400, "canary: Multiple user assigned identities exist"), "set identity_client_id"),
        ("azure", |_| text(400, "canary: Identity not found"), "assign"),
        ("gcp", |_| text(404, "canary"), "iam.gke.io/gcp-service-account"),
    ];
    for (name, issuer, advice) in cases {
        let cloud = Cloud::new(issuer);
        let error = cloud.log_in(identity(name)).unwrap_err();
        assert!(error.code() == Code::AuthenticationFailed && error.to_string().contains(advice), "{error}");
        assert_eq!(cloud.attempts_in_millis(), [0]);
    }
}

#[test]
fn error_for_an_interactive_method_names_the_stored_login() {
    let error = from_variables(&[("OPENBAO_AUTH_METHOD", "oidc")]).build().unwrap_err().to_string();
    assert!(error.contains("`baokit login`") && error.contains("OPENBAO_TOKEN_FILE"), "{error}");
}

#[test]
fn deadline_interrupts_silent_issuer() {
    let cloud = Cloud::new(|_| Reply::Never);
    assert_eq!(cloud.log_in(identity("gcp").timeout(SECOND)).unwrap_err().code(), Code::DeadlineExceeded);
    assert_eq!(cloud.world.elapsed(), SECOND);
}

#[test]
fn rejected_identity_is_explained_and_not_requested_again_during_backoff() {
    let mut cloud = Cloud::new(|attempt| text(200, &format!("canary.canary.{attempt}")));
    cloud.world = World::new(|_| errors(400, "error validating token: invalid audience (aud) claim: canary"));
    let client = cloud.client(identity("gcp"));
    for _ in 0..200 {
        let error = cloud.world.run(client.read(URI)).unwrap_err();
        assert!(error.code() == Code::AuthenticationFailed && error.retry_after().is_some(), "{error}");
        assert!(error.to_string().contains("bound_audiences") && !error.to_string().contains("canary"), "{error}");
        cloud.world.run(cloud.world.sleep(SECOND / 10));
    }
    let seconds: Vec<_> = cloud.attempts_in_millis().iter().map(|millis| millis / 1000).collect();
    assert_eq!((seconds, cloud.world.seen().len()), (vec![0, 1, 3, 7, 15], 5));
}

#[test]
fn host_without_support_names_the_alternative() {
    let aws = from_variables(&[("OPENBAO_AUTH_METHOD", "aws")]);
    for (settings, advice) in [(identity("gcp"), "JWT function"), (aws, "login function")] {
        let world = World::new(|_| secret(1));
        let error = world.run(world.client(settings).read(URI)).unwrap_err();
        assert!(error.code() == Code::AuthenticationFailed && error.to_string().contains(advice), "{error}");
        assert_eq!((world.seen(), world.elapsed()), (vec![], Duration::ZERO));
    }
}

#[test]
fn plain_http_is_only_for_metadata_addresses_and_loopback() {
    for url in [
        "https://issuer.example/token?a=b",
        "http://169.254.169.254",
        "http://169.254.170.2/v2/credentials/id",
        "http://169.254.170.23/v1/credentials",
        "http://[fd00:ec2::254]/latest/api/token",
        "http://metadata.google.internal/",
        "http://127.0.0.1:8080",
        "http://[::1]:8080/",
    ] {
        assert_eq!(check_url(url), Ok(()), "{url}");
    }
    for url in [
        "",
        "issuer.example",
        "unix:///run/socket",
        "http://issuer.example",
        "http://10.0.0.1",
        "http://169.254.169.254:8080",
        "http://169.254.169.254.example",
        "http://169.254.169.254@issuer.example",
        "http://issuer.example\\@127.0.0.1",
        "https://user:canary@issuer.example",
        "https://issuer.example/#a",
        "https://issuer.example/a b",
    ] {
        assert!(check_url(url).is_err(), "{url}");
        let error = identity("gcp").option("identity_url", url).build().unwrap_err();
        assert_eq!(error.subject(), Some("identity_url"), "{url}");
        assert!(!error.to_string().contains("canary"), "{error}");
    }
}

#[test]
fn code_overrides_variables() {
    let gcp = [("OPENBAO_IDENTITY", "gcp"), ("OPENBAO_IDENTITY_AUDIENCE", "bao"), ("OPENBAO_AUTH_ROLE", "app")];
    let aws = [("OPENBAO_AUTH_METHOD", "aws"), ("OPENBAO_AWS_REGION", "eu-west-1")];
    let token = [("OPENBAO_TOKEN", "t"), gcp[1], gcp[2]];
    let kind = |settings: SettingsBuilder| settings.build().unwrap().describe()["credential"].clone();
    for variables in [&gcp[..], &aws] {
        assert_eq!(kind(from_variables(variables).token("t")), "token");
        assert_eq!(kind(from_variables(variables).option("token", "t")), "token");
    }
    assert_eq!(kind(from_variables(&token).option("identity", "gcp")), "jwt");
    assert_eq!(kind(from_variables(&token).option("auth_method", "aws")), "aws");
}

#[test]
fn conflicting_or_unused_option_is_an_error() {
    let plain = || Settings::builder(Provider::OpenBao).url("http://127.0.0.1:1");
    for (settings, name) in [
        (identity("gcp").option("token", "canary"), "token"),
        (identity("gcp").option("id_token", "canary"), "id_token"),
        (identity("gcp").option("role_id", "canary"), "role_id"),
        (identity("gcp").option("username", "ann"), "username"),
        (identity("gcp").option("password_file", "/run/password"), "password_file"),
        (identity("gcp").option("auth_method", "aws"), "auth_method"),
        (identity("gcp").option("auth_method", "cert"), "auth method jwt"),
        (identity("gcp").option("identity_client_id", "id"), "identity_client_id"),
        (identity("gcp").option("aws_region", "eu-west-1"), "aws_region"),
        (identity("gcp").inline(), "inline"),
        (identity("oracle"), "github, gcp or azure"),
        (plain().option("token", "canary").option("identity_audience", "bao"), "identity_audience"),
        (plain().option("token", "canary").option("identity_url", "https://issuer.example"), "identity_url"),
        (plain().option("token", "canary").option("aws_server_id", "bao"), "aws_server_id"),
        (plain().option("auth_method", "aws").inline(), "inline"),
        (plain().secrets_api("https://secrets.example").option("auth_method", "aws"), "secrets_api"),
    ] {
        let error = settings.build().unwrap_err();
        let message = format!("{error} {error:?}");
        assert!(error.code() == Code::InvalidSetting && message.contains(name), "{name}: {error}");
        assert!(!message.contains("canary"), "{error}");
    }
}
