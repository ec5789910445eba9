//! Limits how often a 401 from a gateway in front of a Secrets API replaces the token.
//!
//! The token may have expired, but the gateway may also reject every token. Without a limit, each call would then
//! request two tokens from the identity provider.

use std::time::Duration;

use super::{Generation, Tokens};
use crate::rules::Rules;

const EVICTION_INTERVAL: Duration = Duration::from_secs(10);

impl Tokens {
    /// Like [`Tokens::evict`], but keeps the token and returns `false` if a gateway has caused an eviction recently.
    pub fn evict_for_gateway(&mut self, generation: Generation, now: Duration, rules: Rules) -> bool {
        // A call whose token is already evicted shares the replacement, so the limit doesn't apply to it.
        if self.is_current(Some(generation)) {
            if now < self.next_gateway_eviction {
                return false;
            }
            self.next_gateway_eviction = now.saturating_add(EVICTION_INTERVAL);
        }
        self.evict(generation, now, rules)
    }
}
