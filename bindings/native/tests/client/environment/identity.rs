//! Identity requests use none of the transport settings for OpenBao. Every case names its own issuer on 127.0.0.1.

use super::{LOGIN_AND_SECRET, logged_child};
use crate::support::{MockServer, json, response};

const TOKEN: &str = r#"{"value":"canary.canary.canary"}"#;

/// Reads a secret as a job of GitHub Actions, and returns the result and the log.
fn read(openbao: &MockServer, issuer: &MockServer, more: &[(&str, &str)]) -> String {
    let base = [
        ("OPENBAO_URL", openbao.url.as_str()),
        ("OPENBAO_IDENTITY", "github"),
        ("OPENBAO_IDENTITY_AUDIENCE", "bao"),
        ("OPENBAO_AUTH_ROLE", "app"),
        ("ACTIONS_ID_TOKEN_REQUEST_URL", issuer.url.as_str()),
        ("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "canary"),
    ];
    logged_child(&[&base, more].concat())
}

#[tokio::test(flavor = "multi_thread")]
async fn request_bypasses_every_proxy_and_has_no_openbao_header() {
    let (openbao, issuer) = (MockServer::start(json(500, "")).await, MockServer::start(json(200, TOKEN)).await);
    let proxy = MockServer::start(json(200, LOGIN_AND_SECRET)).await;
    let names = ["OPENBAO_PROXY_ADDR", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "http_proxy", "https_proxy"];
    let proxies = names.map(|name| (name, proxy.url.as_str()));
    let printed = read(&openbao, &issuer, &[&proxies[..], &[("OPENBAO_NAMESPACE", "team")]].concat());
    assert!(printed.contains("result: 1\n"), "{printed}");
    let (login, request) = (&proxy.seen()[0], &issuer.seen()[0]);
    assert!(login.contains("/v1/auth/jwt/login") && login.contains("canary.canary.canary"), "{login}");
    assert!(request.starts_with("GET /?audience=bao HTTP/1.1\r\n"), "{request}");
    let mut headers: Vec<_> = request.lines().filter_map(|line| Some(line.split_once(": ")?.0)).collect();
    headers.sort_unstable();
    assert_eq!(headers, ["accept", "authorization", "host", "user-agent"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn redirect_and_oversized_response_are_refused() {
    let (openbao, other) = (MockServer::start(json(500, "")).await, MockServer::start(json(200, TOKEN)).await);
    let redirect = response(307, &format!("Location: {}\r\n", other.url), b"");
    let oversized = json(200, &format!("{TOKEN}{}", " ".repeat(64 * 1024)));
    for (behaviour, reason) in [(redirect, "status 307"), (oversized, "longer than 65536 bytes")] {
        let printed = read(&openbao, &MockServer::start(behaviour).await, &[]);
        assert!(printed.contains("result: AUTHENTICATION_FAILED") && printed.contains(reason), "{printed}");
    }
    assert!(other.seen().is_empty() && openbao.seen().is_empty());
}

/// Only Linux takes the system's CAs from `SSL_CERT_FILE`.
#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn issuer_is_verified_with_system_cas_and_gets_no_client_certificate() {
    use crate::environment::TempFolder;
    use crate::support::TestCa;

    let (private, system, folder) = (TestCa::new(), TestCa::new(), TempFolder::new("identity"));
    let openbao =
        MockServer::serve(json(200, LOGIN_AND_SECRET), Some(private.server("127.0.0.1", Some(&private)))).await;
    let (certificate, key) = private.sign("app.internal");
    let files = [
        ("SSL_CERT_FILE", system.pem()),
        ("OPENBAO_CACERT", private.pem()),
        ("OPENBAO_CLIENT_CERT", certificate),
        ("OPENBAO_CLIENT_KEY", key),
    ];
    let files = files.map(|(name, text)| (name, folder.file(name, &text)));
    for (tls, verify, is_accepted) in [
        (system.server("127.0.0.1", None), "true", true),
        (private.server("127.0.0.1", None), "true", false),
        (private.server("127.0.0.1", None), "false", false),
        (system.server("127.0.0.1", Some(&private)), "true", false),
    ] {
        let issuer = MockServer::serve(json(200, TOKEN), Some(tls)).await;
        let files = files.iter().map(|(name, path)| (*name, path.as_str()));
        let printed = read(&openbao, &issuer, &files.chain([("OPENBAO_VERIFY_SSL", verify)]).collect::<Vec<_>>());
        let expected = if is_accepted { "result: 1\n" } else { "the identity token of GitHub Actions" };
        assert!(printed.contains(expected), "{printed}");
        assert_eq!(issuer.seen().is_empty(), !is_accepted);
    }
}
