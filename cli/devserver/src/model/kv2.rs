//! KV version 2: versioned values, soft deletion, destruction, check-and-set and mount configuration.

use super::fields::{self, Fields, Kind};
use super::kv1::check_entry_size;
use super::response::{ApiError, Body, HandlerResult, Reply, found};
use super::text::{go_duration, rfc3339};
use super::token::later;
use super::{Call, Op};
use crate::json::Json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The default for `max_versions`.
const DEFAULT_VERSIONS: u32 = 10;

/// One KVv2 mount.
#[derive(Clone, Debug, Default)]
pub(crate) struct Store {
    pub(crate) config: Config,
    pub(crate) keys: BTreeMap<String, Arc<Key>>,
}

/// Settings that can be configured per mount and per key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Config {
    pub(crate) max_versions: u32,
    pub(crate) cas_required: bool,
    pub(crate) metadata_cas_required: bool,
    pub(crate) delete_after: i64,
}

/// A key: its metadata and its versions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Key {
    pub(crate) config: Config,
    pub(crate) custom: Option<BTreeMap<String, String>>,
    pub(crate) created: Duration,
    pub(crate) updated: Duration,
    pub(crate) current: u64,
    pub(crate) oldest: u64,
    pub(crate) metadata_version: u64,
    pub(crate) versions: BTreeMap<u64, Version>,
}

/// A version of a key. A destroyed version has no value.
#[derive(Clone, Debug)]
pub(crate) struct Version {
    created: Duration,
    deleted: Option<Duration>,
    destroyed: bool,
    value: Json,
}

impl Version {
    fn is_gone(&self, now: Duration) -> bool {
        self.destroyed || self.deleted.is_some_and(|at| at <= now)
    }

    fn delete(&mut self, now: Duration, _: Option<Duration>) {
        if !self.is_gone(now) {
            self.deleted = Some(now);
        }
    }

    fn deletion_time(&self) -> Json {
        Json::Text(self.deleted.map(rfc3339).unwrap_or_default())
    }

    pub(crate) fn describe(&self) -> Json {
        Json::object([
            ("created_time", Json::Text(rfc3339(self.created))),
            ("deletion_time", self.deletion_time()),
            ("destroyed", Json::Bool(self.destroyed)),
        ])
    }
}

impl Key {
    pub(crate) fn new(now: Duration) -> Key {
        Key { created: now, updated: now, ..Key::default() }
    }

    pub(crate) fn custom(&self) -> Json {
        self.custom.as_ref().filter(|all| !all.is_empty()).map_or(Json::Null, Json::pairs)
    }

    /// Returns a version's metadata in the format of `data/` responses.
    fn version_metadata(&self, number: u64, version: &Version) -> Json {
        Json::object([
            ("created_time", Json::Text(rfc3339(version.created))),
            ("custom_metadata", self.custom()),
            ("deletion_time", version.deletion_time()),
            ("destroyed", Json::Bool(version.destroyed)),
            ("version", Json::int(number)),
        ])
    }

    /// Returns the automatic deletion time of a version created or undeleted at `now`, or `None` if it never expires.
    fn deletion_due(&self, now: Duration, config: &Config) -> Option<Duration> {
        let delete_after = match (config.delete_after, self.config.delete_after) {
            (mount, _) if mount < 0 => 0,
            (0, key) => key,
            (mount, 0) => mount,
            (mount, key) => mount.min(key),
        };
        (delete_after > 0).then(|| later(now, delete_after))
    }

    /// Adds a version, prunes the oldest ones beyond `max_versions`, and returns the new version's metadata.
    fn add(&mut self, now: Duration, value: Json, config: &Config) -> Json {
        let deleted = self.deletion_due(now, config);
        let version = Version { created: now, deleted, destroyed: false, value };
        self.current += 1;
        self.updated = now;
        let metadata = self.version_metadata(self.current, &version);
        self.versions.insert(self.current, version);
        let max = match self.config.max_versions.max(config.max_versions) {
            0 => u64::from(DEFAULT_VERSIONS),
            max => u64::from(max),
        };
        if self.current - self.oldest >= max {
            self.oldest = self.current - max + 1;
            self.versions = self.versions.split_off(&self.oldest);
        }
        metadata
    }
}

