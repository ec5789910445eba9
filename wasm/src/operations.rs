//! The operations. Each is a promise in JavaScript: wasm-bindgen makes a class and its types of them, and `npm/client.js` gives
//! them to the classes that users import.

use std::cell::Cell;
use std::rc::Rc;

use baokit_core::http::ApiRequest;
use baokit_core::{Code, Error, Generator, Pages, Result, Rotation, Watch};
use baokit_wasm_host::{Promise, js_error, pairs, response, secret, secret_value};
use wasm_bindgen::prelude::*;

use crate::client::{Client, Core, Kv2};
use crate::results::{IntoJs, answer, record};
use crate::shapes::{
    CallOptions, CasOptions, ConfigFields, CopyOptions, DeleteOptions, IncrementOptions, MetadataFields, Numbers, Path,
    PinOptions, Prefix, ReadOptions, RotateOptions, RotationOptions, SubkeysOptions, Text, Uri, Whatever, copying,
    flag, number, numbers, reading, time, word,
};

#[wasm_bindgen]
impl Client {
    /// Reads a secret, or one key of it if the URI has a fragment such as `#token`. With `minVersion`, the secret must have
    /// that version or a later one, such as one that another process has written.
    #[wasm_bindgen(unchecked_return_type = "Promise<Secret>")]
    pub fn read(&self, uri: &Uri, options: Option<ReadOptions>) -> Promise {
        let demands = reading(options.as_deref())?;
        let uri = uri.text()?;
        self.run(options, |core| async move { secret(core.read_with(uri, demands).await) })
    }

    /// Writes a new version. With a fragment, `value` replaces that key; without one, it is the whole secret, an object.
    #[wasm_bindgen(unchecked_return_type = "Promise<Change>")]
    pub fn write(&self, uri: &Uri, value: &Whatever, options: Option<CallOptions>) -> Promise {
        let (uri, value) = (uri.text()?, value.secret()?);
        self.run(options, |core| async move { answer(core.write(uri, value).await) })
    }

    /// Prepares a rotation, to a value that is given or else to a generated text. Sends nothing.
    ///
    /// With `new_id`, it recreates a new rotation that an earlier call returned, so that none stays in the module's memory.
    #[wasm_bindgen(skip_typescript)]
    pub fn rotation(&self, options: &RotationOptions, new_id: Option<String>) -> Result<RawRotation, JsValue> {
        let (core, value, options) = (self.core(), Whatever::given(options.value())?, Some(&**options));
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
        Ok(RawRotation(if flag(options, "mustExist")? { rotation.must_exist() } else { rotation }))
    }

    /// Carries a rotation out. It makes one new version, however often it is cut off and resumed.
    #[wasm_bindgen(js_name = rotateWith, skip_typescript)]
    pub fn rotate_with(&self, uri: &Uri, rotation: &RawRotation, options: JsValue) -> Promise {
        let rotation = rotation.0.clone();
        let uri = uri.text()?;
        self.run(options, |core| async move { answer(core.rotate_with(uri, &rotation).await) })
    }

    /// Merges `changes` into the newest version: a null removes its key, an object is merged into the one that is there, and
    /// other values replace theirs.
    #[wasm_bindgen(unchecked_return_type = "Promise<Change>")]
    pub fn patch(&self, uri: &Uri, changes: &Whatever, options: Option<CallOptions>) -> Promise {
        let (uri, changes) = (uri.text()?, changes.secret()?);
        self.run(options, |core| async move { answer(core.patch(uri, changes).await) })
    }

    /// Replaces a value. Fails with `CAS_CONFLICT` if another writer changed the secret meanwhile. With `mustExist`, it doesn't
    /// create a missing key, and the error names the nearest one.
    #[wasm_bindgen(unchecked_return_type = "Promise<Change>")]
    pub fn rotate(&self, uri: &Uri, value: &Whatever, options: Option<RotateOptions>) -> Promise {
        let must_exist = flag(options.as_deref(), "mustExist")?;
        let (uri, value) = (uri.text()?, value.secret()?);
        self.run(options, |core| async move {
            answer(if must_exist { core.rotate_existing(uri, value).await } else { core.rotate(uri, value).await })
        })
    }

