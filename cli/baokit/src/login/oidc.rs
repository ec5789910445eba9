//! The OIDC login. The role's `callback_mode` decides between a redirect to this machine and a device code.

use std::io::{self, Write};
use std::time::Duration;

use baokit::SecretValue;
use percent_encoding::percent_decode_str;
use serde_json::json;
use tokio::time::{sleep, timeout};
use url::Url;

use super::callback::{Listener, Redirect};
use super::server::{self, Failure, Server, denied, excerpt, nonce};
use super::{browser, span};
use crate::environment::Environment;
use crate::error::{Error, FAILURE, Result, UNAVAILABLE};
use crate::output::printable;

/// The port that `bao` uses, so that the same redirect URI is allowed.
const PORT: u16 = 8250;
const TIMEOUT: u64 = 300;
/// RFC 8628's default interval, and what `slow_down` adds to it, in seconds.
const INTERVAL: u64 = 5;
const MAX_INTERVAL: u64 = 60;
const DIRECT_MODE: &str =
    "the role has callback_mode=direct, which baokit lacks: use a role with the mode client or device";

#[derive(Debug, clap::Args)]
#[group(id = "oidc")]
pub struct Arguments {
    /// The role, for oidc [default: the mount's default role]
    #[arg(long)]
    role: Option<String>,
    /// The port in the redirect URI, http://localhost:PORT/oidc/callback; 0 picks a free one [default: 8250]
    #[arg(long)]
    port: Option<u16>,
    /// Prints the address without opening it in $BROWSER or the default browser
    #[arg(long)]
    no_browser: bool,
    /// How long to wait for the browser [default: 300]
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: Option<u64>,
}

impl Arguments {
    pub fn is_given(&self) -> bool {
        self.role.is_some() || self.port.is_some() || self.no_browser || self.timeout.is_some()
    }
}

/// One login at the auth method `path`. The nonce proves to the server that this process started it.
struct Flow<'a> {
    server: &'a Server,
    path: &'a str,
    nonce: String,
}

/// Returns the response with the token, or with the requirement of a second factor.
pub async fn log_in(
    server: &Server,
    path: &str,
    arguments: &Arguments,
    environment: &Environment,
) -> Result<SecretValue> {
    let flow = Flow { server, path, nonce: nonce()? };
    let port = arguments.port.unwrap_or(PORT);
    // A device code needs no port, so a failure is reported only when the role's mode is known.
    let listener = Listener::bind(port).await;
    let redirect_uri = Listener::uri(listener.as_ref().map_or(port, Listener::port));
    let started = flow.start(arguments.role.as_deref(), &redirect_uri).await?;
    let field = |name: &str| started.expose().get("data")?.get(name)?.as_str().filter(|text| !text.is_empty());
    let url = web_address(field("auth_url"), &redirect_uri)?;
    let open = || {
        let code = field("user_code").map(|code| format!(" and enter the code {}", printable(&excerpt(code))));
        // A failure to print has nowhere to be reported.
        let _ = writeln!(io::stderr(), "To log in, open this address{}:\n\n    {url}\n", code.unwrap_or_default());
        if !arguments.no_browser {
            browser::open(&url, environment);
        }
    };
    let wait = async {
        if let Some(state) = field("state") {
            if url.query_pairs().any(|(name, value)| name == "redirect_uri" && value == redirect_uri) {
                return Err(Error::usage(DIRECT_MODE));
            }
            drop(listener);
            open();
            return flow.poll(state, field("poll_interval").and_then(|seconds| seconds.parse().ok())).await;
        }
        let state = url.query_pairs().find(|(name, state)| name == "state" && !state.is_empty());
        let missing = || Error::new(FAILURE, "the login's address has no state: check the auth method's configuration");
        let (listener, (_, state)) = (listener?, state.ok_or_else(missing)?);
        open();
        listener.serve(&state, async |redirect| flow.complete(&state, &redirect).await).await
    };
    let limit = arguments.timeout.unwrap_or(TIMEOUT);
    timeout(Duration::from_secs(limit), wait).await.unwrap_or_else(|_| {
        let message = format!("the login wasn't completed within {}: try again, or raise --timeout", span(limit));
        Err(Error::new(UNAVAILABLE, message))
    })
}

