//! Secrets engines, auth methods and audit devices.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Sys;
use crate::call::{Call, RetrySafety, ServerResponse};
use crate::error::Result;
use crate::host::Host;
use crate::uri::path::ApiPath;

impl<H: Host> Sys<'_, H> {
    /// Lists the secrets engines by mount path. Each path ends in a slash.
    ///
    /// Endpoint: `GET sys/mounts`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let mounts = client.sys().mounts().await?;
    /// assert!(mounts["secret/"].is_kv2());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn mounts(self) -> Result<BTreeMap<String, Mount>> {
        self.run_traced("sys.mounts", Call::get("sys/mounts", ServerResponse::data)?).await
    }

    /// Mounts a secrets engine. Standbys see it about a second later.
    ///
    /// Endpoint: `POST sys/mounts/path`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// use baokit::sys::MountConfig;
    ///
    /// client.sys().enable_mount("team", &MountConfig::kv2().description("the team's secrets")).await?;
    /// client.kv2_write("team", "app/api", &"{}".parse::<serde_json::Value>().unwrap().into(), None).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) if the path is in use or the type is unknown;
    /// [`IllegalSegment`](crate::Code::IllegalSegment); [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn enable_mount(self, path: &str, config: &MountConfig) -> Result<()> {
        let call = Call::post(
            &format!("sys/mounts/{}", ApiPath::parse(path)?.wire()),
            RetrySafety::Unsafe,
            json!(config),
            ServerResponse::discard_body,
        )?;
        self.run_traced("sys.enable_mount", call).await
    }

    /// Unmounts a secrets engine and deletes all its data. Succeeds if there is no such mount.
    ///
    /// Endpoint: `DELETE sys/mounts/path`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// client.sys().disable_mount("secret").await?; // with every secret in it
    /// assert!(!client.sys().mounts().await?.contains_key("secret/"));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied); [`IllegalSegment`](crate::Code::IllegalSegment);
    /// [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn disable_mount(self, path: &str) -> Result<()> {
        self.run_traced("sys.disable_mount", Call::delete(&format!("sys/mounts/{}", ApiPath::parse(path)?.wire()))?)
            .await
    }

    /// Lists the auth methods by mount path. Each path ends in a slash.
    ///
    /// Endpoint: `GET sys/auth`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let methods = client.sys().auths().await?;
    /// assert_eq!(methods["token/"].kind, "token");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn auths(self) -> Result<BTreeMap<String, Mount>> {
        self.run_traced("sys.auths", Call::get("sys/auth", ServerResponse::data)?).await
    }

    /// Mounts an auth method below `auth/`.
    ///
    /// Endpoint: `POST sys/auth/path`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// use baokit::sys::MountConfig;
    ///
    /// client.sys().enable_auth("approle", &MountConfig::new("approle")).await?;
    /// assert!(client.sys().auths().await?.contains_key("approle/"));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Sys::enable_mount`].
    pub async fn enable_auth(self, path: &str, config: &MountConfig) -> Result<()> {
        let call = Call::post(
            &format!("sys/auth/{}", ApiPath::parse(path)?.wire()),
            RetrySafety::Unsafe,
            json!(config),
            ServerResponse::discard_body,
        )?;
        self.run_traced("sys.enable_auth", call).await
    }

    /// Unmounts an auth method and revokes the tokens that it issued.
    ///
    /// Endpoint: `DELETE sys/auth/path`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// client.sys().disable_auth("approle").await?;
    /// assert!(!client.sys().auths().await?.contains_key("approle/"));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Sys::disable_mount`].
    pub async fn disable_auth(self, path: &str) -> Result<()> {
        self.run_traced("sys.disable_auth", Call::delete(&format!("sys/auth/{}", ApiPath::parse(path)?.wire()))?).await
    }

    /// Lists the audit devices by path. Each path ends in a slash. Devices are enabled in OpenBao's configuration file.
    ///
    /// Endpoint: `GET sys/audit`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"file/":{"path":"file/","type":"file","description":"","options":{"file_path":"/var/log/openbao/audit.log"},"local":false}}}"#);
    /// let devices = client.sys().audit_devices().await?;
    /// assert_eq!(devices["file/"].options["file_path"], "/var/log/openbao/audit.log");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn audit_devices(self) -> Result<BTreeMap<String, AuditDevice>> {
        self.run_traced("sys.audit_devices", Call::get("sys/audit", ServerResponse::data)?.without_namespace()).await
    }
}

/// An audit device, which logs requests and responses. See [`Sys::audit_devices`](crate::Sys::audit_devices).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AuditDevice {
    /// The device type: `file`, `syslog`, `socket` or `http`.
    #[serde(rename(deserialize = "type"))]
    pub kind: String,
    /// A human-readable description.
    #[serde(default)]
    pub description: String,
    /// The device's options, such as `file_path`.
    #[serde(default, deserialize_with = "super::null_as_empty")]
    pub options: BTreeMap<String, String>,
}

/// Hides the values of `options`: `headers` and `uri` can hold a collector's credential.
impl std::fmt::Debug for AuditDevice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let options: BTreeMap<_, _> = self.options.keys().map(|name| (name, crate::secret::PLACEHOLDER)).collect();
        f.debug_struct("AuditDevice")
            .field("kind", &self.kind)
            .field("description", &self.description)
            .field("options", &options)
            .finish()
    }
}

/// A mounted secrets engine or auth method. See [`Sys::mounts`](crate::Sys::mounts).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Mount {
    /// The type of the secrets engine or auth method, such as `kv` or `approle`.
    #[serde(rename(deserialize = "type"))]
    pub kind: String,
    /// The mount's accessor, an ID that stays the same if the mount moves to another path.
    pub accessor: String,
    /// A human-readable description.
    #[serde(default)]
    pub description: String,
    /// The mount's options. KVv2 has the type `kv` and the option `version` set to `2`.
    #[serde(default, deserialize_with = "super::null_as_empty")]
    pub options: BTreeMap<String, String>,
}

impl Mount {
    /// Returns `true` if this is a KVv2 engine.
    #[must_use]
    pub fn is_kv2(&self) -> bool {
        self.kind == "kv" && self.options.get("version").is_some_and(|version| version == "2")
    }
}

/// The configuration of a new mount.
///
/// ```
/// # use baokit_core as baokit;
/// use baokit::sys::MountConfig;
///
/// let kv2 = MountConfig::kv2().description("secrets of the applications");
/// let app_role = MountConfig::new("approle");
/// ```
#[derive(Clone, Debug, Serialize)]
#[must_use]
pub struct MountConfig {
    #[serde(rename = "type")]
    kind: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    description: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    options: BTreeMap<String, String>,
}

impl MountConfig {
    /// Creates the configuration for an engine or method of type `kind`, such as `kv` or `approle`.
    pub fn new(kind: impl Into<String>) -> Self {
        Self { kind: kind.into(), description: String::new(), options: BTreeMap::new() }
    }

    /// Creates the configuration for a KVv2 engine.
    pub fn kv2() -> Self {
        Self::new("kv").option("version", "2")
    }

    /// Sets a human-readable description.
    pub fn description(mut self, text: impl Into<String>) -> Self {
        self.description = text.into();
        self
    }

    /// Sets an option of the engine or method.
    pub fn option(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.options.insert(name.into(), value.into());
        self
    }
}
