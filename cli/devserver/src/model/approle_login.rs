//! AppRole login.

use super::fields::Kind;
use super::response::{ApiError, Body, HandlerResult};
use super::token::{Token, policy_names};
use super::{Call, Model, Op};
use std::sync::Arc;

impl Model {
    pub(crate) fn log_in(&mut self, call: &mut Call, mount: &str) -> HandlerResult {
        let accepted = call.accept(&[], &[("role_id", Kind::Text), ("secret_id", Kind::Text)]);
        // In OpenBao an earlier layer parses these fields and reports a failure as a 500.
        accepted.map_err(|api_error| ApiError::new(500, api_error.text))?;
        let role_id = call.fields.text("role_id").unwrap_or_default();
        if role_id.is_empty() {
            return Err(ApiError::new(500, "missing role_id"));
        }
        if call.op != Op::Write {
            return Err(ApiError::unsupported_operation());
        }
        let now = call.now;
        let ttls = self.ttls_at(mount);
        let invalid = || ApiError::bad_request("invalid role or secret ID");
        let roles = &mut self.approle_mut(mount).ok_or_else(invalid)?.roles;
        let (name, role) = roles.iter_mut().find(|(_, role)| role.role_id == role_id).ok_or_else(invalid)?;
        let given = call.fields.non_empty("secret_id").ok_or_else(|| ApiError::bad_request("missing secret_id"))?;
        let secret = role.secrets.get_mut(&given).ok_or_else(invalid)?;
        if secret.expires.is_some_and(|end| end <= now) {
            role.secrets.remove(&given);
            return Err(invalid());
        }
        let mut meta = secret.metadata.clone();
        meta.insert("role_name".into(), name.clone());
        match secret.num_uses {
            0 => {}
            1 => drop(role.secrets.remove(&given)),
            _ => secret.num_uses -= 1,
        }
        let mut warnings = Vec::new();
        let ttls = ttls.with_default(role.ttl).limited_to(role.max_ttl).limited_to(role.explicit_max);
        let ttl = ttls.grant(role.period, &mut warnings);
        let policies = policy_names(role.policies.clone(), !role.no_default_policy);
        if policies.iter().any(|name| name == "root") {
            return Err(ApiError::bad_request("auth methods cannot create root tokens"));
        }
        let token = Token {
            policies,
            path: format!("{mount}login"),
            display_name: mount.trim_start_matches("auth/").trim_end_matches('/').replace('/', "-"),
            meta: Some(meta),
            entity: role.entity.clone(),
            num_uses: role.num_uses,
            initial_uses: role.num_uses,
            explicit_max: role.explicit_max,
            role_max: role.max_ttl,
            period: role.period,
            renewable: true,
            ..Token::new(String::new(), String::new(), now, ttl)
        };
        let token = Token { id: self.ids.token(), accessor: self.ids.letters(24), ..token };
        let auth = token.auth(ttl);
        self.tokens.insert(token.id.clone(), Arc::new(token));
        Ok(Body::auth(auth).warn(warnings).into())
    }
}
