//! The rules of connection pools that the simulator's pool doesn't reach.

#![allow(clippy::unwrap_used, clippy::arc_with_non_send_sync)]

use std::future::ready;
use std::sync::Arc;

use baokit_core::pool::{ConnectError, Login, PoolCredential, is_rejected_login};
use baokit_core::{Code, Host};
use serde_json::json;

use crate::keep::{ROLE, Server};
use crate::scenario::SECOND;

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
