//! Resolves host names. Unlike the resolvers of reqwest and tokio, it doesn't panic if no thread can be started.

use std::error::Error;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use baokit_core::config::Origin;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};

use crate::threads::Worker;

/// The system's resolver.
#[derive(Default)]
pub(super) struct Resolver {
    /// The host to resolve instead of the one in the URL.
    host: Option<String>,
}

impl Resolver {
    /// Resolves the node's real host, regardless of the name in the URL.
    pub fn of(node: &Origin) -> Self {
        Self { host: Some(node.host().trim_matches(['[', ']']).to_owned()) }
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let host = self.host.clone().unwrap_or_else(|| name.as_str().to_owned());
        Box::pin(async move { Ok(Box::new(lookup(host, 0).await?.into_iter()) as Addrs) })
    }
}

/// Returns the addresses of `host`. An IP address needs no thread.
pub(crate) async fn lookup(host: String, port: u16) -> Result<Vec<SocketAddr>, Box<dyn Error + Send + Sync>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(address, port)]);
    }
    let found = Worker::start().await?.submit(move || (host, port).to_socket_addrs());
    Ok(found.await??.collect())
}
