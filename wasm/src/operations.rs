//! The client's operations, each of which returns a promise. wasm-bindgen generates classes and type declarations from
//! them, and `npm/client.js` exposes them on the classes that users import.

use std::cell::Cell;
use std::rc::Rc;

use baokit_core::http::ApiRequest;
use baokit_core::{Code, Error, Generator, Pages, Result, Rotation, TestPlaceholder, Watch, WriteOptions};
use baokit_wasm_host::{Promise, js_error, pairs, response, secret, secret_value};
use wasm_bindgen::prelude::*;

use crate::client::{Client, Core, Kv2};
use crate::results::{ToJs, js_result, record};
use crate::shapes::{
    CallOptions, CasOptions, ConfigFields, CopyOptions, DeleteOptions, IncrementOptions, JsonArg, MetadataFields,
    Numbers, Path, PinOptions, Prefix, ReadOptions, RotateOptions, RotationOptions, SubkeysOptions, Text, Uri, Uris,
    copy_options, number, numbers, optional_flag, read_options, time, word,
};
use crate::steps::{ForeignSteps, Steps};

#[wasm_bindgen]
impl Client {
    /// Reads a secret, or one of its keys if the URI names one, such as `#token`. `minVersion` requires at least
    /// that version, for example one that another process has written. With `strong`, the leader proves that the
    /// result is current, which takes a second request and a Raft write.
    #[wasm_bindgen(unchecked_return_type = "Promise<Secret>")]
    pub fn read(&self, uri: &Uri, options: Option<ReadOptions>) -> Promise {
        let read_options = read_options(options.as_deref())?;
        let uri = uri.text()?;
        self.run(options, |core| async move { secret(core.read_with(uri, read_options).await) })
    }

    /// Reads several secrets or keys concurrently, and returns one result per URI, in order. Keys of the same secret
    /// share one request.
    #[wasm_bindgen(js_name = readMany, unchecked_return_type = "Promise<Settled<Secret>[]>")]
    pub fn read_many(&self, uris: &Uris, options: Option<CallOptions>) -> Promise {
        let uris = uris.list()?;
        self.run(options, |core| async move { js_result(core.read_many(&uris).await) })
    }

    /// Writes a new version. If the URI names a key, `value` replaces that key. Otherwise, `value` must be an object
    /// and replaces the whole secret. With `cas`, fails with `CAS_CONFLICT` unless that is the newest version (0: never
    /// written).
    #[wasm_bindgen(unchecked_return_type = "Promise<Change>")]
    pub fn write(&self, uri: &Uri, value: &JsonArg, options: Option<CasOptions>) -> Promise {
        let write_options = WriteOptions::new().cas(number(options.as_deref(), "cas")?);
        let (uri, value) = (uri.text()?, value.secret()?);
        self.run(options, |core| async move { js_result(core.write_with(uri, value, write_options).await) })
    }

    /// Prepares a rotation to `value`, or to a generated string if no value is given. Sends no request.
    ///
    /// `new_id` recreates an unstarted rotation with that ID. This lets JavaScript keep only the ID and the options,
    /// instead of an object in the module's memory.
    #[wasm_bindgen(skip_typescript)]
    pub fn rotation(&self, options: &RotationOptions, new_id: Option<String>) -> Result<RawRotation, JsValue> {
        let (core, value, options) = (self.core(), JsonArg::given(options.value())?, Some(&**options));
        let mut rotation = match (word(options, "operationId")?, new_id) {
            (Some(id), _) => core.resume_rotation(id),
            (None, Some(id)) => Rotation::unstarted(id),
            (None, None) => core.rotation(),
        };
        rotation = if let Some(value) = value {
            rotation.value(value)
        } else {
            let mut generator = Generator::new();
            if let Some(length) = number(options, "length")? {
                generator = generator.length(usize::try_from(length).unwrap_or(usize::MAX));
            }
            if let Some(alphabet) = word(options, "alphabet")? {
                generator = generator.alphabet(&alphabet).map_err(js_error)?;
            }
            rotation.generate(generator)
        };
        if let Some(period) = time(options, "ifOlderThan")? {
            rotation = rotation.if_older_than(period);
        }
        if optional_flag(options, "mustExist")? == Some(false) {
            rotation = rotation.or_create();
        }
        Ok(RawRotation(rotation))
    }

