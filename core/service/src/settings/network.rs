//! A range of IP addresses in CIDR notation.

use std::net::IpAddr;

use baokit_core::config::parse;
use baokit_core::{Code, Error, Result};
use ipnet::IpNet;

/// An IP address range, such as `10.0.0.0/8` or `fd00::/8`. A bare address matches only itself.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::settings::Network;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let network = Network::parse("10.1.0.0/16")?;
/// assert!(network.contains("10.1.2.3".parse()?) && network.contains("::ffff:10.1.2.3".parse()?));
/// assert!(!network.contains("10.2.0.0".parse()?));
/// assert!(Network::parse("10.1.2.3/16").is_err(), "host bits must be zero");
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network(IpNet);

impl Network {
    /// Parses a range.
    ///
    /// # Errors
    /// [`Code::InvalidSetting`].
    pub fn parse(text: &str) -> Result<Self> {
        // `IpNet::from_str` accepts leading zeros, which other tools read as octal.
        let network = || match text.split_once('/') {
            Some((address, bits)) => IpNet::new(address.parse().ok()?, parse::whole(bits).ok()?.try_into().ok()?).ok(),
            None => text.parse::<IpAddr>().ok().map(IpNet::from),
        };
        network().filter(|network| network.addr() == network.network()).map(Self).ok_or_else(|| {
            let reason = "write a range as its network address and prefix length, such as 10.0.0.0/8";
            Error::new(Code::InvalidSetting).because(reason)
        })
    }

    /// Returns `true` if the range contains `address`. IPv4-mapped IPv6 addresses are treated as IPv4.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }

    /// Returns `true` if the range covers its whole address family.
    #[must_use]
    pub fn is_everything(&self) -> bool {
        self.0.prefix_len() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_matches_only_its_family_and_prefix() {
        for (range, inside, outside) in [
            ("10.1.2.3", "10.1.2.3", "10.1.2.2"),
            ("0.0.0.0/0", "::ffff:10.1.2.3", "::1"),
            ("fd00::/8", "fdff::1", "fe00::"),
            ("::/0", "::1", "::ffff:10.1.2.3"),
        ] {
            let network = Network::parse(range).unwrap();
            assert!(
                network.contains(inside.parse().unwrap()) && !network.contains(outside.parse().unwrap()),
                "{range}"
            );
        }
    }

    #[test]
    fn malformed_ranges_are_rejected() {
        for range in ["", "10/8", "010.0.0.0/8", "10.0.0.0/08", "10.0.0.0/+8", "10.0.0.0/33", "::/129", "fd00::1/8"] {
            assert!(Network::parse(range).is_err(), "{range}");
        }
    }
}
