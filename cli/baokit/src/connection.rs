//! Creates the client from the environment, the `bao` CLI's login, a Secrets API or an in-memory server.

mod bao_login;
pub mod conflict;
mod destination;
pub mod mounts;
mod own_login;
pub mod own_vault;
mod replacement;
mod target;
pub mod token;

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use baokit::{Builder, Cause, Client, Family, Origin, Provider, Settings};
use baokit_devserver::DevServer;
use futures_util::future::LocalBoxFuture;

use crate::environment::Environment;
use crate::error::{Error, FAILURE, Result, describe_connection};
use bao_login::BaoLogin;
pub use bao_login::store::{Store, overriding_variables};
pub use destination::Inherited;
use own_login::OwnLogin;
pub use replacement::FileNames;
pub use target::Target;

/// The variable with the access token for a Secrets API.
pub const ACCESS_TOKEN: &str = "BAOKIT_ACCESS_TOKEN";
pub const SECRETS_API: &str = "BAOKIT_SECRETS_API";

/// The address that `bao` uses if none is set.
pub const DEFAULT_ADDRESS: &str = "https://127.0.0.1:8200";

type Seeder = for<'a> fn(&'a Client, &'a Path) -> LocalBoxFuture<'a, Result<()>>;

#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Connection")]
pub struct Options {
    /// Uses a new in-memory server instead of OpenBao
    #[arg(long, global = true, conflicts_with = "secrets_api")]
    pub dev: bool,
    /// Fills the in-memory server from a JSON or YAML file, as `export` writes it for a folder
    #[arg(long, global = true, value_name = "FILE", requires = "dev")]
    pub seed: Option<PathBuf>,
    /// Goes through a Secrets API, with the access token in BAOKIT_ACCESS_TOKEN [env: BAOKIT_SECRETS_API]
    #[arg(long, global = true, value_name = "URL")]
    pub secrets_api: Option<String>,
    /// Imports the file of `--seed`. The caller supplies it, because the importer depends on this module.
    #[arg(skip)]
    pub seeder: Option<Seeder>,
    /// Whether the stored login is read again after a rejection.
    #[arg(skip)]
    pub follows_login: bool,
    /// Set if env files may have changed the environment.
    #[arg(skip)]
    pub inherited: Option<Inherited>,
    #[arg(skip)]
    pub own_login: OwnLogin,
}

/// A client, and the in-memory server that it may depend on.
pub struct Connection {
    pub client: Client,
    /// With `--dev`. It stops when dropped.
    pub server: Option<DevServer>,
    /// The login to use if an agent turns out not to add its own token.
    fallback: Option<StoredLogin>,
}

impl Options {
    /// Creates a client that may use `uris`, which are URIs or prefixes of any engine, or short paths in either KV
    /// version.
    ///
    /// If `TENANT_ALLOWED_MOUNTS` is set, it applies. Otherwise, one request finds the mounts.
    pub async fn connect(&self, environment: &Environment, uris: &[impl AsRef<str>]) -> Result<Connection> {
        self.prepare(self.open_for(environment, uris)?, uris).await
    }

    /// The first half of [`Self::connect`]. Sends no request.
    pub fn open_for(&self, environment: &Environment, uris: &[impl AsRef<str>]) -> Result<Connection> {
        self.open(environment, mounts::provider(uris)?)
    }

    /// The second half of [`Self::connect`]: chooses an agent's token, applies `--seed`, and finds the mounts.
    pub async fn prepare(&self, connection: Connection, uris: &[impl AsRef<str>]) -> Result<Connection> {
        let Connection { mut client, server, fallback } = connection;
        if let Some(login) = fallback
            && client.lookup_self().await.is_err_and(|error| error.code().family() == Family::Policy)
        {
            client = login.client(self.follows_login)?.unwrap_or(client);
        }
        // The command's values come from its user, and never from a struct with a `Redacted` field.
        client = client.allow_redacted_text();
        if let (Some(file), Some(seed)) = (&self.seed, self.seeder) {
            seed(&client, file).await?;
        }
        let settings = client.settings();
        match settings.tenant() {
            _ if settings.is_via_secrets_api() => {}
            tenant if tenant.mounts().is_empty() => client = mounts::discover(&client, uris).await?,
            tenant => mounts::reject_roles(tenant, uris)?,
        }
        Ok(Connection { client, server, fallback: None })
    }

    /// Creates a client with the mounts of `TENANT_ALLOWED_MOUNTS` only. Sends no request.
    pub fn open(&self, environment: &Environment, provider: Provider) -> Result<Connection> {
        if self.dev {
            let server = DevServer::start_blocking().map_err(|error| Error::io("the in-memory server", error))?;
            let tenant = |name: &str| environment.text(name).filter(|_| name.starts_with("TENANT_"));
            let client = Builder::from_lookup(provider, tenant).url(server.url()).token(server.root_token()).build()?;
            return Ok(Connection { client, server: Some(server), fallback: None });
        }
        let url = self.secrets_api.clone().or_else(|| environment.text(SECRETS_API));
        let Some(url) = url else { return self.with_bao_login(environment, provider) };
        describe_connection(environment, true);
        let missing = || Error::usage(format!("{ACCESS_TOKEN} isn't set: a Secrets API needs an access token"));
        let builder = Builder::from_lookup(provider, |name| environment.text(name)).secrets_api(url);
        let client = builder.token(environment.text(ACCESS_TOKEN).ok_or_else(missing)?).build()?;
        Ok(Connection { client, server: None, fallback: None })
    }