    /// Executes a rotation. It creates exactly one new version, no matter how often it is interrupted and resumed. With
    /// `steps`, it also changes an external system.
    #[wasm_bindgen(js_name = rotateWith, skip_typescript)]
    pub fn rotate_with(&self, uri: &Uri, rotation: &RawRotation, steps: Option<Steps>, options: JsValue) -> Promise {
        let rotation = rotation.0.clone();
        let uri = uri.text()?;
        self.run(options, |core| async move {
            js_result(match steps {
                Some(steps) => {
                    let steps = ForeignSteps { steps, placeholder: TestPlaceholder::new(core.host()) };
                    core.rotate_applied(uri, &rotation, &steps).await.map_err(|error| steps.placeholder.explain(error))
                }
                None => core.rotate_with(uri, &rotation).await,
            })
        })
    }

    /// Lists the rotated secrets and keys under `prefix`, with their age and state. It reads no value.
    #[wasm_bindgen(js_name = rotationStatus, unchecked_return_type = "Promise<RotationStatus[]>")]
    pub fn rotation_status(&self, prefix: &Prefix, options: Option<CallOptions>) -> Promise {
        let prefix = prefix.text()?;
        self.run(options, |core| async move { js_result(core.rotation_status(prefix).await) })
    }

    /// Merges `changes` into the latest version: `null` removes a key, objects are merged recursively, and other values
    /// replace the stored ones. With `cas`, fails with `CAS_CONFLICT` unless that is the newest version.
    #[wasm_bindgen(unchecked_return_type = "Promise<Change>")]
    pub fn patch(&self, uri: &Uri, changes: &JsonArg, options: Option<CasOptions>) -> Promise {
        let write_options = WriteOptions::new().cas(number(options.as_deref(), "cas")?);
        let (uri, changes) = (uri.text()?, changes.secret()?);
        self.run(options, |core| async move { js_result(core.patch_with(uri, changes, write_options).await) })
    }

    /// Replaces a value. Fails with `CAS_CONFLICT` if another writer changed the secret concurrently.
    ///
    /// The key or secret must exist and keep its shape, unless `mustExist` is `false`.
    #[wasm_bindgen(unchecked_return_type = "Promise<Change>")]
    pub fn rotate(&self, uri: &Uri, value: &JsonArg, options: Option<RotateOptions>) -> Promise {
        let must_exist = optional_flag(options.as_deref(), "mustExist")?;
        let (uri, value) = (uri.text()?, value.secret()?);
        self.run(options, |core| async move {
            js_result(match must_exist {
                None | Some(true) => core.rotate(uri, value).await,
                Some(false) => core.rotate_or_create(uri, value).await,
            })
        })
    }

