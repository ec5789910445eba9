//! TLS: the server's certificate, and the authority of client certificates.

use std::sync::{Arc, PoisonError, RwLock};

use baokit::service::TlsFiles;
use tokio_rustls::TlsAcceptor;

use crate::Error;

/// Accepts TLS connections with the certificates of the files, as they were read last.
#[derive(Clone)]
pub struct Tls {
    files: Arc<TlsFiles>,
    acceptor: Arc<RwLock<TlsAcceptor>>,
}

impl Tls {
    /// Reads the files.
    pub fn new(files: TlsFiles) -> Result<Self, Error> {
        let acceptor = Arc::new(RwLock::new(acceptor(&files)?));
        Ok(Self { files: Arc::new(files), acceptor })
    }

    /// The acceptor for the next connection.
    pub fn acceptor(&self) -> TlsAcceptor {
        self.acceptor.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Reads the files again. If they can't be used, nothing changes.
    pub fn reload(&self) -> Result<(), Error> {
        let new = acceptor(&self.files)?;
        *self.acceptor.write().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(())
    }
}

fn acceptor(files: &TlsFiles) -> Result<TlsAcceptor, Error> {
    Ok(TlsAcceptor::from(Arc::new(files.load()?)))
}
