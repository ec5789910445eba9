//! The exported client. Each method forwards to core's client.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use baokit_core::http::ApiRequest;
use baokit_core::{CopyOptions, Settings, WriteOptions};
use futures_util::FutureExt;

use crate::background::AbortOnDrop;
use crate::cancellation::{Cancellation, until_cancelled};
use crate::error::Result;
use crate::host::FfiHost;
use crate::item::{SecretItem, items};
use crate::kv2::{Kv2, read_options};
use crate::pages::{Pages, all};
use crate::results::{Change, Copied, IntoFfi, Metadata, Names, Renewal, Search, TokenInfo, Versions};
use crate::secret::{ApiResponse, Secret, SecretValue};
use crate::timeout::Seconds;
use crate::transport::Transport;
use crate::uri::SecretPrefix;
use crate::value::Value;

pub(crate) type Core = baokit_core::Client<FfiHost>;

/// A client for one OpenBao cluster. It can be shared between threads and coroutines.
#[derive(Clone, uniffi::Object)]
pub struct Client {
    pub(crate) core: Arc<Core>,
    cancellation: Option<Arc<Cancellation>>,
    /// The task of `keep_token_alive`, which ends with the last clone.
    _token_upkeep: Option<Arc<AbortOnDrop>>,
}

impl Client {
    pub(crate) fn from_settings(settings: Settings, transport: Option<Arc<dyn Transport>>) -> Result<Self> {
        for warning in settings.warnings() {
            log::warn!("{}: {}", warning.code().as_str(), warning.text());
        }
        let host = FfiHost::new(&settings, transport)?;
        let core = Arc::new(Core::new(host, settings));
        let token_upkeep = core.settings().keeps_token_alive().then(|| {
            let core = core.clone();
            AbortOnDrop::spawn(async move { core.keep_token_alive().await }).map(Arc::new)
        });
        Ok(Self { core, cancellation: None, _token_upkeep: token_upkeep.transpose()? })
    }

    /// Returns core's client, with `timeout`, if given, as the deadline of each whole call.
    pub(crate) fn core(&self, timeout: Option<Seconds>) -> Arc<Core> {
        timeout.map_or_else(|| self.core.clone(), |timeout| Arc::new(self.core.timeout(timeout.0)))
    }

    /// Runs one of core's operations until it finishes or is cancelled.
    pub(crate) fn run<'a, T>(
        &'a self,
        operation: impl Future<Output = baokit_core::Result<T>> + Send + 'a,
    ) -> impl Future<Output = Result<T>> {
        // Boxing compiles `until_cancelled` once per result type instead of once per operation, for a smaller library.
        until_cancelled(self.cancellation.as_deref(), operation.boxed())
    }

    /// Awaits a call that closes core's client, and then releases the transport.
    async fn disconnect_after<T>(&self, closing: impl Future<Output = T>) -> T {
        let result = closing.await;
        self.core.host().disconnect();
        result
    }
}

#[uniffi::export]
impl Client {
    /// Returns a client that shares everything with this one, but whose calls end when `cancellation` is cancelled.
    pub fn cancellable(&self, cancellation: Arc<Cancellation>) -> Self {
        Self { cancellation: Some(cancellation), ..self.clone() }
    }

    /// Reads a secret, or one key of it if the URI names one, such as `#token`. Use `min_version` to read what
    /// another process just wrote: the call fails with `STALE_READ` if the latest version is older. With `strong`, the
    /// leader proves that the result is current.
    #[uniffi::method(default(min_version = None, timeout = None, strong = false))]
    pub async fn read(
        &self,
        uri: String,
        min_version: Option<u64>,
        timeout: Option<Seconds>,
        strong: bool,
    ) -> Result<Secret> {
        let options = read_options(min_version, strong);
        Ok(Secret(self.run(self.core(timeout).read_with(uri, options)).await?))
    }

    /// Reads several secrets or keys concurrently, with one request per secret. Returns one result per URI, in order.
    #[uniffi::method(default(timeout = None))]
    pub async fn read_many(&self, uris: Vec<String>, timeout: Option<Seconds>) -> Result<Vec<SecretItem>> {
        self.run(self.core(timeout).read_many(&uris)).await.map(items)
    }

