//! Tests certificate trust and reloading, key exchange, and coexistence with the application's own use of rustls.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use baokit::config::Pem;
use baokit::uri::Provider;
use baokit::{Client, Code, Result, Secret};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::version::TLS13;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig,
    SignatureScheme,
};
use support::{CAPTURE, MockServer, SECRET, TestCa, URI, builder, json, provider, tls_server};

/// Reads a secret from a server with the given TLS configuration, trusting `ca`.
async fn read(server: Arc<ServerConfig>, ca: String) -> Result<Secret> {
    let server = MockServer::serve(json(200, SECRET), Some(server)).await;
    builder(&server.url).ca_pem(ca).timeout(Duration::from_secs(20)).build()?.read(URI).await
}

/// Creates a self-signed certificate that is marked as a CA, like `openssl req -x509` does. It expires on 1 January of
/// `last_year`. Returns its PEM and a server configuration that presents it.
fn self_signed(name: &str, last_year: i32) -> (String, Arc<ServerConfig>) {
    let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.not_after = date_time_ymd(last_year, 1, 1);
    let key = KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap();
    (certificate.pem(), tls_server(provider(), &certificate, &key, None))
}

#[tokio::test]
async fn self_signed_certificate_is_trusted_only_if_configured() {
    let (pem, server) = self_signed("127.0.0.1", 4000);
    assert_eq!(read(server.clone(), pem.clone()).await.unwrap().expose_str().unwrap(), "v");

    let (other, _) = self_signed("127.0.0.1", 4000);
    let error = read(server.clone(), other.clone()).await.unwrap_err();
    assert_eq!(error.code(), Code::TlsFailed, "another of the same name: {error}");
    assert_eq!(error.reason(), Some("the certificate's issuer isn't trusted"));
    read(server, other + &pem).await.unwrap();
}

#[tokio::test]
async fn self_signed_certificate_name_and_expiry_are_checked() {
    let (pem, server) = self_signed("127.0.0.2", 4000);
    let error = read(server, pem).await.unwrap_err();
    assert_eq!(error.code(), Code::TlsFailed, "another name: {error}");
    assert!(error.to_string().contains("127.0.0.2"), "{error}");

    let (pem, server) = self_signed("127.0.0.1", 2020);
    let error = read(server, pem).await.unwrap_err();
    assert_eq!(error.code(), Code::TlsFailed, "expired: {error}");
    assert!(error.to_string().contains("expired"), "{error}");
}

#[tokio::test]
async fn pinned_leaf_certificate_is_trusted_without_ca() {
    let ca = TestCa::new();
    let key = KeyPair::generate().unwrap();
    let certificate = ca.certificate("127.0.0.1", &key);
    read(tls_server(provider(), &certificate, &key, None), certificate.pem()).await.unwrap();
}

/// Rejects every client certificate with the alert `access_denied`.
#[derive(Debug)]
struct DenyClients;

impl ClientCertVerifier for DenyClients {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Err(CertificateError::ApplicationVerificationFailure.into())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(CertificateError::ApplicationVerificationFailure.into())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Err(CertificateError::ApplicationVerificationFailure.into())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

/// In TLS 1.3, this alert arrives after the client has finished its handshake and sent the request.
#[tokio::test]
async fn write_that_gets_access_denied_is_not_indeterminate() {
    let ca = TestCa::new();
    let server = ServerConfig::builder_with_provider(Arc::new(provider())).with_protocol_versions(&[&TLS13]).unwrap();
    let server = server.with_client_cert_verifier(Arc::new(DenyClients));
    let server = server.with_cert_resolver(Arc::new(RenewableCert(Mutex::new(RenewableCert::by(&ca)))));
    let server = MockServer::serve(json(200, SECRET), Some(Arc::new(server))).await;
    let (certificate, key) = ca.sign("client");
    let client = builder(&server.url).ca_pem(ca.pem()).client_certificate_pem(certificate, key).build().unwrap();

    let error = client.request("POST", "secret/data/app/api", None).await.unwrap_err();
    assert_eq!(error.code(), Code::TlsFailed, "{error}");
    assert!(error.to_string().contains("AccessDenied"), "{error}");
}

/// A server certificate that can be replaced at runtime.
#[derive(Debug)]
struct RenewableCert(Mutex<Arc<CertifiedKey>>);

impl RenewableCert {
    fn by(ca: &TestCa) -> Arc<CertifiedKey> {
        let (certificate, key) = ca.sign("127.0.0.1");
        let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
        Arc::new(CertifiedKey::from_der(vec![certificate], key, &provider()).unwrap())
    }

