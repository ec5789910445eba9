//! Tests path prefixes, proxies, TLS server names and CA directories; the errors for a wrong protocol or a missing
//! runtime; request logging; and that closing a client closes its connections.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use baokit::http::{Method, Request};
use baokit::{Code, NativeHost, Provider, Settings};
use baokit_core::Host;
use baokit_devserver::DevServer;
use rcgen::KeyPair;
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use rustls::server::ResolvesServerCertUsingSni;
use rustls::sign::CertifiedKey;
use support::{Behaviour, CAPTURE, MockServer, SECRET, TestCa, URI, builder, json, provider};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

#[tokio::test]
async fn node_url_can_have_path_prefix() {
    let server = MockServer::start(json(200, SECRET)).await;
    let client = builder(&format!("{}/apps/openbao/", server.url)).build().unwrap();
    client.read("openbao+kv2://secret/a%20b?version=1").await.unwrap();
    assert!(server.seen()[0].starts_with("GET /apps/openbao/v1/secret/data/a%20b?version=1 HTTP/1.1\r\n"));
}

/// Accepts a connection, and receives the start of a request on it.
async fn accept_request(listener: &TcpListener) -> TcpStream {
    let (mut stream, _) = listener.accept().await.unwrap();
    assert!(stream.read(&mut [0; 4096]).await.unwrap() > 0);
    stream
}

async fn respond(stream: &mut TcpStream) {
    let head = "HTTP/1.1 200 OK\r\nContent-Type: application/json";
    let response = format!("{head}\r\nContent-Length: {}\r\n\r\n{SECRET}", SECRET.len());
    stream.write_all(response.as_bytes()).await.unwrap();
}

async fn assert_closed_by_client(mut stream: TcpStream, method: &str) {
    let end = tokio::time::timeout(Duration::from_secs(20), stream.read_to_end(&mut Vec::new())).await;
    assert!(end.is_ok(), "the connection is still open after {method}");
}

#[tokio::test]
async fn closing_a_client_closes_its_idle_connection() {
    for method in ["close", "log_out", "revoke_self"] {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let client = builder(&format!("http://{}", listener.local_addr().unwrap())).build().unwrap();
        let server = async {
            let mut stream = accept_request(&listener).await;
            respond(&mut stream).await;
            assert_closed_by_client(stream, method).await;
        };
        let application = async {
            let clone = client.timeout(Duration::from_secs(20));
            if method == "revoke_self" {
                return clone.revoke_self().await.unwrap();
            }
            clone.read(URI).await.unwrap();
            if method == "log_out" { clone.log_out().await.unwrap() } else { clone.close() }
        };
        tokio::join!(server, application);
        assert_eq!(client.read(URI).await.unwrap_err().code(), Code::ClientClosed);
    }
}

#[tokio::test]
async fn request_in_flight_completes_before_its_connection_closes() {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let client = builder(&format!("http://{}", listener.local_addr().unwrap())).build().unwrap();
    let server = async {
        let mut stream = accept_request(&listener).await;
        client.close();
        respond(&mut stream).await;
        assert_closed_by_client(stream, "close").await;
    };
    let ((), response) = tokio::join!(server, client.request("GET", "sys/mounts", None));
    assert!(response.unwrap().expose()["data"].is_object());
}

#[tokio::test]
async fn request_in_flight_blocks_no_other_and_outlives_the_idle_connections() {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let settings = Settings::builder(Provider::OpenBao).url(format!("http://{}", listener.local_addr().unwrap()));
    let settings = settings.token("unused").pool_size(1).max_concurrent(1).build().unwrap();
    let host = NativeHost::new(&settings).unwrap();
    let node = &settings.nodes()[0];
    let send = async || host.send(Request::new(Method::Get, node.clone(), "/v1/sys/leader")).await.unwrap().status();
    let send_on_new_connection = async || {
        let serve = async {
            let mut stream = accept_request(&listener).await;
            respond(&mut stream).await;
            stream
        };
        tokio::join!(serve, send()).0
    };
    let others = async {
        let mut stalled = accept_request(&listener).await;
        let idle = send_on_new_connection().await;
        host.close_idle_connections(node);
        send_on_new_connection().await;
        respond(&mut stalled).await;
        assert_closed_by_client(idle, "close_idle_connections").await;
    };
    let status = tokio::time::timeout(Duration::from_secs(60), async { tokio::join!(send(), others).0 }).await;
    assert_eq!(status, Ok(200));
}

