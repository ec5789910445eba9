//! Tracks the newest cluster index that the client has seen, so that reads can require at least that state.
//!
//! A standby lags about 80 ms behind the leader. Since 2.7, OpenBao returns its index with every response and lets a
//! read require one; a lagging standby then forwards the read. Vault Enterprise has an index too, but its standbys
//! reject such a read with 412 until they have caught up.
//!
//! A standby always forwards a request that requires an index which no node will ever reach. Requiring such an index is
//! the only cheap way to reach the leader through a load balancer.

use std::sync::Arc;

use base64ct::{Base64, Encoding};
use serde_json::json;

use crate::call::object::Object;
use crate::secret::from_json;

/// The maximum length of an index header; longer values are ignored. OpenBao's indexes are about 90 bytes long.
const MAX_INDEX_BYTES: usize = 256;

/// The indexes seen in responses.
#[derive(Debug, Default)]
pub(crate) struct IndexTracker {
    /// The newest index of any response. If a node responds as the leader but with an older index, it is no longer the
    /// leader.
    newest: Option<Arc<ClusterIndex>>,
    /// The minimum index that a standby must have reached to serve this client. Reads from the leader don't raise it,
    /// because standbys don't apply a dead leader's last log entries until the election ends. Requiring those entries
    /// would block all standby reads in the meantime.
    min_standby_index: Option<Arc<ClusterIndex>>,
    /// An index so high that no node ever reaches it, so that standbys forward a request that requires it. It belongs
    /// to the same cluster as `newest`, and is only set if `newest` is in OpenBao's format.
    unreachable_index: Option<Arc<str>>,
    /// Whether the server doesn't report indexes: a response that would normally have one came without it.
    server_omits_index: bool,
    /// Whether the host can't send the index header, as in a browser that makes cross-origin requests.
    is_stripped_by_host: bool,
}

/// A cluster index as reported by a server.
#[derive(Debug)]
pub(crate) struct ClusterIndex {
    /// The raw header value.
    pub text: Arc<str>,
    /// The decoded index, or `None` if the value can't be decoded. Such a value is sent back, but never compared.
    index: Option<Index>,
}

/// Which nodes must reach a response's index before they may serve this client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IndexRequirement {
    /// All nodes, including standbys, must reach the index.
    AllNodes,
    /// Only the leader must reach the index, because it comes from a read at the leader.
    LeaderRead,
    /// All nodes must reach the index. The response is known to come from the leader, so its index replaces the stored
    /// one even if it is lower, as after a snapshot restore.
    Authoritative,
}

/// How a response's index compares with the one that the request required.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// The index is the same or newer.
    Fresh,
    Behind,
    /// The indexes can't be compared.
    Unknown,
    /// The index belongs to a different cluster than earlier responses.
    OtherCluster,
}

/// OpenBao's index, decoded from base64-encoded JSON.
#[derive(Debug)]
struct Index {
    cluster: String,
    value: u64,
    /// Whether the value is a PostgreSQL log sequence number.
    is_sequence_number: bool,
}

impl Index {
    fn decode(text: &str) -> Option<Self> {
        let mut buffer = [0; MAX_INDEX_BYTES];
        let document = from_json(Base64::decode(text, &mut buffer).ok()?).ok();
        let index = document.and_then(Object::from_document)?;
        let value: &str = index.get("value")?;
        let is_sequence_number = value.contains('/');
        let value = match value.split_once('/') {
            // Raft uses a decimal number.
            None => value.parse().ok()?,
            // PostgreSQL uses a log sequence number: two 32-bit halves in hex.
            Some((high, low)) => {
                let half = |text| u32::from_str_radix(text, 16).ok().map(u64::from);
                half(high)? << 32 | half(low)?
            }
        };
        Some(Self { cluster: index.get("cluster")?, value, is_sequence_number })
    }

    /// Returns the highest possible index of this cluster, encoded as a header value.
    fn encode_highest(&self) -> Arc<str> {
        self.encode(if self.is_sequence_number { "7FFFFFFF/FFFFFFFF" } else { "9223372036854775807" })
    }