    fn renew(&self, ca: &TestCa) {
        *self.0.lock().unwrap() = Self::by(ca);
    }
}

impl ResolvesServerCert for RenewableCert {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.0.lock().unwrap().clone())
    }
}

/// A temporary folder that is removed on drop.
struct Folder(PathBuf);

impl Folder {
    fn new(name: &str) -> Self {
        let path = std::env::temp_dir().join(format!("baokit-tls-{}-{name}", std::process::id()));
        fs::create_dir_all(&path).unwrap();
        Self(path)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Replaces a file atomically.
fn replace(path: &Path, text: &str) {
    let temporary = path.with_extension("new");
    fs::write(&temporary, text).unwrap();
    fs::rename(temporary, path).unwrap();
}

#[tokio::test]
async fn ca_file_is_reloaded_on_change() {
    CAPTURE.start();
    let (old, new, folder) = (TestCa::new(), TestCa::new(), Folder::new("ca"));
    let (file, certificate) = (folder.0.join("ca.crt"), Arc::new(RenewableCert(Mutex::new(RenewableCert::by(&old)))));
    let server = ServerConfig::builder_with_provider(Arc::new(provider())).with_safe_default_protocol_versions();
    let server = server.unwrap().with_no_client_auth().with_cert_resolver(certificate.clone());
    // The server closes each connection after responding, so each read needs a new handshake.
    let server = MockServer::serve(json(200, SECRET), Some(Arc::new(server))).await;
    fs::write(&file, old.pem()).unwrap();
    let client = builder(&server.url).ca_path(file.to_str().unwrap()).build().unwrap();
    let works = async || match client.read(URI).await {
        Ok(_) => true,
        Err(error) if error.code() == Code::TlsFailed => false,
        Err(error) => panic!("{error}"),
    };
    // Filter by file, since other tests log the same warning.
    let is_warning =
        |line: &&String| line.contains("previously loaded certificates") && line.contains(file.to_str().unwrap());
    let warnings = || CAPTURE.lines().iter().filter(is_warning).count();

    assert!(works().await);
    certificate.renew(&new);
    assert!(!works().await, "its CA isn't in the file");
    replace(&file, &(old.pem() + &new.pem()));
    assert!(works().await);
    certificate.renew(&old);
    assert!(works().await);

    // An invalid file is ignored, with a single warning.
    let whole = new.pem();
    let half = whole.split_at(whole.len() / 2).0;
    for (number, broken) in ["", "no PEM", half].into_iter().enumerate() {
        fs::write(&file, broken).unwrap();
        assert!(works().await && works().await, "{broken:?}");
        assert_eq!(warnings(), number + 1);
    }
    fs::remove_file(&file).unwrap();
    assert!(works().await && works().await);
    assert_eq!(warnings(), 4);

    replace(&file, &new.pem());
    assert!(!works().await, "a removed CA is no longer trusted");
    certificate.renew(&new);
    assert!(works().await);
}

#[tokio::test]
async fn client_certificate_is_reloaded_on_change() {
    let (ca, old, new, folder) = (TestCa::new(), TestCa::new(), TestCa::new(), Folder::new("own"));
    let [certificate, key] = ["own.crt", "own.key"].map(|name| folder.0.join(name));
    let put = |by: &TestCa| {
        let (pem, secret) = by.sign("client");
        replace(&key, &secret);
        replace(&certificate, &pem);
    };
    let server = MockServer::serve(json(200, SECRET), Some(ca.server("127.0.0.1", Some(&new)))).await;
    put(&old);
    let trusted = folder.0.join("ca.crt");
    fs::write(&trusted, ca.pem()).unwrap();
    let pem = |path: &Path| Pem::File(path.to_str().unwrap().to_owned());
    let settings = builder(&server.url).ca_path(trusted.to_str().unwrap());
    let settings = settings.client_certificate(pem(&certificate), pem(&key));
    let client = settings.clone().build().unwrap();
    let impatient = settings.timeout(Duration::from_secs(1)).build().unwrap();
    // Simulate a renewal in progress: the client certificate has been replaced, but the CA file is still empty.
    fs::write(&trusted, "").unwrap();
    put(&new);
    assert!(impatient.read(URI).await.is_err(), "the old certificate is from an untrusted CA");
    replace(&trusted, &ca.pem());
    let works = async { while impatient.read(URI).await.is_err() {} };
    tokio::time::timeout(Duration::from_secs(60), works).await.expect("the new certificate is eventually used");
    client.read(URI).await.unwrap();
    // A certificate that doesn't match the key is ignored.
    replace(&certificate, &new.sign("client").0);
    client.read(URI).await.unwrap();
}

/// Configures a server that accepts only the post-quantum key exchange.
#[cfg(feature = "aws-lc-rs")]
fn post_quantum(ca: &TestCa) -> Arc<ServerConfig> {
    let kx_groups = vec![rustls::crypto::aws_lc_rs::kx_group::X25519MLKEM768];
    let key = KeyPair::generate().unwrap();
    tls_server(CryptoProvider { kx_groups, ..provider() }, &ca.certificate("127.0.0.1", &key), &key, None)
}

#[cfg(feature = "aws-lc-rs")]
#[tokio::test]
async fn connects_to_server_requiring_post_quantum_key_exchange() {
    let ca = TestCa::new();
    read(post_quantum(&ca), ca.pem()).await.unwrap();
}

/// Reruns `test` in a child process and calls `program` there, because the default provider is process-wide.
fn in_child_process(test: &str, program: impl FnOnce()) {
    const KEY: &str = "BAOKIT_PROGRAM";
    if std::env::var(KEY).is_ok_and(|name| name == test) {
        return program();
    }
    let run = Command::new(std::env::current_exe().unwrap()).args([test, "--exact"]).env(KEY, test).output().unwrap();
    let text = String::from_utf8_lossy(&run.stdout);
    assert!(run.status.success() && text.contains("1 passed"), "{text}{}", String::from_utf8_lossy(&run.stderr));
}

fn client() -> Client {
    builder("https://openbao.internal:8200").ca_pem(TestCa::new().pem()).build().unwrap()
}

#[expect(deprecated, reason = "applications still call it, and it needs the default provider")]
fn own_tls() -> ClientConfig {
    ClientConfig::builder().with_root_certificates(RootCertStore::empty()).with_no_client_auth()
}

#[test]
fn first_client_installs_default_provider() {
    in_child_process("first_client_installs_default_provider", || {
        assert!(CryptoProvider::get_default().is_none());
        let _client = client();
        assert!(CryptoProvider::get_default().is_some());
        assert_eq!(own_tls().crypto_provider().kx_groups.len(), provider().kx_groups.len());
    });
}

/// baokit enables TLS in the application's reqwest too, which then panics unless it has a provider.
#[cfg(feature = "aws-lc-rs")]
#[test]
fn reqwest_works_before_the_first_client() {
    in_child_process("reqwest_works_before_the_first_client", || drop(reqwest::Client::new()));
}

/// With both features enabled, the application uses ring and the client uses aws-lc-rs.
#[test]
fn preinstalled_provider_is_kept() {
    in_child_process("preinstalled_provider_is_kept", || {
        #[cfg(feature = "ring")]
        #[expect(deprecated, reason = "applications still install it")]
        let installed = rustls::crypto::ring::default_provider();
        #[cfg(not(feature = "ring"))]
        let installed = rustls::crypto::aws_lc_rs::default_provider();
        let groups = installed.kx_groups.len();
        installed.install_default().unwrap();
        assert_eq!(own_tls().crypto_provider().kx_groups.len(), groups);

        #[cfg(feature = "aws-lc-rs")]
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let ca = TestCa::new();
            read(post_quantum(&ca), ca.pem()).await.unwrap();
        });
        let _client = client();
        assert_eq!(own_tls().crypto_provider().kx_groups.len(), groups);
    });
}