/// Accepts one `CONNECT` and tunnels it to the local `port`, regardless of its target. Returns the request head.
async fn tunnel(listener: TcpListener, port: u16) -> String {
    let (mut client, _) = listener.accept().await.unwrap();
    let mut head = vec![0; 4096];
    let read = client.read(&mut head).await.unwrap();
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
    let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    let _ = copy_bidirectional(&mut client, &mut server).await;
    String::from_utf8_lossy(&head[..read]).into_owned()
}

#[tokio::test]
async fn configured_proxy_is_used() {
    let proxy = MockServer::start(json(200, SECRET)).await;
    let named = proxy.url.replace("//", "//ada:hunter2@");
    let client = builder("http://openbao.test:8200").proxy(&named).build().unwrap();
    client.read(URI).await.unwrap();
    let seen = proxy.seen()[0].to_lowercase();
    assert!(seen.starts_with("get http://openbao.test:8200/v1/secret/data/app/api http/1.1\r\n"), "{seen}");
    assert!(seen.contains("\r\nproxy-authorization: basic ywrhomh1bnrlcji=\r\n"), "{seen}");

    // TLS goes end to end through the tunnel, and only the proxy can resolve the node's name.
    let ca = TestCa::new();
    let server = MockServer::serve(json(200, SECRET), Some(ca.server("openbao.test", None))).await;
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let proxy = format!("http://{}", listener.local_addr().unwrap());
    let passing = tokio::spawn(tunnel(listener, server.port));
    let client = builder("https://openbao.test:8200").proxy(&proxy).ca_pem(ca.pem()).build().unwrap();
    client.read(URI).await.unwrap();
    drop((client, server));
    assert!(passing.await.unwrap().starts_with("CONNECT openbao.test:8200 HTTP/1.1\r\n"));
}

/// Configures a server that presents its certificate only to clients that request `name` via SNI.
fn sni_server(ca: &TestCa, name: &str) -> Arc<ServerConfig> {
    let key = KeyPair::generate().unwrap();
    let certificate = ca.certificate(name, &key).der().clone();
    let key = provider().key_provider.load_private_key(PrivateKeyDer::try_from(key.serialize_der()).unwrap()).unwrap();
    let mut names = ResolvesServerCertUsingSni::new();
    names.add(name, CertifiedKey::new(vec![certificate], key)).unwrap();
    let builder = ServerConfig::builder_with_provider(Arc::new(provider())).with_safe_default_protocol_versions();
    Arc::new(builder.unwrap().with_no_client_auth().with_cert_resolver(Arc::new(names)))
}

#[tokio::test]
async fn tls_server_name_overrides_url_host() {
    let ca = TestCa::new();
    let server = MockServer::serve(json(200, SECRET), Some(sni_server(&ca, "openbao.test"))).await;
    let builder = builder(&server.url).ca_pem(ca.pem());
    let error = builder.clone().build().unwrap().read(URI).await.unwrap_err();
    assert!(error.code() == Code::TlsFailed && error.advice().contains("ca_path"), "{error}");
    builder.clone().tls_server_name("openbao.test").build().unwrap().read(URI).await.unwrap();
    let host = format!("\r\nhost: 127.0.0.1:{}\r\n", server.port);
    assert!(server.seen()[0].contains(&host), "{}", server.seen()[0]);
    assert_eq!(
        builder.tls_server_name("other.test").build().unwrap().read(URI).await.unwrap_err().code(),
        Code::TlsFailed
    );

    // An IP address isn't sent via SNI, but is still verified.
    let server = MockServer::serve(json(200, SECRET), Some(ca.server("10.1.2.3", None))).await;
    let builder = support::builder(&server.url).ca_pem(ca.pem());
    builder.clone().tls_server_name("10.1.2.3").build().unwrap().read(URI).await.unwrap();
    assert_eq!(builder.build().unwrap().read(URI).await.unwrap_err().code(), Code::TlsFailed);
}

