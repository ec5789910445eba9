//! The callback and the polling of an OIDC login, against a mock. The suite `browser` uses real software.

use std::fs;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::{StatusCode, Uri};
use serde_json::{Value, json};

use crate::support::{Fixture, LIVENESS, Launch, Process, wait_until};

const TOKEN: &str = "hvs.canary";
const ADDRESS: &str = "http://127.0.0.1:1/authorize?state=right&x=$(touch%20pwned);a";

/// An auth method whose `auth_url` returns `started`. Each of `errors` rejects one later request.
struct Mock {
    fixture: Fixture,
    url: String,
    /// The target and the body of each request.
    requests: Arc<Mutex<Vec<(String, Value)>>>,
}

impl Mock {
    fn new(started: Value, errors: &'static [&str]) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let (url, requests) = (format!("http://{}", listener.local_addr().unwrap()), Arc::<Mutex<Vec<_>>>::default());
        let log = Arc::clone(&requests);
        let respond = move |uri: Uri, body: String| {
            let mut log = log.lock().unwrap();
            let (status, response) = match log.len().checked_sub(1).map(|index| errors.get(index)) {
                None => (StatusCode::OK, json!({"data": started})),
                Some(Some(error)) => (StatusCode::BAD_REQUEST, json!({"errors": [error]})),
                Some(None) => (StatusCode::OK, json!({"auth": {"client_token": TOKEN, "lease_duration": 60}})),
            };
            log.push((uri.to_string(), serde_json::from_str(&body).unwrap_or_default()));
            std::future::ready((status, [("content-type", "application/json")], response.to_string()))
        };
        let serve = async {
            let listener = tokio::net::TcpListener::from_std(listener).unwrap();
            let router = axum::Router::new().route(LIVENESS, axum::routing::get(async || r#"{"ha_enabled":false}"#));
            axum::serve(listener, router.fallback(respond)).await
        };
        std::thread::spawn(|| {
            tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(serve)
        });
        Self { fixture: Fixture::new(), url, requests }
    }

    fn login(&self) -> Command {
        let browser = self.fixture.script("the browser", r#"printf %s "$*" > opening; mv opening opened"#);
        let mut command = self.fixture.command(&["login", "--role=dev"]);
        command.env("BAO_ADDR", &self.url).env_remove("BAO_TOKEN").env("BROWSER", browser);
        command
    }

    /// Starts a login, and returns it with its callback's port once it has opened the browser.
    fn start(&self) -> (Process, u16) {
        let login = self.login().arg("--port=0").start();
        wait_until("the browser opens", || self.file("opened").is_some());
        let uri = self.requests()[0].1["redirect_uri"].as_str().unwrap().to_owned();
        (login, uri.strip_prefix("http://localhost:").unwrap().strip_suffix("/oidc/callback").unwrap().parse().unwrap())
    }

    fn requests(&self) -> Vec<(String, Value)> {
        self.requests.lock().unwrap().clone()
    }

    fn file(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.fixture.home().join(name)).ok()
    }
}

/// Returns the response, which is empty if the connection was reset.
fn send(port: u16, line: &str, body: &str) -> String {
    let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let request = format!("{line} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    let mut response = String::new();
    let _ = socket.write_all(request.as_bytes()).and_then(|()| socket.read_to_string(&mut response));
    response
}

#[test]
fn callback_keeps_waiting_until_the_state_is_right() {
    let mock = Mock::new(json!({"auth_url": ADDRESS}), &[]);
    let (mut login, port) = mock.start();
    assert_eq!((mock.file("opened").unwrap().as_str(), mock.file("pwned")), (ADDRESS, None));

    let _idle = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
    for (line, status) in [
        ("GET /oidc/callback?state=wrong&code=evil", " 400 "),
        ("GET /oidc/callback?error=evil", " 400 "),
        ("GET /favicon.ico?state=right", " 404 "),
        ("PUT /oidc/callback?state=right", " 405 "),
        ("evil", " 400 "),
    ] {
        let response = send(port, line, "");
        assert!(response.contains(status) && !response.contains("evil"), "{line}: {response}");
    }
    let large = format!("state=right&code={}", "a".repeat(200_000));
    assert!(!send(port, &format!("GET /oidc/callback?{large}"), "").contains(" 200 "));
    assert!(!send(port, "POST /oidc/callback", &large).contains(" 200 "));
    assert_eq!(mock.requests().len(), 1);

    let page = send(port, "GET /oidc/callback?code=a%2Bb&state=right", "");
    let outcome = login.wait();
    assert!(page.contains("was accepted") && !format!("{page} {outcome:?}").contains(TOKEN), "{page} {outcome:?}");
    outcome.success();
    assert_eq!(mock.file(".vault-token").unwrap(), TOKEN);
    let [(_, started), (target, _)] = &mock.requests()[..] else { panic!() };
    let target = percent_encoding::percent_decode_str(target).decode_utf8_lossy();
    let nonce = started["client_nonce"].as_str().unwrap();
    assert_eq!(target, format!("/v1/auth/oidc/oidc/callback?state=right&code=a+b&client_nonce={nonce}"));
}

#[cfg(target_os = "linux")]
#[test]
fn callback_listens_on_loopback_only() {
    let mock = Mock::new(json!({"auth_url": ADDRESS}), &[]);
    let (_login, port) = mock.start();
    let tables =
        ["tcp", "tcp6"].map(|name| fs::read_to_string(format!("/proc/net/{name}")).unwrap_or_default()).concat();
    let sockets = tables.lines().map(|line| line.split_whitespace().collect::<Vec<_>>()).filter(|row| row[3] == "0A");
    let hosts: Vec<_> = sockets.filter_map(|row| row[1].strip_suffix(&format!(":{port:04X}"))).collect();
    let is_loopback = |host: &&str| ["0100007F", "00000000000000000000000001000000"].contains(host);
    assert!(!hosts.is_empty() && hosts.iter().all(is_loopback), "{hosts:?}");
}

#[test]
fn refusals_reach_the_terminal_without_the_code() {
    for (form, errors, message) in [
        ("state=right&error=access_denied&error_description=no+%1B%5B2J", &[][..], "access_denied no \\u001b[2J"),
        ("state=right&code=canary", &["claim \"groups\" is missing; code canary"], "claim \"groups\" is missing"),
        ("state=right&code=4%2Fcanary", &["bad request /callback?state=right&code=4%2Fcanary"], "bad request"),
        ("state=right&code=4%2Fcanary", &["code 4%2f%63anary or 4%252Fcanary is used"], "code ******** or"),
    ] {
        let mock = Mock::new(json!({"auth_url": ADDRESS}), errors);
        let (mut login, port) = mock.start();
        assert!(send(port, "POST /oidc/callback", form).contains("The login failed"));
        assert!(!login.wait().failure(4, message).contains("canary"));
        assert_eq!((mock.file(".vault-token"), mock.requests().len()), (None, 1 + errors.len()));
    }
}

#[test]
fn only_web_addresses_are_opened() {
    for address in ["file:///etc/passwd", "javascript:alert(1)", "--help", ""] {
        let mock = Mock::new(json!({"auth_url": address}), &[]);
        let message = if address.is_empty() { "allowed_redirect_uris" } else { "isn't an http or https URL" };
        mock.login().arg("--port=0").finish().failure(1, message);
        assert_eq!(mock.file("opened"), None);
    }
}

#[test]
fn busy_port_and_time_limit_end_the_login() {
    let (mock, busy) = (Mock::new(json!({"auth_url": ADDRESS}), &[]), TcpListener::bind("127.0.0.1:0").unwrap());
    mock.login().arg(format!("--port={}", busy.local_addr().unwrap().port())).finish().failure(1, "use --port");
    let mock = Mock::new(json!({"auth_url": ADDRESS}), &[]);
    let message = mock.login().args(["--port=0", "--timeout=1", "--no-browser"]).finish().failure(5, "within 1s");
    assert!(message.contains(ADDRESS) && mock.file("opened").is_none());
}

#[test]
fn device_login_polls_and_needs_no_port() {
    let started = json!({"auth_url": ADDRESS, "state": "right", "user_code": "ABCD-EFGH", "poll_interval": "1"});
    let (mock, busy) = (Mock::new(started, &["authorization_pending"]), TcpListener::bind("127.0.0.1:0").unwrap());
    let mut login = mock.login();
    let browser = mock.fixture.script("browser", r#"printf %s "$*" > opening; mv opening opened"#);
    login.env("BROWSER", format!("/missing:{} --url=%s last", browser.display()));
    let outcome = login.arg(format!("--port={}", busy.local_addr().unwrap().port())).finish();
    assert!(outcome.stderr.contains("enter the code ABCD-EFGH"), "{outcome:?}");
    assert_eq!((mock.file(".vault-token").unwrap().as_str(), mock.requests().len()), (TOKEN, 3));
    wait_until("the browser opens", || mock.file("opened") == Some(format!("--url={ADDRESS} last")));
}

#[test]
fn direct_callback_mode_is_named_with_its_remedy() {
    // Unless the role allows baokit's redirect URI, the server returns only an empty address.
    let busy = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = busy.local_addr().unwrap().port();
    let address = format!("{ADDRESS}&redirect_uri=http://localhost:{port}/oidc/callback");
    for (started, code) in [(json!({"auth_url": ""}), 1), (json!({"auth_url": address, "state": "right"}), 2)] {
        let outcome = Mock::new(started, &[]).login().arg(format!("--port={port}")).finish();
        outcome.failure(code, "callback_mode=direct, which baokit lacks: use a role");
    }
}
