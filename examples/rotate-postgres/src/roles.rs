//! The two-role scheme: how the next secret is built, applied, tested and undone.

use baokit::{Apply, ApplyError, Secret, SecretValue};
use postgres_protocol::password::scram_sha_256;
use serde_json::{Value, json};
use tokio_postgres::{Client, Config, NoTls};

/// The role that owns the application's tables. It can't log in.
const OWNER: &str = "app_owner";
/// The two login roles, which alternate.
const ROLES: [&str; 2] = ["app_a", "app_b"];

/// Builds the next secret: the inactive role with a new password. Pass this to [`baokit::Rotation::make`].
#[must_use]
pub fn next_secret(old: Option<&Secret>, password: &SecretValue) -> Value {
    let [a, b] = ROLES;
    let in_use = old.and_then(|old| old.expose().get("user")).and_then(Value::as_str);
    json!({"user": if in_use == Some(a) { b } else { a }, "password": password.expose()})
}

/// Applies rotations to the two roles in a database.
#[derive(Clone, Debug)]
pub struct TwoRoles {
    admin: Config,
}

impl TwoRoles {
    /// Uses `admin` to alter the two roles. It must log in as a superuser or a role with `CREATEROLE`.
    #[must_use]
    pub fn new(admin: Config) -> Self {
        Self { admin }
    }

    /// Creates the roles and a table for them to use. They can't log in before the first rotation.
    ///
    /// # Errors
    /// Returns any PostgreSQL error.
    pub async fn set_up(&self) -> crate::Result<()> {
        let [a, b] = ROLES;
        let statements = format!(
            "CREATE ROLE {OWNER} NOLOGIN;
             CREATE ROLE {a} LOGIN IN ROLE {OWNER};
             CREATE ROLE {b} LOGIN IN ROLE {OWNER};
             CREATE TABLE visits (visitor text NOT NULL, at timestamptz NOT NULL DEFAULT now());
             ALTER TABLE visits OWNER TO {OWNER};"
        );
        Ok(connect(&self.admin).await?.batch_execute(&statements).await?)
    }

    /// Sets a role's SCRAM verifier. `None` removes the password, which disables login.
    async fn set_password(&self, role: &str, verifier: Option<&str>) -> Result<(), ApplyError> {
        // No escaping is needed: the verifier has only letters, digits and `$:+/=`, and the role is one of `ROLES`.
        let password = verifier.map_or_else(|| "NULL".to_owned(), |verifier| format!("'{verifier}'"));
        let admin = connect(&self.admin).await.map_err(|error| failed("the administrator can't log in", &error))?;
        let statement = format!("ALTER ROLE {role} PASSWORD {password}");
        admin.batch_execute(&statement).await.map_err(|error| failed("the password can't be set", &error))
    }

    /// Returns the connection settings for the user and password in `secret`.
    ///
    /// # Errors
    /// Fails unless the secret has a password and names one of the two roles.
    pub fn login(&self, secret: &Value) -> Result<Config, ApplyError> {
        let (role, password) = parts(secret)?;
        let mut config = self.admin.clone();
        config.user(role).password(password);
        Ok(config)
    }
}

impl Apply for TwoRoles {
    /// Sets the new password. This is idempotent, so an interrupted rotation can repeat it.
    async fn apply(&self, _old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        let (role, password) = parts(new.expose())?;
        // Hash the password locally to keep it out of the statement and the server's statement log.
        self.set_password(role, Some(&scram_sha_256(password.as_bytes()))).await
    }

    /// Logs in and checks that the role has the permissions that the application needs.
    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        let config = self.login(new.expose())?;
        let client = connect(&config).await.map_err(|error| failed("the new role can't log in", &error))?;
        let select = "SELECT count(*) FROM visits WHERE false";
        client.batch_execute(select).await.map_err(|error| failed("the new role may not read", &error))
    }

    /// Removes the new password. The role's previous password is already gone, and the secret doesn't name this role.
    async fn undo(&self, _old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        match parts(new.expose()) {
            Ok((role, _)) => self.set_password(role, None).await,
            // Nothing was applied.
            Err(_) => Ok(()),
        }
    }
}

/// Extracts the user and password. The user must be one of `ROLES`, because the secret is untrusted input and the name
/// is interpolated into SQL.
fn parts(secret: &Value) -> Result<(&'static str, &str), ApplyError> {
    let field = |name| secret.get(name).and_then(Value::as_str);
    let role = ROLES.into_iter().find(|role| field("user") == Some(role));
    match (role, field("password")) {
        (Some(role), Some(password)) => Ok((role, password)),
        _ => Err(ApplyError::new("the secret needs a password and one of the two roles as its user")),
    }
}

/// Wraps a PostgreSQL error. Its messages mention roles and tables, but never passwords.
fn failed(what: &str, error: &tokio_postgres::Error) -> ApplyError {
    match error.as_db_error() {
        Some(db_error) => ApplyError::new(format!("{what}: {}", db_error.message())),
        None => ApplyError::new(format!("{what}: {error}")),
    }
}

/// Opens a connection, which closes when the client is dropped.
pub(crate) async fn connect(config: &Config) -> Result<Client, tokio_postgres::Error> {
    let (client, connection) = config.connect(NoTls).await?;
    // Connection errors also surface on the client's next statement.
    tokio::spawn(async move { drop(connection.await) });
    Ok(client)
}
