//! The backoff for rejected logins, on virtual time.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

use std::cell::Cell;
use std::rc::Rc;

use baokit_core::config::Credential;
use baokit_core::http::FailureKind;
use baokit_core::{Client, Code, Host};
use futures_util::future::join;

use crate::scenario::{CANARY_WRAP, Reply, SECOND, Seen, World, errors, json, permission_denied, secret};

const URI: &str = "openbao+kv2://secret/app/api#token";
const JWT_FILE: &str = "/run/jwt";

/// The seconds at which a rejected credential is sent in the first 40 minutes, if its auth method has a lockout.
const SCHEDULE: [u64; 5] = [0, 2, 120, 1080, 2040];
/// The same for an application that calls every 10 s.
const ON_CALLS: [u64; 5] = [0, 10, 130, 1090, 2050];

type Behaviour = fn() -> Option<Reply>;

const ACCEPT: Behaviour = || None;
const REJECT: Behaviour = || Some(errors(400, "invalid role or secret ID"));
const LOSE: Behaviour = || Some(Reply::Fail(FailureKind::AfterSend));

fn is_attempt(seen: &Seen) -> bool {
    seen.target.contains("/login") || seen.header("x-vault-inline-auth-path").is_some()
}

/// A three-node cluster whose response to login attempts can be changed, and a client.
struct Setup {
    world: World,
    client: Client<World>,
    behaviour: Rc<Cell<Behaviour>>,
}

