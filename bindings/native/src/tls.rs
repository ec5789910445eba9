//! Builds the TLS client configuration: trusted CAs and the client certificate.

mod files;
mod verifier;

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::Arc;

use baokit_core::config::parse::without_mark;
use baokit_core::config::{ClientCertificate, Pem, Tls, credential_file_name};
use baokit_core::{Code, Error, Result};
use baokit_os::{MAX_PEM_FILE, open_regular, read_without_mark};
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use rustls_platform_verifier::Verifier;
use secrecy::ExposeSecret;
use zeroize::Zeroizing;

pub(crate) use self::files::Reloading;
use self::verifier::{ServerVerifier, TrustRoots};

/// Larger files in a CA directory are skipped.
const MAX_FILE_IN_DIRECTORY: usize = 1024 * 1024;

const NO_CERTIFICATE: &str = "it contains no certificate in PEM, saved as UTF-8";

/// PEM data, and the setting or file to name in errors. Zeroized on drop, since it may contain a key.
struct PemText {
    origin: String,
    text: Zeroizing<Vec<u8>>,
}

impl PemText {
    /// Loads inline PEM, a file, or all CA certificate files in a directory.
    fn load_ca(setting: &str, pem: &Pem) -> Result<Self> {
        Self::load(setting, pem, |setting, path| format!("{setting} {path}"))
    }

    /// Loads the client's key, or its certificate, which may include the key.
    fn load_credential(setting: &str, pem: &Pem) -> Result<Self> {
        Self::load(setting, pem, credential_file_name)
    }

    fn load(setting: &str, pem: &Pem, name_file: fn(&str, &str) -> String) -> Result<Self> {
        let (origin, text) = match pem {
            Pem::Text(text) => (setting.to_owned(), Ok(Zeroizing::new(without_mark(text.expose_secret()).into()))),
            Pem::File(path) => (name_file(setting, path), read(Path::new(path))),
        };
        match text {
            Ok(text) => Ok(Self { origin, text }),
            Err(error) => Err(Error::new(Code::InvalidSetting).about(origin).because(error.to_string())),
        }
    }

    fn certificates(&self) -> Result<Vec<CertificateDer<'static>>> {
        let certificates: Vec<_> = CertificateDer::pem_slice_iter(&self.text)
            .collect::<Result<_, _>>()
            .map_err(|_| self.unparsable("it isn't PEM"))?;
        if certificates.is_empty() { Err(self.invalid(NO_CERTIFICATE)) } else { Ok(certificates) }
    }

    fn key(&self) -> Result<PrivateKeyDer<'static>> {
        const REASON: &str = "it contains no unencrypted private key in PEM; \
            add the key to the certificate file, or set OPENBAO_CLIENT_KEY to the key file";
        PrivateKeyDer::from_pem_slice(&self.text).map_err(|_| self.unparsable(REASON))
    }

    /// Like [`Self::invalid`], but names an encrypted key as the cause if there is one.
    fn unparsable(&self, reason: &'static str) -> Error {
        const ENCRYPTED: &str = "the private key is encrypted, and there is no setting for a passphrase; \
            decrypt it with `openssl pkey -in KEY -out NEW_KEY`";
        let contains = |mark: &[u8]| self.text.windows(mark.len()).any(|it| it == mark);
        let is_encrypted = contains(b"BEGIN ENCRYPTED PRIVATE KEY") || contains(b"Proc-Type: 4,ENCRYPTED");
        self.invalid(if is_encrypted { ENCRYPTED } else { reason })
    }

    fn invalid(&self, reason: &'static str) -> Error {
        Error::new(Code::InvalidSetting).about(self.origin.clone()).because(reason)
    }
}

/// Reads a PEM file, or the CA certificates in a directory.
///
/// It removes a byte-order mark, which would make the parser skip the first block.
pub(crate) fn read(path: &Path) -> io::Result<Zeroizing<Vec<u8>>> {
    if !path.is_dir() {
        return read_without_mark(File::open(path)?, MAX_PEM_FILE);
    }
    let mut all = Zeroizing::new(Vec::new());
    for entry in fs::read_dir(path)? {
        // Follow symlinks, and skip files that aren't CA certificates, such as keys or scripts.
        let text = open_regular(entry?.path()).and_then(|file| read_without_mark(file, MAX_FILE_IN_DIRECTORY));
        if let Ok(text) = text
            && has_only_ca_certificates(&text)
        {
            all.extend_from_slice(&text);
            all.push(b'\n');
        }
    }
    Ok(all)
}

fn has_only_ca_certificates(text: &[u8]) -> bool {
    let mut roots = RootCertStore::empty();
    let mut certificates = CertificateDer::pem_slice_iter(text);
    certificates.all(|certificate| certificate.is_ok_and(|it| roots.add(it).is_ok())) && !roots.is_empty()
}

