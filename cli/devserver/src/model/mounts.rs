//! Secrets engine and auth method (`auth/`) mounts, and the `sys/mounts` and `sys/auth` endpoints.

use super::approle::AppRole;
use super::fields::Kind;
use super::ids::Ids;
use super::response::{ApiError, Body, HandlerResult, Reply};
use super::text::parse_duration;
use super::ttl::Ttls;
use super::{Call, Model, Op, VERSION, kv1, kv2, leases};
use crate::json::Json;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The backend that serves a mount.
#[derive(Clone)]
pub(crate) enum Backend {
    Kv1(kv1::Store),
    Kv2(kv2::Store),
    Cubbyhole,
    Identity,
    System,
    Token,
    AppRole(Arc<AppRole>),
    Database(leases::Roles),
}

#[derive(Clone)]
pub(crate) struct Mount {
    pub(crate) info: Arc<MountInfo>,
    pub(crate) backend: Backend,
}

/// A mount table entry.
#[derive(Clone, Debug)]
pub(crate) struct MountInfo {
    kind: String,
    accessor: String,
    uuid: String,
    description: String,
    options: Option<BTreeMap<String, String>>,
    local: bool,
    default_lease: i64,
    max_lease: i64,
    passthrough: Option<&'static str>,
    is_auth: bool,
}

impl MountInfo {
    fn new(kind: &str, description: &str, ids: &mut Ids) -> MountInfo {
        MountInfo {
            kind: kind.to_owned(),
            accessor: ids.mount(kind),
            uuid: ids.uuid(),
            description: description.to_owned(),
            options: Some(BTreeMap::new()),
            local: false,
            default_lease: 0,
            max_lease: 0,
            passthrough: None,
            is_auth: false,
        }
    }

