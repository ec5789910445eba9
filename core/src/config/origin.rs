//! Addresses of nodes, with one text for each: scheme, host and port, a path before OpenBao's own, or a socket.

use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::str::FromStr;
use std::sync::Arc;

use crate::error::{Code, Error, Reason, Result};

/// Longest host name, in bytes: the limit of DNS.
const MAX_HOST: usize = 253;
/// Longest label of a host name, in bytes.
const MAX_LABEL: usize = 63;
/// What the address of a Unix socket begins with.
const SOCKET: &str = "unix://";

/// The address of one node: `scheme://host:port`, with a path where a reverse proxy serves OpenBao below one, or
/// `unix:///path` for the socket of an agent or a proxy.
///
/// The text is canonical: scheme and host in lower case, the port always there, IPv6 in brackets
/// and in RFC 5952's form. Two origins are equal exactly when they name the same address.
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

/// The protocol that an origin speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// Plain text.
    Http,
    /// TLS.
    Https,
}

impl Scheme {
    /// The canonical text, `http` or `https`.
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
    /// Parses `scheme://host[:port][/path]` or `unix:///path`. A slash at the end of the former does not count.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`], which says what is wrong and does not repeat the text: it could
    /// hold a password. Refused are other schemes, a user, a query, a fragment, a path with escapes or one that is
    /// OpenBao's own (`/v1`, `/ui/…`), names that are not ASCII (write them in Punycode), a
    /// trailing dot, and numbers that only some programs take for an IPv4 address.
    pub fn parse(text: &str) -> Result<Self> {
        if let Some(path) = text.strip_prefix(SOCKET) {
            if !path.starts_with('/') || path.ends_with('/') || path.contains(char::is_control) {
                return Err(refusal("a socket is unix:// and its absolute path, as in unix:///run/openbao/agent.sock"));
            }
            return Ok(Self { text: text.into(), port: Scheme::Http.default_port(), scheme: Scheme::Http });
        }
        if text.contains([' ', '\t']) {
            return Err(refusal("a URL has no blanks; a comment needs a line of its own"));
        }
        let (origin, rest) = split(text)?;
        match prefix(rest).map_err(refusal)? {
            "" => Ok(origin),
            prefix => Ok(Self { text: format!("{}{prefix}", origin.text).into(), ..origin }),
        }
    }

    /// Splits the absolute URL of a redirect into its origin, and path and query as they stand.
    ///
    /// `None` for a relative URL, and for anything whose origin [`parse`](Self::parse) refuses.
    #[must_use]
    pub fn of_location(location: &str) -> Option<(Self, &str)> {
        split(location).ok()
    }

    /// The canonical text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// What the URL of a request begins with, before its target: the text itself, or `http://localhost` for a socket.
    #[must_use]
    pub fn base(&self) -> &str {
        if self.socket().is_some() { "http://localhost" } else { &self.text }
    }

    /// The path of the Unix socket, if the node is reached by one. It speaks HTTP without TLS.
    #[must_use]
    pub fn socket(&self) -> Option<&str> {
        self.text.strip_prefix(SOCKET)
    }

    /// The path below which a reverse proxy serves OpenBao, such as `/openbao`; mostly empty. OpenBao does not see it.
    #[must_use]
    pub fn prefix(&self) -> &str {
        self.parts().1
    }

    /// The protocol.
    #[must_use]
    pub fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// The host; an IPv6 address with its brackets. `localhost` for a socket.
    #[must_use]
    pub fn host(&self) -> &str {
        let authority = self.parts().0;
        authority.rsplit_once(':').map_or(authority, |(host, _)| host)
    }

    /// Host and port, and the prefix.
    fn parts(&self) -> (&str, &str) {
        let rest = self.base().split("://").nth(1).unwrap_or_default();
        rest.split_at_checked(rest.find('/').unwrap_or(rest.len())).unwrap_or((rest, ""))
    }

    /// Whether a redirect to this address, as [`of_location`](Self::of_location) splits it, asks this node for this
    /// target. OpenBao does not know the prefix, so a redirect may lack it.
    pub(crate) fn is_meant_by(&self, origin: &Self, path: &str, target: &str) -> bool {
        let prefix = self.prefix();
        self.text.strip_suffix(prefix) == Some(origin.as_str()) && path.strip_prefix(prefix).unwrap_or(path) == target
    }

    /// The port, also where it is the scheme's own.
    #[must_use]
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Whether the host's name or address always means this machine: a socket, `localhost` and names below it,
    /// 127.0.0.0/8, `::1`.
    #[must_use]
    pub fn is_loopback(&self) -> bool {
        let host = self.host();
        host == "[::1]"
            || host == "localhost"
            || host.ends_with(".localhost")
            || host.parse::<Ipv4Addr>().is_ok_and(|address| address.is_loopback())
    }
}

