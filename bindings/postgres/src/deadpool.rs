//! A [`deadpool_postgres::Pool`] that logs in with a kept credential.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use baokit::pool::{
    CHECK_QUERY, ConnectError, Login, MAINTENANCE_INTERVAL, OWNERSHIP_QUERY, PROBE_TIMEOUT, is_rejected_login,
};
use baokit::{Code, Error, Kept, Result};
use deadpool_postgres::tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use deadpool_postgres::tokio_postgres::{self as postgres, NoTls, SimpleQueryMessage, Socket};
use deadpool_postgres::{
    ClientWrapper, Config, ConfigConnectImpl, Connect, Hook, HookError, Manager, Pool, PoolBuilder, Runtime, WeakPool,
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use crate::sessions::{Sessions, conflict};

type Connected = std::result::Result<(postgres::Client, JoinHandle<()>), postgres::Error>;

/// Creates a pool like [`Config::create_pool`], whose user and password come from `kept`.
///
/// ```no_run
/// # async fn run(client: baokit::Client) -> Result<(), Box<dyn std::error::Error>> {
/// use deadpool_postgres::{Config, tokio_postgres::NoTls};
///
/// let kept = client.keep("openbao+database://database/app").await?;
/// let config = Config { url: Some("postgres://localhost/shop".to_owned()), ..Config::new() };
/// let pool = baokit_postgres::deadpool::create_pool(&kept, &config, NoTls)?;
/// pool.get().await?.execute("DELETE FROM carts WHERE expired", &[]).await?;
/// # Ok(())
/// # }
/// ```
///
/// The pool's `create` timeout limits the wait for a credential. If there is none, `get` fails with PostgreSQL's last
/// rejection, or else with a connection error whose source is baokit's error. The `recycle` timeout, by default 5 s,
/// limits the check of a connection.
///
/// # Errors
/// [`Code::InvalidSetting`] if `config` is invalid, or has a user or password; [`Code::NoRuntime`] outside tokio.
pub fn create_pool<T>(kept: &Kept, config: &Config, tls: T) -> Result<Pool>
where
    T: MakeTlsConnect<Socket> + Clone + Send + Sync + 'static,
    T::Stream: Send + Sync,
    T::TlsConnect: Send + Sync,
    <T::TlsConnect as TlsConnect<Socket>>::Future: Send,
{
    create_pool_with(kept, config, ConfigConnectImpl { tls }, |builder| builder)
}

/// Like [`create_pool`], but opens connections with `connect`, and lets `customize` add hooks.
///
/// # Errors
/// Those of [`create_pool`].
pub fn create_pool_with(
    kept: &Kept,
    config: &Config,
    connect: impl Connect + 'static,
    customize: impl FnOnce(PoolBuilder) -> PoolBuilder,
) -> Result<Pool> {
    let runtime = Handle::try_current()
        .map_err(|_| Error::new(Code::NoRuntime).about("create_pool").because("it needs a background task"))?;
    let address = config.get_pg_config().map_err(invalid)?;
    // `get_pg_config` defaults to the system's user, so look at what was given.
    let url = config.url.as_deref().and_then(|url| url.parse::<postgres::Config>().ok());
    if config.user.is_some() || url.is_some_and(|url| url.get_user().is_some()) || address.get_password().is_some() {
        return Err(conflict());
    }
    let connector = Arc::new(Connector { sessions: Sessions::new(kept), connect: Box::new(connect), address });
    let manager =
        Manager::from_connect(connector.address.clone(), Hooks(connector.clone()), config.get_manager_config());
    let builder = Pool::builder(manager).config(config.get_pool_config()).runtime(Runtime::Tokio1);
    // deadpool applies no timeout to a hook.
    let (checker, limit) = (connector.clone(), config.get_pool_config().timeouts.recycle.unwrap_or(PROBE_TIMEOUT));
    // This comes after the recycling method, which may end a failed transaction.
    let builder = builder.post_recycle(Hook::async_fn(move |client, _| {
        let connector = checker.clone();
        Box::pin(async move {
            let is_usable = connector.is_usable(client, limit).await;
            is_usable.then_some(()).ok_or_else(|| HookError::message("its user was replaced or revoked"))
        })
    }));
    let pool = customize(builder).build().map_err(invalid)?;
    runtime.spawn(maintain(pool.weak(), connector));
    Ok(pool)
}

struct Connector {
    sessions: Sessions,
    connect: Box<dyn Connect>,
    address: postgres::Config,
}

impl Connector {
    async fn open(&self) -> Connected {
        let is_rejection = |error: &postgres::Error| {
            error.as_db_error().is_some_and(|error| is_rejected_login(Some(error.code().code()), error.message()))
        };
        match self.sessions.credential.connect(|login| self.log_in(login), is_rejection).await {
            Ok((connection, login)) => {
                self.sessions.record(&login);
                Ok(connection)
            }
            Err(ConnectError::Driver(error)) => Err(error),
            Err(ConnectError::Rejected { error, cause }) => {
                tracing::warn!(target: "baokit", "the database rejected the pool's login: {cause}");
                Err(error)
            }
            Err(ConnectError::Credential(error)) => fail(error).await,
        }
    }

    fn log_in(&self, login: &Login) -> Pin<Box<dyn Future<Output = Connected> + Send + '_>> {
        self.connect.connect(self.address.clone().user(login.username()).password(login.expose_password()))
    }

    async fn is_usable(&self, client: &ClientWrapper, limit: Duration) -> bool {
        if let Ok(Some(login)) = self.sessions.credential.probe() {
            if let Ok(Ok(_connection)) = timeout(limit.min(PROBE_TIMEOUT), self.log_in(&login)).await {
                self.sessions.record(&login);
                self.sessions.credential.accept(&login);
            } else {
                self.sessions.credential.probe_failed();
            }
        }
        let Ok(Ok(messages)) = timeout(limit, client.simple_query(CHECK_QUERY)).await else { return false };
        messages.iter().any(|message| match message {
            SimpleQueryMessage::Row(row) => matches!(row.try_get(0), Ok(Some(user)) if self.sessions.serves(user)),
            _ => false,
        })
    }

    /// Returns `None` if the check failed.
    async fn check_ownership(self: Arc<Self>, login: Login) -> Option<()> {
        let (client, _connection) = self.log_in(&login).await.ok()?;
        // A prepared statement would fail behind a pooler in transaction mode.
        for message in client.simple_query(OWNERSHIP_QUERY).await.ok()? {
            if let SimpleQueryMessage::Row(row) = message {
                self.sessions.record_ownership(&login, row.try_get(0).ok()??, row.try_get(1).ok()??.parse().ok()?);
            }
        }
        Some(())
    }
}

