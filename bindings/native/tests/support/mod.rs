//! Shared test helpers: a mock server that sends arbitrary bytes over TCP or TLS and records its requests, a test CA,
//! log capture, and child processes.

#![allow(dead_code, clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::process::Command;
use std::sync::{Arc, Mutex, Once};
use std::time::Duration;

use baokit::{Builder, Client};
use log::{LevelFilter, Log, Metadata, Record};
use rcgen::{BasicConstraints, Certificate, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::server::WebPkiClientVerifier;

pub const URI: &str = "openbao+kv2://secret/app/api#token";
/// OpenBao's response to a read of [`URI`].
pub const SECRET: &str =
    r#"{"data":{"data":{"token":"v"},"metadata":{"version":1,"created_time":"2026-01-01T00:00:00Z"}}}"#;

/// Returns a builder for a client that can read [`URI`] from `url`.
pub fn builder(url: &str) -> Builder {
    Client::builder().url(url).token("root").allowed_mounts(["secret"]).timeout(Duration::from_secs(10))
}

/// A logger that records the level, target and message of each event.
pub struct Capture(Mutex<Vec<String>>);

pub static CAPTURE: Capture = Capture(Mutex::new(Vec::new()));

impl Capture {
    pub fn start(&'static self) {
        static INSTALLED: Once = Once::new();
        INSTALLED.call_once(|| log::set_logger(self).unwrap());
        log::set_max_level(LevelFilter::Trace);
    }

    pub fn lines(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }
}

impl Log for Capture {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        self.0.lock().unwrap().push(format!("{} {} {}", record.level(), record.target(), record.args()));
    }

    fn flush(&self) {}
}

/// Runs the ignored test `test` in a child process with exactly `environment`, and returns its stdout.
pub fn child(test: &str, environment: &[(&str, &str)]) -> String {
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", test, "--ignored", "--nocapture", "--test-threads=1"])
        .env_clear()
        .envs(environment.iter().copied())
        .output()
        .unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// What the server does after receiving a request.
#[derive(Clone)]
pub enum Behaviour {
    /// Sends these bytes and closes the connection.
    Bytes(Vec<u8>),
    /// Never responds.
    Silence,
    /// Closes the connection immediately.
    Close,
    /// Sends a fatal TLS alert, like a server that fails while processing the request.
    Alert,
}

/// Builds a complete response with the correct `Content-Length`.
pub fn response(status: u16, headers: &str, body: &[u8]) -> Behaviour {
    let head = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n{headers}\r\n", body.len());
    Behaviour::Bytes([head.as_bytes(), body].concat())
}

pub fn json(status: u16, body: &str) -> Behaviour {
    response(status, "Content-Type: application/json\r\n", body.as_bytes())
}

/// A mock server that stops when dropped.
pub struct MockServer {
    pub url: String,
    pub port: u16,
    seen: Arc<Mutex<Vec<String>>>,
    gone: Arc<Notify>,
    task: AbortHandle,
}

impl MockServer {
    pub async fn start(behaviour: Behaviour) -> Self {
        Self::serve(behaviour, None).await
    }

    pub async fn serve(behaviour: Behaviour, tls: Option<Arc<ServerConfig>>) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let seen = Arc::new(Mutex::new(Vec::new()));
        let log = seen.clone();
        let gone = Arc::new(Notify::new());
        let on_close = gone.clone();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let acceptor = tls.map(TlsAcceptor::from);
        let task = tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (behaviour, log, acceptor, on_close) =
                    (behaviour.clone(), log.clone(), acceptor.clone(), on_close.clone());
                tokio::spawn(async move {
                    match acceptor {
                        None => handle_connection(stream, behaviour, &log, &on_close).await,
                        Some(acceptor) => {
                            let alerts = matches!(behaviour, Behaviour::Alert);
                            if let Ok(mut stream) = acceptor.accept(stream).await {
                                handle_connection(&mut stream, behaviour, &log, &on_close).await;
                                if alerts {
                                    // Feed rustls an invalid record to make it emit an alert.
                                    let (mut tcp, mut tls) = stream.into_inner();
                                    let _ = tls.read_tls(&mut &b"\x17\x03\x03\x00\x10 not a TLS record"[..]);
                                    let _ = tls.process_new_packets();
                                    let mut alert = Vec::new();
                                    let _ = tls.write_tls(&mut alert);
                                    let _ = tcp.write_all(&alert).await;
                                }
                            }
                        }
                    }
                });
            }
        });
        Self { url: format!("{scheme}://127.0.0.1:{port}"), port, seen, gone, task: task.abort_handle() }
    }

    /// Waits for a client to close a connection on which the server never responded.
    pub async fn client_gone(&self) {
        self.gone.notified().await;
    }

    /// Returns the raw head and body of each request received.
    pub fn seen(&self) -> Vec<String> {
        self.seen.lock().unwrap().clone()
    }
}

