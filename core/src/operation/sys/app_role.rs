//! AppRole roles, role IDs and secret IDs.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;

use super::Sys;
use super::wrapping::Wrapped;
use crate::call::{Call, Parser, RetrySafety, ServerResponse, ceil_seconds};
use crate::error::{ARGUMENT_ADVICE, Code, Error, Result};
use crate::host::Host;
use crate::secret::SecretValue;
use crate::uri::path::ApiPath;

/// The AppRole operations for one mount, returned by [`Sys::app_role`].
///
/// ```
/// # use baokit_core as baokit;
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// use baokit::sys::{MountConfig, Role};
///
/// client.sys().enable_auth("approle", &MountConfig::new("approle")).await?;
/// let app_role = client.sys().app_role("approle")?;
/// app_role.put_role("app", &Role::new(["default"])).await?;
/// assert_eq!(app_role.roles().await?, ["app"]);
/// # Ok(())
/// # });
/// ```
#[derive(Debug)]
pub struct AppRole<'a, H> {
    pub(super) sys: Sys<'a, H>,
    pub(super) mount: ApiPath,
}

impl<H: Host> AppRole<'_, H> {
    /// Returns the API path of a role.
    fn role_path(&self, role: &str) -> Result<String> {
        Ok(format!("auth/{}/role/{}", self.mount.wire(), ApiPath::parse(role)?.wire()))
    }

    /// Lists the names of the roles.
    ///
    /// Endpoint: `LIST auth/mount/role`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// assert_eq!(app_role.roles().await?, ["app"]);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`MountNotFound`](crate::Code::MountNotFound).
    pub async fn roles(&self) -> Result<Vec<String>> {
        let call = Call::list(&format!("auth/{}/role", self.mount.wire()), ServerResponse::names)?;
        self.sys.run_traced("sys.app_role.roles", call).await
    }

    /// Reads a role.
    ///
    /// Endpoint: `GET auth/mount/role/name`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let mut role = app_role.role("app").await?;
    /// role.token_num_uses = 10; // requests
    /// app_role.put_role("app", &role).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`NotFound`](crate::Code::NotFound).
    pub async fn role(&self, name: &str) -> Result<Role> {
        self.sys.run_traced("sys.app_role.role", Call::get(&self.role_path(name)?, ServerResponse::data)?).await
    }

    /// Creates or updates a role. Its role ID and existing secret IDs stay valid.
    ///
    /// Endpoint: `POST auth/mount/role/name`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// use std::time::Duration;
    /// use baokit::sys::Role;
    ///
    /// let role = Role::new(["app"]).token_ttl(Duration::from_secs(1200)).secret_id_num_uses(1);
    /// app_role.put_role("app", &role).await?;
    /// assert_eq!(app_role.role("app").await?.token_ttl, 1200);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected);
    /// [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn put_role(&self, name: &str, role: &Role) -> Result<()> {
        // Never retried: a delayed request could undo a later change.
        let call = Call::post(&self.role_path(name)?, RetrySafety::Unsafe, json!(role), ServerResponse::discard_body)?
            .check_duration("token_ttl", role.token_ttl)?
            .check_duration("token_max_ttl", role.token_max_ttl)?
            .check_duration("secret_id_ttl", role.secret_id_ttl)?;
        self.sys.run_traced("sys.app_role.put_role", call).await
    }

    /// Deletes a role and its secret IDs. Succeeds if there is no such role.
    ///
    /// Endpoint: `DELETE auth/mount/role/name`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// app_role.delete_role("app").await?;
    /// assert!(app_role.roles().await?.is_empty());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Indeterminate`](crate::Code::Indeterminate).
    pub async fn delete_role(&self, name: &str) -> Result<()> {
        self.sys.run_traced("sys.app_role.delete_role", Call::delete(&self.role_path(name)?)?).await
    }

    /// Reads a role's ID.
    ///
    /// Endpoint: `GET auth/mount/role/name/role-id`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let role_id = app_role.role_id("app").await?;
    /// assert!(!role_id.expose_str()?.is_empty());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`NotFound`](crate::Code::NotFound) if there is no such role.
    pub async fn role_id(&self, name: &str) -> Result<SecretValue> {
        let path = self.role_path(name)? + "/role-id";
        self.sys
            .run_traced("sys.app_role.role_id", Call::get(&path, |spec, response| response.field(spec, "role_id"))?)
            .await
    }

    /// Creates a secret ID.
    ///
    /// Endpoint: `POST auth/mount/role/name/secret-id`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let issued = app_role.secret_id("app").await?;
    /// println!("accessor {}, {} s, {} logins", issued.accessor, issued.ttl, issued.num_uses);
    /// # assert!(!issued.secret_id.expose_str()?.is_empty());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`NotFound`](crate::Code::NotFound) if there is no such role;
    /// [`Indeterminate`](crate::Code::Indeterminate) if the response was lost, which may leave an orphaned secret ID.
    pub async fn secret_id(&self, name: &str) -> Result<SecretId> {
        self.sys.run_traced("sys.app_role.secret_id", self.create_secret_id_call(name, ServerResponse::data)?).await
    }

    /// Builds the call that creates a secret ID. It is never retried, because an orphaned secret ID may never expire.
    fn create_secret_id_call<T>(&self, role: &str, read: Parser<T>) -> Result<Call<T>> {
        Call::post(&(self.role_path(role)? + "/secret-id"), RetrySafety::Unsafe, json!({}), read)
    }

    /// Creates a secret ID and wraps it, for delivery to the application that will unwrap it. `ttl` is the wrapping
    /// token's lifetime. It must be above 0, and is rounded up to whole seconds.
    ///
    /// Endpoint: `POST auth/mount/role/name/secret-id`, wrapped.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// use std::time::Duration;
    ///
    /// let wrapped = app_role.wrapped_secret_id("app", Duration::from_secs(300)).await?;
    /// assert_eq!((wrapped.ttl, wrapped.creation_path.as_str()), (300, "auth/approle/role/app/secret-id"));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`AppRole::secret_id`]; [`Code::RequestRejected`] if `ttl` is zero, because the server would then return the
    /// secret ID unwrapped.
    pub async fn wrapped_secret_id(&self, name: &str, ttl: Duration) -> Result<Wrapped> {
        if ttl.is_zero() {
            let reason = "a wrapped secret ID needs a TTL of at least one second";
            return Err(Error::new(Code::RequestRejected).about("ttl").because(reason).with_advice(ARGUMENT_ADVICE));
        }
        self.sys
            .run_traced(
                "sys.app_role.wrapped_secret_id",
                self.create_secret_id_call(name, Wrapped::from_response)?.wrapped(ttl),
            )
            .await
    }

    /// Lists the accessors of a role's secret IDs.
    ///
    /// Endpoint: `LIST auth/mount/role/name/secret-id`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let issued = app_role.secret_id("app").await?;
    /// assert_eq!(app_role.secret_id_accessors("app").await?, [issued.accessor]);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`MountNotFound`](crate::Code::MountNotFound).
    pub async fn secret_id_accessors(&self, name: &str) -> Result<Vec<String>> {
        let call = Call::list(&(self.role_path(name)? + "/secret-id"), ServerResponse::names)?;
        self.sys.run_traced("sys.app_role.secret_id_accessors", call).await
    }

    /// Looks up a secret ID by its accessor.
    ///
    /// Endpoint: `POST auth/mount/role/name/secret-id-accessor/lookup`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let issued = app_role.secret_id("app").await?;
    /// let info = app_role.secret_id_info("app", &issued.accessor).await?;
    /// assert_eq!((info.ttl, info.expiration_time), (0, None)); // never expires
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`NotFound`](crate::Code::NotFound) if there is no such secret ID, for example because it has expired.
    pub async fn secret_id_info(&self, name: &str, accessor: &str) -> Result<SecretIdInfo> {
        let path = self.role_path(name)? + "/secret-id-accessor/lookup";
        let body = json!({ "secret_id_accessor": accessor });
        let call = Call::post(&path, RetrySafety::Harmless, body, |spec, response| {
            // OpenBao reports an unknown accessor as a 404 with a data document, like a deleted version. For a secret ID
            // that has expired but isn't removed yet, it responds with 204.
            if response.is_deleted_version() || response.response.status() == 204 {
                let error = Error::new(Code::NotFound).about(spec.path().to_owned());
                return Err(error.with_advice("check the accessor: its secret ID may have expired"));
            }
            ServerResponse::data(spec, response)
        })?;
        self.sys.run_traced("sys.app_role.secret_id_info", call).await
    }

    /// Destroys a secret ID, by its accessor.
    ///
    /// Endpoint: `POST auth/mount/role/name/secret-id-accessor/destroy`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let issued = app_role.secret_id("app").await?;
    /// app_role.destroy_secret_id("app", &issued.accessor).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// If there is no such accessor, as for a spent secret ID, [`NotFound`](crate::Code::NotFound) or
    /// [`Indeterminate`](crate::Code::Indeterminate), depending on the server version. The latter follows retries until
    /// the deadline, because a lagging standby gives the same response for a live secret ID.
    pub async fn destroy_secret_id(&self, name: &str, accessor: &str) -> Result<()> {
        let path = self.role_path(name)? + "/secret-id-accessor/destroy";
        let body = json!({ "secret_id_accessor": accessor });
        let call = Call::post(&path, RetrySafety::Repeatable, body, ServerResponse::discard_body)?;
        self.sys.run_traced("sys.app_role.destroy_secret_id", call).await
    }
}

