//! The settings of a KVv2 mount, `mount/config`. They hold for every key below it.

use serde::Serialize;
use serde_json::json;

use super::parse_kv2;
use crate::call::metadata::{MetadataFields, delete_version_after};
use crate::call::object::Object;
use crate::call::{Answer, Call, Replay};
use crate::error::Result;
use crate::http::Method;
use crate::uri::path::Mount;

/// The settings of a KVv2 mount. Read them, change what is to change, and write them back.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// let mut config = client.kv2_config("secret").await?;
/// config.max_versions = 5;
/// config.delete_version_after = 7 * 24 * 60 * 60; // seconds
/// client.kv2_write_config("secret", &config).await?;
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Kv2Config {
    /// How many versions of a key are kept where the key does not say; 0 means 10.
    pub max_versions: u64,
    /// Whether data is written with a check-and-set parameter only.
    pub cas_required: bool,
    /// Whether metadata is written with a check-and-set parameter only.
    pub metadata_cas_required: bool,
    /// After how many seconds a version is deleted by itself; 0 leaves it to the keys, and below 0 none is,
    /// whatever its key says.
    pub delete_version_after: i64,
}

fn target(mount: &Mount) -> String {
    format!("/v1/{}/config", mount.wire())
}

/// `GET mount/config`.
pub(crate) fn read(mount: &Mount) -> Call<Kv2Config> {
    Call::new(Method::Get, target(mount), Replay::Harmless, |spec, answer| parse_kv2(spec, answer, config))
}

/// `Some(None)` if KVv2 can't have sent it.
fn config(data: Object) -> Option<Option<Kv2Config>> {
    if !data.has("max_versions") {
        return Some(None);
    }
    let MetadataFields { max_versions, cas_required, metadata_cas_required, .. } = data.parse()?;
    let delete_version_after = delete_version_after(&data)? / 1_000_000_000;
    Some(Some(Kv2Config { max_versions, cas_required, metadata_cas_required, delete_version_after }))
}

/// `POST mount/config`. A late one would undo a newer change.
pub(crate) fn write(mount: &Mount, config: &Kv2Config) -> Result<Call<()>> {
    let body = json!({
        "max_versions": config.max_versions,
        "cas_required": config.cas_required,
        "metadata_cas_required": config.metadata_cas_required,
        "delete_version_after": format!("{}s", config.delete_version_after),
    });
    let call = Call::with_body(Method::Post, target(mount), Replay::Unsafe, &body, Answer::nothing)?;
    call.with_time("delete_version_after", config.delete_version_after.unsigned_abs())
}
