//! Chaos scenarios that read, write and rotate on a failing cluster, and a checker for the recorded history.
//!
//! | module | purpose |
//! |---|---|
//! | `reads` | read-after-write through another node, the node list and HAProxy |
//! | `kills` | kills the leader under load and measures write downtime |
//! | `pauses` | pauses the leader for an election, then resumes it |
//! | `proxies` | read-after-write through Traefik, HAProxy and Envoy, with nodes sealed or dead, and reads without a leader |
//! | `outage` | takes down all nodes for a minute and counts the requests that clients still send |
//! | `mixed` | injects faults of every kind |
//! | `driver` | kills the leader under load from a client in another language |
//! | `shared` | several processes share secrets, and Porcupine checks their history |
//! | `sequences` | two clients take turns, each depending on the other's last change |
//! | `deadlock` | 200 concurrent reads of a secret that is being written |
//! | `elections` | reads with a short deadline while there is no leader |
//! | `throttled` | reads after a rate limit on another mount |
//! | `partition` | reads through HAProxy while a standby is cut off from its peers |
//! | `process` | `secrets-api` replicas and their calls |
//! | `attempts`, `stall` | repeat a check that overload disturbed |
//! | `load` | the clients that write, rotate and read in the background |
//! | `history`, `checker` | record operations and check them against the rules |
//! | `cluster`, `forward` | a temporary cluster; a TCP proxy that counts, delays and drops traffic |
//! | `plain_client`, `log` | a baseline client without retries; a log of baokit's requests |

mod attempts;
pub mod checker;
mod cluster;
mod deadlock;
mod driver;
mod elections;
mod forward;
pub mod history;
mod kills;
mod load;
mod log;
mod mixed;
mod outage;
mod partition;
mod pauses;
mod plain_client;
mod process;
mod proxies;
mod reads;
mod sequences;
mod shared;
mod stall;
mod throttled;

use std::fmt;
use std::time::Duration;

pub use cluster::with_cluster;
pub use deadlock::deadlock;
pub use driver::driver;
pub use elections::elections;
pub use kills::kills;
pub use log::log_to;
pub use mixed::mixed;
pub use outage::{OutageKind, outage};
pub use partition::partition;
pub use pauses::pauses;
pub use proxies::proxies;
pub use reads::reads;
pub use sequences::sequences;
pub use shared::{shared, shared_during};
pub use throttled::throttled;

/// The result of a scenario.
#[derive(Clone, Debug, Default)]
pub struct Report {
    /// Descriptions of the first 100 violations.
    pub violations: Vec<String>,
    /// The total number of violations.
    pub count: usize,
    /// A one-line summary of the statistics.
    pub summary: String,
}

impl Report {
    /// Returns `true` if there were no violations.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.count == 0
    }

    pub(crate) fn violation(&mut self, text: impl fmt::Display) {
        progress(format_args!("violation: {text}"));
        self.count += 1;
        if self.violations.len() < 100 {
            self.violations.push(text.to_string());
        }
    }
}

/// Prints a progress message to stderr and logs it.
pub(crate) fn progress(text: impl fmt::Display) {
    eprintln!("chaos: {text}");
    tracing::info!("{text}");
}

/// Returns the `share` quantile of `times`, or zero if it is empty.
pub(crate) fn quantile(times: &[Duration], share: f64) -> Duration {
    let mut sorted = times.to_vec();
    sorted.sort();
    let last = sorted.len().saturating_sub(1);
    sorted.get((last as f64 * share).round() as usize).copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantile_returns_median_and_maximum() {
        let times = [5, 1, 900, 3, 2].map(Duration::from_millis);
        assert_eq!([0.5, 1.0].map(|share| quantile(&times, share).as_millis()), [3, 900]);
        assert_eq!(quantile(&[], 0.5), Duration::ZERO);
    }
}