    /// Deletes the newest version, or the one that `?version=` names. It can be undeleted.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn delete(&self, uri: &Uri, options: Option<CallOptions>) -> Promise {
        let uri = uri.text()?;
        self.run(options, |core| async move { answer(core.delete(uri).await) })
    }

    /// Makes deleted versions readable again.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn undelete(&self, uri: &Uri, versions: &Numbers, options: Option<CallOptions>) -> Promise {
        let (uri, versions) = (uri.text()?, versions.list()?);
        self.run(options, |core| async move { answer(core.undelete(uri, &versions).await) })
    }

    /// Destroys the data of these versions for good.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn destroy(&self, uri: &Uri, versions: &Numbers, options: Option<CallOptions>) -> Promise {
        let (uri, versions) = (uri.text()?, versions.list()?);
        self.run(options, |core| async move { answer(core.destroy(uri, &versions).await) })
    }

    /// Lists the versions of a secret, oldest first, without their data.
    #[wasm_bindgen(unchecked_return_type = "Promise<Versions>")]
    pub fn versions(&self, uri: &Uri, options: Option<CallOptions>) -> Promise {
        let uri = uri.text()?;
        self.run(options, |core| async move { answer(core.versions(uri).await) })
    }

    /// The metadata of a secret: its versions, settings and `customMetadata`.
    #[wasm_bindgen(unchecked_return_type = "Promise<Metadata>")]
    pub fn metadata(&self, uri: &Uri, options: Option<CallOptions>) -> Promise {
        let uri = uri.text()?;
        self.run(options, |core| async move { answer(core.metadata(uri).await) })
    }

    /// Sets the owner of a secret: `owner` in its `customMetadata`, whose other keys stay.
    #[wasm_bindgen(js_name = setOwner, unchecked_return_type = "Promise<void>")]
    pub fn set_owner(&self, uri: &Uri, owner: &Text, options: Option<CallOptions>) -> Promise {
        let (uri, owner) = (uri.text()?, owner.text("owner")?);
        self.run(options, |core| async move { answer(core.set_owner(uri, &owner).await) })
    }

    /// Lists the names in a folder, such as `openbao+kv2://secret/app/`.
    #[wasm_bindgen(unchecked_return_type = "Listed<Names, string>")]
    pub fn list(&self, prefix: &Prefix, options: Option<CallOptions>) -> Promise {
        let prefix = prefix.text()?;
        self.run(options, |core| async move { answer(all_of(&core, "names", core.list(prefix)).await) })
    }

    /// Finds the secrets below a prefix that have this text in their path, or in the name of their owner. Upper and lower case
    /// are the same.
    #[wasm_bindgen(unchecked_return_type = "Listed<Search, string>")]
    pub fn search(&self, prefix: &Prefix, text: &Text, options: Option<CallOptions>) -> Promise {
        let (prefix, text) = (prefix.text()?, text.text("text")?);
        self.run(options, |core| async move { answer(core.search(prefix, &text).await) })
    }

    /// Copies the newest version, or the one that `?version=` names, to another URI. Fails with `CAS_CONFLICT` if there is a
    /// secret, unless `overwrite` allows to add a version to it. With `allVersions`, the older versions are copied too.
    #[wasm_bindgen(unchecked_return_type = "Promise<Copied>")]
    pub fn copy(&self, from: &Uri, to: &Uri, options: Option<CopyOptions>) -> Promise {
        let copying = copying(options.as_deref())?;
        let (from, to) = (from.text()?, to.text()?);
        self.run(options, |core| async move { answer(core.copy_with(from, to, copying).await) })
    }

    /// Copies a secret as `copy` does, and then deletes what it copied, which can be undeleted.
    #[wasm_bindgen(js_name = "move", unchecked_return_type = "Promise<Copied>")]
    pub fn move_to(&self, from: &Uri, to: &Uri, options: Option<CopyOptions>) -> Promise {
        let copying = copying(options.as_deref())?;
        let (from, to) = (from.text()?, to.text()?);
        self.run(options, |core| async move { answer(core.move_with(from, to, copying).await) })
    }

    /// Watches a secret. Sends nothing yet.
    #[wasm_bindgen(skip_typescript)]
    pub fn watch(&self, uri: &Uri, options: &JsValue) -> Result<RawWatch, JsValue> {
        let mut watch = self.core().watch(uri.text()?).map_err(js_error)?;
        if let Some(every) = time(Some(options), "every")? {
            watch = watch.every(every);
        }
        Ok(RawWatch { client: self.clone(), watch: Rc::new(Cell::new(Some(watch))) })
    }

    /// Sends a request to any end point. Returns the JSON answer, or null if it is empty.
    #[wasm_bindgen(unchecked_return_type = "Promise<SecretValue>")]
    pub fn request(
        &self,
        method: &Text,
        path: &Path,
        #[wasm_bindgen(unchecked_optional_param_type = "Json | object")] body: JsValue,
        #[wasm_bindgen(unchecked_optional_param_type = "CallOptions")] options: Option<CallOptions>,
    ) -> Promise {
        let (method, path, body) = (method.text("method")?, path.text()?, Whatever::given(body)?);
        self.run(options, |core| async move { secret_value(core.request(&method, &path, body.as_ref()).await) })
    }

    /// Sends any request. `query` and `headers` are names and values in turn; the body is JSON or bytes.
    #[allow(clippy::too_many_arguments, reason = "client.js gives them names")]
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
        if let Some(json) = Whatever::given(json)? {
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

    /// Looks up the client's own token. This takes one use from a token with limited uses.
    #[wasm_bindgen(js_name = lookupSelf, unchecked_return_type = "Promise<TokenInfo>")]
    pub fn lookup_self(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, |core| async move { answer(core.lookup_self().await) })
    }

    /// Renews the client's own token. `increment` is its new time to live, in seconds.
    #[wasm_bindgen(js_name = renewSelf, unchecked_return_type = "Promise<Renewal>")]
    pub fn renew_self(&self, options: Option<IncrementOptions>) -> Promise {
        let increment = number(options.as_deref(), "increment")?;
        self.run(options, |core| async move { answer(core.renew_self(increment).await) })
    }

    /// Revokes the client's own token, and closes the client.
    #[wasm_bindgen(js_name = revokeSelf, unchecked_return_type = "Promise<void>")]
    pub fn revoke_self(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, |core| async move { answer(core.revoke_self().await) })
    }

    /// Closes the client, and first revokes its token if that is from a log-in. A token that was given stays valid.
    #[wasm_bindgen(js_name = logOut, unchecked_return_type = "Promise<void>")]
    pub fn log_out(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, |core| async move { answer(core.log_out().await) })
    }
}

