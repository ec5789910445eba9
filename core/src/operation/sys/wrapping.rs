//! Wrapped answers, which can be had once.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Sys;
use crate::call::size::require_readable;
use crate::call::{Answer, Call, Replay, RequestSpec, wrapping};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::secret::{MAX_DEPTH, SecretValue, require_depth};

impl<H: Host> Sys<'_, H> {
    /// Wraps a JSON object for this long: whoever has the token can read the object once. The time is above 0, and is
    /// rounded up to whole seconds.
    ///
    /// End point: `POST sys/wrapping/wrap`. Standbys answer 500 to it, so it goes on to the leader.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// use std::time::Duration;
    ///
    /// let wrapped = client.sys().wrap(serde_json::json!({"pin": "1234"}), Duration::from_secs(60)).await?;
    /// let document = client.sys().unwrap(wrapped.token).await?; // once
    /// assert_eq!(document.expose()["data"]["pin"], "1234");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::InvalidValue`] where it is no object; [`Code::RequestRejected`] for a time of 0.
    pub async fn wrap(self, object: impl Into<SecretValue>, ttl: Duration) -> Result<Wrapped> {
        let object = object.into();
        if !object.expose().is_object() {
            return Err(Error::new(Code::InvalidValue).because("only a JSON object can be wrapped"));
        }
        require_depth(&object, MAX_DEPTH)?;
        require_readable(object.expose(), "sys/wrapping/wrap")?;
        // It may be sent again: the first token, which nobody knows, ends with its time to live.
        let call = Call::post("sys/wrapping/wrap", Replay::Harmless, object, Wrapped::read)?;
        self.run(call.wrapped(ttl)).await
    }

    /// Reads what the server knows about a wrapping token, without using it up.
    ///
    /// End point: `POST sys/wrapping/lookup`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # let ttl = std::time::Duration::from_secs(60);
    /// # let wrapped = client.sys().wrap(serde_json::json!({"pin": "1234"}), ttl).await?;
    /// let info = client.sys().wrapping_lookup(wrapped.token).await?;
    /// assert_eq!((info.creation_path.as_str(), info.creation_ttl), ("sys/wrapping/wrap", 60));
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`Code::WrappingTokenSpent`] where it was unwrapped, or its time is over.
    pub async fn wrapping_lookup(self, token: impl Into<SecretValue>) -> Result<WrappingInfo> {
        let token = token.into();
        let body = json!({ "token": token });
        self.run(Call::post("sys/wrapping/lookup", Replay::Harmless, body, Answer::data)?.unauthenticated()).await
    }

    /// Exchanges a wrapping token for a new one with the same time to live.
    ///
    /// End point: `POST sys/wrapping/rewrap`.
    ///
    /// ```
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # let ttl = std::time::Duration::from_secs(60);
    /// # let wrapped = client.sys().wrap(serde_json::json!({"pin": "1234"}), ttl).await?;
    /// let fresh = client.sys().rewrap(wrapped.token.clone()).await?;
    /// assert!(client.sys().unwrap(wrapped.token).await.is_err(), "the old one is spent");
    /// assert_eq!(client.sys().unwrap(fresh.token).await?.expose()["data"]["pin"], "1234");
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Sys::wrapping_lookup`]; [`Code::Indeterminate`].
    pub async fn rewrap(self, token: impl Into<SecretValue>) -> Result<Wrapped> {
        let token = token.into();
        let body = json!({ "token": token });
        self.run(Call::post("sys/wrapping/rewrap", Replay::Unsafe, body, Wrapped::read)?).await
    }

    /// Unwraps the answer behind a wrapping token, once, as the whole JSON document; the wrapped object is its `data`.
    /// No other token is needed.
    ///
    /// End point: `POST sys/wrapping/unwrap`.
    ///
    /// ```
    /// # use baokit_core as baokit;
    /// # use baokit_core_testing::{run, server};
    /// # run(async {
    /// # let client = server();
    /// # let ttl = std::time::Duration::from_secs(60);
    /// # let wrapped = client.sys().wrap(serde_json::json!({"pin": "1234"}), ttl).await?;
    /// use baokit::Code;
    ///
    /// let document = client.sys().unwrap(wrapped.token.clone()).await?;
    /// assert_eq!(document.expose()["data"]["pin"], "1234");
    /// let again = client.sys().unwrap(wrapped.token).await.unwrap_err();
    /// assert_eq!(again.code(), Code::WrappingTokenSpent);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// As [`Sys::wrapping_lookup`]: somebody else may have unwrapped it. [`Code::Indeterminate`] where
    /// the answer was lost, and what it held with it.
    pub async fn unwrap(self, token: impl Into<SecretValue>) -> Result<SecretValue> {
        self.run(wrapping::unwrap(&token.into())?).await
    }
}

/// A token that stands for an answer. Whoever unwraps it first has the answer, and nobody else.
/// See [`Sys::wrap`](crate::Sys::wrap).
#[derive(Clone, Deserialize)]
#[non_exhaustive]
pub struct Wrapped {
    /// The wrapping token.
    pub token: SecretValue,
    /// Its accessor.
    pub accessor: String,
    /// Seconds that it lives.
    pub ttl: u64,
    /// When it was made: RFC 3339.
    pub creation_time: String,
    /// The path whose answer is wrapped. Check it before unwrapping: another one means that somebody
    /// put a token of his own in its place.
    pub creation_path: String,
}

impl fmt::Debug for Wrapped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wrapped").field("ttl", &self.ttl).finish_non_exhaustive()
    }
}

impl Wrapped {
    /// Reads an answer that was asked for wrapped.
    pub(super) fn read(spec: &RequestSpec, answer: Answer) -> Result<Self> {
        #[derive(Deserialize)]
        struct Document {
            wrap_info: Wrapped,
        }
        Answer::document::<Document>(spec, answer).map(|document| document.wrap_info)
    }
}

/// What a wrapping token says of itself without being used up.
/// See [`Sys::wrapping_lookup`](crate::Sys::wrapping_lookup).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WrappingInfo {
    /// The path whose answer is wrapped.
    pub creation_path: String,
    /// When it was made: RFC 3339.
    pub creation_time: String,
    /// Seconds that it lives from then on.
    pub creation_ttl: u64,
}
