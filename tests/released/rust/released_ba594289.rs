//! A program written against commit ba594289, for the new fields of audit events; never edited afterwards.

#![allow(warnings, clippy::all)]

use std::time::Duration;

use baokit_service::audit::{Audit, Effect, Kind};
use baokit_service::caller::Caller;
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;

#[test]
fn events_are_numbered_and_name_their_secret() {
    let audit = Audit::new(&Settings::from_lookup(|_| None).unwrap(), [7; 32]);
    for uri in ["openbao+kv2://secret/app#user", "openbao+kv2://secret/app#password"] {
        let caller = Caller::anonymous();
        audit.record(audit.event(Kind::Permit, Effect::Permit, Purpose::Execute, &caller, Some(uri), Duration::ZERO));
    }
    let events: Vec<_> = audit.recent(None, 0, 10).items.iter().map(|recorded| recorded.event.clone()).collect();
    let (secret, source): (&Option<String>, &String) = (&events[0].secret_ref, &events[0].source_id);
    assert_eq!((secret, source), (&events[1].secret_ref, &events[1].source_id));
    let (sequence, count): (u64, Option<usize>) = (events[0].sequence, events[0].kv_version_count);
    assert_eq!((sequence.abs_diff(events[1].sequence), count), (1, None));
}
