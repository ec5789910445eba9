//! The layer between HTTP and the backends: authentication, policy checks, routing to a mount, and
//! response wrapping.

use super::fields::Kind;
use super::mounts::Backend;
use super::policy::Acl;
use super::response::{ApiError, Body, HandlerResult, Reply};
use super::ttl::Ttls;
use super::{Call, Model, Op, kv1};
use crate::json::Json;
use std::sync::Arc;
use std::time::Duration;

/// An endpoint: its path relative to the mount, operation, parameter schema and handler.
pub(crate) type Endpoint =
    (&'static str, Op, &'static [(&'static str, Kind)], fn(&mut Model, &mut Call) -> HandlerResult);

impl Call {
    /// Declares the endpoint's path parameters (`captured`) and request parameters (`schema`), and rejects
    /// values of the wrong type.
    pub(crate) fn accept(
        &mut self,
        captured: &[&'static str],
        schema: &[(&'static str, Kind)],
    ) -> Result<(), ApiError> {
        self.captured = captured.to_vec();
        self.known = Some(schema.iter().map(|(name, _)| *name).collect());
        let listed = matches!(self.op, Op::Read | Op::List | Op::Scan | Op::Delete);
        self.fields.check(schema).map_err(|e| {
            // OpenBao decodes a list in a query string as `[]string`, so name that type in the error.
            let e = if listed { e.replace("[]interface {}", "[]string") } else { e };
            ApiError::bad_request(format!("Field validation failed: {e}"))
        })
    }

    pub(crate) fn parameter_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let Some(known) = &self.known else { return warnings };
        let given = || self.fields.0.keys().map(String::as_str);
        let unknown: Vec<&str> = given().filter(|n| !known.contains(n) && !self.captured.contains(n)).collect();
        if !unknown.is_empty() {
            warnings.push(format!("Endpoint ignored these unrecognized parameters: [{}]", unknown.join(" ")));
        }
        let replaced: Vec<&str> = given().filter(|n| self.captured.contains(n)).collect();
        if !replaced.is_empty() {
            warnings.push(format!(
                "Endpoint replaced the value of these parameters with the values captured from the endpoint's path: [{}]",
                replaced.join(" ")
            ));
        }
        warnings
    }
}

impl Model {
    /// Runs the matching handler in `endpoints`. `captured` names the path parameters.
    pub(crate) fn call_endpoint(
        &mut self,
        call: &mut Call,
        path: &str,
        captured: &[&'static str],
        endpoints: &[Endpoint],
    ) -> HandlerResult {
        let mut here = endpoints.iter().filter(|(known, ..)| *known == path).peekable();
        if here.peek().is_none() {
            return Err(ApiError::unsupported_path());
        }
        let (_, _, parameters, handle) =
            here.find(|(_, op, ..)| *op == call.op).ok_or_else(ApiError::unsupported_operation)?;
        call.accept(captured, parameters)?;
        handle(self, call)
    }

    pub(crate) fn dispatch(&mut self, mut call: Call) -> HandlerResult {
        if call.path.split('/').any(|segment| matches!(segment, "." | "..")) {
            return Err(ApiError::bad_request("relative paths not supported"));
        }
        if call.path.ends_with('/') && matches!(call.op, Op::Write | Op::Patch) {
            return Err(ApiError::bad_request("cannot write to a path ending in '/'"));
        }
        self.revoke_expired(call.now);
        if matches!(call.path.as_str(), "sys/wrapping/unwrap" | "sys/wrapping/lookup" | "sys/wrapping/rewrap") {
            self.valid_wrapping_token(&call)?;
        }
        let used = if self.needs_no_token(&call.path) { None } else { self.authorize(&call)? };
        let outcome = self.route(&mut call);
        if let Some(token) = used.filter(|token| self.tokens.get(token).is_some_and(|t| t.num_uses < 0)) {
            // Revoke the token, because this request consumed its last use.
            self.revoke_tree(&token);
        }
        match outcome? {
            Reply::Body(body) => {
                let mut body = *body;
                let warnings = call.parameter_warnings();
                body.warnings.splice(0..0, warnings);
                if call.wrap > 0 && body.wrap_info == Json::Null {
                    body = self.wrap(&call.path, call.now, call.wrap, body);
                }
                Ok(body.into())
            }
            other => Ok(other),
        }
    }

    /// Returns `true` if `path` allows unauthenticated requests.
    fn needs_no_token(&self, path: &str) -> bool {
        let login = path.strip_suffix("login").and_then(|mount| self.mounts.get(mount));
        matches!(path, "sys/wrapping/lookup" | "sys/internal/ui/mounts")
            || path.starts_with("sys/internal/ui/mounts/")
            || login.is_some_and(|mount| matches!(mount.backend, Backend::AppRole(_)))
    }

    /// Checks the token and its policies, and returns the token ID. Consumes one token use, even if access is denied.
    fn authorize(&mut self, call: &Call) -> Result<Option<String>, ApiError> {
        let id = call.token.clone().ok_or_else(ApiError::no_token)?;
        let acl = self.acl_of(&id).ok_or_else(ApiError::no_token)?;
        let existing = if call.op == Op::Write { self.exists(call) } else { Ok(None) };
        let allowed = existing.map(|existing| {
            let capability = if existing == Some(false) { "create" } else { call.op.capability() };
            acl.allows(capability, &call.path, needs_sudo(&call.path))
        });
        if let Some(token) = self.tokens.get_mut(&id).filter(|token| token.num_uses != 0) {
            let token = Arc::make_mut(token);
            token.num_uses = if token.num_uses == 1 { -1 } else { token.num_uses - 1 };
        }
        let failure = match allowed {
            Ok(true) => return Ok(Some(id)),
            Ok(false) => ApiError::denied(),
            Err(api_error) => api_error,
        };
        if self.tokens.get(&id).is_some_and(|t| t.num_uses < 0) {
            self.revoke_tree(&id);
        }
        Err(failure)
    }

    /// Returns the token's ACL, or `None` if the token is unknown, expired or revoked.
    pub(crate) fn acl_of(&self, id: &str) -> Option<Acl<'_>> {
        let token = self.tokens.get(id)?;
        if token.policies.iter().any(|name| name == "root") {
            return Some(Acl::root());
        }
        let mut acl = Acl::default();
        for name in &token.policies {
            if name == super::wrapping::POLICY {
                acl.add(&super::wrapping::RULES);
            } else if let Some(policy) = self.policies.get(name) {
                acl.add(&policy.rules);
            }
        }
        Some(acl)
    }

    /// Handles seal and step-down, which bypass `dispatch` and do their own authorization.
    pub(crate) fn seal_or_step_down(&mut self, now: Duration, request: &super::Request, path: &str) -> HandlerResult {
        if self.sealed {
            return if path == "sys/seal" { Ok(Reply::NoContent) } else { Err(ApiError::new(503, "Vault is sealed")) };
        }
        if path == "sys/step-down" {
            // Without a cluster, step-down is a no-op and the token isn't checked.
            return Ok(Reply::NoContent);
        }
        self.revoke_expired(now);
        let id = request.value("X-Vault-Token").unwrap_or_default();
        let acl = self.acl_of(id).ok_or_else(ApiError::no_token)?;
        if !acl.allows("update", path, true) {
            return Err(ApiError::denied());
        }
        self.seal();
        Ok(Reply::NoContent)
    }

    /// Splits `path` into its mount and the remainder. Returns `None` if no mount matches.
    fn mount_of<'a>(&self, path: &'a str) -> Option<(String, &'a str)> {
        let slashed = format!("{path}/");
        let name = self.mounts.keys().filter(|name| slashed.starts_with(*name)).max_by_key(|name| name.len())?;
        Some((name.clone(), path.strip_prefix(name).unwrap_or_default()))
    }

    /// Returns the current TTLs of the mount that serves `path`.
    pub(crate) fn ttls_at(&self, path: &str) -> Ttls {
        let mount = self.mount_of(path).and_then(|(name, _)| self.mounts.get(&name));
        mount.map_or(Ttls::SYSTEM, |mount| mount.info.ttls())
    }

    /// Returns whether the target of a write exists, or `None` for paths where OpenBao has no existence check.
    fn exists(&self, call: &Call) -> Result<Option<bool>, ApiError> {
        let Some((name, rest)) = self.mount_of(&call.path) else { return Ok(None) };
        match self.mounts.get(&name).map(|mount| &mount.backend) {
            Some(Backend::AppRole(approle)) => approle.exists(rest, &call.fields),
            Some(Backend::Kv2(store)) => store.exists(rest, &call.fields),
            Some(Backend::Kv1(store)) => Ok(Some(store.has(rest))),
            Some(Backend::Cubbyhole) => {
                let store = call.token.as_ref().and_then(|t| self.cubbyholes.get(t));
                Ok(Some(store.is_some_and(|store| store.has(rest))))
            }
            _ => Ok(None),
        }
    }

    fn route(&mut self, call: &mut Call) -> HandlerResult {
        let path = call.path.clone();
        let Some((name, rest)) = self.mount_of(&path) else {
            return Err(ApiError::new(404, format!("no handler for route {path:?}. route entry not found.")));
        };
        let limit = self.max_entry;
        let default_ttl = self.ttls_at(&name).default;
        match self.mounts.get_mut(&name).map(|mount| &mut mount.backend) {
            Some(Backend::Token) => self.token_endpoint(call, rest),
            Some(Backend::AppRole(_)) => self.approle_endpoint(call, &name, rest),
            Some(Backend::Database(_)) => self.database_endpoint(call, &name, rest),
            Some(Backend::Kv2(store)) => store.handle(call, rest, limit),
            Some(Backend::Kv1(store)) => kv1::handle(store, call, rest, limit, default_ttl),
            Some(Backend::Cubbyhole) => {
                let owner = call.token.clone().unwrap_or_default();
                let store = self.cubbyholes.entry(owner).or_default();
                if rest.is_empty() && call.op == Op::Read {
                    return Err(ApiError::wrapped(500, "missing path"));
                }
                kv1::handle(store, call, rest, limit, 0)
            }
            Some(Backend::Identity) => Err(ApiError::unsupported_path()),
            Some(Backend::System) | None => self.sys_endpoint(call, rest),
        }
    }

    /// Replaces a response with a wrapping token.
    fn wrap(&mut self, path: &str, now: Duration, ttl: i64, body: Body) -> Body {
        let info = self.new_wrapping_token(path, now, ttl, body);
        Body { wrap_info: info, ..Body::data(Json::Null) }
    }
}

fn needs_sudo(path: &str) -> bool {
    ["sys/auth/", "sys/audit", "sys/raw", "sys/config/", "auth/token/accessors", "auth/token/revoke-orphan"]
        .iter()
        .any(|prefix| path.starts_with(prefix))
        || matches!(path, "sys/remount" | "sys/rotate")
}