    /// Returns another index of this cluster, encoded as a header value. OpenBao documents indexes as opaque, so this
    /// is the only place that creates one, and only from an index that could be decoded. A test on a real cluster
    /// checks that the server treats it as expected.
    fn encode(&self, value: &str) -> Arc<str> {
        Base64::encode_string(json!({"cluster": self.cluster, "value": value}).to_string().as_bytes()).into()
    }

    /// Compares two indexes. The result is `Unknown` if they belong to different clusters.
    fn freshness_relative_to(&self, other: &Self) -> Freshness {
        if self.cluster != other.cluster {
            Freshness::Unknown
        } else if self.value < other.value {
            Freshness::Behind
        } else {
            Freshness::Fresh
        }
    }
}

impl ClusterIndex {
    /// Returns the position in the cluster's log, if the index can be decoded.
    pub fn position(&self) -> Option<u64> {
        self.index.as_ref().map(|index| index.value)
    }

    /// Returns `true` if the index is in OpenBao's format. Only with such an index may a request ask a lagging standby
    /// to forward it, because Vault rejects those requests unless it is configured to allow them.
    pub fn is_openbao(&self) -> bool {
        self.index.is_some()
    }
}

impl IndexTracker {
    pub fn new(is_stripped_by_host: bool) -> Self {
        Self { is_stripped_by_host, ..Self::default() }
    }

    /// Records a response's index, and compares it with `required`, the index that the request required. The new index
    /// replaces the stored one if it is newer, belongs to another cluster, or can't be compared.
    pub fn record_response_index(
        &mut self,
        text: &str,
        required: Option<&ClusterIndex>,
        requirement: IndexRequirement,
    ) -> Freshness {
        // Most responses repeat a stored index. Reusing it avoids decoding and allocating on each read.
        let known = [&self.newest, &self.min_standby_index].into_iter().flatten().find(|known| *known.text == *text);
        let new = match known {
            Some(known) => known.clone(),
            // The index is sent back verbatim, so an invalid header value would break every later request.
            None if !is_valid_header_value(text) => return Freshness::Unknown,
            None => Arc::new(ClusterIndex { text: text.into(), index: Index::decode(text) }),
        };
        let compare = |old: Option<&ClusterIndex>| match (&new.index, old.and_then(|old| old.index.as_ref())) {
            (Some(new), Some(old)) => new.freshness_relative_to(old),
            _ => Freshness::Unknown,
        };
        let freshness = compare(required);
        // If the confirmed leader reports a lower index, the whole cluster went back, as after a snapshot restore.
        // Accept the lower index, because keeping the higher one would make every response look stale.
        let is_lowered = requirement == IndexRequirement::Authoritative && freshness == Freshness::Behind;
        let replaces = |old: &Option<Arc<ClusterIndex>>| {
            let is_same = old.as_ref().is_some_and(|old| Arc::ptr_eq(old, &new));
            !is_same && (is_lowered || compare(old.as_deref()) != Freshness::Behind)
        };

        let mut is_other_cluster = false;
        if replaces(&self.newest) {
            let before = self.newest.as_ref().and_then(|known| known.index.as_ref());
            is_other_cluster = matches!((&new.index, before), (Some(new), Some(old)) if new.cluster != old.cluster);
            // Standbys ignore an index of another cluster, so rebuild the unreachable index if the cluster changes.
            let is_unreachable_outdated = is_other_cluster || new.index.is_none() || self.unreachable_index.is_none();
            if is_unreachable_outdated {
                self.unreachable_index =
                    new.index.as_ref().filter(|_| !self.is_stripped_by_host).map(Index::encode_highest);
            }
            self.newest = Some(new.clone());
        }
        // `min_standby_index` is the index that standbys must reach. A read at the leader doesn't change it,
        // unless it belongs to a previous cluster.
        let may_move_minimum = requirement != IndexRequirement::LeaderRead || is_other_cluster;
        if may_move_minimum && replaces(&self.min_standby_index) {
            self.min_standby_index = Some(new.clone());
        }

        if is_other_cluster {
            Freshness::OtherCluster
        } else if is_lowered {
            Freshness::Fresh
        } else {
            freshness
        }
    }

