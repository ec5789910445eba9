//! `Client` and `AsyncClient`. They have the same methods, which block or return coroutines respectively.

use std::future::ready;
use std::sync::Arc;

use baokit::http::Response;
use baokit::sys::Lease;
use baokit::{
    Certificate, Change, Copied, CopyOptions, Leased, Metadata, ReadOptions, Renewal, Rotated, Secret, SecretValue,
    Stats, TokenInfo, WriteOptions,
};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyTuple};

use crate::arguments::{
    AllVersions, Alphabet, AltNames, AssociatedData, Body, Cas, Changes, Checked, CommonName, Context, Data, Every,
    Extension, FromUri, HashAlgorithm, Headers, IfOlderThan, Increment, IpSans, LeaseId, Length, Method, MinVersion,
    Mount, MustExist, Namespace, OperationId, Overwrite, Owner, Path, Query, Recorded, ServiceUrl, SignatureAlgorithm,
    Steps, Strong, Text, Timeout, ToUri, Token, Ttl, Uri, UriSans, Uris, Versions,
};
use crate::certificate::CertificateOptions;
use crate::checks::Checks;
use crate::closing;
use crate::errors::{Causes, raise};
use crate::keep::{AsyncKept, Kept, ProcessKept};
use crate::kv2::{AsyncKv2, Kv2};
use crate::observe::{PythonObserver, WithClient};
use crate::process::{ProcessClient, revoke};
use crate::results::{Blocking, Coroutine, IntoPython, JsonObject, Names, names};
use crate::rotation::{Rotation, rotation};
use crate::run::{Held, runtime};
use crate::send::with_options;
use crate::settings;
use crate::steps::RunningRotation;
use crate::sys::{AsyncSys, Sys};
use crate::transit::{AsyncTransit, Key, Transit};
use crate::values::unpicklable;
use crate::watch::{AsyncWatch, Watch};

/// A mapping of environment variables.
type Mapping<'py> = Bound<'py, PyAny>;
type Keywords<'py> = Bound<'py, PyDict>;

fn copy_options(overwrite: Option<Overwrite>, all_versions: Option<AllVersions>) -> CopyOptions {
    let (overwrite, all_versions) = (overwrite.is_some_and(|it| it.0), all_versions.is_some_and(|it| it.0));
    CopyOptions::new().overwrite(overwrite).all_versions(all_versions)
}

