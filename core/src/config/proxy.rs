//! The HTTP proxy setting.

use std::fmt;

use secrecy::SecretString;

use super::origin::Origin;
use crate::error::{Code, Error, Reason, Result};

/// An HTTP proxy for all requests to the nodes, except those to a socket. `Debug` omits its credentials.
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
    /// Parses `http://host:port` or `https://host:port`, with an optional `user:password@` before the host. The scheme
    /// defaults to `http`.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`] if the URL is invalid. The error doesn't include the input.
    pub fn parse(text: &str) -> Result<Self> {
        let refused = || {
            Error::new(Code::InvalidSetting)
                .because("a proxy must be http://host:port or http://user:password@host:port")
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

    /// Returns the scheme, host and port.
    #[must_use]
    pub fn address(&self) -> &Origin {
        &self.address
    }

    /// Returns the full URL, including any credentials, for the host's HTTP library.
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
