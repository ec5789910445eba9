//! DPoP and readiness in a service that started while its clock was ahead.

use std::sync::Arc;
use std::time::Duration;

use baokit_core::{Client, Host, Now};
use baokit_service::api::Request;
use baokit_service::policy::replay::check_proof;
use baokit_service::policy::{MemoryStore, Store};
use baokit_service::{Enforcer, Result, SecretsApi};
use serde_json::json;

use crate::support::scenario::{self, World};
use crate::support::{OPEN, caller, client, settings};

struct Corrected {
    world: World,
    store: Arc<MemoryStore>,
    api: SecretsApi<World, Arc<MemoryStore>>,
}

impl Corrected {
    fn by(seconds: u64) -> Self {
        let health =
            json!({"initialized": true, "sealed": false, "standby": true, "version": "2.7.2", "server_time_utc": 1});
        let world = World::new(move |_| scenario::json(200, health.to_string()));
        let store = Arc::new(MemoryStore::new());
        store.begin(Now { wall: world.now().wall + Duration::from_secs(seconds), ..world.now() });
        let client = Arc::new(Client::new(world.clone(), client().build().unwrap()));
        let enforcer = Enforcer::with_store(client, world.clone(), settings(OPEN), store.clone());
        Self { world, store, api: SecretsApi::new(Arc::new(enforcer)) }
    }

    /// Checks a proof that was issued `age` seconds ago.
    fn prove(&self, jti: &str, age: u64) -> Result<()> {
        let now = self.world.now();
        let until = now.wall + Duration::from_secs(60 - age);
        self.world.run(check_proof(&self.store, &caller(), ("key", jti), until, now))
    }

    fn readiness(&self) -> u16 {
        self.world.run(self.api.handle(Request::new("GET", "/readyz", ""))).status
    }
}

#[test]
fn service_with_dpop_is_unready_until_the_clock_catches_up() {
    let service = Corrected::by(3600);
    let error = service.prove("first", 0).unwrap_err();
    assert_eq!(service.readiness(), 503);
    assert_eq!(error.code().as_str(), "CLOCK_SET_BACK");
    assert!(error.to_string().contains("for 3600 s"), "{error}");
    assert_eq!(service.world.run(service.api.enforcer().ready()).unwrap_err().code(), error.code());

    service.world.pass(3600);
    assert_eq!(service.readiness(), 200);
    service.prove("second", 0).unwrap();
    for (jti, age) in [("second", 0), ("from before the start", 1)] {
        assert_eq!(service.prove(jti, age).unwrap_err().code().as_str(), "DPOP_PROOF_REPLAYED");
    }
}

#[test]
fn service_without_dpop_stays_ready() {
    assert_eq!(Corrected::by(3600).readiness(), 200);
}

#[test]
fn small_step_delays_proofs_without_failing_readiness() {
    let service = Corrected::by(2);
    assert!(service.prove("first", 0).unwrap_err().is_retryable());
    assert_eq!(service.readiness(), 200);
    service.world.pass(2);
    service.prove("second", 0).unwrap();
}
