//! Generates the flows with large counts, which would be too long to write out. sizes.json has the counts.

use std::ops::RangeInclusive;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::flow::{Defaults, File};

const SIZES: &str = include_str!("../sizes.json");
/// The environment variable that selects the flows.
const VARIABLE: &str = "VECTORS_SIZES";

/// The number of items in one request of a transit batch.
const ITEMS_PER_REQUEST: usize = 100;
/// The most names in one page of a list.
const MAX_PAGE: usize = 10_000;
/// The `limit` with which a client requests all names.
const ALL_NAMES: usize = 2_147_483_647;

const KEY: &str = "openbao+transit://transit/orders";
const ENCRYPT: &str = "/v1/transit/encrypt/orders";
const CREATED: &str = "2026-01-01T00:00:00Z";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Sizes {
    about: String,
    defaults: Defaults,
    large: Counts,
    limit: Counts,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
struct Counts {
    uris: usize,
    items: usize,
    names: usize,
    versions: usize,
    watches: usize,
    calls: usize,
}

/// Which cases a run has.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Selection {
    /// The written cases, without generated flows.
    None,
    /// The written cases, and each count at ten times the usual size and one past its limit.
    Large,
    /// Only the flows with each count at its limit.
    Limit,
}

impl Selection {
    pub fn from_env() -> Result<Self, String> {
        match std::env::var(VARIABLE).unwrap_or_default().as_str() {
            "none" => Ok(Self::None),
            "large" | "" => Ok(Self::Large),
            "limit" => Ok(Self::Limit),
            other => Err(format!("{VARIABLE} is {other:?}: use none, large or limit")),
        }
    }
}

/// Returns the selected flows, in the format of the files in flows/.
pub(crate) fn file(selection: Selection) -> Result<File, String> {
    let Sizes { about, defaults, large, limit } =
        serde_json::from_str(SIZES).map_err(|error| format!("sizes.json: {error}"))?;
    let mut flows = Vec::new();
    match selection {
        Selection::None => {}
        Selection::Large => {
            flows.extend(each_count(large));
            flows.extend([past_limits(limit), paged_list(MAX_PAGE + 1), unanswered_reads(large.uris)]);
        }
        Selection::Limit => {
            flows.extend(each_count(limit));
            flows.extend([slow_pages(limit.names), unanswered_reads(limit.uris), unanswered_batch(limit.items)]);
            // The runner for blocking Python needs a thread for each of these calls.
            flows.push(unanswered_calls(large.calls));
        }
    }
    let cases = flows.into_iter().map(Draft::finish).map(serde_json::from_value).collect::<Result<_, _>>();
    Ok(File { _about: about, defaults, cases: cases.map_err(|error| format!("sizes.rs: {error}"))? })
}

fn each_count(counts: Counts) -> [Draft; 6] {
    [
        read_many(counts.uris),
        batch(counts.items),
        list(counts.names),
        versions(counts.versions),
        watches(counts.watches),
        calls(counts.calls),
    ]
}

/// A flow that lacks its final read.
#[derive(Default)]
struct Draft {
    name: String,
    env: Map<String, Value>,
    within: Option<u64>,
    steps: Vec<Value>,
    exchanges: Vec<Value>,
}

impl Draft {
    fn new(name: String, step: Value, exchanges: impl IntoIterator<Item = Value>) -> Self {
        Self { name, steps: vec![step], exchanges: exchanges.into_iter().collect(), ..Self::default() }
    }

    /// Sets a deadline of 2 s and two concurrency slots. If each queued request had a deadline of its own, the flow
    /// would take minutes.
    fn with_short_deadline(mut self) -> Self {
        self.env.insert("OPENBAO_TIMEOUT".to_owned(), "2".into());
        self.env.insert("OPENBAO_MAX_CONCURRENT_OPERATIONS".to_owned(), "2".into());
        Self { within: Some(45), ..self }
    }

