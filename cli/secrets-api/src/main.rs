//! The Secrets API as a service: over the dev server in memory, or the cluster that `OPENBAO_URL` names.

mod check;
mod layers;
mod places;
mod reload;
mod serve;
mod settings;
mod shutdown;
mod tls;

use std::io::{IsTerminal, Write};
use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::Duration;

use axum::middleware;
use baokit::config::FromSettings;
use baokit::service::{AuditQueue, EnforcerBuilder, ServerSettings as Settings, variable_names};
use baokit::{Builder, Client, Code, Enforcer, SecretsApi};
use baokit_core::config::CacheConfig;
use baokit_devserver::DevServer;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tracing::Level;
use tracing_appender::non_blocking::{NonBlocking, WorkerGuard};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::places::Places;
use crate::reload::Audit;
use crate::serve::Server;
use crate::tls::Tls;

const HELP: &str = "\
secrets-api: serves the Secrets API of baokit over HTTP

usage: cargo run -p secrets-api [-- --check]

--check lists what would fail, what is open, and rules that grant nothing. It queries OpenBao, the issuer and the PDP, and
serves no requests.

Settings are environment variables. Without any, the program keeps secrets in memory until it ends, serves only
programs on this machine, and checks neither tokens nor policies. It prints calls to try.

  BIND                     address and port; 127.0.0.1:8000 by default
  MAX_CONNECTIONS          connections at once, 1 to 100000; one address may have half of them, except the proxies in
                           TRUSTED_PROXY_CIDRS; idle ones are closed to make room for new ones; 1024 by default
  MAX_CONCURRENT_REQUESTS  requests at once, 1 to 100000; further ones are answered with 503; 256 by default
  REQUEST_TIMEOUT          seconds that a caller waits for an answer, 1 to 3600; then a read fails, and a change is still
                           completed; set less than the proxy's own limit; 55 by default
  CACHE_STALE_IF_ERROR     seconds for which a secret is served from memory to callers who have read it before, while
                           OpenBao is out of reach, sealed or without a leader; 0 to 86400; each read is still checked;
                           0 by default: nothing is kept in memory
  IDLE_TIMEOUT             seconds after which an idle connection is closed, 1 to 3600; set more than the proxy's own
                           limit; 95 by default
  SHUTDOWN_DELAY           seconds after a signal during which the program still serves, while /readyz answers 503;
                           0 to 3600; 0 by default
  SHUTDOWN_TIMEOUT         seconds that running requests then have to finish, 1 to 3600; 10 by default
  TLS_CERT, TLS_KEY        PEM files with the certificate and its key; plain HTTP without them
  TLS_CLIENT_CA            PEM file with a CA: clients may send certificates of this CA, and need not
  AUDIT_FILE               file to which audit events are appended as lines of JSON; standard error by default
  LOG_LEVEL                error, warn, info, debug or trace; info by default. info logs which audience or scope a token
                           lacks, debug why all other requests were refused
  NO_COLOR                 if set, the log has no colours

docs/settings.md lists the other settings: those of the client (OPENBAO_URL, OPENBAO_TOKEN, TENANT_ALLOWED_MOUNTS and
others) and those that switch on authentication (SECRETS_API_REQUIRE_AUTH, OIDC_ISSUER), scopes (SECRETS_ENFORCE_SCOPES)
and policies (ENABLE_AUTHORIZATION, PDP_URL).

SIGHUP reads the TLS files and the file of SECRETS_POLICY again, and reopens AUDIT_FILE. The CA files of the client are read
again whenever they change.

exit status: 0 after SIGINT or SIGTERM, if all requests were finished; 1 if the program could not start, had to cancel
requests at the end, or lost events of the audit; 0 or 1 for --check; 2 for an unknown argument; 130 after a second signal.";

type Error = Box<dyn std::error::Error + Send + Sync>;

/// How long the rest of the audit may take at the end.
const LAST_EVENTS: Duration = Duration::from_secs(5);

/// The mount of the server in memory.
const IN_MEMORY_MOUNT: &str = "secret";

fn main() -> ExitCode {
    match std::env::args_os().nth(1).unwrap_or_default().to_str() {
        Some("") => {}
        Some("--check") => return check::check(),
        Some("-h" | "--help") => {
            say(HELP);
            return ExitCode::SUCCESS;
        }
        _ => {
            eprintln!("secrets-api: unknown argument; see --help");
            return ExitCode::from(2);
        }
    }
    let settings = settings::from_env();
    // Writes the rest of the log when it is dropped.
    let (mut last_word, _log) = log(settings.as_ref().map_or(Level::INFO, |settings| settings.log_level));
    let Err(error) = settings.and_then(start) else { return ExitCode::SUCCESS };
    let _ = last_word.write_all(format!("secrets-api: {error}\n").as_bytes());
    ExitCode::FAILURE
}

/// Logs to standard error: baokit at this level, the libraries at `info` at most. A thread of its own writes, so that an
/// output which nobody reads holds up nothing else.
fn log(level: Level) -> (NonBlocking, WorkerGuard) {
    let (writer, rest) = tracing_appender::non_blocking(std::io::stderr());
    let no_colour = std::env::var_os("NO_COLOR").is_some_and(|set| !set.is_empty());
    let colour = std::io::stderr().is_terminal() && !no_colour;
    let told = Targets::new().with_default(level.min(Level::INFO)).with_target("baokit", level);
    let log = tracing_subscriber::fmt().with_max_level(level).with_writer(writer.clone()).with_ansi(colour);
    log.finish().with(told).init();
    (writer, rest)
}

