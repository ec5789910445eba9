//! Selects a store from the settings.

use std::sync::Arc;
use std::time::Duration;

use baokit_core::config::parse;
use baokit_core::uri::SecretUri;
use baokit_core::uri::path::{Mount, SecretPath};
use baokit_core::{Client, Code, Error, Host, Now};

use super::{MemoryStore, OpenBaoStore, Remembered, Store, Taken};
use crate::error::Result;
use crate::policy::Key;

/// The setting that configures the shared store.
const KEY: &str = "SECRETS_STORE";

/// One of the built-in stores, selected at runtime.
#[derive(Debug)]
#[non_exhaustive]
pub enum AnyStore<H> {
    /// A store in the memory of this process.
    Memory(MemoryStore),
    /// A store in a KVv2 mount, shared between processes.
    OpenBao(OpenBaoStore<H>),
}

impl<H: Host> AnyStore<H> {
    /// Creates the store configured by `SECRETS_STORE` (`openbao+kv2://mount/prefix`), accessed through `client`.
    /// Defaults to an in-memory store.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`] or a URI parsing error, naming the setting.
    pub fn from_lookup(client: &Arc<Client<H>>, lookup: impl Fn(&str) -> Option<String>) -> baokit_core::Result<Self> {
        match parse::with_plain_values(&lookup, |plain| Ok(plain(KEY)))?.filter(|text| !text.is_empty()) {
            Some(text) => Self::at(client, &text).map_err(|error| error.about(KEY)),
            None => Ok(Self::Memory(MemoryStore::new())),
        }
    }

    fn at(client: &Arc<Client<H>>, text: &str) -> baokit_core::Result<Self> {
        let uri = SecretUri::parse(text)?;
        if uri.provider() != client.settings().provider() || uri.fragment().is_some() || uri.version().is_some() {
            let reason =
                "write it as openbao+kv2://mount/prefix, or with hashicorp+kv2:// for a client of that provider";
            return Err(Error::new(Code::InvalidSetting).because(reason));
        }
        Self::shared(client, client, uri.mount_wire(), uri.path_wire())
    }

    /// Creates an [`OpenBaoStore`] accessed through `client`. `callers` is the client that serves callers' requests.
    ///
    /// # Errors
    /// [`Code::IllegalSegment`] and other mount or path errors; [`Code::InvalidSetting`] if callers are allowed to use
    /// a mount of that name, even on another server.
    pub fn shared(
        callers: &Client<H>,
        client: &Arc<Client<H>>,
        mount: &str,
        prefix: &str,
    ) -> baokit_core::Result<Self> {
        let folder =
            format!("{}/{}/", Mount::parse(mount)?.wire(), SecretPath::parse(prefix.trim_end_matches('/'))?.wire());
        if callers.settings().tenant().check_below(&folder).is_ok() {
            let reason = "callers may use this mount and could write their own permits: use a separate mount";
            return Err(Error::new(Code::InvalidSetting).because(reason));
        }
        Ok(Self::OpenBao(OpenBaoStore::new(client.clone(), mount, prefix)?))
    }
}

// The OpenBao store's futures are large. Boxing them keeps them out of requests that use the memory store.
impl<H: Host> Store for AnyStore<H> {
    fn begin(&self, now: Now) -> bool {
        match self {
            Self::Memory(store) => store.begin(now),
            Self::OpenBao(store) => store.begin(now),
        }
    }

    fn check_readiness(&self, now: Now) -> Result<()> {
        match self {
            Self::Memory(store) => store.check_readiness(now),
            Self::OpenBao(store) => store.check_readiness(now),
        }
    }

    async fn insert_if_absent(&self, key: &Key, by: &Key, until: Duration, now: Now) -> Result<bool> {
        match self {
            Self::Memory(store) => store.insert_if_absent(key, by, until, now).await,
            Self::OpenBao(store) => Box::pin(store.insert_if_absent(key, by, until, now)).await,
        }
    }

    async fn insert_for(&self, key: &Key, by: &Key, time: Duration, now: Now) -> Result<bool> {
        match self {
            Self::Memory(store) => store.insert_for(key, by, time, now).await,
            Self::OpenBao(store) => Box::pin(store.insert_for(key, by, time, now)).await,
        }
    }

    async fn put(&self, key: &Key, new: Remembered, now: Now) -> Result<bool> {
        match self {
            Self::Memory(store) => store.put(key, new, now).await,
            Self::OpenBao(store) => Box::pin(store.put(key, new, now)).await,
        }
    }

    async fn take_use(&self, key: &Key, sender: Option<&Key>, now: Now) -> Result<Taken> {
        match self {
            Self::Memory(store) => store.take_use(key, sender, now).await,
            Self::OpenBao(store) => Box::pin(store.take_use(key, sender, now)).await,
        }
    }
}
