//! Extracts a request's client certificate (RFC 8705), sent directly or through a TLS-terminating proxy.
//!
//! The certificate is not parsed: the TLS handshake has proved that the client holds its key, and tokens identify it
//! by its hash.

use std::net::IpAddr;

use base16ct::mixed;
use base64ct::{Base64, Encoding};
use percent_encoding::percent_decode_str;
use sha2::{Digest, Sha256};

use super::jws::encode;
use crate::caller::SenderKey;
use crate::settings::Settings;
use crate::{Code, Error, Result};

/// The maximum header length, in bytes.
const MAX_HEADER: usize = 32 * 1024;
const BEGIN: &str = "-----BEGIN CERTIFICATE-----";
const END: &str = "-----END CERTIFICATE-----";

/// Returns the thumbprint of the client certificate, or `None` if the request has no certificate.
///
/// `direct` is the TLS connection's certificate in DER, `peer` is the remote address, and `headers` are all values of
/// `FORWARDED_CLIENT_CERT_HEADER`.
///
/// If the peer is in `TRUSTED_PROXY_CIDRS`, only the header is used, since the connection's certificate belongs to the
/// proxy. For any other peer, the header is ignored. The proxy must overwrite a header sent by the client.
///
/// The supported formats are RFC 9440 (`:…:`), PEM or URL-encoded PEM (nginx, Apache, AWS), base64 DER (HAProxy,
/// Traefik), and the certificate's hash (`X-Forwarded-Client-Cert` from Envoy and Istio). In a chain, the first
/// certificate is the client's. An empty value, `::` and `(null)` mean no certificate.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::{bearer::certificate, settings::Settings};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let settings = Settings::from_lookup(|key| match key {
///     "FORWARDED_CLIENT_CERT_HEADER" => Some("Client-Cert".to_owned()),
///     "TRUSTED_PROXY_CIDRS" => Some("10.0.0.0/8".to_owned()),
///     _ => None,
/// })?;
/// let header = [":MAIFAA==:"];
/// assert!(certificate::of_request(&settings, None, Some("10.1.2.3".parse()?), &header)?.is_some());
/// assert!(certificate::of_request(&settings, None, Some("192.0.2.1".parse()?), &header)?.is_none());
/// # Ok(())
/// # }
/// ```
///
/// # Errors
/// [`Code::InvalidRequest`] if a trusted proxy's header is repeated, longer than 32 KiB or in an unsupported format, or
/// if `direct` is not DER.
pub fn of_request(
    settings: &Settings,
    direct: Option<&[u8]>,
    peer: Option<IpAddr>,
    headers: &[&str],
) -> Result<Option<SenderKey>> {
    if settings.certificate_header.is_none() || !settings.trusts(peer) {
        return direct.map(thumbprint).transpose();
    }
    match headers {
        [] => Ok(None),
        [header] if is_single_value(header) => match header.split_once("Hash=") {
            Some((_, rest)) => hash_of_envoy(rest).map(Some),
            None => forwarded(header.trim_ascii())?.as_deref().map(thumbprint).transpose(),
        },
        _ => Err(unreadable("the header was sent more than once, so the proxy must be configured to replace it")),
    }
}

/// Returns `true` if `header` has `, ` only inside closed quotes, as in Envoy's `Subject="O=Acme\, Inc."`. Anywhere else,
/// it separates the values of a repeated header.
pub(crate) fn is_single_value(header: &str) -> bool {
    if !header.contains(", ") {
        return true;
    }
    let mut is_quoted = false;
    let mut characters = header.chars();
    while let Some(character) = characters.next() {
        match character {
            '"' => is_quoted = !is_quoted,
            '\\' if is_quoted => {
                characters.next();
            }
            ',' if !is_quoted && characters.as_str().starts_with(' ') => return false,
            _ => {}
        }
    }
    !is_quoted
}

fn thumbprint(der: &[u8]) -> Result<SenderKey> {
    let is_one = is_der(der).then(|| SenderKey::CertificateThumbprint(encode(&Sha256::digest(der))));
    is_one.ok_or_else(|| unreadable("it is not DER"))
}

/// Parses the thumbprint in Envoy's `By=…;Hash=…;Subject="…"`. `rest` is everything after the first `Hash=`.
///
/// A second `Hash=` is rejected. The caller could have injected it, either through a proxy that appends to the header
/// or through the names in its certificate, which Envoy does not escape.
fn hash_of_envoy(rest: &str) -> Result<SenderKey> {
    if rest.contains("Hash=") {
        return Err(unreadable("the header has several hashes: only the edge proxy may set it (SANITIZE_SET)"));
    }
    match mixed::decode_vec(rest.split([';', ',']).next().unwrap_or_default()) {
        Ok(hash) if hash.len() == 32 => Ok(SenderKey::CertificateThumbprint(encode(&hash))),
        _ => Err(unreadable("its Hash is not a hex-encoded SHA-256 hash")),
    }
}

fn unreadable(reason: &'static str) -> Error {
    Error::new(Code::InvalidRequest).because(format!("the client certificate can't be read: {reason}"))
}

/// Decodes the first certificate in the header to DER. Returns `None` if the proxy reports no certificate.
fn forwarded(header: &str) -> Result<Option<Vec<u8>>> {
    if header.len() > MAX_HEADER {
        return Err(unreadable("the header is longer than 32 KiB"));
    }
    if header.is_empty() || header == "::" || header == "(null)" {
        return Ok(None);
    }
    if let Some(rest) = header.strip_prefix(':') {
        let bytes = rest.strip_suffix(':').ok_or_else(|| unreadable("the closing colon is missing"))?;
        return base64(bytes).map(Some);
    }
    // Don't decode `+` as a space: it is part of the base64 alphabet.
    let text = percent_decode_str(header).decode_utf8().map_err(|_| unreadable("it is not UTF-8"))?;
    let body = match text.trim_ascii_start().strip_prefix(BEGIN) {
        Some(rest) => rest
            .split_once(END)
            .map(|(body, _)| body)
            .ok_or_else(|| unreadable("the last line of the PEM is missing"))?,
        None => text.split(',').next().unwrap_or_default(),
    };
    let body: String = body.chars().filter(|character| !character.is_ascii_whitespace()).collect();
    base64(&body).map(Some)
}

fn base64(text: &str) -> Result<Vec<u8>> {
    Base64::decode_vec(text).map_err(|_| unreadable("it is not valid base64"))
}

/// Returns `true` if `bytes` is a single SEQUENCE with no trailing data (X.690, section 8.1.3).
fn is_der(bytes: &[u8]) -> bool {
    let [0x30, first, rest @ ..] = bytes else { return false };
    let (size, content) = match usize::from(*first) {
        size @ 0..0x80 => (Some(size), rest),
        form => {
            let Some((digits, content)) = rest.split_at_checked(form - 0x80) else { return false };
            let number = |digits: &[u8]| digits.iter().fold(0, |size, digit| size << 8 | usize::from(*digit));
            ((1..=3).contains(&digits.len()).then(|| number(digits)), content)
        }
    };
    size == Some(content.len())
}
