//! Serves a kept certificate to rustls, or as a file.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use baokit_core::{Code, Error, KeptValue, Result};
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use tokio::sync::watch;
use zeroize::Zeroizing;

use super::{AbortOnDrop, Kept, runtime};
use crate::boxed::{self, BoxFuture};

/// The delay before a failed write is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

impl Kept {
    /// Returns a rustls resolver, for servers and clients, that presents the current certificate in each handshake.
    ///
    /// ```no_run
    /// # type Builder = rustls::ConfigBuilder<rustls::ServerConfig, rustls::WantsVerifier>;
    /// # async fn example(client: baokit::Client, builder: Builder) -> baokit::Result<()> {
    /// let request = baokit::CertificateRequest::new("app.example.com");
    /// let certificate = client.keep_certificate("openbao+pki://pki/web", &request).await?;
    /// // `builder` comes from `rustls::ServerConfig::builder_with_provider`.
    /// let config = builder.with_no_client_auth().with_cert_resolver(certificate.resolver()?);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`Code::WrongType`] if the value isn't a certificate with a key that rustls supports.
    pub fn resolver(&self) -> Result<Arc<CertificateResolver>> {
        let value = self.current()?;
        let parsed = Mutex::new((value.generation, certified_key(&value)?));
        Ok(Arc::new(CertificateResolver { kept: self.clone(), parsed }))
    }

    /// Writes the private key, the certificate and its CA chain to one PEM file, and replaces the file atomically with
    /// each new certificate. On Unix, only its owner can read it. [`Kept::changes`] yields after the file is written.
    ///
    /// Give a server this path as both its certificate and its key: two separate files can't be replaced together.
    ///
    /// # Errors
    /// [`Code::LocalIo`] if the first write fails. Later failures are logged and retried.
    pub async fn write_pem(&self, path: impl Into<PathBuf>) -> Result<CertificateFile> {
        let (runtime, kept, path) = (runtime("write_pem")?, self.clone(), path.into());
        let mut written = write(&path, &*self.current()?).await?;
        let (attempted, file) = watch::channel(written);
        self.files().push(file);
        let task = runtime.spawn(async move {
            let mut has_warned = false;
            while let Ok(value) = boxed::kept::next_change(&kept.0.core, written).await {
                let result = write(&path, &value).await;
                attempted.send_replace(value.generation);
                match result {
                    Ok(generation) => (written, has_warned) = (generation, false),
                    Err(error) => {
                        if !std::mem::replace(&mut has_warned, true) {
                            tracing::warn!(
                                "{error}; the file keeps the previous certificate, and the write is retried"
                            );
                        }
                        tokio::time::sleep(RETRY_DELAY).await;
                    }
                }
            }
        });
        Ok(CertificateFile { _task: AbortOnDrop(task.abort_handle()) })
    }
}

/// Keeps a certificate file up to date until it is dropped. The file remains. See [`Kept::write_pem`].
#[derive(Debug)]
#[must_use = "the file is only updated while this value exists"]
pub struct CertificateFile {
    _task: AbortOnDrop,
}

/// Presents a kept certificate. Without a valid one, as after a long outage, handshakes fail. See [`Kept::resolver`].
#[derive(Debug)]
pub struct CertificateResolver {
    kept: Kept,
    /// The last generation that was parsed.
    parsed: Mutex<(u64, Arc<CertifiedKey>)>,
}

impl CertificateResolver {
    fn current(&self) -> Option<Arc<CertifiedKey>> {
        let value = self.kept.current().ok()?;
        let mut parsed = self.parsed.lock().unwrap_or_else(PoisonError::into_inner);
        if parsed.0 < value.generation {
            *parsed = (value.generation, certified_key(&value).inspect_err(|error| tracing::warn!("{error}")).ok()?);
        }
        Some(parsed.1.clone())
    }
}

impl ResolvesServerCert for CertificateResolver {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.current()
    }
}

impl ResolvesClientCert for CertificateResolver {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.current()
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Returns the key, the certificate and its chain as PEM.
fn pem(value: &KeptValue) -> Result<Zeroizing<String>> {
    let chain = value.value.expose().get("ca_chain").and_then(|chain| chain.as_array());
    let mut blocks = vec![value.expose_field("private_key")?, value.expose_field("certificate")?];
    blocks.extend(chain.into_iter().flatten().filter_map(|ca| ca.as_str()));
    blocks.push("");
    Ok(Zeroizing::new(blocks.join("\n")))
}

fn certified_key(value: &KeptValue) -> Result<Arc<CertifiedKey>> {
    let unusable = |reason: String| Error::new(Code::WrongType).about("the certificate").because(reason);
    // The parser's errors can quote a line of the key.
    let not_pem = |_| unusable("it isn't PEM".to_owned());
    let pem = pem(value)?;
    let chain = CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<_, _>>().map_err(not_pem)?;
    let key = PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(not_pem)?;
    CertifiedKey::from_der(chain, key, &crate::tls::provider())
        .map(Arc::new)
        .map_err(|error| unusable(error.to_string()))
}

/// Writes the value, and returns its generation.
async fn write(path: &Path, value: &KeptValue) -> Result<u64> {
    let (target, pem) = (path.to_owned(), pem(value)?);
    // Boxed, so that the compiler doesn't descend into it from the application's task.
    let writing: BoxFuture<'_, _> = Box::pin(crate::threads::run_or_inline(move || replace(&target, pem.as_bytes())));
    let written = writing.await;
    let failure =
        |error: io::Error| Error::new(Code::LocalIo).about(path.display().to_string()).because(error.to_string());
    written.unwrap_or_else(Err).map(|()| value.generation).map_err(failure)
}

fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let (replacement, mut file) = baokit_os::Replacement::create(path)?;
    file.write_all(content)?;
    replacement.commit(file)
}
