//! Repeats a check that needs a healthy cluster until the machine lets one attempt run undisturbed.
//!
//! On an overloaded machine, the leader may take over a second to respond, or be deposed. baokit then guarantees less,
//! so such an attempt can't pass the check. It can still fail it, unless there was an election.

use ha_cluster::{Cluster, NodeId, Result};

use crate::cluster::repair;
use crate::plain_client::PlainClient;
use crate::{Report, progress};

const ATTEMPTS: usize = 8;

/// The result of one attempt.
pub(crate) struct Attempt {
    /// What was wrong, allowing for any fallback to a standby.
    pub(crate) violations: Vec<String>,
    /// Why the attempt proves too little, if it does.
    pub(crate) inconclusive: Option<&'static str>,
    pub(crate) summary: String,
}

/// The reason for repeating an attempt in which a process logged a fallback.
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
        let Attempt { violations, inconclusive, summary } = attempt(leader).await?;
        let reason = match inconclusive {
            _ if since.is_none() || since != plain.leads_since(leader).await => "the leader changed",
            Some(reason) if violations.is_empty() => reason,
            _ => {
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
