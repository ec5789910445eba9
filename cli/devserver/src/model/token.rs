//! Tokens and the `auth/token` endpoints, except for renewal.

use super::dispatch::Endpoint;
use super::fields::Kind;
use super::response::{ApiError, Body, HandlerResult, Reply, found, listed};
use super::text::{parse_duration, rfc3339};
use super::{Call, Model, Op};
use crate::json::Json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone, Debug, Default)]
pub(crate) struct Token {
    pub(crate) id: String,
    pub(crate) accessor: String,
    pub(crate) policies: Vec<String>,
    pub(crate) path: String,
    pub(crate) display_name: String,
    pub(crate) meta: Option<BTreeMap<String, String>>,
    pub(crate) entity: String,
    pub(crate) parent: Option<String>,
    pub(crate) orphan: bool,
    /// Remaining uses: 0 means unlimited, and -1 means the current request is the last.
    pub(crate) num_uses: i64,
    /// The use limit at creation, which renewal responses report.
    pub(crate) initial_uses: i64,
    pub(crate) created: Duration,
    pub(crate) ttl: i64,
    /// The explicit max TTL, or 0 if unset.
    pub(crate) explicit_max: i64,
    /// The max TTL of the role that issued the token, or 0 if unset.
    pub(crate) role_max: i64,
    pub(crate) period: i64,
    pub(crate) renewable: bool,
    pub(crate) expires: Option<Duration>,
    pub(crate) renewed: Option<Duration>,
}

impl Token {
    pub(crate) fn new(id: String, accessor: String, now: Duration, ttl: i64) -> Token {
        Token {
            id,
            accessor,
            path: "auth/token/create".into(),
            display_name: "token".into(),
            orphan: true,
            created: now,
            ttl,
            expires: (ttl > 0).then(|| later(now, ttl)),
            ..Token::default()
        }
    }

    /// Returns the data for a `lookup` response.
    fn describe(&self, now: Duration, with_id: bool) -> Json {
        let left = self.expires.map_or(0, |end| end.saturating_sub(now).as_secs());
        let mut pairs = vec![
            ("accessor", Json::text(&self.accessor)),
            ("creation_time", Json::int(self.created.as_secs())),
            ("creation_ttl", Json::int(self.ttl)),
            ("display_name", Json::text(&self.display_name)),
            ("entity_id", Json::text(&self.entity)),
            ("expire_time", self.expires.map_or(Json::Null, |end| Json::Text(rfc3339(end)))),
            ("explicit_max_ttl", Json::int(self.explicit_max)),
            ("id", Json::text(if with_id { self.id.as_str() } else { "" })),
            ("issue_time", Json::Text(rfc3339(self.created))),
            ("meta", self.meta.as_ref().map_or(Json::Null, Json::pairs)),
            ("num_uses", Json::int(self.num_uses)),
            ("orphan", Json::Bool(self.orphan)),
            ("path", Json::text(&self.path)),
            ("policies", Json::strings(&self.policies)),
            ("renewable", Json::Bool(self.renewable)),
            ("ttl", Json::int(left)),
            ("type", Json::text("service")),
        ];
        if let Some(at) = self.renewed {
            pairs.push(("last_renewal", Json::Text(rfc3339(at))));
            pairs.push(("last_renewal_time", Json::int(at.as_secs())));
        }
        if self.period > 0 {
            pairs.push(("period", Json::int(self.period)));
        }
        Json::map(pairs)
    }

    /// Returns the `auth` object for a response that issues or renews this token.
    pub(crate) fn auth(&self, lease: i64) -> Json {
        Json::object([
            ("client_token", Json::text(&self.id)),
            ("accessor", Json::text(&self.accessor)),
            ("policies", Json::strings(&self.policies)),
            ("token_policies", Json::strings(&self.policies)),
            ("metadata", self.meta.as_ref().map_or(Json::Null, Json::pairs)),
            ("lease_duration", Json::int(lease)),
            ("renewable", Json::Bool(self.renewable)),
            ("entity_id", Json::text(&self.entity)),
            ("token_type", Json::text("service")),
            ("orphan", Json::Bool(self.orphan)),
            ("mfa_requirement", Json::Null),
            ("num_uses", Json::int(self.initial_uses)),
        ])
    }
}

