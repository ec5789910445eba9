//! Limits orphans: credentials that OpenBao may have created, but whose response never arrived.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::hash::HashMap;
use crate::session::token_bucket::TokenBucket;

/// Allows five orphans (credentials whose response was lost) in a burst and then one every 5 s, so at most 17 in any
/// minute.
const ORPHAN_BUDGET: TokenBucket = TokenBucket::new(5, Duration::from_secs(5));

/// Limits how many attempts to create a credential may lose their response, each possibly leaving an orphan.
#[derive(Clone, Debug)]
pub(crate) struct OrphanBudget(Arc<Mutex<TokenBucket>>);

impl OrphanBudget {
    pub fn bucket(&self) -> MutexGuard<'_, TokenBucket> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The [`OrphanBudget`] of each credential. A budget outlives the credential's handles, so that retrying a failed
/// `keep` doesn't reset it.
#[derive(Debug, Default)]
pub(super) struct OrphanBudgets(HashMap<String, OrphanBudget>);

impl OrphanBudgets {
    /// Returns the budget of the credential `key`, which is created if needed.
    pub fn get_or_create(&mut self, key: &str, now: Duration) -> OrphanBudget {
        // Prune only when the size doubles, so that the cost per call stays constant.
        if self.0.len().is_power_of_two() {
            // An unused budget is kept until it has refilled. Dropping it earlier would reset the limit.
            self.0.retain(|_, budget| {
                let is_in_use = Arc::strong_count(&budget.0) > 1;
                is_in_use || !budget.bucket().is_full(now)
            });
        }
        self.0.entry(key.to_owned()).or_insert_with(|| OrphanBudget(Arc::new(Mutex::new(ORPHAN_BUDGET)))).clone()
    }
}