    /// Appends a read, which shows that the client still works.
    fn finish(self) -> Value {
        let Self { name, env, within, mut steps, mut exchanges } = self;
        steps.push(json!({"op": "read", "uri": "openbao+kv2://secret/afterwards#number", "want": {"value": 0}}));
        exchanges.push(get("/v1/secret/data/afterwards".to_owned(), secret(0)));
        // On a busy machine, an attempt may time out and be repeated.
        for exchange in exchanges.iter_mut().filter_map(Value::as_object_mut) {
            exchange.entry("times").or_insert_with(|| json!({"at_least": 1}));
        }
        let mut flow = Map::new();
        flow.insert("name".to_owned(), name.into());
        flow.insert("env".to_owned(), env.into());
        flow.insert("any_order".to_owned(), true.into());
        flow.insert("within".to_owned(), within.into());
        flow.insert("steps".to_owned(), steps.into());
        flow.insert("exchanges".to_owned(), exchanges.into());
        flow.into()
    }
}

fn read_many(count: usize) -> Draft {
    let items = each(count, |number| json!({"value": {"number": number}}));
    let step = json!({"op": "read_many", "uris": each(count, uri), "want": {"items": items}});
    let reads = (1..=count).map(|number| get(format!("/v1/secret/data/{}", name(number)), secret(number)));
    Draft::new(format!("read_many of {count} secrets"), step, reads)
}

fn batch(count: usize) -> Draft {
    let ciphertext = |number: usize| format!("vault:v1:{}", name(number));
    let request = |numbers: RangeInclusive<usize>| {
        let input: Value = numbers.clone().map(|number| json!({"plaintext": base64(plaintext(number))})).collect();
        let results: Value = numbers.map(|number| json!({"ciphertext": ciphertext(number)})).collect();
        let body = json!({"batch_input": input, "partial_failure_response_code": 200});
        json!({"method": "POST", "target": ENCRYPT, "body": body, "answer": ok(json!({"batch_results": results}))})
    };
    let items = each(count, |number| json!({"bytes": plaintext(number)}));
    let want = json!({"items": each(count, |number| json!({"value": ciphertext(number)}))});
    let step = json!({"op": "transit_batch", "uri": KEY, "action": "encrypt", "items": items, "want": want});
    Draft::new(format!("a batch of {count} items"), step, chunks(count, ITEMS_PER_REQUEST).map(request))
}

fn list(count: usize) -> Draft {
    let request = get(list_target(ALL_NAMES, 0), json!({"keys": each(count, name)}));
    Draft::new(format!("a list of {count} names"), list_step(count), [request])
}

fn paged_list(count: usize) -> Draft {
    Draft::new(format!("a list of {count} names in pages"), list_step(count), pages(count, 0))
}

fn slow_pages(count: usize) -> Draft {
    let name = format!("a list of {count} names has one deadline for each page");
    let mut draft = Draft::new(name, list_step(count), pages(count, 1000));
    // With ten pages or more, the whole list takes longer than this.
    draft.env.insert("OPENBAO_TIMEOUT".to_owned(), "9".into());
    draft
}

/// Returns the exchanges of a list that is too large for one response. Each page takes `delay` milliseconds.
fn pages(count: usize, delay: u64) -> Vec<Value> {
    let too_large = json!({"status": 200, "text": "{", "type": "application/json", "announce": 40_000_000});
    let page = |numbers: RangeInclusive<usize>| {
        let target = list_target(MAX_PAGE, numbers.start() - 1);
        let answer = ok(json!({"keys": numbers.map(name).collect::<Value>()}));
        json!({"method": "GET", "target": target, "delay": delay, "answer": answer})
    };
    let end = |limit: usize, least: u32| {
        let answer = json!({"status": 404, "json": {"errors": []}});
        json!({"method": "GET", "target": list_target(limit, count), "times": {"at_least": least}, "answer": answer})
    };
    let mut exchanges = vec![json!({"method": "GET", "target": list_target(ALL_NAMES, 0), "answer": too_large})];
    exchanges.extend(chunks(count, MAX_PAGE).map(page));
    // Only a full page is followed by another one. A last request checks that no policy has hidden the rest.
    exchanges.extend([end(MAX_PAGE, 0), end(ALL_NAMES, 1)]);
    exchanges
}