#[tokio::test]
async fn all_cas_in_directory_are_trusted() {
    let (ca, other) = (TestCa::new(), TestCa::new());
    let folder = std::env::temp_dir().join(format!("baokit-authorities-{}", std::process::id()));
    std::fs::create_dir_all(folder.join("below")).unwrap();
    let client = |server: &MockServer| builder(&server.url).ca_path(folder.to_str().unwrap()).build();
    let server = MockServer::serve(json(200, SECRET), Some(ca.server("127.0.0.1", None))).await;
    std::fs::write(folder.join("README"), "not PEM").unwrap();
    std::fs::write(folder.join("broken.pem"), "-----BEGIN CERTIFICATE-----\n!\n-----END CERTIFICATE-----\n").unwrap();
    let error = client(&server).unwrap_err();
    assert_eq!(error.code(), Code::InvalidSetting);
    assert!(error.to_string().contains(folder.to_str().unwrap()), "{error}");

    std::fs::write(folder.join("other.pem"), other.pem()).unwrap();
    assert_eq!(client(&server).unwrap().read(URI).await.unwrap_err().code(), Code::TlsFailed);
    std::fs::write(folder.join("ca.pem"), ca.pem().trim_end()).unwrap();
    client(&server).unwrap().read(URI).await.unwrap();
    std::fs::remove_dir_all(folder).unwrap();
}

#[tokio::test]
async fn wrapped_secret_id_and_token_callback_authenticate() {
    let server = DevServer::start().await.unwrap();
    let admin = builder(server.url()).token(server.root_token()).build().unwrap();
    admin.write(URI, "v").await.unwrap();
    admin.sys().enable_auth("approle", &baokit::sys::MountConfig::new("approle")).await.unwrap();
    let rules = r#"path "secret/data/*" { capabilities = ["read"] }"#;
    admin.sys().put_policy("app", rules).await.unwrap();
    let roles = admin.sys().app_role("approle").unwrap();
    roles.put_role("app", &baokit::sys::Role::new(["app"])).await.unwrap();
    let wrapped = roles.wrapped_secret_id("app", Duration::from_secs(60)).await.unwrap();
    let role_id = roles.role_id("app").await.unwrap();
    let client = builder(server.url())
        .option("role_id", role_id.expose_str().unwrap())
        .option("wrapped_secret_id", wrapped.token.expose_str().unwrap())
        .option("auth_role", "app");
    let client = client.build().unwrap();
    assert_eq!(client.read(URI).await.unwrap().expose_str().unwrap(), "v");

    // The callback returns single-use tokens.
    let client = builder(server.url()).token_from(move || {
        let admin = admin.clone();
        async move {
            let new = serde_json::json!({"num_uses": 1, "policies": ["app"]});
            let reply = admin.request("POST", "auth/token/create", Some(new.into())).await?;
            Ok::<_, baokit::Error>(reply.expose()["auth"]["client_token"].as_str().unwrap().to_owned())
        }
    });
    let client = client.build().unwrap();
    for _ in 0..3 {
        assert_eq!(client.read(URI).await.unwrap().expose_str().unwrap(), "v");
    }
}

#[tokio::test]
async fn scheme_mismatch_error_suggests_correct_scheme() {
    let plain = DevServer::start().await.unwrap();
    let error = builder(&plain.url().replace("http", "https")).build().unwrap().read(URI).await.unwrap_err();
    assert_eq!(error.code(), Code::TlsFailed);
    assert!(error.to_string().contains("http://"), "{error}");

    let secured = MockServer::serve(json(200, SECRET), Some(TestCa::new().server("127.0.0.1", None))).await;
    let client = builder(&secured.url.replace("https", "http")).timeout(Duration::from_secs(1)).build().unwrap();
    let error = client.read(URI).await.unwrap_err();
    assert_eq!(error.code(), Code::ConnectionLost);
    assert!(error.to_string().contains("https://"), "{error}");
}

