//! Reading and updating a secret's metadata (`mount/metadata/path`).

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::kv2::{ReadResponse, SecretLocation, Versions, parse_kv2};
use super::object::Object;
use super::time::deserialize_timestamp;
use super::{Call, MAX_SECONDS, RequestSpec, RetrySafety, ServerResponse, ceil_seconds};
use crate::error::{ARGUMENT_ADVICE, Code, Error, Result};
use crate::http::Method;
use crate::secret::json_object;

/// OpenBao's limits for `custom_metadata`: the number of keys, and the size of each key and value.
pub(crate) const MAX_KEYS: usize = 64;
pub(crate) const MAX_KEY_BYTES: usize = 128;
const MAX_VALUE_BYTES: usize = 512;

/// The prefix of the entries that baokit stores in `custom_metadata`.
const OWN_PREFIX: &str = "baokit_";

/// The result of a metadata update.
#[derive(Debug)]
pub(crate) enum MetadataResponse {
    Done,
    /// `metadata_cas` didn't match, or a patch found no secret. This needn't be a conflict: the node may be behind.
    Mismatch,
    /// The policy, the server or a proxy doesn't allow `PATCH`.
    PatchRejected(Error),
}

fn parse_update(spec: &RequestSpec, response: ServerResponse) -> Result<MetadataResponse> {
    if response.is_success() {
        return ServerResponse::discard_body(spec, response).map(|()| MetadataResponse::Done);
    }
    if response.rejects_patch(spec) {
        return Ok(MetadataResponse::PatchRejected(response.into_error(spec)));
    }
    let error = response.into_error(spec);
    if error.code() == Code::CasConflict { Ok(MetadataResponse::Mismatch) } else { Err(error) }
}

/// `DELETE mount/metadata/path`: removes all versions. Not retried: a duplicate could remove a recreated secret.
pub(crate) fn delete(at: SecretLocation<'_>) -> Call<()> {
    Call::new(Method::Delete, at.target("metadata"), RetrySafety::Unsafe, ServerResponse::discard_body)
        .with_forwarding_hint()
}

/// A secret's metadata: its versions, its settings and its `custom_metadata`.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// # client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
/// let metadata = client.metadata("openbao+kv2://secret/app").await?;
/// assert_eq!(metadata.versions().current_version(), 1);
/// assert!(metadata.delete_version_after().is_zero(), "the mount decides");
/// # Ok(())
/// # });
/// ```
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct Metadata {
    #[serde(flatten)]
    versions: Versions,
    created_time: String,
    updated_time: String,
    oldest_version: u64,
    max_versions: u64,
    cas_required: bool,
    metadata_cas_required: bool,
    delete_version_after: Duration,
}

impl Metadata {
    /// The retained versions, the latest version number, `custom_metadata`, and the metadata's own version.
    #[must_use]
    pub fn versions(&self) -> &Versions {
        &self.versions
    }

    /// The secret's `custom_metadata`.
    #[must_use]
    pub fn custom_metadata(&self) -> &BTreeMap<String, String> {
        self.versions.custom_metadata()
    }

    /// When the secret was created: RFC 3339 in UTC, by the server's clock.
    #[must_use]
    pub fn created_time(&self) -> &str {
        &self.created_time
    }

    /// When the last version was written: RFC 3339 in UTC, by the server's clock.
    #[must_use]
    pub fn updated_time(&self) -> &str {
        &self.updated_time
    }

    /// The oldest retained version, or 0 if none has been pruned.
    #[must_use]
    pub fn oldest_version(&self) -> u64 {
        self.oldest_version
    }

    /// The secret's limit on versions, or 0 if it has none. As of OpenBao 2.7.2, a higher limit of the mount wins.
    #[must_use]
    pub fn max_versions(&self) -> u64 {
        self.max_versions
    }

    /// Whether data writes require a check-and-set parameter.
    #[must_use]
    pub fn is_cas_required(&self) -> bool {
        self.cas_required
    }

    /// Whether metadata writes require a check-and-set parameter.
    #[must_use]
    pub fn is_metadata_cas_required(&self) -> bool {
        self.metadata_cas_required
    }

    /// The time until a version is deleted automatically, or zero if the mount's setting applies.
    #[must_use]
    pub fn delete_version_after(&self) -> Duration {
        self.delete_version_after
    }

    pub(crate) fn into_versions(self) -> Versions {
        self.versions
    }