/// Builds the TLS configuration for all nodes and the proxy. `is_secure` is `true` if any of them uses HTTPS.
pub(crate) fn config(tls: &Tls, is_secure: bool) -> Result<ClientConfig> {
    // Keep the application's own TLS working: rustls panics if two providers are compiled in and none is installed.
    // This doesn't replace a provider that is already installed.
    let _ = provider().install_default();
    if is_secure {
        return secure_config(tls);
    }
    // Only warn: container images set SSL_CERT_FILE globally, even if the file contains no certificate.
    if let Err(error) = check_unused(tls) {
        tracing::warn!("{} can't be used, but plain HTTP doesn't need it", error.subject().unwrap_or("TLS"));
    }
    // No CA certificates are loaded, so that plain HTTP also works on machines without any.
    Ok(builder()?.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
}

/// Checks TLS settings that no connection uses. Parses only the first CA, because a whole bundle takes a millisecond.
fn check_unused(tls: &Tls) -> Result<()> {
    if tls.client().is_some() {
        return secure_config(tls).map(drop);
    }
    let Some(ca) = tls.ca().filter(|_| tls.verify()) else { return Ok(()) };
    let ca = PemText::load_ca(tls.ca_setting(), ca)?;
    CertificateDer::from_pem_slice(&ca.text).map(drop).map_err(|_| ca.invalid(NO_CERTIFICATE))
}

fn builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>> {
    ClientConfig::builder_with_provider(Arc::new(provider())).with_safe_default_protocol_versions().map_err(tls_error)
}

fn secure_config(tls: &Tls) -> Result<ClientConfig> {
    let trust_roots = if tls.verify() { Some(trusted(tls)?) } else { None };
    let can_change = trust_roots.as_ref().is_some_and(Reloading::can_change);
    let verifier = ServerVerifier::new(provider().signature_verification_algorithms, trust_roots, tls.server_name())?;
    let builder = builder()?.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let mut config = match tls.client() {
        None => builder.with_no_client_auth(),
        Some(ClientCertificate { certificate, key }) => {
            let settings = tls.client_settings();
            let certificate = PemText::load_credential(settings.0, certificate)?;
            let key = PemText::load_credential(settings.1, key)?;
            builder
                .with_client_auth_cert(certificate.certificates()?, key.key()?)
                .map_err(|error| unusable_pair(&error, &certificate, &key))?
        }
    };
    if can_change {
        // Disable resumption, which skips certificate verification: a session could outlive the removal of its CA.
        config.resumption = Resumption::disabled();
    }
    Ok(config)
}

/// Explains why rustls rejected a client certificate or its key.
fn unusable_pair(error: &rustls::Error, certificate: &PemText, key: &PemText) -> Error {
    match error {
        rustls::Error::InconsistentKeys(_) => certificate.invalid("certificate and key don't match"),
        // rustls has no variant for this error of webpki.
        rustls::Error::InvalidCertificate(cause) if format!("{cause:?}").contains("UnsupportedCertVersion") => {
            certificate.invalid(
                "the certificate is X.509 v1, and only v3 is supported; issue it again with an extension such as \
                 extendedKeyUsage=clientAuth, which `openssl x509 -req` takes from -extfile",
            )
        }
        rustls::Error::InvalidCertificate(_) => certificate
            .invalid("the certificate is malformed, or has an unsupported critical extension; issue it again"),
        _ => {
            key.invalid("the key is malformed or unsupported; use RSA with 2048 to 4096 bits, P-256, P-384 or Ed25519")
        }
    }
}

/// Loads the configured CAs, or the system's if none are configured.
fn trusted(tls: &Tls) -> Result<Reloading<TrustRoots>> {
    let Some(ca) = tls.ca().cloned() else {
        return Reloading::new([], || {
            let verifier = Verifier::new(Arc::new(provider())).map_err(no_system_cas)?;
            Ok(TrustRoots { verifier: Arc::new(verifier), user_certificates: Vec::new() })
        });
    };
    let setting = tls.ca_setting().to_owned();
    Reloading::new([&ca.clone()], move || {
        let (ca, mut roots) = (PemText::load_ca(&setting, &ca)?, RootCertStore::empty());
        let user_certificates = ca.certificates()?;
        for certificate in &user_certificates {
            roots.add(certificate.clone()).map_err(|_| ca.invalid("a certificate in it can't be used as a CA"))?;
        }
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::new(provider())).build();
        Ok(TrustRoots { verifier: verifier.map_err(|_| ca.invalid("it can't be used"))?, user_certificates })
    })
}

fn no_system_cas(error: rustls::Error) -> Error {
    Error::new(Code::InvalidSetting).about("TLS").because(format!(
        "the system's CAs can't be loaded ({error}); install the package ca-certificates, or pass the server's CA as \
         ca_path, or in OPENBAO_CACERT if the client is configured from the environment"
    ))
}

fn tls_error(error: rustls::Error) -> Error {
    Error::new(Code::InvalidSetting).about("TLS").because(error.to_string())
}

/// Returns the crypto provider for baokit's own connections.
pub(crate) fn provider() -> CryptoProvider {
    #[cfg(feature = "aws-lc-rs")]
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    #[cfg(not(feature = "aws-lc-rs"))]
    #[expect(deprecated, reason = "the feature `ring` selects it, although it has no post-quantum key exchange")]
    let provider = rustls::crypto::ring::default_provider();
    provider
}
