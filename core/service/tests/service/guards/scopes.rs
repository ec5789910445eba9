//! Scopes and the tenant guard admit only the callers and URIs that they name.

use baokit_core::uri::tenant::TenantGuard;
use baokit_service::policy::check_scope;
use baokit_service::purpose::Purpose;
use baokit_service::{Caller, Code, Operation, Who};
use serde_json::json;

use crate::support::provider::{FakeProvider, providers};
use crate::support::{self, APP, OPEN, Service, TestRequest};

#[test]
fn scope_alias_grants_nothing_to_a_token_without_it() {
    let settings = support::settings(&[("SECRETS_SCOPE_MAP", "vault-admin=secrets.write")]);
    for (scope, is_permitted) in [("vault-admin", true), ("openid", false)] {
        let mut caller = Caller::anonymous();
        caller.scopes = [scope.to_owned()].into();
        assert_eq!(check_scope(&settings, &caller, Purpose::Write).is_ok(), is_permitted, "{scope}");
    }
}

#[test]
fn batch_denies_what_no_rule_permits() {
    let rules = json!([{"subject": "alice", "prefix": APP, "purposes": ["execute"]}]);
    for has_pdp in ["true", "false"] {
        let settings = [("SECRETS_POLICY", "rules.yaml"), ("ENABLE_AUTHORIZATION", has_pdp)];
        let service = Service::with(&settings, |enforcer, _| enforcer.rules(&rules).unwrap());
        let mut caller = support::caller();
        caller.scopes = ["secrets.read".to_owned()].into();
        let mut who = Who::known(caller);
        let uris = [APP, "openbao+kv2://secret/billing"];
        let decisions = service.world.run(service.api.enforcer().authorize(&mut who, Purpose::Execute, &uris)).unwrap();
        assert_eq!([decisions[0].permit, decisions[1].permit], [true, false], "PDP: {has_pdp}");
    }
}

#[test]
fn mount_limit_applies_to_a_resource_that_another_enforcer_admitted() {
    let mut who = Who::known(support::caller());
    let resource = Service::open().api.enforcer().admit(&who, APP, &Operation::Read).unwrap();
    let limit = TenantGuard::new("dev", ["old"]).unwrap();
    let limited = Service::with(OPEN, |enforcer, _| enforcer.limit_mounts(Some(limit)));
    let permit = limited.world.run(limited.api.enforcer().permit(&mut who, Purpose::Execute, resource));
    assert_eq!(permit.err().map(|error| error.code()), Some(Code::Core(baokit_core::Code::TenantMountMismatch)));
}

#[test]
fn provider_receives_only_short_fragments_of_visible_ascii() {
    let provider = FakeProvider::default();
    let service = Service::with(OPEN, |enforcer, _| enforcer.providers(providers(&["azure"], &provider)));
    let status = |key: &str| service.send(&TestRequest::value(&format!("azure://secret/app#{key}"))).status;
    assert_eq!(status("token"), 200);
    for key in ["a b", "a\nb", "a\0b", "tökén", &"a".repeat(2048)] {
        assert_eq!(status(key), 400, "{key:?}");
    }
    assert_eq!(provider.reads(), 1);
}
