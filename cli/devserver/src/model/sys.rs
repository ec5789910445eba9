//! The remaining `sys` endpoints: health, seal status, init, unseal, capabilities and the UI's mount
//! list.

use super::fields::{Fields, Kind};
use super::response::{ApiError, Body, HandlerResult, Reply, found};
use super::{Call, Model, Op, VERSION};
use crate::json::Json;
use base64ct::{Base64, Encoding};
use std::collections::BTreeMap;
use std::time::Duration;

impl Model {
    pub(crate) fn health(&self, now: Duration, query: &BTreeMap<String, String>) -> Reply {
        let (usual, name) = if !self.initialized {
            (501, "uninitcode")
        } else if self.sealed {
            (503, "sealedcode")
        } else {
            (200, "activecode")
        };
        let codes =
            ["uninitcode", "sealedcode", "activecode", "standbycode", "performancestandbycode", "drsecondarycode"];
        let code =
            |name: &str| query.get(name).map(|code| code.parse::<u16>().ok().filter(|c| (100..1000).contains(c)));
        if codes.iter().any(|name| code(name) == Some(None)) {
            return Reply::Plain(400, Json::object([("errors", Json::List(Vec::new()))]));
        }
        let status = code(name).flatten().unwrap_or(usual);
        let mode = Json::text(if self.sealed { "unknown" } else { "disabled" });
        let mut all = vec![
            ("initialized", Json::Bool(self.initialized)),
            ("sealed", Json::Bool(self.sealed)),
            ("standby", Json::Bool(self.sealed)),
            ("replication_performance_mode", mode.clone()),
            ("replication_dr_mode", mode),
            ("server_time_utc", Json::int(now.as_secs())),
            ("version", Json::text(VERSION)),
        ];
        if !self.sealed {
            all.push(("cluster_name", Json::text(&self.cluster_name)));
            all.push(("cluster_id", Json::text(&self.cluster_id)));
        }
        Reply::Plain(status, Json::object(all))
    }

    pub(crate) fn seal_status(&self) -> Json {
        let shares = i32::from(self.initialized);
        let mut all = vec![
            ("type", Json::text("shamir")),
            ("initialized", Json::Bool(self.initialized)),
            ("sealed", Json::Bool(self.sealed)),
            ("t", Json::int(shares)),
            ("n", Json::int(shares)),
            ("progress", Json::int(0)),
            ("nonce", Json::text("")),
            ("recovery_seal", Json::Bool(false)),
            ("version", Json::text(VERSION)),
            ("commit_date", Json::text("2026-10-26T20:32:27Z")),
            ("migration", Json::Bool(false)),
        ];
        if !self.sealed {
            all.push(("cluster_name", Json::text(&self.cluster_name)));
            all.push(("cluster_id", Json::text(&self.cluster_id)));
        }
        all.push(("storage_type", Json::text("inmem")));
        Json::object(all)
    }

    /// Handles `sys/init`, which always fails: requests can't change whether the model is initialised.
    pub(crate) fn initialize(&self, fields: &Fields) -> HandlerResult {
        let text = if fields.int("secret_shares").unwrap_or(0) < 1 {
            "invalid seal configuration: shares must be at least one"
        } else if self.initialized {
            "Vault is already initialized"
        } else {
            "initialisation is not modelled by the dev server"
        };
        Err(ApiError::bad_request(text))
    }

    /// Handles `sys/unseal`. The model has no unseal key, so only [`Model::unseal`] can unseal it.
    pub(crate) fn unseal_key(&mut self, fields: &Fields) -> HandlerResult {
        if fields.boolean("reset") == Some(true) {
            return Ok(Reply::Plain(200, self.seal_status()));
        }
        let missing = "'key' must be specified in request body as JSON, or 'reset' set to true";
        let key = fields.non_empty("key").ok_or_else(|| ApiError::bad_request(missing))?;
        let is_hex = key.len() % 2 == 0 && key.chars().all(|c| c.is_ascii_hexdigit());
        let size = if is_hex { Some(key.len() / 2) } else { Base64::decode_vec(&key).ok().map(|bytes| bytes.len()) };
        match size {
            None => Err(ApiError::bad_request("'key' must be a valid hex or base64 string")),
            Some(_) if !self.sealed => Ok(Reply::Plain(200, self.seal_status())),
            Some(..16) => Err(ApiError::bad_request("invalid key: key is shorter than minimum 16 bytes")),
            Some(_) => Err(ApiError::bad_request("the dev server is unsealed by its own call, not by a key")),
        }
    }