fn list_step(count: usize) -> Value {
    let want = json!({"names": each(count, name), "is_complete": true});
    json!({"op": "list", "uri": "openbao+kv2://secret/folder/", "want": want})
}

/// Returns the request for the names after the first `skipped`.
fn list_target(limit: usize, skipped: usize) -> String {
    let after = if skipped == 0 { String::new() } else { format!("&after={}", name(skipped)) };
    format!("/v1/secret/metadata/folder?list=true&limit={limit}{after}")
}

fn versions(count: usize) -> Draft {
    let version =
        |number| json!({"version": number, "created_time": CREATED, "deletion_time": null, "destroyed": false});
    let want = json!({"current_version": count, "versions": each(count, version)});
    let numbers = each(count, |number| number);
    let steps = vec![
        json!({"op": "versions", "uri": "openbao+kv2://secret/app", "want": want}),
        json!({"op": "kv2_delete", "mount": "secret", "path": "app", "versions": numbers, "want": {}}),
    ];
    let (target, body) = ("/v1/secret/delete/app", json!({"versions": numbers}));
    let mut exchanges = vec![
        get("/v1/secret/metadata/app".to_owned(), metadata(1..=count)),
        json!({"method": "POST", "target": target, "wrap": true, "body": body, "answer": {"status": 204}}),
    ];
    exchanges.extend((1..=count).rev().flat_map(deletion_check));
    Draft { name: format!("{count} versions are listed and deleted"), steps, exchanges, ..Draft::default() }
}

/// Returns the wrapped read with which a client confirms a deletion, because this server reports no index.
fn deletion_check(version: usize) -> [Value; 2] {
    let (target, token) = (format!("/v1/secret/data/app?version={version}"), format!("wrap-{version}"));
    let wrapped = json!({"wrap_info": {
        "token": token, "accessor": "a-1", "ttl": 60, "creation_time": CREATED, "creation_path": "secret/data/app",
    }});
    let metadata = json!({"created_time": CREATED, "deletion_time": CREATED, "destroyed": false, "version": version});
    let deleted = json!({"status": 404, "json": {"data": {"data": null, "metadata": metadata}}});
    [
        json!({"method": "GET", "target": target, "wrap": true, "answer": {"status": 200, "json": wrapped}}),
        json!({"method": "POST", "target": "/v1/sys/wrapping/unwrap", "token": token, "body": {}, "answer": deleted}),
    ]
}

fn watches(count: usize) -> Draft {
    let items = each(count, |number| json!({"version": number}));
    let step = json!({"op": "watch", "uris": each(count, uri), "want": {"items": items}});
    let poll = |number| get(format!("/v1/secret/metadata/{}", name(number)), metadata(number..=number));
    Draft::new(format!("{count} watches"), step, (1..=count).map(poll))
}

/// Uses `request`, because concurrent reads of one secret would share their requests.
fn calls(count: usize) -> Draft {
    let data = json!({"number": 1});
    let times = json!({"at_least": count});
    let exchange = json!({"method": "GET", "target": "/v1/sys/mounts", "times": times, "answer": ok(data.clone())});
    Draft::new(format!("{count} concurrent calls"), calls_step(count, json!({"value": {"data": data}})), [exchange])
}

fn calls_step(count: usize, want: Value) -> Value {
    json!({"op": "request", "method": "GET", "path": "sys/mounts", "parallel": count, "want": want})
}

fn past_limits(limit: Counts) -> Draft {
    let invalid = |subject: &str| json!({"code": "INVALID_VALUE", "subject": subject});
    Draft {
        name: "one URI or item past the limit is rejected without a request".to_owned(),
        steps: vec![
            json!({"op": "read_many", "uris": each(limit.uris + 1, uri), "want": invalid("uris")}),
            copies_step(limit.items + 1, invalid("the batch")),
        ],
        ..Draft::default()
    }
}

