//! Node addresses in canonical form: scheme, host, port and an optional path prefix, or a Unix socket.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;
use std::sync::Arc;

use crate::error::{Code, Error, Reason, Result};

/// The maximum length of a DNS name, in bytes.
const MAX_HOST_BYTES: usize = 253;
/// The maximum length of a DNS label, in bytes.
const MAX_LABEL_BYTES: usize = 63;
/// The prefix of a Unix socket address.
const SOCKET_PREFIX: &str = "unix://";

/// The address of a node: `scheme://host:port`, with a path prefix if OpenBao is behind a reverse proxy, or
/// `unix:///path` for the socket of an agent or proxy.
///
/// The address is canonical: lowercase scheme and host, an explicit port, and IPv6 in brackets and RFC 5952 form. Two
/// origins are equal if and only if they refer to the same address.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::Origin;
///
/// # fn main() -> baokit_core::Result<()> {
/// assert_eq!(Origin::parse("HTTPS://Vault.example/")?.as_str(), "https://vault.example:443");
/// let proxied = Origin::parse("https://apps.example/openbao/")?;
/// assert_eq!((proxied.host(), proxied.prefix()), ("apps.example", "/openbao"));
/// assert_eq!(Origin::parse("unix:///run/openbao/agent.sock")?.socket(), Some("/run/openbao/agent.sock"));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Origin {
    text: Arc<str>,
    port: u16,
    scheme: Scheme,
}

/// The URL scheme of an [`Origin`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// HTTP without TLS.
    Http,
    /// HTTP over TLS.
    Https,
}

impl Scheme {
    /// Returns `http` or `https`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::Https => "https",
        }
    }

    const fn default_port(self) -> u16 {
        match self {
            Self::Http => 80,
            Self::Https => 443,
        }
    }
}

impl Origin {
    /// Parses `scheme://host[:port][/path]`, ignoring a trailing slash, or `unix:///path`.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`] for other schemes, user info, a query, a fragment, a path with escapes, OpenBao's own
    /// paths (`/v1`, `/ui/…`), non-ASCII names (use Punycode), a trailing dot, and IPv4 notations that parsers disagree
    /// on. The error gives the reason but not the input, which could contain a password.
    pub fn parse(text: &str) -> Result<Self> {
        if let Some(path) = text.strip_prefix(SOCKET_PREFIX) {
            if !path.starts_with('/') || path.ends_with('/') || path.contains(char::is_control) {
                return Err(invalid_url(
                    "a socket needs unix:// and an absolute path, as in unix:///run/openbao/agent.sock",
                ));
            }
            return Ok(Self { text: text.into(), port: Scheme::Http.default_port(), scheme: Scheme::Http });
        }
        // Some env files keep a trailing comment in the value, as in `https://bao:8200 # production`. Give that mistake
        // its own error.
        if text.contains([' ', '\t']) {
            return Err(invalid_url("a URL must not contain whitespace; a comment needs a line of its own"));
        }
        let (origin, rest) = split_origin(text)?;
        match parse_path_prefix(rest).map_err(invalid_url)? {
            "" => Ok(origin),
            prefix => Ok(Self { text: format!("{}{prefix}", origin.text).into(), ..origin }),
        }
    }

    /// Splits a redirect's absolute URL into its origin and its unmodified path and query.
    ///
    /// Returns `None` if the URL is relative or [`parse`](Self::parse) rejects its origin.
    #[must_use]
    pub fn of_location(location: &str) -> Option<(Self, &str)> {
        split_origin(location).ok()
    }

    /// Returns the canonical address.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns the base URL for requests: the address itself, or `http://localhost` for a socket.
    #[must_use]
    pub fn base(&self) -> &str {
        if self.socket().is_some() { "http://localhost" } else { &self.text }
    }

    /// Returns the path of the node's Unix socket, if any. Sockets use HTTP without TLS.
    #[must_use]
    pub fn socket(&self) -> Option<&str> {
        self.text.strip_prefix(SOCKET_PREFIX)
    }

