//! Computes how long tokens can live, by the rules of OpenBao's `CalculateTTL` and its renewal handlers.

use serde_json::Value;

use super::DAY;
use crate::doctor::facts::{Facts, Role, token_role};
use crate::sys::Token;

/// OpenBao's value for `default_lease_ttl` and `max_lease_ttl` if neither the mount nor the server sets them.
const BUILT_IN_TTL: i64 = 32 * DAY;

/// The total lifetime of a token.
#[derive(Clone, Copy, Debug)]
pub(super) enum Lifetime {
    Unlimited,
    Seconds(i64),
}

impl Lifetime {
    /// Returns the lifetime of a token that an AppRole role issues, if it is renewed as often as possible.
    pub fn of_role(role: &Role, facts: &Facts) -> Self {
        let mount = facts.auths.iter().find(|(mount, _)| role.path.starts_with(&format!("auth/{mount}role/")));
        let mount = mount.map(|(_, auth)| &auth.config);
        let inherited = |name: &str| {
            let values = [mount, facts.configuration.as_ref()].into_iter().filter_map(|it| it?.get(name)?.as_i64());
            first_set(values).unwrap_or(BUILT_IN_TTL)
        };
        let limits = [role.token_max_ttl, role.token_explicit_max_ttl].into_iter().filter(|limit| *limit > 0);
        let limit = limits.fold(inherited("max_lease_ttl"), i64::min);
        let is_batch = match mount.and_then(|config| config.get("token_type")).and_then(Value::as_str) {
            Some("batch") => true,
            Some("service") => false,
            Some("default-batch") => role.token_type != "service",
            _ => role.token_type == "batch",
        };
        if is_batch {
            // Batch tokens can't be renewed.
            let ttl = first_set([role.token_period, role.token_ttl]).unwrap_or_else(|| inherited("default_lease_ttl"));
            Self::Seconds(ttl.min(limit))
        } else if role.token_period > 0 {
            Self::periodic(role.token_explicit_max_ttl)
        } else {
            Self::Seconds(limit)
        }
    }

    /// Returns the lifetime of an existing token: up to its current expiry, or to its limit if it is periodic.
    pub fn of_token(token: &Token, facts: &Facts) -> Self {
        // If the token has a role, renewals use the role's period and maximum, not the values that a lookup shows.
        let (period, explicit_max_ttl) = match token_role(token).and_then(|name| facts.token_roles.get(name)) {
            Some(role) => (role.token_period, role.token_explicit_max_ttl),
            None => (token.period.cast_signed(), token.explicit_max_ttl.cast_signed()),
        };
        if period > 0 || token.ttl == 0 {
            Self::periodic(explicit_max_ttl)
        } else {
            Self::Seconds(facts.now + token.ttl.cast_signed() - token.creation_time.cast_signed())
        }
    }

    /// Returns the lifetime of a periodic token. Only an explicit maximum limits it, not `token_max_ttl` or the mount.
    fn periodic(explicit_max_ttl: i64) -> Self {
        if explicit_max_ttl > 0 { Self::Seconds(explicit_max_ttl) } else { Self::Unlimited }
    }
}

/// Returns the first duration that is set. OpenBao reports an unset one as 0.
fn first_set(durations: impl IntoIterator<Item = i64>) -> Option<i64> {
    durations.into_iter().find(|seconds| *seconds > 0)
}
