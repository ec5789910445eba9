//! The cache never returns another version's or another caller's value.

use std::cell::Cell;

use baokit_core::config::CacheConfig;
use baokit_core::{Partition, ReadOptions};

use crate::rotation::bao::SECRET;
use crate::scenario::{SECOND, World, secret};

fn cached(world: &World) -> baokit_core::Client<World> {
    world.client(World::settings(1).cache(CacheConfig::new(SECOND * 3600)))
}

#[test]
fn versions_and_partitions_of_one_secret_never_share_an_entry() {
    let world = World::new(|seen| secret(seen.target.split_once("version=").map_or(1, |it| it.1.parse().unwrap())));
    let client = cached(&world);
    for number in 1..=300 {
        let options = ReadOptions::new().partition(Partition::new("dev", &number.to_string(), "execute", None));
        world.run(client.read_with(SECRET, options)).unwrap();
        assert_eq!(
            world.run(client.read(format!("openbao+kv2://secret/old?version={number}"))).unwrap().version(),
            number
        );
    }
    assert_eq!(client.cache_metrics().hits, 0);
}

#[test]
fn joined_read_still_meets_min_version() {
    let version = Cell::new(0);
    let world = World::new(move |_| secret(version.replace(1) + 1));
    let client = cached(&world);
    let results = world.run_all([0, 2].map(|least| client.read_with(SECRET, ReadOptions::new().min_version(least))));
    assert_eq!(results[1].as_ref().unwrap().version(), 2);
}
