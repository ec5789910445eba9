//! AppRole roles and secret IDs, and the endpoints that manage them.

use super::dispatch::Endpoint;
use super::fields::{Fields, Kind};
use super::mounts::Backend;
use super::response::{ApiError, Body, HandlerResult, Reply, found, listed};
use super::text::rfc3339;
use super::token::later;
use super::{Call, Model, Op};
use crate::json::{Json, parse};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// One AppRole mount.
#[derive(Clone, Default)]
pub(crate) struct AppRole {
    pub(crate) roles: BTreeMap<String, Role>,
}

#[derive(Clone, Default)]
pub(crate) struct Role {
    pub(crate) role_id: String,
    pub(crate) entity: String,
    pub(crate) bind_secret_id: bool,
    pub(crate) secret_num_uses: i64,
    pub(crate) secret_ttl: i64,
    pub(crate) policies: Vec<String>,
    pub(crate) ttl: i64,
    pub(crate) max_ttl: i64,
    pub(crate) explicit_max: i64,
    pub(crate) period: i64,
    pub(crate) num_uses: i64,
    pub(crate) no_default_policy: bool,
    pub(crate) token_type: String,
    pub(crate) secrets: BTreeMap<String, SecretId>,
}

#[derive(Clone)]
pub(crate) struct SecretId {
    pub(crate) accessor: String,
    pub(crate) num_uses: i64,
    ttl: i64,
    created: Duration,
    pub(crate) expires: Option<Duration>,
    pub(crate) metadata: BTreeMap<String, String>,
}

/// The parameters of a role.
const ROLE: &[(&str, Kind)] = &[
    ("bind_secret_id", Kind::Bool),
    ("bound_cidr_list", Kind::Strings),
    ("secret_id_bound_cidrs", Kind::Strings),
    ("secret_id_num_uses", Kind::Int),
    ("secret_id_ttl", Kind::Seconds),
    ("period", Kind::Seconds),
    ("policies", Kind::Strings),
    ("role_id", Kind::Text),
    ("local_secret_ids", Kind::Bool),
    ("token_bound_cidrs", Kind::Strings),
    ("token_explicit_max_ttl", Kind::Seconds),
    ("token_max_ttl", Kind::Seconds),
    ("token_no_default_policy", Kind::Bool),
    ("token_num_uses", Kind::Int),
    ("token_period", Kind::Seconds),
    ("token_policies", Kind::Strings),
    ("token_ttl", Kind::Seconds),
    ("token_type", Kind::Text),
];

/// Parameters that bind a role or secret ID to addresses. They are rejected because the model can't enforce them.
const CIDR_PARAMETERS: [&str; 5] =
    ["bound_cidr_list", "secret_id_bound_cidrs", "token_bound_cidrs", "cidr_list", "token_strictly_bind_ip"];

fn reject_cidr_parameters(fields: &Fields) -> Result<(), ApiError> {
    match CIDR_PARAMETERS.iter().find(|name| fields.has(name)) {
        Some(name) => Err(ApiError::bad_request(format!("{name:?} is not modelled by the dev server"))),
        None => Ok(()),
    }
}

impl AppRole {
    pub(crate) fn exists(&self, rest: &str, fields: &Fields) -> Result<Option<bool>, ApiError> {
        match rest.strip_prefix("role/") {
            Some(name) if !name.contains('/') => {
                fields.check(ROLE).map_err(ApiError::bad_request)?;
                Ok(Some(self.roles.contains_key(&name.to_lowercase())))
            }
            _ => Ok(None),
        }
    }
}

impl SecretId {
    fn describe(&self) -> Json {
        let end = self.expires.map_or("0001-01-01T00:00:00Z".to_owned(), rfc3339);
        Json::map([
            ("cidr_list", Json::List(Vec::new())),
            ("creation_time", Json::Text(rfc3339(self.created))),
            ("expiration_time", Json::Text(end)),
            ("last_updated_time", Json::Text(rfc3339(self.created))),
            ("metadata", Json::pairs(&self.metadata)),
            ("secret_id_accessor", Json::text(&self.accessor)),
            ("secret_id_num_uses", Json::int(self.num_uses)),
            ("secret_id_ttl", Json::int(self.ttl)),
            ("token_bound_cidrs", Json::List(Vec::new())),
        ])
    }
}