    /// Returns the reverse proxy's path prefix, such as `/openbao`. It is usually empty, and OpenBao never sees it.
    #[must_use]
    pub fn prefix(&self) -> &str {
        self.authority_and_prefix().1
    }

    /// Returns the scheme.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// Returns the host, with brackets for an IPv6 address, or `localhost` for a socket.
    #[must_use]
    pub fn host(&self) -> &str {
        let authority = self.authority_and_prefix().0;
        authority.rsplit_once(':').map_or(authority, |(host, _)| host)
    }

    /// Returns `host:port` and the path prefix.
    fn authority_and_prefix(&self) -> (&str, &str) {
        let rest = self.base().get(self.scheme.as_str().len() + "://".len()..).unwrap_or_default();
        rest.split_at_checked(rest.find('/').unwrap_or(rest.len())).unwrap_or((rest, ""))
    }

    /// Returns `true` if a redirect points to the request path `target` on this node. `origin` and `path` are the parts
    /// of the redirect's URL, from [`of_location`](Self::of_location). `path` may lack this node's path prefix, because
    /// OpenBao doesn't know about the reverse proxy.
    pub(crate) fn matches_redirect(&self, origin: &Self, path: &str, target: &str) -> bool {
        let prefix = self.prefix();
        let is_same_origin = self.text.strip_suffix(prefix) == Some(origin.as_str());
        let unprefixed_path = path.strip_prefix(prefix).unwrap_or(path);
        is_same_origin && unprefixed_path == target
    }

    /// Returns the port, even if it is the scheme's default.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns `true` if the address is always local: a socket, `localhost` or a subdomain of it, 127.0.0.0/8 or `::1`.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        let host = self.host();
        host == "[::1]"
            || host == "localhost"
            || host.ends_with(".localhost")
            || host.parse::<Ipv4Addr>().is_ok_and(|address| address.is_loopback())
    }

    /// Returns `true` if both are equal, or differ only in how they name this machine.
    #[doc(hidden)]
    #[must_use]
    pub fn is_same_server(&self, other: &Self) -> bool {
        let is_local = |origin: &Self| origin.is_loopback() && origin.socket().is_none();
        let has_same_endpoint = (self.scheme, self.port, self.prefix()) == (other.scheme, other.port, other.prefix());
        self == other || (is_local(self) && is_local(other) && has_same_endpoint)
    }
}

/// Parses the origin at the start of `text`. The remainder is empty or starts with `/`, `?` or `#`.
fn split_origin(text: &str) -> Result<(Origin, &str)> {
    const SCHEME_REASON: &str = "a URL must begin with https:// or http://, or with unix:// for a socket";
    let (scheme, rest) = text.split_once("://").ok_or_else(|| invalid_url(SCHEME_REASON))?;
    let scheme = if scheme.eq_ignore_ascii_case("https") {
        Scheme::Https
    } else if scheme.eq_ignore_ascii_case("http") {
        Scheme::Http
    } else {
        return Err(invalid_url(SCHEME_REASON));
    };
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let (authority, rest) = rest.split_at_checked(end).unwrap_or((rest, ""));
    if authority.contains('@') {
        return Err(invalid_url("a node URL must not contain a username or password"));
    }
    if authority.contains(',') {
        return Err(invalid_url("a URL must have one host; for several nodes, make each an entry of `urls`"));
    }
    let (host, port) = match authority.strip_prefix('[') {
        Some(bracketed) => {
            let (address, port) =
                bracketed.split_once(']').ok_or_else(|| invalid_url("the IPv6 address has no closing bracket"))?;
            (canonical_ipv6(address).map_err(invalid_url)?, port)
        }
        // In `::1:8200`, the last group could be the port or a part of the address, so IPv6 needs brackets.
        None if is_bare_ipv6(authority) => return Err(Error::new(Code::InvalidSetting).with_reason(Reason::BareIpv6)),
        None => {
            let end = authority.find(':').unwrap_or(authority.len());
            let (name, port) = authority.split_at_checked(end).unwrap_or((authority, ""));
            (parse_host(name).map_err(invalid_url)?, port)
        }
    };
    let port = match port.strip_prefix(':') {
        Some(digits) => parse_port(digits).ok_or_else(|| invalid_url("a port must be a number from 1 to 65535"))?,
        None if port.is_empty() => scheme.default_port(),
        None => return Err(invalid_url("unexpected characters between the IPv6 address and the port")),
    };
    let text = format!("{}://{host}:{port}", scheme.as_str());
    Ok((Origin { text: text.into(), port, scheme }, rest))
}

