//! A database engine without a database: roles, leased users, and the `sys/leases` endpoints.

use super::dispatch::Endpoint;
use super::fields::Kind;
use super::mounts::Backend;
use super::response::{ApiError, Body, HandlerResult, Reply, found};
use super::text::rfc3339;
use super::token::later;
use super::ttl::{Ttls, capped};
use super::{Call, Model, Op};
use crate::json::Json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The roles of a database mount, by name.
pub(crate) type Roles = Arc<BTreeMap<String, Role>>;

/// A role's TTLs, which are 0 if unset.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Role {
    default_ttl: i64,
    max_ttl: i64,
}

impl Role {
    fn within(self, mount: Ttls) -> Ttls {
        mount.with_default(self.default_ttl).limited_to(self.max_ttl)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Lease {
    username: String,
    /// The token that created it. Revoking the token revokes the lease.
    token: String,
    role: Role,
    issued: Duration,
    renewed: Option<Duration>,
    expires: Duration,
}

/// The statements and the connection are accepted, so that real setup code runs, but they have no effect.
const ROLE: &[(&str, Kind)] = &[
    ("default_ttl", Kind::Seconds),
    ("max_ttl", Kind::Seconds),
    ("db_name", Kind::Text),
    ("creation_statements", Kind::Any),
    ("renew_statements", Kind::Any),
    ("revocation_statements", Kind::Any),
];

const DATABASE: &[Endpoint] =
    &[("roles", Op::Write, ROLE, Model::put_database_role), ("creds", Op::Read, &[], Model::lease)];

const LEASE_ID: (&str, Kind) = ("lease_id", Kind::Text);

const LEASES: &[Endpoint] = &[
    ("lookup", Op::Write, &[LEASE_ID], Model::look_up_lease),
    ("renew", Op::Write, &[LEASE_ID, ("increment", Kind::Seconds)], Model::renew_lease),
    ("revoke", Op::Write, &[LEASE_ID, ("sync", Kind::Bool)], Model::revoke_lease),
];

impl Model {
    /// Returns the names of the database users whose lease and token are still valid at `now`.
    pub fn database_users(&self, now: Duration) -> Vec<String> {
        self.leases.values().filter(|lease| self.is_alive(lease, now)).map(|lease| lease.username.clone()).collect()
    }

    /// Revokes all database leases, as an operator would.
    pub fn revoke_leases(&mut self) {
        self.leases = Arc::default();
    }

    fn is_alive(&self, lease: &Lease, now: Duration) -> bool {
        let token = self.tokens.get(&lease.token);
        now < lease.expires && token.is_some_and(|token| token.expires.is_none_or(|end| now < end))
    }

    /// Handles `roles/NAME` and `creds/NAME` on the database mount `mount`.
    pub(crate) fn database_endpoint(&mut self, call: &mut Call, mount: &str, rest: &str) -> HandlerResult {
        let (kind, role) = rest.split_once('/').ok_or_else(ApiError::unsupported_path)?;
        (call.mount, call.role) = (mount.to_owned(), role.to_owned());
        self.call_endpoint(call, kind, &["name"], DATABASE)
    }

    /// Handles the path `rest` below `sys/leases/`. The lease ID may be part of it.
    pub(crate) fn leases_endpoint(&mut self, call: &mut Call, rest: &str) -> HandlerResult {
        let (action, id) = rest.split_once('/').unwrap_or((rest, ""));
        if !id.is_empty() {
            call.fields.0.insert("lease_id".to_owned(), Json::text(id));
        }
        self.call_endpoint(call, action, &[], LEASES)
    }

    fn roles(&mut self, call: &Call) -> Result<&mut Roles, ApiError> {
        match self.mounts.get_mut(&call.mount).map(|mount| &mut mount.backend) {
            Some(Backend::Database(roles)) => Ok(roles),
            _ => Err(ApiError::unsupported_path()),
        }
    }

    fn put_database_role(&mut self, call: &mut Call) -> HandlerResult {
        let seconds = |name| call.fields.seconds(name).unwrap_or(0);
        let role = Role { default_ttl: seconds("default_ttl"), max_ttl: seconds("max_ttl") };
        Arc::make_mut(self.roles(call)?).insert(call.role.clone(), role);
        Ok(Reply::NoContent)
    }

    fn lease(&mut self, call: &mut Call) -> HandlerResult {
        let unknown = || ApiError::bad_request(format!("unknown role: {}", call.role));
        let role = self.roles(call)?.get(&call.role).copied().ok_or_else(unknown)?;
        let id = format!("{}/{}", call.path, self.ids.letters(24));
        let (username, password) = (format!("v-{}-{}", call.role, self.ids.letters(20)), self.ids.letters(20));
        let data = Json::object([("password", Json::Text(password)), ("username", Json::text(&username))]);
        let mut warnings = Vec::new();
        let ttl = role.within(self.ttls_at(&call.mount)).grant(0, &mut warnings);
        let (token, expires) = (call.own_token(), later(call.now, ttl));
        let mut leases = std::mem::take(&mut self.leases);
        Arc::make_mut(&mut leases).retain(|_, lease| self.is_alive(lease, call.now));
        Arc::make_mut(&mut leases)
            .insert(id.clone(), Lease { username, token, role, issued: call.now, renewed: None, expires });
        self.leases = leases;
        Ok(Body::data(data).leased(id, ttl).warn(warnings).into())
    }

    fn find_lease(&self, call: &Call, missing: &str) -> Result<(String, Lease), ApiError> {
        let id =
            call.fields.non_empty("lease_id").ok_or_else(|| ApiError::bad_request("lease_id must be specified"))?;
        let lease = self.leases.get(&id).filter(|lease| self.is_alive(lease, call.now));
        lease.map(|lease| (id, lease.clone())).ok_or_else(|| ApiError::bad_request(missing))
    }

    fn look_up_lease(&mut self, call: &mut Call) -> HandlerResult {
        let (id, lease) = self.find_lease(call, "invalid lease")?;
        found(Json::object([
            ("expire_time", Json::Text(rfc3339(lease.expires))),
            ("id", Json::Text(id)),
            ("issue_time", Json::Text(rfc3339(lease.issued))),
            ("last_renewal", lease.renewed.map_or(Json::Null, |at| Json::Text(rfc3339(at)))),
            ("renewable", Json::Bool(true)),
            ("ttl", Json::int(lease.expires.saturating_sub(call.now).as_secs())),
        ]))
    }

    fn renew_lease(&mut self, call: &mut Call) -> HandlerResult {
        let (id, lease) = self.find_lease(call, "lease not found")?;
        // A lease ID starts with the path that issued it.
        let ttls = lease.role.within(self.ttls_at(&id));
        let wanted = ttls.with_default(call.fields.seconds("increment").unwrap_or(0)).default;
        let left = later(lease.issued, ttls.max).saturating_sub(call.now).as_secs();
        let ttl = wanted.min(i64::try_from(left).unwrap_or(i64::MAX));
        if ttl == 0 {
            return Err(ApiError::bad_request("past the max TTL, cannot renew"));
        }
        let renewed = Lease { renewed: Some(call.now), expires: later(call.now, ttl), ..lease };
        Arc::make_mut(&mut self.leases).insert(id.clone(), renewed);
        let warning = (ttl < wanted).then(|| capped("TTL", wanted, ttl));
        Ok(Body::data(Json::Null).leased(id, ttl).warn(warning).into())
    }

    fn revoke_lease(&mut self, call: &mut Call) -> HandlerResult {
        let id =
            call.fields.non_empty("lease_id").ok_or_else(|| ApiError::bad_request("lease_id must be specified"))?;
        Arc::make_mut(&mut self.leases).remove(&id);
        Ok(Reply::NoContent)
    }

    /// Revokes the leases of a mount that is being disabled.
    pub(crate) fn revoke_leases_below(&mut self, mount: &str) {
        Arc::make_mut(&mut self.leases).retain(|id, _| !id.starts_with(mount));
    }
}
