//! Resumable rotations, to a given or a generated value.

use std::sync::Arc;

use baokit_core::{Generator, TestPlaceholder};

use crate::client::Client;
use crate::error::Result;
use crate::results::{IntoFfi, Rotated, RotationStatus};
use crate::rotation_steps::{CreateStep, ForeignSteps, RotationSteps};
use crate::timeout::Seconds;
use crate::value::Value;

/// The default of the `length` argument. Keep it in sync with the attribute below, where UniFFI requires a literal.
const DEFAULT_LENGTH: u32 = 32;

/// A rotation that is recorded in the secret's `custom_metadata`, so that any process can resume it.
#[derive(Debug, uniffi::Object)]
pub struct Rotation(baokit_core::Rotation);

#[uniffi::export]
impl Rotation {
    /// Returns the ID by which any process can resume the rotation. Save it before the rotation starts.
    pub fn operation_id(&self) -> String {
        self.0.operation_id().to_owned()
    }

    /// Returns a copy that runs only if the last rotation has reached 99 % of `period`.
    pub fn if_older_than(&self, period: Seconds) -> Result<Self> {
        // UniFFI can only report an invalid `period` through a `Result`.
        Ok(Self(self.0.clone().if_older_than(period.0)))
    }
}

#[uniffi::export]
impl Client {
    /// Prepares a rotation to `value`, or to `length` random characters from `alphabet` (default: letters and digits)
    /// if `value` is omitted. To resume a rotation, pass its `operation_id` and the same arguments as before. With
    /// `if_older_than`, it runs only if the last rotation is at least that old.
    ///
    /// The old value must exist, and `value` must keep its shape, unless `must_exist` is `false`.
    #[uniffi::method(default(
        value = None, length = 32, alphabet = None, must_exist = None, operation_id = None, if_older_than = None
    ))]
    pub fn rotation(
        &self,
        value: Option<Value>,
        length: u32,
        alphabet: Option<String>,
        must_exist: Option<bool>,
        operation_id: Option<String>,
        if_older_than: Option<Seconds>,
    ) -> Result<Rotation> {
        if value.is_some() && (length != DEFAULT_LENGTH || alphabet.is_some()) {
            log::warn!("rotation: length and alphabet have no effect with a value; omit the value to generate one");
        }
        let rotation = operation_id.map_or_else(|| self.core.rotation(), |id| self.core.resume_rotation(id));
        let rotation = match value {
            Some(value) => rotation.value(value.into_secret()?),
            None => {
                let generator = Generator::new().length(length as usize);
                rotation.generate(match alphabet {
                    Some(characters) => generator.alphabet(&characters)?,
                    None => generator,
                })
            }
        };
        let rotation = if_older_than.into_iter().fold(rotation, |rotation, period| rotation.if_older_than(period.0));
        Ok(Rotation(if must_exist == Some(false) { rotation.or_create() } else { rotation }))
    }

    /// Runs a rotation. It creates exactly one new version, no matter how often it is interrupted and resumed.
    #[uniffi::method(default(timeout = None))]
    pub async fn rotate_with(&self, uri: String, rotation: &Rotation, timeout: Option<Seconds>) -> Result<Rotated> {
        Ok(self.run(self.core(timeout).rotate_with(uri, &rotation.0)).await?.into_ffi())
    }

    /// Runs a rotation that also changes an external system. The secret is written only after `steps` have applied and
    /// tested the new value. If one of them fails, the change is undone and the call fails with `ROTATION_FAILED`.
    /// `create` builds the new secret or its changed keys.
    #[uniffi::method(default(timeout = None, create = None))]
    pub async fn rotate_applied(
        &self,
        uri: String,
        rotation: &Rotation,
        steps: Arc<dyn RotationSteps>,
        timeout: Option<Seconds>,
        create: Option<Arc<dyn CreateStep>>,
    ) -> Result<Rotated> {
        let steps = ForeignSteps { steps, create, placeholder: TestPlaceholder::new(self.core.host()) };
        let core = self.core(timeout);
        let rotate = async {
            core.rotate_applied(uri, &rotation.0, &steps).await.map_err(|error| steps.placeholder.explain(error))
        };
        Ok(self.run(rotate).await?.into_ffi())
    }

    /// Lists the rotated secrets and keys under `prefix`, with their age and state. It reads no value.
    #[uniffi::method(default(timeout = None))]
    pub async fn rotation_status(&self, prefix: String, timeout: Option<Seconds>) -> Result<Vec<RotationStatus>> {
        Ok(self.run(self.core(timeout).rotation_status(prefix)).await?.into_ffi())
    }
}
