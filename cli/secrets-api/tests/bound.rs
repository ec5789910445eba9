//! Sender-constrained tokens: client certificates, directly over TLS and behind a proxy, and DPoP. Forged headers,
//! including `Host`, have no effect.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

mod support;

use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use base64ct::{Base64, Encoding};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use support::issuer::Issuer;
use support::keys::{Key, hash};
use support::{Service, TempDir, VALUE, code, curl};

/// A certificate authority.
struct Ca(CertifiedIssuer<'static, KeyPair>);

/// The paths of a certificate and its key, and the certificate's DER encoding.
struct Certificate {
    certificate: String,
    key: String,
    der: Vec<u8>,
}

impl Ca {
    fn new() -> Self {
        let mut params = named("authority");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn sign(&self, folder: &TempDir, name: &str) -> Certificate {
        let key = KeyPair::generate().unwrap();
        let certificate = named(name).signed_by(&key, &self.0).unwrap();
        Certificate {
            certificate: folder.write(&format!("{name}.pem"), &certificate.pem()),
            key: folder.write(&format!("{name}.key"), &key.serialize_pem()),
            der: certificate.der().to_vec(),
        }
    }
}

/// Returns certificate parameters for `name`. The common name is set because OpenSSL treats a certificate as
/// self-signed if its subject equals its issuer.
fn named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

/// Issues a token bound to `certificate`.
fn bound_token(issuer: &Issuer, certificate: &Certificate) -> String {
    issuer.token(json!({"cnf": {"x5t#S256": hash(&certificate.der)}, "scope": "secrets.read secrets.write"}))
}

const BODY: &str = r#"{"uri": "openbao+kv2://secret/app/api#token", "value": "v"}"#;

#[test]
fn bound_token_requires_matching_client_certificate_over_https() {
    let (issuer, folder, trusted_ca, untrusted_ca) = (Issuer::start(), TempDir::new(), Ca::new(), Ca::new());
    let (server, ours) = (trusted_ca.sign(&folder, "127.0.0.1"), trusted_ca.sign(&folder, "billing"));
    let (other, foreign) = (trusted_ca.sign(&folder, "other"), untrusted_ca.sign(&folder, "foreign"));
    let ca = folder.write("ca.pem", &trusted_ca.0.pem());
    let service = Service::start(&[
        ("TLS_CERT", &server.certificate),
        ("TLS_KEY", &server.key),
        ("TLS_CLIENT_CA", &ca),
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("OIDC_ISSUER", &issuer.url()),
        // A trusted proxy is configured, but the header must be ignored from any other address.
        ("FORWARDED_CLIENT_CERT_HEADER", "X-Client-Cert"),
        ("TRUSTED_PROXY_CIDRS", "192.0.2.0/24"),
    ]);
    let open = Service::start(&[("TLS_CERT", &server.certificate), ("TLS_KEY", &server.key)]);
    assert_eq!(open.calls.iter().filter(|call| call.contains("https://")).count(), 4, "{:?}", open.calls);
    let bearer = format!("Authorization: Bearer {}", bound_token(&issuer, &ours));
    let forged = format!("X-Client-Cert: {}", Base64::encode_string(&ours.der));
    let url = |path: &str| format!("https://{}{path}", service.address);
    let call = |certificate: Option<&Certificate>, more: &[&str]| {
        let url = url(VALUE);
        let mut arguments = vec!["--cacert", &ca, "-H", &bearer, &url];
        if let Some(Certificate { certificate, key, .. }) = certificate {
            arguments.extend(["--cert", certificate, "--key", key]);
        }
        arguments.extend(more);
        let (status, body) = curl(&arguments);
        (status, body["code"].as_str().unwrap_or_default().to_owned())
    };
    let target = ["--json", BODY, "--url", &url("/api/secrets")];
    let created = curl(
        &[&["--cacert", &ca, "-H", &bearer, "--cert", &ours.certificate, "--key", &ours.key][..], &target].concat(),
    );
    assert_eq!(created.0, 200, "{created:?}");
    assert_eq!(call(Some(&ours), &[]), (200, String::new()));
    let refused = (401, "SENDER_KEY_MISMATCH".to_owned());
    assert_eq!(call(Some(&other), &[]), refused);
    assert_eq!(call(None, &[]), refused);
    // The header is ignored unless it comes from a trusted proxy.
    assert_eq!(call(None, &["-H", &forged]), refused);
    assert_eq!(call(Some(&other), &["-H", &forged, "-H", "Host: billing.example"]), refused);
    assert_eq!(call(Some(&ours), &["-H", "X-Client-Cert: nonsense", "-H", "Host: evil.example"]), (200, String::new()));
    // A certificate from another CA fails the handshake.
    let words =
        ["--silent", "--max-time", "10", "--cacert", &ca, "--cert", &foreign.certificate, "--key", &foreign.key];
    let status = std::process::Command::new("curl").args(words).arg(url("/healthz")).status().unwrap();
    assert!(!status.success());
    let health = curl(&["--cacert", &ca, &url("/healthz")]);
    assert_eq!(health, (200, json!({"status": "ok"})));
}

#[test]
fn forwarded_certificate_is_accepted_only_from_trusted_proxy() {
    let (issuer, folder, ca) = (Issuer::start(), TempDir::new(), Ca::new());
    let (ours, other) = (ca.sign(&folder, "billing"), ca.sign(&folder, "other"));
    let service = Service::start(&[
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("INBOUND_AUTH_MODE", "mtls"),
        ("OIDC_ISSUER", &issuer.url()),
        ("FORWARDED_CLIENT_CERT_HEADER", "X-Client-Cert"),
        // All of 127/8 is loopback, so curl can connect from both a trusted and an untrusted address.
        ("TRUSTED_PROXY_CIDRS", "127.0.0.2"),
    ]);
    let bearer = format!("Authorization: Bearer {}", bound_token(&issuer, &ours));
    let url = format!("http://{}/api/secrets", service.address);
    let call = |from: &str, certificate: Option<&Certificate>, token: &str| {
        let mut arguments = vec!["--interface", from, "-H", token, "--json", BODY, &url];
        let header = certificate.map(|signed| format!("X-Client-Cert: {}", Base64::encode_string(&signed.der)));
        if let Some(header) = &header {
            arguments.extend(["-H", header, "-H", "X-Forwarded-For: 127.0.0.2"]);
        }
        curl(&arguments).0
    };
    assert_eq!(call("127.0.0.2", Some(&ours), &bearer), 200);
    assert_eq!(call("127.0.0.2", Some(&other), &bearer), 401);
    assert_eq!(call("127.0.0.2", None, &bearer), 401);
    assert_eq!(call("127.0.0.1", Some(&ours), &bearer), 401, "a client that forges the header");
    let loose = format!("Authorization: Bearer {}", issuer.token(json!({})));
    assert_eq!(call("127.0.0.2", Some(&ours), &loose), 401, "INBOUND_AUTH_MODE requires bound tokens");
}

/// An Envoy process and its port. The process is killed on drop.
struct Envoy(Child, u16);

impl Envoy {
    fn start(folder: &TempDir, server: &Certificate, ca: &str, service: &Service, forward: &str) -> Self {
        let port = baokit_openbao::free_address().unwrap().port();
        let mut config = include_str!("../../../tests/deployment/proxies/envoy.yaml").to_owned();
        for (name, value) in [
            ("$LISTEN", port.to_string()),
            ("$CERTIFICATE", server.certificate.clone()),
            ("$KEY", server.key.clone()),
            ("$CA", ca.to_owned()),
            ("$FORWARD", forward.to_owned()),
            ("$SERVICE", service.address.port().to_string()),
        ] {
            config = config.replace(name, &value);
        }
        let config = folder.write(&format!("{forward}.yaml"), &config);
        let program = std::env::var("ENVOY").unwrap();
        let words = ["--disable-hot-restart", "--concurrency", "1", "--log-level", "error", "-c", &config];
        let child = Command::new(program).args(words).stdin(Stdio::null()).spawn().unwrap();
        support::wait("Envoy", || TcpStream::connect(("127.0.0.1", port)).ok());
        Self(child, port)
    }
}

impl Drop for Envoy {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "needs Envoy: tests/run service"]
fn certificate_forwarded_by_envoy_is_accepted_and_cannot_be_forged() {
    let (issuer, folder, trusted_ca) = (Issuer::start(), TempDir::new(), Ca::new());
    let (server, ca) = (trusted_ca.sign(&folder, "127.0.0.1"), folder.write("ca.pem", &trusted_ca.0.pem()));
    let (ours, other) = (trusted_ca.sign(&folder, "billing"), trusted_ca.sign(&folder, "other"));
    let service = Service::start(&[
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("INBOUND_AUTH_MODE", "mtls"),
        ("OIDC_ISSUER", &issuer.url()),
        ("FORWARDED_CLIENT_CERT_HEADER", "X-Forwarded-Client-Cert"),
        ("TRUSTED_PROXY_CIDRS", "127.0.0.1"),
    ]);
    let bearer = format!("Authorization: Bearer {}", bound_token(&issuer, &ours));
    let digest: String = Sha256::digest(&ours.der).iter().map(|byte| format!("{byte:02x}")).collect();
    let forged = format!("X-Forwarded-Client-Cert: Hash={digest};Subject=\"open");
    // `APPEND_FORWARD` keeps the forged hash next to the real one, so the service rejects the header as ambiguous.
    for (forward, with_forged) in [("SANITIZE_SET", (200, 401)), ("APPEND_FORWARD", (400, 400))] {
        let envoy = Envoy::start(&folder, &server, &ca, &service, forward);
        let url = format!("https://127.0.0.1:{}/api/secrets", envoy.1);
        let call = |signed: &Certificate, more: &[&str]| {
            let words = ["--cacert", &ca, "--cert", &signed.certificate, "--key", &signed.key, "-H", &bearer];
            curl(&[&words, more, &["--json", BODY, &url]].concat()).0
        };
        assert_eq!((call(&ours, &[]), call(&other, &[])), (200, 401), "{forward}");
        assert_eq!((call(&ours, &["-H", &forged]), call(&other, &["-H", &forged])), with_forged, "{forward}");
    }
}

#[test]
fn dpop_proof_is_single_use_and_bound_to_public_url() {
    let (issuer, key) = (Issuer::start(), Key::ec(77));
    let service = Service::start(&[
        ("SECRETS_API_REQUIRE_AUTH", "true"),
        ("INBOUND_AUTH_MODE", "dpop"),
        ("OIDC_ISSUER", &issuer.url()),
        ("SECRETS_PUBLIC_URL", "https://crud.example, https://inside.example/crud"),
    ]);
    let claims = |key: &Key| json!({"cnf": {"jkt": key.thumbprint()}, "scope": "secrets.read secrets.write"});
    let token = issuer.token(claims(&key));
    let authorization = format!("Authorization: DPoP {token}");
    let call = |proof: &str, host: &str, authorization: &str| -> (u16, Value) {
        let (proof, host) = (format!("DPoP: {proof}"), format!("Host: {host}"));
        let url = format!("http://{}/api/secrets", service.address);
        let (status, body) = curl(&["-H", &proof, "-H", &host, "-H", authorization, "--json", BODY, &url]);
        (status, body["code"].clone())
    };
    // Wait a second, since proofs issued before startup are rejected and `iat` is in whole seconds.
    std::thread::sleep(Duration::from_secs(1));
    let right = "https://crud.example/api/secrets";
    let prove = |key: &Key, method: &str, htu: &str| support::issuer::proof(key, method, htu, &token);
    let (proof, refused) = (prove(&key, "POST", right), json!("DPOP_PROOF_INVALID"));
    assert_eq!(call(&proof, "crud.example", &authorization).0, 200);
    assert_eq!(call(&proof, "crud.example", &authorization), (401, json!("DPOP_PROOF_REPLAYED")));
    assert_eq!(call(&prove(&key, "POST", right), "evil.example", &authorization).0, 200);
    let inside = prove(&key, "POST", "https://inside.example/crud/api/secrets");
    assert_eq!(call(&inside, "inside.example", &authorization).0, 200);
    // The `Host` header is not trusted.
    let evil = prove(&key, "POST", "https://evil.example/api/secrets");
    assert_eq!(call(&evil, "evil.example", &authorization), (401, refused.clone()));
    let local = format!("http://{}/api/secrets", service.address);
    let local = prove(&key, "POST", &local);
    assert_eq!(call(&local, &service.address.to_string(), &authorization), (401, refused.clone()));
    assert_eq!(call(&prove(&key, "GET", right), "crud.example", &authorization), (401, refused.clone()));
    // A proof from the wrong key, the token sent as a bearer token, and a missing proof.
    let other = prove(&Key::ec(78), "POST", right);
    assert_eq!(call(&other, "crud.example", &authorization), (401, json!("SENDER_KEY_MISMATCH")));
    let bearer = format!("Authorization: Bearer {token}");
    assert_eq!(call(&prove(&key, "POST", right), "crud.example", &bearer), (401, refused));
    let response = service.value(&[("Authorization", &format!("DPoP {token}"))]);
    assert_eq!((response.status, code(&response).as_str()), (401, "DPOP_PROOF_INVALID"));
    assert!(response.header("www-authenticate").unwrap().contains("DPoP"), "{response:?}");
}