    pub(crate) fn sys_endpoint(&mut self, call: &mut Call, rest: &str) -> HandlerResult {
        if matches!(rest, "mounts/" | "auth/") {
            return Err(ApiError::unsupported_path());
        }
        if rest == "internal/ui/mounts/" {
            return Err(ApiError::new(404, "unsupported path"));
        }
        let below = |head: &str| match rest.strip_prefix(head) {
            Some("") => Some(String::new()),
            Some(tail) => tail.strip_prefix('/').map(str::to_owned),
            None => None,
        };
        if let Some(rest) = below("mounts") {
            return self.sys_mounts(call, &rest, false);
        }
        if let Some(rest) = below("auth") {
            return self.sys_mounts(call, &rest, true);
        }
        if let Some(rest) = below("policies/acl") {
            return self.sys_policies(call, &rest, false);
        }
        if let Some(rest) = below("policy") {
            return self.sys_policies(call, &rest, true);
        }
        if let Some(rest) = below("leases") {
            return self.leases_endpoint(call, &rest);
        }
        if let Some(what) = below("wrapping") {
            return self.wrapping_endpoint(call, &what);
        }
        if let Some(path) = below("internal/ui/mounts") {
            return self.ui_mounts(call, &path);
        }
        match (rest, call.op) {
            ("capabilities-self", Op::Write) => self.capabilities(call),
            ("capabilities-self", _) => Err(ApiError::unsupported_operation()),
            _ => Err(ApiError::unsupported_path()),
        }
    }

    fn capabilities(&mut self, call: &mut Call) -> HandlerResult {
        call.accept(&[], &[("token", Kind::Text), ("path", Kind::Strings), ("paths", Kind::Strings)])?;
        let mut paths = call.fields.strings("paths").unwrap_or_default();
        if paths.is_empty() {
            paths = call.fields.strings("path").unwrap_or_default();
        }
        if paths.is_empty() {
            return Err(ApiError::bad_request("paths must be supplied"));
        }
        let acl = self.acl_of(&call.own_token()).ok_or_else(ApiError::no_token)?;
        let mut all: BTreeMap<String, Json> =
            paths.iter().map(|path| (path.clone(), Json::strings(acl.names(path)))).collect();
        if let [only] = paths.as_slice() {
            all.insert("capabilities".into(), Json::strings(acl.names(only)));
        }
        Ok(Body::data(Json::map(all)).flat().into())
    }

    /// Handles `sys/internal/ui/mounts`, which shows the mounts that the caller has access to.
    fn ui_mounts(&mut self, call: &mut Call, path: &str) -> HandlerResult {
        if call.op != Op::Read {
            return Err(ApiError::unsupported_operation());
        }
        let acl = call.token.as_deref().and_then(|token| self.acl_of(token));
        let visible = |name: &str| acl.as_ref().is_some_and(|acl| acl.has_mount_access(name));
        if path.is_empty() {
            let tables = [("auth", true), ("secret", false)];
            return found(Json::object(tables.map(|(name, is_auth)| (name, self.mount_table(is_auth, visible)))));
        }
        if acl.is_none() {
            return Err(ApiError::no_token());
        }
        let slashed = format!("{}/", path.trim_end_matches('/'));
        let mounts = self.mounts.iter().filter(|(name, _)| slashed.starts_with(*name));
        let Some((name, mount)) = mounts.max_by_key(|(name, _)| name.len()).filter(|(name, _)| visible(name)) else {
            return Err(ApiError::new(
                403,
                format!(
                    "preflight capability check returned 403, please ensure client's policies grant access to path {slashed:?}"
                ),
            ));
        };
        let mut all = vec![("path".to_owned(), Json::text(name.trim_start_matches("auth/")))];
        if let Json::Object(pairs) = mount.info.describe() {
            all.extend(pairs);
        }
        found(Json::map(all))
    }
}
