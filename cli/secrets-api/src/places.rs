//! Who may be connected: so many at once, and half of them from one address. Whoever has been idle longest makes room
//! for a new connection. If all are busy, a few more are let in for health checks, by the same rules.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Instant;

use tokio::sync::{Notify, watch};

/// How many connections are let in for health checks when the other places are taken.
const SPARE: usize = 32;

/// The places.
pub struct Places {
    most: usize,
    taken: Mutex<Vec<Weak<Place>>>,
    /// Has one receiver for each connection.
    open: watch::Sender<()>,
}

/// The place of one connection.
pub struct Place {
    address: IpAddr,
    is_proxy: bool,
    /// Whether it is for health checks: good for one request, and for none of the API.
    pub is_spare: bool,
    /// Since when no request is worked on.
    idle: Mutex<Option<Instant>>,
    is_leaving: AtomicBool,
    leave: Notify,
    _open: watch::Receiver<()>,
}

impl Places {
    pub fn new(most: usize) -> Self {
        Self { most, taken: Mutex::default(), open: watch::Sender::new(()) }
    }

    /// A place for a new connection from this address, if there is one. A proxy has the connections of many callers, and may
    /// take all.
    pub fn admit(&self, address: IpAddr, is_proxy: bool) -> Option<Arc<Place>> {
        let mut taken = lock(&self.taken);
        taken.retain(|place| place.strong_count() > 0);
        let mut there: Vec<_> = taken.iter().filter_map(Weak::upgrade).collect();
        there.retain(|place| !place.is_leaving.load(Ordering::Relaxed));
        let has_room = |is_spare: bool, most: usize| {
            let all = || there.iter().filter(|place| place.is_spare == is_spare);
            let same = || all().filter(|place| place.address == address);
            if !is_proxy && same().count() >= most.div_ceil(2) {
                return make_room(same());
            }
            all().count() < most || make_room(all())
        };
        let is_spare = !has_room(false, self.most);
        if is_spare && !has_room(true, SPARE) {
            return None;
        }
        let place = Arc::new(Place {
            address,
            is_proxy,
            is_spare,
            idle: Mutex::new(Some(Instant::now())),
            is_leaving: AtomicBool::new(false),
            leave: Notify::new(),
            _open: self.open.subscribe(),
        });
        taken.push(Arc::downgrade(&place));
        Some(place)
    }

    /// Waits until nobody is connected any more.
    pub async fn are_empty(&self) {
        self.open.closed().await;
    }
}

/// Asks the one that has been idle longest to leave, if one is idle. Proxies come last: they may be sending the next request
/// already.
fn make_room<'a>(places: impl Iterator<Item = &'a Arc<Place>>) -> bool {
    let idle = places.filter_map(|place| Some(((place.is_proxy, (*lock(&place.idle))?), place)));
    let Some((_, place)) = idle.min_by_key(|(order, _)| *order) else { return false };
    place.is_leaving.store(true, Ordering::Relaxed);
    place.leave.notify_one();
    true
}

impl Place {
    /// Notes whether a request is worked on.
    pub fn set_busy(&self, is_busy: bool) {
        *lock(&self.idle) = (!is_busy).then(Instant::now);
    }

    pub fn is_idle(&self) -> bool {
        lock(&self.idle).is_some()
    }

    /// Waits until it has to make room.
    pub async fn has_to_leave(&self) {
        self.leave.notified().await;
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
