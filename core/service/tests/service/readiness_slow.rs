//! Readiness while OpenBao is slow, on virtual time and with a background task like the native host's.

use crate::support;

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use baokit_core::config::{CacheConfig, Credential};
use baokit_core::{Client, Host};
use baokit_service::Enforcer;
use futures_util::future::select;
use serde_json::json;
use support::scenario::{self, Reply, World};
use support::{APP, caller, client, settings};

#[derive(Clone, Copy, PartialEq)]
enum Server {
    Quick,
    Slow,
    SlowAndRejectingLogins,
    SlowAndSealed,
    Sealed,
    Hung,
}

impl Server {
    fn delay(self) -> Duration {
        if matches!(self, Self::Quick | Self::Sealed) { Duration::ZERO } else { Duration::from_millis(1300) }
    }

    fn reply(self, target: &str) -> Reply {
        let is_sealed = matches!(self, Self::Sealed | Self::SlowAndSealed);
        let health = json!({
            "initialized": true, "sealed": is_sealed, "standby": false, "version": "2.7.2", "server_time_utc": 1,
        });
        match self {
            Self::Hung => Reply::Never,
            _ if target.starts_with("/v1/sys/health") => scenario::json(200, health.to_string()),
            Self::SlowAndRejectingLogins => scenario::permission_denied(),
            _ if target.ends_with("/login") => scenario::logged_in(1, 0),
            _ if target.starts_with("/v1/sys/internal/ui/mounts/") => {
                scenario::json(200, r#"{"data": {"type": "kv", "options": {"version": "2"}}}"#)
            }
            _ if target.starts_with("/access/") => scenario::json(200, r#"{"decision": false}"#),
            _ => scenario::nothing(),
        }
    }
}

struct Instance {
    world: World,
    server: Rc<Cell<Server>>,
    client: Arc<Client<World>>,
    enforcer: Enforcer<World>,
}

impl Instance {
    /// Waits for `seconds`, then checks readiness, which must take less than a second.
    async fn is_ready_after(&self, seconds: u64) -> bool {
        self.world.sleep(Duration::from_secs(seconds)).await;
        let start = self.world.elapsed();
        let result = self.enforcer.ready().await;
        assert!(self.world.elapsed() - start < Duration::from_secs(1));
        result.is_ok()
    }

    async fn slow_down(&self) {
        self.server.set(Server::Slow);
        assert!(!self.is_ready_after(0).await, "no patient probe has passed yet");
        assert!(self.is_ready_after(1).await);
    }
}

/// Runs `test` on an instance that has a PDP, and a cache without `stale_if_error`.
fn with_instance(test: impl AsyncFnOnce(&Instance)) {
    with_cache(CacheConfig::new(Duration::from_secs(60)), test);
}

fn with_cache(cache: CacheConfig, test: impl AsyncFnOnce(&Instance)) {
    let server = Rc::new(Cell::new(Server::Quick));
    let shared = server.clone();
    let world = World::slow(move |seen| (shared.get().delay(), shared.get().reply(&seen.target)));
    let builder = client().credential(Credential::app_role("role", "secret").unwrap());
    let builder = builder.cache(cache);
    let client = Arc::new(Client::new(world.clone(), builder.build().unwrap()));
    let (sender, probes) = mpsc::channel();
    let enforcer = Enforcer::new(client.clone(), world.clone(), settings(&[("SECRETS_ENFORCE_SCOPES", "false")]))
        .patient_probes(move |probe| sender.send(probe).unwrap());
    let instance = Instance { world, server, client, enforcer };
    let background = async {
        loop {
            if let Ok(probe) = probes.try_recv() {
                while instance.enforcer.probe_patiently(&probe).await {
                    assert!(probes.try_recv().is_err(), "a cluster has only one task");
                }
            }
            instance.world.sleep(Duration::from_millis(50)).await;
        }
    };
    instance.world.run(async {
        select(pin!(test(&instance)), pin!(background)).await;
    });
}

#[test]
fn slow_server_is_ready_within_five_seconds_and_stays_ready() {
    with_instance(async |instance| {
        instance.slow_down().await;
        assert!(instance.world.elapsed() < Duration::from_secs(5));
        for interval in [1, 1, 10, 30, 30, 30] {
            assert!(instance.is_ready_after(interval).await);
        }
        let metrics = instance.enforcer.render_metrics();
        assert!(metrics.contains("secrets_readiness_checks_total{ready=\"false\"} 1\n"), "{metrics}");
        assert!(metrics.contains("secrets_readiness_checks_total{ready=\"true\"} 7\n"), "{metrics}");
    });
}

#[test]
fn slow_server_becomes_unready_when_it_hangs_or_is_sealed() {
    for (failure, seconds) in [(Server::Hung, 7), (Server::SlowAndSealed, 7), (Server::Sealed, 1)] {
        with_instance(async |instance| {
            instance.slow_down().await;
            instance.server.set(failure);
            assert!(!instance.is_ready_after(seconds).await);
            for _ in 0..10 {
                assert!(!instance.is_ready_after(1).await);
            }
        });
    }
}

#[test]
fn slow_server_is_unready_while_it_rejects_the_login() {
    with_instance(async |instance| {
        instance.server.set(Server::SlowAndRejectingLogins);
        instance.client.lookup_self().await.unwrap_err();
        for _ in 0..60 {
            assert!(!instance.is_ready_after(1).await, "after {:?}", instance.world.elapsed());
        }
        instance.server.set(Server::Slow);
        assert!(instance.is_ready_after(45).await);
    });
}

#[test]
fn patient_probes_stop_after_a_slowdown_and_resume_with_the_next() {
    with_instance(async |instance| {
        instance.slow_down().await;
        instance.server.set(Server::Quick);
        assert!(instance.is_ready_after(62).await);
        instance.world.forget();
        instance.world.sleep(Duration::from_secs(10)).await;
        assert!(instance.world.seen().is_empty());
        instance.slow_down().await;
    });
}

#[test]
fn pdp_gets_current_attributes_from_a_slow_server() {
    for stale_if_error in [Duration::ZERO, Duration::from_secs(600)] {
        let cache = CacheConfig::new(Duration::from_secs(60)).stale_if_error(stale_if_error);
        with_cache(cache, async |instance| {
            instance.slow_down().await;
            for _ in 0..2 {
                instance.world.sleep(Duration::from_secs(15)).await;
                instance.world.forget();
                let error = instance.enforcer.get_credentials(APP, &caller()).await.unwrap_err();
                assert_eq!(error.code().as_str(), "SECRET_AUTHZ_FAILED", "{error}");
                assert!(instance.world.seen().iter().any(|seen| support::is_metadata_read(seen, "app")));
            }
        });
    }
}