/// What a secret is rotated to, and the id under which that is recorded.
#[wasm_bindgen(skip_typescript)]
pub struct RawRotation(Rotation);

#[wasm_bindgen]
impl RawRotation {
    /// Whoever has it can resume the rotation.
    #[wasm_bindgen(getter = operationId, skip_typescript)]
    #[must_use]
    pub fn operation_id(&self) -> String {
        self.0.operation_id().to_owned()
    }
}

/// A secret that is watched. `npm/client.js` makes an iterator of it.
#[wasm_bindgen(skip_typescript)]
pub struct RawWatch {
    client: Client,
    watch: Rc<Cell<Option<Watch>>>,
}

#[wasm_bindgen]
impl RawWatch {
    /// Waits for the next change. One call at a time; if it is aborted, the watch is over.
    #[wasm_bindgen(skip_typescript)]
    pub fn next(&self, options: JsValue) -> Promise {
        let watch = self.watch.clone();
        self.client.run(options, |core| async move {
            let mut own = watch.take().ok_or_else(|| js_error(Error::new(Code::Internal)))?;
            let change = core.next_change(&mut own).await;
            watch.set(Some(own));
            answer(change)
        })
    }
}

#[wasm_bindgen]
impl Kv2 {
    /// Reads the newest version, or the one that is named.
    #[wasm_bindgen(unchecked_return_type = "Promise<Secret>")]
    pub fn read(&self, path: &Path, options: Option<PinOptions>) -> Promise {
        let (version, demands) = (number(options.as_deref(), "version")?, reading(options.as_deref())?);
        let path = path.text()?;
        self.run(options, |core, mount| async move { secret(core.kv2_read(&mount, &path, version, demands).await) })
    }

