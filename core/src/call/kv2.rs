//! KVv2 calls that write and delete the data of one secret, and the types that all KVv2 calls share.
//!
//! | module | calls |
//! |---|---|
//! | [`read`] | reading one version |
//! | [`versions`] | the versions of a secret |
//! | [`super::metadata`] | reading and updating metadata |
//! | [`list`] | listing folders |
//! | [`config`] | mount settings |
//! | [`mount`] | mount and engine detection |

pub(crate) mod config;
pub(crate) mod list;
pub(crate) mod mount;
mod read;
mod versions;

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::metadata::Metadata;
use super::object::Object;
use super::time::deserialize_timestamp;
use super::{Availability, Call, Fields, Observation, Parser, RequestSpec, RetrySafety, ServerResponse};
use crate::error::{Cause, Code, Error, Reason, Result};
use crate::http::Method;
use crate::secret::{MAX_DEPTH, Secret, SecretValue, check_depth};
use crate::uri::KV1_ADVICE;
use crate::uri::SecretUri;
use crate::uri::path::{Mount, SecretPath};
pub(crate) use read::{read_call, subkeys_call};
pub use versions::{Version, Versions};

/// Mount and path of one secret, validated and escaped for the request line.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SecretLocation<'a> {
    mount: &'a str,
    path: &'a str,
}

impl<'a> SecretLocation<'a> {
    pub fn new(mount: &'a Mount, path: &'a SecretPath) -> Self {
        Self { mount: mount.wire(), path: path.wire() }
    }

    pub fn from_uri(uri: &'a SecretUri) -> Self {
        Self { mount: uri.mount_wire(), path: uri.path_wire() }
    }

    #[cfg(test)]
    pub fn for_test(mount: &'a str, path: &'a str) -> Self {
        Self { mount, path }
    }

    /// The key for this secret in the client's cache and last seen versions.
    pub fn key(self) -> String {
        [self.mount, "/", self.path].concat()
    }

    /// The data path as it appears in OpenBao's policies.
    pub fn data_path(self) -> String {
        [self.mount, "/data/", self.path].concat()
    }

    /// The metadata path as it appears in OpenBao's policies, for error messages.
    pub fn metadata_path(self) -> String {
        [self.mount, "/metadata/", self.path].concat()
    }

    /// Returns the `data/` or `metadata/` that starts the path, if it looks copied from a policy or an API URL.
    pub fn copied_endpoint(self) -> Option<&'static str> {
        ["data/", "metadata/"].into_iter().find(|part| self.path.starts_with(part))
    }

    /// Returns the error for a read of this secret, named `name`, that found nothing. The server responds the same way
    /// for a folder, and for a secret in a KVv1 mount.
    pub fn not_found_error(self, name: String) -> Error {
        let error = Error::new(Code::SecretNotFound).about(name);
        match self.copied_endpoint() {
            Some(endpoint) => error.because(format!("baokit adds {endpoint} itself")).caused_by(Cause::CopiedApiPath),
            None => error,
        }
    }

    /// Returns `true` if the request could reach a secret in another mount.
    ///
    /// For example, the secret `data/x` in the mount `team` has the API path `team/data/data/x`. The secret `x` has the
    /// same API path if its mount is `team/data`, or is `data` in the namespace `team`.
    pub fn is_ambiguous(self) -> bool {
        crate::uri::path::is_ambiguous(self.mount, self.path)
    }

    /// Mount and path, escaped.
    pub fn parts(self) -> (&'a str, &'a str) {
        (self.mount, self.path)
    }

    pub(super) fn target(self, endpoint: &str) -> String {
        ["/v1/", self.mount, "/", endpoint, "/", self.path].concat()
    }
}

/// The state of a version.
#[derive(Clone, Debug)]
pub(crate) enum VersionState {
    /// A readable version, with its data.
    Data(Secret),
    /// A soft-deleted version, which can be undeleted.
    Deleted { version: u64, created_time: String, deletion_time: String },
    /// A version whose data is permanently destroyed.
    Destroyed { version: u64, created_time: String },
    /// The secret or the version doesn't exist.
    Nothing,
}

impl VersionState {
    /// Returns the version number if the version can be undeleted.
    pub fn deleted_version(&self) -> Option<u64> {
        if let Self::Deleted { version, .. } = self { Some(*version) } else { None }
    }

    /// The version number, or 0 if the version doesn't exist. A subsequent write passes this number as `cas`.
    pub fn version(&self) -> u64 {
        match self {
            Self::Data(secret) => secret.version,
            Self::Deleted { version, .. } | Self::Destroyed { version, .. } => *version,
            Self::Nothing => 0,
        }
    }

    /// Summarises this state for staleness checks.
    pub fn observation(&self) -> Observation {
        match self {
            Self::Data(secret) => Observation::new(secret.version, &secret.created_time, Some(Availability::Live)),
            Self::Deleted { version, created_time, .. } => {
                Observation::new(*version, created_time, Some(Availability::Deleted))
            }
            Self::Destroyed { version, created_time } => {
                Observation::new(*version, created_time, Some(Availability::Destroyed))
            }
            Self::Nothing => Observation::default(),
        }
    }
}

