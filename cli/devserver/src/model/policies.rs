//! The policy endpoints: `sys/policies/acl` and the legacy `sys/policy`.

use super::fields::Kind;
use super::policy::Rule;
use super::response::{ApiError, Body, HandlerResult, Reply, found};
use super::text::rfc3339;
use super::{Call, Model, Op, hcl};
use crate::json::Json;
use base64ct::{Base64, Encoding};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A stored ACL policy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Policy {
    source: String,
    pub(crate) rules: Vec<Rule>,
    version: u64,
    cas_required: bool,
    pub(crate) modified: Duration,
}

/// The rules of the server's default policy.
const DEFAULT: &str = r#"
path "auth/token/lookup-self" { capabilities = ["read"] }
path "auth/token/renew-self" { capabilities = ["update"] }
path "auth/token/revoke-self" { capabilities = ["update"] }
path "sys/capabilities-self" { capabilities = ["update"] }
path "sys/internal/ui/resultant-acl" { capabilities = ["read"] }
path "sys/leases/renew" { capabilities = ["update"] }
path "sys/leases/lookup" { capabilities = ["update"] }
path "cubbyhole/*" { capabilities = ["create", "read", "update", "delete", "list"] }
path "sys/wrapping/wrap" { capabilities = ["update"] }
path "sys/wrapping/lookup" { capabilities = ["update"] }
path "sys/wrapping/unwrap" { capabilities = ["update"] }
path "sys/tools/hash" { capabilities = ["update"] }
path "sys/tools/hash/*" { capabilities = ["update"] }
path "identity/oidc/provider/+/authorize" { capabilities = ["read", "update"] }
"#;

pub(crate) fn initial() -> BTreeMap<String, Policy> {
    let rules = hcl::parse(DEFAULT).unwrap_or_default();
    let default = Policy { source: DEFAULT.into(), rules, version: 1, ..Policy::default() };
    BTreeMap::from([("default".to_owned(), default)])
}

impl Model {
    /// Handles both APIs. `legacy` selects `sys/policy`, whose responses repeat their data at the top level.
    pub(crate) fn sys_policies(&mut self, call: &mut Call, rest: &str, legacy: bool) -> HandlerResult {
        let lists = matches!(call.op, Op::List) || (legacy && call.op == Op::Read);
        if rest.is_empty() {
            return if lists { self.list_policies(call, legacy) } else { Err(ApiError::unsupported_operation()) };
        }
        let lower = rest.to_lowercase();
        let name = lower.as_str();
        match call.op {
            Op::Read => self.read_policy(call, name, legacy),
            Op::Write => self.write_policy(call, name),
            Op::Delete => match name {
                "root" => Err(ApiError::bad_request("cannot delete \"root\" policy")),
                "default" => Err(ApiError::bad_request("cannot delete default policy")),
                _ => {
                    Arc::make_mut(&mut self.policies).remove(name);
                    Ok(Reply::NoContent)
                }
            },
            _ => Err(ApiError::unsupported_operation()),
        }
    }

    fn list_policies(&self, call: &mut Call, legacy: bool) -> HandlerResult {
        call.accept(&[], &[])?;
        let names = Json::strings(self.policies.keys().map(String::as_str).chain(["root"]));
        if legacy {
            return Ok(Body::data(Json::object([("keys", names.clone()), ("policies", names)])).flat().into());
        }
        found(Json::object([("keys", names)]))
    }

    fn read_policy(&self, call: &mut Call, name: &str, legacy: bool) -> HandlerResult {
        call.accept(&["name"], &[])?;
        let root = Policy::default();
        let policy = match (name, self.policies.get(name)) {
            ("root", _) => &root,
            (_, Some(policy)) => policy,
            _ => return Ok(Reply::NotFound),
        };
        let mut all = vec![
            ("allow_slashes_in_identity_templates", Json::Bool(false)),
            ("allow_wildcards_in_identity_templates", Json::Bool(false)),
            ("cas_required", Json::Bool(policy.cas_required)),
            ("name", Json::text(name)),
            (if legacy { "rules" } else { "policy" }, Json::text(&policy.source)),
            ("version", Json::int(policy.version)),
        ];
        if name != "root" {
            all.push(("modified", Json::Text(rfc3339(policy.modified))));
        }
        let body = Body::data(Json::map(all));
        Ok(if legacy { body.flat() } else { body }.into())
    }

    fn write_policy(&mut self, call: &mut Call, name: &str) -> HandlerResult {
        call.accept(&["name"], &[("policy", Kind::Text), ("cas", Kind::Int), ("cas_required", Kind::Bool)])?;
        for unmodelled in
            ["ttl", "expiration", "allow_slashes_in_identity_templates", "allow_wildcards_in_identity_templates"]
        {
            if call.fields.has(unmodelled) {
                return Err(ApiError::bad_request(format!("{unmodelled:?} is not modelled by the dev server")));
            }
        }
        if name == "root" {
            return Err(ApiError::bad_request("cannot update \"root\" policy"));
        }
        let given = call.fields.non_empty("policy");
        let given = given.ok_or_else(|| ApiError::bad_request("'policy' parameter not supplied or empty"))?;
        // The policy may be base64-encoded.
        let decoded = Base64::decode_vec(&given).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let source = decoded.unwrap_or(given);
        let rules = hcl::parse(&source).map_err(|e| ApiError::bad_request(format!("failed to parse policy: {e}")))?;
        let held = self.policies.get(name);
        let version = held.map_or(0, |policy| policy.version);
        let demanded = call.fields.boolean("cas_required");
        let cas_required = demanded.unwrap_or(held.is_some_and(|policy| policy.cas_required));
        match call.fields.int("cas") {
            None if cas_required || held.is_some_and(|policy| policy.cas_required) => {
                return Err(ApiError::bad_request("check-and-set parameter required for this call"));
            }
            // `cas=-1` requires that the policy doesn't exist yet.
            Some(-1) if held.is_none() => {}
            Some(cas) if u64::try_from(cas) != Ok(version) => {
                return Err(ApiError::bad_request(format!(
                    "check-and-set parameter {cas} did not match the current version {version}"
                )));
            }
            _ => {}
        }
        let policy = Policy { source, rules, version: version + 1, cas_required, modified: call.now };
        Arc::make_mut(&mut self.policies).insert(name.to_owned(), policy);
        Ok(Reply::NoContent)
    }
}
