//! The exported client. Each method forwards to the native client.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use baokit::{CopyOptions, ReadOptions};
use baokit_core::config::Options;

use crate::answers::{Change, Copied, IntoFfi, Metadata, Names, Renewal, Search, TokenInfo, Versions, all};
use crate::error::Result;
use crate::kv2::Kv2;
use crate::secret::{ApiResponse, Secret, SecretValue};
use crate::settings::{from_env, settings};
use crate::timeout::{Seconds, WithTimeout};
use crate::token_source::TokenSource;
use crate::uri::SecretPrefix;
use crate::value::Value;

/// A client for one OpenBao cluster. It can be shared between threads and coroutines.
#[derive(Debug, uniffi::Object)]
pub struct Client(pub(crate) baokit::Client);

#[uniffi::export(async_runtime = "tokio")]
impl Client {
    /// Creates a client from environment variables. Sends no request: the client logs in on its first call.
    /// `token_from` overrides the environment's credential.
    #[uniffi::constructor(default(provider = "openbao+kv2", token_from = None))]
    pub fn from_env(
        env: HashMap<String, String>,
        provider: String,
        token_from: Option<Arc<dyn TokenSource>>,
    ) -> Result<Self> {
        Ok(Self(baokit::Client::new(from_env(env, provider, token_from)?)?))
    }

