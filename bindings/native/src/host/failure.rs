//! Classifies reqwest errors.

use std::error::Error as StdError;
use std::{io, iter};

use baokit_core::Cause;
use baokit_core::http::{Failure, FailureKind};

use crate::threads::NoThread;
use crate::transfer::ReaderFailed;

/// Converts a reqwest error into a failure whose kind shows how far the request got.
pub(super) fn failure(error: &reqwest::Error) -> Failure {
    if let Some(ReaderFailed(failure)) = causes(error).find_map(|cause| cause.downcast_ref()) {
        return failure.clone();
    }
    if error.is_connect() && error.is_timeout() {
        return Failure::new(FailureKind::Connect, "DNS, the connection or the TLS handshake timed out");
    }
    let reason = innermost(error);
    // A TLS 1.3 server verifies the client certificate after the client has finished its handshake, so these alerts
    // aren't connection errors for reqwest. They still mean that the request wasn't executed.
    if causes(error).filter_map(rustls_error).any(is_certificate_alert) {
        return Failure::client_certificate(reason);
    }
    let kind = if error.is_builder() {
        FailureKind::BeforeSend
    } else if let Some(kind) = causes(error).filter_map(rustls_error).find_map(|cause| tls_failure(error, cause)) {
        kind
    } else if reason.ends_with("proxy authorization required") {
        // hyper-util's message for a 407 response to `CONNECT`. Its error type is private.
        FailureKind::ProxyDenied
    } else if error.is_connect() {
        FailureKind::Connect
    } else if reason == "invalid HTTP version parsed" {
        // hyper's message for a non-HTTP response, such as a TLS alert.
        FailureKind::NotHttp
    } else {
        FailureKind::AfterSend
    };
    Failure::new(kind, reason).caused_by(causes(error).filter_map(rustls_error).find_map(certificate_problem))
}

/// Returns why the server's certificate was rejected, if it is one of the common causes.
fn certificate_problem(error: &rustls::Error) -> Option<Cause> {
    use rustls::CertificateError as Problem;
    let rustls::Error::InvalidCertificate(problem) = error else { return None };
    match problem {
        Problem::UnknownIssuer => Some(Cause::UntrustedIssuer),
        // A self-signed certificate is usually marked as a CA. rustls has no variant for this error of webpki.
        Problem::Other(other) if format!("{other:?}").contains("CaUsedAsEndEntity") => Some(Cause::UntrustedIssuer),
        Problem::NotValidForName | Problem::NotValidForNameContext { .. } => Some(Cause::WrongHostName),
        Problem::Expired | Problem::ExpiredContext { .. } => Some(Cause::CertificateDates),
        Problem::NotValidYet | Problem::NotValidYetContext { .. } => Some(Cause::CertificateDates),
        _ => None,
    }
}

/// Returns `true` if the host name wasn't resolved because no thread could be started.
pub(super) fn is_thread_limit(error: &reqwest::Error) -> bool {
    causes(error).any(|cause| cause.is::<NoThread>())
}

/// Classifies a TLS handshake failure, or returns `None` for any other TLS error, which could arrive mid-response.
fn tls_failure(error: &reqwest::Error, cause: &rustls::Error) -> Option<FailureKind> {
    use rustls::{AlertDescription, Error, InvalidMessage};
    match cause {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) if error.is_connect() => Some(FailureKind::NotTls),
        // Like a certificate alert, this one can follow a TLS 1.3 handshake. It has other causes too, such as an
        // unknown host name, so it gets no advice about the client certificate.
        Error::AlertReceived(AlertDescription::AccessDenied) => Some(FailureKind::Tls),
        _ if error.is_connect() => Some(FailureKind::Tls),
        _ => None,
    }
}

fn is_certificate_alert(error: &rustls::Error) -> bool {
    use rustls::AlertDescription as Alert;
    let rustls::Error::AlertReceived(alert) = error else { return false };
    matches!(
        alert,
        Alert::CertificateRequired
            | Alert::BadCertificate
            | Alert::UnsupportedCertificate
            | Alert::CertificateRevoked
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnknownCA
    )
}

/// Extracts a rustls error from possibly nested `io::Error`s, whose `source` skips the wrapped error.
fn rustls_error<'a>(mut cause: &'a (dyn StdError + 'static)) -> Option<&'a rustls::Error> {
    while let Some(wrapper) = cause.downcast_ref::<io::Error>() {
        cause = wrapper.get_ref()?;
    }
    cause.downcast_ref()
}

fn causes(error: &reqwest::Error) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    iter::successors(error.source(), |error: &&(dyn StdError + 'static)| (*error).source())
}

/// Returns the root cause, from the OS or the TLS library. The outer errors only repeat the address.
pub(crate) fn innermost(error: &reqwest::Error) -> String {
    causes(error).last().map_or_else(|| "the HTTP library gave no reason".to_owned(), ToString::to_string)
}