    /// Parses the `data` of a metadata response. Returns `None` if it is malformed, and `Some(None)` if it comes from
    /// an engine other than KVv2.
    pub(super) fn parse(data: Object) -> Option<Option<Self>> {
        let fields: MetadataFields = data.parse()?;
        let delete_after = parse_delete_version_after(&data)?;
        Some(Versions::parse(data)?.map(|versions| Self {
            versions,
            created_time: fields.created_time,
            updated_time: fields.updated_time,
            oldest_version: fields.oldest_version,
            max_versions: fields.max_versions,
            cas_required: fields.cas_required,
            metadata_cas_required: fields.metadata_cas_required,
            delete_version_after: Duration::from_nanos(delete_after.max(0).unsigned_abs()),
        }))
    }
}

/// The optional fields of a secret's metadata. A mount's configuration has a subset of them.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct MetadataFields {
    #[serde(deserialize_with = "deserialize_timestamp")]
    created_time: String,
    #[serde(deserialize_with = "deserialize_timestamp")]
    updated_time: String,
    oldest_version: u64,
    pub max_versions: u64,
    pub cas_required: bool,
    pub metadata_cas_required: bool,
}

/// Parses `delete_version_after` into nanoseconds; 0 if it is missing.
pub(super) fn parse_delete_version_after(data: &Object) -> Option<i64> {
    data.get("delete_version_after").map_or(Some(0), parse_go_duration)
}

impl fmt::Debug for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Metadata")
            .field("versions", &self.versions)
            .field("created_time", &self.created_time)
            .field("max_versions", &self.max_versions)
            .finish_non_exhaustive()
    }
}

/// `GET mount/metadata/path`. A missing secret isn't an error.
pub(crate) fn read(at: SecretLocation<'_>) -> Call<ReadResponse> {
    Call::new(Method::Get, at.target("metadata"), RetrySafety::Harmless, |spec, response| {
        if response.is_not_found() {
            return Ok(ReadResponse::Metadata(None));
        }
        parse_kv2(spec, response, Metadata::parse).map(|metadata| ReadResponse::Metadata(Some(Box::new(metadata))))
    })
}

/// Parses a Go duration, such as `768h0m0s` or `-1s`, into nanoseconds. humantime isn't used because its grammar
/// differs: it has more units and no sign.
fn parse_go_duration(text: &str) -> Option<i64> {
    let (sign, mut rest) = text.strip_prefix('-').map_or((1, text), |rest| (-1, rest));
    let mut sum = 0_i64;
    while !rest.is_empty() {
        let (number, after) = rest.split_at_checked(rest.find(|c: char| !c.is_ascii_digit() && c != '.')?)?;
        let length = after.find(|c: char| c.is_ascii_digit()).unwrap_or(after.len());
        let (unit, next) = after.split_at_checked(length)?;
        let mut unit: i64 = match unit {
            "h" => 3_600_000_000_000,
            "m" => 60_000_000_000,
            "s" => 1_000_000_000,
            "ms" => 1_000_000,
            "µs" | "us" => 1000,
            "ns" => 1,
            _ => return None,
        };
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        sum = sum.checked_add(whole.parse::<i64>().ok()?.checked_mul(unit)?)?;
        for digit in fraction.chars() {
            unit /= 10;
            sum = sum.checked_add(i64::from(digit.to_digit(10)?) * unit)?;
        }
        rest = next;
    }
    Some(sign * sum)
}

/// A change to a secret's metadata. Fields that aren't set stay unchanged.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::MetadataChange;
///
/// let change = MetadataChange::new()
///     .custom("owner", "payments")
///     .remove_custom("team")
///     .max_versions(20)
///     .cas_required(true)
///     .delete_version_after(std::time::Duration::from_secs(30 * 86_400));
/// assert!(!format!("{change:?}").contains("payments"), "values are not shown");
/// ```
#[derive(Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct MetadataChange {
    max_versions: Option<u32>,
    cas_required: Option<bool>,
    metadata_cas_required: Option<bool>,
    delete_version_after: Option<Duration>,
    /// A null value removes the key.
    custom: Option<Map<String, Value>>,
    unguarded: bool,
}

/// How a change affects the existing `custom_metadata`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UpdateMode {
    /// Existing keys are discarded.
    Replace,
    /// Existing keys are kept, unless the change sets or removes them.
    Merge,
}

impl MetadataChange {
    /// Creates an empty change.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets how many versions are kept. As of OpenBao 2.7.2, a higher limit of the mount wins. If both are 0, 10 are
    /// kept.
    pub fn max_versions(mut self, versions: u32) -> Self {
        self.max_versions = Some(versions);
        self
    }

    /// Sets whether data writes require a check-and-set parameter.
    pub fn cas_required(mut self, required: bool) -> Self {
        self.cas_required = Some(required);
        self
    }