    /// Creates a client. Omitted settings use their defaults. `more` takes the settings that have no parameter here,
    /// such as `proxy` and `auth_method`. `token_from` supplies the token and overrides other credentials.
    #[allow(clippy::too_many_arguments, reason = "they are named arguments with defaults in both languages")]
    #[uniffi::constructor(default(
        url = None, urls = None, token = None, role_id = None, secret_id = None, namespace = None, ca_pem = None,
        client_certificate_pem = None, client_key_pem = None, verify_tls = None, timeout = None,
        renewal_threshold = None, pool_size = None, max_concurrent = None, tenant_id = None, allowed_mounts = None,
        accept_legacy = None, provider = "openbao+kv2", more = None, token_from = None
    ))]
    pub fn new(
        url: Option<String>,
        urls: Option<Vec<String>>,
        token: Option<String>,
        role_id: Option<String>,
        secret_id: Option<String>,
        namespace: Option<String>,
        ca_pem: Option<String>,
        client_certificate_pem: Option<String>,
        client_key_pem: Option<String>,
        verify_tls: Option<bool>,
        timeout: Option<f64>,
        renewal_threshold: Option<f64>,
        pool_size: Option<u32>,
        max_concurrent: Option<u32>,
        tenant_id: Option<String>,
        allowed_mounts: Option<Vec<String>>,
        accept_legacy: Option<bool>,
        provider: String,
        more: Option<HashMap<String, String>>,
        token_from: Option<Arc<dyn TokenSource>>,
    ) -> Result<Self> {
        let options = Options {
            provider: Some(provider),
            url,
            urls,
            token,
            role_id,
            secret_id,
            namespace,
            ca_pem,
            client_certificate_pem,
            client_key_pem,
            verify_tls,
            timeout,
            renewal_threshold,
            pool_size: pool_size.map(f64::from),
            max_concurrent: max_concurrent.map(f64::from),
            tenant_id,
            allowed_mounts,
            accept_legacy,
        };
        Ok(Self(baokit::Client::new(settings(options, more, token_from, |_| None)?)?))
    }

    /// Reads a secret, or one key of it if the URI has a fragment such as `#token`. Use `min_version` to read what
    /// another process just wrote: the call fails with `STALE_READ` if the latest version is older.
    #[uniffi::method(default(min_version = None, timeout = None))]
    pub async fn read(&self, uri: String, min_version: Option<u64>, timeout: Option<Seconds>) -> Result<Secret> {
        let options = ReadOptions::new().min_version(min_version.unwrap_or_default());
        Ok(Secret(self.0.with_timeout(timeout).read_with(uri, options).await?))
    }

    /// Writes a new version. If the URI has a fragment, `value` replaces that key. Otherwise `value` is the whole
    /// secret and must be an object.
    #[uniffi::method(default(timeout = None))]
    pub async fn write(&self, uri: String, value: Value, timeout: Option<Seconds>) -> Result<Change> {
        Ok(self.0.with_timeout(timeout).write(uri, value.into_secret()?).await?.into_ffi())
    }

    /// Replaces a value. Fails with `CAS_CONFLICT` if another writer changed the secret concurrently. With
    /// `must_exist`, a missing key isn't created, and the error suggests the closest existing key.
    #[uniffi::method(default(must_exist = false, timeout = None))]
    pub async fn rotate(
        &self,
        uri: String,
        value: Value,
        must_exist: bool,
        timeout: Option<Seconds>,
    ) -> Result<Change> {
        let (client, value) = (self.0.with_timeout(timeout), value.into_secret()?);
        let change =
            if must_exist { client.rotate_existing(uri, value).await? } else { client.rotate(uri, value).await? };
        Ok(change.into_ffi())
    }

    /// Merges `changes` into the latest version: null removes a key, and other keys are kept. With a fragment, only
    /// that key changes.
    #[uniffi::method(default(timeout = None))]
    pub async fn patch(&self, uri: String, changes: Value, timeout: Option<Seconds>) -> Result<Change> {
        Ok(self.0.with_timeout(timeout).patch(uri, changes.into_secret()?).await?.into_ffi())
    }

    /// Soft-deletes the latest version, or the one selected by `?version=`. `undelete` restores it.
    #[uniffi::method(default(timeout = None))]
    pub async fn delete(&self, uri: String, timeout: Option<Seconds>) -> Result<()> {
        Ok(self.0.with_timeout(timeout).delete(uri).await?)
    }

    /// Restores soft-deleted versions.
    #[uniffi::method(default(timeout = None))]
    pub async fn undelete(&self, uri: String, versions: Vec<u64>, timeout: Option<Seconds>) -> Result<()> {
        Ok(self.0.with_timeout(timeout).undelete(uri, &versions).await?)
    }

    /// Permanently destroys the data of the given versions.
    #[uniffi::method(default(timeout = None))]
    pub async fn destroy(&self, uri: String, versions: Vec<u64>, timeout: Option<Seconds>) -> Result<()> {
        Ok(self.0.with_timeout(timeout).destroy(uri, &versions).await?)
    }

    /// Lists the versions of a secret, oldest first, without their data.
    #[uniffi::method(default(timeout = None))]
    pub async fn versions(&self, uri: String, timeout: Option<Seconds>) -> Result<Versions> {
        Ok(self.0.with_timeout(timeout).versions(uri).await?.into_ffi())
    }

    /// Reads the versions and the settings of a secret.
    #[uniffi::method(default(timeout = None))]
    pub async fn metadata(&self, uri: String, timeout: Option<Seconds>) -> Result<Metadata> {
        Ok(self.0.with_timeout(timeout).metadata(uri).await?.into_ffi())
    }

    /// Sets the `owner` key of a secret's `custom_metadata`.
    #[uniffi::method(default(timeout = None))]
    pub async fn set_owner(&self, uri: String, owner: String, timeout: Option<Seconds>) -> Result<()> {
        Ok(self.0.with_timeout(timeout).set_owner(uri, &owner).await?)
    }

    /// Lists the names in a folder, such as `openbao+kv2://secret/app/`.
    #[uniffi::method(default(timeout = None))]
    pub async fn list(&self, prefix: String, timeout: Option<Seconds>) -> Result<Names> {
        let (names, is_complete) = all(self.0.with_timeout(timeout).list(prefix)?).await?;
        Ok(Names { names, is_complete })
    }

    /// Finds the secrets under `prefix` whose path or owner contains `text`. Matching is case-insensitive, and an empty
    /// string matches all secrets.
    #[uniffi::method(default(timeout = None))]
    pub async fn search(&self, prefix: String, text: String, timeout: Option<Seconds>) -> Result<Search> {
        Ok(self.0.with_timeout(timeout).search(prefix, &text).await?.into_ffi())
    }

    /// Copies the latest version to another URI, or all readable versions with `all_versions`. Without `overwrite`,
    /// fails with `CAS_CONFLICT` if the destination was ever written.
    #[uniffi::method(default(overwrite = false, all_versions = false, timeout = None))]
    pub async fn copy(
        &self,
        from_uri: String,
        to_uri: String,
        overwrite: bool,
        all_versions: bool,
        timeout: Option<Seconds>,
    ) -> Result<Copied> {
        let options = CopyOptions::new().overwrite(overwrite).all_versions(all_versions);
        Ok(self.0.with_timeout(timeout).copy_with(from_uri, to_uri, options).await?.into_ffi())
    }

    /// Copies like `copy`, then soft-deletes the copied versions at the source. The source's metadata is kept.
    #[uniffi::method(name = "move", default(overwrite = false, all_versions = false, timeout = None))]
    pub async fn move_to(
        &self,
        from_uri: String,
        to_uri: String,
        overwrite: bool,
        all_versions: bool,
        timeout: Option<Seconds>,
    ) -> Result<Copied> {
        let options = CopyOptions::new().overwrite(overwrite).all_versions(all_versions);
        Ok(self.0.with_timeout(timeout).move_with(from_uri, to_uri, options).await?.into_ffi())
    }

    /// Returns the KVv2 engine at a mount. It takes paths instead of URIs, and isn't restricted to the tenant's allowed
    /// mounts.
    pub fn kv2(&self, mount: String) -> Kv2 {
        Kv2 { client: self.0.clone(), mount }
    }

    /// Parses a prefix and checks that the tenant may use its mount. Sends no request.
    pub fn admit_prefix(&self, uri: &str) -> Result<SecretPrefix> {
        Ok(SecretPrefix(self.0.settings().admit_prefix(uri)?.prefix().clone()))
    }

    /// Sends a request to any endpoint and returns the JSON response.
    #[uniffi::method(default(body = None, timeout = None))]
    pub async fn request(
        &self,
        method: String,
        path: String,
        body: Option<Value>,
        timeout: Option<Seconds>,
    ) -> Result<SecretValue> {
        let body = body.map(Value::into_secret).transpose()?;
        Ok(SecretValue(self.0.with_timeout(timeout).request(&method, &path, body).await?.into_document()))
    }

    /// Sends any request, with the failover, retries, deadline and redaction of the other calls. Pass an empty `token`
    /// to send no token, as for a login. If `checked` is false, error responses are returned instead of thrown.
    #[allow(clippy::too_many_arguments, reason = "they are named arguments with defaults in both languages")]
    #[uniffi::method(default(
        query = None, headers = None, json = None, bytes = None, token = None, namespace = None, checked = true,
        timeout = None
    ))]
    pub async fn send(
        &self,
        method: String,
        path: String,
        query: Option<HashMap<String, String>>,
        headers: Option<HashMap<String, String>>,
        json: Option<Value>,
        bytes: Option<Vec<u8>>,
        token: Option<String>,
        namespace: Option<String>,
        checked: bool,
        timeout: Option<Seconds>,
    ) -> Result<ApiResponse> {
        let mut request = self.0.with_timeout(timeout).send(method, path);
        // Sort the parameters, so that the same call always produces the same URL.
        for (name, value) in query.into_iter().flatten().collect::<BTreeMap<_, _>>() {
            request = request.query(&name, &value);
        }
        for (name, value) in headers.into_iter().flatten() {
            request = request.header(name, value);
        }
        if json.is_some() && bytes.is_some() {
            log::warn!("send: json and bytes are both set, and only bytes is sent; pass one of them");
        }
        if let Some(json) = json {
            request = request.json(json.into_secret()?);
        }
        if let Some(bytes) = bytes {
            request = request.body(bytes);
        }
        request = match token {
            Some(token) if token.is_empty() => request.without_token(),
            Some(token) => request.token(token),
            None => request,
        };
        if let Some(namespace) = namespace {
            request = request.namespace(namespace);
        }
        Ok(ApiResponse(if checked { request.await? } else { request.as_received().await? }))
    }

    /// Looks up the client's own token. This consumes one use of a limited-use token.
    #[uniffi::method(default(timeout = None))]
    pub async fn lookup_self(&self, timeout: Option<Seconds>) -> Result<TokenInfo> {
        Ok(self.0.with_timeout(timeout).lookup_self().await?.into_ffi())
    }

    /// Renews the client's own token. `increment` is the requested TTL in seconds; by default, OpenBao chooses it.
    #[uniffi::method(default(increment = None, timeout = None))]
    pub async fn renew_self(&self, increment: Option<u64>, timeout: Option<Seconds>) -> Result<Renewal> {
        Ok(self.0.with_timeout(timeout).renew_self(increment).await?.into_ffi())
    }

    /// Revokes the client's own token, and closes the client.
    #[uniffi::method(default(timeout = None))]
    pub async fn revoke_self(&self, timeout: Option<Seconds>) -> Result<()> {
        Ok(self.0.with_timeout(timeout).revoke_self().await?)
    }

    /// Revokes the token if the client obtained it by logging in, and closes the client. A supplied token stays valid.
    pub async fn log_out(&self) -> Result<()> {
        Ok(self.0.log_out().await?)
    }

    /// Wipes the token and credential. Calls in flight send no further requests, and later calls fail with
    /// `CLIENT_CLOSED`.
    pub fn close(&self) {
        self.0.close();
    }

    /// The client's settings, without the credential.
    pub fn settings(&self) -> Value {
        (&self.0.settings().describe()).into()
    }
}
