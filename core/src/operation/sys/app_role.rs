//! AppRole: its roles, their role ids, and the secret ids that are given out.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;

use super::Sys;
use super::wrapping::Wrapped;
use crate::call::{Answer, Call, Parser, Replay, whole_seconds};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::secret::SecretValue;
use crate::uri::path::ApiPath;

/// The operations on AppRole at one mount. [`Sys::app_role`] returns them.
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
    /// The path of a role, or what lies below it.
    fn path(&self, role: &str) -> Result<String> {
        Ok(format!("auth/{}/role/{}", self.mount.wire(), ApiPath::parse(role)?.wire()))
    }

    /// Lists the names of the roles.
    ///
    /// End point: `LIST auth/mount/role`.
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
        self.sys.run(Call::list(&format!("auth/{}/role", self.mount.wire()), Answer::names)?).await
    }

    /// Reads a role.
    ///
    /// End point: `GET auth/mount/role/name`.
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
        self.sys.run(Call::get(&self.path(name)?, Answer::data)?).await
    }

    /// Creates or changes a role. Its role id and existing secret ids stay valid.
    ///
    /// End point: `POST auth/mount/role/name`.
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
        // A late one would undo a later change.
        let call = Call::post(&self.path(name)?, Replay::Unsafe, json!(role), Answer::nothing)?
            .with_time("token_ttl", role.token_ttl)?
            .with_time("token_max_ttl", role.token_max_ttl)?
            .with_time("secret_id_ttl", role.secret_id_ttl)?;
        self.sys.run(call).await
    }

    /// Deletes a role with its secret ids. Deleting a role that doesn't exist is no error.
    ///
    /// End point: `DELETE auth/mount/role/name`.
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
        self.sys.run(Call::delete(&self.path(name)?)?).await
    }

    /// Reads a role's id.
    ///
    /// End point: `GET auth/mount/role/name/role-id`.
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
    /// [`NotFound`](crate::Code::NotFound) where there is no such role.
    pub async fn role_id(&self, name: &str) -> Result<SecretValue> {
        let path = self.path(name)? + "/role-id";
        self.sys.run(Call::get(&path, |spec, answer| answer.field(spec, "role_id"))?).await
    }

    /// Creates a secret id.
    ///
    /// End point: `POST auth/mount/role/name/secret-id`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let made = app_role.secret_id("app").await?;
    /// println!("accessor {}, {} s, {} log-ins", made.accessor, made.ttl, made.num_uses);
    /// # assert!(!made.secret_id.expose_str()?.is_empty());
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`NotFound`](crate::Code::NotFound) where there is no such role;
    /// [`Indeterminate`](crate::Code::Indeterminate) where the answer was lost: a secret id that
    /// nobody knows may be there.
    pub async fn secret_id(&self, name: &str) -> Result<SecretId> {
        self.sys.run(self.new_secret_id(name, Answer::data)?).await
    }

    /// It is sent once: a secret id that nobody knows may live for ever.
    fn new_secret_id<T>(&self, role: &str, read: Parser<T>) -> Result<Call<T>> {
        Call::post(&(self.path(role)? + "/secret-id"), Replay::Unsafe, json!({}), read)
    }

    /// Creates a secret id and wraps it for this long, so that it can be passed on to the program that unwraps it. The
    /// time is rounded up to whole seconds, and must be above 0.
    ///
    /// End point: `POST auth/mount/role/name/secret-id`, wrapped.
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
    /// As [`AppRole::secret_id`]; [`Code::RequestRejected`] for a time of zero, by which the
    /// server would wrap nothing and show the secret id.
    pub async fn wrapped_secret_id(&self, name: &str, ttl: Duration) -> Result<Wrapped> {
        if ttl.is_zero() {
            let reason = "a wrapped secret id must live for at least a second";
            return Err(Error::new(Code::RequestRejected).about("ttl").because(reason));
        }
        self.sys.run(self.new_secret_id(name, Wrapped::read)?.wrapped(ttl)).await
    }

    /// Lists the accessors of a role's secret ids.
    ///
    /// End point: `LIST auth/mount/role/name/secret-id`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let made = app_role.secret_id("app").await?;
    /// assert_eq!(app_role.secret_id_accessors("app").await?, [made.accessor]);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`MountNotFound`](crate::Code::MountNotFound).
    pub async fn secret_id_accessors(&self, name: &str) -> Result<Vec<String>> {
        self.sys.run(Call::list(&(self.path(name)? + "/secret-id"), Answer::names)?).await
    }

    /// Reads how long a secret id is valid, by its accessor.
    ///
    /// End point: `POST auth/mount/role/name/secret-id-accessor/lookup`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let made = app_role.secret_id("app").await?;
    /// let info = app_role.secret_id_info("app", &made.accessor).await?;
    /// assert_eq!((info.ttl, info.expiration_time), (0, None)); // valid for ever
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`NotFound`](crate::Code::NotFound) where there is no such secret id, for example because it has expired.
    pub async fn secret_id_info(&self, name: &str, accessor: &str) -> Result<SecretIdInfo> {
        let (path, body) = (self.path(name)? + "/secret-id-accessor/lookup", json!({ "secret_id_accessor": accessor }));
        let call = Call::post(&path, Replay::Harmless, body, |spec, answer| match answer.is_deleted_version() {
            // Its text is in a document, as if it were a success.
            true => Err(Error::new(Code::NotFound).about(spec.path().to_owned())),
            false => Answer::data(spec, answer),
        })?;
        self.sys.run(call).await
    }

    /// Destroys a secret id, by its accessor.
    ///
    /// End point: `POST auth/mount/role/name/secret-id-accessor/destroy`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.sys().enable_auth("approle", &baokit_core::sys::MountConfig::new("approle")).await?;
    /// # let app_role = client.sys().app_role("approle")?;
    /// # app_role.put_role("app", &baokit_core::sys::Role::new(["default"])).await?;
    /// let made = app_role.secret_id("app").await?;
    /// app_role.destroy_secret_id("app", &made.accessor).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`NotFound`](crate::Code::NotFound) or [`ServerError`](crate::Code::ServerError), by the
    /// server's version, where there is no such accessor; the latter after it was tried until the deadline.
    pub async fn destroy_secret_id(&self, name: &str, accessor: &str) -> Result<()> {
        let (path, body) =
            (self.path(name)? + "/secret-id-accessor/destroy", json!({ "secret_id_accessor": accessor }));
        self.sys.run(Call::post(&path, Replay::Repeatable, body, Answer::nothing)?).await
    }
}

