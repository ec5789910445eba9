//! What a rotation is asked to do: the value to rotate to (given, generated or made), and whether it is new or resumed.

use std::fmt;
use std::sync::Arc;

use serde::Serialize;

use super::apply::{Apply, Nothing};
use super::generator::Generator;
use super::protocol::Protocol;
use crate::error::{Code, Error, Result};
use crate::host::{Host, fill_random};
use crate::operation::Client;
use crate::operation::Created;
use crate::operation::secrets::require_object;
use crate::secret::{Secret, SecretValue};
use crate::uri::SecretUri;

/// A rotation that is recorded in the secret's `custom_metadata`, so that any process can resume it.
/// [`Client::rotation`] creates one.
///
/// ```
/// # use baokit_core as baokit;
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// use baokit::Generator;
///
/// let uri = "openbao+kv2://secret/app#token";
/// client.rotate_with(uri, &client.rotation().value("given")).await?;
/// client.rotate_with(uri, &client.rotation().generate(Generator::new().length(48))).await?;
/// assert_eq!(client.read(uri).await?.expose_str()?.len(), 48);
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug)]
#[must_use = "a rotation does nothing until it is passed to rotate_with"]
pub struct Rotation {
    pub(super) op: String,
    pub(super) resumes: bool,
    pub(super) must_exist: bool,
    /// The value that was given; without one it is generated.
    pub(super) given: Option<SecretValue>,
    generator: Generator,
    /// How a whole secret is made of the generated value.
    make: Option<Make>,
}

type MakeSecret = dyn Fn(Option<&Secret>, &SecretValue) -> SecretValue + Send + Sync;

/// Makes a whole secret from the one before and a generated value.
#[derive(Clone)]
struct Make(Arc<MakeSecret>);

impl fmt::Debug for Make {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Make")
    }
}

impl Rotation {
    fn new(op: String, resumes: bool) -> Self {
        Self { op, resumes, must_exist: false, given: None, generator: Generator::new(), make: None }
    }

    /// Recreates a rotation from [`Client::rotation`] by its id, for bindings that store rotations as plain data.
    #[doc(hidden)]
    pub fn unstarted(operation_id: String) -> Self {
        Self::new(operation_id, false)
    }

    /// The operation id. Store it before the rotation begins: any process that has it can resume the rotation.
    #[must_use]
    pub fn operation_id(&self) -> &str {
        &self.op
    }

    /// Rotates to this value instead of a generated one.
    pub fn value(self, value: impl Into<SecretValue>) -> Self {
        Self { given: Some(value.into()), generator: Generator::new(), make: None, ..self }
    }

    /// Rotates to a value from this generator. It becomes the key that the URI names, or part of the secret that
    /// [`Rotation::make`] builds.
    pub fn generate(self, generator: Generator) -> Self {
        Self { given: None, generator, ..self }
    }

    /// Rotates a whole secret, which the function builds from the previous one (none if it can't be read) and a
    /// generated value. The same arguments must give the same secret.
    ///
    /// ```
    /// # let client = baokit_core_testing::server();
    /// use serde_json::json;
    ///
    /// // Two database users in turn: the one that is replaced can log in until the next rotation.
    /// let rotation = client.rotation().make(|old, password| {
    ///     let is_a = old.is_some_and(|old| old.expose()["user"] == "app_a");
    ///     let user = if is_a { "app_b" } else { "app_a" };
    ///     json!({"user": user, "password": password.expose()})
    /// });
    /// # let _ = rotation;
    /// ```
    pub fn make<V: Into<SecretValue>>(
        self,
        make: impl Fn(Option<&Secret>, &SecretValue) -> V + Send + Sync + 'static,
    ) -> Self {
        let make = Make(Arc::new(move |old, generated| make(old, generated).into()));
        Self { given: None, make: Some(make), ..self }
    }

    /// Refuses to create the key or secret that the URI names. If you misspelt its name, the old value would otherwise
    /// stay in use. This is checked when the rotation begins.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # client.write("openbao+kv2://secret/app#password", "one").await?;
    /// let rotation = client.rotation().must_exist();
    /// let error = client.rotate_with("openbao+kv2://secret/app#pasword", &rotation).await.unwrap_err();
    /// assert_eq!(error.code(), baokit::Code::FragmentNotFound); // and "password" is named
    /// # Ok(())
    /// # });
    /// ```
    pub fn must_exist(mut self) -> Self {
        self.must_exist = true;
        self
    }

