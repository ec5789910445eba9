//! `baokit run`: starts a command with its secrets.
//!
//! baokit replaces itself with the command, unless there is work left for a [`Supervisor`].

pub mod credentials;
mod current;
mod delivery;
mod early_exit;
mod env_files;
mod failures;
mod files;
pub mod inject;
mod layers;
mod masks;
#[cfg(target_os = "linux")]
mod notify;
mod outputs;
mod passed_token;
mod process;
mod program;
mod reference;
mod sources;
mod supervisor;
mod surprises;
mod template;
mod treatment;
mod waiting;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use baokit::Provider;

use crate::connection::{Connection, Inherited, Options, SECRETS_API, mounts, own_vault};
use crate::environment::Environment;
use crate::error::{Error, Result};
use delivery::{Layout, Naming};
use early_exit::EarlyExit;
use files::{Access, Files};
use layers::{Layers, Loaded};
use masks::Masks;
use outputs::Output;
use passed_token::PassedToken;
use process::Process;
use program::Program;
use sources::{References, Sources, Values};
use supervisor::{Policy, Reload, Supervisor};
use waiting::Waiting;

const INTERVAL: Duration = Duration::from_secs(30);
const STOP_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_DURATION: Duration = Duration::from_secs(24 * 60 * 60);

const AFTER_HELP: &str = "\
A URI gets the secret's value, in an env file or in an inherited variable that --render names:

  DB_PASSWORD='openbao+kv2://secret/db#password'
  DB_JSON='openbao+kv2://secret/db | json'               (all keys)
  SENTRY_DSN='optional:openbao+kv2://secret/sentry#dsn'  (unset if missing)
  PGUSER='openbao+database://database/app#username'      (one lease for both)
  PGPASSWORD='openbao+database://database/app#password'
  AMQP_USER='openbao+lease://rabbitmq/app#username'      (any other engine)
  API_KEY='openbao+kv1://legacy/api#key'
  TLS_KEY='openbao+pki://pki/web?common_name=app.example.com#private_key'

Env files, templates and the variables of --render may have placeholders, with the filters url, json, shell, base64 \
and base64-decode:

  REDIS_URL='redis://:{{ openbao+kv2://secret/redis#password | url }}@cache'

With leases, certificates, files or --watch, baokit stays as a supervisor and restarts the command if a variable changes.

The exit code is the command's: 128 + N if signal N killed it, 127 if it wasn't found, 126 if it couldn't be started.";

#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct Arguments {
    #[command(flatten)]
    layers: Layers,
    #[command(flatten)]
    naming: Naming,
    #[command(flatten)]
    access: Access,
    /// Passes baokit's own credentials to the command. With --dev, lets it use the in-memory server
    #[arg(long)]
    keep_credentials: bool,
    /// Gives the command baokit's token and address, as BAO_TOKEN, VAULT_TOKEN, BAO_ADDR and VAULT_ADDR
    #[arg(long)]
    pass_token: bool,
    /// Hides the secrets in the log of GitHub Actions, by printing them to standard error for its runner
    #[arg(long)]
    mask: bool,
    /// Reads the secrets again periodically, and restarts or signals the command if they changed
    #[arg(long)]
    watch: bool,
    /// The time between the reads of --watch [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = duration, requires = "watch")]
    interval: Option<Duration>,
    /// What the command gets if only files changed [default: HUP]
    #[arg(long, ignore_case = true, requires = "files")]
    signal: Option<Reload>,
    /// Stops the command if a lease or a certificate has expired and can't be replaced
    #[arg(long)]
    exit_on_failure: bool,
    /// The time between SIGTERM and SIGKILL. Implies a supervisor [default: 10s, or no limit for a forwarded SIGTERM]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    stop_timeout: Option<Duration>,
    /// The command and its arguments
    #[arg(required = true, trailing_var_arg = true)]
    command: Vec<OsString>,
}

