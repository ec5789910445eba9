//! The search for AWS credentials. EC2's metadata service, ECS and STS are always one mock on 127.0.0.1.
//!
//! The suite `logins` compares the choice of the source with botocore's.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::http::{HeaderMap, StatusCode, Uri};
use base64ct::{Base64, Encoding};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::{LOGIN_AND_SECRET, TempFolder, logged_child};
use crate::support::{self, MockServer};

const EXPIRATION: &str = "2099-01-01T00:00:00Z";
const PROFILES: &str = "
[default]
aws_access_key_id = DEFAULT
aws_secret_access_key = canary
[other]
aws_access_key_id = OTHER
aws_secret_access_key = canary
";

fn respond(path: &str, headers: &HeaderMap, body: &str) -> (StatusCode, String) {
    let has = |name, value: &str| headers.get(name).is_some_and(|found| found == value);
    let key = |id| json!({"Code": "Success", "AccessKeyId": id, "SecretAccessKey": "canary", "Token": "canary", "Expiration": EXPIRATION});
    let sts = |action| {
        let key = "<AccessKeyId>STS</AccessKeyId><SecretAccessKey>canary</SecretAccessKey>";
        let key = format!("{key}<SessionToken>canary</SessionToken><Expiration>{EXPIRATION}</Expiration>");
        format!(
            "<{action}Response><{action}Result><Credentials>{key}</Credentials></{action}Result></{action}Response>"
        )
    };
    let has_session = has("x-aws-ec2-metadata-token", "canary-session");
    let response = match path {
        "/latest/api/token" => "canary-session".to_owned(),
        "/latest/meta-data/iam/security-credentials/" if has_session => "node".to_owned(),
        "/latest/meta-data/iam/security-credentials/node" if has_session => key("EC2").to_string(),
        "/ecs" if has("authorization", "canary-good") => key("ECS").to_string(),
        "/sts/" if body.contains("WebIdentityToken=canary-good") => sts("AssumeRoleWithWebIdentity"),
        "/Throttling/" | "/IDPCommunicationError/" | "/InvalidIdentityToken/" => {
            return (StatusCode::BAD_REQUEST, format!("<Code>{}</Code>canary", path.trim_matches('/')));
        }
        _ if path.starts_with("/503") => return (StatusCode::SERVICE_UNAVAILABLE, "canary".to_owned()),
        _ if path.starts_with("/429") => return (StatusCode::TOO_MANY_REQUESTS, "canary".to_owned()),
        _ => return (StatusCode::FORBIDDEN, "canary".to_owned()),
    };
    (StatusCode::OK, response)
}

struct Cloud {
    url: String,
    paths: Arc<Mutex<Vec<String>>>,
    home: TempFolder,
}