pub(crate) fn later(now: Duration, seconds: i64) -> Duration {
    now.saturating_add(Duration::from_secs(u64::try_from(seconds).unwrap_or(0)))
}

/// Lowercases, sorts and deduplicates policy names, adding `default` if requested. `root` replaces all other names.
pub(crate) fn policy_names(names: Vec<String>, with_default: bool) -> Vec<String> {
    let mut names: Vec<String> = names.iter().map(|n| n.trim().to_lowercase()).filter(|n| !n.is_empty()).collect();
    if names.iter().any(|n| n == "root") {
        return vec!["root".into()];
    }
    if with_default {
        names.push("default".into());
    }
    names.sort();
    names.dedup();
    names
}

/// The parameters of a new token.
const CREATE: &[(&str, Kind)] = &[
    ("id", Kind::Text),
    ("policies", Kind::Any),
    ("meta", Kind::Pairs),
    ("no_parent", Kind::Bool),
    ("no_default_policy", Kind::Bool),
    ("lease", Kind::Text),
    ("ttl", Kind::Text),
    ("explicit_max_ttl", Kind::Text),
    ("display_name", Kind::Text),
    ("num_uses", Kind::Int),
    ("period", Kind::Text),
    ("renewable", Kind::Bool),
    ("type", Kind::Text),
    ("entity_alias", Kind::Text),
    ("format", Kind::Text),
];

const TOKEN: &[(&str, Kind)] = &[("token", Kind::Text)];
const ACCESSOR: &[(&str, Kind)] = &[("accessor", Kind::Text)];
const RENEW: &[(&str, Kind)] = &[("token", Kind::Text), ("increment", Kind::Seconds)];

const ENDPOINTS: &[Endpoint] = &[
    ("create", Op::Write, CREATE, |model, call| model.create_token(call, false)),
    ("create-orphan", Op::Write, CREATE, |model, call| model.create_token(call, true)),
    ("lookup-self", Op::Read, TOKEN, |model, call| model.look_up(&call.own_token(), call.now)),
    ("lookup-self", Op::Write, TOKEN, |model, call| model.look_up(&call.own_token(), call.now)),
    ("lookup", Op::Read, TOKEN, |model, call| model.look_up(&call.own_token(), call.now)),
    ("lookup", Op::Write, TOKEN, |model, call| {
        model.look_up(&call.fields.non_empty("token").unwrap_or(call.own_token()), call.now)
    }),
    ("lookup-accessor", Op::Write, ACCESSOR, |model, call| {
        let token = model.by_accessor(call)?.ok_or_else(|| ApiError::wrapped(400, "invalid accessor"))?;
        found(token.describe(call.now, false))
    }),
    ("renew-self", Op::Write, RENEW, |model, call| model.renew(call, &call.own_token())),
    ("renew", Op::Write, RENEW, |model, call| model.renew(call, &call.named_token()?)),
    ("revoke-self", Op::Write, &[], |model, call| model.revoke_one(&call.own_token())),
    ("revoke", Op::Write, TOKEN, |model, call| model.revoke_one(&call.named_token()?)),
    ("revoke-accessor", Op::Write, ACCESSOR, |model, call| match model.by_accessor(call)?.map(|t| t.id.clone()) {
        Some(id) => model.revoke_one(&id),
        None => Ok(Body::data(Json::Null).warn(["No token found with this accessor".to_owned()]).into()),
    }),
    ("accessors/", Op::List, &[], |model, _| listed(model.tokens.values().map(|token| token.accessor.clone()))),
];

impl Call {
    pub(crate) fn own_token(&self) -> String {
        self.token.clone().unwrap_or_default()
    }

    fn named_token(&self) -> Result<String, ApiError> {
        self.fields.non_empty("token").ok_or_else(|| ApiError::bad_request("missing token ID"))
    }
}