    /// Soft-deletes the latest version, or the one selected by `?version=`. `undelete` restores it.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn delete(&self, uri: &Uri, options: Option<CallOptions>) -> Promise {
        let uri = uri.text()?;
        self.run(options, |core| async move { js_result(core.delete(uri).await) })
    }

    /// Restores deleted versions.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn undelete(&self, uri: &Uri, versions: &Numbers, options: Option<CallOptions>) -> Promise {
        let (uri, versions) = (uri.text()?, versions.list()?);
        self.run(options, |core| async move { js_result(core.undelete(uri, &versions).await) })
    }

    /// Permanently destroys the data of `versions`.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn destroy(&self, uri: &Uri, versions: &Numbers, options: Option<CallOptions>) -> Promise {
        let (uri, versions) = (uri.text()?, versions.list()?);
        self.run(options, |core| async move { js_result(core.destroy(uri, &versions).await) })
    }

    /// Lists the versions of a secret, oldest first, without their data.
    #[wasm_bindgen(unchecked_return_type = "Promise<Versions>")]
    pub fn versions(&self, uri: &Uri, options: Option<CallOptions>) -> Promise {
        let uri = uri.text()?;
        self.run(options, |core| async move { js_result(core.versions(uri).await) })
    }

    /// Reads the metadata of a secret: its versions, settings and `customMetadata`.
    #[wasm_bindgen(unchecked_return_type = "Promise<Metadata>")]
    pub fn metadata(&self, uri: &Uri, options: Option<CallOptions>) -> Promise {
        let uri = uri.text()?;
        self.run(options, |core| async move { js_result(core.metadata(uri).await) })
    }

    /// Sets `owner` in a secret's `customMetadata`, leaving the other keys unchanged.
    #[wasm_bindgen(js_name = setOwner, unchecked_return_type = "Promise<void>")]
    pub fn set_owner(&self, uri: &Uri, owner: &Text, options: Option<CallOptions>) -> Promise {
        let (uri, owner) = (uri.text()?, owner.text("owner")?);
        self.run(options, |core| async move { js_result(core.set_owner(uri, &owner).await) })
    }

    /// Lists the names in a folder, such as `openbao+kv2://secret/app/`.
    #[wasm_bindgen(unchecked_return_type = "Listed<Names, string>")]
    pub fn list(&self, prefix: &Prefix, options: Option<CallOptions>) -> Promise {
        let prefix = prefix.text()?;
        self.run(options, |core| async move { js_result(collect_pages(&core, "names", core.list(prefix)).await) })
    }

    /// Finds the secrets under `prefix` whose path or owner contains `text`, ignoring case.
    #[wasm_bindgen(unchecked_return_type = "Listed<Search, string>")]
    pub fn search(&self, prefix: &Prefix, text: &Text, options: Option<CallOptions>) -> Promise {
        let (prefix, text) = (prefix.text()?, text.text("text")?);
        self.run(options, |core| async move { js_result(core.search(prefix, &text).await) })
    }

    /// Copies the latest version, or the one selected by `?version=`, to another URI. Fails with `CAS_CONFLICT` if the
    /// destination exists, unless `overwrite` is set, which adds a version to it. `allVersions` also copies older
    /// versions.
    #[wasm_bindgen(unchecked_return_type = "Promise<Copied>")]
    pub fn copy(&self, from: &Uri, to: &Uri, options: Option<CopyOptions>) -> Promise {
        let copy_options = copy_options(options.as_deref())?;
        let (from, to) = (from.text()?, to.text()?);
        self.run(options, |core| async move { js_result(core.copy_with(from, to, copy_options).await) })
    }

    /// Copies a secret like `copy`, then soft-deletes the copied versions at the source. A new destination also gets the
    /// metadata. If the destination keeps fewer versions than were copied, it fails and leaves the source unchanged.
    #[wasm_bindgen(js_name = "move", unchecked_return_type = "Promise<Copied>")]
    pub fn move_to(&self, from: &Uri, to: &Uri, options: Option<CopyOptions>) -> Promise {
        let copy_options = copy_options(options.as_deref())?;
        let (from, to) = (from.text()?, to.text()?);
        self.run(options, |core| async move { js_result(core.move_with(from, to, copy_options).await) })
    }

    /// Creates a watch on a secret. Sends no request.
    #[wasm_bindgen(skip_typescript)]
    pub fn watch(&self, uri: &Uri, options: &JsValue) -> Result<RawWatch, JsValue> {
        let mut watch = self.core().watch(uri.text()?).map_err(js_error)?;
        if let Some(every) = time(Some(options), "every")? {
            watch = watch.every(every);
        }
        Ok(RawWatch { client: self.clone(), watch: Rc::new(Cell::new(Some(watch))) })
    }

    /// Sends a request to any endpoint. Returns the JSON response, or null if it is empty.
    #[wasm_bindgen(unchecked_return_type = "Promise<SecretValue>")]
    pub fn request(
        &self,
        method: &Text,
        path: &Path,
        #[wasm_bindgen(unchecked_optional_param_type = "Json | object")] body: JsValue,
        #[wasm_bindgen(unchecked_optional_param_type = "CallOptions")] options: Option<CallOptions>,
    ) -> Promise {
        let (method, path, body) = (method.text("method")?, path.text()?, JsonArg::given(body)?);
        self.run(options, |core| async move { secret_value(core.request(&method, &path, body.as_ref()).await) })
    }

    /// Sends any request. `query` and `headers` have alternating names and values. The body is `json` or `bytes`.
    #[allow(clippy::too_many_arguments, reason = "client.js wraps them in an options object")]
    #[wasm_bindgen(skip_typescript)]
    pub fn send(
        &self,
        method: String,
        path: String,
        query: Vec<String>,
        headers: Vec<String>,
        json: JsValue,
        bytes: Option<Vec<u8>>,
        token: Option<String>,
        namespace: Option<String>,
        checked: bool,
        options: JsValue,
    ) -> Promise {
        let mut request = ApiRequest::new(method, path);
        for (name, value) in pairs(&query) {
            request = request.query(name, value);
        }
        for (name, value) in pairs(&headers) {
            request = request.header(name, value);
        }
        if let Some(json) = JsonArg::given(json)? {
            request = request.json(&json);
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
        self.run(options, |core| async move { response(core.send(&request).await) })
    }

    /// Looks up the client's own token. This consumes one use of a limited-use token.
    #[wasm_bindgen(js_name = lookupSelf, unchecked_return_type = "Promise<TokenInfo>")]
    pub fn lookup_self(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, |core| async move { js_result(core.lookup_self().await) })
    }

    /// Renews the client's own token. `increment` is its new time to live, in seconds.
    #[wasm_bindgen(js_name = renewSelf, unchecked_return_type = "Promise<Renewal>")]
    pub fn renew_self(&self, options: Option<IncrementOptions>) -> Promise {
        let increment = number(options.as_deref(), "increment")?;
        self.run(options, |core| async move { js_result(core.renew_self(increment).await) })
    }

    /// Revokes the client's own token, and closes the client.
    #[wasm_bindgen(js_name = revokeSelf, unchecked_return_type = "Promise<void>")]
    pub fn revoke_self(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, |core| async move {
            let result = core.revoke_self().await;
            core.host().disconnect();
            js_result(result)
        })
    }

    /// Revokes the token if it came from a login, then closes the client. A token that was passed in stays valid.
    #[wasm_bindgen(js_name = logOut, unchecked_return_type = "Promise<void>")]
    pub fn log_out(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, |core| async move {
            let result = core.log_out().await;
            core.host().disconnect();
            js_result(result)
        })
    }
}

