//! The host's HTTP clients. A node needs its own client if it uses a Unix socket, or if the TLS server name differs
//! from the host in its URL.

use baokit_core::config::{ClientCertificate, Origin, Proxy, Scheme, Tls};
use baokit_core::http::CONNECT_TIMEOUT;
use baokit_core::{Code, Error, Result, Settings};
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, ClientBuilder};
use secrecy::ExposeSecret;

use crate::tls::{self, Reloading};

/// A shared client, plus one for each node that needs its own configuration.
pub(super) struct HttpClients {
    common: Client,
    per_node: Vec<(Origin, Client)>,
    /// The name to send via SNI, if the nodes' certificates aren't issued for the host in the URL.
    server_name: Option<String>,
}

impl HttpClients {
    /// Builds the clients. They are rebuilt when the client certificate changes, because open connections keep using
    /// the old certificate, and logins over them would fail once it expires.
    pub fn of(settings: &Settings) -> Result<Reloading<Self>> {
        let (nodes, tls) = (settings.nodes().to_vec(), settings.tls().clone());
        let (proxy, pool_size) = (settings.proxy().cloned(), settings.pool_size());
        let own = settings.tls().client().map(|ClientCertificate { certificate, key }| [certificate, key]);
        Reloading::new(own.into_iter().flatten(), move || Self::new(&nodes, &tls, proxy.as_ref(), pool_size))
    }

    fn new(nodes: &[Origin], tls: &Tls, proxy: Option<&Proxy>, pool_size: usize) -> Result<Self> {
        let server_name = tls.server_name();
        let mut addresses = nodes.iter().chain(proxy.map(Proxy::address));
        let tls = tls::config(tls, addresses.any(|address| address.scheme() == Scheme::Https))?;
        let proxy = proxy.map(to_reqwest).transpose()?;
        let builder = || {
            let builder = Client::builder()
                .tls_backend_preconfigured(tls.clone())
                // The core handles redirects and retries.
                .redirect(reqwest::redirect::Policy::none())
                .retry(reqwest::retry::never())
                .referer(false)
                // Ignore `HTTPS_PROXY` and similar variables: a system-wide proxy could see every token.
                .no_proxy()
                .connect_timeout(CONNECT_TIMEOUT)
                .pool_max_idle_per_host(pool_size)
                .user_agent(concat!("baokit/", env!("CARGO_PKG_VERSION")));
            match &proxy {
                Some(proxy) => builder.proxy(proxy.clone()),
                None => builder,
            }
        };
        // Don't put the TLS server name in the URL if a proxy needs the real host there, or if the name is an IP
        // address, which SNI doesn't allow.
        let works_as_sni = |name: &&str| proxy.is_none() && name.parse::<std::net::IpAddr>().is_err();
        let server_name = server_name.filter(works_as_sni);
        let mut per_node = Vec::new();
        for node in nodes {
            if let Some(path) = node.socket() {
                per_node.push((node.clone(), build(with_unix_socket(builder(), path)?)?));
            } else if server_name.is_some() && node.scheme() == Scheme::Https {
                per_node.push((node.clone(), build(builder().dns_resolver(NodeResolver::of(node)))?));
            }
        }
        Ok(Self { common: build(builder())?, per_node, server_name: server_name.map(str::to_owned) })
    }

    /// Returns the client for `node`, and the host name to substitute in the URL, if any.
    pub fn for_node(&self, node: &Origin) -> (&Client, Option<&str>) {
        match self.per_node.iter().find(|(own, _)| own == node) {
            Some((_, client)) if node.socket().is_some() => (client, None),
            Some((_, client)) => (client, self.server_name.as_deref()),
            None => (&self.common, None),
        }
    }
}

fn build(builder: ClientBuilder) -> Result<Client> {
    builder.build().map_err(|error| Error::new(Code::InvalidSetting).about("TLS").because(super::innermost(&error)))
}

fn to_reqwest(proxy: &Proxy) -> Result<reqwest::Proxy> {
    // Discard reqwest's error, which could contain the password.
    reqwest::Proxy::all(proxy.url().expose_secret())
        .map_err(|_| Error::new(Code::InvalidSetting).about(format!("proxy {}", proxy.address())))
}

#[cfg(unix)]
fn with_unix_socket(builder: ClientBuilder, path: &str) -> Result<ClientBuilder> {
    Ok(builder.unix_socket(path))
}

#[cfg(not(unix))]
fn with_unix_socket(_: ClientBuilder, path: &str) -> Result<ClientBuilder> {
    Err(Error::new(Code::InvalidSetting).about(format!("URL unix://{path}")).because("this system has no Unix sockets"))
}

/// Resolves the node's real host, regardless of the name in the URL.
struct NodeResolver(String);

impl NodeResolver {
    fn of(node: &Origin) -> Self {
        Self(node.host().trim_matches(['[', ']']).to_owned())
    }
}

impl Resolve for NodeResolver {
    fn resolve(&self, _: Name) -> Resolving {
        let host = self.0.clone();
        Box::pin(async move {
            let found: Vec<_> = tokio::net::lookup_host((host, 0)).await?.collect();
            Ok(Box::new(found.into_iter()) as Addrs)
        })
    }
}
