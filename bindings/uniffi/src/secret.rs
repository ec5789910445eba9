//! Types that hold secrets. Only their `expose` methods reveal the value; it is never printed, compared or serialised.

use std::collections::HashMap;
use std::sync::Arc;

use baokit_core::TestPlaceholder;
use baokit_core::http::Response;

use crate::error::Result;
use crate::value::Value;

/// A secret: the whole object, or one value if the URI named a key. Wiped when the last reference is dropped.
#[derive(Debug, uniffi::Object)]
pub struct Secret(pub(crate) baokit_core::Secret);

#[uniffi::export]
impl Secret {
    /// The version number, starting at 1.
    pub fn version(&self) -> u64 {
        self.0.version()
    }

    /// When the version was written: RFC 3339 in UTC, by the server's clock.
    pub fn created_time(&self) -> String {
        self.0.created_time().to_owned()
    }

    /// The secret's `custom_metadata`, which all its versions share.
    pub fn custom_metadata(&self) -> HashMap<String, String> {
        self.0.custom_metadata().clone().into_iter().collect()
    }

    /// Returns the version, creation time and custom metadata in one call, because calls from the JVM are slow.
    pub fn details(&self) -> SecretDetails {
        let (version, created_time, custom_metadata) = (self.version(), self.created_time(), self.custom_metadata());
        SecretDetails { version, created_time, custom_metadata }
    }

    /// Returns the value.
    pub fn expose_value(&self) -> Value {
        self.0.expose().into()
    }

    /// Returns the value if it is a string. Otherwise fails with `WRONG_TYPE`.
    pub fn expose_string(&self) -> Result<String> {
        Ok(self.0.expose_str()?.to_owned())
    }

    /// Returns the value serialised as JSON.
    pub fn expose_json(&self) -> String {
        self.0.expose().to_string()
    }
}

/// The fields of a [`Secret`] other than its value.
#[derive(uniffi::Record)]
pub struct SecretDetails {
    /// The version number, starting at 1.
    pub version: u64,
    /// When the version was written: RFC 3339 in UTC, by the server's clock.
    pub created_time: String,
    /// The secret's `custom_metadata`, which all its versions share.
    pub custom_metadata: HashMap<String, String>,
}

/// A response from OpenBao. Only `expose_value` and `expose_bytes` return its body.
#[derive(Debug, uniffi::Object)]
pub struct ApiResponse(pub(crate) Response);

#[uniffi::export]
impl ApiResponse {
    /// The HTTP status.
    pub fn status(&self) -> u16 {
        self.0.status()
    }

    /// The headers, with names in lower case.
    pub fn headers(&self) -> HashMap<String, String> {
        self.0.headers().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    /// Returns the body parsed as JSON. Non-JSON text, such as PEM, is returned as a string, and an empty body as null.
    pub fn expose_value(&self) -> Result<Value> {
        Ok(self.0.value()?.expose().into())
    }

    /// Returns the raw body.
    pub fn expose_bytes(&self) -> Vec<u8> {
        self.0.body().to_vec()
    }
}

/// A secret JSON document, as `request` returns it.
#[derive(Debug, uniffi::Object)]
pub struct SecretValue {
    pub(crate) value: baokit_core::SecretValue,
    /// Set only for the argument of the rotation step `test`.
    pub(crate) placeholder: Option<TestPlaceholder>,
}

impl From<baokit_core::SecretValue> for SecretValue {
    fn from(value: baokit_core::SecretValue) -> Self {
        Self { value, placeholder: None }
    }
}

#[uniffi::export]
impl SecretValue {
    /// Returns the value.
    pub fn expose_value(&self) -> Value {
        self.value.expose().into()
    }

    /// Returns the value if it is a string. Otherwise fails with `WRONG_TYPE`.
    pub fn expose_string(&self) -> Result<String> {
        Ok(self.value.expose_str()?.to_owned())
    }

    /// Returns the value serialised as JSON.
    pub fn expose_json(&self) -> String {
        self.value.expose().to_string()
    }

    /// Returns what the value prints as. For the argument of the rotation step `test`, it records that it was formatted.
    pub fn placeholder(&self) -> String {
        let Some(placeholder) = &self.placeholder else { return "[redacted]".to_owned() };
        placeholder.mark_formatted();
        placeholder.as_str().to_owned()
    }
}

/// A secret inside another result. Kotlin maps it to its own `SecretValue` class.
#[derive(Clone, Debug)]
pub struct Hidden(Arc<SecretValue>);

uniffi::custom_type!(Hidden, Arc<SecretValue>, {
    lower: |hidden| hidden.0,
    try_lift: |value| Ok(Hidden(value)),
});

impl From<baokit_core::SecretValue> for Hidden {
    fn from(value: baokit_core::SecretValue) -> Self {
        Self(Arc::new(value.into()))
    }
}
