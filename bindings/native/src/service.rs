//! Native support for policy enforcement (`baokit-service`): audit sinks and file-based providers. Requires the
//! `service` feature. WebAssembly has the HTTP `Handler` instead of the items that need files, threads or a server.

#[cfg(any(feature = "axum", target_family = "wasm"))]
pub(crate) mod convert;
mod errors;
#[cfg(unix)]
mod files;
mod native;
mod sinks;

// Documented re-exports keep their `cfg` attributes, from which rustdoc derives the platforms that have them.
cfg_select! {
    target_family = "wasm" => {
        mod edge;
        mod handler;

        use edge as platform;
    }
    _ => {
        mod file_io;
        mod platform;
        mod queue;
        mod server;
        mod signatures;
        #[doc(hidden)]
        pub mod text;
        mod validation;
        mod yaml;

        use tokio::sync::watch;
        #[doc(hidden)]
        pub use yaml::parse_yaml;
    }
}

use std::ops::Deref;
use std::sync::Arc;

pub use baokit_service::*;

#[cfg(all(target_family = "wasm", target_os = "unknown"))]
pub use edge::Console;
pub use errors::with_faults;
#[cfg(unix)]
pub use files::FileStrategy;
#[cfg(target_family = "wasm")]
pub use handler::{Handler, ResponseBody};
#[cfg(not(all(target_family = "wasm", target_os = "unknown")))]
pub use native::variable_names;
pub use native::{Enforcer, EnforcerBuilder};
#[cfg(not(target_family = "wasm"))]
pub use queue::AuditQueue;
#[cfg(not(target_family = "wasm"))]
pub use server::{ServerSettings, TlsFiles};
#[cfg(not(target_family = "wasm"))]
pub use signatures::NativeSignatures;
pub use sinks::{JsonLines, TracingSink};
#[cfg(not(target_family = "wasm"))]
pub use validation::Validation;
#[cfg(not(target_family = "wasm"))]
pub use yaml::YamlStrategy;

use crate::host::NativeHost;
use crate::keep::AbortOnDrop;

/// Providers other than OpenBao. To add one, implement [`Strategy`](baokit_service::providers::Strategy).
pub mod providers {
    // If these were inlined, `Strategy::read` would rank above `Client::read` in the reference's search.
    #[doc(no_inline)]
    pub use baokit_service::providers::*;
}

/// The Secrets API, backed by an [`Enforcer`] and served by `baokit::axum::router`. Clones share their state.
#[derive(Clone)]
pub struct SecretsApi {
    api: baokit_service::SecretsApi<NativeHost, policy::AnyStore<NativeHost>>,
    /// Tracks in-flight requests, each of which holds a receiver.
    #[cfg(not(target_family = "wasm"))]
    in_progress: watch::Sender<()>,
    _token_upkeep: Vec<Arc<AbortOnDrop>>,
}

impl SecretsApi {
    /// Creates the API on top of `enforcer`. It needs `OIDC_ISSUER` or `SECRETS_API_REQUIRE_AUTH=false`: otherwise
    /// `/readyz` and every request for a secret fail with `MISSING_SETTING`.
    #[must_use]
    pub fn new(enforcer: Enforcer) -> Self {
        let Enforcer(enforcer, token_upkeep) = enforcer;
        let api = baokit_service::SecretsApi::new(enforcer);
        Self {
            api,
            #[cfg(not(target_family = "wasm"))]
            in_progress: watch::Sender::new(()),
            _token_upkeep: token_upkeep,
        }
    }

    /// Rejects requests whose `Host` isn't local. See [`baokit_service::SecretsApi::only_local`].
    #[must_use]
    pub fn only_local(self) -> Self {
        Self { api: self.api.only_local(), ..self }
    }

    /// Marks a request as in progress until the returned guard is dropped.
    #[cfg(feature = "axum")]
    pub(crate) fn begin_request(&self) -> watch::Receiver<()> {
        self.in_progress.subscribe()
    }

    /// Waits for all requests of [`crate::axum::router`] to finish, including those whose callers have disconnected.
    /// Call it before exiting, once the server has stopped accepting requests. Otherwise the runtime cancels them, and
    /// a write could be left half done.
    ///
    /// ```no_run
    /// # async fn example(api: baokit::SecretsApi, listener: tokio::net::TcpListener) -> std::io::Result<()> {
    /// let app = baokit::axum::router(api.clone());
    /// axum::serve(listener, app).with_graceful_shutdown(async { /* wait for a signal */ }).await?;
    /// api.finished().await;
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(not(target_family = "wasm"))]
    pub async fn finished(&self) {
        self.in_progress.closed().await;
    }
}

impl Deref for SecretsApi {
    type Target = baokit_service::SecretsApi<NativeHost, policy::AnyStore<NativeHost>>;

    fn deref(&self) -> &Self::Target {
        &self.api
    }
}
