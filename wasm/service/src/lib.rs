//! The Secrets API for JavaScript: the checks and endpoints of `baokit-service` over the platform's `fetch`.
//!
//! `npm/service.js` only converts between the platform's requests and responses and this module's.

mod audit;
mod events;
mod settings;
mod signatures;
mod tenants;

use std::sync::Arc;

use baokit_core::uri::{Engine, Provider};
use baokit_core::{Client, Host, Settings};
use baokit_service::api::{self, Body};
use baokit_service::policy::AnyStore;
use baokit_service::settings::{Language, binary_only, inline_rules, misspelled};
use baokit_service::{Code, Enforcer, Error, Operation, Outcome, SecretsApi};
use baokit_wasm_host::{
    ErrorTemplate, FetchHost, Header, Lookup, Promise, Supplier, js_error, secret_value, start, warn,
};
use wasm_bindgen::prelude::*;
use zeroize::Zeroizing;

use crate::audit::{AuditLog, collect_promises};
use crate::events::Events;
use crate::signatures::WebCrypto;
use crate::tenants::ReplayRecords;

#[wasm_bindgen]
extern "C" {
    /// Callbacks that `npm/service.js` provides.
    #[derive(Clone)]
    pub type Platform;

    /// Creates a `Response`.
    #[wasm_bindgen(method)]
    fn respond(this: &Platform, status: u16, headers: Vec<Header>, body: &[u8]) -> JsValue;
    /// Creates a `Response` with a streaming body.
    #[wasm_bindgen(method)]
    fn stream(this: &Platform, status: u16, headers: Vec<Header>, events: Events) -> JsValue;
    /// Creates a function that returns `true` if the signature is valid.
    #[wasm_bindgen(method)]
    fn verifier(this: &Platform, key: &str, algorithm: &str, message: &[u8], signature: &[u8]) -> JsValue;
}

/// The Secrets API with the settings of one environment.
#[wasm_bindgen]
pub struct Service {
    api: SecretsApi<FetchHost, AnyStore<FetchHost>>,
    client: Arc<Client<FetchHost>>,
    host: FetchHost,
    platform: Platform,
    audit_log: AuditLog,
}

#[wasm_bindgen]
impl Service {
    /// Creates the service. `names` lists all variables in `env`.
    #[wasm_bindgen(constructor)]
    pub fn new(
        env: &Lookup,
        names: Vec<String>,
        transport: JsValue,
        supplier: &Supplier,
        platform: Platform,
        audit_log: AuditLog,
        records: &ReplayRecords,
    ) -> Result<Service, JsValue> {
        binary_only(&names, &[], Language::JavaScript).iter().for_each(|warning| warn(warning));
        misspelled(names, &[]).iter().for_each(|warning| warn(warning));
        let client = baokit_wasm_host::settings(None, &[], None, None, Some(env), Some(supplier))?;
        // The Node transport is only for OpenBao: the issuer and the PDP may be behind the proxy of `fetch`.
        let fetch = if transport.is_function() { transport.clone() } else { JsValue::UNDEFINED };
        let host = FetchHost::new(fetch, supplier, &client)?;
        let enforced = settings::read(env)?;
        let warnings = client.warnings().iter().map(|it| format!("{}: {}", it.code().as_str(), it.text()));
        for warning in warnings.chain(enforced.warnings().into_iter().map(str::to_owned)) {
            warn(&warning);
        }
        let client_host = FetchHost::new(transport, supplier, &client)?.with_connection_settings(&client)?;
        let client = Arc::new(Client::new(client_host, client));
        let shared = env.text("SECRETS_STORE")?;
        let store = match AnyStore::from_lookup(&client, |_| shared.clone()).map_err(js_error)? {
            AnyStore::Memory(_) => AnyStore::Memory(records.store()),
            store => store,
        };
        let rules = enforced.policy.as_deref().map(inline_rules).transpose().map_err(js_error)?;
        let mut enforcer = Enforcer::try_with_store(client.clone(), host.clone(), enforced, store).map_err(js_error)?;
        if let Some(warning) = enforcer.store_warning() {
            warn(warning);
        }
        if let Some(rules) = rules {
            enforcer = enforcer.rules(&rules).map_err(js_error)?;
            enforcer.rule_warnings().iter().for_each(|warning| warn(warning));
        }
        let enforcer = enforcer.sink(audit_log.clone()).signatures(WebCrypto(platform.clone()));
        let api = SecretsApi::new(Arc::new(enforcer)).only_local_without_auth();
        if client.settings().keeps_token_alive() || (serves_leases(client.settings()) && host.wakes_across_tasks()) {
            baokit_wasm_host::keep_token_alive(client.clone())?;
        }
        Ok(Self { api, client, host, platform, audit_log })
    }

    /// Identifies whose secrets the service serves. Credentials and checks are not part of it.
    #[must_use]
    pub fn tenant(&self) -> String {
        let client = self.client.settings();
        let nodes: Vec<_> = client.nodes().iter().map(|node| node.as_str()).collect();
        let mounts: Vec<_> = client.tenant().mounts().iter().map(|mount| mount.wire()).collect();
        format!("{:?}", (&self.api.enforcer().settings().tenant_id, nodes, client.namespace(), mounts))
    }

    /// Returns `true` if logins call the supplier.
    #[wasm_bindgen(js_name = usesSupplier)]
    #[must_use]
    pub fn uses_supplier(&self) -> bool {
        self.host.token_function().is_function()
    }

