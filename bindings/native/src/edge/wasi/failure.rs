//! Classifies the errors of `wasi:http`. A request counts as sent unless its error proves otherwise.

use baokit_core::http::{Failure, FailureKind, Request};

use super::types::ErrorCode;
use crate::edge::rejected;

const DENIED_ADVICE: &str = "allow the server's address in the runtime, as with Spin's allowed_outbound_hosts";

const TLS_ADVICE: &str =
    "check that the port uses TLS, and that the runtime trusts the certificate; wasmtime trusts only public CAs";

/// Returns the failure of a request that got no response.
pub(super) fn classify(code: &ErrorCode, request: &Request) -> Failure {
    let not_connected = |reason| Failure::new(FailureKind::Connect, reason);
    match code {
        ErrorCode::HttpRequestDenied | ErrorCode::DestinationIpProhibited => {
            Failure::new(FailureKind::Denied, "the runtime denied the request").with_advice(DENIED_ADVICE)
        }
        ErrorCode::HttpRequestMethodInvalid => rejected("the method"),
        ErrorCode::HttpRequestUriInvalid | ErrorCode::HttpRequestUriTooLong => rejected("the URL"),

        ErrorCode::DnsTimeout | ErrorCode::DnsError(_) | ErrorCode::DestinationNotFound => {
            not_connected("the host name couldn't be resolved")
        }
        ErrorCode::DestinationUnavailable | ErrorCode::DestinationIpUnroutable => {
            not_connected("the host is unreachable")
        }
        ErrorCode::ConnectionRefused => not_connected("the connection was refused"),
        ErrorCode::ConnectionTimeout => not_connected("the connect timed out"),
        ErrorCode::ConnectionLimitReached => not_connected("the runtime's connection limit was reached"),

        ErrorCode::TlsCertificateError => {
            Failure::new(FailureKind::Tls, "the runtime rejected the certificate").with_advice(TLS_ADVICE)
        }
        // wasmtime 48 reports every failed handshake this way, also one that a load balancer has closed. WASI allows
        // these codes after the request was sent too, so a change counts as sent. Reads and logins may be repeated,
        // and get the more useful error.
        ErrorCode::TlsProtocolError | ErrorCode::TlsAlertReceived(_) => {
            let kind = if request.is_change() { FailureKind::AfterSend } else { FailureKind::TlsUnclear };
            Failure::new(kind, "the runtime reported a TLS error").with_advice(TLS_ADVICE)
        }

        ErrorCode::ConnectionReadTimeout | ErrorCode::ConnectionWriteTimeout | ErrorCode::HttpResponseTimeout => {
            Failure::new(FailureKind::Timeout, "the runtime's own timeout expired")
        }
        // An internal error can quote the URL, whose query may hold a credential.
        other => {
            Failure::new(FailureKind::AfterSend, format!("the runtime reported {other}").replace(request.target(), ""))
        }
    }
}

/// Returns the failure of a response whose body ended early.
pub(super) fn truncated() -> Failure {
    Failure::new(FailureKind::Body, "the response ended before its body was complete")
}
