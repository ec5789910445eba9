//! Limits the number of open connections; one address may use at most half of them. The longest-idle connection is
//! evicted to admit a new one. If all are busy, health checks get a few spare slots, which are limited in the same way.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;

use tokio::sync::{Notify, watch};

/// The number of extra connections admitted for health checks when all regular slots are busy.
const SPARE: usize = 32;

/// The pool of connection slots.
pub struct Slots {
    max: usize,
    taken: Mutex<Vec<Weak<Slot>>>,
    /// Each slot holds a receiver, so the channel closes when the last connection does.
    open: watch::Sender<()>,
}

/// The slot held by one connection.
pub struct Slot {
    address: IpAddr,
    is_proxy: bool,
    /// Whether this is a spare slot for health checks, which serves a single non-API request.
    pub is_spare: bool,
    /// When the connection became idle, or `None` while it is handling a request.
    idle: Mutex<Option<Instant>>,
    is_evicted: AtomicBool,
    eviction: Notify,
    _open: watch::Receiver<()>,
}

impl Slots {
    pub fn new(max: usize) -> Self {
        Self { max, taken: Mutex::default(), open: watch::Sender::new(()) }
    }

    /// Returns a slot for a new connection from `address`, if one is available. Proxies serve many callers, so they are
    /// exempt from the per-address limit.
    pub fn admit(&self, address: IpAddr, is_proxy: bool) -> Option<Arc<Slot>> {
        let mut taken = lock(&self.taken);
        taken.retain(|slot| slot.strong_count() > 0);
        let mut live: Vec<_> = taken.iter().filter_map(Weak::upgrade).collect();
        live.retain(|slot| !slot.is_evicted.load(Ordering::Relaxed));
        let has_room = |is_spare: bool, max: usize| {
            let all = || live.iter().filter(|slot| slot.is_spare == is_spare);
            let same = || all().filter(|slot| slot.address == address);
            if !is_proxy && same().count() >= max.div_ceil(2) {
                return evict_idle(same());
            }
            all().count() < max || evict_idle(all())
        };
        let is_spare = !has_room(false, self.max);
        if is_spare && !has_room(true, SPARE) {
            return None;
        }
        let slot = Arc::new(Slot {
            address,
            is_proxy,
            is_spare,
            idle: Mutex::new(Some(Instant::now())),
            is_evicted: AtomicBool::new(false),
            eviction: Notify::new(),
            _open: self.open.subscribe(),
        });
        taken.push(Arc::downgrade(&slot));
        Some(slot)
    }

    /// Waits until all connections are closed.
    pub async fn drained(&self) {
        self.open.closed().await;
    }
}

/// Evicts the longest-idle connection, or returns `false` if none is idle. Proxies are evicted last, since they may
/// already be sending the next request.
fn evict_idle<'a>(slots: impl Iterator<Item = &'a Arc<Slot>>) -> bool {
    let idle = slots.filter_map(|slot| Some(((slot.is_proxy, (*lock(&slot.idle))?), slot)));
    let Some((_, slot)) = idle.min_by_key(|(order, _)| *order) else { return false };
    slot.is_evicted.store(true, Ordering::Relaxed);
    slot.eviction.notify_one();
    true
}

impl Slot {
    /// Marks the connection as busy or idle.
    pub fn set_busy(&self, is_busy: bool) {
        *lock(&self.idle) = (!is_busy).then(Instant::now);
    }

    pub fn is_idle(&self) -> bool {
        lock(&self.idle).is_some()
    }

    /// Waits until this connection is evicted.
    pub async fn evicted(&self) {
        self.eviction.notified().await;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