impl Drop for MockServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn handle_connection(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    behaviour: Behaviour,
    log: &Mutex<Vec<String>>,
    gone: &Notify,
) {
    let mut request = Vec::new();
    let mut buffer = [0; 4096];
    loop {
        let Ok(read @ 1..) = stream.read(&mut buffer).await else { return };
        request.extend_from_slice(&buffer[..read]);
        let text = String::from_utf8_lossy(&request).into_owned();
        let Some((head, body)) = text.split_once("\r\n\r\n") else { continue };
        // Any response can be slow enough to cause a liveness query. Fail it, and keep it out of the log.
        if head.contains("baokit-liveness") {
            return;
        }
        let length =
            head.lines().find_map(|line| line.to_ascii_lowercase().strip_prefix("content-length: ")?.parse().ok());
        if body.len() >= length.unwrap_or(0) {
            log.lock().unwrap().push(text);
            break;
        }
    }
    match behaviour {
        Behaviour::Bytes(bytes) => {
            let _ = stream.write_all(&bytes).await;
            let _ = stream.shutdown().await;
        }
        Behaviour::Silence => {
            while let Ok(1..) = stream.read(&mut buffer).await {}
            gone.notify_one();
        }
        Behaviour::Close | Behaviour::Alert => {}
    }
}

/// A self-signed CA that issues server and client certificates.
pub struct TestCa {
    issuer: CertifiedIssuer<'static, KeyPair>,
}

impl TestCa {
    pub fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self { issuer: CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap() }
    }

    pub fn pem(&self) -> String {
        self.issuer.pem()
    }

    /// Issues a certificate for `name` and `key`.
    pub fn certificate(&self, name: &str, key: &KeyPair) -> Certificate {
        CertificateParams::new(vec![name.to_owned()]).unwrap().signed_by(key, &self.issuer).unwrap()
    }

    /// Issues a certificate for `name`, and returns it and its key as PEM.
    pub fn sign(&self, name: &str) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        (self.certificate(name, &key).pem(), key.serialize_pem())
    }

    /// Configures a server with a certificate for `name`. If `clients` is set, requires a client certificate signed by
    /// that CA.
    pub fn server(&self, name: &str, clients: Option<&Self>) -> Arc<ServerConfig> {
        let key = KeyPair::generate().unwrap();
        tls_server(provider(), &self.certificate(name, &key), &key, clients)
    }
}

/// Configures a server with `certificate`. If `clients` is set, requires a client certificate signed by that CA.
pub fn tls_server(
    provider: CryptoProvider,
    certificate: &Certificate,
    key: &KeyPair,
    clients: Option<&TestCa>,
) -> Arc<ServerConfig> {
    let provider = Arc::new(provider);
    let builder = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions().unwrap();
    let builder = match clients {
        None => builder.with_no_client_auth(),
        Some(clients) => {
            let mut roots = RootCertStore::empty();
            roots.add(clients.issuer.der().clone()).unwrap();
            let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider);
            builder.with_client_cert_verifier(verifier.build().unwrap())
        }
    };
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    Arc::new(builder.with_single_cert(vec![certificate.der().clone()], key).unwrap())
}

/// Returns the crypto provider selected by the crate's features.
pub fn provider() -> CryptoProvider {
    #[cfg(feature = "aws-lc-rs")]
    let provider = tokio_rustls::rustls::crypto::aws_lc_rs::default_provider();
    #[cfg(not(feature = "aws-lc-rs"))]
    #[expect(deprecated, reason = "the feature `ring` selects it, although it has no post-quantum key exchange")]
    let provider = tokio_rustls::rustls::crypto::ring::default_provider();
    provider
}
