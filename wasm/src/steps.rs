//! Calls the application's steps of `rotateApplied`.

use baokit_core::{Apply, ApplyError, Secret, SecretValue, TestPlaceholder};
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

    /// Makes `value`, the argument of the next `test`, print as `placeholder`.
    #[wasm_bindgen(method, js_name = prepareTest)]
    fn prepare_test(this: &Steps, value: &JsValue, placeholder: &str);

    /// Returns `true` if the argument of the latest `test` was formatted.
    #[wasm_bindgen(method, js_name = wasFormatted)]
    fn was_formatted(this: &Steps) -> bool;
}

/// Adapts the application's steps to core's trait.
pub struct ForeignSteps {
    pub steps: Steps,
    pub placeholder: TestPlaceholder,
}

impl ForeignSteps {
    async fn run(&self, name: &str, arguments: Result<Vec<JsValue>, JsValue>) -> Result<JsValue, ApplyError> {
        let arguments = arguments.map_err(|_| ApplyError::new("the secret can't be passed to JavaScript"))?;
        call(&self.steps.bind(name, arguments)).await.map_err(ApplyError::new)
    }
}

impl Apply for ForeignSteps {
    async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("apply", old_and_new(old, new)).await.map(drop)
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        let new = new.to_js().inspect(|new| self.steps.prepare_test(new, self.placeholder.as_str()));
        let outcome = self.run("test", new.map(|new| vec![new])).await;
        if self.steps.was_formatted() {
            self.placeholder.mark_formatted();
        }
        self.placeholder.finish_test(outcome.is_ok());
        outcome.map(drop)
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run("undo", old_and_new(old, new)).await.map(drop)
    }

    fn can_create(&self) -> bool {
        self.steps.has_create()
    }

    async fn create(&self, old: Option<&Secret>, generated: &SecretValue) -> Result<SecretValue, ApplyError> {
        let created = self.run("create", old_and_new(old, generated)).await?;
        JsonArg::from(created).secret().map_err(|_| ApplyError::new("its result can't be stored as JSON"))
    }
}

fn old_and_new(old: Option<&Secret>, new: &SecretValue) -> Result<Vec<JsValue>, JsValue> {
    Ok(vec![old.cloned().to_js()?, new.to_js()?])
}
