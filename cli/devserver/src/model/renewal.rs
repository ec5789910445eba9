//! Token renewal: computes the new TTL within the token's limits.

use super::response::{ApiError, Body, HandlerResult};
use super::token::{Token, later};
use super::{Call, Model};
use std::sync::Arc;

impl Model {
    pub(crate) fn renew(&mut self, call: &Call, id: &str) -> HandlerResult {
        let requested = call.fields.seconds("increment").unwrap_or(0);
        // A token on its last use is treated as revoked.
        let token = self.tokens.get(id).filter(|token| token.num_uses >= 0);
        let mut token = Token::clone(token.ok_or_else(|| ApiError::bad_request("token not found"))?);
        if !token.renewable {
            return Err(ApiError::bad_request("lease is not renewable"));
        }
        let mut warnings = Vec::new();
        let age = i64::try_from(call.now.saturating_sub(token.created).as_secs()).unwrap_or(i64::MAX);
        let mount = self.ttls_at(&token.path);
        let ttl = if token.period > 0 {
            let ttl = mount.limited_to(token.role_max).grant(token.period, &mut warnings);
            // Only an explicit max TTL limits the age of a periodic token.
            if token.explicit_max > 0 { ttl.min(token.explicit_max.saturating_sub(age)) } else { ttl }
        } else {
            let ttls = mount.with_default(token.ttl).with_default(requested);
            let ttls = ttls.limited_to(token.explicit_max).limited_to(token.role_max);
            ttls.grant(0, &mut warnings).min(ttls.max.saturating_sub(age))
        };
        // The mount's maximum may have been lowered since the token was issued.
        if ttl < 0 {
            return Err(ApiError::wrapped(500, "past the max TTL, cannot renew"));
        }
        token.expires = Some(later(call.now, ttl));
        token.renewed = Some(call.now);
        let auth = token.auth(ttl);
        self.tokens.insert(id.to_owned(), Arc::new(token));
        Ok(Body::auth(auth).warn(warnings).into())
    }
}
