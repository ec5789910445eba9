//! Token renewal: computes the new TTL within the token's limits.

use super::response::{ApiError, Body, HandlerResult};
use super::token::{SYSTEM_TTL, capped, later, max_ttl};
use super::{Call, Model};
use std::sync::Arc;

impl Model {
    pub(crate) fn renew(&mut self, call: &Call, id: &str) -> HandlerResult {
        let requested = call.fields.seconds("increment").unwrap_or(0);
        // A token on its last use is treated as revoked.
        let token = self.tokens.get_mut(id).filter(|token| token.num_uses >= 0);
        let token = Arc::make_mut(token.ok_or_else(|| ApiError::bad_request("token not found"))?);
        if !token.renewable {
            return Err(ApiError::bad_request("lease is not renewable"));
        }
        let mut warnings = Vec::new();
        let age = i64::try_from(call.now.saturating_sub(token.created).as_secs()).unwrap_or(i64::MAX);
        let max = max_ttl([token.explicit_max, token.role_max]);
        let ttl = if token.period > 0 {
            let ttl = token.period.min(SYSTEM_TTL);
            // Only an explicit max TTL limits a periodic token.
            if token.explicit_max > 0 { ttl.min(token.explicit_max.saturating_sub(age)) } else { ttl }
        } else {
            let wanted = if requested > 0 { requested } else { token.ttl };
            let left = max.saturating_sub(age);
            if wanted > max {
                warnings.push(capped("TTL of", wanted, max, "TTL value"));
            }
            wanted.min(left)
        };
        token.expires = Some(later(call.now, ttl));
        token.renewed = Some(call.now);
        Ok(Body::auth(token.auth(ttl)).warn(warnings).into())
    }
}
