//! Tests configuration from environment variables, the files they refer to, and the resulting warnings. Each case runs
//! in a child process, since a multithreaded process can't change its environment safely.

#[cfg(all(feature = "aws", feature = "axum"))]
mod aws;
mod identity;

use std::path::PathBuf;

use baokit::{Client, Code};

use crate::support::{CAPTURE, MockServer, SECRET, TestCa, URI, child, json as json_response};

/// A response that serves both a login and a read.
const LOGIN_AND_SECRET: &str = r#"{
    "auth": {"client_token": "canary", "lease_duration": 3600, "renewable": true},
    "data": {"data": {"token": "v"}, "metadata": {"version": 1, "created_time": "2026-01-01T00:00:00Z"}}
}"#;

/// A folder that is removed on drop.
struct TempFolder(PathBuf);

impl TempFolder {
    fn new(name: &str) -> Self {
        Self(std::env::temp_dir().join(format!("baokit-{name}-{}", std::process::id())))
    }

    /// Writes a file, and returns its path.
    fn file(&self, name: &str, text: &str) -> String {
        let path = self.0.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    }
}

impl Drop for TempFolder {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Reads a secret in a child process. Returns the result and the whole log, after checking them for canaries.
fn logged_child(variables: &[(&str, &str)]) -> String {
    let printed = child(
        "environment::child_main",
        &[variables, &[("TENANT_ALLOWED_MOUNTS", "secret"), ("WHOLE_LOG", "1")]].concat(),
    );
    assert!(!printed.contains("canary"), "{printed}");
    printed
}

#[tokio::test]
#[ignore = "run as a child process by the tests below"]
async fn child_main() {
    CAPTURE.start();
    let result = match Client::from_env() {
        Ok(client) => client.read(URI).await.map(|secret| secret.version().to_string()),
        Err(error) => Err(error),
    };
    println!("result: {}", result.unwrap_or_else(|error| error.to_string()));
    let is_whole = std::env::var_os("WHOLE_LOG").is_some();
    for line in CAPTURE.lines().iter().filter(|line| is_whole || line.starts_with("WARN")) {
        println!("{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_variables_are_honoured() {
    let ca = TestCa::new();
    let server = MockServer::serve(json_response(200, SECRET), Some(ca.server("127.0.0.1", Some(&ca)))).await;
    let folder = std::env::temp_dir().join(format!("baokit-environment-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let file = |name: &str, text: &str| {
        std::fs::write(folder.join(name), text).unwrap();
        folder.join(name).to_str().unwrap().to_owned()
    };
    let (certificate, key) = ca.sign("app.internal");
    let (ca_file, certificate, key) =
        (file("ca.pem", &ca.pem()), file("client.pem", &certificate), file("client.key", &key));
    let base = [
        ("OPENBAO_URL", server.url.as_str()),
        ("VAULT_TOKEN", "root"),
        ("TENANT_ALLOWED_MOUNTS", "secret"),
        ("VAULT_TIMEOUT", "5"),
    ];
    let client = [("OPENBAO_CLIENT_CERT", certificate.as_str()), ("OPENBAO_CLIENT_KEY", key.as_str())];

    let with = |more: &[(&str, &str)]| child("environment::child_main", &[&base[..], &client[..], more].concat());
    let trusted = with(&[("OPENBAO_CACERT", ca_file.as_str())]);
    assert!(trusted.contains("result: 1\n") && !trusted.contains("WARN"), "{trusted}");
    let bundle = with(&[("REQUESTS_CA_BUNDLE", ca_file.as_str())]);
    assert!(bundle.contains("result: 1\n"), "{bundle}");
    let unverified = with(&[("VAULT_VERIFY_SSL", "false")]);
    assert!(unverified.contains("result: 1\n") && unverified.contains("VAULT_VERIFY_SSL is off"), "{unverified}");
    let untrusted = with(&[]);
    assert!(
        untrusted.contains(Code::TlsFailed.as_str()) || untrusted.contains(Code::InvalidSetting.as_str()),
        "{untrusted}"
    );
    let absent = with(&[("OPENBAO_CACERT", "/absent/ca.pem")]);
    assert!(absent.contains("INVALID_SETTING") && absent.contains("/absent/ca.pem"), "{absent}");
    if cfg!(unix) {
        let endless = with(&[("OPENBAO_CACERT", "/dev/zero")]);
        assert!(endless.contains("INVALID_SETTING") && endless.contains("longer than 16 MiB"), "{endless}");
    }
    assert!(
        child("environment::child_main", &[]).contains("MISSING_SETTING"),
        "an empty environment names what is missing"
    );
    std::fs::remove_dir_all(folder).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_ca_bundle_fails_https_but_only_warns_for_http() {
    let server = MockServer::start(json_response(200, SECRET)).await;
    // Docker creates an empty directory if the file to be mounted doesn't exist.
    let folder = std::env::temp_dir().join(format!("baokit-bundle-{}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let (folder, file) = (folder.to_str().unwrap(), folder.join("empty.pem"));
    std::fs::write(&file, "").unwrap();
    let file = file.to_str().unwrap();
    for (key, path) in [("SSL_CERT_FILE", "/absent/ca.pem"), ("REQUESTS_CA_BUNDLE", file), ("VAULT_CACERT", folder)] {
        let base = [("VAULT_TOKEN", "root"), ("TENANT_ALLOWED_MOUNTS", "secret"), (key, path)];
        let plain = child("environment::child_main", &[&base[..], &[("OPENBAO_URL", server.url.as_str())]].concat());
        assert!(plain.contains("result: 1\n"), "{plain}");
        assert!(plain.contains(&format!("{key} {path} can't be used")), "{plain}");
        let secured =
            child("environment::child_main", &[&base[..], &[("OPENBAO_URL", "https://127.0.0.1:1")]].concat());
        assert!(secured.contains(&format!("INVALID_SETTING: {key} {path}")), "{secured}");
    }
    std::fs::remove_dir_all(folder).unwrap();
}

#[cfg(feature = "service")]
mod service {
    use baokit::service::Settings;
    use baokit::{Code, Enforcer};

    use crate::support::{builder, child};

    #[tokio::test]
    #[ignore = "run as a child process by the test below"]
    async fn child_main() {
        let client = builder("http://127.0.0.1:1").build().unwrap();
        println!("result: {:?}", Enforcer::from_env(client).map(drop).map_err(|error| error.to_string()));
    }

    #[test]
    fn quoted_values_are_accepted_and_errors_name_variable() {
        for store in ["\"openbao+kv2://pep/state\"", "openbao+kv2://pep/state\r"] {
            let printed = child("environment::service::child_main", &[("SECRETS_STORE", store)]);
            assert!(printed.contains("result: Ok(())"), "{store}: {printed}");
        }
        let issuer = ("OIDC_ISSUER", "https://issuer.example");
        let salt = ("TENANT_SALT", "0123456789abcdef");
        let printed =
            child("environment::service::child_main", &[issuer, salt, ("SSL_CERT_FILE", "\"/absent/ca.pem\"")]);
        assert!(printed.contains("INVALID_SETTING: SSL_CERT_FILE /absent/ca.pem"), "{printed}");
        let printed = child("environment::service::child_main", &[("SECRETS_STORE", "\"openbao+kv2://pep/state")]);
        assert!(printed.contains("INVALID_SETTING: SECRETS_STORE"), "{printed}");
    }

    #[tokio::test]
    async fn caller_writable_store_and_duplicate_client_are_rejected() {
        let client = builder("http://127.0.0.1:1").build().unwrap();
        let enforcer = || Enforcer::builder(client.clone(), Settings::from_lookup(|_| None).unwrap());
        let shared = |mount: &str| enforcer().shared_store(&client, mount, "state").map(drop);
        // Callers can write to this mount, so they could forge their own grants.
        assert_eq!(shared("secret").unwrap_err().code(), Code::InvalidSetting);
        shared("pep").unwrap();
        // A second client for the same provider would never be used.
        assert_eq!(enforcer().client(client.clone()).build().unwrap_err().code(), Code::InvalidSetting);
        enforcer().build().unwrap();
    }
}
