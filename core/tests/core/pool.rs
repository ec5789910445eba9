//! The rules of connection pools, one at a time. The simulator combines them with failures.

#![allow(clippy::unwrap_used, clippy::arc_with_non_send_sync)]

use std::future::ready;
use std::sync::Arc;

use baokit_core::pool::{
    Attempts, Checkout, ConnectError, Login, MAX_LOGINS, PROBE_TIMEOUT, PoolCredential, is_rejected_login,
};
use baokit_core::{Code, Host, Kept};
use futures_util::future::join;
use serde_json::json;

use crate::keep::{Network, ROLE, Server};
use crate::scenario::{SECOND, World};

/// Opens a connection to a database that accepts every user.
async fn connect(pool: &PoolCredential<World>) -> Login {
    pool.connect(|_| ready(Ok::<_, ()>(())), |()| true).await.unwrap().1
}

/// Returns a handle without upkeep, whose users expire after 60 s, its pool, and a connection of its first user.
async fn connected(server: &Server) -> (Arc<Kept<World>>, PoolCredential<World>, Login) {
    let kept = Arc::new(server.client().keep(ROLE).await.unwrap());
    let pool = PoolCredential::new(kept.clone());
    let login = connect(&pool).await;
    (kept, pool, login)
}

async fn replace_user(server: &Server, kept: &Kept<World>) {
    server.world.sleep(2 * SECOND).await;
    kept.refresh().await.unwrap();
}

#[test]
fn previous_user_is_retired_when_the_new_one_logs_in() {
    let server = Server::new("");
    server.world.run(async {
        let (kept, pool, old) = connected(&server).await;
        replace_user(&server, &kept).await;
        let new = pool.probe().unwrap().unwrap();
        assert_eq!((pool.check_out(&old).unwrap(), pool.oldest_generation().unwrap()), (Checkout::Use, 1));

        pool.accept(&new);
        assert_eq!([&old, &new].map(|login| pool.check_out(login).unwrap().as_str()), ["close", "use"]);
        assert_eq!(pool.oldest_generation().unwrap(), 2);
    });
}

#[test]
fn failing_user_is_probed_once_a_second_while_the_previous_one_serves() {
    let server = Server::new("");
    server.world.run(async {
        let (kept, pool, _) = connected(&server).await;
        assert!(pool.probe().unwrap().is_none());
        replace_user(&server, &kept).await;
        let mut generations = Vec::new();
        for _ in 0..5 {
            let generation = pool.login().unwrap().unwrap().generation();
            if generation == 2 {
                pool.probe_failed();
            }
            generations.push(generation);
            server.world.sleep(SECOND / 2).await;
        }
        assert_eq!(generations, [2, 1, 2, 1, 2]);
    });
}

#[test]
fn probe_that_hangs_is_the_only_one_until_its_timeout() {
    let server = Server::new("");
    server.world.run(async {
        let (kept, pool, _) = connected(&server).await;
        replace_user(&server, &kept).await;
        assert!(pool.probe().unwrap().is_some());
        server.world.sleep(PROBE_TIMEOUT).await;
        assert!(pool.probe().unwrap().is_none());
        server.world.sleep(SECOND).await;
        assert!(pool.probe().unwrap().is_some());
    });
}

/// Returns the seconds within the next `count` in which an ownership check is due.
async fn ownership_checks(server: &Server, pool: &PoolCredential<World>, count: u32) -> Vec<u32> {
    let mut due = Vec::new();
    for second in 0..count {
        due.extend(pool.ownership_check().map(|_| second));
        server.world.sleep(SECOND).await;
    }
    due
}

#[test]
fn ownership_is_checked_soon_after_each_users_first_login() {
    let server = Server::new("");
    server.world.run(async {
        let kept = Arc::new(server.client().keep(ROLE).await.unwrap());
        let pool = PoolCredential::new(kept.clone());
        assert_eq!(ownership_checks(&server, &pool, 3).await, [0; 0]);
        connect(&pool).await;
        assert_eq!(ownership_checks(&server, &pool, 41).await, [1, 4, 13, 40]);
        replace_user(&server, &kept).await;
        connect(&pool).await;
        assert_eq!(ownership_checks(&server, &pool, 5).await, [1, 4]);
    });
}

