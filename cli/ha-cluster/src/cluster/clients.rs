//! Credentials and clients for a cluster.

use std::time::Duration;

use baokit::{Builder, Client, SecretValue};

use super::Cluster;
use crate::access::{Credentials, MOUNT};
use crate::environment::Environment;
use crate::keys::{Keys, is_token_rejected, root_token_error};
use crate::node::NodeId;
use crate::{Error, Result};

/// The timeout for one probe of a node. A paused node accepts connections but never responds.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The timeout for one unseal request. The request with the last key share is slow, because it opens the storage.
const UNSEAL_TIMEOUT: Duration = Duration::from_secs(10);

/// How a client connects to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// Through the load balancer, as in production. A cluster without one gives the nodes instead.
    Balancer,
    /// Directly to the nodes.
    Nodes,
}

impl Cluster {
    /// Returns the AppRole credential for clients.
    ///
    /// # Errors
    /// Fails if `up` has not created it yet.
    pub fn credentials(&self) -> Result<Credentials> {
        Credentials::load(&self.folder)?
            .ok_or_else(|| Error::new("the cluster has no credential for clients yet", "run `up` to create it"))
    }

    /// Returns the root token.
    ///
    /// # Errors
    /// Fails if the cluster is not initialised yet, or `keys.json` is unreadable or invalid.
    pub fn root_token(&self) -> Result<SecretValue> {
        Ok(Keys::load(&self.folder)?.root_token().clone())
    }

    /// Returns the environment variables that a client needs.
    ///
    /// # Errors
    /// See [`Cluster::credentials`].
    pub fn environment(&self, reach: Reach) -> Result<Environment> {
        let credentials = self.credentials()?;
        let url = match reach {
            Reach::Balancer if !self.state.no_balancer => self.balancer_url(),
            Reach::Balancer | Reach::Nodes => self.urls().join(","),
        };
        Ok(Environment::new([
            ("OPENBAO_URL", url),
            ("OPENBAO_CACERT", self.ca_file().display().to_string()),
            ("OPENBAO_ROLE_ID", credentials.role_id.expose_str()?.to_owned()),
            ("OPENBAO_SECRET_ID", credentials.secret_id.expose_str()?.to_owned()),
            ("TENANT_ALLOWED_MOUNTS", MOUNT.to_owned()),
        ]))
    }

    /// Returns a client builder preset with the node addresses and the AppRole credential. Any setting, such as `urls`,
    /// can be overridden.
    ///
    /// # Errors
    /// See [`Cluster::credentials`] and [`Cluster::ca_pem`].
    pub fn client_builder(&self) -> Result<Builder> {
        let Credentials { role_id, secret_id } = self.credentials()?;
        let builder = Client::builder().urls(self.urls()).ca_path(self.existing_ca()?).allowed_mounts([MOUNT]);
        Ok(builder.app_role(role_id.expose_str()?, secret_id.expose_str()?))
    }

    /// Returns a client that connects to the nodes with the root token.
    ///
    /// # Errors
    /// See [`Cluster::root_token`] and [`Cluster::ca_pem`].
    pub fn operator(&self) -> Result<Client> {
        Ok(self.operator_builder()?.build()?)
    }

    pub(crate) fn operator_builder(&self) -> Result<Builder> {
        let root = self.root_token()?;
        Ok(Client::builder().urls(self.urls()).ca_path(self.existing_ca()?).token(root.expose_str()?))
    }

    /// Converts an error from the operator client, adding recovery advice if the root token was rejected.
    pub(crate) fn operator_error(&self, error: baokit::Error) -> Error {
        if is_token_rejected(&error) { root_token_error(&self.folder) } else { error.into() }
    }

    /// Returns a client for unauthenticated probes.
    pub(crate) fn probe(&self, urls: impl IntoIterator<Item = String>) -> Result<Client> {
        let builder = Client::builder().urls(urls).ca_pem(self.ca_pem()?).without_credential();
        Ok(builder.timeout(PROBE_TIMEOUT).build()?)
    }

    /// Returns a client for unsealing one node.
    pub(crate) fn unseal_client(&self, id: NodeId) -> Result<Client> {
        let builder = Client::builder().url(self.url(id)?).ca_pem(self.ca_pem()?).without_credential();
        Ok(builder.timeout(UNSEAL_TIMEOUT).build()?)
    }

    /// Returns the CA file's path, or fails if it is missing. Long-lived clients need the path to follow a CA rotation.
    fn existing_ca(&self) -> Result<String> {
        self.ca_pem().map(|_| self.ca_file().display().to_string())
    }
}