/// Validates the path prefix that follows host and port, and strips its trailing slash.
fn parse_path_prefix(rest: &str) -> Result<&str, &'static str> {
    if rest.contains(['?', '#']) {
        return Err("a node URL must not have a query or fragment");
    }
    let path = rest.strip_suffix('/').unwrap_or(rest);
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:@".contains(&byte);
    let is_plain = |segment: &str| !matches!(segment, "" | "." | "..") && segment.bytes().all(is_allowed);
    if !path.split('/').skip(1).all(is_plain) {
        return Err("a URL path must be plain names separated by single slashes, without escapes");
    }
    // The client appends `/v1/…` itself, so `https://bao:8200/v1` or an address copied from the web UI would get 404s.
    if path.ends_with("/v1") || path == "/ui" || path.starts_with("/ui/") {
        return Err("/v1 and /ui are OpenBao's own paths: remove them and everything after them");
    }
    Ok(path)
}

/// Returns `true` if `authority` is an IPv6 address without brackets, with or without a port or zone.
fn is_bare_ipv6(authority: &str) -> bool {
    let is_address = |text: &str| text.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok());
    is_address(authority) || authority.rsplit_once(':').is_some_and(|(address, _port)| is_address(address))
}

fn canonical_ipv6(address: &str) -> Result<String, &'static str> {
    let address: Ipv6Addr = address.parse().map_err(|_| "not an IPv6 address (zones are not supported)")?;
    Ok(format!("[{address}]"))
}

/// Validates a DNS name or IPv4 address, and returns it in lowercase.
///
/// WHATWG URL parsers treat any host that ends in a number as IPv4, in one of many notations (`127.1`, `0x7f.1`).
/// Only dotted decimal is accepted here, so that all parsers agree.
pub(super) fn parse_host(name: &str) -> Result<String, &'static str> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    if name.is_empty() || name.len() > MAX_HOST_BYTES {
        return Err("a host must be 1 to 253 bytes long");
    }
    for label in name.split('.') {
        if label.is_empty() || label.len() > MAX_LABEL_BYTES {
            return Err("the host has an empty or overlong label (a trailing dot is not supported)");
        }
        if !label.bytes().all(is_allowed) {
            return Err("a host may contain only ASCII letters, digits, dots, - and _; use Punycode for others");
        }
    }
    let name = name.to_ascii_lowercase();
    let last = name.rsplit('.').next().unwrap_or_default();
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let is_hexadecimal = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let ends_in_number = digits(last) || last.strip_prefix("0x").is_some_and(is_hexadecimal);
    if ends_in_number && name.parse::<Ipv4Addr>().is_err() {
        return Err("an IPv4 address must be four decimal numbers without leading zeros");
    }
    Ok(name)
}

fn parse_port(digits: &str) -> Option<u16> {
    // `parse` alone would also accept `0`, `+80` and `080`.
    let is_plain = !digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit());
    if is_plain { digits.parse().ok() } else { None }
}

fn invalid_url(reason: &'static str) -> Error {
    Error::new(Code::InvalidSetting).because(reason)
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl fmt::Debug for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Origin({})", self.text)
    }
}

impl FromStr for Origin {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        Self::parse(text)
    }
}