/// The settings of a role: its token policies, and the lifetimes of its tokens and secret IDs.
///
/// To update a role, read it, change its fields, and put it back. Durations are in seconds; 0 means the mount's
/// default, or no limit.
///
/// ```
/// # use baokit_core as baokit;
/// use std::time::Duration;
/// use baokit::sys::Role;
///
/// let role = Role::new(["crudservice"])
///     .token_ttl(Duration::from_secs(20 * 60))
///     .token_max_ttl(Duration::from_secs(24 * 60 * 60))
///     .secret_id_ttl(Duration::from_secs(10 * 60))
///     .secret_id_num_uses(1);
/// assert_eq!((role.token_policies[0].as_str(), role.token_ttl), ("crudservice", 1200));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Role {
    /// The policies attached to the role's tokens.
    #[serde(deserialize_with = "super::null_as_empty")]
    pub token_policies: Vec<String>,
    /// The initial TTL of a token, in seconds.
    pub token_ttl: u64,
    /// The maximum lifetime of a token, including renewals, in seconds.
    pub token_max_ttl: u64,
    /// The number of uses per token, or 0 for unlimited.
    pub token_num_uses: u64,
    /// The TTL of a secret ID in seconds, or 0 for no expiry.
    pub secret_id_ttl: u64,
    /// The number of logins per secret ID, or 0 for unlimited.
    pub secret_id_num_uses: u64,
}

