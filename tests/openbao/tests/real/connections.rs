//! Tests ways of connecting to a real server: a listener that requires post-quantum key exchange, the Unix socket of
//! `bao proxy`, a path prefix behind HAProxy, and a self-signed certificate used as the CA.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use baokit::{Builder, Client, Code};
use baokit_openbao::{Proxy, Server, Settings, Version, free_address};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use serde_json::json;

/// How long to wait for a proxy to become ready.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

/// A proxy process with its own configuration, killed on drop.
struct ProxyProcess {
    child: Child,
    folder: TempDir,
}

impl Drop for ProxyProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

struct TempDir(PathBuf);

impl TempDir {
    fn new() -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!("baokit-connections-{}-{}", std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        let folder = std::env::temp_dir().join(name);
        fs::create_dir_all(&folder).unwrap();
        Self(folder)
    }

    /// Writes a file and returns its path.
    fn file(&self, name: &str, text: &str) -> String {
        fs::write(self.0.join(name), text).unwrap();
        self.path(name)
    }

    fn path(&self, name: &str) -> String {
        self.0.join(name).to_str().unwrap().to_owned()
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl ProxyProcess {
    fn start(mut command: Command, folder: TempDir) -> Self {
        let log = fs::File::create(folder.0.join("log")).unwrap();
        // Isolate the process from the caller's environment and home directory.
        let command = command.env_clear().env("HOME", &folder.0).env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin");
        let command = command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        Self { child: command.spawn().unwrap(), folder }
    }

    fn bao(version: Version, arguments: &[&str], folder: TempDir) -> Self {
        let mut command = Command::new(version.binary().unwrap());
        command.args(arguments);
        Self::start(command, folder)
    }

    /// Waits until a write through the proxy succeeds, then reads it back.
    async fn assert_serves(&mut self, builder: Builder) {
        let client = builder.token("root").allowed_mounts(["secret"]).build().unwrap();
        let end = Instant::now() + READY_TIMEOUT;
        let uri = "openbao+kv2://secret/a%20b#token";
        while let Err(error) = client.write(uri, "value").await {
            let log = fs::read_to_string(self.folder.path("log")).unwrap();
            assert!(self.child.try_wait().unwrap().is_none() && Instant::now() < end, "{error}\n{log}");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        assert_eq!(client.read(uri).await.unwrap().expose_str().unwrap(), "value");
    }
}

/// Returns a certificate like the one `openssl req -x509` generates, and its key.
fn self_signed() -> (String, String) {
    let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

#[tokio::test]
async fn client_supports_post_quantum_key_exchange() {
    let (certificate, key) = self_signed();
    let settings = Settings::from_iter([("tls_key_exchange_preferences".to_owned(), json!(["X25519MLKEM768"]))]);
    let server = Server::start_with_listener(Version::V2_7_2, &certificate, &key, &settings).unwrap();
    let client = Client::builder().url(server.tls_url().unwrap()).token("root").ca_pem(certificate).build().unwrap();
    assert_eq!(client.lookup_self().await.unwrap().policies(), ["root"]);
}

#[tokio::test]
async fn self_signed_certificate_is_accepted_as_ca() {
    let (certificate, key) = self_signed();
    let server = Server::start_with_tls(Version::V2_7_2, &certificate, &key).unwrap();
    let client = |ca| Client::builder().url(server.tls_url().unwrap()).token("root").ca_pem(ca).build().unwrap();
    assert_eq!(client(certificate).lookup_self().await.unwrap().policies(), ["root"]);
    assert_eq!(client(self_signed().0).lookup_self().await.unwrap_err().code(), Code::TlsFailed);
}

#[tokio::test]
async fn client_connects_to_unix_socket_of_bao_proxy() {
    let (server, folder) = (Server::start(Version::V2_7_2).unwrap(), TempDir::new());
    let socket = folder.path("proxy.sock");
    let listener = json!({ "address": socket, "tls_disable": true });
    let config = json!({ "vault": { "address": server.url() }, "listener": [{ "unix": listener }] });
    let config = format!("-config={}", folder.file("proxy.json", &config.to_string()));
    let mut proxy = ProxyProcess::bao(Version::V2_7_2, &["proxy", &config], folder);
    let url = format!("unix://{socket}");
    proxy.assert_serves(Client::builder().url(&url)).await;

    drop(proxy);
    let client = Client::builder().url(&url).token("root").timeout(Duration::from_millis(300)).build().unwrap();
    let error = client.lookup_self().await.unwrap_err();
    assert_eq!((error.code(), error.node()), (Code::ServerUnreachable, Some(url.as_str())), "{error}");
}

#[tokio::test]
async fn client_supports_reverse_proxy_path_prefix() {
    let server = Server::start(Version::V2_7_2).unwrap();
    let rules = "http-request deny unless { path_beg /apps/openbao/v1/ }\n\
                 http-request replace-path /apps/openbao(/.*) \\1";
    let proxy = Proxy::haproxy(free_address().unwrap(), &[&server], rules).unwrap();
    let builder = Client::builder().url(format!("{}/apps/openbao", proxy.url()));
    let client = builder.token("root").allowed_mounts(["secret"]).build().unwrap();
    let uri = "openbao+kv2://secret/a%20b#token";
    client.write(uri, "value").await.unwrap();
    assert_eq!(client.read(uri).await.unwrap().expose_str().unwrap(), "value");
}
