//! Response wrapping with single-use tokens.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Sys;
use crate::call::size::check_response_size;
use crate::call::{Call, RequestSpec, RetrySafety, ServerResponse, wrapping};
use crate::error::{Code, Error, Result};
use crate::host::Host;
use crate::secret::{MAX_DEPTH, SecretValue, check_depth};

impl<H: Host> Sys<'_, H> {
    /// Wraps a JSON object in a single-use token. Anyone with the token can read the object once. `ttl` must be above
    /// 0, and is rounded up to whole seconds.
    ///
    /// Endpoint: `POST sys/wrapping/wrap`. Standbys respond with 500, so the request fails over to the leader.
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
    /// [`Code::InvalidValue`] if `object` isn't a JSON object; [`Code::RequestRejected`] if `ttl` is 0.
    pub async fn wrap(self, object: impl Into<SecretValue>, ttl: Duration) -> Result<Wrapped> {
        let object = object.into();
        if !object.expose().is_object() {
            return Err(Error::new(Code::InvalidValue).because("only a JSON object can be wrapped"));
        }
        check_depth(&object, MAX_DEPTH)?;
        check_response_size(object.expose(), "sys/wrapping/wrap")?;
        // Safe to retry: the token from a lost response is never used, and expires with its TTL.
        let call = Call::post("sys/wrapping/wrap", RetrySafety::Harmless, object, Wrapped::from_response)?;
        self.run_traced("sys.wrap", call.wrapped(ttl)).await
    }

    /// Looks up a wrapping token without consuming it.
    ///
    /// Endpoint: `POST sys/wrapping/lookup`.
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
    /// [`Code::WrappingTokenSpent`] if the token was already unwrapped or has expired.
    pub async fn wrapping_lookup(self, token: impl Into<SecretValue>) -> Result<WrappingInfo> {
        let token = token.into();
        let body = json!({ "token": token.expose() });
        let call =
            Call::post("sys/wrapping/lookup", RetrySafety::Harmless, body, ServerResponse::data)?.unauthenticated();
        self.run_traced("sys.wrapping_lookup", call).await
    }

    /// Exchanges a wrapping token for a new one with the same time to live.
    ///
    /// Endpoint: `POST sys/wrapping/rewrap`.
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
        let body = json!({ "token": token.expose() });
        self.run_traced(
            "sys.rewrap",
            Call::post("sys/wrapping/rewrap", RetrySafety::Unsafe, body, Wrapped::from_response)?,
        )
        .await
    }

    /// Unwraps a response, consuming the wrapping token. Returns the whole JSON document, with the wrapped object in
    /// `data`. No other token is needed.
    ///
    /// Endpoint: `POST sys/wrapping/unwrap`.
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
    /// As [`Sys::wrapping_lookup`]; a spent token may mean that another party unwrapped it. [`Code::Indeterminate`] if
    /// the response was lost, in which case the wrapped data is lost too.
    pub async fn unwrap(self, token: impl Into<SecretValue>) -> Result<SecretValue> {
        self.run_traced("sys.unwrap", wrapping::unwrap(&token.into())?).await
    }
}

/// A single-use token for a wrapped response. Only the first caller to unwrap it gets the response.
/// See [`Sys::wrap`](crate::Sys::wrap).
#[derive(Clone, Deserialize)]
#[non_exhaustive]
pub struct Wrapped {
    /// The wrapping token.
    pub token: SecretValue,
    /// The token's accessor.
    pub accessor: String,
    /// The token's TTL in seconds.
    pub ttl: u64,
    /// When the token was created (RFC 3339).
    pub creation_time: String,
    /// The path whose response is wrapped. Check it before unwrapping: an unexpected path means that the token was
    /// substituted.
    pub creation_path: String,
}

impl fmt::Debug for Wrapped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wrapped").field("ttl", &self.ttl).finish_non_exhaustive()
    }
}

impl Wrapped {
    /// Parses a wrapped response.
    pub(super) fn from_response(spec: &RequestSpec, response: ServerResponse) -> Result<Self> {
        #[derive(Deserialize)]
        struct Document {
            wrap_info: Wrapped,
        }
        ServerResponse::document::<Document>(spec, response).map(|document| document.wrap_info)
    }
}

/// The properties of a wrapping token.
/// See [`Sys::wrapping_lookup`](crate::Sys::wrapping_lookup).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WrappingInfo {
    /// The path whose response is wrapped.
    pub creation_path: String,
    /// When the token was created (RFC 3339).
    pub creation_time: String,
    /// The token's TTL in seconds, from its creation.
    pub creation_ttl: u64,
}
