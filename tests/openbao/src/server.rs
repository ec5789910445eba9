//! Starts and stops server processes.

use crate::{Version, free_address, wire};
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// How long to wait for a server to become ready.
pub(crate) const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// How many times to attempt a start, in case another process takes the port.
const START_ATTEMPTS: usize = 5;

/// Status codes of `sys/health`.
const ACTIVE: u16 = 200;
const STANDBY: u16 = 429;

/// Server settings, keyed by their names in the configuration file.
pub type Settings = serde_json::Map<String, serde_json::Value>;

/// A running server. Dropping it kills the process and removes its files.
#[derive(Debug)]
pub struct Server {
    version: Version,
    address: SocketAddr,
    url: String,
    tls_url: Option<String>,
    child: Child,
    folder: TempDir,
}

/// A directory that is removed on drop, even if startup fails.
#[derive(Debug)]
pub(crate) struct TempDir(pub PathBuf);

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The credentials of an initialised server.
#[derive(Clone, Debug)]
pub struct Unsealing {
    /// The only unseal key share.
    pub key: String,
    /// The root token.
    pub root_token: String,
}

impl Server {
    /// Starts `bao server -dev`: unsealed, in memory, with KVv2 at `secret/` and the root token `root`.
    pub fn start(version: Version) -> io::Result<Server> {
        retry(|| {
            let (address, folder) = allocate(version)?;
            Server::spawn(version, address, folder, &dev(address), true)
        })
    }

    /// Like [`Server::start`], with a second listener at [`Server::tls_url`] that uses this PEM certificate and key
    /// and requests a client certificate.
    pub fn start_with_tls(version: Version, certificate: &str, key: &str) -> io::Result<Server> {
        Self::start_with_listener(version, certificate, key, &Settings::new())
    }

    /// Like [`Server::start_with_tls`], with additional `settings` for the TLS listener.
    pub fn start_with_listener(
        version: Version,
        certificate: &str,
        key: &str,
        settings: &Settings,
    ) -> io::Result<Server> {
        retry(|| {
            let (address, folder) = allocate(version)?;
            let tls = free_address()?;
            let [certificate, key] = [("server.pem", certificate), ("server.key", key)].map(|(name, text)| {
                let path = folder.0.join(name);
                fs::write(&path, text).map(|()| path)
            });
            let mut listener = serde_json::json!({
                "address": tls.to_string(),
                "tls_cert_file": certificate?,
                "tls_key_file": key?,
            });
            if let Some(listener) = listener.as_object_mut() {
                listener.extend(settings.clone());
            }
            let config = serde_json::json!({ "listener": [{ "tcp": listener }] });
            let file = folder.0.join("config.json");
            fs::write(&file, config.to_string())?;
            let mut arguments = dev(address);
            arguments.push(format!("-config={}", file.display()));
            let mut server = Server::spawn(version, address, folder, &arguments, true)?;
            server.tls_url = Some(format!("https://{tls}"));
            Ok(server)
        })
    }

    /// Starts an uninitialised server with Raft storage.
    pub fn start_uninitialized(version: Version) -> io::Result<Server> {
        Self::start_uninitialized_with(version, &Settings::new())
    }

    /// Like [`Server::start_uninitialized`], with `settings` added to the configuration, overriding the defaults.
    pub fn start_uninitialized_with(version: Version, settings: &Settings) -> io::Result<Server> {
        Self::start_node(version, "one", settings)
    }

    /// Starts a standby, joins it to `leader`'s Raft cluster as a non-voter so that it never leads, and unseals it.
    pub fn start_standby(leader: &Server, unsealing: &Unsealing, settings: &Settings) -> io::Result<Server> {
        let standby = Self::start_node(leader.version, "two", settings)?;
        let join = serde_json::json!({ "leader_api_addr": leader.url, "non_voter": true }).to_string();
        let reply = wire::exchange(standby.address, "POST", "/v1/sys/storage/raft/join", &[], join.as_bytes())?;
        if reply.status != 200 {
            return Err(io::Error::other(format!("joining failed with status {}", reply.status)));
        }
        standby.unseal_standby(unsealing)?;
        Ok(standby)
    }

    fn start_node(version: Version, node: &str, settings: &Settings) -> io::Result<Server> {
        retry(|| {
            let (address, folder) = allocate(version)?;
            let cluster = free_address()?;
            let data = folder.0.join("data");
            fs::create_dir_all(&data)?;
            // Shorter Raft timeouts let the first node elect itself in 2 s instead of 7. A standby keeps the defaults.
            let multiplier = if node == "one" { "1" } else { "5" };
            // Use JSON so that paths don't need manual escaping.
            let mut config = serde_json::json!({
                "ui": false,
                "api_addr": format!("http://{address}"),
                "cluster_addr": format!("http://{cluster}"),
                "storage": { "raft": { "path": data, "node_id": node, "performance_multiplier": multiplier } },
                "listener": [{ "tcp": {
                    "address": address.to_string(),
                    "cluster_address": cluster.to_string(),
                    "tls_disable": true,
                } }],
            });
            if let Some(config) = config.as_object_mut() {
                config.extend(settings.clone());
            }
            let file = folder.0.join("config.json");
            fs::write(&file, config.to_string())?;
            let arguments = ["server".to_owned(), format!("-config={}", file.display())];
            Server::spawn(version, address, folder, &arguments, false)
        })
    }

