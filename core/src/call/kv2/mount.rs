//! Finds the mount that a path belongs to, and whether it is KVv2.

use percent_encoding::percent_decode_str;

use super::SecretLocation;
use crate::call::{Call, RetrySafety};
use crate::error::{Code, Error};
use crate::http::Method;
use crate::uri::KV1_ADVICE;

/// The mount that a path belongs to.
#[derive(Debug)]
pub(crate) struct MountInfo {
    /// The mount path as OpenBao reports it, with a trailing slash.
    path: String,
    pub is_kv2: bool,
    pub is_kv1: bool,
}

impl MountInfo {
    /// Returns `true` if the reported path matches `mount`, with or without a `namespace` prefix. For a mount outside
    /// the client's namespace, OpenBao prefixes the path with the full namespace.
    pub fn is_at(&self, namespace: Option<&str>, mount: &str) -> bool {
        let path = self.path.trim_end_matches('/');
        let below = namespace.and_then(|namespace| path.strip_prefix(namespace)?.strip_prefix('/'));
        [path, below.unwrap_or(path)].iter().any(|path| percent_decode_str(mount).eq(path.bytes()))
    }

    /// Returns a message that `mount` doesn't exist, suggesting this mount instead.
    pub fn suggestion_for(&self, mount: &str) -> String {
        format!("nothing is mounted at {mount}; {} is a mount", self.path.trim_end_matches('/'))
    }
}

/// `GET sys/internal/ui/mounts/path`.
pub(crate) fn find(path: &str) -> Call<MountInfo> {
    let target = ["/v1/sys/internal/ui/mounts/", path].concat();
    Call::new(Method::Get, target, RetrySafety::Harmless, |spec, response| {
        response.data_as(spec, |mut data| {
            let path = data.get("path")?;
            let is_kv = matches!(data.get("type"), Some("kv" | "generic"));
            let options = data.object("options");
            let options = options.filter(|options| !options.is_null("version"));
            let version = options.as_ref().map_or(Some("1"), |options| options.get("version"));
            let is_kv1 = is_kv && matches!(version, Some("" | "1"));
            Some(MountInfo { path, is_kv2: is_kv && version == Some("2"), is_kv1 })
        })
    })
}

/// `GET mount/delete/path`: returns `true` if the mount is KVv2. KVv2 rejects a `GET` of this endpoint, while KVv1
/// treats the path as a secret's name.
pub(crate) fn probe_kv2(at: SecretLocation<'_>) -> Call<bool> {
    Call::new(Method::Get, at.target("delete"), RetrySafety::Harmless, |spec, response| {
        if response.is_success() || response.is_not_found() {
            return Ok(false);
        }
        match response.into_error(spec) {
            error if error.code() == Code::NotSupported => Ok(true),
            error => Err(error),
        }
    })
}

/// Returns the error for a change that wasn't sent because the mount isn't KVv2.
pub(crate) fn wrong_engine_error(at: SecretLocation<'_>) -> Error {
    let (mount, _) = at.parts();
    let reason = format!("{mount} is a KVv1 mount or another engine; nothing was changed");
    Error::new(Code::UnsupportedEngine).about(at.data_path()).because(reason).with_advice(KV1_ADVICE)
}
