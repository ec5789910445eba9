//! A [`PgPool`] that logs in with a kept credential.
//!
//! sqlx has no hook for logins. So this module finds a user that works with a connection of its own, and then sets it
//! as the pool's connect options.

use std::future::ready;
use std::io::ErrorKind;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use baokit::pool::{
    CHECK_QUERY, ConnectError, Login, MAINTENANCE_INTERVAL, OWNERSHIP_QUERY, PROBE_TIMEOUT, is_rejected_login,
};
use baokit::{Code, Kept};
use sqlx::pool::PoolConnectionMetadata;
use sqlx::postgres::{PgConnectOptions, PgPoolOptions};
use sqlx::{Connection, Error, Executor, PgConnection, PgPool, Result, Row};
use tokio::time::{sleep, timeout};

use crate::sessions::{Sessions, conflict};

/// How often the login is tested while the pool has no idle connection, and the pause after a failure.
const TEST_INTERVAL: Duration = Duration::from_secs(5);

/// The pause between two attempts to reach a database that is starting.
const START_PAUSE: Duration = Duration::from_millis(100);

/// The result of a `before_acquire` hook.
type HookFuture<'c> = Pin<Box<dyn Future<Output = Result<bool>> + Send + 'c>>;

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
/// - **A `before_acquire` hook in `pool_options` is lost**, because sqlx doesn't reveal it: pass it to [`connect_with`].
///   The check of a connection's user also replaces `test_before_acquire`. Don't call `set_connect_options`.
/// - The user and password of `options` are replaced, including those from `PGUSER`, `PGPASSWORD` and `.pgpass`.
/// - When the last idle connection is taken, the pool opens a spare one, which shows whether the login still works. If
///   the pool is full, the login is tested every 5 s. Until then, an `acquire` can fail with PostgreSQL's rejection.
/// - If the process is frozen until its user expires, and no connection is idle, PostgreSQL rejects the next
///   `acquire`. Retry after a pause. A connection that was just dropped isn't idle until sqlx has pinged it.
///
/// # Errors
/// Those of `connect_with`. [`Error::Configuration`] with baokit's error if `options` names a user, or if there is no
/// credential.
pub async fn connect(kept: &Kept, pool_options: PgPoolOptions, options: PgConnectOptions) -> Result<PgPool> {
    connect_with(kept, pool_options, options, |_, _| Box::pin(ready(Ok(true)))).await
}