    /// Writes a whole secret. With `cas`, only if that is the current version (0 for a new secret); such a write can be retried
    /// safely.
    #[wasm_bindgen(unchecked_return_type = "Promise<Written>")]
    pub fn write(&self, path: &Path, data: &Whatever, options: Option<CasOptions>) -> Promise {
        let cas = number(options.as_deref(), "cas")?;
        let (path, data) = (path.text()?, data.secret()?);
        self.run(options, |core, mount| async move { answer(core.kv2_write(&mount, &path, &data, cas).await) })
    }

    /// Merges an object into the newest version. With `cas`, that must be the newest one.
    #[wasm_bindgen(unchecked_return_type = "Promise<Change>")]
    pub fn patch(&self, path: &Path, changes: &Whatever, options: Option<CasOptions>) -> Promise {
        let cas = number(options.as_deref(), "cas")?;
        let (path, changes) = (path.text()?, changes.secret()?);
        self.run(options, |core, mount| async move { answer(core.kv2_patch(&mount, &path, &changes, cas).await) })
    }

    /// Deletes these versions, or the newest if there is no list. An empty list is refused.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn delete(&self, path: &Path, options: Option<DeleteOptions>) -> Promise {
        let versions = numbers(options.as_deref(), "versions")?;
        let path = path.text()?;
        self.run(options, |core, mount| async move {
            answer(match versions {
                Some(versions) => core.kv2_delete_versions(&mount, &path, &versions).await,
                None => core.kv2_delete_newest(&mount, &path).await,
            })
        })
    }

    /// Lists the versions of a secret, oldest first, without their data.
    #[wasm_bindgen(unchecked_return_type = "Promise<Versions>")]
    pub fn versions(&self, path: &Path, options: Option<CallOptions>) -> Promise {
        let path = path.text()?;
        self.run(options, |core, mount| async move { answer(core.kv2_versions(&mount, &path).await) })
    }

    /// Makes deleted versions readable again.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn undelete(&self, path: &Path, versions: &Numbers, options: Option<CallOptions>) -> Promise {
        let (path, versions) = (path.text()?, versions.list()?);
        self.run(options, |core, mount| async move { answer(core.kv2_undelete(&mount, &path, &versions).await) })
    }

    /// Destroys the data of these versions for good.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn destroy(&self, path: &Path, versions: &Numbers, options: Option<CallOptions>) -> Promise {
        let (path, versions) = (path.text()?, versions.list()?);
        self.run(options, |core, mount| async move { answer(core.kv2_destroy(&mount, &path, &versions).await) })
    }

    /// Deletes a secret with all its versions and its metadata, for good.
    #[wasm_bindgen(js_name = deleteKey, unchecked_return_type = "Promise<void>")]
    pub fn delete_key(&self, path: &Path, options: Option<CallOptions>) -> Promise {
        let path = path.text()?;
        self.run(options, |core, mount| async move { answer(core.kv2_delete_key(&mount, &path).await) })
    }

    /// The metadata of a secret: its versions, settings and `customMetadata`.
    #[wasm_bindgen(unchecked_return_type = "Promise<Metadata>")]
    pub fn metadata(&self, path: &Path, options: Option<CallOptions>) -> Promise {
        let path = path.text()?;
        self.run(options, |core, mount| async move { answer(core.kv2_metadata(&mount, &path).await) })
    }

    /// Changes the settings of a secret, and replaces `customMetadata` as a whole if the change names it. With `cas`, only if
    /// that is the version of the metadata.
    #[wasm_bindgen(js_name = writeMetadata, unchecked_return_type = "Promise<void>")]
    pub fn write_metadata(&self, path: &Path, change: &MetadataFields, options: Option<CasOptions>) -> Promise {
        let cas = number(options.as_deref(), "cas")?;
        let (path, change) = (path.text()?, change.change()?);
        self.run(
            options,
            |core, mount| async move { answer(core.kv2_write_metadata(&mount, &path, &change, cas).await) },
        )
    }

    /// Changes the settings of a secret, and the keys of `customMetadata` that the change names. A null removes its key.
    #[wasm_bindgen(js_name = patchMetadata, unchecked_return_type = "Promise<void>")]
    pub fn patch_metadata(&self, path: &Path, change: &MetadataFields, options: Option<CasOptions>) -> Promise {
        let cas = number(options.as_deref(), "cas")?;
        let (path, change) = (path.text()?, change.change()?);
        self.run(
            options,
            |core, mount| async move { answer(core.kv2_patch_metadata(&mount, &path, &change, cas).await) },
        )
    }

    /// The names of a secret's keys: an object whose values are null. With `depth`, objects in it are followed so many levels
    /// deep.
    #[wasm_bindgen(unchecked_return_type = "Promise<Secret>")]
    pub fn subkeys(&self, path: &Path, options: Option<SubkeysOptions>) -> Promise {
        let (version, demands) = (number(options.as_deref(), "version")?, reading(options.as_deref())?);
        let depth = number(options.as_deref(), "depth")?.unwrap_or_default();
        let path = path.text()?;
        self.run(options, |core, mount| async move {
            secret(core.kv2_subkeys(&mount, &path, version, depth, demands).await)
        })
    }

    /// Lists all secrets below a folder, or in the whole mount.
    #[wasm_bindgen(unchecked_return_type = "Listed<Names, string>")]
    pub fn scan(&self, folder: Option<Path>, options: Option<CallOptions>) -> Promise {
        let folder = name_of(folder)?;
        self.run(options, |core, mount| async move {
            let scan = core.kv2_scan(&mount, &folder).await;
            answer(scan.map(|scan| Listed("names", scan.keys, scan.is_complete)))
        })
    }

    /// The settings of the mount.
    #[wasm_bindgen(unchecked_return_type = "Promise<Kv2Config>")]
    pub fn config(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, |core, mount| async move { answer(core.kv2_config(&mount).await) })
    }

    /// Writes the settings of the mount. One that is missing gets its default.
    #[wasm_bindgen(js_name = writeConfig, unchecked_return_type = "Promise<void>")]
    pub fn write_config(&self, config: &ConfigFields, options: Option<CallOptions>) -> Promise {
        let config = config.config()?;
        self.run(options, |core, mount| async move { answer(core.kv2_write_config(&mount, &config).await) })
    }

    /// Lists the names in a folder, or at the top of the mount, with the metadata of each secret.
    #[wasm_bindgen(js_name = listDetailed, unchecked_return_type = "Listed<Entries, Entry>")]
    pub fn list_detailed(&self, folder: Option<Path>, options: Option<CallOptions>) -> Promise {
        let folder = name_of(folder)?;
        self.run(options, |core, mount| async move {
            let pages = core.kv2_list_detailed(&mount, &folder);
            answer(all_of(&core, "entries", pages).await)
        })
    }

    /// Lists the names in a folder, or at the top of the mount.
    #[wasm_bindgen(unchecked_return_type = "Listed<Names, string>")]
    pub fn list(&self, folder: Option<Path>, options: Option<CallOptions>) -> Promise {
        let folder = name_of(folder)?;
        self.run(
            options,
            |core, mount| async move { answer(all_of(&core, "names", core.kv2_list(&mount, &folder)).await) },
        )
    }
}

/// The name of a folder; that of the mount's top is empty.
fn name_of(folder: Option<Path>) -> Result<String, JsValue> {
    folder.map_or_else(|| Ok(String::new()), |folder| folder.text())
}

/// The name of the field with a list's items, the items, and whether the list is complete.
struct Listed<T>(&'static str, Vec<T>, bool);

impl<T: IntoJs> IntoJs for Listed<T> {
    fn into_js(self) -> Result<JsValue, JsValue> {
        let Self(field, items, is_complete) = self;
        Ok(record(&[(field, items.into_js()?), ("isComplete", is_complete.into())]))
    }
}

/// Fetches all pages.
async fn all_of<T>(core: &Core, field: &'static str, pages: Result<Pages<T>>) -> Result<Listed<T>> {
    let (mut pages, mut all) = (pages?, Vec::new());
    while let Some(page) = pages.next(core).await? {
        all.extend(page);
    }
    Ok(Listed(field, all, pages.is_complete()))
}
