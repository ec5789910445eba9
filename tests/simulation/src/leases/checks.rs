//! Compares what the application was given with the cluster's leases and tokens.

use std::time::Duration;

use crate::cluster::Cluster;
use crate::cluster::effect::Effect;

/// The documented bound on the orphans of one URI in any minute.
pub(crate) const MAX_ORPHANS: usize = 17;
const MINUTE: Duration = Duration::from_secs(60);

/// The state of a database user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum User {
    Valid,
    /// Its lease or token expired, or the client itself revoked it.
    Expired,
    /// An operator revoked its lease or token, or restored a snapshot. The client can't foresee that.
    Destroyed,
}

/// Returns the state of the user `name` at `now`.
pub(crate) fn user(cluster: &Cluster, name: &str, now: Duration) -> User {
    let exists = |length, at| cluster.database_users(length, at).iter().any(|user| user == name);
    if exists(cluster.log.len(), now) {
        return User::Valid;
    }
    let mut by_operator = cluster.log.iter().enumerate().filter(|(_, entry)| entry.by.is_none());
    let is_revoked = by_operator.any(|(pos, entry)| exists(pos, entry.at) && !exists(pos + 1, entry.at));
    if is_revoked || is_rolled_back(cluster, name) { User::Destroyed } else { User::Expired }
}

/// Returns `true` if a snapshot was restored after the parent token of the user `name` was issued. That can undo a
/// renewal of the lease or the token, or a revocation.
pub(super) fn is_rolled_back(cluster: &Cluster, name: &str) -> bool {
    let effects = || cluster.log.iter().map(|entry| &entry.effect);
    let parent = effects().find_map(|effect| match effect {
        Effect::Leased { user, token, .. } if user == name => Some(token),
        _ => None,
    });
    let issued = effects().position(|effect| matches!(effect, Effect::LoggedIn { token } if Some(token) == parent));
    effects().skip(issued.unwrap_or_default()).any(|effect| matches!(effect, Effect::Restored { .. }))
}

/// Returns the number of snapshots that have been restored.
pub(super) fn restores(cluster: &Cluster) -> usize {
    cluster.log.iter().filter(|entry| matches!(entry.effect, Effect::Restored { .. })).count()
}

/// Returns the start of a minute with too many orphans, given their times in ascending order.
pub(crate) fn crowded_minute(orphans: &[Duration]) -> Option<Duration> {
    orphans
        .iter()
        .zip(orphans.iter().skip(MAX_ORPHANS))
        .find(|(first, last)| **last <= **first + MINUTE)
        .map(|it| *it.0)
}
