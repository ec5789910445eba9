//! TLS configuration: the server certificate and the CA for client certificates.

use std::sync::{Arc, PoisonError, RwLock};

use baokit::service::TlsFiles;
use tokio_rustls::TlsAcceptor;

use crate::Error;

/// Accepts TLS connections using the most recently loaded certificates.
#[derive(Clone)]
pub struct Tls {
    files: Arc<TlsFiles>,
    acceptor: Arc<RwLock<TlsAcceptor>>,
}

impl Tls {
    /// Loads the certificate files.
    pub fn new(files: TlsFiles) -> Result<Self, Error> {
        let acceptor = Arc::new(RwLock::new(acceptor(&files)?));
        Ok(Self { files: Arc::new(files), acceptor })
    }

    /// Returns the acceptor for a new connection.
    pub fn acceptor(&self) -> TlsAcceptor {
        self.acceptor.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reloads the files. On failure, the current certificates stay in use.
    pub fn reload(&self) -> Result<(), Error> {
        let new = acceptor(&self.files)?;
        *self.acceptor.write().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(())
    }
}

fn acceptor(files: &TlsFiles) -> Result<TlsAcceptor, Error> {
    Ok(TlsAcceptor::from(Arc::new(files.load()?)))
}