pub async fn execute(arguments: Arguments, options: &mut Options, mut environment: Environment) -> Result<u8> {
    let early_exit = EarlyExit::enable()?;
    // An env file doesn't get to claim that this is GitHub Actions.
    let masks = arguments.mask.then(|| Masks::new(&environment)).transpose()?;
    let inherited = Inherited::of(&environment);
    let Loaded { outputs, expanded, file_names } = arguments.layers.load(&mut environment)?;
    let mut wanted = References::new();
    for output in &outputs {
        for reference in output.references() {
            wanted.entry(reference.clone()).or_insert_with(|| output.to_string());
        }
    }
    let can_expire = wanted.keys().any(|reference| reference.issuer().is_some());
    let can_change = arguments.watch || can_expire;
    if arguments.signal.is_some() && !can_change {
        return Err(Error::usage("--signal has no effect, because the files never change: add --watch"));
    }
    if arguments.exit_on_failure && !can_expire {
        return Err(Error::usage("--exit-on-failure has no effect, because only leases and certificates expire"));
    }
    let serves_command = options.dev && (arguments.keep_credentials || arguments.pass_token);

    options.follows_login = can_change;
    let uris: Vec<_> = wanted.keys().map(|reference| reference.as_given()).collect();
    let provider = mounts::provider(&uris)?;
    let connects = !uris.is_empty() || options.dev || arguments.pass_token;
    let has_api =
        options.secrets_api.is_some() || (file_names.names(SECRETS_API) && environment.text(SECRETS_API).is_some());
    let reads_openbao = connects && provider == Provider::OpenBao && !options.dev && !has_api;
    let shell = inherited.environment();
    let has_own_vault = reads_openbao && own_vault::is_for_application(&file_names, &environment, shell)?;
    file_names.replace_inherited(&mut environment, shell, provider);
    let for_client = has_own_vault.then(|| own_vault::for_client(&file_names, &environment, shell));
    options.inherited = Some(inherited);
    let mut waiting = None;
    let connection = if connects {
        let connection = options.open_for(for_client.as_ref().unwrap_or(&environment), &uris)?;
        waiting = (!options.dev).then(|| Waiting::start(&connection.client));
        Some(options.prepare(connection, &uris).await?)
    } else {
        None
    };
    let token =
        connection.as_ref().filter(|_| arguments.pass_token).map(|it| PassedToken::of(&it.client)).transpose()?;
    if let Some(for_client) = for_client.filter(|_| arguments.pass_token) {
        passed_token::adopt_connection_settings(&for_client, &mut environment);
    }
    match &connection {
        Some(Connection { server: Some(server), .. }) if serves_command => {
            credentials::point_at(server, &mut environment);
        }
        _ if arguments.keep_credentials => {}
        _ => credentials::remove(&mut environment),
    }
    if let Some(token) = &token {
        if !arguments.keep_credentials {
            credentials::remove_login_method(&mut environment);
        }
        token.point_at_server(&mut environment);
    }
    let supervises = can_change
        || serves_command
        || outputs.iter().any(Output::is_file)
        || arguments.stop_timeout.is_some()
        || token.as_ref().is_some_and(PassedToken::needs_supervisor);
    let interval = arguments.watch.then(|| arguments.interval.unwrap_or(INTERVAL));
    let sources = connection.as_ref().map(|it| Sources::new(it.client.clone(), &wanted, interval, waiting));

    // Take over the signals before there is anything to clean up.
    let process = supervises.then(Process::new).transpose().map_err(|error| Error::io("the supervisor", error))?;
    if supervises {
        drop(early_exit);
    }
    let needs_directory = outputs.iter().any(|output| matches!(output, Output::TemporaryFile(..)));
    let directory = needs_directory.then(|| files::private_directory(&environment, arguments.access)).transpose()?;
    let layout = Layout {
        outputs: &outputs,
        expanded: &expanded,
        literal: arguments.layers.literal(),
        naming: &arguments.naming,
        directory: directory.as_ref().map_or(Path::new(""), |directory| directory.path()),
        token: token.as_ref(),
        masks: masks.as_ref(),
    };
    let mut program = Program::new(arguments.command, environment);

    let Some(process) = process else {
        let values = match sources {
            Some(mut sources) => sources.open().await?,
            None => Values::new(),
        };
        layout.pass_token(&mut program).await?;
        // A successful exec never returns to the caller.
        options.own_login.revoke().await;
        return process::exec(program.command(&layout.fill(&values)?)).await.map_err(|error| program.failure(&error));
    };
    let policy = Policy {
        reload: arguments.signal.unwrap_or(Reload::Hup),
        stop_timeout: arguments.stop_timeout.unwrap_or(STOP_TIMEOUT),
        limits_termination: arguments.stop_timeout.is_some(),
        exits_on_failure: arguments.exit_on_failure,
    };
    // The supervisor logs out after it has revoked the leases.
    options.own_login.release();
    let exit = Supervisor { program, layout, sources, process, policy }.run(Files::new(arguments.access)).await?;
    drop(directory);
    Ok(exit.finish())
}

/// Supervises a command that has no secrets, and returns its exit code.
pub async fn supervise(command: Vec<OsString>, environment: Environment) -> Result<u8> {
    let process = Process::new().map_err(|error| Error::io("the supervisor", error))?;
    let layout = Layout {
        outputs: &[],
        expanded: &BTreeSet::new(),
        literal: &[],
        naming: &Naming::default(),
        directory: Path::new(""),
        token: None,
        masks: None,
    };
    let program = Program::new(command, environment);
    let policy = Policy {
        reload: Reload::Nothing,
        stop_timeout: STOP_TIMEOUT,
        limits_termination: false,
        exits_on_failure: false,
    };
    Ok(Supervisor { program, layout, sources: None, process, policy }.run(Files::default()).await?.finish())
}

/// Parses seconds, or a duration such as `1h30m`.
fn parse_duration(text: &str) -> Option<Duration> {
    text.parse().map(Duration::from_secs).ok().or_else(|| baokit::config::parse::period(text))
}

pub fn duration(text: &str) -> Result<Duration, &'static str> {
    let is_valid = |duration: &Duration| (Duration::from_secs(1)..=MAX_DURATION).contains(duration);
    parse_duration(text).filter(is_valid).ok_or("use a duration from 1s to 24h, such as 30s or 5m")
}
