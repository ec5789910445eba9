//! Database leases and certificates.

use crate::client::Client;
use crate::error::Result;
use crate::results::{Certificate, IntoFfi, Lease, Leased};
use crate::timeout::Seconds;

/// The names and lifetime of a certificate to issue.
#[derive(uniffi::Record)]
pub struct CertificateRequest {
    /// The common name.
    pub common_name: String,
    /// DNS names or email addresses, as subject alternative names.
    #[uniffi(default)]
    pub alt_names: Vec<String>,
    /// IP addresses, as subject alternative names.
    #[uniffi(default)]
    pub ip_sans: Vec<String>,
    /// URIs, as subject alternative names.
    #[uniffi(default)]
    pub uri_sans: Vec<String>,
    /// The lifetime; by default, the role's.
    #[uniffi(default = None)]
    pub ttl: Option<Seconds>,
}

impl From<CertificateRequest> for baokit_core::CertificateRequest {
    fn from(it: CertificateRequest) -> Self {
        let request = Self::new(it.common_name).alt_names(it.alt_names).ip_sans(it.ip_sans).uri_sans(it.uri_sans);
        it.ttl.into_iter().fold(request, |request, ttl| request.ttl(ttl.0))
    }
}

#[uniffi::export]
impl Client {
    /// Creates a database user, or reads a static role. `keep` also renews and replaces it.
    #[uniffi::method(default(timeout = None))]
    pub async fn lease(&self, uri: String, timeout: Option<Seconds>) -> Result<Leased> {
        Ok(self.run(self.core(timeout).lease(uri)).await?.into_ffi())
    }

    /// Renews a lease of the role `uri` for `increment` from now, by default the role's TTL.
    #[uniffi::method(default(increment = None, timeout = None))]
    pub async fn renew_lease(
        &self,
        uri: String,
        lease_id: String,
        increment: Option<Seconds>,
        timeout: Option<Seconds>,
    ) -> Result<Lease> {
        Ok(self.run(self.core(timeout).renew_lease(uri, &lease_id, increment.map(|time| time.0))).await?.into_ffi())
    }

    /// Revokes a lease of the role `uri`, which drops its database user.
    #[uniffi::method(default(timeout = None))]
    pub async fn revoke_lease(&self, uri: String, lease_id: String, timeout: Option<Seconds>) -> Result<()> {
        self.run(self.core(timeout).revoke_lease(uri, &lease_id)).await
    }

    /// Issues a certificate with a new private key from a PKI role.
    #[uniffi::method(default(timeout = None))]
    pub async fn issue(
        &self,
        uri: String,
        request: CertificateRequest,
        timeout: Option<Seconds>,
    ) -> Result<Certificate> {
        Ok(self.run(self.core(timeout).issue(uri, &request.into())).await?.into_ffi())
    }
}