    /// Writes a new version. If the URI names a key, `value` replaces that key. Otherwise `value` is the whole
    /// secret and must be an object. If `cas` is given, it must be the secret's latest version (0 for a new secret).
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn write(&self, uri: String, value: Value, cas: Option<u64>, timeout: Option<Seconds>) -> Result<Change> {
        let options = WriteOptions::new().cas(cas);
        Ok(self.run(self.core(timeout).write_with(uri, value.into_secret()?, options)).await?.into_ffi())
    }

    /// Replaces a value. Fails with `CAS_CONFLICT` if another writer changed the secret concurrently.
    ///
    /// The value must exist and keep its shape, unless `must_exist` is `false`.
    #[uniffi::method(default(must_exist = None, timeout = None))]
    pub async fn rotate(
        &self,
        uri: String,
        value: Value,
        must_exist: Option<bool>,
        timeout: Option<Seconds>,
    ) -> Result<Change> {
        let (core, value) = (self.core(timeout), value.into_secret()?);
        let change = match must_exist {
            None | Some(true) => self.run(core.rotate(uri, value)).await?,
            Some(false) => self.run(core.rotate_or_create(uri, value)).await?,
        };
        Ok(change.into_ffi())
    }

    /// Merges `changes` into the latest version: null removes a key, and other keys are kept. With a #key, only
    /// that key changes. If `cas` is given, it must be the secret's latest version.
    #[uniffi::method(default(cas = None, timeout = None))]
    pub async fn patch(
        &self,
        uri: String,
        changes: Value,
        cas: Option<u64>,
        timeout: Option<Seconds>,
    ) -> Result<Change> {
        let options = WriteOptions::new().cas(cas);
        Ok(self.run(self.core(timeout).patch_with(uri, changes.into_secret()?, options)).await?.into_ffi())
    }

    /// Soft-deletes the latest version, or the one selected by `?version=`. `undelete` restores it.
    #[uniffi::method(default(timeout = None))]
    pub async fn delete(&self, uri: String, timeout: Option<Seconds>) -> Result<()> {
        self.run(self.core(timeout).delete(uri)).await
    }

    /// Restores soft-deleted versions.
    #[uniffi::method(default(timeout = None))]
    pub async fn undelete(&self, uri: String, versions: Vec<u64>, timeout: Option<Seconds>) -> Result<()> {
        self.run(self.core(timeout).undelete(uri, &versions)).await
    }

    /// Permanently destroys the data of the given versions.
    #[uniffi::method(default(timeout = None))]
    pub async fn destroy(&self, uri: String, versions: Vec<u64>, timeout: Option<Seconds>) -> Result<()> {
        self.run(self.core(timeout).destroy(uri, &versions)).await
    }

    /// Lists the versions of a secret, oldest first, without their data.
    #[uniffi::method(default(timeout = None))]
    pub async fn versions(&self, uri: String, timeout: Option<Seconds>) -> Result<Versions> {
        Ok(self.run(self.core(timeout).versions(uri)).await?.into_ffi())
    }

    /// Reads the versions and the settings of a secret.
    #[uniffi::method(default(timeout = None))]
    pub async fn metadata(&self, uri: String, timeout: Option<Seconds>) -> Result<Metadata> {
        Ok(self.run(self.core(timeout).metadata(uri)).await?.into_ffi())
    }

    /// Sets the `owner` key of a secret's `custom_metadata`.
    #[uniffi::method(default(timeout = None))]
    pub async fn set_owner(&self, uri: String, owner: String, timeout: Option<Seconds>) -> Result<()> {
        self.run(self.core(timeout).set_owner(uri, &owner)).await
    }

    /// Lists the names in a folder, such as `openbao+kv2://secret/app/`.
    #[uniffi::method(default(timeout = None))]
    pub async fn list(&self, prefix: String, timeout: Option<Seconds>) -> Result<Names> {
        let (names, is_complete) = self.run(all(&self.core(timeout), self.core.list(prefix)?)).await?;
        Ok(Names { names, is_complete })
    }

