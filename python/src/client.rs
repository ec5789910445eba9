//! The two clients. Both have the same calls: those of `Client` block, those of `AsyncClient` return coroutines.

use std::future::ready;

use baokit::http::Response;
use baokit::{Change, Copied, CopyOptions, Metadata, ReadOptions, Renewal, Rotated, Secret, SecretValue, TokenInfo};
use pyo3::prelude::*;
use pyo3::types::{PyDict, PyTuple};

use crate::answers::{Coroutine, Described, Made, Names, names};
use crate::arguments::{
    AllVersions, Alphabet, Body, Changes, Checked, Data, Every, FromUri, Headers, Increment, Length, Method,
    MinVersion, Mount, MustExist, Namespace, OperationId, Overwrite, Owner, Path, Query, Recorded, Text, Timeout,
    ToUri, Token, Uri, Versions,
};
use crate::errors::raise;
use crate::kv2::{AsyncKv2, Kv2};
use crate::process::{ProcessClient, revoke};
use crate::rotation::{Rotation, rotation};
use crate::run::background;
use crate::send::complete;
use crate::settings;
use crate::sys::{AsyncSys, Sys};
use crate::values::unpicklable;
use crate::watch::{AsyncWatch, Watch};

/// An environment, or settings by name.
type Mapping<'py> = Bound<'py, PyAny>;
type Keywords<'py> = Bound<'py, PyDict>;

fn copy_options(overwrite: Option<Overwrite>, all_versions: Option<AllVersions>) -> CopyOptions {
    let (overwrite, all_versions) = (overwrite.is_some_and(|it| it.0), all_versions.is_some_and(|it| it.0));
    CopyOptions::new().overwrite(overwrite).all_versions(all_versions)
}