/// Runs the service until a signal ends it, and then writes the rest of the audit.
fn start(settings: Settings) -> Result<(), Error> {
    let audit = Audit::open(settings.audit_file.clone())?;
    let runtime = tokio::runtime::Runtime::new()?;
    let ended = runtime.block_on(run(settings, audit.clone()));
    // Requests that are cut off are recorded. A DNS query that hangs must not delay the end for ever.
    runtime.shutdown_timeout(Duration::from_secs(1));
    match audit.queue.finish(LAST_EVENTS) {
        0 => ended,
        lost => Err(format!("{lost} audit events are lost, because they could not be written").into()),
    }
}

/// What checks the callers, and the server in memory if there is one. It lives as long as this value.
async fn enforcer(settings: &Settings, audit: Option<AuditQueue>) -> Result<(Enforcer, Option<DevServer>), Error> {
    let (client, server) = connect(settings.cache).await?;
    let builder = Enforcer::builder_from_lookup(client, Client::variable)?;
    let builder = builder.check_spelling(variable_names(), &settings.variables);
    let enforcer = audit.into_iter().fold(builder, EnforcerBuilder::sink).build()?;
    settings.check_authentication(enforcer.settings())?;
    if server.is_some() {
        if !enforcer.settings().is_development() {
            return Err(
                "OPENBAO_URL is not set: secrets can be kept in memory only where ENVIRONMENT is dev or test".into()
            );
        }
        tracing::warn!(target: "baokit", "OPENBAO_URL is not set: secrets are kept in memory until the program ends");
    }
    Ok((enforcer, server))
}

async fn run(settings: Settings, audit: Audit) -> Result<(), Error> {
    // From here on, it doesn't end the program.
    let hang_up = signal(SignalKind::hangup())?;
    open_files();
    let tls = settings.tls.clone().map(Tls::new).transpose()?;
    let (enforcer, _server) = enforcer(&settings, Some(audit.queue.clone())).await?;
    let end = shutdown::signal(settings.shutdown_delay, settings.shutdown_timeout, audit.queue.clone())?;
    check::verify_rules_in_background(enforcer.clone());
    reload::on_hang_up(hang_up, tls.clone(), audit, enforcer.clone());
    let local = settings::is_open_to_this_machine(&settings, enforcer.settings());
    let mode = settings::mode(&settings, enforcer.settings());
    let places = Places::new(settings.max_connections);
    let api = SecretsApi::new(enforcer);
    let api = if local { api.only_local() } else { api };
    let app = baokit::axum::limited_to(api.clone(), settings.max_requests, settings.request_timeout);
    let app = app
        .fallback(layers::nothing_there)
        .layer(middleware::from_fn_with_state(end.clone(), layers::end_streams))
        .layer(middleware::from_fn_with_state(end.clone(), layers::ready_until_the_end))
        .layer(middleware::from_fn(layers::request_id));
    let listener =
        TcpListener::bind(settings.bind).await.map_err(|error| format!("BIND {}: {error}", settings.bind))?;
    say(&greeting(if tls.is_some() { "https" } else { "http" }, listener.local_addr()?, &mode));
    serve::serve(listener, Server { app, api, tls, places, idle: settings.idle_timeout, end }).await?;
    say("secrets-api: stopped");
    Ok(())
}

/// Raises the limit of open files as far as the system allows: each connection is one, and the default is often too low
/// for `MAX_CONNECTIONS`.
fn open_files() {
    let limit = getrlimit(Resource::Nofile);
    // If that is refused, the limit stays.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit });
}

/// Writes to standard output. It may be closed, which is no error.
fn say(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

/// Whether the settings of the client failed because the environment names no server.
fn names_no_server(error: &baokit::Error) -> bool {
    error.code() == Code::MissingSetting && error.subject() == Some("OPENBAO_URL")
}

/// A client for the cluster that the environment names, or for a server in memory.
async fn connect(cache: Option<CacheConfig>) -> Result<(Client, Option<DevServer>), Error> {
    let builder = || cache.into_iter().fold(Client::builder_from_env(), Builder::cache);
    match builder().build() {
        Err(error) if names_no_server(&error) => {}
        client => return Ok((client?, None)),
    }
    let server = DevServer::start().await?;
    let client = builder().url(server.url()).token(server.root_token()).allowed_mounts([IN_MEMORY_MOUNT]);
    Ok((client.build()?, Some(server)))
}

/// Address, mode, and the calls of the guide, as they stand there. Typed so, curl sends the `+` as it is and nothing from
/// the `#` on.
fn greeting(scheme: &str, address: SocketAddr, mode: &str) -> String {
    let api = format!("{scheme}://{address}/api/secrets");
    format!(
        "secrets-api: listening on {scheme}://{address}
secrets-api: {mode}
  curl -X POST {api}/rotate -H 'Content-Type: application/json' \\
    -d '{{\"uri\": \"openbao+kv2://secret/app/api#token\", \"value\": \"new-value\"}}'
  curl '{api}/value?uri=openbao+kv2://secret/app/api#token'
  curl '{api}/versions?uri=openbao+kv2://secret/app/api'

The second call reads the whole secret, since curl sends nothing after a #. This one reads the key:
  curl -G {api}/value --data-urlencode 'uri=openbao+kv2://secret/app/api#token'
"
    )
}
