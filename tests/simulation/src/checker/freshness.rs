//! Checks across clients: a read sees every earlier change while the leader responds, and a write of one key starts
//! from a state that the secret had during the call.

use std::time::Duration;

use serde_json::{Map, Value};

use super::{CheckedOp, reads};
use crate::history::{Invariant, Kind, Sent};

/// How long after a failed request a client may still send its reads to standbys.
const FALLBACK: Duration = Duration::from_secs(6);

pub(super) fn check(it: &CheckedOp<'_, '_>) {
    sees_earlier_changes(it);
    if it.op.kind == Kind::WriteFragment {
        starts_from_current_state(it);
    }
}

fn sees_earlier_changes(it: &CheckedOp<'_, '_>) {
    let history = it.case.history;
    let applies = history.leader_readers.contains(&it.op.client) && !history.partitions.contains_key(&it.id);
    if !applies || !reads::is_read(it.op) || it.matches_since(it.span().start) {
        return;
    }
    if !may_fall_back(it) && !recent_requests(it).any(|sent| sent.met_deposed) {
        it.violate(Invariant::MissedChange, format!("entry {} was committed before it began", it.span().start));
    }
}

fn starts_from_current_state(it: &CheckedOp<'_, '_>) {
    let other_keys = |entry: Option<usize>| {
        let value = entry.and_then(|entry| it.case.wrote(entry)).and_then(|(.., value)| value.as_object());
        value.into_iter().flatten().filter(|(key, _)| *key != "f").collect::<Vec<(&String, &Value)>>()
    };
    for (written, ..) in it.entries().filter(|(pos, ..)| it.case.wrote(*pos).is_some()) {
        let is_base = |pos| other_keys(it.case.timeline.holds(&it.op.key, pos, None)) == other_keys(Some(written));
        if !(it.span().start..written).any(is_base) && !recent_requests(it).any(|sent| sent.met_deposed) {
            let kept: Map<_, _> =
                other_keys(Some(written)).into_iter().map(|(key, value)| (key.clone(), value.clone())).collect();
            it.violate(Invariant::StaleBase, format!("entry {written} keeps {kept:?} of an earlier state"));
        }
    }
}

/// Returns `true` if the operation's client reads at the leader, but may have fallen back to standbys.
pub(super) fn may_fall_back(it: &CheckedOp<'_, '_>) -> bool {
    it.case.history.leader_readers.contains(&it.op.client) && recent_requests(it).any(|sent| sent.is_troubled)
}

/// Returns the requests that the operation's client sent during it, or up to [`FALLBACK`] earlier.
fn recent_requests<'a>(it: &CheckedOp<'_, 'a>) -> impl Iterator<Item = &'a Sent> + use<'a> {
    let (history, op) = (it.case.history, it.op);
    let period = op.start.saturating_sub(FALLBACK)..=op.end.unwrap_or(Duration::MAX);
    let is_own = move |sent: &Sent| sent.op.and_then(|id| history.get(id)).is_some_and(|of| of.client == op.client);
    history.sent.iter().filter(move |sent| period.contains(&sent.at) && is_own(sent))
}
