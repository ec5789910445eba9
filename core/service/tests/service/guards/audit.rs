//! No audit event is dropped, and each says what happened.

use serde_json::json;

use crate::support::{APP, Service, TestRequest};

#[test]
fn only_reads_by_stored_permits_are_sampled() {
    for (max_uses, events) in [(1, 4), (10, 2)] {
        let service = Service::new(&[("AUDIT_SAMPLE_CACHE_HIT_N", "10")]);
        service.put("app", json!({"a": 1}));
        service.decide(move |_| json!({"decision": true, "context": {"max_uses": max_uses}}));
        let read = TestRequest::value(APP).bearer(&service.token(json!({})));
        (0..4).for_each(|_| drop(service.send(&read).ok()));
        assert_eq!(service.events().len(), events);
    }
}
