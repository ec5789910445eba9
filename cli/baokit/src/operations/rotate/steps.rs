//! Runs the steps of a rotation as shell commands.
//!
//! Their output is discarded. Masking it would miss a value that is truncated or encoded, and a key that a step issued.

use std::io::{self, Write};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use baokit::{Apply, ApplyError, Rotation, Secret, SecretValue};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};
use zeroize::Zeroizing;

use super::group::{Group, shell};
use crate::difference::{self, Difference};
use crate::environment::Environment;
use crate::operations::input;
use crate::run::credentials;
use crate::transfer::{members, require_exact_integers};

/// How long a step may outlast the rotation's deadline. If a slow test were stopped before it, the rotation would
/// continue as if the target had rejected the value.
const STEP_MARGIN: Duration = Duration::from_millis(250);
/// The time that `test` gets even after the deadline. If a recovery's `apply` was stopped, it tests the stored and the
/// staged value before any undo, which could revoke the only working one. Both tests must fit into core's extra 5 s.
const MIN_TEST_TIME: Duration = Duration::from_secs(2);
/// How long `undo` may outlast the deadline. It must have stopped when the lease expires, 30 s after the deadline.
const UNDO_MARGIN: Duration = Duration::from_secs(20);

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Steps")]
pub struct Commands {
    /// Sets the new value in the target, such as a database. It may run twice with the same value
    #[arg(long, value_name = "COMMAND", value_parser = script, requires = "test")]
    pub apply: Option<String>,
    /// Succeeds only if the target accepts a value
    #[arg(long, value_name = "COMMAND", value_parser = script, requires = "apply")]
    test: Option<String>,
    /// Restores the old value after a failure. Without it, the next rotation applies the same value again
    #[arg(long, value_name = "COMMAND", value_parser = script, requires = "apply")]
    undo: Option<String>,
    /// Prints the new secret, or the keys that change, as a JSON object, for a URI without #key
    #[arg(long, value_name = "COMMAND", value_parser = script, requires = "apply", conflicts_with = "Input")]
    pub issue: Option<String>,
    /// The time for the whole rotation; --undo gets 20s more [default: the client's deadline]
    #[arg(long, value_name = "DURATION", value_parser = crate::run::duration, requires = "apply")]
    pub timeout: Option<Duration>,
    /// Leaves baokit's own credentials in the steps' environment
    #[arg(long, requires = "apply")]
    keep_credentials: bool,
}

/// Rejects the result of `--test "$UNSET"`, which would always succeed.
fn script(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() {
        Err("the command is empty; for a step that does nothing, use `true`")
    } else {
        Ok(text.to_owned())
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Issue,
    Apply,
    Test,
    Undo,
}

type Bytes = Zeroizing<Vec<u8>>;

pub struct Steps<'a> {
    commands: &'a Commands,
    rotation: &'a Rotation,
    environment: Environment,
    deadline: Instant,
}

impl<'a> Steps<'a> {
    /// `timeout` is that of the rotation, which must start now.
    pub fn new(commands: &'a Commands, rotation: &'a Rotation, environment: &Environment, timeout: Duration) -> Self {
        let mut environment = environment.clone();
        if !commands.keep_credentials {
            credentials::remove(&mut environment);
        }
        Self { commands, rotation, environment, deadline: Instant::now() + timeout }
    }

    /// Returns the output of [`Step::Issue`], and nothing for the others.
    async fn run(&self, step: Step, input: Value) -> Result<Bytes, ApplyError> {
        let input = baokit::to_json(SecretValue::from(input).expose()).map_err(|it| ApplyError::new(it.to_string()))?;
        let (flag, script, margin) = match step {
            Step::Issue => ("--issue", &self.commands.issue, STEP_MARGIN),
            Step::Apply => ("--apply", &self.commands.apply, STEP_MARGIN),
            Step::Test => ("--test", &self.commands.test, STEP_MARGIN),
            Step::Undo => ("--undo", &self.commands.undo, UNDO_MARGIN),
        };
        // Doing nothing must not count as undone.
        let script = script.as_deref().ok_or_else(|| ApplyError::new(format!("there is no {flag} command")))?;
        let mut deadline = self.deadline + margin;
        if step == Step::Test {
            deadline = deadline.max(Instant::now() + MIN_TEST_TIME);
        }
        if Instant::now() >= deadline {
            return Err(ApplyError::new(format!("no time was left for {flag} (see --timeout)")));
        }
        let reason = match timeout_at(deadline, self.execute(script, input, step == Step::Issue)).await {
            Ok(Ok((status, output))) if status.success() => return Ok(output),
            Ok(Ok((status, _))) => describe_failure(status),
            Ok(Err(error)) => format!("couldn't be run ({error})"),
            Err(_) => "was stopped at the deadline (see --timeout)".to_owned(),
        };
        Err(ApplyError::new(format!("{flag} {reason}")))
    }

