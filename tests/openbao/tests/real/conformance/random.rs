//! Sends the same random policies and KVv2 calls to the dev server and to OpenBao 2.7.2. Any difference fails the
//! test unless it is listed in `POLICY_DIFFERENCES` or `KV2_DIFFERENCES`.
//!
//! The seed is fixed. To search further, set `BAOKIT_TEST_SEED` to another number.

mod kv2;
mod policies;

use baokit_devserver::DevServer;
use baokit_openbao::{Server, Version};
use std::collections::BTreeMap;

use super::script::{Runner, Step};
use super::truncate;
use crate::normal::normal;

const DEFAULT_SEED: u64 = 1;

fn seed() -> u64 {
    std::env::var("BAOKIT_TEST_SEED")
        .map_or(DEFAULT_SEED, |seed| seed.parse().expect("BAOKIT_TEST_SEED must be a number"))
}

/// A request and its normalised responses, which start with their status.
struct Exchange<'a> {
    step: &'a Step,
    real: String,
    dev: String,
}

impl Exchange<'_> {
    fn dev_refuses_policy(&self) -> bool {
        self.dev.starts_with("400") && self.dev.contains("failed to parse policy")
    }
}

struct KnownDifference {
    reason: &'static str,
    applies: fn(&Exchange) -> bool,
}

/// Templated rules differ only for a token with an entity, which these tests don't use. The scripts have that case.
const POLICY_DIFFERENCES: &[KnownDifference] = &[
    KnownDifference {
        reason: "both refuse a malformed policy, in different words: the dev server has its own parser",
        applies: |it| it.dev_refuses_policy() && it.real.starts_with("400"),
    },
    KnownDifference {
        reason: "the dev server refuses a policy with a constraint that it wouldn't enforce",
        applies: |it| it.dev_refuses_policy() && it.dev.contains("not modelled by the dev server"),
    },
    KnownDifference {
        reason: "OpenBao accepts a JSON policy with a missing comma or bracket, and may drop the rules after it; the \
                 dev server refuses it",
        applies: |it| it.dev_refuses_policy() && policies::is_broken_json(&it.step.body),
    },
];

