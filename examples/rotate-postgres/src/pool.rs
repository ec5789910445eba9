//! Clients that repeatedly read the secret and connect to the database, counting failures.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use baokit::Client;
use tokio::task::JoinSet;

use crate::Result;
use crate::roles::{TwoRoles, connect};

/// How many connections a client opens before it reads the secret again and notices a rotation.
const USES: usize = 5;
/// The pause between a client's connections.
const PAUSE: Duration = Duration::from_millis(5);
/// How long to wait for all clients to pick up a new version.
const PICKUP_TIMEOUT: Duration = Duration::from_secs(60);

/// A group of running clients.
#[derive(Debug)]
pub struct Pool {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

#[derive(Debug, Default)]
struct Shared {
    is_over: AtomicBool,
    succeeded: AtomicU64,
    refused: AtomicU64,
    first_refusal: Mutex<Option<String>>,
    /// The version of the secret that each client uses.
    versions: Vec<AtomicU64>,
}

/// Connection counts for all clients.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counts {
    /// The number of connections that succeeded and ran their statement.
    pub succeeded: u64,
    /// The number of failures: refused connections, failed statements, and failed reads of the secret.
    pub refused: u64,
    /// The reason for the first failure.
    pub first_refusal: Option<String>,
}

impl Pool {
    /// Starts `clients` tasks that connect with the secret at `uri`.
    #[must_use]
    pub fn start(clients: usize, client: &Client, uri: &'static str, roles: &TwoRoles) -> Self {
        let versions = (0..clients).map(|_| AtomicU64::new(0)).collect();
        let shared = Arc::new(Shared { versions, ..Shared::default() });
        let mut tasks = JoinSet::new();
        for number in 0..clients {
            tasks.spawn(work(shared.clone(), number, client.clone(), uri, roles.clone()));
        }
        Self { shared, tasks }
    }

    /// Waits until every client uses `version` or a later one.
    ///
    /// The scheme has one rule: the next rotation changes the password of the previous role, so it must wait until no
    /// client uses that role. An application that rotates monthly, with clients that cache the secret for minutes,
    /// doesn't need this check.
    ///
    /// # Errors
    /// Fails if a client doesn't pick up the version within a minute.
    pub async fn all_on(&self, version: u64) -> Result<()> {
        let all = async {
            while self.shared.versions.iter().any(|used| used.load(Ordering::Acquire) < version) {
                tokio::time::sleep(PAUSE).await;
            }
        };
        Ok(tokio::time::timeout(PICKUP_TIMEOUT, all).await.map_err(|_| "a client did not pick up the new version")?)
    }

    /// Returns the counts so far.
    #[must_use]
    pub fn counts(&self) -> Counts {
        Counts {
            succeeded: self.shared.succeeded.load(Ordering::Relaxed),
            refused: self.shared.refused.load(Ordering::Relaxed),
            first_refusal: self.shared.first_refusal.lock().unwrap_or_else(PoisonError::into_inner).clone(),
        }
    }

    /// Stops each client after its current batch, and returns the final counts.
    pub async fn stop(mut self) -> Counts {
        self.shared.is_over.store(true, Ordering::Relaxed);
        while self.tasks.join_next().await.is_some() {}
        self.counts()
    }
}

async fn work(shared: Arc<Shared>, number: usize, client: Client, uri: &'static str, roles: TwoRoles) {
    while !shared.is_over.load(Ordering::Relaxed) {
        let read = match client.read(uri).await {
            Ok(secret) => {
                roles.login(secret.expose()).map(|login| (secret.version(), login)).map_err(|e| e.to_string())
            }
            Err(error) => Err(error.to_string()),
        };
        let (version, login) = match read {
            Ok(read) => read,
            Err(reason) => {
                shared.refuse(reason);
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        if let Some(used) = shared.versions.get(number) {
            used.store(version, Ordering::Release);
        }
        for _ in 0..USES {
            match visit(&login).await {
                Ok(()) => drop(shared.succeeded.fetch_add(1, Ordering::Relaxed)),
                Err(error) => shared.refuse(error.to_string()),
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}

async fn visit(login: &tokio_postgres::Config) -> Result<(), tokio_postgres::Error> {
    connect(login).await?.batch_execute("INSERT INTO visits (visitor) VALUES (current_user)").await
}

impl Shared {
    fn refuse(&self, reason: String) {
        self.refused.fetch_add(1, Ordering::Relaxed);
        self.first_refusal.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(reason);
    }
}
