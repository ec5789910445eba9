//! An in-memory host for the core's tests and doc examples.
//!
//! It is a separate crate so that all examples build into one binary, and code generic over the host compiles once.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

pub mod scenario;
pub mod time;

use std::future::Future;
use std::time::Duration;

use baokit_core::config::{Credential, Settings};
use baokit_core::uri::Provider;
use baokit_core::{Client, Error};
use baokit_devserver::model::Model;

pub use scenario::World;
use scenario::{Reply, Seen, json, modelled};
use time::Clock;

thread_local! {
    /// The clock for doc examples, which run one at a time.
    static CLOCK: Clock = Clock::default();
}

/// Returns a client for the dev server's model, with the root token.
#[must_use]
pub fn server() -> Client<World> {
    let mut model = Model::new(1, "root");
    client(move |seen| modelled(&mut model, seen))
}

/// Returns a client whose server responds to every request with `document`. Use it for features that the dev server
/// doesn't model, such as clustering.
#[must_use]
pub fn client_returning(document: &str) -> Client<World> {
    let document = document.to_owned();
    client(move |_| json(200, document.clone()))
}

/// Returns [`server`] behind an `Arc`, which can be cloned and dereferenced like `baokit::Client`.
#[must_use]
pub fn shared_server() -> std::sync::Arc<Client<World>> {
    server().into()
}

fn client(mut server: impl FnMut(&Seen) -> Reply + 'static) -> Client<World> {
    let settings = Settings::builder(Provider::OpenBao)
        .urls(["http://127.0.0.1:8200"])
        .credential(Credential::token("root"))
        .allowed_mounts(["secret"]);
    // Responses take no time, so that timestamps don't depend on the number of earlier requests.
    let world = CLOCK.with(|clock| World::on(clock, move |seen| (Duration::ZERO, server(seen))));
    Client::new(world.with_mounts().with_health(), settings.build().unwrap())
}

/// Runs an example.
///
/// # Panics
/// If the example fails or never completes.
pub fn run(example: impl Future<Output = Result<(), Error>>) {
    CLOCK.with(Clock::clone).run_all([example]).pop().unwrap().unwrap();
}
