//! Tests the example on a real PostgreSQL server: end to end, with failing steps, and interrupted after each step.
//! Needs PostgreSQL.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, reason = "test helpers fail by panicking")]

use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::task::Poll;
use std::time::Duration;

use baokit::{Client, Code, Generator, MetadataChange, Rotated, Rotation};
use baokit_devserver::DevServer;
use rotate_postgres::{Halt, Postgres, Step, TwoRoles, next_secret};
use tokio::sync::Notify;
use tokio_postgres::{Config, NoTls};

const SECRET: &str = "openbao+kv2://secret/app/database";

/// PostgreSQL and a dev server, with the roles created and version 1 of the secret naming `app_a`.
struct Fixture {
    postgres: Postgres,
    server: DevServer,
    client: Client,
    roles: TwoRoles,
}

impl Fixture {
    async fn new() -> Self {
        let postgres = Postgres::start().await.unwrap();
        let server = DevServer::start().await.unwrap();
        let roles = TwoRoles::new(postgres.admin().clone());
        roles.set_up().await.unwrap();
        let client = client(&server);
        let fixture = Self { postgres, server, client, roles };
        fixture.client.rotate_applied(SECRET, &fixture.rotation().or_create(), &fixture.roles).await.unwrap();
        assert_eq!((fixture.version().await, fixture.user().await.as_str()), (1, "app_a"));
        fixture
    }

    fn rotation(&self) -> Rotation {
        self.client.rotation().make(next_secret)
    }

    async fn rotate(&self) -> baokit::Result<Rotated> {
        self.client.rotate_applied(SECRET, &self.rotation(), &self.roles).await
    }

    async fn version(&self) -> u64 {
        self.client.versions(SECRET).await.unwrap().current_version()
    }

    async fn user(&self) -> String {
        self.client.read(format!("{SECRET}#user")).await.unwrap().expose_str().unwrap().to_owned()
    }

    async fn login(&self, version: u64) -> Config {
        let secret = self.client.read(format!("{SECRET}?version={version}")).await.unwrap();
        self.roles.login(secret.expose()).unwrap()
    }

    /// Returns `true` if the credentials in `version` can log in.
    async fn can_log_in(&self, version: u64) -> bool {
        self.login(version).await.connect(NoTls).await.is_ok()
    }

    async fn execute(&self, statement: &str) {
        let (client, connection) = self.postgres.admin().connect(NoTls).await.unwrap();
        let connection = tokio::spawn(connection);
        client.batch_execute(statement).await.unwrap();
        drop(client);
        connection.await.unwrap().unwrap();
    }

    fn has_stage(&self) -> bool {
        use baokit_devserver::model::Request;
        let request =
            Request::new("GET", "/v1/secret/metadata/app/database.baokit-stage").token(self.server.root_token());
        let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap();
        match self.server.with_model(|model| model.handle(now, &request)).status {
            200 => true,
            404 => false,
            status => panic!("{status}"),
        }
    }

    /// Edits the rotation's record, instead of waiting for its lease.
    async fn expire_lease(&self) {
        let metadata = self.client.metadata(SECRET).await.unwrap();
        let mut record: serde_json::Value = metadata.custom_metadata()["baokit_rotation"].parse().unwrap();
        record["until"] = 1.into();
        let change = MetadataChange::new().custom("baokit_rotation", record.to_string());
        self.client.kv2("secret").patch_metadata("app/database", change).await.unwrap();
    }

    /// Returns the number of writes to the secret.
    fn writes(&self) -> usize {
        let log = self.server.requests();
        log.iter().filter(|it| it.method == "POST" && it.target == "/v1/secret/data/app/database").count()
    }