/// Makes a client. `$of` is what its calls return.
macro_rules! client {
    ($(#[$about:meta])* $client:ident, $kv2:ident, $sys:ident, $watch:ident, $of:ident; $($methods:tt)*) => {
        $(#[$about])*
        #[pyclass(module = "baokit", frozen, dict)]
        pub struct $client(pub ProcessClient);

        #[pymethods]
        impl $client {
            /// Makes a client with these settings, such as url="https://openbao.internal:8200" and token="…".
            #[new]
            #[pyo3(signature = (*positional, **settings: "Unpack[Settings]"), text_signature = "(**settings)")]
            fn new(py: Python<'_>, positional: &Bound<'_, PyTuple>, settings: Option<Keywords<'_>>) -> PyResult<Self> {
                settings::reject_positional(stringify!($client), positional)?;
                ProcessClient::new(py, settings::from_keywords(py, None, settings)?).map(Self)
            }

            /// Makes a client with the settings of a mapping, by default os.environ: OPENBAO_URL, OPENBAO_TOKEN or
            /// OPENBAO_ROLE_ID and OPENBAO_SECRET_ID, TENANT_ALLOWED_MOUNTS and others. Keyword arguments take
            /// precedence. It sends nothing: the first call logs in.
            #[staticmethod]
            #[pyo3(signature = (env: "Mapping[str, str] | None" = None, **settings: "Unpack[Settings]"))]
            fn from_env(py: Python<'_>, env: Option<Mapping<'_>>, settings: Option<Keywords<'_>>) -> PyResult<Self> {
                let env = settings::environment(py, env)?;
                ProcessClient::new(py, settings::from_keywords(py, Some(&env), settings)?).map(Self)
            }

            /// Returns the settings that from_env would use, without the credential.
            #[staticmethod]
            #[pyo3(signature = (env: "Mapping[str, str] | None" = None, **settings: "Unpack[Settings]"))]
            fn describe_settings(
                py: Python<'_>,
                env: Option<Mapping<'_>>,
                settings: Option<Keywords<'_>>,
            ) -> PyResult<Made<Described>> {
                let env = settings::environment(py, env)?;
                Made::of(py, Described(settings::from_keywords(py, Some(&env), settings)?.0.describe()))
            }

            /// The client's settings, without the credential.
            #[getter]
            fn settings(&self, py: Python<'_>) -> PyResult<Made<Described>> {
                Made::of(py, Described(self.0.any().settings().describe()))
            }

            /// Reads a secret, or one key of it if the URI has a fragment such as #token. With min_version, the secret has
            /// that version or a later one: pass on what another process wrote, and this one sees it.
            #[pyo3(signature = (uri, *, min_version = None, timeout = None))]
            fn read(
                &self,
                py: Python<'_>,
                uri: Uri,
                min_version: Option<MinVersion>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Secret>> {
                let options = ReadOptions::new().min_version(min_version.map_or(0, |it| it.0));
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.read_with(uri.0, options).await
                })
            }

            /// Writes a new version. With a fragment, value replaces that key; without one, it is the whole secret, a dict.
            #[pyo3(signature = (uri, value, *, timeout = None))]
            fn write(&self, py: Python<'_>, uri: Uri, value: Data, timeout: Option<Timeout>) -> PyResult<$of<Change>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.write(uri.0, value.0).await
                })
            }

            /// Replaces a value. Fails with CAS_CONFLICT if another writer changed the secret meanwhile. With must_exist,
            /// it doesn't create a missing key, and the error names the nearest one.
            #[pyo3(signature = (uri, value, *, must_exist = None, timeout = None))]
            fn rotate(
                &self,
                py: Python<'_>,
                uri: Uri,
                value: Data,
                must_exist: Option<MustExist>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Change>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    match must_exist {
                        Some(MustExist(true)) => client.rotate_existing(uri.0, value.0).await,
                        _ => client.rotate(uri.0, value.0).await,
                    }
                })
            }

            /// Prepares a rotation for rotate_with, which any process can resume by its operation_id. It is to value, or else
            /// to a generated text: of so many characters (32) from an alphabet (letters and digits). With operation_id, it is
            /// the one that was begun under that id; say again what it rotates to.
            #[pyo3(signature = (value = None, *, length = None, alphabet = None, must_exist = None, operation_id = None))]
            fn rotation(
                &self,
                py: Python<'_>,
                value: Option<Data>,
                length: Option<Length>,
                alphabet: Option<Alphabet>,
                must_exist: Option<MustExist>,
                operation_id: Option<OperationId>,
            ) -> PyResult<Rotation> {
                rotation(py, &self.0.get(py)?, value, length, alphabet, must_exist, operation_id)
            }

            /// Carries a rotation out, by default one to 32 new letters and digits. It is recorded in the secret's
            /// custom_metadata: however often it is cut off and resumed, it makes one new version.
            #[pyo3(signature = (uri, rotation = None, *, timeout = None))]
            fn rotate_with(
                &self,
                py: Python<'_>,
                uri: Uri,
                rotation: Option<Recorded>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<Rotated>> {
                let client = self.0.within(py, timeout)?;
                let rotation = rotation.map_or_else(|| client.rotation(), |it| it.0);
                $of::run(py, client, |client| async move { client.rotate_with(uri.0, &rotation).await })
            }

            /// Merges changes into the newest version: a key that is None is removed, and a dict is merged into the one that
            /// is there (RFC 7396). With a fragment, only that key changes.
            #[pyo3(signature = (uri, changes, *, timeout = None))]
            fn patch(&self, py: Python<'_>, uri: Uri, changes: Changes, timeout: Option<Timeout>) -> PyResult<$of<Change>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.patch(uri.0, changes.0).await
                })
            }

            /// Deletes the newest version, or the one that ?version= names. It can be undeleted.
            #[pyo3(signature = (uri, *, timeout = None))]
            fn delete(&self, py: Python<'_>, uri: Uri, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move { client.delete(uri.0).await })
            }

            /// Brings these deleted versions back.
            #[pyo3(signature = (uri, versions, *, timeout = None))]
            fn undelete(&self, py: Python<'_>, uri: Uri, versions: Versions, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.undelete(uri.0, &versions.0).await
                })
            }

            /// Destroys the data of these versions for good.
            #[pyo3(signature = (uri, versions, *, timeout = None))]
            fn destroy(&self, py: Python<'_>, uri: Uri, versions: Versions, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.destroy(uri.0, &versions.0).await
                })
            }

            /// Lists the versions of a secret, oldest first, without their data.
            #[pyo3(signature = (uri, *, timeout = None))]
            fn versions(&self, py: Python<'_>, uri: Uri, timeout: Option<Timeout>) -> PyResult<$of<baokit::Versions>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.versions(uri.0).await
                })
            }

            /// Returns the versions, settings and custom_metadata of a secret, without its data.
            #[pyo3(signature = (uri, *, timeout = None))]
            fn metadata(&self, py: Python<'_>, uri: Uri, timeout: Option<Timeout>) -> PyResult<$of<Metadata>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.metadata(uri.0).await
                })
            }

            /// Sets the owner of a secret: the key owner of its custom_metadata, whose other keys stay as they are.
            #[pyo3(signature = (uri, owner, *, timeout = None))]
            fn set_owner(&self, py: Python<'_>, uri: Uri, owner: Owner, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.set_owner(uri.0, &owner.0).await
                })
            }

            /// Lists the names in a folder, such as openbao+kv2://secret/app/.
            #[pyo3(signature = (prefix, *, timeout = None))]
            fn list(&self, py: Python<'_>, prefix: Uri, timeout: Option<Timeout>) -> PyResult<$of<Names>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    names(client.list(prefix.0)?).await
                })
            }

            /// Finds the secrets below a prefix that have this text in their path or in owner of their custom_metadata. Upper
            /// and lower case are the same, and an empty text finds all.
            #[pyo3(signature = (prefix, text, *, timeout = None))]
            fn search(&self, py: Python<'_>, prefix: Uri, text: Text, timeout: Option<Timeout>) -> PyResult<$of<baokit::Search>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.search(prefix.0, &text.0).await
                })
            }

            /// Copies the data of a secret to another path, as a new version there. Without overwrite it fails with
            /// CAS_CONFLICT if anything was ever written there. With all_versions, the older ones that can be read are copied
            /// too. Metadata isn't copied.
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
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.copy_with(from_uri.0, to_uri.0, options).await
                })
            }

            /// Copies a secret as copy does, and then deletes what it copied. That can be undeleted.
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
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.move_with(from_uri.0, to_uri.0, options).await
                })
            }

            /// Iterates over the changes of a secret, without an end: its newest version, then each new one and each deletion.
            /// It looks for them every 30 seconds, or as often as every says, and shares these requests with other watches of
            /// the secret.
            #[pyo3(signature = (uri, *, every = None))]
            fn watch(&self, py: Python<'_>, uri: Uri, every: Option<Every>) -> PyResult<$watch> {
                let watch = self.0.get(py)?.watch(uri.0).map_err(|error| raise(py, error))?;
                let watch = match every {
                    Some(every) => watch.every(every.0),
                    None => watch,
                };
                Ok($watch::new(watch))
            }

            /// Returns the KVv2 engine at a mount. It takes paths instead of URIs, and the tenant's allowed mounts don't
            /// limit it.
            fn kv2(&self, mount: Mount) -> $kv2 {
                $kv2::new(self.0.clone(), mount.0)
            }

            /// The operations for operators: the nodes' state, seals, Raft, mounts, policies, AppRole, wrapping and leases.
            #[getter]
            fn sys(&self) -> $sys {
                baokit::sys::SysHandle::new(self.0.clone()).into()
            }

            /// Parses a prefix and checks that the tenant may use its mount. Returns its canonical text, and sends nothing.
            fn admit_prefix(&self, py: Python<'_>, prefix: Uri) -> PyResult<String> {
                let admitted = self.0.get(py)?.settings().admit_prefix(&prefix.0).map_err(|error| raise(py, error))?;
                Ok(admitted.prefix().to_string())
            }

            /// Sends a request to any end point, and returns the JSON answer.
            #[pyo3(signature = (method, path, body = None, *, timeout = None))]
            fn request(
                &self,
                py: Python<'_>,
                method: Method,
                path: Path,
                body: Option<Data>,
                timeout: Option<Timeout>,
            ) -> PyResult<$of<SecretValue>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.request(&method.0, &path.0, body.map(|it| it.0)).await.map(baokit::Reply::into_document)
                })
            }

            /// Sends any request, with the failover, retries, deadline and redaction of the other calls. body is a JSON
            /// value, or bytes. An empty token sends none, as for a log-in. checked=False returns error statuses instead
            /// of raising.
            #[allow(clippy::too_many_arguments, reason = "they have names in Python")]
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
                let request = self.0.within(py, timeout)?.send(method.0, path.0);
                let request = complete(request, query, headers, body, token, namespace, checked);
                $of::run(py, request, |call| call.into_future())
            }

            /// Looks up the client's own token. This takes one use from a token with limited uses.
            #[pyo3(signature = (*, timeout = None))]
            fn lookup_self(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<$of<TokenInfo>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.lookup_self().await
                })
            }

            /// Renews the client's own token. increment is its new time to live in seconds; without it, OpenBao decides.
            #[pyo3(signature = (increment = None, *, timeout = None))]
            fn renew_self(&self, py: Python<'_>, increment: Option<Increment>, timeout: Option<Timeout>) -> PyResult<$of<Renewal>> {
                $of::run(py, self.0.within(py, timeout)?, |client| async move {
                    client.renew_self(increment.map(|it| it.0)).await
                })
            }

            /// Revokes the client's own token, and closes the client.
            #[pyo3(signature = (*, timeout = None))]
            fn revoke_self(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.0.last(py, timeout)?, |client| async move { client.revoke_self().await })
            }

            /// Closes the client like close, and first revokes the token if the client obtained it by a log-in.
            #[pyo3(signature = (*, timeout = None))]
            fn log_out(&self, py: Python<'_>, timeout: Option<Timeout>) -> PyResult<$of<()>> {
                $of::run(py, self.0.last(py, timeout)?, |client| async move { client.log_out().await })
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
    /// A client of one OpenBao cluster, whose calls block. Each takes timeout: the seconds that it may last, instead of the
    /// client's own.
    Client, Kv2, Sys, Watch, Made;

    fn __enter__(this: Py<Self>) -> Py<Self> {
        this
    }

    #[pyo3(signature = (*_exception: "object"))]
    fn __exit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) -> PyResult<()> {
        self.close(py)
    }

    /// Wipes token and credential. Later calls fail with CLIENT_CLOSED. With revoke_on_close, it first revokes a token
    /// from a log-in; a token that was given stays valid.
    ///
    /// Calls under way send nothing more. They return their answer if it still arrives; else they fail with
    /// CLIENT_CLOSED, or with INDETERMINATE if a change may have happened.
    fn close(&self, py: Python<'_>) -> PyResult<()> {
        if let Some(client) = self.0.to_revoke() {
            Made::run(py, client, revoke)?;
        }
        self.0.close();
        Ok(())
    }
}