impl Store {
    /// Returns whether the key that a write targets exists, or `None` if the endpoint has no existence check.
    /// This is also where OpenBao first validates parameter types.
    pub(crate) fn exists(&self, rest: &str, fields: &Fields) -> Result<Option<bool>, ApiError> {
        let (part, key) = rest.split_once('/').unwrap_or((rest, ""));
        let schema = match part {
            "data" => DATA,
            "metadata" => super::kv2_metadata::METADATA,
            _ => return Ok(None),
        };
        if key.is_empty() {
            return Ok(None);
        }
        fields.check(schema).map_err(ApiError::bad_request)?;
        Ok(Some(self.keys.contains_key(key)))
    }

    pub(crate) fn handle(&mut self, call: &mut Call, rest: &str, limit: Option<usize>) -> HandlerResult {
        if rest == "config" {
            return self.configure(call);
        }
        let Some((part, key)) = rest.split_once('/') else {
            return Ok(if matches!(rest, "data" | "metadata" | "delete" | "undelete" | "destroy") {
                not_found_with_warning("Non-listing operations on the root of a K/V v2 mount are not supported.".into())
            } else {
                invalid_path(call.op)
            });
        };
        match (part, call.op) {
            ("data", Op::Read) => self.read(call, key),
            ("data", Op::Write) => self.write(call, key, limit),
            ("data", Op::Patch) => self.patch(call, key, limit),
            ("data", Op::Delete) => self.change_versions(call, key, None, Version::delete),
            ("subkeys", Op::Read) => self.subkeys(call, key),
            ("delete", Op::Write) => {
                self.change_versions(call, key, Some("No version number provided"), Version::delete)
            }
            ("undelete", Op::Write) => {
                self.change_versions(call, key, Some("No version number provided"), |version, _, due| {
                    if !version.destroyed {
                        version.deleted = due;
                    }
                })
            }
            ("destroy", Op::Write) => {
                self.change_versions(call, key, Some("no version number provided"), |version, _, _| {
                    version.destroyed = true;
                    version.value = Json::Null;
                })
            }
            ("metadata" | "detailed-metadata", _) => self.metadata_endpoint(call, part, key),
            ("data" | "subkeys" | "delete" | "undelete" | "destroy", _) => Err(ApiError::unsupported_operation()),
            _ => Ok(invalid_path(call.op)),
        }
    }