    /// Returns the value of `AUDIT_REQUIRED`.
    #[wasm_bindgen(js_name = requiresAudit)]
    #[must_use]
    pub fn requires_audit(&self) -> bool {
        self.api.enforcer().settings().audit_required
    }

    /// Returns the client's timeout, in milliseconds.
    #[must_use]
    pub fn timeout(&self) -> f64 {
        self.client.settings().deadline().as_secs_f64() * 1000.0
    }

    /// Wipes the token and stops renewing it, closes the connections, and ends event streams at their next keep-alive.
    /// The token isn't revoked, since that would revoke the callers' leases.
    pub fn close(&self) {
        self.client.close();
        self.client.host().disconnect();
        self.host.disconnect();
    }

    /// Handles a request. `path` and `query` are percent-encoded. `peer` is the remote address, if it is known.
    /// The promises of the request's audit events are added to the array `pending`.
    #[expect(clippy::too_many_arguments, reason = "JavaScript passes the parts of a request separately")]
    pub fn handle(
        &self,
        method: String,
        path: String,
        query: String,
        headers: Vec<Header>,
        body: Vec<u8>,
        peer: Option<String>,
        pending: JsValue,
    ) -> Promise {
        self.audit_log.count_failures(self.api.enforcer().audit().metrics());
        let (api, host, platform) = (self.api.clone(), self.host.clone(), self.platform.clone());
        let body = Zeroizing::new(body);
        let work = async move {
            let headers: Vec<_> = headers.into_iter().map(Header::into_parts).collect();
            let mut request = api::Request::new(&method, &path, &query);
            set_sender(&mut request, &headers, peer);
            request.body = body;
            let response = collect_promises(pending, api.handle(request)).await;
            Ok(to_js_response(&platform, response, host))
        };
        Ok(start(work, JsValue::UNDEFINED, self.host.token_function()))
    }

    /// Reads a secret on behalf of the sender of a request to one of the application's own endpoints.
    /// The promises of its audit events are added to the array `pending`.
    pub fn read(
        &self,
        uri: String,
        method: String,
        path: String,
        headers: Vec<Header>,
        peer: Option<String>,
        pending: JsValue,
    ) -> Promise {
        let api = self.api.clone();
        let work = async move {
            let headers: Vec<_> = headers.into_iter().map(Header::into_parts).collect();
            let mut request = api::Request::new(&method, &path, "");
            set_sender(&mut request, &headers, peer);
            match collect_promises(pending, api.run(request, &uri, Operation::Read)).await {
                Ok(Outcome::Value(found)) => secret_value(Ok(found.value)),
                Ok(_) => Ok(JsValue::UNDEFINED),
                Err(error) => Err(to_js_error(&error)),
            }
        };
        Ok(start(work, JsValue::UNDEFINED, self.host.token_function()))
    }

    /// Returns the response to a request from `origin` whose body `npm/upload.js` rejected for `reason`.
    #[must_use]
    pub fn reject(&self, reason: &str, origin: Option<String>) -> JsValue {
        let code = match reason {
            "too-large" => Code::BodyTooLarge,
            "timeout" => Code::BodyTimeout,
            _ => Code::Overloaded,
        };
        let response = self.api.share(origin.as_deref(), self.api.turn_away(code));
        to_js_response(&self.platform, response, self.host.clone())
    }
}

/// Returns the limits for request bodies: the maximum size, the size of a small body and the memory budget in bytes,
/// and the timeout in milliseconds.
#[wasm_bindgen(js_name = bodyLimits)]
#[must_use]
pub fn body_limits() -> Vec<usize> {
    let timeout = usize::try_from(api::Request::BODY_TIMEOUT.as_millis()).unwrap_or(usize::MAX);
    vec![api::Request::MAX_BODY, api::Request::SMALL_BODY, api::Request::MAX_BODY_MEMORY, timeout]
}

/// Sets the headers and the remote address of a request.
fn set_sender<'a>(request: &mut api::Request<'a>, headers: &'a [(String, String)], peer: Option<String>) {
    request.set_joined_headers(headers.iter().map(|(name, values)| (name.as_str(), values.as_str())));
    request.peer = peer.and_then(|peer| peer.parse().ok());
}

/// Converts a service error into a `BaokitError`. Enforcement errors have codes that aren't in core's table.
fn to_js_error(error: &Error) -> JsValue {
    if let Some(error) = error.core() {
        return js_error(error.clone());
    }
    let (code, text) = (error.code(), error.to_string());
    let (family, status) = (if code.is_refusal() { "policy" } else { "server" }, code.status());
    let (name, advice) = (code.as_str(), error.advice());
    ErrorTemplate::new(&text, name, family, status, status == 503, advice, None, None, 0, JsValue::UNDEFINED).create()
}

fn to_js_response(platform: &Platform, response: api::Response, host: FetchHost) -> JsValue {
    if let Some(error) = response.failure.filter(|error| error.code().status() >= 500) {
        warn(&format!("a request failed: {}", error.without_path()));
    }
    let headers = response.headers.iter().map(|(name, value)| Header::new(name, value)).collect();
    match response.body {
        Body::Bytes(body) => platform.respond(response.status, headers, &body),
        Body::Events(subscription) => platform.stream(response.status, headers, Events::new(host, subscription)),
        _ => platform.respond(response.status, headers, &[]),
    }
}

/// Returns `true` if callers can obtain leases, which expire with the service's token.
fn serves_leases(settings: &Settings) -> bool {
    settings.provider() == Provider::OpenBao
        && settings.tenant().mounts().iter().any(|mount| mount.wire().starts_with(Engine::Database.scheme()))
}
