//! The requests of a login. They never carry a credential from the environment.

use baokit::{Builder, Cause, Client, Code, Provider, Request, SecretValue, Settings};
use baokit_core::is_token_replaced;
use base64ct::{Base64UrlUnpadded, Encoding};
use serde_json::Value;

use crate::connection::{Options, conflict};
use crate::environment::Environment;
use crate::error::{DENIED, Error, FAILURE, Result, describe_connection};

/// The number of characters that an error shows of another party's message.
const MAX_MESSAGE: usize = 400;

pub struct Server(Client);

pub enum Failure {
    /// The server's message, which may quote the request.
    Rejected(String),
    Other(Error),
}

impl Server {
    pub fn configured(options: &Options, environment: &Environment) -> Result<Self> {
        Self::if_configured(options, environment)?.ok_or_else(|| Error::usage("no server is configured: set BAO_ADDR"))
    }

    /// Returns `None` if no address is set.
    pub fn if_configured(options: &Options, environment: &Environment) -> Result<Option<Self>> {
        if options.dev || options.secrets_api.is_some() {
            return Err(Error::usage("only OpenBao itself has logins: remove --dev and --secrets-api"));
        }
        conflict::reject(environment, Provider::OpenBao)?;
        describe_connection(environment, false);
        match Builder::from_lookup(Provider::OpenBao, |name| environment.text(name)).without_credential().build() {
            Ok(client) => Ok(Some(Self(client))),
            Err(error) if error.known_cause() == Some(Cause::NoAddress) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    pub fn settings(&self) -> &Settings {
        self.0.settings()
    }

    pub async fn post(&self, path: &str, body: impl Into<SecretValue>) -> Result<SecretValue, Failure> {
        let request = self.0.send("POST", path).without_token().json(body);
        // An Agent's cache would give equal logins the same token, and a logout would then end all of them.
        send(request.header("x-requested-with", nonce().map_err(Failure::Other)?)).await
    }

    pub async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<SecretValue, Failure> {
        let request = self.0.send("GET", path).without_token();
        send(query.iter().fold(request, |request, (name, value)| request.query(name, value))).await
    }

    pub async fn look_up(&self, token: &str) -> Result<SecretValue, Failure> {
        send(self.0.send("GET", "auth/token/lookup-self").token(token)).await
    }

    pub async fn revoke(&self, token: &str) -> Result<(), Failure> {
        let lookup = self.look_up(token).await?;
        let shown = lookup.expose().pointer("/data/id").and_then(Value::as_str).unwrap_or_default();
        if is_token_replaced(Some(token), shown) {
            let message = "an Agent or proxy replaces the token with its own, which would be revoked instead: set \
                           the address of OpenBao itself";
            return Err(Failure::Other(Error::new(FAILURE, message)));
        }
        send(self.0.send("POST", "auth/token/revoke-self").token(token)).await.map(drop)
    }
}

impl Failure {
    /// `describe` turns the server's message into the reason for a rejection.
    pub fn explain(self, describe: impl FnOnce(String) -> String) -> Error {
        match self {
            Self::Rejected(message) => denied(&describe(message)),
            Self::Other(error) => error,
        }
    }
}

pub fn nonce() -> Result<String> {
    let mut bytes = [0; 24];
    baokit_os::random(&mut bytes).map_err(|failure| Error::new(FAILURE, failure.reason()).context("random numbers"))?;
    Ok(Base64UrlUnpadded::encode_string(&bytes))
}

pub fn denied(reason: &str) -> Error {
    Error::new(DENIED, format!("{}: {reason}", Code::AuthenticationFailed))
}

/// Returns `true` for the messages with which a server requires a token, because the path isn't a login.
pub fn is_unknown_path(message: &str) -> bool {
    message.contains("permission denied") || message.contains("missing client token")
}

/// Shortens a message of the server or the identity provider to one line.
pub fn excerpt(message: &str) -> String {
    message.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(MAX_MESSAGE).collect()
}

async fn send(request: Request) -> Result<SecretValue, Failure> {
    request.await.and_then(|response| response.value()).map_err(|error| match error.code() {
        Code::RequestRejected | Code::PermissionDenied | Code::AuthenticationFailed => {
            let messages = error.server_messages();
            let messages = messages.expose().as_array().into_iter().flatten().filter_map(Value::as_str);
            Failure::Rejected(messages.collect::<Vec<_>>().join("; "))
        }
        _ => Failure::Other(error.into()),
    })
}