/// The parameters that identify a secret ID to look up or destroy.
const SECRET_ID_SELECTOR: &[(&str, Kind)] = &[("secret_id", Kind::Text), ("secret_id_accessor", Kind::Text)];

/// The parameters of a new secret ID.
const SECRET_ID: &[(&str, Kind)] =
    &[("secret_id", Kind::Text), ("metadata", Kind::Text), ("num_uses", Kind::Int), ("ttl", Kind::Seconds)];

/// The endpoints at and below `role/<name>`.
const ROLE_ENDPOINTS: &[Endpoint] = &[
    ("", Op::Write, ROLE, Model::write_role),
    ("", Op::Read, &[], |model, call| model.role_mut(call).map_or(Ok(Reply::NotFound), |role| found(role.describe()))),
    ("", Op::Delete, &[], |model, call| {
        if let Some(approle) = model.approle_mut(&call.mount) {
            approle.roles.remove(&call.role);
        }
        Ok(Reply::NoContent)
    }),
    ("role-id", Op::Read, &[], |model, call| match model.role_mut(call) {
        Some(role) => found(Json::object([("role_id", Json::text(&role.role_id))])),
        None => Ok(Reply::NotFound),
    }),
    ("role-id", Op::Write, &[("role_id", Kind::Text)], Model::set_role_id),
    ("secret-id", Op::Write, SECRET_ID, |model, call| {
        let fresh = model.ids.uuid();
        model.new_secret_id(call, fresh)
    }),
    ("custom-secret-id", Op::Write, SECRET_ID, |model, call| {
        model.new_secret_id(call, call.fields.text("secret_id").unwrap_or_default())
    }),
    ("secret-id/", Op::List, &[], |model, call| {
        let role = model.role_mut(call).ok_or_else(|| ApiError::bad_request(no_role(call).text))?;
        listed(role.secrets.values().map(|secret| secret.accessor.clone()))
    }),
    ("secret-id/lookup", Op::Write, SECRET_ID_SELECTOR, |model, call| model.secret_id_by(call, false, true)),
    ("secret-id/destroy", Op::Write, SECRET_ID_SELECTOR, |model, call| model.secret_id_by(call, false, false)),
    ("secret-id-accessor/lookup", Op::Write, SECRET_ID_SELECTOR, |model, call| model.secret_id_by(call, true, true)),
    ("secret-id-accessor/destroy", Op::Write, SECRET_ID_SELECTOR, |model, call| model.secret_id_by(call, true, false)),
];

impl Model {
    pub(crate) fn approle_mut(&mut self, mount: &str) -> Option<&mut AppRole> {
        match &mut self.mounts.get_mut(mount)?.backend {
            Backend::AppRole(approle) => Some(Arc::make_mut(approle)),
            _ => None,
        }
    }

    /// Returns the role named in the request path.
    fn role_mut(&mut self, call: &Call) -> Option<&mut Role> {
        self.approle_mut(&call.mount)?.roles.get_mut(&call.role)
    }

    pub(crate) fn approle_endpoint(&mut self, call: &mut Call, mount: &str, rest: &str) -> HandlerResult {
        match rest.strip_prefix("role/") {
            Some(rest) if !rest.is_empty() => {
                let (name, part) = rest.split_once('/').unwrap_or((rest, ""));
                (call.mount, call.role) = (mount.to_owned(), name.to_lowercase());
                self.call_endpoint(call, part, &["role_name"], ROLE_ENDPOINTS)
            }
            _ if rest == "login" => self.log_in(call, mount),
            Some(_) if call.op == Op::List => {
                listed(self.approle_mut(mount).into_iter().flat_map(|approle| approle.roles.keys()))
            }
            _ if rest.trim_end_matches('/') == "role" => Err(ApiError::unsupported_operation()),
            _ => Err(ApiError::unsupported_path()),
        }
    }

    fn set_role_id(&mut self, call: &mut Call) -> HandlerResult {
        let wanted = call.fields.non_empty("role_id").ok_or_else(|| ApiError::bad_request("missing role_id"))?;
        self.ensure_role_id_unused(call, &wanted)?;
        self.role_mut(call).ok_or_else(ApiError::unsupported_path)?.role_id = wanted;
        Ok(Reply::NoContent)
    }