    /// Applies the settings from a mount request.
    fn configure(&mut self, call: &Call) -> Result<(), ApiError> {
        self.local = call.fields.boolean("local").unwrap_or(false);
        for (name, value) in call.fields.map("config").unwrap_or_default() {
            match name.as_str() {
                "default_lease_ttl" => set_ttl(&mut self.default_lease, &value)?,
                "max_lease_ttl" => set_ttl(&mut self.max_lease, &value)?,
                _ if is_unset(&value) => {}
                _ => {
                    return Err(ApiError::bad_request(format!(
                        "mount option {name:?} is not modelled by the dev server"
                    )));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn ttls(&self) -> Ttls {
        Ttls::of_mount(self.default_lease, self.max_lease)
    }

    fn options(&self) -> Json {
        self.options.as_ref().map_or(Json::Null, Json::pairs)
    }

    pub(crate) fn describe(&self) -> Json {
        let mut config = vec![
            ("default_lease_ttl", Json::int(self.default_lease)),
            ("force_no_cache", Json::Bool(false)),
            ("max_lease_ttl", Json::int(self.max_lease)),
        ];
        if let Some(header) = self.passthrough {
            config.push(("passthrough_request_headers", Json::strings([header])));
        }
        if self.is_auth {
            config.push(("token_type", Json::text("default-service")));
        }
        let mut all = vec![
            ("accessor", Json::text(&self.accessor)),
            ("config", Json::map(config)),
            ("description", Json::text(&self.description)),
            ("external_entropy_access", Json::Bool(false)),
            ("local", Json::Bool(self.local)),
            ("options", self.options()),
            ("plugin_version", Json::text("")),
            ("running_plugin_version", Json::Text(format!("v{VERSION}+builtin.bao"))),
            ("running_sha256", Json::text("")),
            ("seal_wrap", Json::Bool(self.kind == "system")),
            ("type", Json::text(&self.kind)),
            ("uuid", Json::text(&self.uuid)),
        ];
        if matches!(self.kind.as_str(), "kv" | "approle" | "database") {
            all.push(("deprecation_status", Json::text("supported")));
        }
        Json::map(all)
    }

    fn tuning(&self) -> Json {
        let ttls = self.ttls();
        let mut all = vec![
            ("default_lease_ttl", Json::int(ttls.default)),
            ("description", Json::text(&self.description)),
            ("force_no_cache", Json::Bool(false)),
            ("max_lease_ttl", Json::int(ttls.max)),
        ];
        if self.options.as_ref().is_some_and(|options| !options.is_empty()) {
            all.push(("options", self.options()));
        }
        if self.is_auth {
            all.push(("token_type", Json::text("default-service")));
        }
        Json::map(all)
    }
}

/// Returns `true` for the values that `bao` sends for the options that it wasn't given.
fn is_unset(value: &Json) -> bool {
    matches!(value, Json::Null | Json::Bool(false))
}

/// Applies a `default_lease_ttl` or `max_lease_ttl` parameter. `system` unsets the TTL. An empty value keeps it,
/// because OpenBao's own client sends that for each TTL that it doesn't change.
fn set_ttl(ttl: &mut i64, value: &Json) -> Result<(), ApiError> {
    match value {
        Json::Text(text) if text == "system" => *ttl = 0,
        Json::Text(text) | Json::Number(text) if !text.is_empty() => {
            *ttl = parse_duration(text).map_err(ApiError::bad_request)?;
        }
        _ => {}
    }
    Ok(())
}

/// The parameters of a mount request.
const MOUNT: &[(&str, Kind)] = &[
    ("type", Kind::Text),
    ("description", Kind::Text),
    ("config", Kind::Map),
    ("local", Kind::Bool),
    ("seal_wrap", Kind::Bool),
    ("external_entropy_access", Kind::Bool),
    ("plugin_name", Kind::Text),
    ("plugin_version", Kind::Text),
    ("options", Kind::Pairs),
];

/// Reserved paths, which can't be unmounted or have a secrets engine mounted at or below them.
const PROTECTED: [&str; 4] = ["sys/", "cubbyhole/", "identity/", "auth/"];

/// Returns the mounts of a new dev server.
pub(crate) fn initial(ids: &mut Ids) -> BTreeMap<String, Mount> {
    let mut all = BTreeMap::new();
    let mut add = |name: &str, mut info: MountInfo, backend: Backend| {
        if !matches!(backend, Backend::Kv2(_)) {
            info.options = None;
        }
        all.insert(name.to_owned(), Mount { info: Arc::new(info), backend });
    };
    let mut sys = MountInfo::new("system", "system endpoints used for control, policy and debugging", ids);
    sys.passthrough = Some("Accept");
    add("sys/", sys, Backend::System);
    let mut identity = MountInfo::new("identity", "identity store", ids);
    identity.passthrough = Some("Authorization");
    add("identity/", identity, Backend::Identity);
    let mut cubbyhole = MountInfo::new("cubbyhole", "per-token private secret storage", ids);
    cubbyhole.local = true;
    add("cubbyhole/", cubbyhole, Backend::Cubbyhole);
    let mut secret = MountInfo::new("kv", "key/value secret storage", ids);
    secret.options = Some(BTreeMap::from([("version".to_owned(), "2".to_owned())]));
    add("secret/", secret, Backend::Kv2(kv2::Store::default()));
    let mut token = MountInfo::new("token", "token based credentials", ids);
    (token.accessor, token.is_auth) = (ids.mount("auth_token"), true);
    add("auth/token/", token, Backend::Token);
    all
}

impl Model {
    /// Returns the visible auth methods if `is_auth` is set, and otherwise the visible secrets engines.
    pub(crate) fn mount_table(&self, is_auth: bool, is_visible: impl Fn(&str) -> bool) -> Json {
        let visible = self.mounts.iter().filter(|(name, mount)| mount.info.is_auth == is_auth && is_visible(name));
        Json::map(visible.map(|(name, mount)| (name.trim_start_matches("auth/"), mount.info.describe())))
    }

    /// Handles `sys/mounts` and `sys/auth`. `rest` is the path after that prefix.
    pub(crate) fn sys_mounts(&mut self, call: &mut Call, rest: &str, is_auth: bool) -> HandlerResult {
        let (path, tune) = match rest.strip_suffix("/tune") {
            Some(path) => (path, true),
            None => (rest, false),
        };
        let mount_path = format!("{}/", path.trim_matches('/'));
        let name = if is_auth { format!("auth/{mount_path}") } else { mount_path.clone() };
        let held = self.mounts.get(&name).filter(|mount| mount.info.is_auth == is_auth);
        match (call.op, tune) {
            (Op::Read, _) if rest.is_empty() => Ok(Body::data(self.mount_table(is_auth, |_| true)).flat().into()),
            (Op::Read, true) => match held {
                Some(mount) => Ok(Body::data(mount.info.tuning()).flat().into()),
                None => Err(ApiError::bad_request(format!("cannot fetch sysview for path {name:?}"))),
            },
            (Op::Read, false) => match held {
                Some(mount) => Ok(Body::data(mount.info.describe()).flat().into()),
                None if is_auth => Err(ApiError::bad_request(format!("No auth engine at {mount_path}"))),
                None => Err(ApiError::bad_request(format!("No secret engine mount at {mount_path}"))),
            },
            (Op::Write, true) if !is_auth => self.tune(call, &name),
            (Op::Write, false) if !rest.is_empty() => self.mount(call, name, is_auth),
            (Op::Delete, false) if !rest.is_empty() => self.unmount(&name, is_auth),
            _ => Err(ApiError::unsupported_operation()),
        }
    }

    fn unmount(&mut self, name: &str, is_auth: bool) -> HandlerResult {
        if name == "auth/token/" {
            return Err(ApiError::bad_request("token credential backend cannot be disabled"));
        }
        if !is_auth && PROTECTED.contains(&name) {
            return Err(ApiError::bad_request(format!("cannot unmount {name:?}")));
        }
        self.mounts.remove(name);
        self.revoke_leases_below(name);
        // Disabling an auth method revokes the tokens it issued.
        let given = self.tokens.values().filter(|token| is_auth && token.path.starts_with(name));
        for id in given.map(|token| token.id.clone()).collect::<Vec<_>>() {
            self.revoke_tree(&id);
        }
        Ok(Reply::NoContent)
    }

    fn mount(&mut self, call: &mut Call, name: String, is_auth: bool) -> HandlerResult {
        call.accept(&["path"], MOUNT)?;
        let fields = &call.fields;
        let kind = fields.text("type").unwrap_or_default();
        let mut options = fields.pairs("options");
        match (kind.as_str(), is_auth) {
            ("", _) => return Err(ApiError::bad_request("backend type must be specified as a string")),
            ("approle", true) | ("kv" | "generic" | "database", false) => {}
            ("kv-v1", false) => drop(options.insert("version".into(), "1".into())),
            ("kv-v2", false) => drop(options.insert("version".into(), "2".into())),
            // Real plugin types that aren't modelled get the same error as nonexistent ones.
            (other, _) => return Err(ApiError::bad_request(format!("plugin not found in the catalog: {other}"))),
        }
        if !is_auth && PROTECTED.iter().any(|held| name.starts_with(held)) {
            return Err(ApiError::bad_request(format!("cannot mount {name:?}")));
        }
        // The path also conflicts with any mount above or below it.
        if let Some(held) = self.mounts.keys().find(|held| name.starts_with(*held) || held.starts_with(&name)) {
            return Err(ApiError::bad_request(format!(
                "path is already in use at {}",
                held.trim_start_matches("auth/")
            )));
        }
        let backend = match options.get("version").map(String::as_str) {
            _ if is_auth => Backend::AppRole(Arc::default()),
            _ if kind == "database" => Backend::Database(Arc::default()),
            Some("2") => Backend::Kv2(kv2::Store::default()),
            None | Some("" | "0" | "1") => Backend::Kv1(kv1::Store::default()),
            Some(_) => return Err(ApiError::bad_request("nil backend of type \"kv\" returned from factory")),
        };
        let kind = if matches!(backend, Backend::Kv1(_) | Backend::Kv2(_)) { "kv" } else { &kind };
        let mut info = MountInfo::new(kind, &fields.text("description").unwrap_or_default(), &mut self.ids);
        if is_auth {
            (info.accessor, info.is_auth) = (self.ids.mount("auth_approle"), true);
        } else {
            info.options = Some(options);
        }
        info.configure(call)?;
        self.mounts.insert(name, Mount { info: Arc::new(info), backend });
        Ok(Reply::NoContent)
    }

    fn tune(&mut self, call: &Call, name: &str) -> HandlerResult {
        let Some(mount) = self.mounts.get_mut(name) else {
            return Err(ApiError::bad_request(format!("tune of path {name:?} failed: no mount entry found")));
        };
        // Change a copy, so that a refused request changes nothing.
        let mut info = MountInfo::clone(&mount.info);
        for (field, value) in &call.fields.0 {
            match field.as_str() {
                "description" => {
                    info.description = super::fields::text(value, "").map_err(ApiError::bad_request)?;
                }
                "default_lease_ttl" => set_ttl(&mut info.default_lease, value)?,
                "max_lease_ttl" => set_ttl(&mut info.max_lease, value)?,
                _ if is_unset(value) => {}
                // Reject KV upgrades and other settings whose effects aren't modelled.
                "options"
                | "audit_non_hmac_request_keys"
                | "audit_non_hmac_response_keys"
                | "listing_visibility"
                | "passthrough_request_headers"
                | "allowed_response_headers"
                | "token_type"
                | "user_lockout_config"
                | "plugin_version" => {
                    return Err(ApiError::bad_request(format!("tuning {field:?} is not modelled by the dev server")));
                }
                _ => {}
            }
        }
        mount.info = Arc::new(info);
        Ok(Reply::NoContent)
    }
}
