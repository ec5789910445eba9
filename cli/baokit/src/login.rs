//! `baokit login`, `logout` and `whoami`. The login is shared with `bao`, and its token is never printed.

mod browser;
mod callback;
mod input;
mod logout;
mod oidc;
mod second_factor;
mod server;
mod whoami;

use std::ffi::OsString;
use std::time::Duration;

use baokit::SecretValue;
use serde_json::{Value, json};

use crate::connection::{Options, Store, overriding_variables};
use crate::environment::Environment;
use crate::error::{Error, FAILURE, Result};
use crate::output;
use server::Server;

const AFTER_HELP: &str = "\
A password, a token and a TOTP code come from a hidden prompt, or from standard input, one per line.

The token is shared with `bao`: through its token helper, in $BAO_TOKEN_PATH, or in ~/.vault-token.

Examples:
  baokit login --role developer
  baokit login --method ldap --username ann";

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Logs in with the browser, a device code, a password or a token
    #[command(after_help = AFTER_HELP)]
    Login(Arguments),
    /// Revokes and erases the token of `baokit login` or `bao login`
    Logout {
        /// Erases the token, but leaves it valid
        #[arg(long)]
        no_revoke: bool,
    },
    /// Shows the identity, policies and expiry of the login in use
    Whoami {
        /// Prints the result as JSON
        #[arg(long)]
        json: bool,
    },
}

#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The auth method [default: oidc; with --username, userpass]
    #[arg(long, value_enum)]
    method: Option<Method>,
    /// The auth method's path below auth/ [default: its name]
    #[arg(long, value_name = "PATH")]
    mount: Option<String>,
    /// The user, for userpass and ldap
    #[arg(long, value_name = "NAME")]
    username: Option<String>,
    #[command(flatten)]
    oidc: oidc::Arguments,
    /// Catches a token or password in the arguments, which clap would quote in its error.
    #[arg(hide = true)]
    misplaced: Vec<OsString>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Method {
    Oidc,
    Userpass,
    Ldap,
    Token,
}

/// A token, and its TTL in seconds, which is 0 if it never expires.
struct Grant {
    token: SecretValue,
    ttl: u64,
}

pub async fn execute(command: Command, options: &Options, environment: &Environment) -> Result<()> {
    match command {
        Command::Login(arguments) => log_in(&arguments, options, environment).await,
        Command::Logout { no_revoke } => logout::execute(!no_revoke, options, environment).await,
        Command::Whoami { json } => whoami::execute(json, options, environment).await,
    }
}

async fn log_in(arguments: &Arguments, options: &Options, environment: &Environment) -> Result<()> {
    let method = arguments.method()?;
    let server = Server::configured(options, environment)?;
    let store = Store::configured(environment, server.settings())?;
    store.check_unambiguous()?;
    let grant = match (method, arguments.username.as_deref()) {
        (Method::Token, _) => with_token(&server).await?,
        (_, Some(name)) => grant(&server, with_password(&server, &arguments.path(method), name).await?).await?,
        (_, None) => {
            let response = oidc::log_in(&server, &arguments.path(method), &arguments.oidc, environment).await?;
            grant(&server, response).await?
        }
    };
    let token = grant.token.expose_str()?;
    if let Err(error) = store.save(token) {
        if method != Method::Token {
            // Nobody else has the token. If this fails too, it expires.
            let _ = server.revoke(token).await;
        }
        return Err(error);
    }
    if let Some(variables) = overriding_variables(environment) {
        log::warn!("other commands ignore this login until you unset {variables}");
    }
    output::print_line(&format!("Logged in. The token is stored in {store}, and {}.", expiry(grant.ttl)))
}

impl Arguments {
    /// Returns the method, after checking that the other arguments apply to it.
    fn method(&self) -> Result<Method> {
        if !self.misplaced.is_empty() {
            return Err(Error::usage(
                "login takes only options, such as --method token. A token or password can't be an argument, which \
                 other users can see: pipe it, or wait for the prompt",
            ));
        }
        let method = self.method.unwrap_or(if self.username.is_some() { Method::Userpass } else { Method::Oidc });
        let problem = match (method, &self.username) {
            (Method::Userpass | Method::Ldap, None) => "this method needs a user: add --username NAME",
            (Method::Oidc | Method::Token, Some(_)) => "--username only applies to userpass and ldap: remove it",
            (Method::Token, _) if self.mount.is_some() => "--mount doesn't apply to a token: remove it",
            _ if method != Method::Oidc && self.oidc.is_given() => {
                "--role, --port, --no-browser and --timeout only apply to oidc: remove them"
            }
            _ => return Ok(method),
        };
        Err(Error::usage(problem))
    }

    /// Returns the auth method's API path, such as `auth/oidc`.
    fn path(&self, method: Method) -> String {
        let default = match method {
            Method::Oidc => "oidc",
            Method::Userpass => "userpass",
            Method::Ldap => "ldap",
            Method::Token => "token",
        };
        let mount = self.mount.as_deref().unwrap_or(default).trim_matches('/');
        format!("auth/{}", baokit::escape(mount.strip_prefix("auth/").unwrap_or(mount)))
    }
}

async fn with_token(server: &Server) -> Result<Grant> {
    let token = SecretValue::from(input::secret("token")?.trim());
    let rejected = |_| {
        "the server rejected the token: check that it is valid, may look itself up, and isn't a wrapping token".into()
    };
    let found = server.look_up(token.expose_str()?).await.map_err(|failure| failure.explain(rejected))?;
    Ok(Grant { token, ttl: found.expose().pointer("/data/ttl").and_then(Value::as_u64).unwrap_or_default() })
}

async fn with_password(server: &Server, path: &str, name: &str) -> Result<SecretValue> {
    let body = json!({"password": input::secret("password")?.as_str()});
    // The server's message isn't shown, because it may quote the password.
    let rejected = |message: String| match server::is_unknown_path(&message) {
        true => format!("{path} isn't enabled, or the user is locked out: check --method and --mount"),
        false => format!("{path} rejected the login: check the username and the password"),
    };
    let result = server.post(&format!("{path}/login/{}", baokit::escape(name)), body).await;
    result.map_err(|failure| failure.explain(rejected))
}

/// Returns the token of a login's response, after a second factor if the server requires one.
async fn grant(server: &Server, response: SecretValue) -> Result<Grant> {
    let response = match response.expose().pointer("/auth/mfa_requirement").filter(|it| it.is_object()) {
        Some(requirement) => second_factor::validate(server, requirement).await?,
        None => response,
    };
    let field = |name: &str| response.expose().get("auth")?.get(name);
    let token = field("client_token").and_then(Value::as_str);
    let token = token.filter(|token| !token.is_empty() && token.bytes().all(|byte| byte.is_ascii_graphic()));
    let token = token.ok_or_else(|| Error::new(FAILURE, "the response has no token: check the address and --mount"))?;
    Ok(Grant { token: token.into(), ttl: field("lease_duration").and_then(Value::as_u64).unwrap_or_default() })
}

fn expiry(ttl: u64) -> String {
    match ttl {
        0 => "never expires".to_owned(),
        _ => format!("expires in {}", span(ttl)),
    }
}

/// Formats seconds without humantime's months, which have 30.44 days.
pub fn span(seconds: u64) -> String {
    const DAY: u64 = 24 * 60 * 60;
    match seconds / DAY {
        days @ 2.. => format!("{days} days"),
        _ => humantime::format_duration(Duration::from_secs(seconds)).to_string(),
    }
}
