//! An owned counterpart of [`Sys`].

use std::ops::Deref;

use super::{AppRole, Sys};
use crate::error::Result;
use crate::host::Host;
use crate::operation::Client;

/// An owned [`Sys`] that can be stored in a struct, a task or a binding's object. It holds a client, an optional node,
/// and the AppRole mount.
///
/// `C` holds the client, for example `baokit::Client` or `Arc<Client<H>>`. Operations use that client's deadline. The
/// node and the mount are validated when [`sys`](Self::sys) or [`app_role`](Self::app_role) borrows the operations.
///
/// ```
/// # use baokit_core as baokit;
/// # use baokit_core_testing::{run, shared_server};
/// # run(async {
/// # let client = shared_server();
/// # let url = client.settings().nodes()[0].as_str().to_owned();
/// let node = baokit::sys::SysHandle::new(client).at(url);
/// assert!(!node.sys()?.health().await?.sealed);
/// assert!(node.at("https://stranger.example").sys().is_err());
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug)]
pub struct SysHandle<C> {
    client: C,
    node: Option<String>,
    app_role_mount: String,
}

impl<C> SysHandle<C> {
    /// Creates a handle for any node of the client, with AppRole mounted at `approle`.
    pub fn new(client: C) -> Self {
        Self { client, node: None, app_role_mount: "approle".to_owned() }
    }

    /// Restricts the operations to one node, like [`Sys::at`].
    #[must_use]
    pub fn at(self, node: impl Into<String>) -> Self {
        Self { node: Some(node.into()), ..self }
    }

    /// Sets the mount below `auth/` that [`app_role`](Self::app_role) uses.
    #[must_use]
    pub fn with_app_role_mount(self, mount: impl Into<String>) -> Self {
        Self { app_role_mount: mount.into(), ..self }
    }

    /// Returns a handle for the same node and mount on another client, such as one from [`Client::timeout`].
    pub fn with_client<D>(&self, client: D) -> SysHandle<D> {
        SysHandle { client, node: self.node.clone(), app_role_mount: self.app_role_mount.clone() }
    }

    /// Returns the client.
    pub fn client(&self) -> &C {
        &self.client
    }

    /// Returns the address that was passed to [`at`](Self::at), if any.
    pub fn node(&self) -> Option<&str> {
        self.node.as_deref()
    }
}

impl<H: Host, C: Deref<Target = Client<H>>> SysHandle<C> {
    /// Borrows the administrative operations.
    ///
    /// # Errors
    /// Those of [`Sys::at`].
    pub fn sys(&self) -> Result<Sys<'_, H>> {
        let sys = self.client.sys();
        self.node().map_or(Ok(sys), |node| sys.at(node))
    }

    /// Borrows the AppRole operations.
    ///
    /// # Errors
    /// Those of [`Sys::at`] and [`Sys::app_role`].
    pub fn app_role(&self) -> Result<AppRole<'_, H>> {
        self.sys()?.app_role(&self.app_role_mount)
    }
}