struct Hooks(Arc<Connector>);

impl Connect for Hooks {
    fn connect(&self, _: &postgres::Config) -> Pin<Box<dyn Future<Output = Connected> + Send + '_>> {
        Box::pin(self.0.open())
    }
}

/// Closes the idle connections from before the last replacement and checks ownership, until the pool is closed or dropped.
async fn maintain(pool: WeakPool, connector: Arc<Connector>) {
    let credential = &connector.sessions.credential;
    let (mut generation, mut since) = (credential.oldest_generation().unwrap_or_default(), Instant::now());
    while let Some(pool) = pool.upgrade().filter(|pool| !pool.is_closed()) {
        if let Ok(oldest) = credential.oldest_generation()
            && oldest > generation
        {
            (generation, since) = (oldest, Instant::now());
        }
        pool.retain(|_, metrics| metrics.created >= since);
        drop(pool);
        if let Some(login) = credential.ownership_check() {
            tokio::spawn(timeout(PROBE_TIMEOUT, connector.clone().check_ownership(login)));
        }
        sleep(MAINTENANCE_INTERVAL).await;
    }
}

fn invalid(error: impl std::fmt::Display) -> Error {
    Error::new(Code::InvalidSetting).about("the pool's settings").because(error.to_string())
}

/// Fails with `cause` as the error's source. Only tokio-postgres can create its errors, so it gets a socket that fails.
async fn fail(cause: Error) -> Connected {
    let (client, connection) = postgres::Config::new().user("none").connect_raw(FailingSocket(cause), NoTls).await?;
    Ok((client, tokio::spawn(async { drop(connection) })))
}

struct FailingSocket(Error);

impl FailingSocket {
    fn fail<T>(&self) -> Poll<io::Result<T>> {
        Poll::Ready(Err(io::Error::other(self.0.clone())))
    }
}

impl AsyncRead for FailingSocket {
    fn poll_read(self: Pin<&mut Self>, _: &mut Context<'_>, _: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.fail()
    }
}

impl AsyncWrite for FailingSocket {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<io::Result<usize>> {
        self.fail()
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.fail()
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.fail()
    }
}