    /// Lists like `list`, but fetches each page on demand.
    #[uniffi::method(default(timeout = None))]
    pub fn pages(&self, prefix: String, timeout: Option<Seconds>) -> Result<Pages> {
        Ok(Pages::new(self.core(timeout), self.core.list(prefix)?))
    }

    /// Finds the secrets under `prefix` whose path or owner contains `text`. Matching is case-insensitive, and an empty
    /// string matches all secrets.
    #[uniffi::method(default(timeout = None))]
    pub async fn search(&self, prefix: String, text: String, timeout: Option<Seconds>) -> Result<Search> {
        Ok(self.run(self.core(timeout).search(prefix, &text)).await?.into_ffi())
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
        Ok(self.run(self.core(timeout).copy_with(from_uri, to_uri, options)).await?.into_ffi())
    }

    /// Copies like `copy`, then soft-deletes the copied versions at the source. A new destination also gets the metadata.
    /// With `all_versions`, it fails after the copy and keeps the source if the destination has dropped a version.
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
        Ok(self.run(self.core(timeout).move_with(from_uri, to_uri, options)).await?.into_ffi())
    }

    /// Returns the KVv2 engine at a mount. It takes paths instead of URIs, and isn't restricted to the tenant's allowed
    /// mounts.
    pub fn kv2(&self, mount: String) -> Kv2 {
        Kv2 { client: self.clone(), mount }
    }

    /// Parses a prefix and checks that the tenant may use its mount. Sends no request.
    pub fn admit_prefix(&self, uri: &str) -> Result<SecretPrefix> {
        Ok(SecretPrefix(self.core.settings().admit_prefix(uri)?.prefix().clone()))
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
        Ok(SecretValue::from(self.run(self.core(timeout).request(&method, &path, body.as_ref())).await?))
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
        let mut request = ApiRequest::new(method, path);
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
            request = request.json(&json.into_secret()?);
        }
        if let Some(bytes) = bytes {
            request = request.body(bytes.into());
        }
        request = match token {
            Some(token) if token.is_empty() => request.without_token(),
            Some(token) => request.token(token),
            None => request,
        };
        if let Some(namespace) = namespace {
            request = request.namespace(namespace);
        }
        if !checked {
            request = request.as_received();
        }
        Ok(ApiResponse(self.run(self.core(timeout).send(&request)).await?))
    }

    /// Looks up the client's own token. This consumes one use of a limited-use token.
    #[uniffi::method(default(timeout = None))]
    pub async fn lookup_self(&self, timeout: Option<Seconds>) -> Result<TokenInfo> {
        Ok(self.run(self.core(timeout).lookup_self()).await?.into_ffi())
    }

    /// Renews the client's own token. `increment` is the requested TTL in seconds; by default, OpenBao chooses it.
    #[uniffi::method(default(increment = None, timeout = None))]
    pub async fn renew_self(&self, increment: Option<u64>, timeout: Option<Seconds>) -> Result<Renewal> {
        Ok(self.run(self.core(timeout).renew_self(increment)).await?.into_ffi())
    }

    /// Revokes the client's own token, and closes the client.
    #[uniffi::method(default(timeout = None))]
    pub async fn revoke_self(&self, timeout: Option<Seconds>) -> Result<()> {
        self.run(self.disconnect_after(self.core(timeout).revoke_self())).await
    }

    /// Revokes the token if the client obtained it by logging in, and closes the client. A supplied token stays valid.
    pub async fn log_out(&self) -> Result<()> {
        self.run(self.disconnect_after(self.core.log_out())).await
    }

    /// Wipes the token and credential. Calls in flight send no further requests, and later calls fail with
    /// `CLIENT_CLOSED`.
    pub fn close(&self) {
        self.core.close();
        self.core.host().disconnect();
    }

    /// The client's settings, without the credential.
    pub fn settings(&self) -> Value {
        (&self.core.settings().describe()).into()
    }
}