/// Defines a client class. `$of` wraps the return types of its methods.
macro_rules! client {
    ($(#[$about:meta])* $client:ident, $kv2:ident, $sys:ident, $watch:ident, $kept:ident, $transit:ident,
        $of:ident; $($methods:tt)*) => {
        $(#[$about])*
        #[pyclass(module = "baokit", frozen, dict, weakref)]
        pub struct $client(pub ProcessClient);

        impl $client {
            /// Runs a call with its own timeout, if it has one.
            pub fn run<T: IntoPython, F: Future<Output = baokit::Result<T>> + Send + 'static>(
                &self,
                py: Python<'_>,
                timeout: Option<Timeout>,
                call: impl FnOnce(baokit::Client) -> F,
            ) -> PyResult<$of<T>> {
                $of::run_with(py, self.0.with_timeout(py, timeout)?, self.0.causes.clone(), call)
            }

            /// Returns the reference for a [`WithClient`].
            fn if_observed(this: &Bound<'_, Self>) -> Option<Held> {
                this.get().0.observer().map(|_| this.clone().into_any().into())
            }
        }

        #[pymethods]
        impl $client {
            /// Creates a client from keyword settings, such as url="https://openbao.internal:8200" and token="…".
            #[new]
            #[pyo3(signature = (*positional, **settings: "Unpack[Settings]"), text_signature = "(**settings)")]
            fn new(py: Python<'_>, positional: &Bound<'_, PyTuple>, settings: Option<Keywords<'_>>) -> PyResult<Self> {
                settings::reject_positional(stringify!($client), positional)?;
                ProcessClient::new(py, settings::from_keywords(py, None, settings)?).map(Self)
            }

            /// Creates a client from the variables in env (default: os.environ): OPENBAO_URL, OPENBAO_TOKEN or
            /// OPENBAO_ROLE_ID and OPENBAO_SECRET_ID, TENANT_ALLOWED_MOUNTS and others. Keyword arguments take
            /// precedence. Sends no request: the client logs in on its first call.
            #[staticmethod]
            #[pyo3(signature = (env: "Mapping[str, str] | None" = None, **settings: "Unpack[Settings]"))]
            fn from_env(py: Python<'_>, env: Option<Mapping<'_>>, settings: Option<Keywords<'_>>) -> PyResult<Self> {
                let env = settings::environment(py, env)?;
                let client = ProcessClient::new(py, settings::from_keywords(py, Some(&env), settings)?)?;
                Ok(Self(client.with_checks(Checks::new(&env)?)))
            }

            /// Creates a client that calls a Secrets API instead of OpenBao, for applications without an OpenBao token.
            /// token is a plain or async function that returns an access token. It is called on first use, and again
            /// when the service rejects the token. dpop_signer holds the key that the tokens are bound to, if any.
            /// An exception from either becomes the __cause__ of a LOCAL_IO error. Operations that the API doesn't
            /// offer fail with NOT_SUPPORTED.
            #[staticmethod]
            #[pyo3(signature = (url, token: "TokenFunction", *, dpop_signer: "DpopSigner | None" = None,
                **settings: "Unpack[SecretsApiSettings]"))]
            fn via_secrets_api(
                py: Python<'_>,
                url: ServiceUrl,
                token: Bound<'_, PyAny>,
                dpop_signer: Option<Bound<'_, PyAny>>,
                settings: Option<Keywords<'_>>,
            ) -> PyResult<Self> {
                let causes = Causes::new(py)?;
                let settings = settings::for_secrets_api(&url.0, token, dpop_signer, settings, &causes)?;
                Ok(Self(ProcessClient::new(py, settings)?.with_causes(causes)))
            }

            /// Returns the settings that from_env would use, without the credential.
            #[staticmethod]
            #[pyo3(signature = (env: "Mapping[str, str] | None" = None, **settings: "Unpack[Settings]"))]
            fn describe_settings(
                py: Python<'_>,
                env: Option<Mapping<'_>>,
                settings: Option<Keywords<'_>>,
            ) -> PyResult<Blocking<JsonObject>> {
                let env = settings::environment(py, env)?;
                Blocking::of(py, JsonObject(settings::from_keywords(py, Some(&env), settings)?.core.describe()))
            }

            /// The client's settings, without the credential.
            #[getter]
            fn settings(&self, py: Python<'_>) -> PyResult<Blocking<JsonObject>> {
                Blocking::of(py, JsonObject(self.0.any().settings().describe()))
            }

            /// Reports operations and their HTTP requests to observer.on_start(span) and observer.on_end(span, outcome),
            /// also after a fork. They run synchronously in the caller's contextvars context, possibly on another
            /// thread, and must not block. Their exceptions fail no call. A client can have only one observer.
            #[pyo3(signature = (observer: "Observer"))]
            fn observe(&self, py: Python<'_>, observer: &Bound<'_, PyAny>) -> PyResult<()> {
                self.0.observe(py, PythonObserver::new(observer)?)
            }

            /// Returns the client's counters in this process, and how long its token and kept credentials remain valid.
            /// Sends no request.
            fn stats(&self, py: Python<'_>) -> PyResult<Blocking<Stats>> {
                Blocking::of(py, self.0.stats())
            }

            /// Reads a secret, or one key of it if the URI names one, such as #token. With min_version, the result
            /// is at least that version. Use it to read what another process just wrote. With strong, the leader
            /// proves that the result is current, which takes a second request and a Raft write.
            #[pyo3(signature = (uri, *, min_version = None, strong = None, timeout = None))]
            fn read(
                &self,
                py: Python<'_>,
                uri: Uri,
                min_version: Option<MinVersion>,
                strong: Option<Strong>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Secret>> {
                let mut options = ReadOptions::new().min_version(min_version.map_or(0, |it| it.0));
                if strong.is_some_and(|it| it.0) {
                    options = options.strong();
                }
                self.run(py, timeout, |client| async move { client.read_with(uri.0, options).await })
            }

            /// Reads several secrets or keys concurrently, with one request per secret. Returns one item per URI, in
            /// order: its Secret or its BaokitError.
            #[pyo3(signature = (uris, *, timeout = None))]
            fn read_many(
                &self,
                py: Python<'_>,
                uris: Uris,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Vec<baokit::Result<Secret>>>> {
                self.run(py, timeout, |client| async move { client.read_many(&uris.0).await })
            }

            /// Writes a new version. With a #key, value replaces that key; without one, it is the whole secret, a
            /// dict. With cas, fails with CAS_CONFLICT unless that is the newest version (0: never written).
            #[pyo3(signature = (uri, value, *, cas = None, timeout = None))]
            fn write(
                &self,
                py: Python<'_>,
                uri: Uri,
                value: Data,
                cas: Option<Cas>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Change>> {
                let options = WriteOptions::new().cas(cas.map(|it| it.0));
                self.run(py, timeout, |client| async move { client.write_with(uri.0, value.0, options).await })
            }

            /// Replaces a value. Fails with CAS_CONFLICT if another writer changed the secret concurrently.
            ///
            /// The key or secret must exist, and keep its shape: INVALID_VALUE refuses None, a string that would become
            /// empty or another type, and a secret that lacks one of its keys. must_exist=False checks neither.
            #[pyo3(signature = (uri, value, *, must_exist = None, timeout = None))]
            fn rotate(
                &self,
                py: Python<'_>,
                uri: Uri,
                value: Data,
                must_exist: Option<MustExist>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Change>> {
                self.run(py, timeout, |client| async move {
                    match must_exist {
                        Some(MustExist(false)) => client.rotate_or_create(uri.0, value.0).await,
                        None | Some(MustExist(true)) => client.rotate(uri.0, value.0).await,
                    }
                })
            }

            /// Prepares a rotation for rotate_with. Any process can resume it by passing its operation_id and the same
            /// arguments as before. If value is omitted, the new value has length random characters (default: 32) from
            /// alphabet (default: letters and digits). With if_older_than, a timedelta, it runs only if the last rotation
            /// is at least that old; otherwise the result has old_version == new_version.
            ///
            /// As for rotate, the key or secret must exist and keep its shape, unless must_exist is False.
            #[allow(clippy::too_many_arguments, reason = "they are keyword arguments in Python")]
            #[pyo3(signature = (
                value = None, *, length = None, alphabet = None, must_exist = None, operation_id = None, if_older_than = None
            ))]
            fn rotation(
                &self,
                py: Python<'_>,
                value: Option<Data>,
                length: Option<Length>,
                alphabet: Option<Alphabet>,
                must_exist: Option<MustExist>,
                operation_id: Option<OperationId>,
                if_older_than: Option<IfOlderThan>,
            ) -> PyResult<Rotation> {
                let rotation = rotation(py, &self.0.get(py)?, value, length, alphabet, must_exist, operation_id)?;
                Ok(match if_older_than {
                    Some(IfOlderThan(period)) => Rotation(rotation.0.if_older_than(period)),
                    None => rotation,
                })
            }

            /// Runs a rotation, by default generating 32 random letters and digits. Progress is recorded in the
            /// secret's custom_metadata, so an interrupted and resumed rotation still creates only one version.
            /// It refuses to generate a value that was last rotated with steps: use rotate_applied for that.
            #[pyo3(signature = (uri, rotation = None, *, timeout = None))]
            fn rotate_with(
                &self,
                py: Python<'_>,
                uri: Uri,
                rotation: Option<Recorded>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Rotated>> {
                let client = self.0.with_timeout(py, timeout)?;
                let rotation = rotation.map_or_else(|| client.rotation(), |it| it.0);
                $of::run(py, client, |client| async move { client.rotate_with(uri.0, &rotation).await })
            }

            /// Like rotate_with, but also changes an external system, such as a database, through steps: see
            /// RotationSteps. If a step raises an exception, it becomes the __cause__ of the error, usually
            /// ROTATION_FAILED.
            #[pyo3(signature = (uri, rotation, steps, *, timeout = None))]
            fn rotate_applied(
                &self,
                py: Python<'_>,
                uri: Uri,
                rotation: Recorded,
                steps: Steps,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Rotated>> {
                let client = self.0.with_timeout(py, timeout)?;
                let can_create = steps.0.bind(py).getattr("create").is_ok_and(|step| step.is_callable());
                $of::run_steps(py, RunningRotation::new(client, uri.0, rotation.0, can_create), steps.0)
            }

            /// Lists the rotated secrets and keys under prefix, with their age and state. It reads no value.
            #[pyo3(signature = (prefix, *, timeout = None))]
            fn rotation_status(
                &self,
                py: Python<'_>,
                prefix: Uri,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Vec<baokit::RotationStatus>>> {
                self.run(py, timeout, |client| async move { client.rotation_status(prefix.0).await })
            }

            /// Merges changes into the latest version (RFC 7396): None removes a key, and nested dicts are merged. With
            /// a #key, only that key changes. With cas, fails with CAS_CONFLICT unless that is the newest version.
            #[pyo3(signature = (uri, changes, *, cas = None, timeout = None))]
            fn patch(
                &self,
                py: Python<'_>,
                uri: Uri,
                changes: Changes,
                cas: Option<Cas>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Change>> {
                let options = WriteOptions::new().cas(cas.map(|it| it.0));
                self.run(py, timeout, |client| async move { client.patch_with(uri.0, changes.0, options).await })
            }

            /// Soft-deletes the latest version, or the one selected by ?version=. undelete restores it.
            #[pyo3(signature = (uri, *, timeout = None))]
            fn delete(&self, py: Python<'_>, uri: Uri, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                self.run(py, timeout, |client| async move { client.delete(uri.0).await })
            }

            /// Restores soft-deleted versions.
            #[pyo3(signature = (uri, versions, *, timeout = None))]
            fn undelete(&self, py: Python<'_>, uri: Uri, versions: Versions, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                self.run(py, timeout, |client| async move { client.undelete(uri.0, &versions.0).await })
            }

            /// Permanently destroys the data of the given versions.
            #[pyo3(signature = (uri, versions, *, timeout = None))]
            fn destroy(&self, py: Python<'_>, uri: Uri, versions: Versions, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                self.run(py, timeout, |client| async move { client.destroy(uri.0, &versions.0).await })
            }

            /// Lists the versions of a secret, oldest first, without their data.
            #[pyo3(signature = (uri, *, timeout = None))]
            fn versions(&self, py: Python<'_>, uri: Uri, timeout: Option<Timeout>) -> PyResult<$of<baokit::Versions>> {
                self.run(py, timeout, |client| async move { client.versions(uri.0).await })
            }

            /// Returns the versions, settings and custom_metadata of a secret, without its data.
            #[pyo3(signature = (uri, *, timeout = None))]
            fn metadata(&self, py: Python<'_>, uri: Uri, timeout: Option<Timeout>) -> PyResult<$of<Metadata>> {
                self.run(py, timeout, |client| async move { client.metadata(uri.0).await })
            }

            /// Sets the "owner" key of a secret's custom_metadata. Other keys are unchanged.
            #[pyo3(signature = (uri, owner, *, timeout = None))]
            fn set_owner(&self, py: Python<'_>, uri: Uri, owner: Owner, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                self.run(py, timeout, |client| async move { client.set_owner(uri.0, &owner.0).await })
            }

            /// Lists the names in a folder, such as openbao+kv2://secret/app/.
            #[pyo3(signature = (prefix, *, timeout = None))]
            fn list(&self, py: Python<'_>, prefix: Uri, timeout: Option<Timeout>) -> PyResult<$of<Names>> {
                self.run(py, timeout, |client| async move { names(client.list(prefix.0)?).await })
            }

            /// Finds the secrets under prefix whose path or owner (in custom_metadata) contains text. Matching is
            /// case-insensitive, and an empty string matches all secrets.
            #[pyo3(signature = (prefix, text, *, timeout = None))]
            fn search(&self, py: Python<'_>, prefix: Uri, text: Text, timeout: Option<Timeout>) -> PyResult<$of<baokit::Search>> {
                self.run(py, timeout, |client| async move { client.search(prefix.0, &text.0).await })
            }

            /// Copies a secret's data to another path as a new version. Without overwrite, fails with CAS_CONFLICT if
            /// the destination was ever written. With all_versions, also copies the older versions that are readable.
            /// Metadata isn't copied.
            #[pyo3(signature = (from_uri, to_uri, *, overwrite = None, all_versions = None, timeout = None))]
            fn copy(
                &self,
                py: Python<'_>,
                from_uri: FromUri,
                to_uri: ToUri,
                overwrite: Option<Overwrite>,
                all_versions: Option<AllVersions>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Copied>> {
                let options = copy_options(overwrite, all_versions);
                self.run(py, timeout, |client| async move { client.copy_with(from_uri.0, to_uri.0, options).await })
            }

            /// Copies a secret like copy, then soft-deletes the copied versions at the source. A new destination also
            /// gets the metadata.
            #[pyo3(signature = (from_uri, to_uri, *, overwrite = None, all_versions = None, timeout = None))]
            fn r#move(
                &self,
                py: Python<'_>,
                from_uri: FromUri,
                to_uri: ToUri,
                overwrite: Option<Overwrite>,
                all_versions: Option<AllVersions>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Copied>> {
                let options = copy_options(overwrite, all_versions);
                self.run(py, timeout, |client| async move { client.move_with(from_uri.0, to_uri.0, options).await })
            }

            /// Returns an endless iterator of a secret's changes: its latest version, then each new version and
            /// deletion. every is the polling interval (default: 30 seconds). Watches of the same secret share their
            /// requests.
            #[pyo3(signature = (uri, *, every = None))]
            fn watch(&self, py: Python<'_>, uri: Uri, every: Option<Every>) -> PyResult<$watch> {
                let watch = self.0.get(py)?.watch(uri.0).map_err(|error| raise(py, error))?;
                let watch = match every {
                    Some(every) => watch.every(every.0),
                    None => watch,
                };
                Ok($watch::new(watch))
            }

            /// Obtains a database credential, a KVv2 secret or, with the arguments of issue, a certificate, and keeps
            /// it valid in the background. All handles for one URI share one credential. timeout also applies to the
            /// handle's refresh.
            #[allow(clippy::too_many_arguments, reason = "they are keyword arguments in Python")]
            #[pyo3(signature = (uri, common_name = None, *, alt_names = None, ip_sans = None, uri_sans = None, ttl = None,
                timeout = None))]
            fn keep(
                this: &Bound<'_, Self>,
                py: Python<'_>,
                uri: Uri,
                common_name: Option<CommonName>,
                alt_names: Option<AltNames>,
                ip_sans: Option<IpSans>,
                uri_sans: Option<UriSans>,
                ttl: Option<Ttl>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<WithClient<$kept>>> {
                let request = CertificateOptions { alt_names, ip_sans, uri_sans, ttl }.optional_request(py, common_name)?;
                let (runtime, causes, owner) = (runtime(py)?, this.get().0.causes.clone(), Self::if_observed(this));
                this.get().run(py, timeout, |client| async move {
                    let kept = ProcessKept::open(client, uri.0, request, runtime, causes).await?;
                    Ok(WithClient($kept(kept), owner))
                })
            }

            /// Creates a database user (openbao+database://database/app), or reads a static role
            /// (openbao+database://database/static-creds/app). keep also renews and replaces it.
            #[pyo3(signature = (uri, *, timeout = None))]
            fn lease(&self, py: Python<'_>, uri: Uri, timeout: Option<Timeout>) -> PyResult<$of<Leased>> {
                self.run(py, timeout, |client| async move { client.lease(uri.0).await })
            }

            /// Renews a lease of the role uri for increment seconds from now, by default the role's TTL.
            #[pyo3(signature = (uri, lease_id, increment = None, *, timeout = None))]
            fn renew_lease(
                &self,
                py: Python<'_>,
                uri: Uri,
                lease_id: LeaseId,
                increment: Option<Extension>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Lease>> {
                let increment = increment.map(|it| it.0);
                self.run(py, timeout, |client| async move { client.renew_lease(uri.0, &lease_id.0, increment).await })
            }

            /// Revokes a lease of the role uri, which drops its database user.
            #[pyo3(signature = (uri, lease_id, *, timeout = None))]
            fn revoke_lease(&self, py: Python<'_>, uri: Uri, lease_id: LeaseId, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                self.run(py, timeout, |client| async move { client.revoke_lease(uri.0, &lease_id.0).await })
            }

            /// Issues a certificate with a new private key from a PKI role, such as openbao+pki://pki/web. keep also
            /// replaces it before it expires.
            #[allow(clippy::too_many_arguments, reason = "they are keyword arguments in Python")]
            #[pyo3(signature = (uri, common_name, *, alt_names = None, ip_sans = None, uri_sans = None, ttl = None,
                timeout = None))]
            fn issue(
                &self,
                py: Python<'_>,
                uri: Uri,
                common_name: CommonName,
                alt_names: Option<AltNames>,
                ip_sans: Option<IpSans>,
                uri_sans: Option<UriSans>,
                ttl: Option<Ttl>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Certificate>> {
                let request = CertificateOptions { alt_names, ip_sans, uri_sans, ttl }.request(common_name);
                self.run(py, timeout, |client| async move { client.issue(uri.0, &request).await })
            }

            /// Returns the transit key at uri, such as openbao+transit://transit/orders. Sends no request. context
            /// selects a derived key, and OpenBao ignores it for other keys. associated_data binds a ciphertext or data
            /// key to its owner. The algorithms apply to signatures, and hash_algorithm also to HMACs. An operation
            /// fails with INVALID_VALUE if an option doesn't apply to it.
            #[pyo3(signature = (uri, *, context = None, associated_data = None, hash_algorithm = None,
                signature_algorithm = None))]
            fn transit(
                this: &Bound<'_, Self>,
                py: Python<'_>,
                uri: Uri,
                context: Option<Context>,
                associated_data: Option<AssociatedData>,
                hash_algorithm: Option<HashAlgorithm>,
                signature_algorithm: Option<SignatureAlgorithm>,
            ) -> PyResult<Blocking<WithClient<Py<$transit>>>> {
                let key = Key { uri, context, associated_data, hash_algorithm, signature_algorithm };
                key.on(&this.get().0.get(py)?).map(drop).map_err(|error| raise(py, error))?;
                let transit = Py::new(py, $transit(this.get().0.clone(), Arc::new(key)))?;
                Blocking::of(py, WithClient(transit, Self::if_observed(this)))
            }

            /// Returns the KVv2 engine at a mount. It takes paths instead of URIs, and isn't restricted to the tenant's
            /// allowed mounts.
            fn kv2(this: &Bound<'_, Self>, py: Python<'_>, mount: Mount) -> PyResult<Blocking<WithClient<Py<$kv2>>>> {
                let kv2 = Py::new(py, $kv2::new(this.get().0.clone(), mount.0))?;
                Blocking::of(py, WithClient(kv2, Self::if_observed(this)))
            }

            /// Administrative operations: node status, seals, Raft, mounts, policies, AppRole, wrapping and leases.
            #[getter]
            fn sys(&self) -> $sys {
                baokit::sys::SysHandle::new(self.0.clone()).into()
            }

            /// Checks that the tenant may use the prefix's mount, and returns the canonical prefix. Sends no request.
            fn admit_prefix(&self, py: Python<'_>, prefix: Uri) -> PyResult<String> {
                let admitted = self.0.get(py)?.settings().admit_prefix(&prefix.0).map_err(|error| raise(py, error))?;
                Ok(admitted.prefix().to_string())
            }

            /// Sends a request to any endpoint and returns the JSON response.
            #[pyo3(signature = (method, path, body = None, *, timeout = None))]
            fn request(
                &self,
                py: Python<'_>,
                method: Method,
                path: Path,
                body: Option<Data>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<SecretValue>> {
                self.run(py, timeout, |client| async move {
                    client.request(&method.0, &path.0, body.map(|it| it.0)).await.map(baokit::Reply::into_document)
                })
            }

            /// Sends any request, with the failover, retries, deadline and redaction of the other calls. body is a JSON
            /// value or bytes. Pass token="" to send no token, as for a login. checked=False returns error responses
            /// instead of raising.
            #[allow(clippy::too_many_arguments, reason = "they are keyword arguments in Python")]
            #[pyo3(signature = (method, path, *, query = None, headers = None, body = None, token = None, namespace = None,
                checked = None, timeout = None))]
            fn send(
                &self,
                py: Python<'_>,
                method: Method,
                path: Path,
                query: Option<Query>,
                headers: Option<Headers>,
                body: Option<Body>,
                token: Option<Token>,
                namespace: Option<Namespace>,
                checked: Option<Checked>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Response>> {
                let request = self.0.with_timeout(py, timeout)?.send(method.0, path.0);
                let request = with_options(request, query, headers, body, token, namespace, checked);
                $of::run(py, request, |call| call.into_future())
            }

            /// Looks up the client's own token. This consumes one use of a limited-use token.
            #[pyo3(signature = (*, timeout = None))]
            fn lookup_self(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<$of<TokenInfo>> {
                self.run(py, timeout, |client| async move { client.lookup_self().await })
            }

            /// Renews the client's own token. increment is the requested TTL in seconds; by default, OpenBao decides.
            #[pyo3(signature = (increment = None, *, timeout = None))]
            fn renew_self(&self, py: Python<'_>, increment: Option<Increment>, timeout: Option<Timeout>) -> PyResult<$of<Renewal>> {
                self.run(py, timeout, |client| async move { client.renew_self(increment.map(|it| it.0)).await })
            }

            /// Revokes the client's own token, and closes the client.
            #[pyo3(signature = (*, timeout = None))]
            fn revoke_self(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.0.for_closing(py, timeout)?, |client| {
                    self.0.clone().release_after(async move { client.revoke_self().await })
                })
            }

            /// Closes the client like close, but first revokes the token if the client obtained it by logging in.
            #[pyo3(signature = (*, timeout = None))]
            fn log_out(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.0.for_closing(py, timeout)?, |client| {
                    self.0.clone().release_after(async move { client.log_out().await })
                })
            }

            fn __traverse__(&self, visit: pyo3::PyVisit<'_>) -> Result<(), pyo3::PyTraverseError> {
                self.0.traverse(&visit)
            }

            fn __repr__(&self) -> String {
                let client = self.0.any();
                let nodes: Vec<_> = client.settings().nodes().iter().map(|node| node.as_str()).collect();
                format!("{}({})", stringify!($client), nodes.join(", "))
            }

            fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
                Err(unpicklable(stringify!($client)))
            }

            $($methods)*
        }
    };
}

