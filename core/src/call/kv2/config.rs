//! The settings of a KVv2 mount (`mount/config`), which apply to all its secrets.

use serde::Serialize;
use serde_json::json;

use super::parse_kv2;
use crate::call::metadata::{MetadataFields, parse_delete_version_after};
use crate::call::object::Object;
use crate::call::{Call, RetrySafety, ServerResponse};
use crate::error::Result;
use crate::http::Method;
use crate::uri::path::Mount;

/// The settings of a KVv2 mount. To update them, read them, modify them and write them back.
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
    /// How many versions to keep. If a secret has a limit too, the higher one wins, as of OpenBao 2.7.2. If both are 0,
    /// 10 are kept.
    pub max_versions: u64,
    /// Whether data writes require a check-and-set parameter.
    pub cas_required: bool,
    /// Whether metadata writes require a check-and-set parameter.
    pub metadata_cas_required: bool,
    /// Seconds until a version is deleted automatically. With 0, each secret's own setting applies. A negative value
    /// disables automatic deletion for all secrets.
    pub delete_version_after: i64,
}

fn target(mount: &Mount) -> String {
    format!("/v1/{}/config", mount.wire())
}

/// `GET mount/config`.
pub(crate) fn read(mount: &Mount) -> Call<Kv2Config> {
    Call::new(Method::Get, target(mount), RetrySafety::Harmless, |spec, response| {
        parse_kv2(spec, response, parse_config)
    })
}

/// Parses the settings. Returns `None` if they are malformed, and `Some(None)` if the mount isn't KVv2.
fn parse_config(data: Object) -> Option<Option<Kv2Config>> {
    if !data.has("max_versions") {
        return Some(None);
    }
    let MetadataFields { max_versions, cas_required, metadata_cas_required, .. } = data.parse()?;
    let delete_version_after = parse_delete_version_after(&data)? / 1_000_000_000;
    Some(Some(Kv2Config { max_versions, cas_required, metadata_cas_required, delete_version_after }))
}

/// `POST mount/config`. Not retried, because a delayed duplicate could undo a newer change.
pub(crate) fn write(mount: &Mount, config: &Kv2Config) -> Result<Call<()>> {
    let body = json!({
        "max_versions": config.max_versions,
        "cas_required": config.cas_required,
        "metadata_cas_required": config.metadata_cas_required,
        "delete_version_after": format!("{}s", config.delete_version_after),
    });
    let call = Call::with_body(Method::Post, target(mount), RetrySafety::Unsafe, &body, ServerResponse::discard_body)?;
    call.check_duration("delete_version_after", config.delete_version_after.unsigned_abs())
}
