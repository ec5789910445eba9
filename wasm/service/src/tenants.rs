//! What `npm/tenants.js` needs to keep one service for each set of settings.

use std::time::Duration;

use baokit_core::{Code, Error, Now};
use baokit_service::policy::{Key, MemoryStore, Store};
use baokit_service::settings::{Checks, names};
use baokit_wasm_host::{Lookup, js_error};
use wasm_bindgen::prelude::*;

use crate::settings::with_lookup;

/// The used proofs and tokens of all services that have no `SECRETS_STORE`.
#[wasm_bindgen]
pub struct ReplayRecords(MemoryStore);

#[wasm_bindgen]
impl ReplayRecords {
    /// Creates empty records that reject proofs issued before `since`, in seconds since the Unix epoch.
    #[wasm_bindgen(constructor)]
    pub fn new(since: u32) -> Self {
        let store = MemoryStore::new();
        store.begin(Now { monotonic: Duration::ZERO, wall: Duration::from_secs(since.into()) });
        Self(store)
    }

    /// Returns a store with these records and its own permits.
    pub(crate) fn store(&self) -> MemoryStore {
        self.0.sharing_replay_records()
    }
}

/// Returns the variables of the client and the service.
#[wasm_bindgen(js_name = settingNames)]
pub fn setting_names() -> Vec<String> {
    names().into_iter().collect()
}

/// Returns a hash of serialized settings.
#[wasm_bindgen]
pub fn digest(settings: &str) -> String {
    Key::of("settings", &[Some(settings)]).to_hex()
}

/// Fails if a check is on in `process` and off in `given`.
#[wasm_bindgen(js_name = requireChecks)]
pub fn require_checks(process: &Lookup, given: &Lookup) -> Result<(), JsValue> {
    let checks = |env| with_lookup(env, |lookup| Checks::from_lookup(lookup));
    let Some(check) = checks(process)?.missing_in(&checks(given)?) else { return Ok(()) };
    let reason = "process.env enables this check, and the settings passed with the connection would turn it off: \
                  enable it there too, or remove it from process.env";
    Err(js_error(Error::new(Code::InvalidSetting).about(check).because(reason)))
}
