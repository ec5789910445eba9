//! Repeats a strong read whose 404 contradicts what the client has seen.
//!
//! Nothing proves which node sent a 404. A load balancer may have chosen a deposed leader, or a lagging standby of a
//! version before 2.6.2, although the probe before it reached the leader.

use std::time::Duration;

use super::{CallResponse, Evidence, StrongRead, leader_read_error, shows_secret};
use crate::error::{Code, Reason, Result};
use crate::host::Host;
use crate::route::LeaderAccess;
use crate::route::leader::StandbyMode;

/// How many times the whole strong read is repeated.
const MAX_RECHECKS: u32 = 2;

impl<H: Host> StrongRead<'_, H> {
    /// Like [`Self::attempt`], for the secret `key`, or for its version `pin`. Rechecks a 404 if the client has seen
    /// that data.
    pub async fn attempt_for_secret(&mut self, key: &str, pin: Option<u64>) -> Result<Option<CallResponse>> {
        let operation = self.operation;
        let is_expected = operation.with_session(|session| session.seen.should_exist(key, pin));
        let first = self.attempt().await?;
        let is_missing = first.as_ref().is_some_and(|(response, _)| response.is_not_found());
        if !(is_missing && is_expected && self.may_be_load_balancer) {
            return Ok(first);
        }
        let found = self.recheck().await;
        if found.is_err() && self.evidence != Evidence::Found {
            operation.with_session(|session| session.seen.record_failed_recheck(key));
        }
        Ok(found?.or(first))
    }

    /// Returns a response that shows the secret, or `None` if the 404 stands.
    async fn recheck(&mut self) -> Result<Option<CallResponse>> {
        let operation = self.operation;
        // Estimate a recheck's duration without the first request, which may have waited for a login or an election.
        let duration = self.search_began.map_or(Duration::ZERO, |began| operation.now().saturating_sub(began));
        for number in 0..MAX_RECHECKS {
            // Leave most of the time to a change that may follow this read.
            let budget = operation.deadline.saturating_sub(operation.now()) / 3;
            if duration > budget || !self.may_reach_stale_node().await {
                break;
            }
            // The first attempt's 404 has already overruled any wrapping token before it.
            let evidence = self.evidence.min(Evidence::Unproven);
            let mut recheck = Self { evidence, ..Self::new(operation, self.spec, Some(budget)) };
            if number == 0 {
                recheck.repeat_until = operation.now().saturating_add(budget / 3);
            }
            let result = recheck.attempt().await;
            self.evidence = recheck.evidence;
            match result {
                Ok(Some((response, run))) if shows_secret(&response) => return Ok(Some((response, run))),
                Ok(Some((response, _))) if response.is_not_found() => {}
                // Deposed leaders respond during outages, so an outage is no reason to trust the 404.
                Err(error) if error.code() == Code::StaleRead && !error.has_reason(&Reason::ProbeDenied) => {
                    return Err(error);
                }
                failed if self.evidence == Evidence::Found => {
                    return Err(failed.err().unwrap_or_else(|| leader_read_error(self.spec)));
                }
                // For example, the first attempt took the token's last use.
                _ => break,
            }
        }
        Ok(None)
    }

    /// Returns `true` if the server may be a cluster whose nodes respond from their own data.
    async fn may_reach_stale_node(&self) -> bool {
        // Only the leader can count a token's use, so it has sent the 404.
        if self.operation.with_session(|session| session.tokens.has_limited_uses()) {
            return false;
        }
        let access = self.operation.discover_leader_access().await;
        let is_alone = self.operation.with_session(|session| session.leader.standbys() == StandbyMode::Absent);
        matches!(access, Ok(LeaderAccess::WrappedOnly | LeaderAccess::Forwarded)) && !is_alone
    }
}
