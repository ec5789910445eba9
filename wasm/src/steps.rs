//! Calls the application's steps of `rotateApplied`.

use baokit_core::{Apply, ApplyError, Secret, SecretValue};
use baokit_wasm_host::call;
use wasm_bindgen::prelude::*;

use crate::results::ToJs;
use crate::shapes::JsonArg;

#[wasm_bindgen]
extern "C" {
    /// The application's steps, wrapped by `npm/steps.js`.
    pub type Steps;

    /// Returns a function that calls the step `name` with these arguments.
    #[wasm_bindgen(method)]
    fn bind(this: &Steps, name: &str, arguments: Vec<JsValue>) -> JsValue;

    #[wasm_bindgen(method, getter = hasCreate)]
    fn has_create(this: &Steps) -> bool;
}

impl Steps {
    async fn run(&self, name: &str, arguments: Result<Vec<JsValue>, JsValue>) -> Result<JsValue, ApplyError> {
        let arguments = arguments.map_err(|_| ApplyError::new("the secret can't be passed to JavaScript"))?;
        call(&self.bind(name, arguments)).await.map_err(ApplyError::new)
    }
}

impl Apply for Steps {
    async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("apply", old_and_new(old, new)).await.map(drop)
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("test", new.to_js().map(|new| vec![new])).await.map(drop)
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("undo", old_and_new(old, new)).await.map(drop)
    }

    fn can_create(&self) -> bool {
        self.has_create()
    }

    async fn create(&self, old: Option<&Secret>, generated: &SecretValue) -> Result<SecretValue, ApplyError> {
        let created = self.run("create", old_and_new(old, generated)).await?;
        JsonArg::from(created).secret().map_err(|_| ApplyError::new("its result can't be stored as JSON"))
    }
}

fn old_and_new(old: Option<&Secret>, new: &SecretValue) -> Result<Vec<JsValue>, JsValue> {
    Ok(vec![old.cloned().to_js()?, new.to_js()?])
}
