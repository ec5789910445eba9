//! Fuzzes PDP responses to single and batch evaluations.

use std::cell::OnceCell;
use std::time::Duration;

use baokit_service::caller::Caller;
use baokit_service::policy::{Decision, Pdp, Question, ResourceAttributes};
use baokit_service::purpose::Purpose;
use baokit_service::settings::Settings;
use serde_json::Value;

use crate::Verdict;
use crate::world::{World, json, poll_once, settings};

thread_local!(static SETTINGS: OnceCell<Settings> = const { OnceCell::new() });

/// Runs one input as a PDP response. The first byte, modulo 3, selects the request: a single evaluation (0), a batch
/// of three (1), or endpoint discovery (2). The rest is the response body.
pub fn run(data: &[u8]) -> Verdict {
    let Some((mode, data)) = data.split_first() else { return Verdict::Reject };
    let (mode, body) = (mode % 3, data.to_vec());
    let world = World::new(move |request, _| match request.target().starts_with("/.well-known/") {
        true if mode == 2 => json(200, &body),
        true => json(404, b"{}"),
        false if mode == 2 => json(200, br#"{"decision":false}"#),
        false => json(200, &body),
    });
    let pdp = SETTINGS.with(|cell| {
        let read = || settings(&[("ENABLE_AUTHORIZATION", "true"), ("PDP_URL", "https://pdp.example")]);
        Pdp::new(cell.get_or_init(read).pdp.as_ref().expect("a PDP is set"))
    });
    let caller = Caller::anonymous();
    let question = |resource| Question {
        tenant_id: "dev",
        caller: &caller,
        purpose: Purpose::Execute,
        resource,
        attributes: ResourceAttributes::default(),
    };
    let names = ["openbao+kv2://secret/a", "openbao+kv2://secret/b", "openbao+kv2://secret/c"];
    if mode == 1 {
        let Ok(decisions) = poll_once(pdp.evaluate_all(&world, &names.map(question))) else { return Verdict::Keep };
        assert_eq!(decisions.len(), names.len(), "expected one decision per evaluation");
        let response: Value = serde_json::from_slice(data).expect("the response is JSON");
        for (index, decision) in decisions.iter().enumerate() {
            check(decision, &response["evaluations"][index]);
        }
    } else if let Ok(decision) = poll_once(pdp.evaluate(&world, &question(names[0]))) {
        if mode == 2 {
            assert!(!decision.permit, "permitted although the PDP denied");
        } else {
            check(&decision, &serde_json::from_slice(data).expect("the response is JSON"));
        }
    }
    for address in world.requested() {
        assert!(address.starts_with("https://pdp.example:443/"), "sent a request to another origin");
    }
    Verdict::Keep
}

fn check(decision: &Decision, response: &Value) {
    assert!(!decision.permit || response["decision"] == Value::Bool(true), "permitted without `decision: true`");
    assert!(decision.ttl.is_none_or(|ttl| ttl <= Duration::from_secs(86_400)));
    assert!(decision.max_uses.is_none_or(|uses| (1..=1_000_000).contains(&uses)));
    for name in [&decision.decision_id, &decision.policy_version].into_iter().flatten() {
        assert!((1..=256).contains(&name.len()));
    }
}