/// Returns a step that encrypts `count` equal items.
fn copies_step(count: usize, want: Value) -> Value {
    let items = json!([{"bytes": plaintext(1)}]);
    json!({"op": "transit_batch", "uri": KEY, "action": "encrypt", "items": items, "copies": count, "want": want})
}

fn unanswered_reads(count: usize) -> Draft {
    let items = each(count, |_| json!({"code": "DEADLINE_EXCEEDED"}));
    let step = json!({"op": "read_many", "uris": each(count, uri), "want": {"items": items}});
    let reads = (1..=count).map(|number| unanswered_get(format!("/v1/secret/data/{}", name(number))));
    Draft::new(format!("{count} unanswered reads share one deadline"), step, reads).with_short_deadline()
}

fn unanswered_batch(count: usize) -> Draft {
    let input = each(ITEMS_PER_REQUEST, |_| json!({"plaintext": base64(plaintext(1))}));
    let body = json!({"batch_input": input, "partial_failure_response_code": 200});
    let exchange = json!({"method": "POST", "target": ENCRYPT, "body": body, "times": "any", "fault": "silence"});
    let step = copies_step(count, json!({"code": "DEADLINE_EXCEEDED"}));
    Draft::new(format!("an unanswered batch of {count} items has one deadline"), step, [exchange]).with_short_deadline()
}

fn unanswered_calls(count: usize) -> Draft {
    let step = calls_step(count, json!({"code": "DEADLINE_EXCEEDED"}));
    let exchange = unanswered_get("/v1/sys/mounts".to_owned());
    Draft::new(format!("{count} unanswered calls time out in the queue"), step, [exchange]).with_short_deadline()
}

fn unanswered_get(target: String) -> Value {
    json!({"method": "GET", "target": target, "times": "any", "fault": "silence"})
}

fn get(target: String, data: Value) -> Value {
    json!({"method": "GET", "target": target, "answer": ok(data)})
}

fn ok(data: Value) -> Value {
    json!({"status": 200, "json": {"data": data}})
}

fn secret(number: usize) -> Value {
    json!({"data": {"number": number}, "metadata": {"created_time": CREATED, "version": 1}})
}

fn metadata(versions: RangeInclusive<usize>) -> Value {
    let (oldest, current) = (*versions.start(), *versions.end());
    let version = json!({"created_time": CREATED, "deletion_time": "", "destroyed": false});
    let versions: Map<_, _> = versions.map(|number| (number.to_string(), version.clone())).collect();
    json!({"created_time": CREATED, "current_version": current, "oldest_version": oldest, "versions": versions})
}

/// Returns a name that sorts like its number.
fn name(number: usize) -> String {
    format!("s{number:06}")
}

fn uri(number: usize) -> String {
    format!("openbao+kv2://secret/{}", name(number))
}

/// Returns the three low bytes of `number`.
fn plaintext(number: usize) -> [u8; 3] {
    let [low, middle, high, ..] = number.to_le_bytes();
    [high, middle, low]
}

fn base64([high, middle, low]: [u8; 3]) -> String {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let bits = (usize::from(high) << 16) | (usize::from(middle) << 8) | usize::from(low);
    [18, 12, 6, 0].iter().filter_map(|shift| DIGITS.get((bits >> shift) & 63)).copied().map(char::from).collect()
}

/// Returns a list with one item for each number from 1 to `count`.
fn each<T: Into<Value>>(count: usize, item: impl Fn(usize) -> T) -> Value {
    (1..=count).map(item).collect()
}

/// Splits the numbers from 1 to `count` into ranges of at most `size`.
fn chunks(count: usize, size: usize) -> impl Iterator<Item = RangeInclusive<usize>> {
    (1..=count).step_by(size).map(move |first| first..=count.min(first + size - 1))
}
