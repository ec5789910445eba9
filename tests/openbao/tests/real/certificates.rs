//! Certificates from a real PKI engine, kept valid for a TLS server and in a file.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use baokit::sys::MountConfig;
use baokit::{CertificateRequest, Client, Code, Credential};
use serde_json::{Value, json};
use tokio::io::duplex;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::support::{AnyServer, assert_error};

const ROLE: &str = "openbao+pki://pki/web";
const LIFETIME: Duration = Duration::from_secs(20);

/// Returns a client for a new CA with the role `web`, and that CA.
async fn with_ca(server: &AnyServer) -> (Client, Arc<RootCertStore>) {
    let client = server.builder("root").allowed_mounts(["openbao+pki:pki"]).build().unwrap();
    client.sys().enable_mount("pki", &MountConfig::new("pki")).await.unwrap();
    let root = json!({"common_name": "Test CA", "key_type": "ec", "ttl": "1h"});
    let root = client.request("POST", "pki/root/generate/internal", Some(root.into())).await.unwrap();
    let role = json!({"allowed_domains": "app.test", "allow_subdomains": true, "key_type": "ec", "ttl": "10m"});
    client.request("POST", "pki/roles/web", Some(role.into())).await.unwrap();
    let mut roots = RootCertStore::empty();
    let pem = root.expose()["data"]["certificate"].as_str().unwrap();
    roots.add(CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()).unwrap();
    (client, Arc::new(roots))
}

/// Runs a handshake in memory, and returns the server's certificate.
async fn handshake(server: ServerConfig, mut client: ClientConfig, name: &'static str) -> Vec<u8> {
    // A resumed session would skip the certificates.
    client.resumption = Resumption::disabled();
    let (near, far) = duplex(64 * 1024);
    let connect = TlsConnector::from(Arc::new(client)).connect(name.try_into().unwrap(), near);
    let (client, server) = tokio::join!(connect, TlsAcceptor::from(Arc::new(server)).accept(far));
    server.unwrap();
    client.unwrap().get_ref().1.peer_certificates().unwrap()[0].to_vec()
}

#[tokio::test]
async fn issue_returns_key_and_chain_and_reports_bad_requests() {
    for server in AnyServer::real() {
        let (client, _) = with_ca(&server).await;
        let issued = client.issue(ROLE, &CertificateRequest::new("a.app.test")).await.unwrap();
        assert_eq!((issued.private_key_type.as_str(), issued.ca_chain.len()), ("ec", 1));
        assert!(issued.private_key.expose_str().unwrap().contains("PRIVATE KEY"));
        assert!(!format!("{issued:?}").contains("PRIVATE KEY"));
        let foreign = CertificateRequest::new("other.test");
        assert_error(client.keep_certificate(ROLE, &foreign).await, Code::RequestRejected, &["pki/issue/web"]);
        assert_error(client.issue("openbao+pki://pki/none", &foreign).await, Code::NotFound, &["pki/issue/none"]);
        assert_error(client.issue(ROLE, &foreign.alt_names(["a,b"])).await, Code::InvalidValue, &["alt_names"]);
    }
}

#[tokio::test]
async fn certificate_that_would_outlive_its_ca_names_the_cause() {
    let server = AnyServer::real().next().unwrap();
    let (client, _) = with_ca(&server).await;
    let request = CertificateRequest::new("a.app.test").ttl(Duration::from_secs(7200));
    assert_error(client.keep_certificate(ROLE, &request).await, Code::RequestRejected, &["would outlive its CA"]);
}

#[tokio::test]
async fn leased_certificate_is_replaced_before_its_token_expires() {
    let server = AnyServer::real().next().unwrap();
    let (root, _) = with_ca(&server).await;
    let post = async |path, body: Value| root.request("POST", path, Some(body.into())).await.unwrap();
    root.request("PATCH", "pki/roles/web", Some(json!({"generate_lease": true}).into())).await.unwrap();
    root.sys().put_policy("web", r#"path "pki/issue/web" { capabilities = ["update"] }"#).await.unwrap();
    post("sys/auth/userpass", json!({"type": "userpass"})).await;
    let user = json!({"password": "password", "token_policies": "web", "token_ttl": 8, "token_max_ttl": 8});
    post("auth/userpass/users/web", user).await;
    let builder = Client::builder().url(server.url()).credential(Credential::user_pass("web", "password").unwrap());
    let client = builder.allowed_mounts(["openbao+pki:pki"]).build().unwrap();

    let kept = client.keep_certificate(ROLE, &CertificateRequest::new("a.app.test")).await.unwrap();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    assert!((now..=now + 8).contains(&kept.current().unwrap().expires_at.unwrap()));
    tokio::time::sleep(Duration::from_secs(10)).await;
    let value = kept.catch_up().await.unwrap();
    let path = format!("pki/cert/{}", value.expose_field("serial_number").unwrap());
    assert_eq!(root.request("GET", &path, None).await.unwrap().expose()["data"]["revocation_time"], 0);
    assert!(value.generation > 1);
}

#[tokio::test]
async fn tls_server_serves_five_certificate_lifetimes_without_a_failed_handshake() {
    let server = AnyServer::real().next().unwrap();
    let (client, roots) = with_ca(&server).await;
    let request = CertificateRequest::new("a.app.test").alt_names(["b.app.test"]).ip_sans(["127.0.0.1"]).ttl(LIFETIME);
    let kept = client.keep_certificate(ROLE, &request).await.unwrap();
    let resolver = kept.resolver().unwrap();
    let folder = std::env::temp_dir().join(format!("baokit-certificate-{}", std::process::id()));
    assert_error(kept.write_pem(folder.join("app.pem")).await, Code::LocalIo, &["app.pem"]);
    std::fs::create_dir(&folder).unwrap();
    let file = kept.write_pem(folder.join("app.pem")).await.unwrap();

    let provider = Arc::new(aws_lc_rs::default_provider());
    let serving =
        || ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions().unwrap();
    let (mut from_resolver, mut from_file, mut handshakes) = (BTreeSet::new(), BTreeSet::new(), 0);
    let end = tokio::time::Instant::now() + 5 * LIFETIME;
    while tokio::time::Instant::now() < end {
        let trusting = ClientConfig::builder_with_provider(provider.clone())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(roots.clone());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build().unwrap();
        let mutual = serving().with_client_cert_verifier(verifier).with_cert_resolver(resolver.clone());
        let presenting = trusting.clone().with_client_cert_resolver(resolver.clone());
        from_resolver.insert(handshake(mutual, presenting, "b.app.test").await);

        let pem = std::fs::read(folder.join("app.pem")).unwrap();
        let chain: Vec<_> = CertificateDer::pem_slice_iter(&pem).map(Result::unwrap).collect();
        assert_eq!(chain.len(), 2);
        let key = PrivateKeyDer::from_pem_slice(&pem).unwrap();
        let loaded = serving().with_no_client_auth().with_single_cert(chain, key).unwrap();
        from_file.insert(handshake(loaded, trusting.with_no_client_auth(), "127.0.0.1").await);
        handshakes += 2;
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    println!("{handshakes} handshakes with {} certificates", from_resolver.len());
    assert!((7..=10).contains(&from_resolver.len()) && from_file.len() >= 7);
    #[cfg(unix)]
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&folder.join("app.pem").metadata().unwrap()) & 0o777, 0o600);
    drop(file);
    std::fs::remove_dir_all(&folder).unwrap();
}
