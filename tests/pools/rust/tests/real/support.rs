//! A real OpenBao whose database engine manages the users of a real PostgreSQL.

use std::sync::Mutex;
use std::time::Duration;

use baokit::{Client, Credential, Kept, KeptValue, SecretValue};
use baokit_openbao::{Proxy, Server, Version};
use deadpool_postgres::Pool;
use rotate_postgres::Postgres;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tokio_postgres::{Config, NoTls};

pub const URI: &str = "openbao+database://database/app";

pub const CREATION: &str =
    r#"CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}' IN ROLE app"#;
pub const REVOCATION: &str = r#"DROP ROLE IF EXISTS "{{name}}""#;

pub const MAY_LEASE: &str = r#"path "database/creds/app" { capabilities = ["read"] }"#;
pub const MAY_REVOKE: &str = r#"path "sys/leases/revoke/database/creds/app/*" { capabilities = ["update"] }"#;

pub struct Servers {
    /// The superuser's connection.
    pub sql: tokio_postgres::Client,
    admin: Client,
    openbao: Server,
    postgres: Postgres,
}

impl Servers {
    pub async fn start() -> Self {
        // Only the first test of the process succeeds in this.
        let _ = log::set_logger(&WARNINGS);
        log::set_max_level(log::LevelFilter::Warn);
        let (postgres, openbao) = (Postgres::start().await.unwrap(), Server::start(Version::V2_7_2).unwrap());
        let admin = Client::builder().url(openbao.url()).token(openbao.root_token()).build().unwrap();
        let sql = connect(postgres.admin()).await.unwrap();
        sql.batch_execute("CREATE ROLE app; GRANT CREATE ON SCHEMA public TO app").await.unwrap();
        let servers = Self { sql, admin, openbao, postgres };
        servers.post("sys/auth/approle", json!({"type": "approle"})).await;
        servers.mount_database("").await;
        servers
    }

    /// Mounts the engine with the role `app`. `namespace` is empty, or ends in a slash.
    pub async fn mount_database(&self, namespace: &str) {
        let (port, admin) = (self.postgres.port(), self.postgres.admin());
        let config = json!({
            "plugin_name": "postgresql-database-plugin",
            "allowed_roles": "*",
            "connection_url": format!("postgresql://{{{{username}}}}:{{{{password}}}}@127.0.0.1:{port}/postgres"),
            "username": admin.get_user(),
            "password": std::str::from_utf8(admin.get_password().unwrap()).unwrap(),
        });
        let role = json!({
            "db_name": "db", "creation_statements": CREATION, "revocation_statements": REVOCATION, "default_ttl": "1h",
        });
        self.post(&format!("{namespace}sys/mounts/database"), json!({"type": "database"})).await;
        self.post(&format!("{namespace}database/config/db"), config).await;
        self.post(&format!("{namespace}database/roles/app"), role).await;
    }

    pub async fn try_post(&self, path: &str, body: Value) -> baokit::Result<()> {
        self.admin.request("POST", path, Some(SecretValue::from(body))).await.map(drop)
    }

    pub async fn post(&self, path: &str, body: Value) {
        self.try_post(path, body).await.unwrap();
    }

    pub async fn change_role(&self, fields: Value) {
        self.post("database/roles/app", fields).await;
    }

    /// Returns the role ID and secret ID of an AppRole that has these rules beside the `default` policy.
    pub async fn app_role(&self, rules: &[&str], mut role: Value) -> (String, String) {
        self.admin.sys().put_policy("app", &rules.join("\n")).await.unwrap();
        role["token_policies"] = json!("app");
        self.post("auth/approle/role/app", role).await;
        let roles = self.admin.sys().app_role("approle").unwrap();
        let (id, secret) = (roles.role_id("app").await.unwrap(), roles.secret_id("app").await.unwrap().secret_id);
        (id.expose_str().unwrap().to_owned(), secret.expose_str().unwrap().to_owned())
    }

    /// Returns a client for such an AppRole.
    pub async fn client(&self, rules: &[&str], role: Value) -> Client {
        let (id, secret) = self.app_role(rules, role).await;
        let builder = Client::builder().url(self.openbao.url()).credential(Credential::app_role(id, secret).unwrap());
        builder.allowed_mounts(["openbao+database:database", "openbao+database:team/database"]).build().unwrap()
    }

    /// Starts `bao proxy` with an AppRole that may create and revoke users.
    pub async fn proxy(&self, role: Value, settings: Value) -> Proxy {
        let (id, secret) = self.app_role(&[MAY_LEASE, MAY_REVOKE], role).await;
        Proxy::start(&self.openbao, &id, &secret, settings.as_object().unwrap()).unwrap()
    }

    /// Revokes leases once they are old enough for `refresh` to replace them.
    pub async fn revoke_after_a_second(&self, path: &str) {
        sleep(Duration::from_millis(1100)).await;
        self.post(path, json!({})).await;
    }

    pub fn pool(&self, kept: &Kept) -> Pool {
        let config = deadpool_postgres::Config { url: Some(self.url()), ..deadpool_postgres::Config::new() };
        baokit_postgres::deadpool::create_pool(kept, &config, NoTls).unwrap()
    }

    pub async fn log_in(&self, value: &KeptValue) -> Result<tokio_postgres::Client, tokio_postgres::Error> {
        let (user, password) = (value.expose_field("username").unwrap(), value.expose_field("password").unwrap());
        connect(self.url().parse::<Config>().unwrap().user(user).password(password)).await
    }

    pub fn port(&self) -> u16 {
        self.postgres.port()
    }

    pub fn url(&self) -> String {
        format!("postgres://127.0.0.1:{}/postgres", self.port())
    }

    pub async fn count(&self, rows: &str) -> i64 {
        self.sql.query_one(&format!("SELECT count(*) FROM {rows}"), &[]).await.unwrap().get(0)
    }

    /// Returns the number of dynamic users.
    pub async fn users(&self) -> i64 {
        self.count("pg_roles WHERE rolname LIKE 'v-%'").await
    }
}

async fn connect(config: &Config) -> Result<tokio_postgres::Client, tokio_postgres::Error> {
    let (client, socket) = config.connect(NoTls).await?;
    tokio::spawn(socket);
    Ok(client)
}

/// Waits up to a minute for a condition.
pub async fn until(condition: impl AsyncFn() -> bool) {
    let poll = async {
        while !condition().await {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(Duration::from_secs(60), poll).await.unwrap();
}

/// The warnings of all tests.
static WARNINGS: Warnings = Warnings(Mutex::new(Vec::new()));

pub fn has_warning(code: &str, text: &str) -> bool {
    WARNINGS.0.lock().unwrap().iter().any(|line| line.starts_with(code) && line.contains(text))
}

struct Warnings(Mutex<Vec<String>>);

impl log::Log for Warnings {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        self.0.lock().unwrap().push(record.args().to_string());
    }

    fn flush(&self) {}
}
