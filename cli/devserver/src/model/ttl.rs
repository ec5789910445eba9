//! A mount's TTLs, and how they limit its tokens and leases.

use super::text::short_duration;

/// The system's default and maximum TTL (32 days).
pub(crate) const SYSTEM_TTL: i64 = 768 * 3600;

/// A default and a maximum TTL, in seconds. The default may exceed the maximum, which then caps it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ttls {
    pub(crate) default: i64,
    pub(crate) max: i64,
}

impl Ttls {
    pub(crate) const SYSTEM: Ttls = Ttls { default: SYSTEM_TTL, max: SYSTEM_TTL };

    /// Returns the TTLs of a mount, which replace the system's even if they are longer. 0 means unset.
    pub(crate) fn of_mount(default: i64, max: i64) -> Ttls {
        Ttls { max: if max > 0 { max } else { SYSTEM_TTL }, ..Ttls::SYSTEM }.with_default(default)
    }

    /// Replaces the default, unless `ttl` is 0.
    pub(crate) fn with_default(self, ttl: i64) -> Ttls {
        if ttl > 0 { Ttls { default: ttl, ..self } } else { self }
    }

    /// Lowers the maximum to `limit`, unless that is 0.
    pub(crate) fn limited_to(self, limit: i64) -> Ttls {
        if limit > 0 { Ttls { max: self.max.min(limit), ..self } } else { self }
    }

    /// Returns the TTL of a new token or lease: `period` if set, else the default. Adds a warning if it is capped.
    pub(crate) fn grant(self, period: i64, warnings: &mut Vec<String>) -> i64 {
        let (what, wanted) = if period > 0 { ("period", period) } else { ("TTL", self.default) };
        if wanted > self.max {
            warnings.push(capped(what, wanted, self.max));
        }
        wanted.min(self.max)
    }
}

/// Formats the warning that a TTL or a period was capped.
pub(crate) fn capped(what: &str, requested: i64, max: i64) -> String {
    let (requested, max) = (short_duration(requested), short_duration(max));
    format!("{what} of \"{requested}\" exceeded the effective max_ttl of \"{max}\"; {what} value is capped accordingly")
}
