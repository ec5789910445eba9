//! `Enforcer::authorize`: decisions for applications that access the secrets themselves.

use crate::support;

use std::time::Duration;

use baokit_service::policy::Decision;
use baokit_service::purpose::Purpose;
use baokit_service::{Code, Result, Who};
use serde_json::json;
use support::{APP, OPEN, Service, Upstream, caller};

const OTHER: &str = "openbao+kv2://secret/other#token";

fn authorize(service: &Service, purpose: Purpose, uris: &[&str]) -> Result<Vec<Decision>, Code> {
    let mut caller = caller();
    caller.scopes.extend(["secrets.read".to_owned(), "secrets.read_metadata".to_owned()]);
    let mut who = Who::known(caller);
    let decided = service.world.run(service.api.enforcer().authorize(&mut who, purpose, uris));
    decided.map_err(|error| error.code())
}

#[test]
fn pdp_decides_in_one_batch_and_each_decision_is_audited() {
    let service = Service::new(&[("GRANT_TTL_DEFAULT", "45")]);
    service.decide(|question| match question["resource"]["id"].as_str().unwrap() {
        APP => json!({"decision": true, "context": {"max_uses": 3, "decision_id": "d-1"}}),
        _ => json!({"decision": false, "context": {"decision_id": "d-2"}}),
    });
    let decisions = authorize(&service, Purpose::Execute, &[APP, OTHER]).unwrap();
    let found = |it: &Decision| (it.permit, it.max_uses, it.ttl, it.decision_id.clone().unwrap());
    assert_eq!(found(&decisions[0]), (true, Some(3), Some(Duration::from_secs(45)), "d-1".to_owned()));
    assert_eq!(found(&decisions[1]), (false, None, None, "d-2".to_owned()));
    assert_eq!(service.state.borrow().questions.len(), 1);
    let events = service.events();
    let summaries: Vec<_> =
        events.iter().map(|event| (&event["event"], &event["decision_id"], &event["code"])).collect();
    let (permit, deny, none) = (json!("SECRET_PERMIT"), json!("SECRET_DENY"), json!(null));
    assert_eq!(summaries, [(&permit, &json!("d-1"), &none), (&deny, &json!("d-2"), &json!("SECRET_AUTHZ_FAILED"))]);
    // Metadata belongs to the whole secret, so the PDP evaluates the URI without its fragment.
    assert!(!authorize(&service, Purpose::ReadMetadata, &[OTHER]).unwrap()[0].permit);
    let request = service.state.borrow_mut().questions.pop().unwrap();
    assert_eq!(request["resource"]["id"], "openbao+kv2://secret/other");
    // The application counts a permit's uses itself, so each call queries the PDP again.
    assert!(authorize(&service, Purpose::Execute, &[APP]).unwrap()[0].permit);
    assert_eq!(service.state.borrow().questions.len(), 2);
}

#[test]
fn authorize_fails_closed_without_decision() {
    let service = Service::new(&[]);
    let mismatch = Code::Core(baokit_core::Code::TenantMountMismatch);
    assert_eq!(authorize(&service, Purpose::Execute, &[APP, "openbao+kv2://other/app"]), Err(mismatch));
    assert_eq!(authorize(&service, Purpose::Rotate, &[APP]), Err(Code::ScopeMissing));
    assert_eq!(service.requests_to(Upstream::Pdp).len(), 0);
    service.down(Upstream::Pdp);
    assert_eq!(authorize(&service, Purpose::Execute, &[APP, OTHER]), Err(Code::PdpUnreachable));
    let codes: Vec<_> = service.events().iter().map(|event| event["code"].as_str().unwrap().to_owned()).collect();
    assert_eq!(codes, ["TENANT_MOUNT_MISMATCH", "SECRET_AUTHZ_FAILED", "PDP_UNREACHABLE", "PDP_UNREACHABLE"]);
    let open = Service::new(OPEN);
    let permit = Decision { permit: true, ..Decision::default() };
    assert_eq!(authorize(&open, Purpose::Rotate, &[APP]), Ok(vec![permit]));
}
