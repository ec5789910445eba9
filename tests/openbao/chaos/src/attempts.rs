//! Repeats a check that needs a healthy cluster until the machine lets one attempt run undisturbed.
//!
//! On an overloaded machine, the leader may take over a second to respond, or be deposed. baokit then guarantees less,
//! so such an attempt can't pass the check. It can still fail it.

use ha_cluster::{Cluster, NodeId, Result};

use crate::cluster::repair;
use crate::plain_client::PlainClient;
use crate::{Report, progress};

const ATTEMPTS: usize = 8;

/// The result of one attempt.
#[derive(Default)]
pub(crate) struct Attempt {
    /// What was wrong, and neither a fallback to a standby nor an election explains.
    pub(crate) violations: Vec<String>,
    /// What was wrong unless the leader changed, such as a stale read or a timeout.
    pub(crate) unless_election: Vec<String>,
    /// Why the attempt proves too little, if it does.
    pub(crate) inconclusive: Option<&'static str>,
    pub(crate) summary: String,
}

impl Attempt {
    /// Returns the violations, or else the reason for repeating the attempt.
    fn verdict(&self, had_election: bool) -> Result<Vec<&String>, &'static str> {
        let found: Vec<_> =
            self.violations.iter().chain(self.unless_election.iter().filter(|_| !had_election)).collect();
        match had_election.then_some("the leader changed").or(self.inconclusive) {
            Some(reason) if found.is_empty() => Err(reason),
            _ => Ok(found),
        }
    }
}

/// The reason for repeating an attempt in which a process counted a fallback.
pub(crate) const FELL_BACK: &str = "reads fell back to a standby";

/// Calls `attempt` with the leader until it is conclusive. Adds its violations to `report`, and returns its summary.
pub(crate) async fn until_conclusive(
    cluster: &Cluster,
    name: &str,
    report: &mut Report,
    mut attempt: impl AsyncFnMut(NodeId) -> Result<Attempt>,
) -> Result<String> {
    let plain = PlainClient::new(cluster)?;
    let mut reasons = Vec::new();
    while reasons.len() < ATTEMPTS {
        let leader = repair(cluster).await?;
        let since = plain.leads_since(leader).await;
        let attempt = attempt(leader).await?;
        let (had_election, summary) = (since.is_none() || since != plain.leads_since(leader).await, &attempt.summary);
        let reason = match attempt.verdict(had_election) {
            Err(reason) => reason,
            Ok(violations) => {
                violations.iter().for_each(|text| report.violation(format_args!("{name}: {text}")));
                progress(format_args!("{name}: {summary}"));
                return Ok(format!("{name}: {summary}"));
            }
        };
        progress(format_args!("{name}: repeating, because {reason}: {summary}"));
        reasons.push(reason);
    }
    report.violation(format_args!("{name}: no attempt was conclusive: {}", reasons.join(", ")));
    Ok(format!("{name}: inconclusive"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn election_excuses_a_stale_read_but_not_a_lost_write() {
        let (lost, stale) = ("lost write".to_owned(), "stale read".to_owned());
        let mut attempt = Attempt { unless_election: vec![stale.clone()], ..Attempt::default() };
        assert_eq!(attempt.verdict(false), Ok(vec![&stale]));
        assert_eq!(attempt.verdict(true), Err("the leader changed"));
        attempt.violations.push(lost.clone());
        assert_eq!(attempt.verdict(false), Ok(vec![&lost, &stale]));
        assert_eq!(attempt.verdict(true), Ok(vec![&lost]));
    }

    #[test]
    fn inconclusive_attempt_can_fail_but_not_pass() {
        assert_eq!(Attempt::default().verdict(false), Ok(Vec::new()));
        let mut attempt = Attempt { inconclusive: Some(FELL_BACK), ..Attempt::default() };
        assert_eq!(attempt.verdict(false), Err(FELL_BACK));
        attempt.violations.push("lost write".to_owned());
        assert!(attempt.verdict(false).is_ok_and(|found| found.len() == 1));
    }
}
