//! Runs `bao proxy` or HAProxy in front of servers.

use std::io;
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{fs, thread};

use serde_json::json;

use crate::server::{READY_TIMEOUT, TempDir, allocate, retry, spawn};
use crate::{Server, Settings, Version};

/// A running proxy. Dropping it kills the process and removes its files.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    child: Child,
    folder: TempDir,
}

impl Proxy {
    /// Starts a `bao proxy` that adds its token to requests without one, and waits for its AppRole login. `settings`
    /// override its configuration, for example with `"cache": {}`.
    pub fn start(server: &Server, role_id: &str, secret_id: &str, settings: &Settings) -> io::Result<Self> {
        Self::with_auto_auth("proxy", server, role_id, secret_id, settings)
    }

    /// Like [`Self::start`], for `bao agent`.
    pub fn agent(server: &Server, role_id: &str, secret_id: &str, settings: &Settings) -> io::Result<Self> {
        Self::with_auto_auth("agent", server, role_id, secret_id, settings)
    }

    fn with_auto_auth(
        command: &str,
        server: &Server,
        role_id: &str,
        secret_id: &str,
        settings: &Settings,
    ) -> io::Result<Self> {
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
            let child = spawn(server.version(), &folder, &[command.to_owned(), "-config=config.json".to_owned()])?;
            Self { address, child, folder }.wait_until_ready("token")
        })
    }

    /// Starts HAProxy at `address`. It balances each request over `servers`, unless `rules` include `mode tcp`.
    pub fn haproxy(address: SocketAddr, servers: &[&Server], rules: &str) -> io::Result<Self> {
        let (_, folder) = allocate(Version::V2_7_2)?;
        let mut config = format!(
            "global\n nbthread 1\n\
             defaults\n mode http\n timeout connect 5s\n timeout client 60s\n timeout server 60s\n\
             listen openbao\n bind {address}\n balance roundrobin\n {rules}\n"
        );
        config.extend(servers.iter().map(|it| format!(" server s{} {}\n", it.address().port(), it.address())));
        fs::write(folder.0.join("haproxy.cfg"), config)?;
        let log = fs::File::create(folder.0.join("log"))?;
        let mut command = Command::new("/usr/sbin/haproxy");
        command.args(["-db", "-f", "haproxy.cfg"]).current_dir(&folder.0).stdout(log.try_clone()?).stderr(log);
        Self { address, child: command.spawn()?, folder }.wait_until_ready("log")
    }

    /// Returns the process's output so far.
    pub fn log(&self) -> io::Result<String> {
        fs::read_to_string(self.folder.0.join("log"))
    }

    /// Returns the URL, as `http://127.0.0.1:port`.
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Waits until the proxy accepts connections, and `file` exists in its folder.
    fn wait_until_ready(mut self, file: &str) -> io::Result<Self> {
        let end = Instant::now() + READY_TIMEOUT;
        while Instant::now() < end && self.child.try_wait()?.is_none() {
            if self.folder.0.join(file).exists() && TcpStream::connect(self.address).is_ok() {
                return Ok(self);
            }
            thread::sleep(Duration::from_millis(20));
        }
        // Most likely another process took the port. `AddrInUse` triggers a retry.
        let log = self.log()?;
        Err(io::Error::new(io::ErrorKind::AddrInUse, format!("the proxy did not become ready: {log}")))
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