    /// Sets whether metadata writes require a check-and-set parameter.
    pub fn metadata_cas_required(mut self, required: bool) -> Self {
        self.metadata_cas_required = Some(required);
        self
    }

    /// Sets the time until a version is deleted automatically: at most 292 years, rounded up to whole seconds. With
    /// zero, the mount's setting applies. A patch to zero needs the capabilities `read` and `update`.
    pub fn delete_version_after(mut self, time: Duration) -> Self {
        self.delete_version_after = Some(time);
        self
    }

    /// Sets one key of `custom_metadata`. OpenBao allows 64 keys of 1 to 128 bytes, and values of 1 to 512 bytes.
    pub fn custom(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.custom.get_or_insert_default().insert(key.into(), Value::String(value.into()));
        self
    }

    /// Removes one key of `custom_metadata`. Only a patch can do this, and nothing else removes a `baokit_` entry.
    pub fn remove_custom(mut self, key: impl Into<String>) -> Self {
        self.custom.get_or_insert_default().insert(key.into(), Value::Null);
        self
    }

    /// Makes a write remove all keys of `custom_metadata`, except baokit's own, which start with `baokit_`.
    pub fn empty_custom(mut self) -> Self {
        self.custom = Some(Map::new());
        self
    }

    /// Allows the change on servers that don't version metadata: HashiCorp Vault, and OpenBao before 2.4. They have no
    /// check-and-set for metadata, so the change may overwrite another client's concurrent change.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.write("openbao+kv2://secret/app", serde_json::json!({"token": "one"})).await?;
    /// use baokit::MetadataChange;
    ///
    /// let change = MetadataChange::new().custom("owner", "payments").allow_unguarded();
    /// client.kv2_patch_metadata("secret", "app", &change, None).await?;
    /// # Ok(())
    /// # });
    /// ```
    pub fn allow_unguarded(mut self) -> Self {
        self.unguarded = true;
        self
    }

    /// Returns `true` if the change sets `delete_version_after` to zero, which OpenBao ignores in a `PATCH`.
    pub(crate) fn resets_expiry(&self) -> bool {
        self.delete_version_after == Some(Duration::ZERO)
    }

    pub(crate) fn is_unguarded(&self) -> bool {
        self.unguarded
    }

