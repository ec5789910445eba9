//! Verifies a server certificate's chain, name and validity period.

use std::sync::Arc;
use std::time::Duration;

use baokit_core::{Code, Error, Result};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, SignatureScheme};

use super::Reloading;

/// The CAs that are trusted to sign server certificates.
pub(super) struct TrustRoots {
    pub verifier: Arc<dyn ServerCertVerifier>,
    /// The configured CA certificates. A server may present one of them directly: webpki alone would reject a
    /// self-signed certificate that is marked as a CA.
    pub user_certificates: Vec<CertificateDer<'static>>,
}

/// Verifies certificates according to the client's settings. Handshake signatures are always checked.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    algorithms: WebPkiSupportedAlgorithms,
    /// The trusted CAs, or `None` to accept any certificate (`VAULT_VERIFY_SSL=false`).
    trust_roots: Option<Reloading<TrustRoots>>,
    /// The expected server name, if it differs from the host in the URL.
    name: Option<ServerName<'static>>,
}

impl ServerVerifier {
    pub fn new(
        algorithms: WebPkiSupportedAlgorithms,
        trust_roots: Option<Reloading<TrustRoots>>,
        name: Option<&str>,
    ) -> Result<Self> {
        let illegal = |_| {
            Error::new(Code::InvalidSetting)
                .about("the TLS server name")
                .because("it isn't a valid host name or IP address")
        };
        let name = name.map(|name| ServerName::try_from(name.to_owned())).transpose().map_err(illegal)?;
        Ok(Self { algorithms, trust_roots, name })
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(trust_roots) = &self.trust_roots else { return Ok(ServerCertVerified::assertion()) };
        let (trust_roots, name) = (trust_roots.current(), self.name.as_ref().unwrap_or(name));
        let verify = |at| trust_roots.verifier.verify_server_cert(certificate, intermediates, name, ocsp, at);
        let result = verify(now);
        if result.is_ok() || is_out_of_date(&result) || !trust_roots.user_certificates.contains(certificate) {
            return result;
        }
        // The certificate is explicitly trusted, but must not be expired. Verify it again at a time in the far future:
        // an expiry error shows that the verifier checks dates first, so the certificate passed that check for `now`.
        if !is_out_of_date(&verify(UnixTime::since_unix_epoch(Duration::MAX))) {
            return result;
        }
        verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn is_out_of_date(result: &Result<ServerCertVerified, rustls::Error>) -> bool {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    let Err(rustls::Error::InvalidCertificate(error)) = result else { return false };
    matches!(error, Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. })
}
