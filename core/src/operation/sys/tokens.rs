//! Token lookups by accessor.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::Sys;
use crate::call::{Call, RetrySafety, ServerResponse};
use crate::error::Result;
use crate::host::Host;

impl<H: Host> Sys<'_, H> {
    /// Lists the accessors of all tokens.
    ///
    /// Endpoint: `LIST auth/token/accessors`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"keys":["7bYUnZ2aJnBCnFMG4G9cRbGv"]}}"#);
    /// let accessors = client.sys().token_accessors().await?;
    /// assert_eq!(accessors.len(), 1);
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`PermissionDenied`](crate::Code::PermissionDenied).
    pub async fn token_accessors(self) -> Result<Vec<String>> {
        self.run_traced("sys.token_accessors", Call::list("auth/token/accessors", ServerResponse::names)?).await
    }

    /// Looks up a token by its accessor.
    ///
    /// Endpoint: `POST auth/token/lookup-accessor`.
    ///
    /// ```
    /// # use baokit_core_testing::{client_returning, run};
    /// # run(async {
    /// # let client = client_returning(r#"{"data":{"accessor":"7bYUnZ2aJnBCnFMG4G9cRbGv","display_name":"approle","path":"auth/approle/login","policies":["app"],"creation_time":1767225600,"expire_time":"2026-01-01T01:00:00Z","ttl":3600,"explicit_max_ttl":0,"num_uses":0,"orphan":true,"renewable":true,"type":"service"}}"#);
    /// let token = client.sys().token("7bYUnZ2aJnBCnFMG4G9cRbGv").await?;
    /// println!("{}, {:?}: expires {:?}", token.display_name, token.policies, token.expire_time);
    /// assert_eq!(token.ttl, 3600); // seconds
    /// # Ok(())
    /// # });
    /// ```
    ///
    /// # Errors
    /// [`RequestRejected`](crate::Code::RequestRejected) if there is no such token, for example because it has expired.
    pub async fn token(self, accessor: &str) -> Result<Token> {
        let body = json!({ "accessor": accessor });
        let call = Call::post("auth/token/lookup-accessor", RetrySafety::Harmless, body, ServerResponse::data)?;
        self.run_traced("sys.token", call).await
    }
}

/// The properties of a token. See [`Sys::token`](crate::Sys::token).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Token {
    /// The accessor, which identifies the token but can't be used to authenticate.
    pub accessor: String,
    /// The display name that the login assigned, such as `root`, `approle` or `userpass-ada`.
    pub display_name: String,
    /// The endpoint that created the token, such as `auth/approle/login`.
    pub path: String,
    /// The names of the token's policies.
    pub policies: Vec<String>,
    /// When the token was created, in seconds since the Unix epoch.
    pub creation_time: u64,
    /// The token's expiry time (RFC 3339), if it expires. A renewal moves this time.
    pub expire_time: Option<String>,
    /// The remaining TTL in seconds, or 0 if the token never expires.
    pub ttl: u64,
    /// The renewal period in seconds, or 0 if the token isn't periodic. A periodic token can be renewed indefinitely.
    #[serde(default)]
    pub period: u64,
    /// The maximum lifetime in seconds, including renewals, or 0 for the server's limit.
    pub explicit_max_ttl: u64,
    /// The number of uses left, or 0 for unlimited.
    pub num_uses: u64,
    /// Whether the token has no parent, and so stays valid when the token that created it is revoked.
    pub orphan: bool,
}
