//! `move -r` on a real server, with a kill or a concurrent write at each of its requests, and its cost.

use std::process::Command;
use std::time::Instant;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::proxy::{Hook, Proxy};
use crate::support::{Launch, Real, api, wait_until};

/// More requests than the move of a small folder takes.
const MAX_REQUESTS: usize = 100;

#[test]
fn move_that_is_killed_at_any_request_finishes_when_repeated() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    for limit in 1..MAX_REQUESTS {
        let root = format!("kill-{limit}");
        real.put(&format!("{root}/old/db"), json!({"password": "outdated"}));
        real.put(&format!("{root}/old/db"), json!({"password": "current"}));
        real.post(&format!("secret/metadata/{root}/old/db"), json!({"custom_metadata": {"owner": "payments"}}));
        real.put(&format!("{root}/old/sub/api"), json!({"token": "current"}));

        proxy.reset(Hook::StallAt(limit));
        let mut process = proxy.carry(move_folder(&real, &root)).start();
        wait_until("the move stalls or ends", || proxy.count() >= limit || process.output().contains("baokit: moved"));
        if proxy.count() < limit {
            process.wait().success();
            assert!(limit > 20);
            return println!("killed at each of {} requests", limit - 1);
        }
        process.signal(Signal::KILL);
        process.wait();
        for name in ["db", "sub/api"] {
            let values = ["old", "new"].map(|folder| real.get(&format!("{root}/{folder}/{name}")));
            assert!(values.iter().any(Value::is_object), "{name} is unreadable after request {limit}");
        }

        move_folder(&real, &root).finish().success();
        assert_eq!(real.get(&format!("{root}/new/db")), json!({"password": "current"}), "request {limit}");
        assert_eq!(real.get(&format!("{root}/new/sub/api")), json!({"token": "current"}), "request {limit}");
        let metadata = real.metadata(&format!("{root}/new/db"));
        assert_eq!(metadata["current_version"], 1, "request {limit}");
        assert_eq!(metadata["custom_metadata"], json!({"owner": "payments"}), "request {limit}");
        for name in ["db", "sub/api"] {
            assert_eq!(real.get(&format!("{root}/old/{name}")), Value::Null, "request {limit}");
        }
        move_folder(&real, &root).finish().warning("nothing to move");
    }
    panic!("the move never finished");
}

#[test]
fn concurrent_write_stays_live_or_is_moved() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    let written = json!({"password": "concurrent"});
    for (case, target) in ["old/db", "old/added", "new/db"].into_iter().enumerate() {
        let mut failures = 0;
        let mut unnoticed = 0;
        for number in 1..MAX_REQUESTS {
            let root = format!("race-{case}-{number}");
            let path = format!("{root}/{target}");
            real.put(&format!("{root}/old/db"), json!({"password": "original"}));
            let (server, data, body) = (real.server.address(), format!("secret/data/{path}"), json!({"data": written}));
            proxy.reset(Hook::once(move |at, _| at == number, move || drop(api(server, "POST", &data, body))));
            let outcome = proxy.carry(move_folder(&real, &root)).finish();
            if proxy.count() < number {
                outcome.success();
                println!("a write to {target} before each of {} requests: {failures} moves failed", number - 1);
                break;
            }
            let is_live = real.get(&path) == written;
            if outcome.status.success() {
                assert!(is_live || real.get(&path.replace("/old/", "/new/")) == written, "{path}: {outcome:?}");
                unnoticed += usize::from(is_live && target.starts_with("old/"));
            } else {
                assert!(is_live, "{path}: {outcome:?}");
                outcome.failure(1, &path);
                failures += 1;
            }
        }
        // The move can miss a write only after its last listing, which one request follows.
        assert!(failures > 0 && unnoticed <= 1, "{target}: {failures} failures, {unnoticed} unnoticed");
    }
}

#[test]
fn copy_that_is_deleted_at_any_request_is_noticed() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    let mut kept = 0;
    let mut lost = 0;
    let mut unnoticed = 0;
    for number in 1..MAX_REQUESTS {
        let root = format!("deleted-{number}");
        real.put(&format!("{root}/old/db"), json!({"password": "only"}));
        let (server, copy) = (real.server.address(), format!("secret/data/{root}/new/db"));
        proxy.reset(Hook::once(move |at, _| at == number, move || drop(api(server, "DELETE", &copy, Value::Null))));
        let outcome = proxy.carry(move_folder(&real, &root)).finish();
        if proxy.count() < number {
            break;
        }
        match ["old", "new"].map(|folder| real.get(&format!("{root}/{folder}/db")).is_object()) {
            [_, true] => drop(outcome.success()),
            [true, false] => kept += usize::from(outcome.failure(1, "isn't live").contains("old/db")),
            [false, false] if outcome.status.success() => unnoticed += 1,
            [false, false] => lost += usize::from(outcome.failure(1, "undelete -r").contains("old/db")),
        }
    }
    // The last listing of the source, and its read, follow the last check of the copy.
    assert!(kept > 0 && lost > 0 && unnoticed <= 2, "{kept} kept, {lost} lost, {unnoticed} unnoticed");
}

