//! Reads the validity periods of node certificates, via a TLS handshake, and of CA certificates in a file.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use secrecy::ExposeSecret;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use x509_parser::parse_x509_certificate;

use crate::Client;
use crate::config::parse::without_mark;
use crate::config::{Origin, Pem, Scheme, Settings};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(15);

/// A certificate's validity period, in Unix time.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(serde::Deserialize))]
pub(super) struct Certificate {
    /// The node URL or file path that the certificate came from.
    pub of: String,
    pub begin: i64,
    pub end: i64,
}

impl Certificate {
    fn parse(of: &str, der: &[u8]) -> Option<Self> {
        let (_, certificate) = parse_x509_certificate(der).ok()?;
        let validity = certificate.validity();
        let (begin, end) = (validity.not_before.timestamp(), validity.not_after.timestamp());
        Some(Self { of: of.to_owned(), begin, end })
    }
}

/// Returns the DER certificate chain that `node` presents, leaf first. The chain is verified with the client's TLS
/// settings. The result is empty if that fails, the node doesn't use TLS, or a proxy is configured.
pub async fn shown_certificates(client: &Client, node: &Origin) -> Vec<Vec<u8>> {
    let settings = client.settings();
    if node.scheme() != Scheme::Https || settings.proxy().is_some() {
        return Vec::new();
    }
    let handshake = async {
        let host = node.host().trim_matches(['[', ']']).to_owned();
        let name = ServerName::try_from(settings.tls().server_name().unwrap_or(&host).to_owned()).ok()?;
        let connector = TlsConnector::from(Arc::new(crate::tls::config(settings.tls(), true).ok()?));
        let addresses = crate::host::dns::lookup(host, node.port()).await.ok()?;
        let stream = TcpStream::connect(addresses.as_slice()).await.ok()?;
        let stream = connector.connect(name, stream).await.ok()?;
        let presented = stream.get_ref().1.peer_certificates()?;
        Some(presented.iter().map(|der| der.to_vec()).collect())
    };
    timeout(HANDSHAKE_TIMEOUT, handshake).await.ok().flatten().unwrap_or_default()
}

pub(super) async fn of_node(client: &Client, node: &Origin) -> Vec<Certificate> {
    let presented = shown_certificates(client, node).await;
    presented.iter().filter_map(|der| Certificate::parse(node.as_str(), der)).collect()
}

/// Returns the certificate of the client's CAs that expires last. During a CA rotation, they include both the
/// old and the new one.
pub(super) fn latest_ca(settings: &Settings) -> Option<Certificate> {
    let (name, text) = match settings.tls().ca()? {
        Pem::File(path) => (path.as_str(), crate::tls::read(path.as_ref()).ok()?.to_vec()),
        Pem::Text(text) => ("the client's CA", without_mark(text.expose_secret()).into()),
    };
    let cas = CertificateDer::pem_slice_iter(&text).filter_map(|der| Certificate::parse(name, &der.ok()?));
    cas.max_by_key(|certificate| certificate.end)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Provider, SettingsBuilder};

    #[test]
    fn ca_file_may_have_a_byte_order_mark() {
        let pem = rcgen::generate_simple_self_signed([]).unwrap().cert.pem();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("\u{feff}{pem}")).unwrap();
        let path = file.path().to_str().unwrap();
        let builder = SettingsBuilder::new(Provider::OpenBao).url("https://127.0.0.1:1").token("token").ca_path(path);
        assert_eq!(latest_ca(&builder.build().unwrap()).unwrap().of, path);
    }

    #[test]
    fn ca_may_be_given_as_text() {
        let pem = rcgen::generate_simple_self_signed([]).unwrap().cert.pem();
        let builder = SettingsBuilder::new(Provider::OpenBao).url("https://127.0.0.1:1").token("token").ca_pem(pem);
        assert!(latest_ca(&builder.build().unwrap()).is_some());
    }
}