    /// Runs `script` to its end. Dropping the future stops it.
    async fn execute(&self, script: &str, input: Bytes, keeps_output: bool) -> io::Result<(ExitStatus, Bytes)> {
        let (stdin, mut writer) = io::pipe()?;
        let mut command = shell(script);
        command.env_clear().envs(self.environment.iter()).stdin(stdin).stdout(Stdio::null()).stderr(Stdio::null());
        let mut output = None;
        if keeps_output {
            let (reader, stdout) = io::pipe()?;
            command.stdout(stdout);
            output = Some(spawn_blocking(move || input::read(reader)));
        }
        let group = Group::spawn(command)?;
        // A step needn't read its input, so the write may fail. The shell's `read` needs the newline.
        spawn_blocking(move || writer.write_all(&input).and_then(|()| writer.write_all(b"\n")));
        let status = group.wait().await?;
        match output {
            Some(output) => Ok((status, output.await??)),
            None => Ok((status, Bytes::default())),
        }
    }
}

fn describe_failure(status: ExitStatus) -> String {
    match status.code() {
        Some(126) => "exited with 126 (a command isn't executable)".to_owned(),
        Some(127) => "exited with 127 (a command wasn't found)".to_owned(),
        Some(code) => format!("exited with {code} (its output may contain a secret: to see it, redirect it to a file)"),
        None => format!("was ended by {status}"),
    }
}

fn parse_issued(output: &[u8]) -> Result<SecretValue, ApplyError> {
    let invalid = || ApplyError::new("--issue must print only the new secret, as a JSON object with at least one key");
    let text = baokit::service::text::decode(output).map_err(|_| invalid())?;
    let secret = baokit_core::from_json(text.as_bytes()).map_err(|_| invalid())?;
    require_exact_integers(&text)
        .map_err(|_| ApplyError::new("--issue must print an integer beyond 2^53 as a string"))?;
    if secret.expose().as_object().is_some_and(|keys| !keys.is_empty()) { Ok(secret) } else { Err(invalid()) }
}

/// Warns of the usual results of a broken `--issue`. Unlike `write`, it doesn't suggest a rollback, because the target
/// may no longer accept the old value.
fn warn_of_losses(old: &Value, issued: &Value, keeps_other_keys: bool) {
    let keys = difference::between(old, issued);
    if let Some(removed) = difference::counted_names(&Difference::Removed.select(&keys)).filter(|_| !keeps_other_keys) {
        log::warn!("--issue removed {removed}: its output replaces the whole secret, so print the other keys too");
    }
    let nulls = members(issued).filter(|(key, value)| difference::has_new_null(old.get(key), value));
    let nulls: Vec<_> = nulls.map(|(key, _)| key).collect();
    if let Some(nulls) = difference::counted_names(&nulls) {
        log::warn!("--issue printed a new null in {nulls}: make it fail when its request fails, as `curl -f` does");
    }
}

impl Apply for Steps<'_> {
    async fn apply(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run(Step::Apply, json!({"old": old.map(Secret::expose), "new": new.expose()})).await.map(drop)
    }

    async fn test(&self, new: &SecretValue) -> Result<(), ApplyError> {
        self.run(Step::Test, json!({"new": new.expose()})).await.map(drop)
    }

    async fn undo(&self, old: Option<&Secret>, new: &SecretValue) -> Result<(), ApplyError> {
        self.run(Step::Undo, json!({"old": old.map(Secret::expose), "new": new.expose()})).await.map(drop)
    }

    fn can_create(&self) -> bool {
        self.commands.issue.is_some()
    }

    async fn create(&self, old: Option<&Secret>, generated: &SecretValue) -> Result<SecretValue, ApplyError> {
        let input = json!({"old": old.map(Secret::expose), "generated": generated.expose()});
        let issued = parse_issued(&self.run(Step::Issue, input).await?)?;
        warn_of_losses(
            old.map_or(&Value::Null, Secret::expose),
            issued.expose(),
            self.rotation.is_partial(old, &issued),
        );
        Ok(issued)
    }
}