    /// Falls back to what `bao login` stored if the environment has no credential, and to `bao`'s default address.
    fn with_bao_login(&self, environment: &Environment, provider: Provider) -> Result<Connection> {
        conflict::reject(environment, provider)?;
        // An invalid configuration is reported only if its token is needed.
        let login = BaoLogin::configured(environment, provider);
        // As in `bao`, a token helper takes the place of the token file.
        let is_replaced =
            |name: &str| bao_login::store::TOKEN_PATHS.contains(&name) && !matches!(login, Ok(BaoLogin::File(_)));
        let lookup = |name: &str| environment.text(name).filter(|_| !is_replaced(name));
        let cause = Settings::from_lookup(provider, lookup).err().and_then(|error| error.known_cause());
        let lacks_address = cause == Some(Cause::NoAddress);
        let mut in_use = environment.clone();
        if cause == Some(Cause::CredentialOfOtherServer) {
            // A hint must not blame a token that wasn't sent.
            in_use.retain(|name, _| !name.ends_with("_TOKEN") && !name.ends_with("_TOKEN_FILE"));
        }
        describe_connection(&in_use, false);
        let lookup = |name: &str| match name.ends_with("_URL") && lacks_address {
            true => matches!(name, "OPENBAO_URL" | "HASHICORP_URL").then(|| DEFAULT_ADDRESS.to_owned()),
            false => lookup(name),
        };
        let builder = Builder::from_lookup(provider, lookup);
        let settings = baokit::SettingsBuilder::from_lookup(provider, lookup).without_credential().build();
        let stored = |login| {
            let address = settings.as_ref().ok().and_then(|it| Some(as_written(it.nodes().first()?, environment)));
            let permission = self.inherited.as_ref().map_or(Ok(()), |it| it.check(&settings?, environment));
            StoredLogin { builder: builder.clone(), login, address: address.unwrap_or_default(), permission }
        };
        match builder.clone().build() {
            Ok(client) => {
                let source = token::Source::of(&client);
                if source == token::Source::Stored
                    && let Some(inherited) =
                        self.inherited.as_ref().filter(|it| it.names_token_file(provider, environment))
                {
                    inherited.check(client.settings(), environment)?;
                }
                self.own_login.track(&client);
                let fallback =
                    login.ok().filter(|login| source == token::Source::Agent && login.may_exist()).map(stored);
                Ok(Connection { client, server: None, fallback })
            }
            Err(error) if matches!(error.known_cause(), Some(Cause::NoCredential | Cause::CredentialOfOtherServer)) => {
                match stored(login?).client(self.follows_login)? {
                    Some(client) => Ok(Connection { client, server: None, fallback: None }),
                    None if error.known_cause() == Some(Cause::NoCredential) => {
                        Err(not_configured(provider, lacks_address))
                    }
                    None => Err(error.into()),
                }
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn not_configured(provider: Provider, lacks_address: bool) -> Error {
    Error::usage(match (provider, lacks_address) {
        (Provider::HashiCorp, true) => {
            "no server is configured for hashicorp+ URIs, which ignore OPENBAO_URL: set VAULT_ADDR, or write openbao+"
        }
        (Provider::HashiCorp, false) => {
            "there is no credential for hashicorp+ URIs, which ignore OPENBAO_ credentials: run `baokit login`, or \
             set VAULT_TOKEN"
        }
        (_, true) => "no server is configured: set BAO_ADDR and run `baokit login`, or add --dev",
        (_, false) => "there is no credential: run `baokit login`, or set OPENBAO_TOKEN",
    })
}

/// Returns the address as the user spelt it, because a token helper may store its tokens by that string.
fn as_written(node: &Origin, environment: &Environment) -> String {
    let names = ["BAO_AGENT_ADDR", "VAULT_AGENT_ADDR", "BAO_ADDR", "VAULT_ADDR", "OPENBAO_URL", "HASHICORP_URL"];
    let mut addresses = names.into_iter().filter_map(|name| environment.text(name));
    addresses.find(|text| Origin::parse(text).is_ok_and(|it| it == *node)).unwrap_or_else(|| node.to_string())
}

/// A client that lacks only the token of `bao login`.
struct StoredLogin {
    builder: Builder,
    login: BaoLogin,
    address: String,
    /// Whether the token may be sent to the address.
    permission: Result<()>,
}

impl StoredLogin {
    /// Returns `None` if nobody has logged in.
    fn client(self, follows_login: bool) -> Result<Option<Client>> {
        let Self { builder, login, address, permission } = self;
        let Some(token) = login.token(&address)? else { return Ok(None) };
        permission?;
        if !follows_login {
            return Ok(Some(builder.token(token.as_str()).build()?));
        }
        let first = Mutex::new(Some(token));
        let load = Arc::new(move || {
            let first = first.lock().ok().and_then(|mut first| first.take());
            let token = first.map_or_else(|| login.token(&address), |token| Ok(Some(token)))?;
            token.map(|token| token.to_string()).ok_or_else(|| Error::usage("there is no login: run `baokit login`"))
        });
        let token = move || {
            let load = Arc::clone(&load);
            async { baokit::threads::run(move || load()).await.map_err(|error| Error::new(FAILURE, error))? }
        };
        Ok(Some(builder.token_from(token).build()?))
    }
}