client! {
    /// A blocking client for one OpenBao cluster. Each call accepts a timeout in seconds that overrides the client's.
    Client, Kv2, Sys, Watch, Kept, Transit, Blocking;

    fn __enter__(this: Py<Self>) -> Py<Self> {
        this
    }

    #[pyo3(signature = (*_exception: "object"))]
    fn __exit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) -> PyResult<()> {
        self.close(py)
    }

    /// Wipes the token and credential. Later calls fail with CLIENT_CLOSED. With revoke_on_close, first revokes a token
    /// obtained by logging in; a token that you supplied stays valid.
    ///
    /// Calls in flight send no further requests. They return their result if the response still arrives. Otherwise they
    /// fail with CLIENT_CLOSED, or with INDETERMINATE if a write may have been applied.
    fn close(&self, py: Python<'_>) -> PyResult<()> {
        if let Some(client) = self.0.to_revoke() {
            Blocking::run(py, client, revoke)?;
        }
        self.0.close(py)
    }
}

client! {
    /// An asyncio client for one OpenBao cluster. Each call accepts a timeout in seconds that overrides the client's.
    AsyncClient, AsyncKv2, AsyncSys, AsyncWatch, AsyncKept, AsyncTransit, Coroutine;

    /// Reads the current state, for a write with cas: never from the cache or a standby. For baokit.crudservice.
    #[pyo3(name = "_read_for_change")]
    fn read_for_change(&self, py: Python<'_>, uri: Uri) -> PyResult<Coroutine<Secret>> {
        self.run(py, None, |client| async move { client.read_with(uri.0, ReadOptions::new().for_change()).await })
    }

    fn __aenter__(this: Py<Self>, py: Python<'_>) -> PyResult<Coroutine<Py<Self>>> {
        Coroutine::run(py, this, |this| ready(Ok(this)))
    }

    #[pyo3(signature = (*_exception: "object"))]
    fn __aexit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) -> PyResult<Coroutine<()>> {
        if let Some(client) = self.0.to_revoke() {
            return Coroutine::clean_up(py, client, |client| self.0.clone().release_after(revoke(client)));
        }
        self.0.close(py)?;
        Coroutine::run(py, (), |()| ready(Ok(())))
    }

    /// Wipes the token and credential. Later calls fail with CLIENT_CLOSED. With revoke_on_close, first revokes a token
    /// obtained by logging in. It starts immediately; await the result to wait for the revocation, as `async with` does.
    ///
    /// Calls in flight send no further requests. They return their result if the response still arrives. Otherwise they
    /// fail with CLIENT_CLOSED, or with INDETERMINATE if a write may have been applied.
    fn close(&self, py: Python<'_>) -> PyResult<closing::Awaitable> {
        closing::start(py, &self.0)
    }
}