impl Role {
    /// Creates a role whose tokens get `policies`.
    #[must_use]
    pub fn new<I>(policies: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        Self { token_policies: policies.into_iter().map(Into::into).collect(), ..Self::default() }
    }

    /// Sets the initial TTL of a token, rounded up to whole seconds. The default, 0, uses the mount's setting.
    #[must_use]
    pub fn token_ttl(mut self, ttl: Duration) -> Self {
        self.token_ttl = ceil_seconds(ttl);
        self
    }

    /// Sets the maximum lifetime of a token, including renewals, rounded up to whole seconds. The default, 0, uses the
    /// mount's setting.
    #[must_use]
    pub fn token_max_ttl(mut self, ttl: Duration) -> Self {
        self.token_max_ttl = ceil_seconds(ttl);
        self
    }

    /// Sets the TTL of a secret ID, rounded up to whole seconds. The default, 0, means no expiry.
    #[must_use]
    pub fn secret_id_ttl(mut self, ttl: Duration) -> Self {
        self.secret_id_ttl = ceil_seconds(ttl);
        self
    }

    /// Sets the number of logins per secret ID. The default, 0, means unlimited.
    #[must_use]
    pub fn secret_id_num_uses(mut self, uses: u64) -> Self {
        self.secret_id_num_uses = uses;
        self
    }
}

/// A new secret ID, which is returned only once. See [`AppRole::secret_id`](crate::sys::AppRole::secret_id).
#[derive(Clone, Deserialize)]
#[non_exhaustive]
pub struct SecretId {
    /// The secret ID.
    pub secret_id: SecretValue,
    /// The accessor, which identifies the secret ID but can't be used to log in.
    #[serde(rename = "secret_id_accessor")]
    pub accessor: String,
    /// The TTL in seconds, or 0 for no expiry.
    #[serde(rename = "secret_id_ttl")]
    pub ttl: u64,
    /// The number of logins allowed, or 0 for unlimited.
    #[serde(rename = "secret_id_num_uses")]
    pub num_uses: u64,
}

impl fmt::Debug for SecretId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretId").field("ttl", &self.ttl).field("num_uses", &self.num_uses).finish_non_exhaustive()
    }
}

/// The properties of a secret ID. See [`AppRole::secret_id_info`](crate::sys::AppRole::secret_id_info).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SecretIdInfo {
    /// The accessor, which identifies the secret ID but can't be used to log in.
    #[serde(rename(deserialize = "secret_id_accessor"))]
    pub accessor: String,
    /// When the secret ID was created (RFC 3339).
    pub creation_time: String,
    /// The secret ID's expiry time (RFC 3339), if it expires.
    #[serde(deserialize_with = "zero_time_as_none")]
    pub expiration_time: Option<String>,
    /// The initial TTL in seconds, or 0 for no expiry.
    #[serde(rename(deserialize = "secret_id_ttl"))]
    pub ttl: u64,
    /// The number of logins left, or 0 for unlimited.
    #[serde(rename(deserialize = "secret_id_num_uses"))]
    pub num_uses: u64,
}

/// Deserializes Go's zero time (year 1) as `None`.
fn zero_time_as_none<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Ok(Some(String::deserialize(deserializer)?).filter(|time| !time.starts_with("0001-")))
}
