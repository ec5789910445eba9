//! A host without randomness: operations that need unpredictable values fail, while plain reads and writes succeed.

#![allow(clippy::unwrap_used)]

use crate::scenario;

use baokit_core::Code;
use baokit_devserver::model::Model;
use scenario::{CANARY_TOKEN, World, modelled};

const URI: &str = "openbao+kv2://secret/app#password";

fn world() -> World {
    let mut model = Model::new(1, CANARY_TOKEN);
    World::new(move |seen| modelled(&mut model, seen)).without_randomness()
}

#[test]
fn rotation_fails_and_keeps_old_value() {
    let world = world();
    let client = world.client(World::settings(1));
    world.run(client.write(URI, "old")).unwrap();
    let error = world.run(client.rotate_with(URI, &client.rotation())).unwrap_err();
    assert_eq!(error.code(), Code::LocalIo, "{error}");
    assert!(error.to_string().contains("randomness: no such device"), "{error}");
    let secret = world.run(client.read(URI)).unwrap();
    assert_eq!((secret.version(), secret.expose_str().unwrap()), (1, "old"));
}

#[test]
fn cached_read_fails_instead_of_using_predictable_hashes() {
    let world = world();
    let cache = baokit_core::config::CacheConfig::new(60 * scenario::SECOND);
    let client = world.client(World::settings(1).cache(cache));
    world.run(client.write(URI, "old")).unwrap();
    assert_eq!(world.run(client.read(URI)).unwrap_err().code(), Code::LocalIo);
}