    /// Returns the position in the cluster's log that an index stands for, if it can be decoded.
    pub fn position(&self, text: &str) -> Option<u64> {
        match self.newest.as_deref().filter(|known| *known.text == *text) {
            Some(known) => known.position(),
            None => Index::decode(text).map(|index| index.value),
        }
    }

    /// Returns the index that the leader must have reached. `None` before the first response, or if the server reports
    /// none.
    pub fn newest(&self) -> Option<Arc<ClusterIndex>> {
        self.newest.clone()
    }

    /// Returns the minimum index that any node, even a standby, must have reached to serve this client.
    pub fn min_standby_index(&self) -> Option<Arc<ClusterIndex>> {
        self.min_standby_index.clone()
    }

    /// Returns an index that no node ever reaches, so that a standby forwards a request that requires it. `None` unless
    /// the server reports indexes in OpenBao's format and the host can send them.
    pub fn unreachable_index(&self) -> Option<&Arc<str>> {
        self.unreachable_index.as_ref()
    }

    /// Returns an index that requires both a `position` in the Raft log and [`Self::min_standby_index`]. `None` unless
    /// the server reports Raft indexes in OpenBao's format and the host can send them.
    pub fn raft_index(&self, position: u64) -> Option<Arc<str>> {
        let known = self.newest.as_ref()?.index.as_ref()?;
        if known.is_sequence_number || self.is_stripped_by_host {
            return None;
        }
        let minimum = self.min_standby_index.as_ref().and_then(|index| index.position()).unwrap_or_default();
        Some(known.encode(&position.max(minimum).to_string()))
    }

    /// Records that the server doesn't report indexes, because a successful response had none.
    pub fn record_missing_index(&mut self) {
        self.server_omits_index = true;
    }

    /// Returns `true` if it is still unknown whether the server reports an index, and the host could send one back.
    pub fn can_be_learned(&self) -> bool {
        self.is_unknown() && !self.is_stripped_by_host
    }

    /// Returns `true` if no response has shown yet whether the server reports an index.
    pub fn is_unknown(&self) -> bool {
        self.newest.is_none() && !self.server_omits_index
    }
}

