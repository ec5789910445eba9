//! The credentials that a client keeps valid. All handles for one URI share one entry.

mod orphans;
pub(crate) mod upkeep;
mod value;
pub(crate) mod watchdog;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use event_listener::{Event, EventListener};

use crate::hash::HashMap;
use crate::host::Now;
use crate::rules::Rules;
use crate::secret::SecretValue;
use crate::uri::{EngineUri, SecretUri};
use orphans::OrphanBudgets;
use upkeep::Upkeep;
pub use value::{ChangeReason, KeptValue};
use watchdog::Watchdog;

/// Where a kept value comes from.
#[derive(Debug)]
pub(crate) enum Source {
    Secret(SecretUri),
    /// A dynamic or static role.
    Database(EngineUri),
    /// A PKI role, and the fields of the request for its certificate.
    Certificate(EngineUri, SecretValue),
}

impl Source {
    pub fn uri(&self) -> String {
        match self {
            Self::Secret(uri) => uri.to_string(),
            Self::Database(uri) | Self::Certificate(uri, _) => uri.to_string(),
        }
    }

    /// Returns `true` if each fetch creates a new credential, rather than reading a stored one.
    pub fn creates_credentials(&self) -> bool {
        match self {
            Self::Secret(_) => false,
            Self::Database(uri) => !uri.is_static_role(),
            Self::Certificate(..) => true,
        }
    }

    /// Returns `true` if the fetched credentials have leases, which are revoked when the last handle is closed.
    pub fn has_leases(&self) -> bool {
        matches!(self, Self::Database(_)) && self.creates_credentials()
    }

    /// Returns this source's key in [`KeptEntries`]. Certificates of one role are separate entries if their requests
    /// differ.
    fn key(&self) -> String {
        match self {
            Self::Certificate(uri, request) => format!("{uri} {}", request.expose()),
            _ => self.uri(),
        }
    }
}

/// One kept credential. It has its own lock, so that reading it doesn't contend with requests.
#[derive(Debug)]
pub(crate) struct Entry {
    pub source: Source,
    state: Mutex<State>,
    changed: Event,
}

#[derive(Debug)]
pub(crate) struct State {
    pub upkeep: Upkeep,
    /// Whether a background task runs the fetches and renewals. If not, the callers that wait for a value run them.
    pub has_runner: bool,
    pub watchdog: Watchdog,
    /// Whether the host was already warned that closing left a lease unrevoked.
    pub has_warned: bool,
}

impl Entry {
    /// Runs `change` under the entry's lock, and then wakes the waiting tasks if needed. The caller must not hold the
    /// session's lock.
    pub fn with<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let result = change(&mut state);
        let has_changed = std::mem::take(&mut state.upkeep.has_changed);
        // Unlock first, so that the woken tasks can take the lock.
        drop(state);
        if has_changed {
            self.changed.notify(usize::MAX);
        }
        result
    }

    /// Listens for the next change. Call it before checking the state, so that no change is missed.
    pub fn listen(&self) -> EventListener {
        self.changed.listen()
    }
}

#[derive(Debug, Default)]
pub(crate) struct KeptEntries {
    /// Each entry and its number of handles.
    open: HashMap<String, (Arc<Entry>, usize)>,
    orphans: OrphanBudgets,
}

impl KeptEntries {
    /// Adds a handle to the entry for `source`, which is created if needed.
    pub fn open(&mut self, source: Source, rules: Rules, now: Duration) -> Arc<Entry> {
        let (entry, handles) = self.open.entry(source.key()).or_insert_with_key(|key| {
            let upkeep =
                Upkeep::new(source.uri(), source.creates_credentials(), rules, self.orphans.get_or_create(key, now));
            let state = State { upkeep, has_runner: false, watchdog: Watchdog::default(), has_warned: false };
            (Arc::new(Entry { source, state: Mutex::new(state), changed: Event::new() }), 0)
        });
        *handles += 1;
        entry.clone()
    }

    /// Removes a handle. Returns `true` if it was the last.
    pub fn release(&mut self, entry: &Entry) -> bool {
        let key = entry.source.key();
        let Some((_, handles)) = self.open.get_mut(&key) else { return false };
        *handles -= 1;
        if *handles > 0 {
            return false;
        }
        self.open.remove(&key).is_some()
    }

    /// Returns, for each secrets engine, the shortest remaining lifetime of its dynamic credentials, in seconds.
    pub fn ttls(&self, now: Now) -> BTreeMap<String, u64> {
        let mut ttls = BTreeMap::new();
        for (entry, _) in self.open.values().filter(|(entry, _)| entry.source.creates_credentials()) {
            if let Source::Database(uri) | Source::Certificate(uri, _) = &entry.source
                && let Some(ttl) = entry.with(|state| state.upkeep.ttl(now))
            {
                let engine = uri.engine().scheme().trim_start_matches("openbao+");
                let shortest = ttls.entry(engine.to_owned()).or_insert(u64::MAX);
                *shortest = ttl.as_secs().min(*shortest);
            }
        }
        ttls
    }

    /// Wipes all values and stops renewing them. Returns the URIs whose leases are left unrevoked. The caller must not
    /// hold the session's lock.
    pub fn close(self) -> Vec<String> {
        let mut unrevoked = Vec::new();
        for (entry, _) in self.open.into_values() {
            let has_leases = entry.with(|state| state.upkeep.close_without_revoking());
            if has_leases {
                unrevoked.push(entry.source.uri());
            }
        }
        unrevoked
    }
}
