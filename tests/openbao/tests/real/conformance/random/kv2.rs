//! Generates KVv2 calls. They use few paths and low versions, so that they meet the results of earlier calls.

use serde_json::{Map, Value, json};

use super::{Random, Step, request};

pub const PATHS: [&str; 6] = ["app", "app/db", "app/db/key", "app/api", "apple", "team/db"];
const FOLDERS: [&str; 7] = ["", "app", "app/", "app/db/", "team", "team/", "none/"];

pub fn call(random: &mut Random) -> Step {
    let path = random.pick(&PATHS);
    let at = |endpoint: &str| format!("secret/{endpoint}/{path}");
    let (method, target, body) = match random.below(40) {
        0..=7 => (random.pick(&["POST", "PUT"]), at("data"), write(random)),
        8..=11 => ("PATCH", at("data"), write(random)),
        12..=14 => ("GET", at("data"), Value::Null),
        15..=16 => ("GET", format!("{}?version={}", at("data"), random.below(6)), Value::Null),
        17 => ("GET", format!("{}?version={}&depth={}", at("subkeys"), random.below(3), random.below(3)), Value::Null),
        18..=19 => ("DELETE", at("data"), Value::Null),
        20..=24 => {
            let versions: Vec<_> = (0..random.below(4)).map(|_| random.below(6)).collect();
            ("POST", at(random.pick(&["delete", "undelete", "destroy"])), json!({"versions": versions}))
        }
        25..=27 => ("GET", at("metadata"), Value::Null),
        28..=30 => (random.pick(&["POST", "PATCH"]), at("metadata"), metadata(random)),
        31..=32 => ("DELETE", at("metadata"), Value::Null),
        33 => ("GET", "secret/config".into(), Value::Null),
        34 => ("POST", "secret/config".into(), Value::Object(settings(random))),
        _ => {
            let endpoint = random.pick(&["metadata", "metadata", "metadata", "detailed-metadata"]);
            let page = random.pick(&["", "", "?limit=1", "?after=app", "?after=api&limit=2"]);
            let target = format!("secret/{endpoint}/{}{page}", random.pick(&FOLDERS));
            (random.pick(&["LIST", "LIST", "SCAN"]), target, Value::Null)
        }
    };
    request(method, &target, &if body.is_null() { String::new() } else { body.to_string() })
}

fn write(random: &mut Random) -> Value {
    let mut body = Map::new();
    if !random.one_in(20) {
        body.insert("data".into(), object(random, 2));
    }
    if random.one_in(3) {
        body.insert("options".into(), json!({"cas": random.below(4)}));
    }
    body.into()
}

fn object(random: &mut Random, depth: usize) -> Value {
    (0..random.below(4)).map(|_| (random.pick(&["a", "b", "c", "é"]), value(random, depth))).collect()
}

fn value(random: &mut Random, depth: usize) -> Value {
    match random.below(8) {
        0 => Value::Null,
        1 => json!(random.one_in(2)),
        2 => json!(random.pick(&[0, -7, 9_007_199_254_740_993_i64])),
        3 => json!([1.5, null, {"a": null}]),
        4 | 5 if depth > 0 => object(random, depth - 1),
        _ => json!(random.pick(&["", "text", "<&>\n\"", "ключ"])),
    }
}

/// Returns settings that both a mount and a secret have. Nothing expires during the test.
fn settings(random: &mut Random) -> Map<String, Value> {
    let mut body = Map::new();
    if random.one_in(2) {
        body.insert("max_versions".into(), json!(random.below(5)));
    }
    if random.one_in(2) {
        body.insert("cas_required".into(), json!(random.one_in(6)));
    }
    if random.one_in(3) {
        body.insert("delete_version_after".into(), json!(random.pick(&["0s", "1h", "2h"])));
    }
    body
}

fn metadata(random: &mut Random) -> Value {
    let mut body = settings(random);
    if random.one_in(2) {
        // Only one key can be null, because OpenBao lists several errors in random order.
        let pairs = [("owner", Some("a")), ("owner", Some("b")), ("owner", None), ("tier", Some("a"))];
        body.insert("custom_metadata".into(), (0..random.below(3)).map(|_| random.pick(&pairs)).collect());
    }
    if random.one_in(4) {
        body.insert("metadata_cas".into(), json!(random.below(3)));
    }
    body.into()
}
