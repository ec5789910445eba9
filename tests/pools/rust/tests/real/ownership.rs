//! Objects that a temporary user owns: how they are found, and the two ways to avoid them.

use baokit::pool::{CHECK_QUERY, OWNERSHIP_QUERY};
use serde_json::json;

use crate::REVOKE_ALL;
use crate::support::{CREATION, MAY_LEASE, MAY_REVOKE, REVOCATION, Servers, URI};

/// Makes every session start as `app`, like the optional role of the guide.
async fn use_switching_role(servers: &Servers) {
    let revocation = [
        r#"DO $$ BEGIN ALTER ROLE "{{name}}" NOLOGIN; EXCEPTION WHEN undefined_object THEN NULL; END $$"#,
        "COMMIT",
        "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE usename = '{{name}}'",
        REVOCATION,
    ];
    let creation = [CREATION, r#"ALTER ROLE "{{name}}" SET ROLE app"#];
    servers.change_role(json!({"creation_statements": creation, "revocation_statements": revocation})).await;
}

#[tokio::test]
async fn query_counts_lasting_objects_only() {
    let servers = Servers::start().await;
    let kept = servers.client(&[MAY_LEASE], json!({})).await.keep(URI).await.unwrap();
    let user = kept.current().unwrap();
    let (application, checker) = (servers.log_in(&user).await.unwrap(), servers.log_in(&user).await.unwrap());
    for (statement, expected) in [
        ("CREATE TEMP TABLE scratch (id serial, note text); CREATE TYPE pg_temp.mood AS ENUM ()", 0),
        ("CREATE FUNCTION pg_temp.one() RETURNS int LANGUAGE sql AS 'SELECT 1'", 0),
        ("BEGIN; SET LOCAL ROLE app; CREATE TABLE shared (); COMMIT", 0),
        ("ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO app", 0),
        ("CREATE TABLE orders ()", 1),
        ("SELECT lo_create(0)", 2),
    ] {
        application.batch_execute(statement).await.unwrap();
        assert_eq!(checker.query_one(OWNERSHIP_QUERY, &[]).await.unwrap().get::<_, i32>(1), expected, "{statement}");
    }
}

#[tokio::test]
async fn switching_role_owns_nothing_and_its_revocation_ends_its_sessions() {
    let servers = Servers::start().await;
    use_switching_role(&servers).await;
    // The administrator needs no more than this.
    let grants = "CREATE ROLE manager LOGIN CREATEROLE PASSWORD 'manager' IN ROLE pg_signal_backend; \
                  GRANT app TO manager WITH ADMIN OPTION";
    servers.sql.batch_execute(grants).await.unwrap();
    servers.post("database/config/db", json!({"username": "manager", "password": "manager"})).await;
    let kept = servers.client(&[MAY_LEASE, MAY_REVOKE], json!({})).await.keep(URI).await.unwrap();
    let connection = servers.log_in(&kept.current().unwrap()).await.unwrap();
    connection.batch_execute("CREATE TABLE orders (); SELECT lo_create(0)").await.unwrap();
    connection.batch_execute(CHECK_QUERY).await.unwrap();

    servers.post(REVOKE_ALL, json!({})).await;

    assert_eq!(servers.users().await, 0);
    connection.batch_execute("SELECT FROM orders").await.unwrap_err();

    tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
    let dropped = kept.refresh().await.unwrap();
    servers
        .sql
        .batch_execute(&REVOCATION.replace("{{name}}", dropped.expose_field("username").unwrap()))
        .await
        .unwrap();
    servers.post(REVOKE_ALL, json!({})).await;
}

mod migrator {
    use std::path::Path;
    use std::time::Duration;

    use baokit::Kept;
    use baokit_postgres::sqlx::connect;
    use sqlx::PgPool;
    use sqlx::migrate::Migrator;
    use sqlx::postgres::{PgConnectOptions, PgPoolOptions};

    use super::*;
    use crate::support::{has_warning, until};

    async fn start(servers: &Servers) -> (Kept, PgPool, Migrator) {
        let kept = servers.client(&[MAY_LEASE, MAY_REVOKE], json!({})).await.keep(URI).await.unwrap();
        let pool = connect(&kept, PgPoolOptions::new(), servers.url().parse().unwrap()).await.unwrap();
        (kept, pool, Migrator::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("migrations")).await.unwrap())
    }

    async fn survives_two_replacements(servers: &Servers, kept: Kept, pool: PgPool) {
        for _ in 0..2 {
            tokio::time::sleep(Duration::from_millis(1100)).await;
            let next = kept.refresh().await.unwrap();
            let insert = "INSERT INTO orders DEFAULT VALUES RETURNING session_user::text";
            let user = async || sqlx::query_scalar::<_, String>(insert).fetch_one(&pool).await.unwrap();
            until(async || user().await == next.expose_field("username").unwrap()).await;
        }
        pool.close().await;
        kept.close_within(Duration::from_secs(30)).await;
        assert_eq!(servers.users().await, 0);
    }

    #[tokio::test]
    async fn warns_on_the_applications_pool() {
        let servers = Servers::start().await;
        let (kept, pool, migrator) = start(&servers).await;
        migrator.run(&pool).await.unwrap();
        let user = kept.current().unwrap();
        until(async || has_warning("USER_OWNS_OBJECTS", user.expose_field("username").unwrap())).await;
    }

    #[tokio::test]
    async fn works_on_a_second_pool() -> sqlx::Result<()> {
        let servers = Servers::start().await;
        let (kept, pool, migrator) = start(&servers).await;
        let options: PgConnectOptions = servers.url().parse()?;
        let owner = connect(&kept, PgPoolOptions::new(), options.options([("role", "app")])).await?;
        migrator.run(&owner).await?;
        owner.close().await;
        survives_two_replacements(&servers, kept, pool).await;
        Ok(())
    }

    #[tokio::test]
    async fn works_with_the_switching_role() {
        let servers = Servers::start().await;
        use_switching_role(&servers).await;
        let (kept, pool, migrator) = start(&servers).await;
        migrator.run(&pool).await.unwrap();
        survives_two_replacements(&servers, kept, pool).await;
    }
}