/// Reads the origin that the text begins with; the rest is empty or begins with `/`, `?` or `#`.
fn split(text: &str) -> Result<(Origin, &str)> {
    const SCHEMES: &str = "a URL begins with https:// or http://, or with unix:// for a socket";
    let (scheme, rest) = text.split_once("://").ok_or_else(|| refusal(SCHEMES))?;
    let scheme = match () {
        () if scheme.eq_ignore_ascii_case("https") => Scheme::Https,
        () if scheme.eq_ignore_ascii_case("http") => Scheme::Http,
        () => return Err(refusal(SCHEMES)),
    };
    let end = rest.find(['/', '?', '#']).unwrap_or(rest.len());
    let (authority, rest) = rest.split_at_checked(end).unwrap_or((rest, ""));
    if authority.contains('@') {
        return Err(refusal("a URL of a node has no user and no password"));
    }
    let (host, port) = match authority.strip_prefix('[') {
        Some(bracketed) => {
            let (address, port) =
                bracketed.split_once(']').ok_or_else(|| refusal("an IPv6 address without its closing bracket"))?;
            (v6(address).map_err(refusal)?, port)
        }
        None if is_bare_ipv6(authority) => return Err(Error::new(Code::InvalidSetting).with_reason(Reason::BareIpv6)),
        None => {
            let end = authority.find(':').unwrap_or(authority.len());
            let (name, port) = authority.split_at_checked(end).unwrap_or((authority, ""));
            (name_or_v4(name).map_err(refusal)?, port)
        }
    };
    let port = match port.strip_prefix(':') {
        Some(digits) => port_number(digits).ok_or_else(|| refusal("a port is a number from 1 to 65535"))?,
        None if port.is_empty() => scheme.default_port(),
        None => return Err(refusal("something between the IPv6 address and the port")),
    };
    let text = format!("{}://{host}:{port}", scheme.as_str());
    Ok((Origin { text: text.into(), port, scheme }, rest))
}

/// Checks what follows host and port: the path of a reverse proxy. Returns it without the slash at its end.
fn prefix(rest: &str) -> Result<&str, &'static str> {
    if rest.contains(['?', '#']) {
        return Err("a URL of a node has no query and no fragment");
    }
    let path = rest.strip_suffix('/').unwrap_or(rest);
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~!$&'()*+,;=:@".contains(&byte);
    let plain = |segment: &str| !matches!(segment, "" | "." | "..") && segment.bytes().all(legal);
    if !path.split('/').skip(1).all(plain) {
        return Err("the path of a URL is plain names between single slashes, without escapes");
    }
    if path.ends_with("/v1") || path == "/ui" || path.starts_with("/ui/") {
        return Err("/v1 and /ui are OpenBao's own paths: leave them out, with all that follows");
    }
    Ok(path)
}

/// Returns `true` if `authority` is an IPv6 address without brackets, with or without a port or zone.
fn is_bare_ipv6(authority: &str) -> bool {
    let is_address = |text: &str| text.split('%').next().is_some_and(|address| address.parse::<Ipv6Addr>().is_ok());
    is_address(authority) || authority.rsplit_once(':').is_some_and(|(address, _port)| is_address(address))
}

fn v6(address: &str) -> Result<String, &'static str> {
    let address: Ipv6Addr = address.parse().map_err(|_| "not an IPv6 address (zones are not supported)")?;
    Ok(format!("[{address}]"))
}

/// Checks a DNS name or IPv4 address.
///
/// What ends in a number is an IPv4 address to a URL parser of the web, in one of many notations
/// (`127.1`, `0x7f.1`). Only four plain decimal numbers are accepted, so that all parsers agree.
pub(super) fn name_or_v4(name: &str) -> Result<String, &'static str> {
    let legal = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    if name.is_empty() || name.len() > MAX_HOST {
        return Err("a host has 1 to 253 bytes");
    }
    for label in name.split('.') {
        if label.is_empty() || label.len() > MAX_LABEL {
            return Err("an empty or over-long label in the host (a trailing dot is not supported)");
        }
        if !label.bytes().all(legal) {
            return Err("a host consists of ASCII letters, digits, dots, - and _; write others in Punycode");
        }
    }
    let name = name.to_ascii_lowercase();
    let last = name.rsplit('.').next().unwrap_or_default();
    let digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let hexadecimal = |text: &str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let numeric = digits(last) || last.strip_prefix("0x").is_some_and(hexadecimal);
    if numeric && name.parse::<Ipv4Addr>().is_err() {
        return Err("an IPv4 address is four decimal numbers without leading zeros");
    }
    Ok(name)
}

fn port_number(digits: &str) -> Option<u16> {
    let plain = !digits.starts_with('0') && digits.bytes().all(|byte| byte.is_ascii_digit());
    if plain { digits.parse().ok() } else { None }
}

fn refusal(reason: &'static str) -> Error {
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
