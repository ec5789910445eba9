//! A [`PgPool`] that logs in with a kept credential.
//!
//! sqlx has no hook for logins. So this module finds a user that works with a connection of its own, and then sets it
//! as the pool's connect options.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use baokit::pool::{CHECK_QUERY, ConnectError, Login, MAINTENANCE_INTERVAL, PROBE_TIMEOUT, is_rejected_login};
use baokit::{Code, Kept};
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{Connection, Error, Executor, PgConnection, PgPool, Result, Row};
use tokio::time::{sleep, timeout};

use crate::sessions::{Sessions, conflict};

/// How often the login is tested while the pool has no idle connection, and the pause after a failure.
const TEST_INTERVAL: Duration = Duration::from_secs(5);

/// Creates a pool like [`PgPoolOptions::connect_with`], whose user and password come from `kept`.
///
/// ```no_run
/// # async fn run(client: baokit::Client) -> Result<(), Box<dyn std::error::Error>> {
/// use sqlx::postgres::PgPoolOptions;
///
/// let kept = client.keep("openbao+database://database/app").await?;
/// let pool = baokit_postgres::sqlx::connect(&kept, PgPoolOptions::new(), "postgres://localhost/shop".parse()?).await?;
/// sqlx::query("DELETE FROM carts WHERE expired").execute(&pool).await?;
///
/// pool.close().await;
/// kept.close().await;
/// # Ok(())
/// # }
/// ```
///
/// - A background task holds the pool and the handle until either is closed, so dropping them isn't enough. Closing the
///   handle also closes the pool.
/// - The check of a connection's user takes the place of `before_acquire` and `test_before_acquire`. Use
///   `after_connect` and `after_release` for your own hooks, and don't call `set_connect_options`.
/// - The user and password of `options` are replaced, including those from `PGUSER`, `PGPASSWORD` and `.pgpass`.
/// - The pool keeps one idle connection, on which it notices a revocation. While it has none, the login is tested every
///   5 s. Until then, an `acquire` that must log in fails with PostgreSQL's rejection.
///
/// # Errors
/// Those of `connect_with`. [`Error::Configuration`] with baokit's error if `options` names a user, or if there is no
/// credential.
pub async fn connect(kept: &Kept, pool_options: PgPoolOptions, options: PgConnectOptions) -> Result<PgPool> {
    if options.get_username() != PgConnectOptions::new_without_pgpass().get_username() {
        return Err(Error::config(conflict()));
    }
    let connector = Arc::new(Connector { sessions: Sessions::new(kept), options, generation: Mutex::new(0) });
    let login = timeout(pool_options.get_acquire_timeout(), connector.find_login());
    let login = login.await.map_err(|_| Error::PoolTimedOut)??;
    let pool = Arc::new_cyclic(|pool: &Weak<PgPool>| {
        let (pool, checker) = (pool.clone(), connector.clone());
        let pool_options = pool_options.test_before_acquire(false).before_acquire(move |connection, _| {
            let (pool, connector) = (pool.upgrade(), checker.clone());
            Box::pin(async move { connector.before_acquire(pool.ok_or(Error::PoolClosed)?.as_ref(), connection).await })
        });
        pool_options.connect_lazy_with(connector.options_of(&login))
    });
    connector.apply(&pool, &login);
    drop(pool.acquire().await?);
    let result = PgPool::clone(&pool);
    tokio::spawn(async move {
        if pool.close_event().do_until(maintain(&pool, &connector)).await.is_ok() {
            pool.close().await;
        }
    });
    Ok(result)
}

struct Connector {
    sessions: Sessions,
    options: PgConnectOptions,
    /// The generation in the pool's connect options.
    generation: Mutex<u64>,
}

impl Connector {
    async fn before_acquire(&self, pool: &PgPool, connection: &mut PgConnection) -> Result<bool> {
        let user = session_user(connection).await;
        if user.as_deref().is_ok_and(|user| self.sessions.serves(user)) {
            return Ok(true);
        }
        // sqlx logs in next, and doesn't retry a rejection.
        if user.is_err() || self.is_retired() {
            self.apply(pool, &self.find_login().await?);
        }
        Ok(false)
    }