#[test]
fn copy_succeeds_although_its_source_is_written_meanwhile() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    real.put("old/db", json!({"password": "first"}));
    let server = real.server.address();
    let write = move || drop(api(server, "POST", "secret/data/old/db", json!({"data": {"password": "second"}})));
    proxy.reset(Hook::once(|_, target| target.contains("/new/db"), write));
    proxy.carry(real.command(&["copy", "-r", "secret/old/", "secret/new/"])).finish().success();
    assert_eq!([&real.get("old/db")["password"], &real.get("new/db")["password"]], ["second", "first"]);
}

#[test]
fn copy_only_warns_if_the_expiry_of_its_copies_can_not_be_read() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    real.put("old/db", json!({"password": "marker"}));
    let copy = |to| proxy.carry(real.command(&["copy", "-r", "secret/old/", to])).finish();
    copy("secret/counted/").success();
    let (last, server) = (proxy.count(), real.server.address());
    let unmount = move || drop(api(server, "DELETE", "sys/mounts/secret", Value::Null));
    proxy.reset(Hook::once(move |number, _| number == last, unmount));
    copy("secret/new/").warning("couldn't check whether the copies expire");
}

#[test]
fn one_of_two_opposite_moves_fails_and_its_advice_restores_the_secrets() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    // With more secrets than run concurrently, the move stops early.
    for count in [1, 30] {
        let root = format!("opposite-{count}");
        let [old, new] = ["old", "new"].map(|folder| format!("secret/{root}/{folder}/"));
        (0..count).for_each(|index| real.put(&format!("{root}/old/{index}"), json!({"index": index})));
        let mut opposite = real.command(&["move", "-r", "--yes", &new, &old]);
        proxy.reset(Hook::once(|_, target| target.contains("/delete/"), move || drop(opposite.finish().success())));
        proxy.carry(move_folder(&real, &root)).finish().failure(1, &format!("undelete -r openbao+kv2://{old}"));

        real.run(&["undelete", "-r", &old, "--within", "10m", "--yes"]).success();
        (0..count).for_each(|index| assert_eq!(real.get(&format!("{root}/old/{index}")), json!({"index": index})));
    }
}

#[test]
fn newer_version_of_a_copy_counts_as_live() {
    let real = Real::new();
    let proxy = Proxy::start(&real);
    real.put("newer/old/db", json!({"password": "first"}));
    let server = real.server.address();
    let replace = move || {
        api(server, "POST", "secret/data/newer/new/db", json!({"data": {"password": "second"}}));
        api(server, "POST", "secret/destroy/newer/new/db", json!({"versions": [1]}));
    };
    proxy.reset(Hook::once(|_, target| target.contains("/delete/"), replace));
    proxy.carry(move_folder(&real, "newer")).finish().warning("moved 1 secret");
}

/// `BAOKIT_TEST_SECRETS` sets the size of the folder. Every secret has an owner, which is the costlier case.
#[test]
fn move_takes_at_most_20_requests_per_secret() {
    let count = std::env::var("BAOKIT_TEST_SECRETS").map_or(200, |count| count.parse().unwrap());
    let real = Real::new();
    let name = |index: usize| format!("{}/{index}", index / 10);
    for index in 0..count {
        real.put(&format!("cost/old/{}", name(index)), json!({"index": index}));
        real.post(&format!("secret/metadata/cost/old/{}", name(index)), json!({"custom_metadata": {"owner": "a"}}));
    }
    let proxy = Proxy::start(&real);
    let start = Instant::now();
    let mut process = proxy.carry(move_folder(&real, "cost")).start();
    // One wait for the whole move would time out for a large folder on a slow machine.
    for step in (0..count * 19).step_by(1000) {
        wait_until("the move continues", || proxy.count() > step || process.output().contains("baokit: moved"));
    }
    process.wait().warning(&format!("moved {count} secrets"));
    let requests = proxy.count();
    let each = requests as f64 / count as f64;
    println!("{count} secrets: {requests} requests, {each:.2} each, in {:.1?}", start.elapsed());
    assert!(requests <= 20 * count);
    for index in 0..count {
        assert_eq!(real.get(&format!("cost/new/{}", name(index))), json!({"index": index}));
    }
}

fn move_folder(real: &Real, root: &str) -> Command {
    real.command(&["move", "-r", "--yes", &format!("secret/{root}/old/"), &format!("secret/{root}/new/")])
}
