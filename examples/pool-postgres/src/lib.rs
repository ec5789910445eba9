//! A [deadpool] connection pool whose PostgreSQL user comes from OpenBao. Copy this file into your project.
//!
//! ```no_run
//! # use std::time::Duration;
//! # use pool_postgres::{Connector, Pool, spawn_maintenance};
//! # async fn run(client: baokit::Client) -> Result<(), pool_postgres::Error> {
//! let credential = client.keep("openbao+database://database/app").await?;
//! let config = "host=localhost dbname=shop".parse()?;
//! let pool = Pool::builder(Connector::new(credential.clone(), config)).build()?;
//! spawn_maintenance(&pool);
//!
//! // deadpool's `create_timeout` works too.
//! let connection = tokio::time::timeout(Duration::from_secs(5), pool.get()).await?.map_err(|error| error.to_string())?;
//! connection.client.execute("DELETE FROM carts WHERE expired", &[]).await?;
//!
//! pool.close();
//! credential.close().await;
//! # Ok(())
//! # }
//! ```

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use baokit::{Code, Kept, KeptValue};
use deadpool::managed::{Manager, Metrics, RecycleError, RecycleResult};
use tokio::time::{sleep, timeout};
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, NoTls};

/// How long a new user may take to reach a replica.
const REPLICATION_LIMIT: Duration = Duration::from_secs(5);
/// The least time between two attempts of a new user while the previous one works.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// How long before its expiry a replaced user is no longer used.
const EXPIRY_MARGIN: Duration = Duration::from_secs(1);
/// The time between two logins of a user that may not be replicated yet, and between two searches for idle connections.
const PAUSE: Duration = Duration::from_millis(500);
const MAX_LOGINS: usize = 30;
/// Fails if the session's user was dropped or disabled.
const CHECK: &str = "SELECT 1 / count(*) FROM pg_roles WHERE rolname = session_user AND rolcanlogin";

/// An error of OpenBao or PostgreSQL.
pub type Error = Box<dyn std::error::Error + Send + Sync>;

/// The pool.
pub type Pool = deadpool::managed::Pool<Connector>;

/// Opens connections with a kept credential. A replaced user serves until the new one can log in.
pub struct Connector {
    credential: Kept,
    config: Config,
    logins: Mutex<Logins>,
}

/// A pooled connection.
pub struct Connection {
    /// Runs the queries.
    pub client: Client,
    generation: u64,
}

/// Follows the credential and evicts idle connections of retired users, until the pool is closed or dropped.
pub fn spawn_maintenance(pool: &Pool) {
    let pool = pool.weak();
    tokio::spawn(async move {
        while let Some(pool) = pool.upgrade().filter(|pool| !pool.is_closed()) {
            if let Ok(oldest) = pool.manager().update().map(|logins| logins.oldest_in_use()) {
                pool.retain(|connection, _| connection.generation >= oldest);
            }
            drop(pool);
            sleep(PAUSE).await;
        }
    });
}

impl Manager for Connector {
    type Type = Connection;
    type Error = Error;

    async fn create(&self) -> Result<Connection, Error> {
        let (mut failure, mut has_refreshed) = (Error::from("the database credential has expired"), false);
        for _ in 0..MAX_LOGINS {
            let chosen = self.update()?.choose();
            let mut step = Step::Refresh;
            if let Some(value) = chosen {
                match self.connect(&value).await {
                    Err(error) if is_rejection(&error) => failure = error,
                    result => return result,
                }
                step = self.update()?.reject(value.generation);
            }
            match step {
                Step::Retry => {}
                Step::Wait => sleep(PAUSE).await,
                Step::Refresh if !has_refreshed && self.credential.refresh().await.is_ok() => has_refreshed = true,
                // Report the database's error, because the cause may not be the credential.
                Step::Refresh => break,
            }
        }
        Err(failure)
    }

    async fn recycle(&self, connection: &mut Connection, _: &Metrics) -> RecycleResult<Error> {
        let probed = self.update()?.probe();
        if let Some(value) = probed {
            // After any failure, the previous user keeps serving.
            let _ = timeout(REPLICATION_LIMIT, self.connect(&value)).await;
        }
        if connection.generation < self.update()?.oldest_in_use() {
            return Err(RecycleError::message("its user was replaced"));
        }
        // Unlike `SELECT 1`, this lets `create` notice a revocation before a query does.
        Ok(connection.client.batch_execute(CHECK).await.map_err(Error::from)?)
    }
}