#[test]
fn request_without_tokio_runtime_fails_immediately() {
    let file = std::env::temp_dir().join(format!("baokit-token-{}", std::process::id()));
    std::fs::write(&file, "hvs.example").unwrap();
    let builder = builder("http://127.0.0.1:1");
    let mut context = Context::from_waker(Waker::noop());
    for builder in [builder.clone(), builder.token_file(file.to_str().unwrap())] {
        let client = builder.build().unwrap();
        let Poll::Ready(read) = pin!(client.read(URI)).poll(&mut context) else { panic!("the call is pending") };
        let Poll::Ready(write) = pin!(client.write(URI, "v")).poll(&mut context) else { panic!("the call is pending") };
        for error in [read.unwrap_err(), write.unwrap_err()] {
            assert_eq!(error.code(), Code::NoRuntime, "{error}");
            assert!(error.to_string().contains("tokio"), "{error}");
        }
    }
    std::fs::remove_file(file).unwrap();
}

#[test]
fn client_is_pointer_sized() {
    assert_eq!(size_of::<baokit::Client>(), size_of::<usize>());
}

#[tokio::test]
async fn completed_or_cancelled_request_logs_one_event_without_its_query() {
    CAPTURE.start();
    let lines = |server: &MockServer| -> Vec<String> {
        let lines = CAPTURE.lines().into_iter();
        lines.filter(|line| line.starts_with("DEBUG baokit") && line.contains(&server.url)).collect()
    };
    let server = MockServer::start(json(200, SECRET)).await;
    builder(&server.url).build().unwrap().read(URI).await.unwrap();
    let logged = lines(&server);
    assert!(
        matches!(&logged[..], [line] if line.contains(" response received ") && line.contains("status=200")),
        "{logged:?}"
    );

    let silent = MockServer::start(Behaviour::Silence).await;
    let client = builder(&silent.url).timeout(Duration::from_secs(2)).build().unwrap();
    client.read(URI).await.unwrap_err();
    assert_eq!(lines(&silent).len(), silent.seen().len());
    assert!(
        lines(&silent)[0].contains(" no response ") && lines(&silent)[0].contains("Timeout"),
        "{:?}",
        lines(&silent)
    );

    let silent = MockServer::start(Behaviour::Silence).await;
    let client = builder(&silent.url).build().unwrap();
    let read = tokio::time::timeout(Duration::from_millis(300), client.read(URI)).await;
    assert!(read.is_err() && lines(&silent).len() == 1, "dropped by its caller: {:?}", lines(&silent));
    assert!(lines(&silent)[0].contains(" request cancelled "), "{:?}", lines(&silent));

    let server = MockServer::start(json(200, SECRET)).await;
    builder(&server.url).build().unwrap().send("GET", "auth/oidc/oidc/callback").query("code", "canary").await.unwrap();
    let logged = CAPTURE.lines().join("\n");
    assert!(logged.contains("/v1/auth/oidc/oidc/callback") && !logged.contains("code=canary"), "{logged}");
}

#[tokio::test]
async fn token_in_a_path_is_not_logged() {
    CAPTURE.start();
    let server = MockServer::start(json(200, SECRET)).await;
    builder(&server.url).build().unwrap().send("GET", "auth/token/lookup/hvs.in-path").await.unwrap();
    let logged = CAPTURE.lines().join("\n");
    assert!(logged.contains("/v1/auth/token/lookup/REDACTED") && !logged.contains("hvs.in-path"), "{logged}");
}

#[tokio::test]
async fn wildcard_before_a_single_label_is_explained() {
    let ca = TestCa::new();
    for (wildcard, is_explained) in [("*.openbao-internal", true), ("*.openbao.internal", false)] {
        let server = MockServer::serve(json(200, SECRET), Some(ca.server(wildcard, None))).await;
        let builder = builder(&server.url).ca_pem(ca.pem()).tls_server_name("openbao-0.openbao-internal");
        let error = builder.build().unwrap().read(URI).await.unwrap_err();
        assert_eq!(error.code(), Code::TlsFailed);
        assert_eq!(error.to_string().contains("OPENBAO_TLS_SERVER_NAME"), is_explained, "{error}");
    }
}