impl Model {
    pub(crate) fn revoke_expired(&mut self, now: Duration) {
        let dead: Vec<String> = self
            .tokens
            .values()
            .filter(|token| token.expires.is_some_and(|end| end <= now))
            .map(|token| token.id.clone())
            .collect();
        for id in dead {
            self.revoke_tree(&id);
        }
    }

    /// Revokes a token and all its descendants, and deletes their cubbyholes and wrapped responses.
    pub(crate) fn revoke_tree(&mut self, id: &str) {
        let mut pending = vec![id.to_owned()];
        while let Some(id) = pending.pop() {
            self.tokens.remove(&id);
            self.cubbyholes.remove(&id);
            self.wrapped.remove(&id);
            let children = self.tokens.values().filter(|t| t.parent.as_deref() == Some(id.as_str()));
            pending.extend(children.map(|t| t.id.clone()));
        }
    }

    fn revoke_one(&mut self, id: &str) -> HandlerResult {
        self.revoke_tree(id);
        Ok(Reply::NoContent)
    }

    pub(crate) fn missing_policy_warnings(&self, names: &[String]) -> Vec<String> {
        names
            .iter()
            .filter(|name| *name != "root" && !self.policies.contains_key(*name))
            .map(|name| format!("Policy {name:?} does not exist"))
            .collect()
    }

    pub(crate) fn token_endpoint(&mut self, call: &mut Call, rest: &str) -> HandlerResult {
        // Token roles aren't modelled, so none ever exist.
        match (rest.starts_with("roles/"), call.op) {
            (true, Op::List | Op::Read) => Ok(Reply::NotFound),
            (true, _) => Err(ApiError::bad_request("token roles are not modelled by the dev server")),
            _ => self.call_endpoint(call, rest, &[], ENDPOINTS),
        }
    }

    fn by_accessor(&self, call: &Call) -> Result<Option<&Token>, ApiError> {
        let wanted = call.fields.non_empty("accessor").ok_or_else(|| ApiError::bad_request("missing accessor_id"))?;
        Ok(self.tokens.values().map(Arc::as_ref).find(|token| token.accessor == wanted))
    }

    fn look_up(&self, id: &str, now: Duration) -> HandlerResult {
        let token = self.tokens.get(id).ok_or_else(|| ApiError::new(403, "bad token"))?;
        found(token.describe(now, true))
    }