    /// Starts a rotation and drops it at the given point. Returns the operation ID.
    async fn cut(&self, at: Cut) -> String {
        let rotation = self.rotation();
        match at {
            Cut::After(step) => {
                let reached = Notify::new();
                let dies = Halt::after(step, &self.roles, &reached);
                tokio::select! {
                    result = self.client.rotate_applied(SECRET, &rotation, &dies) => panic!("the rotation finished: {result:?}"),
                    () = reached.notified() => {}
                }
            }
            Cut::Written => {
                let before = self.writes();
                let mut work = Box::pin(self.client.rotate_applied(SECRET, &rotation, &self.roles));
                // Check before polling, so that the rotation never sees the write's response.
                poll_fn(|context| match self.writes() > before {
                    true => Poll::Ready(()),
                    false => work.as_mut().poll(context).map(|result| panic!("the rotation finished: {result:?}")),
                })
                .await;
            }
        }
        rotation.operation_id().to_owned()
    }
}

#[derive(Clone, Copy, Debug)]
enum Cut {
    After(Step),
    Written,
}

/// Returns a new client, which stands in for a separate process.
fn client(server: &DevServer) -> Client {
    Client::builder().url(server.url()).token(server.root_token()).allowed_mounts(["secret"]).build().unwrap()
}

