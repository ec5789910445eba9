//! Rotates the password of a PostgreSQL role several times, once across a crash, while clients keep connecting. No
//! login fails.
//!
//! PostgreSQL runs in a temporary folder. The secret is stored on the server at `OPENBAO_URL` (or `BAO_ADDR`,
//! `VAULT_ADDR`), using the credential from the environment, or on the in-memory dev server if none is set.

use std::process::ExitCode;
use std::sync::Arc;

use baokit::{Client, Code, Rotation};
use baokit_devserver::DevServer;
use rotate_postgres::{Halt, Pool, Postgres, Result, Step, TwoRoles, next_secret};
use tokio::sync::Notify;

const HELP: &str = "\
rotate-postgres: rotates the password of a PostgreSQL role while clients keep connecting

usage: cargo run -p rotate-postgres

It starts its own PostgreSQL server on 127.0.0.1, in a temporary folder; install Debian's postgresql package first.
The secret is stored on an in-memory, OpenBao-compatible dev server, or on a real server:

  bao server -dev -dev-root-token-id=root
  OPENBAO_URL=http://127.0.0.1:8200 OPENBAO_TOKEN=root cargo run -p rotate-postgres

A real server needs a KVv2 mount called `secret`. The example writes secret/baokit/rotate-postgres and, until a
rotation succeeds, secret/baokit/rotate-postgres.baokit-stage.
The exit status is 0 if no client was refused.";

const SECRET: &str = "openbao+kv2://secret/baokit/rotate-postgres";
const CLIENTS: usize = 8;
const ROTATIONS: usize = 4;

#[tokio::main]
async fn main() -> ExitCode {
    if let Some(argument) = std::env::args().nth(1) {
        println!("{HELP}");
        return if matches!(argument.as_str(), "-h" | "--help") { ExitCode::SUCCESS } else { ExitCode::from(2) };
    }
    // On Ctrl-C, dropping the future stops PostgreSQL and removes its folder.
    let result = tokio::select! {
        result = run() => result,
        _ = tokio::signal::ctrl_c() => Err("interrupted".into()),
    };
    match result {
        Ok(()) => {
            println!("rotate-postgres: ok");
            ExitCode::SUCCESS
        }
        Err(error) => {
            eprintln!("rotate-postgres: {error}");
            ExitCode::FAILURE
        }
    }
}

async fn run() -> Result<()> {
    let postgres = Postgres::start().await?;
    let folder = "in a temporary folder";
    step("postgres", &format!("{} on 127.0.0.1:{}, {folder}", postgres.version(), postgres.port()));
    let (client, _server) = connect().await?;
    let nodes: Vec<_> = client.settings().nodes().iter().map(ToString::to_string).collect();
    step("openbao", &nodes.join(", "));

    let roles = TwoRoles::new(postgres.admin().clone());
    roles.set_up().await?;
    // Only the first rotation may create the secret. Later, a missing secret is a mistake.
    let first = client.rotate_applied(SECRET, &to_the_other_role(client.rotation().or_create()), &roles).await?;
    step("secret", &format!("{SECRET} is version {}, for {}", first.new_version, user(&client).await?));
    let pool = Pool::start(CLIENTS, &client, SECRET, &roles);
    pool.all_on(first.new_version).await?;
    step("clients", &format!("{CLIENTS} connect repeatedly with the current secret"));

    for _ in 0..ROTATIONS {
        let done = client.rotate_applied(SECRET, &to_the_other_role(client.rotation()), &roles).await?;
        let succeeded = pool.counts().succeeded;
        let user = user(&client).await?;
        step(
            "rotate",
            &format!("{} -> {}, to {user}, after {succeeded} connections", done.old_version, done.new_version),
        );
        // Wait until no client uses the previous role, because the next rotation changes its password.
        pool.all_on(done.new_version).await?;
    }

    let op = crash(&client, &roles).await?;
    let before = client.versions(SECRET).await?.current_version();
    step("crash", &format!("rotation {op} is interrupted after setting the password; the secret is version {before}"));
    // With the operation ID, another process can resume immediately instead of waiting for the lock to expire.
    let resumed = to_the_other_role(client.resume_rotation(op.as_str()));
    let done = client.rotate_applied(SECRET, &resumed, &roles).await?;
    step("resume", &format!("{} -> {}, to {}", done.old_version, done.new_version, user(&client).await?));
    pool.all_on(done.new_version).await?;
    let again = client.rotate_applied(SECRET, &resumed, &roles).await?;
    step("again", &format!("resuming again leaves it at version {}", again.new_version));

    let counts = pool.stop().await;
    step("clients", &format!("{} connections, {} refused", counts.succeeded, counts.refused));
    match counts.first_refusal {
        Some(reason) => Err(format!("a client was refused: {reason}").into()),
        None if done.new_version != before + 1 || again != done => Err("resuming wrote an extra version".into()),
        None => Ok(()),
    }
}

/// Configures a rotation to switch to the inactive role, with a generated password.
fn to_the_other_role(rotation: Rotation) -> Rotation {
    rotation.make(next_secret)
}

/// Starts a rotation and aborts its task once the database has the new password. Returns the operation ID.
async fn crash(client: &Client, roles: &TwoRoles) -> Result<String> {
    let rotation = to_the_other_role(client.rotation());
    let op = rotation.operation_id().to_owned();
    let reached = Arc::new(Notify::new());
    let task = tokio::spawn({
        let (client, roles, reached) = (client.clone(), roles.clone(), reached.clone());
        async move {
            let dies = Halt::after(Step::Applied, &roles, &reached);
            client.rotate_applied(SECRET, &rotation, &dies).await
        }
    });
    reached.notified().await;
    task.abort();
    match task.await {
        Err(error) if error.is_cancelled() => Ok(op),
        _ => Err("the rotation finished before it could be interrupted".into()),
    }
}

/// Reads only the secret's `user` key.
async fn user(client: &Client) -> Result<String> {
    Ok(client.read(format!("{SECRET}#user")).await?.expose_str()?.to_owned())
}

/// Connects to the server from the environment, or starts an in-memory one that runs until it is dropped.
async fn connect() -> Result<(Client, Option<DevServer>)> {
    match Client::builder_from_env().allowed_mounts(["secret"]).build() {
        // No server is configured.
        Err(error) if error.code() == Code::MissingSetting && error.subject() == Some("OPENBAO_URL") => {}
        client => return Ok((client?, None)),
    }
    let server = DevServer::start().await?;
    let client = Client::builder().url(server.url()).token(server.root_token()).allowed_mounts(["secret"]).build()?;
    Ok((client, Some(server)))
}

fn step(name: &str, text: &str) {
    println!("{name:>9}  {text}");
}