    fn configure(&mut self, call: &mut Call) -> HandlerResult {
        let schema: &[(&'static str, Kind)] = &[
            ("max_versions", Kind::Int),
            ("cas_required", Kind::Bool),
            ("metadata_cas_required", Kind::Bool),
            ("delete_version_after", Kind::SignedSeconds),
        ];
        call.accept(&[], schema)?;
        match call.op {
            Op::Read => found(Json::object([
                ("cas_required", Json::Bool(self.config.cas_required)),
                ("delete_version_after", Json::text(go_duration(self.config.delete_after))),
                ("max_versions", Json::int(self.config.max_versions)),
                ("metadata_cas_required", Json::Bool(self.config.metadata_cas_required)),
            ])),
            Op::Write => {
                self.config.update(&call.fields);
                Ok(Reply::NoContent)
            }
            _ => Err(ApiError::unsupported_operation()),
        }
    }

    /// Looks up a key, ignoring a trailing slash. The returned flag is `false` if `path` had such a slash, in which
    /// case OpenBao finds the key's metadata but not its version data.
    pub(crate) fn find(&self, path: &str) -> Option<(&Key, bool)> {
        let bare = path.strip_suffix('/').unwrap_or(path);
        self.keys.get(bare).map(|key| (key.as_ref(), bare == path))
    }

    /// Returns the requested version (by default the current one) with its key and number, or `None` if it is missing.
    fn requested_version(&self, call: &Call, path: &str) -> Result<Option<(&Key, u64, &Version)>, ApiError> {
        let Some((key, found)) = self.find(path) else { return Ok(None) };
        let requested = call.fields.int("version").and_then(|n| u64::try_from(n).ok()).filter(|n| *n > 0);
        let number = requested.unwrap_or(key.current);
        let Some(version) = key.versions.get(&number) else { return Ok(None) };
        if !found && !version.is_gone(call.now) {
            return Err(ApiError::wrapped(500, "could not find version data"));
        }
        Ok(Some((key, number, version)))
    }

    fn read(&self, call: &mut Call, path: &str) -> HandlerResult {
        call.accept(&["path"], DATA)?;
        let Some((key, number, version)) = self.requested_version(call, path)? else { return Ok(Reply::NotFound) };
        let gone = version.is_gone(call.now);
        let value = if gone { Json::Null } else { version.value.clone() };
        let metadata = key.version_metadata(number, version);
        let body = Body::data(Json::object([("data", value), ("metadata", metadata)]));
        Ok(body.status(if gone { 404 } else { 200 }).into())
    }

    fn write(&mut self, call: &mut Call, path: &str, limit: Option<usize>) -> HandlerResult {
        call.accept(&["path"], DATA)?;
        let value = given_value(&call.fields)?;
        let held = self.keys.get(path).map(Arc::as_ref);
        self.check_and_set(&call.fields, held)?;
        check_entry_size(&value, limit)?;
        let (config, now) = (self.config.clone(), call.now);
        let key = Arc::make_mut(self.keys.entry(path.to_owned()).or_insert_with(|| Arc::new(Key::new(now))));
        if key.current == 0 && key.versions.is_empty() && key.metadata_version == 0 {
            key.created = now;
        }
        found(key.add(now, value, &config))
    }

    fn patch(&mut self, call: &mut Call, path: &str, limit: Option<usize>) -> HandlerResult {
        call.accept(&["path"], DATA)?;
        let patch = given_value(&call.fields)?;
        let Some(key) = self.keys.get(path) else { return Ok(Reply::NotFoundNoBody) };
        self.check_and_set(&call.fields, Some(key))?;
        let Some(version) = key.versions.get(&key.current) else { return Ok(Reply::NotFoundNoBody) };
        if version.is_gone(call.now) {
            let metadata = key.version_metadata(key.current, version);
            return Ok(Body::data(metadata).status(404).into());
        }
        if version.value == Json::Null {
            return Err(ApiError::wrapped(500, "resource does not exist"));
        }
        let merged = merge(version.value.clone(), patch);
        check_entry_size(&merged, limit)?;
        let (config, now) = (self.config.clone(), call.now);
        match self.keys.get_mut(path) {
            Some(key) => found(Arc::make_mut(key).add(now, merged, &config)),
            None => Ok(Reply::NotFoundNoBody),
        }
    }

    fn check_and_set(&self, fields: &Fields, key: Option<&Key>) -> Result<(), ApiError> {
        let options = fields.map("options").unwrap_or_default();
        let cas = options.into_iter().find(|(name, _)| name == "cas").map(|(_, value)| value);
        let Some(cas) = cas else {
            let required = self.config.cas_required || key.is_some_and(|key| key.config.cas_required);
            return match required {
                true => Err(ApiError::bad_request("check-and-set parameter required for this call")),
                false => Ok(()),
            };
        };
        let cas = fields::int(&cas, "").map_err(|_| ApiError::bad_request("error parsing check-and-set parameter"))?;
        if u64::try_from(cas).ok() != Some(key.map_or(0, |key| key.current)) {
            return Err(ApiError::bad_request("check-and-set parameter did not match the current version"));
        }
        Ok(())
    }

    /// Applies `change` to the requested versions, or to the current version if `missing` is `None`.
    /// `missing` is the error message for a request without `versions`.
    fn change_versions(
        &mut self,
        call: &mut Call,
        path: &str,
        missing: Option<&str>,
        change: impl Fn(&mut Version, Duration, Option<Duration>),
    ) -> HandlerResult {
        let numbers = match missing {
            None => {
                call.accept(&["path"], DATA)?;
                None
            }
            Some(text) => {
                call.accept(&["path"], &[("versions", Kind::Ints)])?;
                let numbers = call.fields.ints("versions");
                if numbers.is_empty() {
                    return Err(ApiError::bad_request(text));
                }
                Some(numbers)
            }
        };
        let bare = path.strip_suffix('/').unwrap_or(path);
        let Some(key) = self.keys.get_mut(bare).map(Arc::make_mut) else { return Ok(Reply::NoContent) };
        let due = key.deletion_due(call.now, &self.config);
        let numbers = match numbers {
            None => vec![key.current],
            Some(numbers) => numbers.into_iter().filter_map(|n| u64::try_from(n).ok()).collect(),
        };
        for number in numbers {
            if let Some(version) = key.versions.get_mut(&number) {
                change(version, call.now, due);
            }
        }
        Ok(Reply::NoContent)
    }

    fn subkeys(&self, call: &mut Call, path: &str) -> HandlerResult {
        call.accept(&["path"], &[("version", Kind::Int), ("depth", Kind::Int)])?;
        let Some((key, number, version)) = self.requested_version(call, path)? else { return Ok(Reply::NotFound) };
        let gone = version.is_gone(call.now);
        let depth = call.fields.int("depth").unwrap_or(0);
        let subkeys = match &version.value {
            Json::Object(_) if !gone => names_only(&version.value, if depth == 0 { i64::MAX } else { depth.max(1) }),
            _ => Json::Null,
        };
        let metadata = key.version_metadata(number, version);
        let body = Body::data(Json::object([("metadata", metadata), ("subkeys", subkeys)]));
        Ok(body.status(if gone { 404 } else { 200 }).into())
    }
}

impl Config {
    /// Applies the settings in `fields`. Returns `true` if at least one setting was given.
    pub(crate) fn update(&mut self, fields: &Fields) -> bool {
        let max = fields.int("max_versions").and_then(|n| u32::try_from(n & 0xffff_ffff).ok());
        let (cas, metadata_cas) = (fields.boolean("cas_required"), fields.boolean("metadata_cas_required"));
        let delete_after = fields.seconds("delete_version_after");
        self.max_versions = max.unwrap_or(self.max_versions);
        self.cas_required = cas.unwrap_or(self.cas_required);
        self.metadata_cas_required = metadata_cas.unwrap_or(self.metadata_cas_required);
        self.delete_after = delete_after.unwrap_or(self.delete_after);
        max.is_some() || cas.is_some() || metadata_cas.is_some() || delete_after.is_some()
    }
}

/// The parameters under `data/`.
const DATA: &[(&str, Kind)] = &[("data", Kind::Map), ("options", Kind::Map), ("version", Kind::Int)];

fn given_value(fields: &Fields) -> Result<Json, ApiError> {
    let given = fields.get("data").ok_or_else(|| ApiError::bad_request("no data provided"))?;
    // `accept` has already validated the type. A null value is stored as null.
    let map = fields::map(given).map_err(ApiError::bad_request)?;
    Ok(map.map_or(Json::Null, Json::Object).with_float_numbers())
}

/// Applies a JSON merge patch (RFC 7396) to `target`.
pub(crate) fn merge(target: Json, patch: Json) -> Json {
    let Json::Object(changes) = patch else { return patch };
    let mut all: BTreeMap<String, Json> = match target {
        Json::Object(pairs) => pairs.into_iter().collect(),
        _ => BTreeMap::new(),
    };
    for (name, change) in changes {
        let held = all.remove(&name);
        let change = match (&held, change) {
            // A list that replaces an object is stored unchanged.
            (Some(Json::Object(_)), change) => change,
            (_, list @ Json::List(_)) => without_nulls(list),
            (_, change) => change,
        };
        if change != Json::Null {
            all.insert(name, merge(held.unwrap_or(Json::Null), change));
        }
    }
    Json::map(all)
}

/// Removes null members from the objects in a patched-in list. Null list elements are kept.
fn without_nulls(value: Json) -> Json {
    match value {
        Json::List(items) => Json::List(items.into_iter().map(without_nulls).collect()),
        Json::Object(pairs) => Json::Object(
            pairs.into_iter().filter(|(_, v)| *v != Json::Null).map(|(k, v)| (k, without_nulls(v))).collect(),
        ),
        other => other,
    }
}

/// Returns the key structure of `value` down to `depth`. Non-objects and empty objects become null.
fn names_only(value: &Json, depth: i64) -> Json {
    match value {
        Json::Object(pairs) if depth > 0 && !pairs.is_empty() => {
            Json::object(pairs.iter().map(|(name, inner)| (name.clone(), names_only(inner, depth - 1))))
        }
        _ => Json::Null,
    }
}

fn not_found_with_warning(text: String) -> Reply {
    Body::data(Json::Null).status(404).warn([text]).into()
}

/// Returns a 404 with the warning for a KVv1-style path on a KVv2 mount.
fn invalid_path(op: Op) -> Reply {
    let command = match op {
        Op::List => "list",
        Op::Scan => "scan",
        Op::Write => "put",
        Op::Delete => "delete",
        Op::Patch => "patch",
        Op::Read | Op::Head => "get",
    };
    not_found_with_warning(format!(
        "Invalid path for a versioned K/V secrets engine. See the API docs for the appropriate API endpoints to use. If using the OpenBao CLI, use 'bao kv {command}' for this operation."
    ))
}