impl Cloud {
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, paths) = (listener.local_addr().unwrap(), Arc::new(Mutex::new(Vec::new())));
        let log = paths.clone();
        let mock = Router::new().fallback(move |uri: Uri, headers: HeaderMap, body: String| {
            log.lock().unwrap().push(uri.path().to_owned());
            async move {
                if uri.path() == "/slow/latest/api/token" {
                    tokio::time::sleep(Duration::from_millis(2500)).await;
                }
                respond(uri.path().trim_start_matches("/slow"), &headers, &body)
            }
        });
        tokio::spawn(axum::serve(listener, mock).into_future());
        Self { url: format!("http://{address}"), paths, home: TempFolder::new(&format!("aws-{}", address.port())) }
    }

    /// Returns the ID of the key that signed the login, or else the output.
    async fn log_in(&self, more: &[(&str, &str)]) -> Result<String, String> {
        let openbao = MockServer::start(support::json(200, LOGIN_AND_SECRET)).await;
        let (proxy, sts) = (MockServer::start(support::json(502, "")).await, format!("{}/sts", self.url));
        let base = [
            ("OPENBAO_URL", openbao.url.as_str()),
            ("OPENBAO_AUTH_METHOD", "aws"),
            ("OPENBAO_IDENTITY_URL", &self.url),
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &proxy.url),
            ("AWS_ENDPOINT_URL_STS", &sts),
            ("HTTP_PROXY", &proxy.url),
            ("HOME", self.home.0.to_str().unwrap()),
            ("USERPROFILE", self.home.0.to_str().unwrap()),
        ];
        self.paths.lock().unwrap().clear();
        let printed = logged_child(&[&base, more].concat());
        assert_eq!(proxy.seen(), [""; 0]);
        let login = openbao.seen().into_iter().next().ok_or(printed)?;
        let body: Value = serde_json::from_str(login.split_once("\r\n\r\n").unwrap().1).unwrap();
        let headers = String::from_utf8(Base64::decode_vec(body["iam_request_headers"].as_str().unwrap()).unwrap());
        Ok(headers.unwrap().split_once("Credential=").unwrap().1.split('/').next().unwrap().to_owned())
    }

    fn has_queried_ec2(&self) -> bool {
        self.paths.lock().unwrap().iter().any(|path| path.starts_with("/latest/"))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_source_is_found_and_ec2_is_the_last() {
    let cloud = Cloud::start().await;
    let (ecs, token) = (format!("{}/ecs", cloud.url), cloud.home.file("token", "canary-good"));
    let container = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", ecs.as_str());
    let file = cloud.home.file("profiles", PROFILES);
    let profiles = ("AWS_SHARED_CREDENTIALS_FILE", file.as_str());
    let cases: [(&[_], _); 8] = [
        (&[("AWS_ACCESS_KEY_ID", "VARIABLE"), ("AWS_SECRET_ACCESS_KEY", "canary"), profiles], "VARIABLE"),
        (&[profiles, container], "DEFAULT"),
        (&[profiles, ("AWS_PROFILE", "other")], "OTHER"),
        (&[("AWS_WEB_IDENTITY_TOKEN_FILE", &token), ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/app")], "STS"),
        (&[container, ("AWS_CONTAINER_AUTHORIZATION_TOKEN", "canary-good")], "ECS"),
        (&[container, ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &token)], "ECS"),
        (&[], "EC2"),
        // Docker Compose expands an unset variable to an empty one.
        (&[("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", ""), ("AWS_PROFILE", "")], "EC2"),
    ];
    for (variables, id) in cases {
        assert_eq!(cloud.log_in(variables).await.as_deref(), Ok(id));
        assert_eq!(cloud.has_queried_ec2(), id == "EC2");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn token_in_place_of_a_path_is_not_quoted() {
    let cloud = Cloud::start().await;
    let ecs = format!("{}/ecs", cloud.url);
    let role = ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/app");
    let container = ("AWS_CONTAINER_CREDENTIALS_FULL_URI", ecs.as_str());
    for (file, other) in [("AWS_WEB_IDENTITY_TOKEN_FILE", role), ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", container)]
    {
        let printed = cloud.log_in(&[(file, "eyJ.misplaced"), other]).await.unwrap_err();
        assert!(printed.contains(file) && !printed.contains("misplaced"), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn broken_identity_never_falls_back_to_the_instance() {
    let cloud = Cloud::start().await;
    let (ecs, token) = (format!("{}/ecs", cloud.url), cloud.home.file("token", "canary-bad"));
    let role = ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/app");
    let cases: [(&[_], _); 6] = [
        (&[("AWS_CONTAINER_CREDENTIALS_FULL_URI", ecs.as_str())], "127.0.0.1 returned 403"),
        (&[("AWS_WEB_IDENTITY_TOKEN_FILE", &token), role], "127.0.0.1 returned 403"),
        (&[("AWS_WEB_IDENTITY_TOKEN_FILE", "/absent/token"), role], "/absent/token"),
        (&[("AWS_ACCESS_KEY_ID", "VARIABLE")], "AWS_ACCESS_KEY_ID"),
        (&[("AWS_PROFILE", "absent")], "the AWS credentials"),
        (&[("AWS_EC2_METADATA_DISABLED", "true")], "none were found"),
    ];
    for (variables, reason) in cases {
        let printed = cloud.log_in(variables).await.unwrap_err();
        let result = printed.lines().find(|line| line.contains("result: AUTHENTICATION_FAILED"));
        assert!(result.is_some_and(|line| line.contains(reason)) && !cloud.has_queried_ec2(), "{printed}");
    }
}

#[cfg(unix)]
#[tokio::test(flavor = "multi_thread")]
async fn credential_process_is_bounded_and_never_falls_back_to_the_instance() {
    let cloud = Cloud::start().await;
    let key = cloud.home.file("key", r#"{"Version":1,"AccessKeyId":"PROCESS","SecretAccessKey":"canary"}"#);
    let with = async |command: &str, timeout| {
        cloud.home.file(".aws/config", &format!("[default]\ncredential_process = {command}"));
        let result = cloud.log_in(&[("PATH", "/usr/bin:/bin"), ("OPENBAO_TIMEOUT", timeout)]).await;
        assert!(!cloud.has_queried_ec2(), "{command}");
        result
    };
    assert_eq!(with(&format!("cat {key}"), "30").await.as_deref(), Ok("PROCESS"));
    let print = |name, output| format!("cat {}", cloud.home.file(name, output));
    let string = print("string", r#""{\"SecretAccessKey\":\"canary\"}""#);
    let expired = r#"{"Version":1,"AccessKeyId":"A","SecretAccessKey":"canary","Expiration":"2001-01-01T00:00:00Z"}"#;
    let expired = print("expired", expired);
    for (command, timeout, reason) in [
        (string.as_str(), "30", "must be a JSON object"),
        (expired.as_str(), "30", "Expiration"),
        ("echo 'canary", "30", "unmatched quote"),
        ("false", "30", r#"credential_process of the profile "default": exit status: 1"#),
        ("true", "30", "must be a JSON object"),
        ("yes", "30", "its output can't be read: it is longer than 65536 bytes"),
        ("sleep 600", "0.5", "DEADLINE_EXCEEDED"),
    ] {
        let printed = with(command, timeout).await.unwrap_err();
        assert!(printed.contains(reason), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unsupported_source_is_an_error() {
    let cloud = Cloud::start().await;
    let printed = cloud.log_in(&[("AWS_CREDENTIAL_FILE", "keys")]).await.unwrap_err();
    assert!(printed.contains("AWS_CREDENTIAL_FILE isn't supported"), "{printed}");
    for (key, more) in [("login_session", ""), ("mfa_serial", "role_arn = invalid")] {
        cloud.home.file(".aws/config", &format!("[default]\n{key} = value\n{more}"));
        let printed = cloud.log_in(&[]).await.unwrap_err();
        assert!(printed.contains(&format!("{key} isn't supported")), "{printed}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_metadata_service_is_awaited() {
    let cloud = Cloud::start().await;
    assert_eq!(cloud.log_in(&[("OPENBAO_IDENTITY_URL", &format!("{}/slow", cloud.url))]).await.as_deref(), Ok("EC2"));
}

#[tokio::test]
#[ignore = "run as a child process by the test below"]
async fn child_main() {
    let url = std::env::var("MOCK_URL").unwrap();
    let failure = baokit::NativeHost::find_aws_credentials(Some(&url)).await.unwrap_err();
    println!("outage: {}, {}", baokit_core::identity::is_outage(&failure), failure.reason());
}

#[tokio::test(flavor = "multi_thread")]
async fn outages_are_told_from_denials() {
    let cloud = Cloud::start().await;
    let (token, home) = (cloud.home.file("token", "canary-good"), cloud.home.0.to_str().unwrap());
    let web = [("AWS_WEB_IDENTITY_TOKEN_FILE", token.as_str()), ("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/app")];
    let check = |url: &str, more: &[(&str, &str)], is_outage: bool, source: &str| {
        let base = [("MOCK_URL", url), ("AWS_ENDPOINT_URL_STS", url), ("HOME", home), ("USERPROFILE", home)];
        let printed = support::child("environment::aws::child_main", &[&base, more].concat());
        let expected = format!("outage: {is_outage}, {source}");
        assert!(printed.contains(&expected) && !printed.contains("canary"), "{url}: {printed}");
    };
    let at = |path: &str| format!("{}/{path}", cloud.url);
    for (code, is_outage) in [("Throttling", true), ("IDPCommunicationError", true), ("InvalidIdentityToken", false)] {
        check(&at(code), &web, is_outage, "the web identity");
    }
    // The port is reserved, but doesn't listen.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let down = format!("http://{}", socket.local_addr().unwrap());
    // macOS doesn't refuse connections to a bound port, but lets them time out.
    #[cfg(target_os = "macos")]
    drop(socket);
    for (url, is_outage) in [(down, true), (at("503"), true), (at("429"), true), (at("403"), false)] {
        check(&url, &web, is_outage, "the web identity");
        check(&url, &[("AWS_CONTAINER_CREDENTIALS_FULL_URI", &url)], is_outage, "the container's role");
        check(&url, &[], is_outage, "the instance's role");
    }
}
