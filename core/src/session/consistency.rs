//! How much of the cluster's state the client has seen: reads ask a node to have at least that.
//!
//! A standby is some 80 ms behind the leader. Since 2.7 OpenBao names with every answer the state that it comes from, and
//! lets a read ask for one: a standby that is behind passes it on. Vault Enterprise has an index too; its standbys refuse
//! such a read with a 412 until they have caught up.

use std::sync::Arc;

use base64ct::{Base64, Encoding};

use crate::call::object::Object;
use crate::secret::from_json;

/// Longer ones are not OpenBao's; its own have some 90 bytes.
const MAX_INDEX_BYTES: usize = 256;

/// The newest state that an answer came from.
#[derive(Debug, Default)]
pub(crate) struct Consistency {
    furthest: Option<Arc<ClusterIndex>>,
}

/// A state of the cluster, as a server named it.
#[derive(Debug)]
pub(crate) struct ClusterIndex {
    /// As it goes back into a header.
    pub text: Arc<str>,
    /// None if it can't be decoded: then it is passed on, and compared with nothing.
    index: Option<Index>,
}

/// How an answer's state compares with the one that was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Freshness {
    /// It is the same or a newer one.
    Fresh,
    Behind,
    /// They can't be compared, which proves nothing.
    Unknown,
    /// It is of another cluster than all before.
    OtherCluster,
}

/// What the base64 of OpenBao's index holds, as JSON.
#[derive(Debug)]
struct Index {
    cluster: String,
    value: u64,
}

impl Index {
    fn decode(text: &str) -> Option<Self> {
        let mut buffer = [0; MAX_INDEX_BYTES];
        let document = from_json(Base64::decode(text, &mut buffer).ok()?).ok();
        let index = document.and_then(Object::of)?;
        let value: &str = index.get("value")?;
        let value = match value.split_once('/') {
            // On Raft a decimal number.
            None => value.parse().ok()?,
            // On PostgreSQL a position in its log: two halves of 32 bits.
            Some((high, low)) => {
                let half = |text| u32::from_str_radix(text, 16).ok().map(u64::from);
                half(high)? << 32 | half(low)?
            }
        };
        Some(Self { cluster: index.get("cluster")?, value })
    }

    /// Whether it is as new as another of the same cluster.
    fn compared_with(&self, other: &Self) -> Freshness {
        match self.cluster == other.cluster {
            false => Freshness::Unknown,
            true if self.value < other.value => Freshness::Behind,
            true => Freshness::Fresh,
        }
    }
}

impl ClusterIndex {
    /// Whether it is OpenBao's own: its standbys pass on requests that they are behind for, if they are told to. Vault
    /// refuses a request that says so, unless its configuration allows it.
    pub fn is_openbao(&self) -> bool {
        self.index.is_some()
    }
}