    /// A new value: of one key, or the whole secret.
    pub(super) fn new_value<H: Host>(&self, host: &H, uri: &SecretUri, old: Option<&Secret>) -> Result<SecretValue> {
        if let Some(value) = &self.given {
            return Ok(value.clone());
        }
        let generated = self.generator.generate(host)?;
        let Some(Make(make)) = &self.make else { return Ok(generated) };
        let value = make(old, &generated);
        require_object(&value, uri)?;
        Ok(value)
    }

    /// Refuses what can't be rotated to, before anything is touched.
    fn check<H: Host>(&self, client: &Client<H>, uri: &SecretUri) -> Result<()> {
        if self.op.is_empty() && !self.resumes {
            fill_random(&client.host, &mut [0; 16])?;
            let reason = "it was created while the system had no randomness; create another";
            return Err(Error::new(Code::LocalIo).about("the rotation").because(reason));
        }
        let wrong = |reason: &'static str| Err(Error::new(Code::InvalidValue).about(uri.to_string()).because(reason));
        match (&self.given, &self.make, uri.fragment()) {
            (Some(value), ..) => client.check_value(uri, value),
            (None, None, None) => {
                wrong("a generated value needs a key: add #key to the URI, or build the whole secret with make")
            }
            (None, Some(_), Some(_)) => wrong("make builds a whole secret, but the URI names one key"),
            _ => self.generator.check(),
        }
    }
}

/// The result of a recorded rotation.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// let rotation = client.rotation();
/// let done = client.rotate_with("openbao+kv2://secret/app#token", &rotation).await?;
/// assert!(done.is_recorded && done.operation_id == rotation.operation_id());
/// assert_eq!((done.old_version, done.new_version), (0, 1));
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Rotated {
    /// The operation id of the rotation that was asked for.
    pub operation_id: String,
    /// The version that was the newest before, 0 where there was none.
    pub old_version: u64,
    /// The version that was made.
    pub new_version: u64,
    /// Whether the rotation was recorded, so that it could be resumed. It isn't if the token may not change the
    /// metadata, or if the server has no versions of metadata (Vault, and OpenBao before 2.4).
    pub is_recorded: bool,
    /// What was created because there was nothing to replace; see [`Change::created`](super::Change::created).
    pub created: Option<Created>,
}

impl<H: Host> Client<H> {
    /// Creates a rotation for [`Client::rotate_with`] that any process can resume by its operation id. It rotates to 32
    /// generated letters and digits by default.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # use baokit_core::Generator;
    /// let rotation = client.rotation().generate(Generator::new().length(40)); // characters
    /// println!("operation {}", rotation.operation_id());
    /// client.rotate_with("openbao+kv2://secret/app/api#token", &rotation).await?;
    /// # Ok(())
    /// # });
    /// ```
    pub fn rotation(&self) -> Rotation {
        // Without randomness it has no id, and is refused when it is carried out.
        Rotation::new(random_text(&self.host).unwrap_or_default(), false)
    }

    /// Continues a rotation that this or another process began. It does nothing if the rotation is finished. It takes
    /// over the lease immediately, so call it only when the other process has stopped.
    ///
    /// Say again what it rotates to (a value, a generator, how to make the secret): a value that was not
    /// written before is given or made anew.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// let uri = "openbao+kv2://secret/app/api#token";
    /// let done = client.rotate_with(uri, &client.rotation()).await?;
    /// let again = client.rotate_with(uri, &client.resume_rotation(done.operation_id.clone())).await?;
    /// assert_eq!(again, done); // it was over: no second version
    /// # Ok(())
    /// # });
    /// ```
    pub fn resume_rotation(&self, operation_id: impl Into<String>) -> Rotation {
        Rotation::new(operation_id.into(), true)
    }