client! {
    /// A client of one OpenBao cluster for asyncio. Each call takes timeout: the seconds that it may last, instead of the
    /// client's own.
    AsyncClient, AsyncKv2, AsyncSys, AsyncWatch, Coroutine;

    fn __aenter__(this: Py<Self>, py: Python<'_>) -> PyResult<Coroutine<Py<Self>>> {
        Coroutine::run(py, this, |this| ready(Ok(this)))
    }

    #[pyo3(signature = (*_exception: "object"))]
    fn __aexit__(&self, py: Python<'_>, _exception: &Bound<'_, PyTuple>) -> PyResult<Coroutine<()>> {
        if let Some(client) = self.0.to_revoke() {
            return Coroutine::run(py, client, revoke);
        }
        self.0.close();
        Coroutine::run(py, (), |()| ready(Ok(())))
    }

    /// Wipes token and credential. Later calls fail with CLIENT_CLOSED. With revoke_on_close, it first revokes a token
    /// from a log-in, without waiting for the answer; `async with` waits for it.
    ///
    /// Calls under way send nothing more. They return their answer if it still arrives; else they fail with
    /// CLIENT_CLOSED, or with INDETERMINATE if a change may have happened.
    fn close(&self, py: Python<'_>) -> PyResult<()> {
        match self.0.to_revoke() {
            Some(client) => background(py, revoke(client)),
            None => {
                self.0.close();
                Ok(())
            }
        }
    }
}