impl Consistency {
    /// Notes the state that an answer came from, and compares it with the one that the request asked for. It takes the
    /// place of the one before if it is newer, is another cluster's, or can't be compared.
    ///
    /// An answer that only the leader can have given counts in any case.
    pub fn note(&mut self, text: &str, asked: Option<&ClusterIndex>, is_leaders: bool) -> Freshness {
        // It goes into a header as it is.
        if text.is_empty() || text.len() > MAX_INDEX_BYTES || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Freshness::Unknown;
        }
        let compare =
            |new: Option<&Index>, old: Option<&ClusterIndex>| match (new, old.and_then(|old| old.index.as_ref())) {
                (Some(new), Some(old)) => new.compared_with(old),
                _ => Freshness::Unknown,
            };
        // The leader itself can't be behind: its state is the one that there is.
        let is_lowered = |new: Option<&Index>| is_leaders && compare(new, asked) == Freshness::Behind;
        let judge = |new: Option<&Index>| if is_lowered(new) { Freshness::Fresh } else { compare(new, asked) };
        if let Some(known) = self.furthest.as_deref().filter(|known| *known.text == *text) {
            // The everyday case: it is decoded already.
            return judge(known.index.as_ref());
        }
        let index = Index::decode(text);
        let freshness = judge(index.as_ref());
        if compare(index.as_ref(), self.furthest.as_deref()) == Freshness::Behind && !is_lowered(index.as_ref()) {
            return freshness;
        }
        let before = self.furthest.as_ref().and_then(|known| known.index.as_ref());
        let is_of_other = matches!((&index, before), (Some(new), Some(old)) if new.cluster != old.cluster);
        self.furthest = Some(Arc::new(ClusterIndex { text: text.into(), index }));
        if is_of_other { Freshness::OtherCluster } else { freshness }
    }

    /// The state that a read asks for; none before the first answer, and none from servers that don't name it.
    pub fn furthest(&self) -> Option<Arc<ClusterIndex>> {
        self.furthest.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn index(cluster: &str, value: &str) -> String {
        Base64::encode_string(format!(r#"{{"cluster":"{cluster}","value":"{value}"}}"#).as_bytes())
    }

    fn after(texts: &[&str]) -> Option<Arc<str>> {
        let mut seen = Consistency::default();
        for text in texts {
            seen.note(text, None, false);
        }
        seen.furthest().map(|index| index.text.clone())
    }

    #[test]
    fn the_furthest_index_of_a_cluster_is_kept() {
        let (nine, ten) = (index("a", "9"), index("a", "10"));
        assert_eq!(after(&[&nine, &ten]).as_deref(), Some(&*ten), "compared as numbers, not as text");
        assert_eq!(after(&[&ten, &nine]).as_deref(), Some(&*ten));
    }

    #[test]
    fn positions_in_the_log_of_postgresql_are_compared_by_both_halves() {
        let [low, high, higher] = ["0/16B3748", "1/0", "1/A"].map(|position| index("a", position));
        assert_eq!(after(&[&high, &low]).as_deref(), Some(&*high));
        assert_eq!(after(&[&low, &high, &higher]).as_deref(), Some(&*higher));
        for opaque in ["1/", "1/2/3", "1/G", "1/100000000"] {
            assert!(Index::decode(&index("a", opaque)).is_none(), "{opaque}");
        }
    }

    #[test]
    fn an_answer_is_compared_with_what_was_asked_for_and_not_with_what_came_since() {
        let mut seen = Consistency::default();
        seen.note(&index("a", "5"), None, false);
        let asked = seen.furthest();
        seen.note(&index("a", "9"), None, false);
        assert_eq!(seen.note(&index("a", "7"), asked.as_deref(), false), Freshness::Fresh);
        assert_eq!(seen.note(&index("a", "4"), asked.as_deref(), false), Freshness::Behind);
        assert_eq!(seen.note("opaque", asked.as_deref(), false), Freshness::Unknown);
        seen.note(&index("a", "9"), None, false);
        assert_eq!(seen.note(&index("b", "1"), asked.as_deref(), false), Freshness::OtherCluster);
    }

    #[test]
    fn the_leader_s_own_index_counts_also_where_it_is_lower() {
        let mut seen = Consistency::default();
        seen.note(&index("a", "9"), None, false);
        let asked = seen.furthest();
        for _ in 0..2 {
            // The second was asked as early, and hears the same.
            assert_eq!(seen.note(&index("a", "3"), asked.as_deref(), true), Freshness::Fresh);
        }
        assert_eq!(seen.note(&index("a", "3"), asked.as_deref(), false), Freshness::Behind);
        assert_eq!(seen.furthest().map(|index| index.text.to_string()), Some(index("a", "3")));
    }

    #[test]
    fn another_cluster_s_index_takes_the_place_of_the_old_one() {
        let (old, new) = (index("a", "1000"), index("b", "1"));
        assert_eq!(after(&[&old, &new]).as_deref(), Some(&*new));
    }

    #[test]
    fn an_index_that_can_not_be_decoded_is_passed_on_and_not_compared() {
        let known = index("a", "5");
        assert_eq!(after(&[&known, "opaque"]).as_deref(), Some("opaque"));
        assert_eq!(after(&["opaque", &known]).as_deref(), Some(&*known));
    }

    #[test]
    fn an_index_proves_something_only_where_it_and_what_was_asked_for_can_be_compared() {
        let (five, opaque) = (index("a", "5"), "opaque");
        for (known, answer, noted) in [
            (five.as_str(), five.as_str(), Freshness::Fresh),
            (&five, &index("a", "6"), Freshness::Fresh),
            (&five, opaque, Freshness::Unknown),
            (opaque, opaque, Freshness::Unknown),
            (opaque, &five, Freshness::Unknown),
            (&five, "a b", Freshness::Unknown),
        ] {
            let mut seen = Consistency::default();
            assert_eq!(seen.note(known, None, false), Freshness::Unknown, "nothing was asked for");
            let asked = seen.furthest();
            assert_eq!(seen.note(answer, asked.as_deref(), false), noted, "{known} {answer}");
        }
        // What was asked for is another cluster's than what is known by now.
        let mut seen = Consistency::default();
        seen.note(&five, None, false);
        let asked = seen.furthest();
        seen.note(&index("b", "1"), None, false);
        assert_eq!(seen.note(&index("b", "2"), asked.as_deref(), false), Freshness::Unknown);
    }

    #[test]
    fn what_no_header_may_hold_is_dropped() {
        for illegal in ["", "a b", "a\r\nx: y", "ä", &"x".repeat(MAX_INDEX_BYTES + 1)] {
            assert_eq!(after(&[illegal]), None, "{illegal:?}");
        }
    }
}
