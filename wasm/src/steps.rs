//! Calls the application's steps of `rotateApplied`.

use baokit_core::{Apply, ApplyError, Secret, SecretValue};
use baokit_wasm_host::call;
use wasm_bindgen::prelude::*;

use crate::results::ToJs;

#[wasm_bindgen]
extern "C" {
    /// The application's steps, wrapped by `npm/steps.js`.
    pub type Steps;

    /// Returns a function that calls the step `name` with these arguments.
    #[wasm_bindgen(method)]
    fn bind(this: &Steps, name: &str, arguments: Vec<JsValue>) -> JsValue;
}

impl Steps {
    async fn run(&self, name: &str, arguments: Result<Vec<JsValue>, JsValue>) -> Result<(), ApplyError> {
        let arguments = arguments.map_err(|_| ApplyError::new("the secret can't be passed to JavaScript"))?;
        call(&self.bind(name, arguments)).await.map(drop).map_err(ApplyError::new)
    }
}

impl Apply for Steps {
    async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("apply", old_and_new(old, new)).await
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("test", new.to_js().map(|new| vec![new])).await
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("undo", old_and_new(old, new)).await
    }
}

fn old_and_new(old: Option<&Secret>, new: &SecretValue) -> Result<Vec<JsValue>, JsValue> {
    Ok(vec![old.cloned().to_js()?, new.to_js()?])
}