    /// Returns an error if another role already uses the role ID `wanted`.
    fn ensure_role_id_unused(&mut self, call: &Call, wanted: &str) -> Result<(), ApiError> {
        let mut roles = self.approle_mut(&call.mount).into_iter().flat_map(|approle| approle.roles.iter());
        match roles.any(|(name, role)| *name != call.role && role.role_id == wanted) {
            true => Err(ApiError::wrapped(500, "role_id already in use")),
            false => Ok(()),
        }
    }

    fn write_role(&mut self, call: &mut Call) -> HandlerResult {
        reject_cidr_parameters(&call.fields)?;
        let mut role = match self.role_mut(call) {
            Some(role) => role.clone(),
            None => Role {
                role_id: self.ids.uuid(),
                entity: self.ids.uuid(),
                bind_secret_id: true,
                token_type: "default".into(),
                ..Role::default()
            },
        };
        role.update(&call.fields)?;
        if let Some(wanted) = call.fields.non_empty("role_id") {
            self.ensure_role_id_unused(call, &wanted)?;
            role.role_id = wanted;
        }
        if let Some(approle) = self.approle_mut(&call.mount) {
            approle.roles.insert(call.role.clone(), role);
        }
        Ok(Reply::NoContent)
    }

    fn new_secret_id(&mut self, call: &Call, secret: String) -> HandlerResult {
        reject_cidr_parameters(&call.fields)?;
        let (accessor, fields) = (self.ids.uuid(), &call.fields);
        let max_ttl = self.ttls_at(&call.mount).max;
        let role = self.role_mut(call).ok_or_else(|| no_role(call))?;
        if secret.is_empty() {
            return Err(ApiError::bad_request("missing secret_id"));
        }
        let num_uses = fields.int("num_uses").unwrap_or(role.secret_num_uses);
        if num_uses < 0 {
            return Err(ApiError::bad_request("num_uses cannot be negative"));
        }
        if role.secret_num_uses > 0 && (num_uses > role.secret_num_uses || num_uses == 0) {
            return Err(ApiError::bad_request("num_uses cannot be higher than the role's secret_id_num_uses"));
        }
        let ttl = fields.seconds("ttl").unwrap_or(role.secret_ttl);
        if role.secret_ttl > 0 && (ttl > role.secret_ttl || ttl == 0) {
            return Err(ApiError::bad_request("ttl cannot be longer than the role's secret_id_ttl"));
        }
        let metadata = match fields.non_empty("metadata") {
            None => BTreeMap::new(),
            Some(text) => match parse(text.as_bytes()) {
                Ok(Some(Json::Object(pairs))) => pairs
                    .into_iter()
                    .map(|(k, v)| super::fields::text(&v, &k).map(|v| (k, v)))
                    .collect::<Result<_, _>>()
                    .map_err(ApiError::bad_request)?,
                _ => {
                    return Err(ApiError::bad_request(
                        "failed to parse metadata: failed to parse the input: invalid <key,value> format",
                    ));
                }
            },
        };
        if role.secrets.contains_key(&secret) {
            return Err(ApiError::wrapped(500, "failed to store secret_id: SecretID is already registered"));
        }
        // A lookup reports the requested TTL, even if the mount caps it.
        let lifetime = ttl.min(max_ttl);
        let data = Json::map([
            ("secret_id", Json::text(&secret)),
            ("secret_id_accessor", Json::text(&accessor)),
            ("secret_id_num_uses", Json::int(num_uses)),
            ("secret_id_ttl", Json::int(lifetime)),
        ]);
        let expires = (ttl > 0).then(|| later(call.now, lifetime));
        role.secrets.insert(secret, SecretId { accessor, num_uses, ttl, created: call.now, expires, metadata });
        found(data)
    }

    /// Looks up a secret ID by value or by accessor, or destroys it if `look_up` is `false`.
    fn secret_id_by(&mut self, call: &Call, by_accessor: bool, look_up: bool) -> HandlerResult {
        let field = if by_accessor { "secret_id_accessor" } else { "secret_id" };
        let wanted = call.fields.non_empty(field).ok_or_else(|| ApiError::bad_request(format!("missing {field}")))?;
        let role = self.role_mut(call).ok_or_else(|| ApiError::wrapped(500, no_role(call).text))?;
        let fits = |id: &String, secret: &SecretId| if by_accessor { secret.accessor == wanted } else { *id == wanted };
        let secret = role.secrets.iter().find(|(id, secret)| fits(id, secret));
        match secret.map(|(id, secret)| (id.clone(), secret)) {
            Some((_, secret)) if look_up => found(secret.describe()),
            Some((id, _)) => {
                role.secrets.remove(&id);
                Ok(Reply::NoContent)
            }
            None if by_accessor => {
                let text = format!("failed to find accessor entry for secret_id_accessor: {wanted:?}");
                if !look_up {
                    return Err(ApiError::wrapped(500, text));
                }
                Ok(Body::data(Json::object([("error", Json::Text(text))])).status(404).into())
            }
            None => Ok(Reply::NoContent),
        }
    }
}