/// The new value of a rotation, and the operation ID that it is recorded under.
#[wasm_bindgen(skip_typescript)]
pub struct RawRotation(Rotation);

#[wasm_bindgen]
impl RawRotation {
    /// Returns the ID with which any client can resume the rotation.
    #[wasm_bindgen(getter = operationId, skip_typescript)]
    #[must_use]
    pub fn operation_id(&self) -> String {
        self.0.operation_id().to_owned()
    }
}

/// A watch on a secret. `npm/client.js` wraps it in an async iterator.
#[wasm_bindgen(skip_typescript)]
pub struct RawWatch {
    client: Client,
    watch: Rc<Cell<Option<Watch>>>,
}

#[wasm_bindgen]
impl RawWatch {
    /// Waits for the next change. Calls must not overlap, and aborting one stops the watch.
    #[wasm_bindgen(skip_typescript)]
    pub fn next(&self, options: JsValue) -> Promise {
        let watch = self.watch.clone();
        self.client.run(options, |core| async move {
            let mut own = watch.take().ok_or_else(|| js_error(Error::new(Code::Internal)))?;
            let change = core.next_change(&mut own).await;
            watch.set(Some(own));
            js_result(change)
        })
    }
}

#[wasm_bindgen]
impl Kv2 {
    /// Reads the latest version, or `version` if it is given.
    #[wasm_bindgen(unchecked_return_type = "Promise<Secret>")]
    pub fn read(&self, path: &Path, options: Option<PinOptions>) -> Promise {
        let (version, read_options) = (number(options.as_deref(), "version")?, read_options(options.as_deref())?);
        let path = path.text()?;
        self.run(
            options,
            |core, mount| async move { secret(core.kv2_read(&mount, &path, version, read_options).await) },
        )
    }