impl Flow<'_> {
    async fn start(&self, role: Option<&str>, redirect_uri: &str) -> Result<SecretValue> {
        let path = self.path;
        let body = json!({"role": role.unwrap_or_default(), "redirect_uri": redirect_uri, "client_nonce": self.nonce});
        let rejected = |message: String| match server::is_unknown_path(&message) {
            true => format!("{path} isn't an enabled OIDC method: choose another with --method or --mount"),
            false => format!("{path}: {}: check --role and --mount", excerpt(&message)),
        };
        self.server.post(&format!("{path}/oidc/auth_url"), body).await.map_err(|failure| failure.explain(rejected))
    }

    /// Exchanges the provider's code for a token. The server accepts it only once.
    async fn complete(&self, state: &str, redirect: &Redirect) -> Result<SecretValue> {
        if let Some(error) = redirect.get("error") {
            let reason = excerpt(&format!("{error} {}", redirect.get("error_description").unwrap_or_default()));
            return Err(denied(&format!("the identity provider refused the login ({reason}): try again")));
        }
        let (path, code) = (format!("{}/oidc/callback", self.path), redirect.get("code").unwrap_or_default());
        if let Some(id_token) = redirect.get("id_token") {
            // The server stores the token, and responds with a page for its own UI. The next request has the outcome.
            let _ = self.server.post(&path, json!({"state": state, "code": code, "id_token": id_token})).await;
        }
        let result = self.server.get(&path, &[("state", state), ("code", code), ("client_nonce", &self.nonce)]).await;
        let secrets = [code, &self.nonce, redirect.get("id_token").unwrap_or_default()];
        result.map_err(|failure| failure.explain(|message| self.rejection(&secrets.into_iter().fold(message, redact))))
    }

    /// Polls until the user has approved the device. The caller limits the time.
    async fn poll(&self, state: &str, interval: Option<u64>) -> Result<SecretValue> {
        let (path, mut interval) = (format!("{}/oidc/poll", self.path), interval.unwrap_or(INTERVAL));
        let body = json!({"state": state, "client_nonce": self.nonce});
        loop {
            sleep(Duration::from_secs(interval.clamp(1, MAX_INTERVAL))).await;
            match self.server.post(&path, &body).await {
                Err(Failure::Rejected(message)) if message == "authorization_pending" => {}
                Err(Failure::Rejected(message)) if message == "slow_down" => {
                    interval = interval.saturating_add(INTERVAL)
                }
                result => return result.map_err(|failure| failure.explain(|message| self.rejection(&message))),
            }
        }
    }

    fn rejection(&self, message: &str) -> String {
        format!("{} rejected the login ({}): check --role, and try again", self.path, excerpt(message))
    }
}

/// Masks `secret`, and each word that has it percent-encoded: once in a quoted URL, or twice if a proxy nests that URL.
fn redact(message: String, secret: &str) -> String {
    const MASK: &str = "********";
    if secret.is_empty() {
        return message;
    }
    let decode = |text: &String| Some(percent_decode_str(text).decode_utf8_lossy().into_owned());
    let reveals =
        |word: &str| std::iter::successors(Some(word.to_owned()), decode).take(3).any(|it| it.contains(secret));
    let message = message.replace(secret, MASK);
    message.split_whitespace().map(|word| if reveals(word) { MASK } else { word }).collect::<Vec<_>>().join(" ")
}

/// Checks the server's address before it is shown or opened: another scheme could start any application.
fn web_address(text: Option<&str>, redirect_uri: &str) -> Result<Url> {
    let Some(text) = text else {
        return Err(Error::new(
            FAILURE,
            format!(
                "the server can't start the login: add {redirect_uri} to the role's allowed_redirect_uris, or see its \
                 log. The response is the same if {DIRECT_MODE}"
            ),
        ));
    };
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    url.ok_or_else(|| Error::new(FAILURE, "the login's address isn't an http or https URL: check the OIDC provider"))
}