fn is_valid_header_value(text: &str) -> bool {
    (1..=MAX_INDEX_BYTES).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn index(cluster: &str, value: &str) -> String {
        Base64::encode_string(format!(r#"{{"cluster":"{cluster}","value":"{value}"}}"#).as_bytes())
    }

    fn after(strings: &[&str]) -> Option<Arc<str>> {
        let mut seen = IndexTracker::default();
        for text in strings {
            seen.record_response_index(text, None, IndexRequirement::AllNodes);
        }
        seen.newest().map(|index| index.text.clone())
    }

    #[test]
    fn highest_index_is_kept() {
        let nine = index("a", "9");
        let ten = index("a", "10");
        assert_eq!(after(&[&nine, &ten]).as_deref(), Some(&*ten), "compared as numbers, not as text");
        assert_eq!(after(&[&ten, &nine]).as_deref(), Some(&*ten));
    }

    #[test]
    fn postgresql_wal_positions_are_ordered_by_both_halves() {
        let [low, high, higher] = ["0/16B3748", "1/0", "1/A"].map(|position| index("a", position));
        assert_eq!(after(&[&high, &low]).as_deref(), Some(&*high));
        assert_eq!(after(&[&low, &high, &higher]).as_deref(), Some(&*higher));
        for opaque in ["1/", "1/2/3", "1/G", "1/100000000"] {
            assert!(Index::decode(&index("a", opaque)).is_none(), "{opaque}");
        }
    }

    #[test]
    fn response_is_compared_with_required_index_not_latest() {
        let mut seen = IndexTracker::default();
        seen.record_response_index(&index("a", "5"), None, IndexRequirement::AllNodes);
        let required = seen.newest();
        seen.record_response_index(&index("a", "9"), None, IndexRequirement::AllNodes);
        assert_eq!(
            seen.record_response_index(&index("a", "7"), required.as_deref(), IndexRequirement::AllNodes),
            Freshness::Fresh
        );
        assert_eq!(
            seen.record_response_index(&index("a", "4"), required.as_deref(), IndexRequirement::AllNodes),
            Freshness::Behind
        );
        assert_eq!(
            seen.record_response_index("opaque", required.as_deref(), IndexRequirement::AllNodes),
            Freshness::Unknown
        );
        seen.record_response_index(&index("a", "9"), None, IndexRequirement::AllNodes);
        assert_eq!(
            seen.record_response_index(&index("b", "1"), required.as_deref(), IndexRequirement::AllNodes),
            Freshness::OtherCluster
        );
    }

    #[test]
    fn lower_index_from_leader_is_accepted() {
        let mut seen = IndexTracker::default();
        seen.record_response_index(&index("a", "9"), None, IndexRequirement::AllNodes);
        let required = seen.newest();
        for _ in 0..2 {
            // The second iteration is a concurrent request with the same result.
            assert_eq!(
                seen.record_response_index(&index("a", "3"), required.as_deref(), IndexRequirement::Authoritative),
                Freshness::Fresh
            );
        }
        assert_eq!(
            seen.record_response_index(&index("a", "3"), required.as_deref(), IndexRequirement::AllNodes),
            Freshness::Behind
        );
        assert_eq!(seen.newest().map(|index| index.text.to_string()), Some(index("a", "3")));
    }

    #[test]
    fn index_of_other_cluster_replaces_stored_index() {
        let old = index("a", "1000");
        let new = index("b", "1");
        assert_eq!(after(&[&old, &new]).as_deref(), Some(&*new));
    }

    #[test]
    fn opaque_index_is_stored_without_comparison() {
        let known = index("a", "5");
        assert_eq!(after(&[&known, "opaque"]).as_deref(), Some("opaque"));
        assert_eq!(after(&["opaque", &known]).as_deref(), Some(&*known));
    }

    #[test]
    fn freshness_is_unknown_unless_indexes_are_comparable() {
        let five = index("a", "5");
        let opaque = "opaque";
        for (known, response, noted) in [
            (five.as_str(), five.as_str(), Freshness::Fresh),
            (&five, &index("a", "6"), Freshness::Fresh),
            (&five, opaque, Freshness::Unknown),
            (opaque, opaque, Freshness::Unknown),
            (opaque, &five, Freshness::Unknown),
            (&five, "a b", Freshness::Unknown),
        ] {
            let mut seen = IndexTracker::default();
            assert_eq!(
                seen.record_response_index(known, None, IndexRequirement::AllNodes),
                Freshness::Unknown,
                "no index was required"
            );
            let required = seen.newest();
            assert_eq!(
                seen.record_response_index(response, required.as_deref(), IndexRequirement::AllNodes),
                noted,
                "{known} {response}"
            );
        }
        // The cluster has changed since the request was sent.
        let mut seen = IndexTracker::default();
        seen.record_response_index(&five, None, IndexRequirement::AllNodes);
        let required = seen.newest();
        seen.record_response_index(&index("b", "1"), None, IndexRequirement::AllNodes);
        assert_eq!(
            seen.record_response_index(&index("b", "2"), required.as_deref(), IndexRequirement::AllNodes),
            Freshness::Unknown
        );
    }

    #[test]
    fn invalid_header_value_is_ignored() {
        for illegal in ["", "a b", "a\r\nx: y", "ä", &"x".repeat(MAX_INDEX_BYTES + 1)] {
            assert_eq!(after(&[illegal]), None, "{illegal:?}");
        }
    }
}
