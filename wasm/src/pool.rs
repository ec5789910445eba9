//! Core's rules for connection pools, which `npm/pg.js` applies.

use std::rc::Rc;
use std::time::Duration;

use baokit_core::pool::{self, Attempts, Checkout, Login, PoolCredential};
use baokit_wasm_host::{FetchHost, Promise, js_error};
use wasm_bindgen::prelude::*;

use crate::client::Client;

/// A kept credential as one connection pool uses it. See [`PoolCredential`] for the methods.
#[wasm_bindgen(skip_typescript)]
pub struct RawPool {
    client: Client,
    pool: Rc<PoolCredential<FetchHost>>,
}

/// The user and password of one connection.
#[wasm_bindgen(skip_typescript)]
pub struct RawLogin(Rc<Login>);

/// The failed logins of one checkout.
#[wasm_bindgen(skip_typescript)]
pub struct RawAttempts {
    attempts: Rc<Attempts>,
    rejected: Option<Rc<Login>>,
}

impl RawPool {
    pub(crate) fn new(client: Client, pool: PoolCredential<FetchHost>) -> Self {
        Self { client, pool: Rc::new(pool) }
    }
}

#[wasm_bindgen]
#[allow(missing_docs, reason = "core documents these methods")]
impl RawPool {
    #[wasm_bindgen(getter, js_name = checkQuery, skip_typescript)]
    pub fn check_query(&self) -> String {
        pool::CHECK_QUERY.to_owned()
    }

    #[wasm_bindgen(getter, js_name = ownershipQuery, skip_typescript)]
    pub fn ownership_query(&self) -> String {
        pool::OWNERSHIP_QUERY.to_owned()
    }

    #[wasm_bindgen(getter, js_name = maintenanceInterval, skip_typescript)]
    pub fn maintenance_interval(&self) -> f64 {
        milliseconds(pool::MAINTENANCE_INTERVAL)
    }

    #[wasm_bindgen(getter, js_name = probeTimeout, skip_typescript)]
    pub fn probe_timeout(&self) -> f64 {
        milliseconds(pool::PROBE_TIMEOUT)
    }

    #[wasm_bindgen(getter, js_name = maxLogins, skip_typescript)]
    pub fn max_logins(&self) -> u32 {
        pool::MAX_LOGINS
    }

    #[wasm_bindgen(js_name = isRejectedLogin, skip_typescript)]
    pub fn is_rejected_login(&self, sqlstate: &str, message: &str) -> bool {
        pool::is_rejected_login(Some(sqlstate), message)
    }

    #[wasm_bindgen(skip_typescript)]
    pub fn login(&self) -> Result<Option<RawLogin>, JsValue> {
        Ok(self.pool.login().map_err(js_error)?.map(Rc::new).map(RawLogin))
    }

    #[wasm_bindgen(skip_typescript)]
    pub fn probe(&self) -> Result<Option<RawLogin>, JsValue> {
        Ok(self.pool.probe().map_err(js_error)?.map(Rc::new).map(RawLogin))
    }

    #[wasm_bindgen(js_name = probeFailed, skip_typescript)]
    pub fn probe_failed(&self) {
        self.pool.probe_failed();
    }

    #[wasm_bindgen(skip_typescript)]
    pub fn accept(&self, login: &RawLogin) {
        self.pool.accept(&login.0);
    }

    #[wasm_bindgen(skip_typescript)]
    pub fn attempts(&self) -> RawAttempts {
        RawAttempts { attempts: Rc::default(), rejected: None }
    }

    #[wasm_bindgen(skip_typescript)]
    pub fn recover(&self, attempts: &mut RawAttempts, options: JsValue) -> Promise {
        let (pool, rejected, attempts) = (self.pool.clone(), attempts.rejected.take(), attempts.attempts.clone());
        self.client.run(options, |_| async move {
            pool.recover(&attempts, rejected.as_deref()).await.map(|()| JsValue::UNDEFINED).map_err(js_error)
        })
    }

    #[wasm_bindgen(js_name = checkOut, skip_typescript)]
    pub fn check_out(&self, login: &RawLogin) -> Result<String, JsValue> {
        self.pool.check_out(&login.0).map(Checkout::as_str).map(str::to_owned).map_err(js_error)
    }

    #[wasm_bindgen(js_name = checkIn, skip_typescript)]
    pub fn check_in(&self, login: &RawLogin) -> bool {
        self.pool.check_in(&login.0)
    }

    #[wasm_bindgen(js_name = checkFailed, skip_typescript)]
    pub fn check_failed(&self) {
        self.pool.check_failed();
    }

    #[wasm_bindgen(js_name = oldestGeneration, skip_typescript)]
    pub fn oldest_generation(&self) -> Result<u64, JsValue> {
        self.pool.oldest_generation().map_err(js_error)
    }

    #[wasm_bindgen(js_name = ownershipCheck, skip_typescript)]
    pub fn ownership_check(&self) -> Option<RawLogin> {
        self.pool.ownership_check().map(Rc::new).map(RawLogin)
    }

    #[wasm_bindgen(js_name = recordOwnership, skip_typescript)]
    pub fn record_ownership(&self, login: &RawLogin, session_user: &str, objects: u32) {
        self.pool.record_ownership(&login.0, session_user, objects.into());
    }
}

#[wasm_bindgen]
#[allow(missing_docs, reason = "core documents these methods")]
impl RawLogin {
    #[wasm_bindgen(getter, skip_typescript)]
    pub fn username(&self) -> String {
        self.0.username().to_owned()
    }

    #[wasm_bindgen(getter, skip_typescript)]
    pub fn generation(&self) -> u64 {
        self.0.generation()
    }

    #[wasm_bindgen(js_name = exposePassword, skip_typescript)]
    pub fn expose_password(&self) -> String {
        self.0.expose_password().to_owned()
    }

    #[wasm_bindgen(js_name = queryFailed, skip_typescript)]
    pub fn query_failed(&self, sqlstate: &str) {
        self.0.query_failed(sqlstate);
    }
}

#[wasm_bindgen]
impl RawAttempts {
    /// Takes the rejected login for the next `recover`, since an optional argument can't be borrowed.
    #[wasm_bindgen(skip_typescript)]
    pub fn reject(&mut self, login: &RawLogin) {
        self.rejected = Some(login.0.clone());
    }
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1000.0
}