fn no_role(call: &Call) -> ApiError {
    ApiError::new(404, format!("role {:?} does not exist", call.role))
}

impl Role {
    /// Applies the parameters present in `fields`.
    fn update(&mut self, fields: &Fields) -> Result<(), ApiError> {
        let set = |to: &mut i64, value: Option<i64>| *to = value.unwrap_or(*to);
        set(&mut self.secret_num_uses, fields.int("secret_id_num_uses"));
        set(&mut self.secret_ttl, fields.seconds("secret_id_ttl"));
        set(&mut self.ttl, fields.seconds("token_ttl"));
        set(&mut self.max_ttl, fields.seconds("token_max_ttl"));
        set(&mut self.explicit_max, fields.seconds("token_explicit_max_ttl"));
        set(&mut self.period, fields.seconds("token_period").or(fields.seconds("period")));
        set(&mut self.num_uses, fields.int("token_num_uses"));
        if self.secret_num_uses < 0 {
            return Err(ApiError::bad_request("secret_id_num_uses cannot be negative"));
        }
        if self.num_uses < 0 {
            return Err(ApiError::bad_request("'token_num_uses' cannot be negative"));
        }
        if let Some(policies) = fields.strings("token_policies").or(fields.strings("policies")) {
            self.policies = policies.iter().map(|name| name.to_lowercase()).collect();
        }
        self.no_default_policy = fields.boolean("token_no_default_policy").unwrap_or(self.no_default_policy);
        self.bind_secret_id = fields.boolean("bind_secret_id").unwrap_or(self.bind_secret_id);
        if fields.boolean("local_secret_ids") == Some(true) {
            return Err(ApiError::bad_request("\"local_secret_ids\" is not modelled by the dev server"));
        }
        match fields.text("token_type").as_deref() {
            None => {}
            Some("" | "default") => self.token_type = "default".into(),
            Some("service") => self.token_type = "service".into(),
            Some("batch" | "default-batch") if self.period > 0 => {
                return Err(ApiError::bad_request(
                    "'token_type' cannot be 'batch' or 'default_batch' when set to generate periodic tokens",
                ));
            }
            Some("batch" | "default-batch") => {
                return Err(ApiError::bad_request("batch tokens are not modelled by the dev server"));
            }
            Some(other) => return Err(ApiError::bad_request(format!("invalid 'token_type' value {other:?}"))),
        }
        if self.max_ttl > 0 && self.ttl > self.max_ttl {
            return Err(ApiError::bad_request("'token_ttl' cannot be greater than 'token_max_ttl'"));
        }
        if !self.bind_secret_id {
            // A role without a secret ID needs a CIDR constraint. Those aren't modelled, so always reject it.
            return Err(ApiError::wrapped(500, "at least one constraint should be enabled on the role"));
        }
        Ok(())
    }

    fn describe(&self) -> Json {
        Json::map([
            ("bind_secret_id", Json::Bool(self.bind_secret_id)),
            ("local_secret_ids", Json::Bool(false)),
            ("secret_id_bound_cidrs", Json::Null),
            ("secret_id_num_uses", Json::int(self.secret_num_uses)),
            ("secret_id_ttl", Json::int(self.secret_ttl)),
            ("token_bound_cidrs", Json::List(Vec::new())),
            ("token_explicit_max_ttl", Json::int(self.explicit_max)),
            ("token_max_ttl", Json::int(self.max_ttl)),
            ("token_no_default_policy", Json::Bool(self.no_default_policy)),
            ("token_num_uses", Json::int(self.num_uses)),
            ("token_period", Json::int(self.period)),
            ("token_policies", Json::strings(&self.policies)),
            ("token_strictly_bind_ip", Json::Bool(false)),
            ("token_ttl", Json::int(self.ttl)),
            ("token_type", Json::text(&self.token_type)),
        ])
    }
}