/// Like [`connect`], with a hook as for [`PgPoolOptions::before_acquire`]. It runs once the connection's user has passed
/// its check.
///
/// ```no_run
/// # async fn run(kept: baokit::Kept, options: sqlx::postgres::PgConnectOptions) -> sqlx::Result<()> {
/// use sqlx::{Executor, postgres::PgPoolOptions};
///
/// let pool = baokit_postgres::sqlx::connect_with(&kept, PgPoolOptions::new(), options, |connection, _| {
///     Box::pin(async move { connection.execute("RESET app.tenant").await.map(|_| true) })
/// })
/// .await?;
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// Those of [`connect`].
pub async fn connect_with<F>(
    kept: &Kept,
    pool_options: PgPoolOptions,
    options: PgConnectOptions,
    before_acquire: F,
) -> Result<PgPool>
where
    F: for<'c> Fn(&'c mut PgConnection, PoolConnectionMetadata) -> HookFuture<'c> + Send + Sync + 'static,
{
    if options.get_username() != PgConnectOptions::new_without_pgpass().get_username() {
        return Err(Error::config(conflict()));
    }
    let connector = Arc::new(Connector {
        sessions: Sessions::new(kept),
        options,
        generation: Mutex::new(0),
        needs_spare: AtomicBool::new(false),
    });
    let login = timeout(pool_options.get_acquire_timeout(), connector.find_first_login());
    let login = login.await.map_err(|_| Error::PoolTimedOut)??;
    let pool = Arc::new_cyclic(|pool: &Weak<PgPool>| {
        let (pool, checker, hook) = (pool.clone(), connector.clone(), Arc::new(before_acquire));
        let pool_options = pool_options.test_before_acquire(false).before_acquire(move |connection, metadata| {
            let (pool, connector, hook) = (pool.upgrade(), checker.clone(), hook.clone());
            Box::pin(async move {
                let pool = pool.ok_or(Error::PoolClosed)?;
                Ok(connector.before_acquire(&pool, connection).await? && hook(connection, metadata).await?)
            })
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
    /// Whether an `acquire` has taken the last idle connection since the last maintenance, so that others had to log in.
    needs_spare: AtomicBool,
}

impl Connector {
    async fn before_acquire(&self, pool: &PgPool, connection: &mut PgConnection) -> Result<bool> {
        if pool.num_idle() == 0 && has_room(pool) {
            self.needs_spare.store(true, Ordering::Relaxed);
        }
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

    /// Like `find_login`, but waits for a database that is starting, as sqlx does. The caller limits the time.
    async fn find_first_login(&self) -> Result<Login> {
        loop {
            match self.find_login().await {
                Err(error) if is_starting(&error) => sleep(START_PAUSE).await,
                result => return result,
            }
        }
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
        if let Ok(Some(login)) = self.sessions.credential.probe() {
            if let Ok(Ok(())) = timeout(PROBE_TIMEOUT, test_login(self.options_of(&login))).await {
                self.apply(pool, &login);
                self.sessions.credential.accept(&login);
            } else {
                self.sessions.credential.probe_failed();
            }
        }
        // Without an idle connection, an `acquire` may be logging in, and failing unnoticed.
        let is_exhausted = pool.num_idle() == 0;
        let is_test_due = is_exhausted && Instant::now() >= *next_test;
        let needs_spare = self.needs_spare.swap(false, Ordering::Relaxed) || is_exhausted;
        if self.is_retired() || is_test_due || (needs_spare && is_spare_rejected(pool).await) {
            *next_test = Instant::now() + TEST_INTERVAL;
            let login = timeout(pool.options().get_acquire_timeout(), self.find_login());
            self.apply(pool, &login.await.map_err(|_| Error::PoolTimedOut)??);
        }
        Ok(())
    }

    async fn check_ownership(self: Arc<Self>, login: Login) -> Result<()> {
        let mut connection = PgConnection::connect_with(&self.options_of(&login)).await?;
        let row = connection.fetch_one(OWNERSHIP_QUERY).await?;
        self.sessions.record_ownership(&login, row.try_get(0)?, row.try_get(1)?);
        connection.close().await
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
async fn maintain(pool: &PgPool, connector: &Arc<Connector>) {
    let (mut evicted_before, mut next_test) = (0, Instant::now() + TEST_INTERVAL);
    loop {
        sleep(MAINTENANCE_INTERVAL).await;
        if let Some(login) = connector.sessions.credential.ownership_check() {
            tokio::spawn(timeout(PROBE_TIMEOUT, connector.clone().check_ownership(login)));
        }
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
    if !has_room(pool) {
        return false;
    }
    // `acquire` logs in only if no connection is idle.
    let idle: Vec<_> = (0..pool.num_idle()).map_while(|_| pool.try_acquire()).collect();
    let mut spare = pin!(timeout(PROBE_TIMEOUT, pool.acquire()));
    // Its first poll starts the login. Don't keep the others from the application while that may hang.
    let early = timeout(Duration::ZERO, &mut spare).await;
    drop(idle);
    let result = match early {
        Ok(result) => result,
        Err(_) => spare.await,
    };
    matches!(result, Ok(Err(error)) if is_rejection(&error))
}

fn has_room(pool: &PgPool) -> bool {
    pool.size() < pool.options().get_max_connections()
}

async fn session_user(connection: &mut PgConnection) -> Result<String> {
    connection.fetch_one(CHECK_QUERY).await?.try_get(0)
}

async fn test_login(options: PgConnectOptions) -> Result<()> {
    // The login has succeeded, whether or not the connection closes cleanly.
    drop(PgConnection::connect_with(&options).await?.close().await);
    Ok(())
}

fn is_starting(error: &Error) -> bool {
    match error {
        Error::Io(error) => error.kind() == ErrorKind::ConnectionRefused,
        Error::Database(error) => error.is_transient_in_connect_phase(),
        _ => false,
    }
}

fn is_rejection(error: &Error) -> bool {
    error.as_database_error().is_some_and(|error| is_rejected_login(error.code().as_deref(), error.message()))
}