#[test]
fn owned_objects_cause_one_warning() {
    let server = Server::new("");
    server.world.run(async {
        let (_kept, pool, login) = connected(&server).await;
        pool.record_ownership(&login, login.username(), 0);
        pool.record_ownership(&login, "user-of-a-proxy", 9);
        assert_eq!(server.world.notices(), [""; 0]);
        for _ in 0..2 {
            pool.record_ownership(&login, login.username(), 2);
        }
        let repair = format!(r#"REASSIGN OWNED BY "{}" TO"#, login.username());
        assert!(
            matches!(&*server.world.notices(), [it] if it.starts_with("USER_OWNS_OBJECTS") && it.contains(&repair))
        );
        assert_eq!(ownership_checks(&server, &pool, 5).await, [0; 0]);
    });
}

#[test]
fn permanent_user_may_own_objects() {
    let server = Server::new("");
    server.admin("POST", "secret/data/db", json!({"data": {"username": "app", "password": "static"}}));
    server.world.run(async {
        let pool = PoolCredential::new(Arc::new(server.client().keep("openbao+kv2://secret/db").await.unwrap()));
        connect(&pool).await;
        assert_eq!(ownership_checks(&server, &pool, 5).await, [0; 0]);
    });
}

#[test]
fn mysql_rejection_is_recognised_by_its_message() {
    assert!(is_rejected_login(None, "(1045, \"Access denied for user 'v-app'@'localhost' (using password: YES)\")"));
    assert!(!is_rejected_login(None, "(1044, \"Access denied for user 'v-app'@'%' to database 'other'\")"));
}

#[test]
fn accepted_user_serves_until_it_expires_if_its_successors_never_log_in() {
    let server = Server::new("");
    server.world.run(async {
        let (kept, pool, old) = connected(&server).await;
        for _ in 0..2 {
            replace_user(&server, &kept).await;
            assert_eq!(pool.check_out(&old).unwrap(), Checkout::Use);
        }
        server.world.sleep(57 * SECOND).await;
        assert_eq!((pool.check_out(&old).unwrap(), pool.oldest_generation().unwrap()), (Checkout::Close, 3));
    });
}

#[test]
fn user_that_is_replaced_during_its_first_login_serves() {
    let server = Server::new("");
    server.world.run(async {
        let kept = Arc::new(server.client().keep(ROLE).await.unwrap());
        let pool = PoolCredential::new(kept.clone());
        let first = pool.login().unwrap().unwrap();
        replace_user(&server, &kept).await;
        assert_eq!(pool.oldest_generation().unwrap(), 2);
        pool.accept(&first);
        assert_eq!(pool.check_out(&first).unwrap(), Checkout::Use);
    });
}

#[test]
fn renewed_user_serves_until_its_lease_is_revoked() {
    let server = Server::new("");
    server.world.run(async {
        let (kept, pool, login) = connected(&server).await;
        let test = async {
            server.world.sleep(70 * SECOND).await;
            assert_eq!(pool.check_out(&login).unwrap(), Checkout::Use);
            server.model.borrow_mut().revoke_leases();
            kept.next_change(1).await.unwrap();
            assert_eq!(pool.check_out(&login).unwrap(), Checkout::Close);
            kept.close().await;
        };
        join(kept.upkeep(), test).await;
    });
}

#[test]
fn expired_user_is_checked_at_every_checkout_until_the_handle_is_closed() {
    let server = Server::new("");
    server.world.run(async {
        let (kept, pool, login) = connected(&server).await;
        server.world.sleep(61 * SECOND).await;
        assert_eq!([(); 2].map(|()| pool.check_out(&login).unwrap()), [Checkout::Check; 2]);
        kept.close().await;
        assert_eq!(pool.check_out(&login).unwrap_err().code(), kept.current().unwrap_err().code());
    });
}

#[test]
fn pool_without_upkeep_recovers_from_a_permanent_error() {
    let server = Server::new("");
    server.world.run(async {
        let (kept, pool, _) = connected(&server).await;
        let allow = |path| json!({ "policy": format!(r#"path "{path}" {{ capabilities = ["read"] }}"#) });
        server.admin("POST", "sys/policies/acl/app", allow("secret/*"));
        server.world.sleep(100 * SECOND).await;
        assert_eq!(kept.refresh().await.unwrap_err().code(), Code::PermissionDenied);
        assert_eq!(pool.login().unwrap_err().code(), Code::PermissionDenied);

        // The last password stays unused for as long as the error lasts.
        server.world.sleep(20 * SECOND).await;
        let result = pool.connect(|_| ready(Ok::<_, ()>(())), |()| true).await;
        assert!(matches!(result, Err(ConnectError::Credential(error)) if error.code() == Code::PermissionDenied));

        // An outage doesn't bring it back either.
        server.network.set(Network::Down);
        server.world.sleep(20 * SECOND).await;
        assert!(pool.connect(|_| ready(Ok::<_, ()>(())), |()| true).await.is_err());
        assert_eq!(kept.current().unwrap_err().code(), Code::CredentialExpired);
        assert!(pool.login().unwrap().is_none());

        server.network.set(Network::Up);
        server.admin("POST", "sys/policies/acl/app", allow("database/creds/app"));
        server.world.sleep(20 * SECOND).await;
        assert_eq!(connect(&pool).await.generation(), 2);
    });
}

#[test]
fn denied_query_checks_its_connection_and_a_failed_check_all_others() {
    let server = Server::new("");
    server.world.run(async {
        let (_, pool, denied) = connected(&server).await;
        let other = connect(&pool).await;
        denied.query_failed("42501");
        assert_eq!([&other, &denied, &denied].map(|login| pool.check_in(login)), [false, true, false]);
        assert_eq!(pool.check_out(&other).unwrap(), Checkout::Use);

        pool.check_failed();
        assert!(!pool.check_in(&other));
        assert_eq!([(); 2].map(|()| pool.check_out(&other).unwrap()), [Checkout::Check, Checkout::Use]);
    });
}

#[test]
fn logins_of_one_connection_are_limited() {
    let server = Server::new("");
    server.world.run(async {
        let (kept, pool, _) = connected(&server).await;
        replace_user(&server, &kept).await;
        let (attempts, new) = (Attempts::default(), pool.probe().unwrap().unwrap());
        for _ in 1..MAX_LOGINS {
            pool.recover(&attempts, Some(&new)).await.unwrap();
        }
        assert_eq!(pool.recover(&attempts, Some(&new)).await.unwrap_err().code(), Code::CredentialExpired);
    });
}

#[test]
fn database_that_rejects_every_user_causes_one_replacement() {
    let server = Server::new("");
    server.world.run(async {
        let kept = Arc::new(server.client().keep(ROLE).await.unwrap());
        let pool = PoolCredential::new(kept.clone());
        let error = pool.connect(|_| ready(Err::<(), _>("rejected")), |_| true).await.unwrap_err();
        assert!(error.to_string().starts_with("rejected; CREDENTIAL_EXPIRED"), "{error}");
        assert_eq!((kept.current().unwrap().generation, server.world.elapsed().as_secs()), (2, 10));

        let error = pool.connect(|_| ready(Err::<(), _>("unreachable")), |_| false).await.unwrap_err();
        assert!(matches!(error, ConnectError::Driver("unreachable")));
    });
}

#[test]
fn previous_user_serves_while_the_secret_lacks_a_password() {
    let server = Server::new("");
    let write = |data| server.admin("POST", "secret/data/db", json!({"data": data}));
    write(json!({"username": "first", "password": "canary"}));
    server.world.run(async {
        let kept = Arc::new(server.client().keep("openbao+kv2://secret/db").await.unwrap());
        let pool = PoolCredential::new(kept.clone());
        let log_in = |login: &Login| ready(Ok::<_, ()>(login.username().to_owned()));
        let (_, login) = pool.connect(log_in, |()| true).await.unwrap();
        assert_eq!(login.expose_password(), "canary");
        assert!(!format!("{login:?} {pool:?}").contains("canary"));
        assert_eq!(["23505", "42501", "42704"].map(|sqlstate| login.query_failed(sqlstate)), [false, true, true]);

        write(json!({"username": "second"}));
        server.world.sleep(2 * SECOND).await;
        kept.refresh().await.unwrap();
        assert_eq!(pool.connect(log_in, |()| true).await.unwrap().0, "first");
        assert_eq!(PoolCredential::new(kept).login().unwrap_err().code(), Code::WrongType);
    });
}

#[test]
fn rejected_login_is_recognised_by_its_sqlstate_or_else_by_libpqs_message() {
    for (sqlstate, message, expected) in [
        (Some("28P01"), "", true),
        (Some("28000"), "", true),
        (Some("08P01"), "SASL authentication failed", true),
        (Some("08P01"), "no more connections allowed", false),
        (Some("3D000"), "password authentication failed", false),
        (None, "connection failed: FATAL:  password authentication failed for user \"v-app\"", true),
        (None, "first host: refused\nFATAL:  role \"v-app\" does not exist", true),
        (None, "FATAL:  role \"v-app\" is not permitted to log in", true),
        (None, "FATAL:  database \"shop\" does not exist", false),
        (None, "connection refused", false),
    ] {
        assert_eq!(is_rejected_login(sqlstate, message), expected, "{sqlstate:?} {message}");
    }
}