impl Setup {
    fn new(credential: Credential, behaviour: Behaviour) -> Self {
        let behaviour = Rc::new(Cell::new(behaviour));
        let shared = behaviour.clone();
        let world = World::new(move |seen| match is_attempt(seen).then(shared.get()).flatten() {
            Some(reply) => reply,
            None if seen.target.ends_with("/unwrap") => json(200, r#"{"data":{"secret_id":"unwrapped"}}"#),
            None if seen.target.contains("/login") => {
                json(200, r#"{"auth":{"client_token":"t","lease_duration":600,"renewable":false}}"#)
            }
            None => secret(1),
        });
        world.put_file(JWT_FILE, "first");
        let client = world.client(World::app_role(3).credential(credential));
        Self { world, client, behaviour }
    }

    fn read(&self) -> baokit_core::Result<()> {
        self.world.run(self.client.read(URI)).map(drop)
    }

    /// Makes eight concurrent calls every `step` seconds, for `seconds`.
    fn keep_calling(&self, seconds: u64, step: u64) {
        for _ in 0..seconds / step {
            let uris: Vec<_> = (0..8).map(|number| format!("openbao+kv2://secret/app/{number}")).collect();
            self.world.run_all(uris.iter().map(|uri| self.client.read(uri)));
            self.world.run(self.world.sleep(SECOND * u32::try_from(step).unwrap() + SECOND / 1000));
        }
    }

    /// Returns the second of each login attempt, counted from the first.
    fn attempts(&self) -> Vec<u64> {
        let times: Vec<_> = self.world.seen().into_iter().filter(is_attempt).map(|seen| seen.at).collect();
        times.iter().map(|at| (*at - times[0]).as_secs()).collect()
    }
}

fn app_role() -> Credential {
    Credential::app_role("role", "canary").unwrap()
}

fn plain_and_inline(credential: Credential) -> [Credential; 2] {
    [credential.clone(), credential.inline()]
}

#[test]
fn rejected_credential_is_sent_three_times_then_every_16_minutes() {
    let ldap = Credential::user_pass("ann", "canary").unwrap().at("ldap").unwrap();
    let others = [
        Credential::app_role_id("role").unwrap(),
        Credential::wrapped_app_role("role", CANARY_WRAP, None).unwrap(),
        app_role().in_namespace("team").unwrap(),
    ];
    for credential in [app_role(), ldap].into_iter().flat_map(plain_and_inline).chain(others) {
        let name = format!("{credential:?}");
        let setup = Setup::new(credential, REJECT);
        setup.keep_calling(2400, 10);
        assert_eq!(setup.attempts(), ON_CALLS, "{name}");
    }
}

#[test]
fn call_during_backoff_fails_immediately_and_names_next_attempt() {
    let locked: Behaviour = || Some(errors(403, "failed to perform inline authentication: permission denied"));
    for (behaviour, delay, lockout) in [(REJECT, 2, "to avoid a lockout"), (locked, 1, "sys/locked-users")] {
        for credential in plain_and_inline(app_role()) {
            let setup = Setup::new(credential, behaviour);
            let first = setup.read().unwrap_err();
            assert_eq!((first.retry_after(), first.tries()), (Some(delay * SECOND), 1));
            setup.world.pass((delay - 1).into());
            let start = setup.world.elapsed();
            let error = setup.read().unwrap_err();
            assert_eq!((error.code(), error.retry_after()), (Code::AuthenticationFailed, Some(SECOND)));
            assert_eq!((setup.world.elapsed(), setup.world.seen().len()), (start, 1));
            assert_eq!(error.reason().unwrap(), first.reason().unwrap().replace("in 2 s", "in 1 s"));
            let text = error.to_string();
            assert!(text.contains("next login attempt is in 1 s") && text.contains(lockout), "{text}");
            assert!(!text.contains("canary"), "{text}");
        }
    }
}

#[test]
fn time_to_the_next_attempt_is_rounded_up() {
    let setup = Setup::new(app_role(), REJECT);
    setup.read().unwrap_err();
    setup.world.run(setup.world.sleep(SECOND * 3 / 2));
    let text = setup.read().unwrap_err().to_string();
    assert!(text.contains("next login attempt is in 1 s"), "{text}");
}

#[test]
fn foreground_and_background_share_one_backoff() {
    let setup = Setup::new(app_role(), REJECT);
    let calls = async {
        for _ in 0..240 {
            setup.client.read(URI).await.unwrap_err();
            setup.client.keep(URI).await.unwrap_err();
            setup.world.sleep(10 * SECOND).await;
        }
        setup.client.close();
    };
    setup.world.run(join(setup.client.keep_token_alive(), calls));
    assert_eq!(setup.attempts(), SCHEDULE);
}

#[test]
fn keep_token_alive_follows_the_schedule() {
    let setup = Setup::new(app_role(), REJECT);
    let idle = async {
        setup.world.sleep(2400 * SECOND).await;
        setup.client.close();
    };
    setup.world.run(join(setup.client.keep_token_alive(), idle));
    assert_eq!((setup.attempts(), setup.world.notices().len()), (SCHEDULE.to_vec(), 1));
}

#[test]
fn rejected_replacement_backs_off_while_the_old_token_is_used() {
    let setup = Setup::new(app_role(), ACCEPT);
    let client = setup.world.client(World::app_role(3).renewal_threshold(200 * SECOND));
    setup.world.run(client.read(URI)).unwrap();
    setup.behaviour.set(REJECT);
    for _ in 0..568 {
        setup.world.pass(1);
        setup.world.run(client.read(URI)).unwrap();
    }
    assert_eq!(setup.attempts().len(), 1 + 3);
}

#[test]
fn success_resets_the_count() {
    for credential in plain_and_inline(app_role()) {
        let setup = Setup::new(credential, REJECT);
        setup.keep_calling(1090, 10);
        setup.behaviour.set(ACCEPT);
        assert!(setup.world.run_all((0..8).map(|_| setup.client.read(URI))).iter().all(Result::is_ok));
        setup.behaviour.set(REJECT);
        setup.world.pass(600);
        setup.world.forget();
        setup.keep_calling(2400, 10);
        assert_eq!(setup.attempts(), ON_CALLS);
    }
}

#[test]
fn outage_neither_starts_nor_lengthens_the_backoff() {
    let outages: [Behaviour; 4] = [
        || Some(Reply::Fail(FailureKind::Connect)),
        || Some(errors(503, "Vault is sealed")),
        || Some(json(502, "Bad Gateway")),
        || Some(errors(429, "rate limit quota exceeded")),
    ];
    for outage in outages {
        for credential in plain_and_inline(app_role()) {
            let setup = Setup::new(credential, outage);
            for delay in [2, 118] {
                setup.behaviour.set(outage);
                assert!(setup.read().unwrap_err().is_retryable());
                setup.behaviour.set(REJECT);
                assert_eq!(setup.read().unwrap_err().retry_after(), Some(delay * SECOND));
                setup.world.pass(delay.into());
            }
        }
    }
}

#[test]
fn lost_responses_alone_start_no_backoff() {
    let setup = Setup::new(app_role(), LOSE);
    assert_eq!(setup.read().unwrap_err().code(), Code::ConnectionLost);
    setup.behaviour.set(REJECT);
    assert_eq!(setup.read().unwrap_err().retry_after(), Some(2 * SECOND));
}

#[test]
fn rejected_credential_does_not_fail_over_after_a_lost_response() {
    for credential in plain_and_inline(app_role()) {
        let setup = Setup::new(credential, REJECT);
        setup.keep_calling(10, 10);
        setup.behaviour.set(LOSE);
        setup.keep_calling(2400, 10);
        assert_eq!(setup.attempts(), ON_CALLS);
    }
}

#[test]
fn failover_before_a_rejection_counts() {
    let world = World::new(|seen| if seen.node_index() < 3 { LOSE() } else { REJECT() }.unwrap());
    let error = world.run(world.client(World::app_role(3)).read(URI)).unwrap_err();
    assert_eq!((world.seen().len(), error.retry_after()), (3, Some(16 * 60 * SECOND)));
}

#[test]
fn cancelled_attempt_counts() {
    let setup = Setup::new(app_role(), REJECT);
    setup.read().unwrap_err();
    setup.world.pass(10);
    setup.world.poll_once(&mut Box::pin(setup.client.read(URI)));
    assert_eq!(setup.read().unwrap_err().retry_after(), Some(118 * SECOND));
}

#[test]
fn second_node_does_not_confirm_a_rejected_login() {
    let setup = Setup::new(app_role(), || Some(permission_denied()));
    assert_eq!((setup.read().unwrap_err().code(), setup.world.seen().len()), (Code::AuthenticationFailed, 1));
}

#[test]
fn second_node_still_overrules_a_rejected_inline_jwt() {
    let world =
        World::new(|seen| if seen.node_index() == 1 { errors(400, "error validating token") } else { secret(1) });
    let client = world.client(World::app_role(2).credential(Credential::jwt("ci", "a.b.c").unwrap().inline()));
    for _ in 0..4 {
        world.run(client.read(URI)).unwrap();
    }
}

#[test]
fn login_that_requires_mfa_backs_off() {
    let setup = Setup::new(app_role(), || Some(json(200, r#"{"auth":{"mfa_requirement":{}}}"#)));
    setup.keep_calling(100, 1);
    assert_eq!(setup.attempts(), [0, 1, 3, 7, 15, 31, 61, 91]);
    assert!(setup.read().unwrap_err().to_string().contains("second factor"));
}

#[test]
fn method_without_lockout_has_a_short_backoff() {
    let setup =
        Setup::new(Credential::jwt_file("ci", JWT_FILE).unwrap(), || Some(errors(400, "error validating token")));
    setup.keep_calling(100, 1);
    assert_eq!(setup.attempts(), [0, 1, 3, 7, 15, 31, 61, 91]);
    assert!(!setup.read().unwrap_err().to_string().contains("lockout"));
}

#[test]
fn changed_file_is_tried_immediately() {
    for credential in plain_and_inline(Credential::jwt_file("ci", JWT_FILE).unwrap()) {
        let setup = Setup::new(credential, REJECT);
        setup.read().unwrap_err();
        setup.behaviour.set(ACCEPT);
        for _ in 0..3 {
            assert!(setup.read().unwrap_err().retry_after().is_some());
        }
        setup.world.put_file(JWT_FILE, "second");
        setup.read().unwrap();
    }
}

#[test]
fn accepted_inline_credential_is_sent_concurrently() {
    // A missing secret or permission also shows that the login succeeded.
    for behaviour in [ACCEPT, || Some(crate::scenario::nothing()), || Some(permission_denied())] {
        let setup = Setup::new(app_role().inline(), behaviour);
        setup.keep_calling(1, 1);
        assert_eq!(setup.world.most_in_flight(), 7);
    }
}

#[test]
fn late_inline_success_does_not_end_the_backoff() {
    let mut replies = [(0, ACCEPT), (2, ACCEPT), (1, REJECT)].into_iter();
    let world = World::slow(move |_| {
        let (seconds, behaviour) = replies.next().unwrap();
        (seconds * SECOND, behaviour().unwrap_or_else(|| secret(1)))
    })
    .with_status(crate::scenario::leader_status);
    let client = world.client(World::app_role(1).credential(app_role().inline()));
    world.run(client.read(URI)).unwrap();
    world.run_all([client.read(URI), client.read("openbao+kv2://secret/other")]);
    assert_eq!(world.run(client.read(URI)).unwrap_err().retry_after(), Some(SECOND));
}

#[test]
fn inline_write_that_waits_for_a_leader_does_not_block_reads() {
    let world = World::new(|seen| match seen.method {
        baokit_core::http::Method::Get => secret(1),
        _ => errors(500, "local node not active but active cluster node not found"),
    });
    let client = world.client(World::app_role(1).credential(app_role().inline()));
    let read = async {
        world.sleep(SECOND).await;
        client.timeout(2 * SECOND).read(URI).await
    };
    let (written, read) = world.run(join(client.request("POST", "secret/data/app", None), read));
    assert_eq!((written.unwrap_err().code(), read.unwrap().version()), (Code::NoLeader, 1));
}