    /// Writes a whole secret. With `cas`, the write succeeds only if that is the current version (0 for a new secret),
    /// which makes it safe to retry.
    #[wasm_bindgen(unchecked_return_type = "Promise<Written>")]
    pub fn write(&self, path: &Path, data: &JsonArg, options: Option<CasOptions>) -> Promise {
        let cas = number(options.as_deref(), "cas")?;
        let (path, data) = (path.text()?, data.secret()?);
        self.run(options, |core, mount| async move { js_result(core.kv2_write(&mount, &path, &data, cas).await) })
    }

    /// Merges an object into the latest version. With `cas`, succeeds only if that is the current version.
    #[wasm_bindgen(unchecked_return_type = "Promise<Change>")]
    pub fn patch(&self, path: &Path, changes: &JsonArg, options: Option<CasOptions>) -> Promise {
        let cas = number(options.as_deref(), "cas")?;
        let (path, changes) = (path.text()?, changes.secret()?);
        self.run(options, |core, mount| async move { js_result(core.kv2_patch(&mount, &path, &changes, cas).await) })
    }

    /// Soft-deletes `versions`, or the latest version by default. An empty list is an error.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn delete(&self, path: &Path, options: Option<DeleteOptions>) -> Promise {
        let versions = numbers(options.as_deref(), "versions")?;
        let path = path.text()?;
        self.run(options, |core, mount| async move {
            js_result(match versions {
                Some(versions) => core.kv2_delete_versions(&mount, &path, &versions).await,
                None => core.kv2_delete_newest(&mount, &path).await,
            })
        })
    }

    /// Lists the versions of a secret, oldest first, without their data.
    #[wasm_bindgen(unchecked_return_type = "Promise<Versions>")]
    pub fn versions(&self, path: &Path, options: Option<CallOptions>) -> Promise {
        let path = path.text()?;
        self.run(options, |core, mount| async move { js_result(core.kv2_versions(&mount, &path).await) })
    }

    /// Restores deleted versions.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn undelete(&self, path: &Path, versions: &Numbers, options: Option<CallOptions>) -> Promise {
        let (path, versions) = (path.text()?, versions.list()?);
        self.run(options, |core, mount| async move { js_result(core.kv2_undelete(&mount, &path, &versions).await) })
    }

    /// Permanently destroys the data of `versions`.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn destroy(&self, path: &Path, versions: &Numbers, options: Option<CallOptions>) -> Promise {
        let (path, versions) = (path.text()?, versions.list()?);
        self.run(options, |core, mount| async move { js_result(core.kv2_destroy(&mount, &path, &versions).await) })
    }

    /// Permanently deletes a secret, with all its versions and metadata.
    #[wasm_bindgen(js_name = destroySecret, unchecked_return_type = "Promise<void>")]
    pub fn destroy_secret(&self, path: &Path, options: Option<CallOptions>) -> Promise {
        let path = path.text()?;
        self.run(options, |core, mount| async move { js_result(core.kv2_destroy_secret(&mount, &path).await) })
    }

    /// Reads the metadata of a secret: its versions, settings and `customMetadata`.
    #[wasm_bindgen(unchecked_return_type = "Promise<Metadata>")]
    pub fn metadata(&self, path: &Path, options: Option<CallOptions>) -> Promise {
        let path = path.text()?;
        self.run(options, |core, mount| async move { js_result(core.kv2_metadata(&mount, &path).await) })
    }

    /// Updates the settings of a secret. If `change` has `customMetadata`, it replaces all custom metadata, except the
    /// entries that start with `baokit_`. With `cas`, succeeds only if that is the current metadata version.
    #[wasm_bindgen(js_name = writeMetadata, unchecked_return_type = "Promise<void>")]
    pub fn write_metadata(&self, path: &Path, change: &MetadataFields, options: Option<CasOptions>) -> Promise {
        let cas = number(options.as_deref(), "cas")?;
        let (path, change) = (path.text()?, change.change()?);
        self.run(
            options,
            |core, mount| async move { js_result(core.kv2_write_metadata(&mount, &path, &change, cas).await) },
        )
    }

    /// Updates the settings of a secret, and merges `customMetadata` into the stored keys. `null` removes a key.
    #[wasm_bindgen(js_name = patchMetadata, unchecked_return_type = "Promise<void>")]
    pub fn patch_metadata(&self, path: &Path, change: &MetadataFields, options: Option<CasOptions>) -> Promise {
        let cas = number(options.as_deref(), "cas")?;
        let (path, change) = (path.text()?, change.change()?);
        self.run(
            options,
            |core, mount| async move { js_result(core.kv2_patch_metadata(&mount, &path, &change, cas).await) },
        )
    }

    /// Reads the keys of a secret, as an object whose values are null. `depth` limits how many levels of nested objects
    /// are included.
    #[wasm_bindgen(unchecked_return_type = "Promise<Secret>")]
    pub fn subkeys(&self, path: &Path, options: Option<SubkeysOptions>) -> Promise {
        let (version, read_options) = (number(options.as_deref(), "version")?, read_options(options.as_deref())?);
        let depth = number(options.as_deref(), "depth")?.unwrap_or_default();
        let path = path.text()?;
        self.run(options, |core, mount| async move {
            secret(core.kv2_subkeys(&mount, &path, version, depth, read_options).await)
        })
    }

    /// Recursively lists the secrets in a folder, or in the whole mount.
    #[wasm_bindgen(unchecked_return_type = "Listed<Names, string>")]
    pub fn scan(&self, folder: Option<Path>, options: Option<CallOptions>) -> Promise {
        let folder = folder_path(folder)?;
        self.run(options, |core, mount| async move {
            let scan = core.kv2_scan(&mount, &folder).await;
            js_result(scan.map(|scan| Listed("names", scan.keys, scan.is_complete)))
        })
    }

    /// Reads the settings of the mount.
    #[wasm_bindgen(unchecked_return_type = "Promise<Kv2Config>")]
    pub fn config(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, |core, mount| async move { js_result(core.kv2_config(&mount).await) })
    }

    /// Writes the settings of the mount. Omitted settings are reset to their defaults.
    #[wasm_bindgen(js_name = writeConfig, unchecked_return_type = "Promise<void>")]
    pub fn write_config(&self, config: &ConfigFields, options: Option<CallOptions>) -> Promise {
        let config = config.config()?;
        self.run(options, |core, mount| async move { js_result(core.kv2_write_config(&mount, &config).await) })
    }

    /// Lists the names in a folder, or at the root of the mount, with the metadata of each secret.
    #[wasm_bindgen(js_name = listDetailed, unchecked_return_type = "Listed<Entries, Entry>")]
    pub fn list_detailed(&self, folder: Option<Path>, options: Option<CallOptions>) -> Promise {
        let folder = folder_path(folder)?;
        self.run(options, |core, mount| async move {
            let pages = core.kv2_list_detailed(&mount, &folder);
            js_result(collect_pages(&core, "entries", pages).await)
        })
    }

    /// Lists the names in a folder, or at the root of the mount.
    #[wasm_bindgen(unchecked_return_type = "Listed<Names, string>")]
    pub fn list(&self, folder: Option<Path>, options: Option<CallOptions>) -> Promise {
        let folder = folder_path(folder)?;
        self.run(options, |core, mount| async move {
            js_result(collect_pages(&core, "names", core.kv2_list(&mount, &folder)).await)
        })
    }
}

/// Returns the folder's path, or an empty string for the root of the mount.
fn folder_path(folder: Option<Path>) -> Result<String, JsValue> {
    folder.map_or_else(|| Ok(String::new()), |folder| folder.text())
}

/// A list result: the name of its items field, the items, and whether the list is complete.
struct Listed<T>(&'static str, Vec<T>, bool);

impl<T: ToJs> ToJs for Listed<T> {
    fn to_js(&self) -> Result<JsValue, JsValue> {
        let Self(field, items, is_complete) = self;
        record(&[(field, items), ("isComplete", is_complete)])
    }
}

/// Fetches all pages.
async fn collect_pages<T>(core: &Core, field: &'static str, pages: Result<Pages<T>>) -> Result<Listed<T>> {
    let (mut pages, mut all) = (pages?, Vec::new());
    while let Some(page) = pages.next(core).await? {
        all.extend(page);
    }
    Ok(Listed(field, all, pages.is_complete()))
}