#[tokio::test]
async fn certificate_and_key_in_one_pem_are_accepted() {
    let (ca, folder) = (TestCa::new(), Folder::new("combined"));
    let server = MockServer::serve(json(200, SECRET), Some(ca.server("127.0.0.1", Some(&ca)))).await;
    let (certificate, key) = ca.sign("client");
    let file = folder.0.join("client.pem");
    let from_env = |names: &[&str]| {
        let lookup = |name: &str| names.contains(&name).then(|| file.to_str().unwrap().to_owned());
        baokit::Builder::from_lookup(Provider::OpenBao, lookup)
            .url(&server.url)
            .token("root")
            .allowed_mounts(["secret"])
    };
    for pem in [format!("{certificate}{key}"), format!("{key}{certificate}"), format!("\u{feff}{certificate}{key}")] {
        fs::write(&file, &pem).unwrap();
        for settings in [
            from_env(&["BAO_CLIENT_CERT", "BAO_CLIENT_KEY"]),
            from_env(&["BAO_CLIENT_CERT"]),
            builder(&server.url).client_certificate_pem(&pem, &pem),
            builder(&server.url).option("client_certificate_pem", &pem),
        ] {
            settings.ca_pem(ca.pem()).build().unwrap().read(URI).await.unwrap();
        }
    }

    fs::write(&file, certificate).unwrap();
    let error = from_env(&["BAO_CLIENT_CERT"]).ca_pem(ca.pem()).build().unwrap_err();
    assert_eq!(error.code(), Code::InvalidSetting);
    assert!(error.to_string().contains("BAO_CLIENT_CERT") && error.to_string().contains("CLIENT_KEY"), "{error}");
}