    /// Validates the change against OpenBao's limits. `name` is the path to report in errors.
    pub(crate) fn check(&self, how: UpdateMode, name: String) -> Result<()> {
        let refused = |reason: String| {
            Err(Error::new(Code::RequestRejected).about(name.clone()).because(reason).with_advice(ARGUMENT_ADVICE))
        };
        let custom = self.custom.iter().flatten();
        if self.custom.as_ref().is_some_and(|custom| custom.len() > MAX_KEYS) {
            return refused(format!("custom_metadata has more than {MAX_KEYS} keys"));
        }
        if self.delete_version_after.is_some_and(|time| ceil_seconds(time) > MAX_SECONDS) {
            return refused("delete_version_after is longer than 292 years".to_owned());
        }
        for (position, (key, value)) in (1..).zip(custom) {
            if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
                let length = key.len();
                return refused(format!(
                    "key {position} of custom_metadata has {length} bytes; it must have 1 to {MAX_KEY_BYTES}"
                ));
            }
            match value {
                Value::Null if how == UpdateMode::Replace => {
                    return refused("only a patch can remove a key of custom_metadata".to_owned());
                }
                Value::String(value) if !(1..=MAX_VALUE_BYTES).contains(&value.len()) => {
                    let length = value.len();
                    let reason = format!(
                        "value {position} of custom_metadata has {length} bytes; it must have 1 to {MAX_VALUE_BYTES}"
                    );
                    return refused(reason);
                }
                _ => {}
            }
        }
        Ok(())
    }

    /// Merges the change with the stored `custom_metadata` into a full replacement, for servers and tokens
    /// that can't use `PATCH`.
    pub(crate) fn merge_with(&self, stored: &BTreeMap<String, String>) -> Self {
        let Some(custom) = &self.custom else { return self.clone() };
        let kept = stored.iter().filter(|(key, _)| !custom.contains_key(*key));
        let mut all = json_object(kept.map(|(key, value)| (key, value.as_str())));
        all.extend(custom.clone().into_iter().filter(|(_, value)| !value.is_null()));
        Self { custom: Some(all), ..self.clone() }
    }

    /// Returns `true` if a write of this change replaces `custom_metadata`.
    pub(crate) fn has_custom(&self) -> bool {
        self.custom.is_some()
    }

    /// Adds baokit's own entries in `stored` to a replacement. Without them, a rotation would no longer know that
    /// another system holds the value. They also override the caller's, which may come from a read before that rotation.
    /// `name` is the path to report in errors.
    pub(crate) fn with_own_entries(&self, stored: &BTreeMap<String, String>, name: String) -> Result<Self> {
        let own = stored.iter().filter(|(key, _)| key.starts_with(OWN_PREFIX));
        let mut change = self.clone();
        if let Some(custom) = &mut change.custom {
            custom.extend(own.map(|(key, value)| (key.clone(), value.as_str().into())));
        }
        if change.custom.as_ref().is_some_and(|custom| custom.len() > MAX_KEYS) {
            let reason = format!("custom_metadata would have more than {MAX_KEYS} keys, with its {OWN_PREFIX} entries");
            let advice = "write fewer keys, or first remove unused entries with a patch";
            return Err(Error::new(Code::RequestRejected).about(name).because(reason).with_advice(advice));
        }
        Ok(change)
    }

    /// Returns `true` if the `stored` metadata already reflects this change.
    pub(crate) fn is_applied_to(&self, stored: &Metadata, how: UpdateMode) -> bool {
        let have = stored.custom_metadata();
        let custom = self.custom.as_ref().is_none_or(|custom| {
            let is_complete = how == UpdateMode::Merge || custom.len() == have.len();
            is_complete && custom.iter().all(|(key, value)| have.get(key).map(String::as_str) == value.as_str())
        });
        custom
            && self.max_versions.is_none_or(|versions| u64::from(versions) == stored.max_versions)
            && self.cas_required.is_none_or(|required| required == stored.cas_required)
            && self.metadata_cas_required.is_none_or(|required| required == stored.metadata_cas_required)
            && self.delete_version_after.is_none_or(|time| ceil_seconds(time) == stored.delete_version_after.as_secs())
    }

    /// `POST mount/metadata/path` or `PATCH mount/metadata/path`. With `cas`, it is safe to retry.
    pub(crate) fn call(
        &self,
        at: SecretLocation<'_>,
        how: UpdateMode,
        cas: Option<u64>,
    ) -> Result<Call<MetadataResponse>> {
        #[derive(Serialize)]
        struct Body<'a> {
            #[serde(skip_serializing_if = "Option::is_none")]
            metadata_cas: Option<u64>,
            #[serde(skip_serializing_if = "Option::is_none")]
            max_versions: Option<u32>,
            #[serde(skip_serializing_if = "Option::is_none")]
            cas_required: Option<bool>,
            #[serde(skip_serializing_if = "Option::is_none")]
            metadata_cas_required: Option<bool>,
            #[serde(skip_serializing_if = "Option::is_none")]
            delete_version_after: Option<String>,
            #[serde(skip_serializing_if = "Option::is_none")]
            custom_metadata: Option<&'a Map<String, Value>>,
        }
        let body = Body {
            metadata_cas: cas,
            max_versions: self.max_versions,
            cas_required: self.cas_required,
            metadata_cas_required: self.metadata_cas_required,
            delete_version_after: self.delete_version_after.map(|time| format!("{}s", ceil_seconds(time))),
            custom_metadata: self.custom.as_ref(),
        };
        let replay = if cas.is_some() { RetrySafety::Guarded } else { RetrySafety::Unsafe };
        let method = if how == UpdateMode::Merge { Method::Patch } else { Method::Post };
        Call::with_body(method, at.target("metadata"), replay, &body, |spec, response| {
            // Unlike a `POST`, a `PATCH` needs an existing secret. Its 404 means that the secret is missing, or that
            // the node hasn't replicated it yet.
            if spec.method == Method::Patch && (response.is_not_found() || response.is_deleted_version()) {
                return Ok(MetadataResponse::Mismatch);
            }
            parse_update(spec, response)
        })
    }
}

impl fmt::Debug for MetadataChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MetadataChange")
            .field("max_versions", &self.max_versions)
            .field("cas_required", &self.cas_required)
            .field("metadata_cas_required", &self.metadata_cas_required)
            .field("delete_version_after", &self.delete_version_after)
            .field("custom_metadata", &self.custom.as_ref().map(Map::len))
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_go_durations() {
        for (text, nanoseconds) in [
            ("0s", 0),
            ("768h0m0s", 2_764_800_000_000_000),
            ("1m30.5s", 90_500_000_000),
            ("-1s", -1_000_000_000),
            ("5ms", 5_000_000),
            ("1.000000001s", 1_000_000_001),
        ] {
            assert_eq!(parse_go_duration(text), Some(nanoseconds), "{text}");
        }
        for text in ["x", "1", "1d", "1.2.3s", "s", "9223372036854775807h"] {
            assert_eq!(parse_go_duration(text), None, "{text}");
        }
    }
}
