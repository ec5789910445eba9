//! A URI reaches only its own secret, in an allowed mount.

use std::sync::{Arc, Mutex};

use baokit_core::config::{Credential, Settings};
use baokit_core::observe::{Observer, Outcome, Span, TraceParent};
use baokit_core::uri::Provider;
use baokit_core::{Client, Code, ReadOptions, SecretUri};

use crate::scenario::{CANARY_TOKEN, World, errors, json, secret};

fn allowing(mounts: &[&str]) -> (World, Client<World>) {
    let world = World::new(|_| secret(1));
    let client = world.client(World::settings(1).allowed_mounts(mounts.iter().copied()));
    (world, client)
}

/// Returns a client of a Secrets API, which leaves the check of mounts to that service.
fn of_secrets_api() -> (World, Client<World>) {
    let world = World::new(|_| errors(403, "denied"));
    let settings = Settings::builder(Provider::OpenBao).secrets_api("http://127.0.0.1:1");
    let client = world.client(settings.credential(Credential::token(CANARY_TOKEN)));
    (world, client)
}

#[test]
fn malformed_uri_is_not_read_as_a_similar_one() {
    let (world, client) = allowing(&["secret", "openbao+kv1:team/old"]);
    for (uri, expected) in [
        ("openbao+kv2://secret/caf%C3xA9", Code::IllegalSegment),
        ("openbao+kv ://secret/app", Code::InvalidUri),
        ("openbao+kv1://team/old", Code::InvalidUri),
    ] {
        assert_eq!(world.run(client.read(uri)).unwrap_err().code(), expected, "{uri}");
    }
    assert!(world.seen().is_empty());
}

#[test]
fn parsed_uri_is_read_from_the_longest_allowed_mount() {
    let (world, client) = allowing(&["team", "team/kv"]);
    let uri = SecretUri::parse("openbao+kv2://team/kv/app").unwrap();
    world.run(client.read_uri(&uri, ReadOptions::new())).unwrap();
    assert_eq!(world.targets(), ["/v1/team/kv/data/app"]);
}

#[test]
fn missing_mount_named_like_an_endpoint_does_not_reach_its_parent() {
    // Only `team` is mounted, in which `team/data/data/app` is the secret `data/app`.
    let (world, client) = allowing(&["team/data"]);
    assert_eq!(world.run(client.read("openbao+kv2://team/data/app")).unwrap_err().code(), Code::MountNotFound);
    assert!(world.seen().is_empty());
}

#[test]
fn allowed_mount_that_ends_in_static_creds_is_not_taken_for_its_parent() {
    let world = World::new(|_| json(200, r#"{"data":{"accessor":"a","ttl":0,"policies":[]}}"#));
    let mounts = ["openbao+database:db", "openbao+database:db/static-creds"];
    let client = world.client(World::settings(1).allowed_mounts(mounts));
    drop(world.run(client.lease("openbao+database://db/static-creds/app")));
    assert_eq!(world.targets().last().unwrap(), "/v1/db/static-creds/creds/app");
}

#[test]
fn password_in_a_uri_is_neither_quoted_nor_sent() {
    // The slash in the password makes `user:canary` look like a mount.
    let names = "user:canary/rest@secret/app";
    for (world, client) in [allowing(&["secret"]), of_secrets_api()] {
        for error in [
            world.run(client.read(format!("openbao+kv2://{names}"))).unwrap_err(),
            world.run(client.read(format!("openbao+kv1://{names}"))).unwrap_err(),
            world.run(client.lease(format!("openbao+database://{names}"))).unwrap_err(),
        ] {
            assert!(!format!("{error} {error:?}").contains("canary"), "{error}");
        }
        assert!(world.seen().is_empty(), "{:?}", world.targets());
    }
}

/// Records the attributes of all spans, including their paths.
#[derive(Clone, Default)]
struct Attributes(Arc<Mutex<String>>);

impl Observer for Attributes {
    fn start(&self, span: &Span<'_>) -> Option<TraceParent> {
        self.0.lock().unwrap().push_str(&format!("{:?}", span.attributes(true)));
        None
    }

    fn end(&self, _: &Span<'_>, _: &Outcome<'_>) {}
}

#[test]
fn spans_show_only_uris_of_secrets() {
    for (uri, is_shown) in [("openbao+kv2://secret/canary", true), ("https://hooks.example/canary", false)] {
        let (world, client) = allowing(&["secret"]);
        let attributes = Attributes::default();
        client.observe(attributes.clone()).unwrap();
        drop(world.run(client.read(uri)));
        assert_eq!(attributes.0.lock().unwrap().contains("canary"), is_shown, "{uri}");
    }
}