/// None of these changes what is stored.
const KV2_DIFFERENCES: &[KnownDifference] = &[
    KnownDifference {
        reason: "for a metadata patch that sets nothing, only the dev server reports that the secret is missing",
        applies: |it| {
            let sets_nothing = it.step.body == "{}" || it.step.body.starts_with(r#"{"metadata_cas":"#);
            let is_patch = it.step.method == "PATCH" && it.step.target.starts_with("/v1/secret/metadata/");
            is_patch && sets_nothing && it.real.starts_with("204") && it.dev.starts_with("404")
        },
    },
    KnownDifference {
        reason: "both refuse a metadata_cas other than 0 for a new secret, in different words that core treats alike",
        applies: |it| {
            it.real.contains("metadata_cas must be 0 when creating") && it.dev.contains("does not match the current")
        },
    },
    KnownDifference {
        reason: "only OpenBao warns that a secret's cas_required=false can't override the mount's setting",
        applies: |it| it.real.contains("is mandated by backend config") && it.dev.starts_with("204"),
    },
    KnownDifference {
        reason: "the subkeys of a version without keys are {} in OpenBao, and null in the dev server",
        applies: |it| it.real == it.dev.replace(r#""subkeys":null"#, r#""subkeys":{}"#),
    },
];

/// SplitMix64. A library's sequence could change with its version, and the requests with it.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % u64::try_from(bound).unwrap()).unwrap()
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

fn request(method: &str, path: &str, body: &str) -> Step {
    let content_type = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
    Step {
        token: "root".into(),
        method: method.into(),
        target: format!("/v1/{path}"),
        headers: vec![("Content-Type".into(), content_type.into())],
        body: body.into(),
        ..Step::default()
    }
}

/// Both servers, and the results so far.
struct Comparison {
    real: Runner,
    dev: Runner,
    _servers: (Server, DevServer),
    /// The number of matching responses, by status.
    agreed: BTreeMap<u16, usize>,
    /// The number of known differences, by reason.
    known: BTreeMap<&'static str, usize>,
}

impl Comparison {
    fn start() -> Comparison {
        let real = Server::start(Version::V2_7_2).unwrap_or_else(|e| panic!("{e}"));
        let dev = DevServer::start_blocking().unwrap();
        Comparison {
            real: Runner::new(real.address()),
            dev: Runner::new(dev.address()),
            _servers: (real, dev),
            agreed: BTreeMap::new(),
            known: BTreeMap::new(),
        }
    }

    /// Sends `step` to both servers and returns the dev server's status. Panics at the first unknown difference,
    /// because the states may differ after it, and shows `context` then.
    fn send(&mut self, step: &Step, context: &str) -> u16 {
        let reply = self.dev.run(step);
        let exchange = Exchange { step, real: normal(&self.real.run(step)), dev: normal(&reply) };
        if exchange.real == exchange.dev {
            *self.agreed.entry(reply.status).or_default() += 1;
        } else if let Some(known) =
            POLICY_DIFFERENCES.iter().chain(KV2_DIFFERENCES).find(|known| (known.applies)(&exchange))
        {
            *self.known.entry(known.reason).or_default() += 1;
        } else {
            let (real, dev) = (truncate(&exchange.real), truncate(&exchange.dev));
            let Step { method, target, body, .. } = step;
            let seed = seed();
            panic!(
                "seed {seed}: {method} {target} {body} differs\n{context}\n--- OpenBao\n{real}\n--- dev server\n{dev}"
            );
        }
        reply.status
    }

    /// Prints the counts. Fails if one of `statuses` was rare, which means that the requests no longer test much, or
    /// if one of `differences` didn't occur.
    fn finish(&self, statuses: &[u16], differences: &[KnownDifference]) {
        println!("{} exchanges agreed; by status: {:?}", self.agreed.values().sum::<usize>(), self.agreed);
        for (reason, count) in &self.known {
            println!("  known difference, {count} times: {reason}");
        }
        for status in statuses {
            assert!(self.agreed.get(status).is_some_and(|count| *count >= 50), "too few responses with {status}");
        }
        for KnownDifference { reason, .. } in differences {
            // Another seed may miss a rare one.
            assert!(
                seed() != DEFAULT_SEED || self.known.contains_key(reason),
                "this difference no longer occurs: {reason}"
            );
        }
    }
}

#[test]
fn random_policies_grant_the_same_access() {
    let mut random = Random(seed());
    let mut servers = Comparison::start();
    for path in kv2::PATHS {
        servers.send(&request("POST", &format!("secret/data/{path}"), r#"{"data":{"a":1}}"#), "");
    }
    let mut create = request("POST", "auth/token/create", r#"{"policies":["first","second"],"ttl":"1h"}"#);
    create.captures.push(("token".into(), "auth.client_token".into()));
    servers.send(&create, "");

    for _ in 0..250 {
        let mut stored = Vec::new();
        for name in ["first", "second"] {
            let path = format!("sys/policies/acl/{name}");
            let source = policies::policy(&mut random);
            let body = serde_json::json!({"policy": source}).to_string();
            if servers.send(&request("PUT", &path, &body), "") == 204 {
                stored.push(source);
            } else {
                // OpenBao may have accepted it, as a known difference.
                servers.send(&request("DELETE", &path, ""), "");
            }
        }
        let mut steps = vec![policies::capabilities_query(&mut random)];
        steps.extend((0..6).map(|_| kv2::call(&mut random)));
        for step in steps {
            servers.send(&Step { token: "${token}".into(), ..step }, &stored.join("\n---\n"));
        }
    }
    servers.finish(&[200, 204, 400, 403], POLICY_DIFFERENCES);
}

#[test]
fn random_kv2_calls_return_the_same_results() {
    let mut random = Random(seed());
    let mut servers = Comparison::start();
    for number in 0..2500 {
        servers.send(&kv2::call(&mut random), &format!("call {number}"));
    }
    servers.finish(&[200, 204, 400, 404], KV2_DIFFERENCES);
}