    async fn find_login(&self) -> Result<Login> {
        // Erase the type, which is deep enough to exceed the compiler's recursion limit in the application.
        let connect: Pin<Box<dyn Future<Output = _> + Send>> =
            Box::pin(self.sessions.credential.connect(|login| test_login(self.options_of(login)), is_rejection));
        match connect.await {
            Ok(((), login)) => Ok(login),
            Err(ConnectError::Driver(error)) => Err(error),
            Err(ConnectError::Rejected { error, cause }) => {
                tracing::warn!(target: "baokit", "the database rejected the pool's login: {cause}");
                Err(error)
            }
            Err(ConnectError::Credential(error)) => Err(Error::config(error)),
        }
    }

    fn options_of(&self, login: &Login) -> PgConnectOptions {
        self.options.clone().username(login.username()).password(login.expose_password())
    }

    /// Makes the pool log in as a user that the database has accepted, unless it has a later one.
    fn apply(&self, pool: &PgPool, login: &Login) {
        let mut generation = self.generation.lock().unwrap_or_else(PoisonError::into_inner);
        if self.sessions.record(login) {
            pool.set_connect_options(self.options_of(login));
            *generation = login.generation();
        }
    }

    /// Returns `true` if the pool's connect options have a retired user.
    fn is_retired(&self) -> bool {
        let generation = *self.generation.lock().unwrap_or_else(PoisonError::into_inner);
        self.sessions.credential.oldest_generation().is_ok_and(|oldest| generation < oldest)
    }

    /// Moves the pool to a new user, or finds another if the database rejects the current one.
    async fn follow_credential(&self, pool: &PgPool, next_test: &mut Instant) -> Result<()> {
        if let Ok(Some(login)) = self.sessions.credential.probe()
            && let Ok(Ok(())) = timeout(PROBE_TIMEOUT, test_login(self.options_of(&login))).await
        {
            self.apply(pool, &login);
            self.sessions.credential.accept(&login);
        }
        // Without an idle connection, an `acquire` may be logging in, and failing unnoticed.
        let is_exhausted = pool.num_idle() == 0;
        if self.is_retired() || (is_exhausted && (Instant::now() >= *next_test || is_spare_rejected(pool).await)) {
            *next_test = Instant::now() + TEST_INTERVAL;
            let login = timeout(pool.options().get_acquire_timeout(), self.find_login());
            self.apply(pool, &login.await.map_err(|_| Error::PoolTimedOut)??);
        }
        Ok(())
    }

    async fn evict_retired(&self, pool: &PgPool) {
        for _ in 0..pool.num_idle() {
            let Some(mut connection) = pool.try_acquire() else { return };
            let user = timeout(PROBE_TIMEOUT, session_user(&mut connection)).await;
            if !matches!(user, Ok(Ok(user)) if self.sessions.serves(&user)) {
                connection.close_on_drop();
            }
        }
    }
}

/// Follows the credential and evicts idle connections of retired users, until the handle is closed.
async fn maintain(pool: &PgPool, connector: &Connector) {
    let (mut evicted_before, mut next_test) = (0, Instant::now() + TEST_INTERVAL);
    loop {
        sleep(MAINTENANCE_INTERVAL).await;
        let result = connector.follow_credential(pool, &mut next_test).await;
        match connector.sessions.credential.oldest_generation() {
            Ok(oldest) if oldest > evicted_before && !connector.is_retired() => {
                evicted_before = oldest;
                connector.evict_retired(pool).await;
            }
            Err(error) if error.code() == Code::ClientClosed => return,
            _ => {}
        }
        if let Err(error) = result {
            tracing::debug!(target: "baokit", "the pool can't log in: {error}");
            sleep(TEST_INTERVAL).await;
        }
    }
}

/// Opens a spare connection if the pool has room. Returns `true` if the database rejects its login.
async fn is_spare_rejected(pool: &PgPool) -> bool {
    pool.size() < pool.options().get_max_connections()
        && matches!(timeout(PROBE_TIMEOUT, pool.acquire()).await, Ok(Err(error)) if is_rejection(&error))
}

async fn session_user(connection: &mut PgConnection) -> Result<String> {
    connection.fetch_one(CHECK_QUERY).await?.try_get(0)
}

async fn test_login(options: PgConnectOptions) -> Result<()> {
    // The login has succeeded, whether or not the connection closes cleanly.
    drop(PgConnection::connect_with(&options).await?.close().await);
    Ok(())
}

fn is_rejection(error: &Error) -> bool {
    error.as_database_error().is_some_and(|error| is_rejected_login(error.code().as_deref(), error.message()))
}