/// The result of reading one secret.
#[derive(Debug)]
pub(crate) enum ReadResponse {
    /// A version, with its data if it is readable.
    Version(VersionState),
    /// The metadata, or `None` if the secret doesn't exist.
    Metadata(Option<Box<Metadata>>),
}

impl ReadResponse {
    /// Summarises this result for staleness checks.
    pub fn observation(&self) -> Observation {
        match self {
            Self::Version(state) => state.observation(),
            Self::Metadata(_) => self.versions().map_or_else(Observation::default, Versions::observation),
        }
    }

    /// Returns `true` if the secret, or the requested version, doesn't exist.
    pub fn is_missing(&self) -> bool {
        matches!(self, Self::Version(VersionState::Nothing) | Self::Metadata(None))
    }

    /// The versions, if the metadata was read.
    pub fn versions(&self) -> Option<&Versions> {
        match self {
            Self::Version(_) => None,
            Self::Metadata(metadata) => metadata.as_ref().map(|metadata| metadata.versions()),
        }
    }

    /// Returns the metadata that was read, if the secret exists.
    pub fn into_metadata(self) -> Option<Box<Metadata>> {
        match self {
            Self::Version(_) => None,
            Self::Metadata(metadata) => metadata,
        }
    }

    /// Returns the version that was read, or [`VersionState::Nothing`] for a metadata read.
    pub fn version_state(self) -> VersionState {
        match self {
            Self::Version(state) => state,
            Self::Metadata(_) => VersionState::Nothing,
        }
    }
}

/// Parses the `data` of a response, and fails if it isn't from KVv2. `parser` returns `None` for malformed data, and
/// `Some(None)` for data from another engine.
///
/// A KVv1 secret can look like a KVv2 response, so `lease_duration` is used to tell them apart. It is always 0 for
/// KVv2. For KVv1, it is 0 only if the secret has its own `ttl` or `lease` key, and KVv2 never has those keys directly
/// in `data`.
pub(super) fn parse_kv2<T>(
    spec: &RequestSpec,
    response: ServerResponse,
    parser: impl FnOnce(Object) -> Option<Option<T>>,
) -> Result<T> {
    // A deleted version returns 404 with a success body.
    if !response.is_success() && !response.is_deleted_version() {
        return Err(response.into_error(spec));
    }
    let parsed = response.parse(spec, |mut document| {
        if document.has("lease_duration") && document.get("lease_duration") != Some(0_u64) {
            return Some(None);
        }
        let data = document.object("data")?;
        if data.has("ttl") || data.has("lease") { Some(None) } else { parser(data) }
    });
    parsed?.ok_or_else(|| wrong_engine_error(spec))
}

/// Returns the error for a mount that isn't KVv2. It is most likely KVv1.
fn wrong_engine_error(spec: &RequestSpec) -> Error {
    let reason = "the mount is KVv1, where data/ and metadata/ are ordinary parts of a path";
    Error::new(Code::UnsupportedEngine).about(spec.path().to_owned()).because(reason).with_advice(KV1_ADVICE)
}

#[derive(Serialize)]
struct WriteBody<'a> {
    data: &'a Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    options: Option<WriteOptions>,
}

#[derive(Serialize)]
struct WriteOptions {
    cas: u64,
}

/// The version created by a write.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// let data = serde_json::json!({"token": "one"}).into();
/// let written = client.kv2_write("secret", "app", &data, Some(0)).await?;
/// println!("version {} at {}", written.version(), written.created_time());
/// # assert_eq!(written.version(), 1);
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Written {
    version: u64,
    created_time: String,
}

impl Written {
    pub(crate) fn new(version: u64, created_time: String) -> Self {
        Self { version, created_time }
    }

    /// The version number, starting at 1.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// When the version was written: RFC 3339 in UTC, by the server's clock.
    #[must_use]
    pub fn created_time(&self) -> &str {
        &self.created_time
    }
}

/// The result of a write.
#[derive(Debug)]
pub(crate) enum WriteResponse {
    Version(Written),
    /// The check-and-set parameter didn't match. This isn't necessarily a conflict: the node may be behind, or an
    /// earlier attempt of the same write may have created the version.
    Mismatch(Error),
    /// There is no data to patch, or the policy, the server or a proxy doesn't allow `PATCH`.
    PatchRejected(Error),
}

/// `POST mount/data/path`. With `cas`, a retry can't create a second version.
pub(crate) fn write_call(at: SecretLocation<'_>, data: &SecretValue, cas: Option<u64>) -> Result<Call<WriteResponse>> {
    write_or_patch_call(Method::Post, at, data, cas, |spec, response| {
        if response.response.status() == 204 {
            // Only KVv1 returns 204. It has stored the value under a literal `data/` prefix.
            return Err(wrong_engine_error(spec));
        }
        parse_write(spec, response)
    })
}

