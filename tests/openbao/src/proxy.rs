//! Runs `bao proxy` in front of a server.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::process::Child;
use std::time::{Duration, Instant};
use std::{fs, thread};

use serde_json::json;

use crate::server::{READY_TIMEOUT, TempDir, allocate, retry, spawn};
use crate::{Server, Settings};

/// A running `bao proxy` that logs in with an AppRole. Dropping it kills the process and removes its files.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    child: Child,
    folder: TempDir,
}

impl Proxy {
    /// Starts a proxy that adds its token to requests without one, and waits for its login. `settings` override its
    /// configuration, for example with `"cache": {}`.
    pub fn start(server: &Server, role_id: &str, secret_id: &str, settings: &Settings) -> io::Result<Self> {
        retry(|| {
            let (address, folder) = allocate(server.version())?;
            fs::write(folder.0.join("role-id"), role_id)?;
            fs::write(folder.0.join("secret-id"), secret_id)?;
            let files = json!({"role_id_file_path": "role-id", "secret_id_file_path": "secret-id"});
            let mut config = json!({
                "vault": {"address": server.url()},
                "auto_auth": {
                    "method": [{"type": "approle", "config": files}],
                    "sinks": [{"sink": {"type": "file", "config": {"path": "token"}}}],
                },
                "api_proxy": {"use_auto_auth_token": true},
                "listener": [{"tcp": {"address": address.to_string(), "tls_disable": true}}],
            });
            config.as_object_mut().into_iter().for_each(|config| config.extend(settings.clone()));
            fs::write(folder.0.join("config.json"), config.to_string())?;
            let child = spawn(server.version(), &folder, &["proxy".to_owned(), "-config=config.json".to_owned()])?;
            Self { address, child, folder }.wait_until_ready()
        })
    }

    /// Returns the URL, as `http://127.0.0.1:port`.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    fn wait_until_ready(mut self) -> io::Result<Self> {
        let end = Instant::now() + READY_TIMEOUT;
        while Instant::now() < end && self.child.try_wait()?.is_none() {
            if self.folder.0.join("token").exists() && TcpStream::connect(self.address).is_ok() {
                return Ok(self);
            }
            thread::sleep(Duration::from_millis(20));
        }
        // Most likely another process took the port. `AddrInUse` triggers a retry.
        let log = fs::read_to_string(self.folder.0.join("log"))?;
        Err(io::Error::new(io::ErrorKind::AddrInUse, format!("the proxy did not become ready: {log}")))
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