/// The settings of a role: the policies of its tokens, and how long tokens and secret ids live.
///
/// To change a role, read it, change it, and put it. Times are seconds; 0 stands for the mount's
/// own setting, or for no limit.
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
    /// The names of the policies that its tokens get.
    #[serde(deserialize_with = "super::null_as_empty")]
    pub token_policies: Vec<String>,
    /// How long a token lives at first, in seconds.
    pub token_ttl: u64,
    /// How long it lives at most, with its renewals, in seconds.
    pub token_max_ttl: u64,
    /// How many requests a token is good for; 0 for any number.
    pub token_num_uses: u64,
    /// How long a secret id lives, in seconds; 0 for ever.
    pub secret_id_ttl: u64,
    /// How many log-ins a secret id is good for; 0 for any number.
    pub secret_id_num_uses: u64,
}

impl Role {
    /// A role whose tokens get these policies.
    #[must_use]
    pub fn new<I>(policies: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<String>,
    {
        Self { token_policies: policies.into_iter().map(Into::into).collect(), ..Self::default() }
    }

    /// How long a token lives at first, in whole seconds, rounded up; 0, the default, as the mount says.
    #[must_use]
    pub fn token_ttl(mut self, ttl: Duration) -> Self {
        self.token_ttl = whole_seconds(ttl);
        self
    }

    /// How long a token lives at most, with its renewals, in whole seconds, rounded up; 0, the default, as the mount
    /// says.
    #[must_use]
    pub fn token_max_ttl(mut self, ttl: Duration) -> Self {
        self.token_max_ttl = whole_seconds(ttl);
        self
    }

    /// How long a secret id lives, in whole seconds, rounded up; 0, the default, for ever.
    #[must_use]
    pub fn secret_id_ttl(mut self, ttl: Duration) -> Self {
        self.secret_id_ttl = whole_seconds(ttl);
        self
    }

    /// How many log-ins a secret id is good for; 0, the default, for any number.
    #[must_use]
    pub fn secret_id_num_uses(mut self, uses: u64) -> Self {
        self.secret_id_num_uses = uses;
        self
    }
}

/// A secret id, told once. See [`AppRole::secret_id`](crate::sys::AppRole::secret_id).
#[derive(Clone, Deserialize)]
#[non_exhaustive]
pub struct SecretId {
    /// The secret id.
    pub secret_id: SecretValue,
    /// Its accessor, which names it without being one.
    #[serde(rename = "secret_id_accessor")]
    pub accessor: String,
    /// Seconds that it lives; 0 for ever.
    #[serde(rename = "secret_id_ttl")]
    pub ttl: u64,
    /// How many log-ins it is good for; 0 for any number.
    #[serde(rename = "secret_id_num_uses")]
    pub num_uses: u64,
}

impl fmt::Debug for SecretId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretId").field("ttl", &self.ttl).field("num_uses", &self.num_uses).finish_non_exhaustive()
    }
}

/// How long a secret id is valid. See [`AppRole::secret_id_info`](crate::sys::AppRole::secret_id_info).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SecretIdInfo {
    /// Its accessor.
    #[serde(rename(deserialize = "secret_id_accessor"))]
    pub accessor: String,
    /// When it was created: RFC 3339.
    pub creation_time: String,
    /// When it expires: RFC 3339; none if it never does.
    #[serde(deserialize_with = "some_time")]
    pub expiration_time: Option<String>,
    /// For how many seconds it was valid at first; 0 for ever.
    #[serde(rename(deserialize = "secret_id_ttl"))]
    pub ttl: u64,
    /// How many log-ins are left; 0 for any number.
    #[serde(rename(deserialize = "secret_id_num_uses"))]
    pub num_uses: u64,
}

/// Go writes the year 1 for a time that isn't set.
fn some_time<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    Ok(Some(String::deserialize(deserializer)?).filter(|time| !time.starts_with("0001-")))
}