fn leftovers(folder: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn example_succeeds_and_leaves_no_files() {
    let folder = std::env::temp_dir().join(format!("test-of-rotate-postgres-{}", std::process::id()));
    std::fs::create_dir(&folder).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_rotate-postgres"));
    for name in ["OPENBAO_URL", "BAO_URL", "BAO_ADDR", "VAULT_URL", "VAULT_ADDR"] {
        command.env_remove(name);
    }
    let ran = command.env("TMPDIR", &folder).output().unwrap();
    let left = leftovers(&folder);
    std::fs::remove_dir_all(&folder).unwrap();
    let text = String::from_utf8(ran.stdout).unwrap();
    assert!(ran.status.success(), "{text}{}", String::from_utf8_lossy(&ran.stderr));
    let lines: Vec<_> = text.lines().collect();
    assert_eq!(lines[lines.len() - 1], "rotate-postgres: ok");
    assert!(lines[lines.len() - 2].ends_with(" connections, 0 refused"), "{text}");
    assert_eq!(lines.iter().filter(|line| line.trim_start().starts_with("rotate ")).count(), 4, "{text}");
    assert!(lines.iter().any(|line| line.contains("resume  5 -> 6, to app_b")), "{text}");
    assert!(left.is_empty(), "{left:?}");
}

#[tokio::test]
async fn previous_role_can_log_in_until_next_rotation() {
    let fixture = Fixture::new().await;
    for (version, user) in [(2, "app_b"), (3, "app_a"), (4, "app_b")] {
        let done = fixture.rotate().await.unwrap();
        assert_eq!((done.new_version, fixture.user().await.as_str()), (version, user));
        assert!(fixture.can_log_in(version).await && fixture.can_log_in(version - 1).await);
        assert!(version < 3 || !fixture.can_log_in(version - 2).await);
    }
    let process = format!("/proc/{}", fixture.postgres.pid());
    assert!(Path::new(&process).exists());
    drop(fixture);
    assert!(!Path::new(&process).exists());
}

#[tokio::test]
async fn failed_step_is_undone_and_secret_is_unchanged() {
    let fixture = Fixture::new().await;
    fixture.rotate().await.unwrap();
    fixture.rotate().await.unwrap();
    // Setting the new password succeeds, but logging in with it fails.
    fixture.execute("ALTER ROLE app_b NOLOGIN").await;
    let error = fixture.rotate().await.unwrap_err();
    assert_eq!(error.code(), Code::RotationFailed);
    assert!(error.to_string().contains("test failed: the new role can't log in"), "{error}");
    // The stage is kept, because a target may still apply its value.
    assert_eq!((fixture.version().await, fixture.user().await.as_str(), fixture.has_stage()), (3, "app_a", true));
    assert!(fixture.can_log_in(3).await);
    // The undo step has removed the other role's password.
    fixture.execute("ALTER ROLE app_b LOGIN").await;
    let (client, connection) = fixture.postgres.admin().connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    let none = "SELECT rolpassword IS NULL FROM pg_authid WHERE rolname = 'app_b'";
    assert!(client.query_one(none, &[]).await.unwrap().get::<_, bool>(0));

    // The login succeeds, but the role lacks the owner's privileges.
    fixture.execute("REVOKE app_owner FROM app_b").await;
    let error = fixture.rotate().await.unwrap_err();
    assert!(error.to_string().contains("test failed: the new role may not read: permission denied"), "{error}");
    fixture.execute("GRANT app_owner TO app_b").await;
    assert_eq!((fixture.rotate().await.unwrap().new_version, fixture.user().await.as_str()), (4, "app_b"));

    // The administrator can't log in.
    let mut nowhere = fixture.postgres.admin().clone();
    nowhere.password("wrong");
    let nowhere = TwoRoles::new(nowhere);
    let error = fixture.client.rotate_applied(SECRET, &fixture.rotation(), &nowhere).await.unwrap_err();
    assert!(error.to_string().contains("apply failed: the administrator can't log in"), "{error}");
    assert!(fixture.can_log_in(4).await);
    assert_eq!(fixture.version().await, 4);
    // A rotation that couldn't be undone keeps its lease until it is resumed.
    assert_eq!(fixture.rotate().await.unwrap_err().code(), Code::RotationInProgress);
}

#[tokio::test]
async fn resumed_rotation_writes_one_version_and_removes_staged_secret() {
    let fixture = Fixture::new().await;
    let steps = [Cut::After(Step::Staged), Cut::After(Step::Applied), Cut::After(Step::Tested), Cut::Written];
    for (before, cut) in (1..).zip(steps) {
        let op = fixture.cut(cut).await;
        let is_written = matches!(cut, Cut::Written);
        assert_eq!((fixture.version().await, fixture.has_stage()), (before + u64::from(is_written), true), "{cut:?}");
        assert!(fixture.can_log_in(before).await, "{cut:?}: the previous secret still works");
        // A caller without the operation ID has to wait.
        assert_eq!(fixture.rotate().await.unwrap_err().code(), Code::RotationInProgress, "{cut:?}");

        let another = client(&fixture.server);
        let resumed = another.resume_rotation(op).generate(Generator::new().length(40)).make(next_secret);
        for _ in 0..2 {
            let done = another.rotate_applied(SECRET, &resumed, &fixture.roles).await.unwrap();
            assert_eq!((done.old_version, done.new_version, fixture.version().await), (before, before + 1, before + 1));
            assert!(!fixture.has_stage(), "{cut:?}");
            assert!(fixture.can_log_in(before).await && fixture.can_log_in(before + 1).await, "{cut:?}");
        }
    }
}

#[tokio::test]
async fn new_call_only_finishes_interrupted_rotation_and_starts_period() {
    let fixture = Fixture::new().await;
    let op = fixture.cut(Cut::After(Step::Applied)).await;
    fixture.expire_lease().await;
    let done = fixture.rotate().await.unwrap();
    assert_eq!((done.operation_id, fixture.version().await), (op, 2));
    assert!(fixture.can_log_in(1).await && fixture.can_log_in(2).await);

    let secret = fixture.client.read(SECRET).await.unwrap();
    assert_eq!(secret.custom_metadata()["baokit_rotated"], secret.created_time());
    let daily = fixture.rotation().if_older_than(Duration::from_secs(86_400));
    let not_due = fixture.client.rotate_applied(SECRET, &daily, &fixture.roles).await.unwrap();
    assert_eq!((not_due.old_version, not_due.new_version), (2, 2));
}

#[tokio::test]
async fn secret_with_unknown_role_is_rejected() {
    let fixture = Fixture::new().await;
    let wrong = fixture
        .client
        .rotation()
        .make(|_, password| serde_json::json!({"user": "admin\" SUPERUSER; --", "password": password.expose()}));
    let error = fixture.client.rotate_applied(SECRET, &wrong, &fixture.roles).await.unwrap_err();
    assert_eq!(error.code(), Code::RotationFailed);
    assert_eq!((fixture.version().await, fixture.has_stage()), (1, true));
    fixture.rotate().await.unwrap();
    assert_eq!((fixture.version().await, fixture.has_stage()), (2, false));
}
