//! Real identity providers, configured with the clients and scopes in `tests/service/identity`.

use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use crate::support::{curl, root};

/// How long Keycloak may take to start while other tests are running.
const START_TIMEOUT: Duration = Duration::from_secs(300);

/// An identity provider process, killed on drop.
pub struct IdentityProvider {
    child: Child,
    pub issuer: String,
    token_url: String,
}

impl IdentityProvider {
    /// Starts Keycloak from the directory in `$KEYCLOAK`.
    pub fn keycloak() -> Self {
        let port = free_port();
        let mut command = Command::new("bash");
        command.arg(format!("{}/bin/kc.sh", variable("KEYCLOAK"))).arg("start-dev").arg(format!("--http-port={port}"));
        command.args(["--http-host=127.0.0.1", "--db=dev-mem", "--cache=local"]);
        command.envs([("KC_BOOTSTRAP_ADMIN_USERNAME", "admin"), ("KC_BOOTSTRAP_ADMIN_PASSWORD", "admin")]);
        // The optimizing JIT compiler costs more time than it saves here.
        command.env("JAVA_OPTS_APPEND", "-XX:TieredStopAtLevel=1");
        let address = format!("http://127.0.0.1:{port}");
        let endpoint = |realm: &str| format!("{address}/realms/{realm}/protocol/openid-connect/token");
        let keycloak = Self::start(command, port, format!("{address}/realms/acme"), endpoint("acme"));
        let login = "grant_type=password&client_id=admin-cli&username=admin&password=admin";
        let admin = format!("Authorization: Bearer {}", token(&["--data", login, &endpoint("master")]));
        let realm = format!("@{}", root().join("tests/service/identity/keycloak.json").display());
        let json = "Content-Type: application/json";
        let created = slow_curl(&["-H", &admin, "-H", json, "--data", &realm, &format!("{address}/admin/realms")]);
        assert_eq!(created.0, 201, "{}", created.1);
        // Warm up the endpoints: the first request to each is slow, and the service times out after 5 s.
        for path in [".well-known/openid-configuration", "protocol/openid-connect/certs"] {
            assert_eq!(slow_curl(&[&format!("{}/{path}", keycloak.issuer)]).0, 200);
        }
        keycloak
    }

    /// Starts the npm package `oidc-provider` from the `node_modules` directory in `$OIDC_PROVIDER`.
    pub fn oidc_provider() -> Self {
        let (port, mut command) = (free_port(), Command::new("node"));
        command
            .arg(root().join("tests/service/identity/oidc-provider.mjs"))
            .arg(variable("OIDC_PROVIDER"))
            .arg(port.to_string());
        let address = format!("http://127.0.0.1:{port}");
        Self::start(command, port, address.clone(), format!("{address}/token"))
    }

    /// Starts the Ory Hydra binary in `$HYDRA` with the documented settings.
    pub fn hydra() -> Self {
        let (port, admin) = (free_port(), free_port());
        let address = format!("http://127.0.0.1:{port}");
        let mut command = Command::new(variable("HYDRA"));
        // `--dev` allows an issuer without TLS, and `--sqa-opt-out` disables telemetry.
        command.args(["serve", "all", "--dev", "--sqa-opt-out"]);
        command.envs([("DSN", "memory"), ("STRATEGIES_ACCESS_TOKEN", "jwt"), ("URLS_SELF_ISSUER", &address)]);
        command.env("SECRETS_SYSTEM", "the-system-secret-of-a-test");
        command.envs([("SERVE_PUBLIC_HOST", "127.0.0.1"), ("SERVE_ADMIN_HOST", "127.0.0.1")]);
        command.envs([("SERVE_PUBLIC_PORT", port.to_string()), ("SERVE_ADMIN_PORT", admin.to_string())]);
        let hydra = Self::start(command, port, address.clone(), format!("{address}/oauth2/token"));
        let client = json!({
            "client_id": "billing",
            "client_secret": "billing-secret",
            "grant_types": ["client_credentials"],
            "scope": "secrets.read secrets.rotate secrets.read_metadata",
            "audience": ["crud.secrets"],
        });
        // The admin port may open later than the public one.
        let retry = ["--retry", "9", "--retry-delay", "1", "--retry-connrefused", "--data"];
        let created = slow_curl(
            &[&retry[..], &[&client.to_string(), &format!("http://127.0.0.1:{admin}/admin/clients")]].concat(),
        );
        assert_eq!(created.0, 201, "{}", created.1);
        hydra
    }

    fn start(mut command: Command, port: u16, issuer: String, token_url: String) -> Self {
        // Use a process group, since Keycloak spawns a child process.
        let command = command.stdin(Stdio::null()).stdout(Stdio::null()).process_group(0);
        let started = Self { child: command.spawn().unwrap(), issuer, token_url };
        let end = Instant::now() + START_TIMEOUT;
        while TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(Instant::now() < end, "{} has not started within {START_TIMEOUT:?}", started.issuer);
            std::thread::sleep(Duration::from_millis(50));
        }
        started
    }

    /// Returns the URL of the token endpoint.
    pub fn token_url(&self) -> &str {
        &self.token_url
    }

    /// Requests a token with `scopes` for the `billing` client. `arguments` are passed to curl.
    pub fn token(&self, scopes: &str, arguments: &[&str]) -> String {
        let form = format!("grant_type=client_credentials&scope={scopes}");
        let client = ["--user", "billing:billing-secret", "--data", &form];
        token(&[&client, arguments, &[self.token_url()]].concat())
    }
}

fn token(arguments: &[&str]) -> String {
    let (status, response) = slow_curl(arguments);
    assert_eq!(status, 200, "{response}");
    response["access_token"].as_str().unwrap().to_owned()
}

/// Runs curl with a longer timeout, since Keycloak is slow while its JVM warms up.
fn slow_curl(arguments: &[&str]) -> (u16, Value) {
    curl(&[&["--max-time", "120"], arguments].concat())
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| panic!("set {name} to the identity provider's path"))
}

fn free_port() -> u16 {
    baokit_openbao::free_address().unwrap().port()
}

impl Drop for IdentityProvider {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _ = self.child.wait();
    }
}
