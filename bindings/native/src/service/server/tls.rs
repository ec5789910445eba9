//! Loads the server's certificate and the CA for client certificates.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use zeroize::Zeroizing;

use super::invalid;
use crate::Result;
use crate::service::file_io::MAX_FILE;

/// The files set in `TLS_CERT`, `TLS_KEY` and `TLS_CLIENT_CA`.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    pub(super) certificate: PathBuf,
    pub(super) key: PathBuf,
    pub(super) client_ca: Option<PathBuf>,
}

impl TlsFiles {
    /// Reads the files and builds the TLS configuration of an HTTP/1.1 server.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`](crate::Code::InvalidSetting), which names the variable of the file that can't be used.
    pub fn load(&self) -> Result<ServerConfig> {
        let provider = Arc::new(crate::tls::provider());
        let builder = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let builder = builder.map_err(|error| invalid("TLS_CERT", error))?;
        let builder = match &self.client_ca {
            Some(path) => {
                let mut roots = RootCertStore::empty();
                for certificate in certificates("TLS_CLIENT_CA", path)? {
                    roots.add(certificate).map_err(|error| invalid("TLS_CLIENT_CA", error))?;
                }
                let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
                // The handshake doesn't require a client certificate. Only certificate-bound access tokens do.
                let verifier = verifier.allow_unauthenticated().build();
                builder.with_client_cert_verifier(verifier.map_err(|error| invalid("TLS_CLIENT_CA", error))?)
            }
            None => builder.with_no_client_auth(),
        };
        // Discard the PEM parser's error, which quotes the file.
        let key = PrivateKeyDer::from_pem_slice(&read("TLS_KEY", &self.key)?);
        let key = key.map_err(|_| invalid("TLS_KEY", "the file has no private key in PEM"))?;
        let config = builder.with_single_cert(certificates("TLS_CERT", &self.certificate)?, key);
        let mut config =
            config.map_err(|error| invalid("TLS_CERT", format!("it can't be used with TLS_KEY: {error}")))?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(config)
    }
}

fn certificates(key: &'static str, path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    match CertificateDer::pem_slice_iter(&read(key, path)?).collect::<Result<Vec<_>, _>>() {
        Ok(certificates) if !certificates.is_empty() => Ok(certificates),
        Ok(_) => Err(invalid(key, "the file has no certificate in PEM, saved as UTF-8")),
        Err(_) => Err(invalid(key, "the file isn't valid PEM")),
    }
}

/// Reads a PEM file without its byte-order mark.
fn read(key: &'static str, path: &Path) -> Result<Zeroizing<Vec<u8>>> {
    let pem = File::open(path).and_then(|file| baokit_os::read_without_mark(file, MAX_FILE));
    pem.map_err(|error| invalid(key, format!("the file can't be read: {error}")))
}