    fn create_token(&mut self, call: &Call, orphan: bool) -> HandlerResult {
        let fields = &call.fields;
        let own = call.own_token();
        let parent = self.tokens.get(&own).ok_or_else(ApiError::no_token)?.clone();
        // This request has already consumed a use. OpenBao treats a token on its last use as revoked.
        if parent.num_uses < 0 {
            return Err(ApiError::bad_request("parent token lookup failed: no parent found"));
        }
        if parent.num_uses > 0 {
            return Err(ApiError::bad_request("restricted use token cannot generate child tokens"));
        }
        let is_root = parent.policies.iter().any(|name| name == "root");
        let sudo = is_root || self.acl_of(&own).is_some_and(|acl| acl.allows("update", &call.path, true));
        let id = fields.non_empty("id");
        let num_uses = fields.int("num_uses").unwrap_or(0);
        if num_uses < 0 {
            return Err(ApiError::bad_request("number of uses cannot be negative"));
        }
        match fields.text("type").as_deref() {
            None | Some("" | "service") => {}
            Some("batch") => return Err(ApiError::bad_request("batch tokens are not modelled by the dev server")),
            Some(_) => return Err(ApiError::bad_request("invalid 'token_type' value")),
        }
        if let Some(id) = &id {
            if !sudo {
                return Err(ApiError::bad_request("root or sudo privileges required to specify token id"));
            }
            if id.starts_with("s.") {
                return Err(ApiError::bad_request("custom token ID cannot have the 's.' prefix"));
            }
            if id.contains('.') {
                return Err(ApiError::bad_request("custom token ID cannot have a '.' in the value"));
            }
        }
        // A string is a single policy name here, even if it contains commas.
        let requested = match fields.get("policies") {
            Some(Json::Text(one)) => vec![one.clone()],
            _ => fields.strings("policies").unwrap_or_default(),
        };
        let with_default = !fields.boolean("no_default_policy").unwrap_or(false);
        let policies = if requested.is_empty() {
            parent.policies.clone()
        } else {
            let policies = policy_names(requested, with_default);
            let inherited = |name: &String| name == "default" || parent.policies.contains(name);
            if !sudo && !policies.iter().all(inherited) {
                return Err(ApiError::bad_request("child policies must be subset of parent"));
            }
            policies
        };
        let is_root_token = policies.iter().any(|name| name == "root");
        if is_root_token && !is_root {
            return Err(ApiError::bad_request("root tokens may not be created without parent token being root"));
        }
        let no_parent = orphan || fields.boolean("no_parent").unwrap_or(false);
        if no_parent && !sudo && !orphan {
            return Err(ApiError::bad_request("root or sudo privileges required to create orphan token"));
        }
        let seconds = |name: &str| match fields.text(name) {
            None => Ok(0),
            Some(text) => match parse_duration(&text) {
                Ok(s) if s < 0 => Err(ApiError::bad_request(format!("{name} must be positive"))),
                other => other.map_err(ApiError::bad_request),
            },
        };
        let (explicit_max, period) = (seconds("explicit_max_ttl")?, seconds("period")?);
        if period > 0 && !sudo {
            return Err(ApiError::bad_request("root or sudo privileges required to create periodic token"));
        }
        let requested_ttl = match seconds("ttl")? {
            0 => seconds("lease")?,
            ttl => ttl,
        };
        let mut warnings = Vec::new();
        if id.is_some() {
            warnings.push(CUSTOM_ID.to_owned());
        }
        let ttl = if is_root_token && period == 0 && requested_ttl == 0 {
            // The mount's TTLs don't apply, so without an explicit maximum the token never expires.
            explicit_max
        } else {
            self.ttls_at(&call.path).with_default(requested_ttl).limited_to(explicit_max).grant(period, &mut warnings)
        };
        if ttl == 0 && parent.expires.is_some() {
            return Err(ApiError::bad_request("expiring root tokens cannot create non-expiring root tokens"));
        }
        warnings.extend(self.missing_policy_warnings(&policies));
        let id = id.unwrap_or_else(|| self.ids.token());
        if self.tokens.contains_key(&id) {
            return Err(ApiError::bad_request("cannot create a token with a duplicate ID"));
        }
        let mut token = Token::new(id, self.ids.letters(24), call.now, ttl);
        token.policies = policies;
        token.path = format!("auth/token/create{}", if orphan { "-orphan" } else { "" });
        token.display_name = display_name(fields.text("display_name").unwrap_or_default());
        token.meta = fields.has("meta").then(|| fields.pairs("meta")).filter(|meta| !meta.is_empty());
        token.parent = (!no_parent).then_some(own);
        token.orphan = no_parent;
        token.num_uses = num_uses;
        token.initial_uses = num_uses;
        token.explicit_max = explicit_max;
        token.period = period;
        token.renewable = ttl > 0 && fields.boolean("renewable").unwrap_or(true);
        let auth = token.auth(ttl);
        self.tokens.insert(token.id.clone(), Arc::new(token));
        Ok(Body::auth(auth).warn(warnings).into())
    }
}

/// OpenBao's warning for a token created with a custom ID.
const CUSTOM_ID: &str = "Supplying a custom ID for the token uses the weaker SHA1 hashing instead of the more secure SHA2-256 HMAC for token obfuscation. SHA1 hashed tokens on the wire leads to less secure lookups.";

fn display_name(given: String) -> String {
    if given.is_empty() {
        return "token".into();
    }
    let clean: String = given.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '-' }).collect();
    format!("token-{}", clean.trim_end_matches('-')).to_lowercase()
}
