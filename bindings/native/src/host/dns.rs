//! Resolves host names. Unlike the resolvers of reqwest and tokio, it doesn't panic if no thread can be started.

use std::error::Error;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use baokit_core::config::Origin;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use crate::threads::Worker;

/// The system's resolver.
#[derive(Default)]
pub(super) struct Resolver {
    /// The host to resolve instead of the one in the URL.
    host: Option<String>,
    order: AddressOrder,
}

impl Resolver {
    /// Returns a resolver that sorts its results by `order`.
    pub fn new(order: AddressOrder) -> Self {
        Self { host: None, order }
    }

    /// Resolves the node's real host, regardless of the name in the URL.
    pub fn for_host_of(self, node: &Origin) -> Self {
        Self { host: Some(node.host().trim_matches(['[', ']']).to_owned()), ..self }
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let host = self.host.clone().unwrap_or_else(|| name.as_str().to_owned());
        let order = self.order.clone();
        Box::pin(async move {
            let mut addresses = lookup(host, 0).await?;
            order.sort(&mut addresses);
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

/// The order in which a new connection tries the addresses of one name: the system's, but with failed addresses last.
///
/// hyper uses the first address that accepts a connection. A sealed or hung server still accepts them, so in the
/// system's order every retry would reach it again.
#[derive(Clone, Default)]
pub(super) struct AddressOrder(Arc<Mutex<History>>);

#[derive(Default)]
struct History {
    /// The addresses whose last request failed, with the most recent failure at the end.
    failed: Vec<IpAddr>,
    /// The address that the newest connection tried first.
    first: Option<IpAddr>,
}

impl AddressOrder {
    fn sort(&self, addresses: &mut [SocketAddr]) {
        let mut history = self.lock();
        history.failed.retain(|failed| addresses.iter().any(|address| address.ip() == *failed));
        addresses.sort_by_key(|address| history.failed.iter().position(|failed| *failed == address.ip()));
        history.first = addresses.first().map(SocketAddr::ip);
    }

    /// Records that `address` has responded with `status`.
    pub fn record_response(&self, address: IpAddr, status: u16) {
        let mut history = self.lock();
        history.failed.retain(|failed| *failed != address);
        // A standby redirects only if it can't forward to the leader.
        if matches!(status, 307 | 500..) {
            history.failed.push(address);
        }
    }

    /// Records a request that got no response. reqwest doesn't report its address, so assume the one that was tried
    /// first. If that is wrong, further failures reach the right one, and a response restores the other.
    pub fn record_no_response(&self) {
        let mut history = self.lock();
        if let Some(address) = history.first.take() {
            history.failed.retain(|failed| *failed != address);
            history.failed.push(address);
        }
    }

    fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the addresses of `host`. An IP address needs no thread.
pub(crate) async fn lookup(host: String, port: u16) -> Result<Vec<SocketAddr>, Box<dyn Error + Send + Sync>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    #[cfg(all(test, target_os = "linux"))]
    if host == tests::NAME {
        return Ok(tests::ADDRESSES.map(|address| SocketAddr::from((address, port))).into());
    }
    let found = Worker::start().await?.submit(move || (host, port).to_socket_addrs());
    Ok(found.await??.collect())
}

// Other systems have only one loopback address by default.
#[cfg(all(test, target_os = "linux"))]
mod tests;
