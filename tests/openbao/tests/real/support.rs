//! Shared test helpers: servers, clients and error assertions.

use std::any::Any;
use std::iter::once_with;
use std::net::SocketAddr;

use baokit::{Builder, Client, Code, Error, SecretValue};
use baokit_devserver::DevServer;
use baokit_openbao::{Server, Version};
use serde_json::json;

/// A secret value that must never appear in an error.
pub const CANARY: &str = "canary-value";

/// Asserts that the error has `code`, mentions all `names`, ends with advice, and contains no secret value.
#[track_caller]
pub fn assert_error<T: std::fmt::Debug>(result: Result<T, Error>, code: Code, names: &[&str]) {
    let error = result.unwrap_err();
    let text = error.to_string();
    assert_eq!(error.code(), code, "{text}");
    assert!(names.iter().all(|name| text.contains(name)), "{names:?} in: {text}");
    assert!(text.ends_with(error.advice()), "{text}");
    assert!(!format!("{text} {error:?}").contains("canary"), "{text}");
}

#[track_caller]
pub fn code<T: std::fmt::Debug>(result: Result<T, Error>) -> Code {
    result.unwrap_err().code()
}

/// Serves a mock on 127.0.0.1 until the test ends, and returns its URL.
pub async fn serve(mock: axum::Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, mock).into_future());
    url
}

/// The dev server or a real server, with the root token `root`. Stops on drop.
pub struct AnyServer {
    url: String,
    _running: Box<dyn Any>,
}

impl AnyServer {
    /// Yields the dev server, then a real server of each version. Servers are started lazily.
    pub fn all() -> impl Iterator<Item = Self> {
        let dev = once_with(|| {
            let server = DevServer::start_blocking().unwrap();
            Self { url: server.url().to_owned(), _running: Box::new(server) }
        });
        dev.chain(Self::real())
    }

    /// Yields a real server of each version.
    pub fn real() -> impl Iterator<Item = Self> {
        Version::ALL.into_iter().map(|version| {
            println!("OpenBao {version}");
            let server = Server::start(version).unwrap_or_else(|e| panic!("{e}"));
            Self { url: server.url().to_owned(), _running: Box::new(server) }
        })
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    pub fn address(&self) -> SocketAddr {
        self.url.strip_prefix("http://").unwrap().parse().unwrap()
    }

    /// Returns a client builder with `token` and the mounts that most tests use.
    pub fn builder(&self, token: &str) -> Builder {
        Client::builder().url(&self.url).token(token).allowed_mounts(["secret", "kv1"])
    }

    /// Returns a client with the root token.
    pub fn root(&self) -> Client {
        self.builder("root").build().unwrap()
    }

    /// Returns a client whose token has `policy` and the default policy. Each call overwrites the policy `limited`,
    /// which also affects clients from earlier calls.
    pub async fn limited(&self, policy: &str) -> Client {
        let root = self.root();
        root.sys().put_policy("limited", policy).await.unwrap();
        let policies = SecretValue::from(json!({"policies": ["limited"]}));
        let created = root.request("POST", "auth/token/create", Some(policies)).await.unwrap();
        let token = created.expose()["auth"]["client_token"].as_str().unwrap();
        self.builder(token).build().unwrap()
    }
}

/// Defines a test `$name` that calls `$case` with each server or version in sequence.
macro_rules! on_each {
    ($servers:expr => $($case:ident: $name:ident)+) => { $(
        #[tokio::test]
        async fn $name() {
            for server in $servers {
                $case(server).await;
            }
        }
    )+ };
}

pub(crate) use on_each;