/// `PATCH mount/data/path`: merges `changes` into the latest version. With `cas`, a retry can't merge them twice.
pub(crate) fn patch_call(
    at: SecretLocation<'_>,
    changes: &SecretValue,
    cas: Option<u64>,
) -> Result<Call<WriteResponse>> {
    write_or_patch_call(Method::Patch, at, changes, cas, |spec, response| {
        // The secret doesn't exist, or its latest version is deleted.
        if response.is_not_found() || (response.is_deleted_version() && !response.is_blocked()) {
            let error = Error::new(Code::NotFound).about(spec.path().to_owned()).with_reason(Reason::NothingToPatch);
            return Ok(WriteResponse::PatchRejected(error));
        }
        if response.rejects_patch(spec) {
            return Ok(WriteResponse::PatchRejected(response.into_error(spec)));
        }
        parse_write(spec, response)
    })
}

fn write_or_patch_call(
    method: Method,
    at: SecretLocation<'_>,
    data: &SecretValue,
    cas: Option<u64>,
    parser: Parser<WriteResponse>,
) -> Result<Call<WriteResponse>> {
    let replay = if cas.is_some() { RetrySafety::Guarded } else { RetrySafety::Unsafe };
    check_depth(data, MAX_DEPTH)?;
    let body = WriteBody { data: data.expose(), options: cas.map(|cas| WriteOptions { cas }) };
    Call::with_body(method, at.target("data"), replay, &body, parser)
}

#[derive(Deserialize)]
struct WrittenFields {
    version: u64,
    #[serde(default, deserialize_with = "deserialize_timestamp")]
    created_time: String,
}

fn parse_write(spec: &RequestSpec, response: ServerResponse) -> Result<WriteResponse> {
    if response.is_success() {
        let WrittenFields { version, created_time } = ServerResponse::data(spec, response)?;
        return Ok(WriteResponse::Version(Written { version, created_time }));
    }
    let error = response.into_error(spec);
    if error.code() == Code::CasConflict { Ok(WriteResponse::Mismatch(error)) } else { Err(error) }
}

/// `DELETE mount/data/path`: deletes the latest version. Not retried, because a duplicate could delete a newer one.
pub(crate) fn delete_latest(at: SecretLocation<'_>) -> Call<()> {
    Call::new(Method::Delete, at.target("data"), RetrySafety::Unsafe, ServerResponse::discard_body)
        .with_forwarding_hint()
}

/// An operation on specific versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VersionChange {
    /// Safe to retry: a delayed duplicate deletes the version again, which can be undone.
    Delete,
    /// Not retried: a delayed duplicate could restore a version that was deleted since.
    Undelete,
    /// Safe to retry: destroying a version is idempotent.
    Destroy,
}

impl VersionChange {
    fn endpoint(self) -> (&'static str, RetrySafety) {
        match self {
            Self::Delete => ("delete", RetrySafety::Repeatable),
            Self::Undelete => ("undelete", RetrySafety::Unsafe),
            Self::Destroy => ("destroy", RetrySafety::Repeatable),
        }
    }

    /// Returns `true` if a version in the given `state` already reflects this change, or can no longer be changed.
    pub fn is_done(self, state: &VersionState) -> bool {
        match (self, state) {
            (_, VersionState::Nothing | VersionState::Destroyed { .. }) => true,
            (Self::Undelete, state) => matches!(state, VersionState::Data(_)),
            (Self::Destroy, _) => false,
            (Self::Delete, state) => !matches!(state, VersionState::Data(_)),
        }
    }
}

/// `POST mount/delete/path`, `mount/undelete/path` or `mount/destroy/path`.
pub(crate) fn change_versions(at: SecretLocation<'_>, change: VersionChange, versions: &[u64]) -> Result<Call<()>> {
    let (endpoint, replay) = change.endpoint();
    Call::with_body(
        Method::Post,
        at.target(endpoint),
        replay,
        &Fields(&[("versions", versions)]),
        ServerResponse::discard_body,
    )
    .map(Call::with_forwarding_hint)
}

/// What a token may do with one path.
pub(crate) struct Capabilities(Vec<String>);

impl Capabilities {
    pub fn allow(&self, capability: &str) -> bool {
        self.0.iter().any(|name| name == capability || name == "root")
    }
}

/// `POST sys/capabilities-self`: returns the token's capabilities for the secret's data.
/// `namespace` is the secret's namespace, relative to the namespace that the request is sent to.
pub(crate) fn capabilities(namespace: &str, at: SecretLocation<'_>) -> Result<Call<Capabilities>> {
    let path = if namespace.is_empty() { at.data_path() } else { format!("{namespace}/{}", at.data_path()) };
    let path = percent_decode_str(&path).decode_utf8_lossy();
    let fields = [("paths", [&*path])];
    let body = Fields(&fields);
    Call::with_body(
        Method::Post,
        "/v1/sys/capabilities-self".to_owned(),
        RetrySafety::Harmless,
        &body,
        |spec, response| response.field(spec, "capabilities").map(Capabilities),
    )
}