    /// Rotates a secret to exactly one new version, however often the rotation is interrupted and resumed.
    ///
    /// The intent is recorded in the secret's `custom_metadata` before anything is changed, and the end
    /// afterwards. A rotation of the same key that another process left is finished first. Where the token may not
    /// change the metadata, the rotation is carried out without a record, and the result says so.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # fn keep(_: &str) {}
    /// let uri = "openbao+kv2://secret/app/api#token";
    /// let rotation = client.rotation(); // to 32 letters and digits
    /// keep(rotation.operation_id());
    /// let done = client.rotate_with(uri, &rotation).await?;
    /// println!("{} -> {}", done.old_version, done.new_version);
    ///
    /// // After a crash, in any process: makes no second version.
    /// client.rotate_with(uri, &client.resume_rotation(done.operation_id)).await?;
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// End points: `GET` and `POST mount/metadata/path`, `GET` and `POST mount/data/path`.
    ///
    /// # Errors
    /// [`RotationInProgress`](crate::Code::RotationInProgress) where another process is at work on one;
    /// [`CasConflict`](crate::Code::CasConflict) where a writer came in between, who did not ask;
    /// [`RotationUnknown`](crate::Code::RotationUnknown) where the one to be resumed is not the last one of the
    /// secret; [`Indeterminate`](crate::Code::Indeterminate) where the outcome is not known: resume it.
    pub async fn rotate_with(&self, uri: impl AsRef<str>, rotation: &Rotation) -> Result<Rotated> {
        self.rotate_in(uri.as_ref(), rotation, None::<&Nothing>).await
    }

    /// Rotates a secret together with something outside OpenBao, such as a database's password; see [`Apply`]. All
    /// steps share the client's deadline. If applying and testing take longer, they are undone.
    ///
    /// End points: those of [`Client::rotate_with`]; `GET` and `POST mount/data/path.baokit-stage` and
    /// `DELETE mount/metadata/path.baokit-stage`, where the new value is kept meanwhile.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # use baokit_core::{Apply, ApplyError, Code, Secret, SecretValue};
    /// struct Database;
    ///
    /// impl Apply for Database {
    ///     async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
    ///         // ALTER ROLE …
    ///         Ok(())
    ///     }
    ///
    ///     async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
    ///         Err(ApplyError::new("the new password does not let anybody in"))
    ///     }
    ///
    ///     async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
    ///         Ok(())
    ///     }
    /// }
    ///
    /// let uri = "openbao+kv2://secret/app/database#password";
    /// # client.write(uri, "old").await?;
    /// let failed = client.rotate_applied(uri, &client.rotation(), &Database).await.unwrap_err();
    /// assert_eq!(failed.code(), Code::RotationFailed);
    /// assert_eq!(client.read(uri).await?.version(), 1); // as it was
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// The program `rotate-postgres` among the examples does it for real, with [`Rotation::make`] for a secret
    /// that names one of two database users in turn.
    ///
    /// # Errors
    /// Those of [`Client::rotate_with`]; [`RotationFailed`](crate::Code::RotationFailed) where a step outside
    /// failed; [`PermissionDenied`](crate::Code::PermissionDenied) where the token may not change the metadata or
    /// the stage, without which nothing outside is touched.
    pub async fn rotate_applied<A: Apply>(
        &self,
        uri: impl AsRef<str>,
        rotation: &Rotation,
        apply: &A,
    ) -> Result<Rotated> {
        self.rotate_in(uri.as_ref(), rotation, Some(apply)).await
    }

    async fn rotate_in<A: Apply>(&self, uri: &str, rotation: &Rotation, apply: Option<&A>) -> Result<Rotated> {
        let admitted = self.admit_without_version(uri)?;
        let uri = admitted.uri();
        rotation.check(self, uri)?;
        let operation = self.begin();
        let rotated = Protocol::new(&operation, uri, rotation, apply)?.run().await?;
        self.warn_of_creation(uri, rotated.created);
        Ok(rotated)
    }
}

/// 16 random bytes as hexadecimal text.
pub(super) fn random_text<H: Host>(host: &H) -> Result<String> {
    let mut random = [0; 16];
    fill_random(host, &mut random)?;
    Ok(format!("{:032x}", u128::from_be_bytes(random)))
}
