//! Manages AppRole roles, role IDs and secret IDs.

use baokit_core::sys::AppRole as CoreAppRole;
use baokit_wasm_host::{FetchHost, Promise, js_error};
use wasm_bindgen::prelude::*;

use super::Handle;
use super::shapes::{Number, RoleFields, parse_duration};
use crate::results::js_result;
use crate::shapes::{CallOptions, Text};

/// The AppRole operations for one mount.
#[wasm_bindgen]
pub struct AppRole(pub(super) Handle);

impl AppRole {
    /// Like [`Client::run`](crate::Client::run), but passes core's operations for this handle.
    fn run(
        &self,
        options: impl Into<JsValue>,
        operation: impl AsyncFnOnce(CoreAppRole<'_, FetchHost>) -> Promise + 'static,
    ) -> Promise {
        self.0.client().run(options, |core| {
            let handle = self.0.with_client(core);
            async move { operation(handle.app_role().map_err(js_error)?).await }
        })
    }
}

#[wasm_bindgen]
impl AppRole {
    /// Lists the names of the roles.
    #[wasm_bindgen(unchecked_return_type = "Promise<string[]>")]
    pub fn roles(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |app_role| js_result(app_role.roles().await))
    }

    /// Reads a role.
    #[wasm_bindgen(unchecked_return_type = "Promise<Role>")]
    pub fn role(&self, name: &Text, options: Option<CallOptions>) -> Promise {
        let name = name.text("name")?;
        self.run(options, async move |app_role| js_result(app_role.role(&name).await))
    }

    /// Creates or updates a role. Its role ID and existing secret IDs stay valid.
    #[wasm_bindgen(js_name = putRole, unchecked_return_type = "Promise<void>")]
    pub fn put_role(&self, name: &Text, role: &RoleFields, options: Option<CallOptions>) -> Promise {
        let (name, role) = (name.text("name")?, role.read()?);
        self.run(options, async move |app_role| js_result(app_role.put_role(&name, &role).await))
    }

    /// Deletes a role and its secret IDs.
    #[wasm_bindgen(js_name = deleteRole, unchecked_return_type = "Promise<void>")]
    pub fn delete_role(&self, name: &Text, options: Option<CallOptions>) -> Promise {
        let name = name.text("name")?;
        self.run(options, async move |app_role| js_result(app_role.delete_role(&name).await))
    }

    /// Reads a role's ID.
    #[wasm_bindgen(js_name = roleId, unchecked_return_type = "Promise<SecretValue>")]
    pub fn role_id(&self, name: &Text, options: Option<CallOptions>) -> Promise {
        let name = name.text("name")?;
        self.run(options, async move |app_role| js_result(app_role.role_id(&name).await))
    }

    /// Creates a secret ID.
    #[wasm_bindgen(js_name = secretId, unchecked_return_type = "Promise<SecretId>")]
    pub fn secret_id(&self, name: &Text, options: Option<CallOptions>) -> Promise {
        let name = name.text("name")?;
        self.run(options, async move |app_role| js_result(app_role.secret_id(&name).await))
    }

    /// Creates a secret ID and wraps it for `ttl` seconds, for delivery to the application that unwraps it.
    #[wasm_bindgen(js_name = wrappedSecretId, unchecked_return_type = "Promise<Wrapped>")]
    pub fn wrapped_secret_id(&self, name: &Text, ttl: &Number, options: Option<CallOptions>) -> Promise {
        let (name, ttl) = (name.text("name")?, parse_duration(ttl, "ttl")?);
        self.run(options, async move |app_role| js_result(app_role.wrapped_secret_id(&name, ttl).await))
    }

    /// Lists the accessors of a role's secret IDs.
    #[wasm_bindgen(js_name = secretIdAccessors, unchecked_return_type = "Promise<string[]>")]
    pub fn secret_id_accessors(&self, name: &Text, options: Option<CallOptions>) -> Promise {
        let name = name.text("name")?;
        self.run(options, async move |app_role| js_result(app_role.secret_id_accessors(&name).await))
    }

    /// Looks up the expiry of a secret ID by its accessor.
    #[wasm_bindgen(js_name = secretIdInfo, unchecked_return_type = "Promise<SecretIdInfo>")]
    pub fn secret_id_info(&self, name: &Text, accessor: &Text, options: Option<CallOptions>) -> Promise {
        let (name, accessor) = (name.text("name")?, accessor.text("accessor")?);
        self.run(options, async move |app_role| js_result(app_role.secret_id_info(&name, &accessor).await))
    }

    /// Destroys a secret ID by its accessor.
    #[wasm_bindgen(js_name = destroySecretId, unchecked_return_type = "Promise<void>")]
    pub fn destroy_secret_id(&self, name: &Text, accessor: &Text, options: Option<CallOptions>) -> Promise {
        let (name, accessor) = (name.text("name")?, accessor.text("accessor")?);
        self.run(options, async move |app_role| js_result(app_role.destroy_secret_id(&name, &accessor).await))
    }
}