    /// Initialises the server with one key share and returns its credentials. The server stays sealed.
    pub fn initialize(&self) -> io::Result<Unsealing> {
        let body = br#"{"secret_shares":1,"secret_threshold":1}"#;
        let reply = wire::exchange(self.address, "PUT", "/v1/sys/init", &[], body)?;
        let response: serde_json::Value = serde_json::from_slice(&reply.body)?;
        let text = |value: Option<&serde_json::Value>| value.and_then(|v| v.as_str()).map(str::to_owned);
        let key = text(response.get("keys_base64").and_then(|keys| keys.get(0)));
        match (key, text(response.get("root_token"))) {
            (Some(key), Some(root_token)) => Ok(Unsealing { key, root_token }),
            _ => Err(io::Error::other(format!("initialisation failed with status {}", reply.status))),
        }
    }

    /// Unseals an initialised server and waits until it is active.
    pub fn unseal(&self, unsealing: &Unsealing) -> io::Result<()> {
        self.unseal_until(unsealing, ACTIVE)
    }

    /// Unseals a server and waits until it is a standby.
    pub fn unseal_standby(&self, unsealing: &Unsealing) -> io::Result<()> {
        self.unseal_until(unsealing, STANDBY)
    }

    fn unseal_until(&self, unsealing: &Unsealing, health: u16) -> io::Result<()> {
        let body = serde_json::json!({ "key": unsealing.key }).to_string();
        let reply = wire::exchange(self.address, "PUT", "/v1/sys/unseal", &[], body.as_bytes())?;
        if reply.status != 200 {
            return Err(io::Error::other(format!("unsealing failed with status {}", reply.status)));
        }
        let end = Instant::now() + READY_TIMEOUT;
        while Instant::now() < end {
            if self.health() == Some(health) {
                return Ok(());
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("timed out waiting for health status {health}")))
    }

    /// Returns the server's version.
    pub fn version(&self) -> Version {
        self.version
    }

    /// Returns the URL, as `http://127.0.0.1:port`.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the URL of the TLS listener, as `https://127.0.0.1:port`, if there is one.
    pub fn tls_url(&self) -> Option<&str> {
        self.tls_url.as_deref()
    }

    /// Returns the address that the server listens on.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the root token of a dev mode server. Other servers get theirs from [`Server::initialize`].
    pub fn root_token(&self) -> &str {
        "root"
    }

    /// Returns the process ID, for tests that pause and resume the server.
    pub fn process_id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the server's log so far.
    pub fn log(&self) -> String {
        fs::read_to_string(self.folder.0.join("log")).unwrap_or_default()
    }

    fn spawn(
        version: Version,
        address: SocketAddr,
        folder: TempDir,
        arguments: &[String],
        dev: bool,
    ) -> io::Result<Server> {
        let child = spawn(version, &folder, arguments)?;
        let url = format!("http://{address}");
        let mut server = Server { version, address, url, tls_url: None, child, folder };
        let end = Instant::now() + READY_TIMEOUT;
        while Instant::now() < end {
            if let Some(status) = server.child.try_wait()? {
                // Most likely another process took the port before the server bound it. `AddrInUse` triggers a retry.
                return Err(io::Error::new(
                    io::ErrorKind::AddrInUse,
                    format!("the server exited with {status}: {}", last_lines(&server.log())),
                ));
            }
            let ready = match server.health() {
                Some(200) => !dev || server.has_secret_mount(),
                Some(501) => !dev,
                _ => false,
            };
            if ready {
                return Ok(server);
            }
            std::thread::sleep(Duration::from_millis(20));
        }
        Err(io::Error::new(
            io::ErrorKind::TimedOut,
            format!("the server did not become ready: {}", last_lines(&server.log())),
        ))
    }

    fn health(&self) -> Option<u16> {
        wire::exchange(self.address, "GET", "/v1/sys/health", &[], b"").ok().map(|reply| reply.status)
    }

    /// Returns `true` once `secret/` is mounted, which in dev mode happens shortly after the server reports healthy.
    fn has_secret_mount(&self) -> bool {
        let token = [("X-Vault-Token".to_owned(), "root".to_owned())];
        wire::exchange(self.address, "GET", "/v1/secret/config", &token, b"").is_ok_and(|reply| reply.status == 200)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn dev(address: SocketAddr) -> Vec<String> {
    let words = ["server", "-dev", "-dev-root-token-id=root", "-dev-no-store-token"];
    words.into_iter().map(str::to_owned).chain([format!("-dev-listen-address={address}")]).collect()
}

/// Runs `bao` in `folder`, with its output in the file `log`.
pub(crate) fn spawn(version: Version, folder: &TempDir, arguments: &[String]) -> io::Result<Child> {
    let log = fs::File::create(folder.0.join("log"))?;
    Command::new(version.binary()?)
        .args(arguments)
        // Isolate it from the caller's environment and home directory.
        .env_clear()
        .env("HOME", &folder.0)
        .env("PATH", "/usr/bin:/bin")
        .current_dir(&folder.0)
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
}

pub(crate) fn retry<T>(start: impl Fn() -> io::Result<T>) -> io::Result<T> {
    let mut last = io::Error::other("not tried");
    for _ in 0..START_ATTEMPTS {
        match start() {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => last = error,
            other => return other,
        }
    }
    Err(last)
}

/// Allocates a free port and a temporary directory.
pub(crate) fn allocate(version: Version) -> io::Result<(SocketAddr, TempDir)> {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    version.binary()?;
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    let name = format!("baokit-openbao-{}-{count}", std::process::id());
    let folder = TempDir(std::env::temp_dir().join(name));
    fs::create_dir_all(&folder.0)?;
    Ok((free_address()?, folder))
}

fn last_lines(log: &str) -> String {
    let lines: Vec<&str> = log.lines().rev().take(5).collect();
    lines.into_iter().rev().collect::<Vec<_>>().join(" | ")
}