impl Connector {
    /// Takes the handle of a dynamic or static database role, and connection settings without user and password.
    #[must_use]
    pub fn new(credential: Kept, config: Config) -> Self {
        Self { credential, config, logins: Mutex::default() }
    }

    async fn connect(&self, value: &Arc<KeptValue>) -> Result<Connection, Error> {
        let mut config = self.config.clone();
        config.user(value.expose_field("username")?).password(value.expose_field("password")?);
        let (client, socket) = config.connect(NoTls).await?;
        tokio::spawn(socket);
        self.update()?.accept(value);
        Ok(Connection { client, generation: value.generation })
    }

    /// Reads the handle. While its value is expired, the last one stays in use, since it may still work.
    fn update(&self) -> Result<MutexGuard<'_, Logins>, Error> {
        let mut logins = self.logins.lock().unwrap_or_else(PoisonError::into_inner);
        match self.credential.current() {
            Ok(value) => logins.remember(value),
            Err(error) if error.code() == Code::CredentialExpired => {}
            Err(error) => return Err(error.into()),
        }
        Ok(logins)
    }
}

/// The latest credential, and the last one that the database accepted.
#[derive(Default)]
struct Logins {
    latest: Option<Arc<KeptValue>>,
    accepted: Option<Arc<KeptValue>>,
    /// Until then, a rejection of `latest` may only mean that the user hasn't been replicated.
    pending_until: Option<Instant>,
    /// When `latest` was last tried.
    tried_at: Option<Instant>,
}

/// What to do after a rejected login.
enum Step {
    Retry,
    Wait,
    Refresh,
}

impl Logins {
    fn remember(&mut self, value: Arc<KeptValue>) {
        if value.generation > generation(self.latest.as_ref()) {
            (self.pending_until, self.tried_at) = (Some(Instant::now() + REPLICATION_LIMIT), None);
        }
        // A renewal changes the expiry time.
        if value.generation == generation(self.accepted.as_ref()) {
            self.accepted = Some(value.clone());
        }
        self.latest = Some(value);
    }

    /// Returns the credential for the next login, or `None` if there has never been one.
    fn choose(&mut self) -> Option<Arc<KeptValue>> {
        self.probe().or_else(|| self.previous().or(self.latest.as_ref()).cloned())
    }

    /// Returns the new credential if the previous one is still in use, and another attempt is due.
    fn probe(&mut self) -> Option<Arc<KeptValue>> {
        if self.previous().is_none() || self.tried_at.is_some_and(|time| time.elapsed() < PROBE_INTERVAL) {
            return None;
        }
        self.tried_at = Some(Instant::now());
        self.latest.clone()
    }

    fn accept(&mut self, value: &Arc<KeptValue>) {
        if value.generation == generation(self.latest.as_ref()) {
            self.pending_until = None;
        }
        if value.generation > generation(self.accepted.as_ref()) {
            self.accepted = Some(value.clone());
        }
    }

    fn reject(&mut self, rejected: u64) -> Step {
        if rejected == generation(self.accepted.as_ref()) {
            // The user was revoked, and probably its successor too.
            (self.accepted, self.pending_until) = (None, None);
        }
        if rejected < generation(self.latest.as_ref()) {
            return Step::Retry;
        }
        self.tried_at = Some(Instant::now());
        match self.pending_until {
            _ if self.previous().is_some() => Step::Retry,
            Some(time) if Instant::now() < time => Step::Wait,
            _ => Step::Refresh,
        }
    }

    /// Returns the oldest generation whose connections may stay open.
    fn oldest_in_use(&self) -> u64 {
        generation(self.previous().or(self.latest.as_ref()))
    }

    /// Returns the replaced credential that serves until the latest can log in.
    fn previous(&self) -> Option<&Arc<KeptValue>> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.accepted.as_ref().filter(|value| {
            value.generation < generation(self.latest.as_ref())
                && value.expires_at.is_none_or(|time| now + EXPIRY_MARGIN < Duration::from_secs(time))
        })
    }
}

fn generation(value: Option<&Arc<KeptValue>>) -> u64 {
    value.map_or(0, |value| value.generation)
}

fn is_rejection(error: &Error) -> bool {
    let state = error.downcast_ref().and_then(tokio_postgres::Error::code);
    matches!(state, Some(&SqlState::INVALID_PASSWORD | &SqlState::INVALID_AUTHORIZATION_SPECIFICATION))
}
