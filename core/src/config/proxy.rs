//! The HTTP proxy on the way to the nodes.

use std::fmt;

use secrecy::SecretString;

use super::origin::Origin;
use crate::error::{Code, Error, Reason, Result};

/// An HTTP proxy that all requests to the nodes go through, except those to a socket. `Debug` shows its address alone.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::config::Proxy;
///
/// # fn main() -> baokit_core::Result<()> {
/// let proxy = Proxy::parse("http://user:password@proxy.example:3128")?;
/// assert_eq!(format!("{proxy:?}"), "Proxy(http://proxy.example:3128)");
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Proxy {
    address: Origin,
    url: SecretString,
}

impl Proxy {
    /// Parses `http://host:port` or `https://host:port`, with `user:password@` before the host where the proxy asks for
    /// them. Without a scheme, it is `http`.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`], which does not repeat the text.
    pub fn parse(text: &str) -> Result<Self> {
        let refused = || {
            Error::new(Code::InvalidSetting).because("a proxy is http://host:port or http://user:password@host:port")
        };
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", text));
        let (user, host) = rest.rsplit_once('@').map_or(("", rest), |(_, host)| rest.split_at(rest.len() - host.len()));
        let address = Origin::parse(&format!("{scheme}://{host}"))
            .map_err(|error| if error.has_reason(&Reason::BareIpv6) { error } else { refused() })?;
        let escaped = user.bytes().all(|byte| byte.is_ascii_graphic() && !b"/?#".contains(&byte));
        if !escaped || address.socket().is_some() || !address.prefix().is_empty() {
            return Err(refused());
        }
        let url = address.as_str().replacen("://", &format!("://{user}"), 1);
        Ok(Self { address, url: url.into() })
    }

    /// Scheme, host and port.
    #[must_use]
    pub fn address(&self) -> &Origin {
        &self.address
    }

    /// The whole URL for the host's HTTP library, with user and password where there are any.
    #[must_use]
    pub fn url(&self) -> &SecretString {
        &self.url
    }
}

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({})", self.address)
    }
}