#[test]
fn key_in_place_of_a_path_is_not_quoted() {
    for variable in ["BAO_CLIENT_CERT", "BAO_CLIENT_KEY"] {
        let folder = Folder::new("misplaced");
        let file = folder.0.join("client.pem");
        fs::write(&file, TestCa::new().sign("client").0).unwrap();
        let lookup = |name: &str| match name {
            _ if name == variable => Some("LS0tLS1CRUdJTicanary".to_owned()),
            "BAO_CLIENT_CERT" | "BAO_CLIENT_KEY" => file.to_str().map(str::to_owned),
            _ => None,
        };
        let builder = baokit::Builder::from_lookup(Provider::OpenBao, lookup).url("https://127.0.0.1:1").token("root");
        let error = builder.ca_pem(TestCa::new().pem()).build().unwrap_err();
        assert_eq!(error.subject(), Some(variable));
        assert!(!error.to_string().contains("canary"), "{error}");
    }
}

/// From `openssl x509 -req` without extensions.
const X509_V1: &str = "-----BEGIN CERTIFICATE-----
MIIBFDCBuwIUfs8t2HyRC50r3Mv3r7No4C5VnpgwCgYIKoZIzj0EAwIwDTELMAkG
A1UEAwwCdjEwHhcNMjYxMjI4MTg1MzExWhcNMjYxMjI5MTg1MzExWjANMQswCQYD
VQQDDAJ2MTBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABOJycfrqZgJqClO1J2vt
QMHiuFhWO5sdHnDAgZX2gwb5rKJJ6AMYKMy49fRnuBSS7CaEUa68HeVbpOZERCFO
Ix4wCgYIKoZIzj0EAwIDSAAwRQIhAPDjSKokFMjoicitISFyrwB/+L8IvMQz/B5j
Q2BExrYGAiB5C7fExDQPc5ZRRfKdYRAcHSS6jAW//MF3bv4v4c0pzg==
-----END CERTIFICATE-----
";

#[test]
fn unusable_client_certificate_or_key_is_explained() {
    let (certificate, key) = TestCa::new().sign("client");
    let pem = |label, headers| format!("-----BEGIN {label}-----\n{headers}AAAA\n-----END {label}-----\n");
    for (certificate, key, cause) in [
        (X509_V1, key.clone(), "X.509 v1"),
        (&certificate, pem("ENCRYPTED PRIVATE KEY", ""), "key is encrypted"),
        (
            &certificate,
            pem("EC PRIVATE KEY", "Proc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\n"),
            "key is encrypted",
        ),
        (&certificate, pem("PRIVATE KEY", ""), "key is malformed"),
        (&pem("CERTIFICATE", ""), key, "certificate is malformed"),
        (&certificate, KeyPair::generate().unwrap().serialize_pem(), "don't match"),
    ] {
        let builder = builder("https://127.0.0.1:1").ca_pem(TestCa::new().pem());
        let error =
            builder.client_certificate(Pem::Text(certificate.into()), Pem::Text(key.into())).build().unwrap_err();
        assert!(error.to_string().contains(cause), "{cause}: {error}");
    }
}
