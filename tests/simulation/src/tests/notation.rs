//! A small language for the histories in the checker's tests: a comma-separated list of operations and log entries.
//!
//! Letters name operations: `a` to `n` belong to one client and `o` to `w` to another. `x` is a third-party client.
//! Events apply to the key `k0` unless they name another.
//!
//! | syntax | meaning |
//! |---|---|
//! | `a read`, `a -> 2` | an operation starts, and ends with this result; `a read -> 2` does both |
//! | `a read 1`, `a put 0`, `a copy 1` | a read of version 1, a write with `cas=0`, a copy of version 1 of `k1` to `k0` |
//! | `a copy new` | a copy without overwrite |
//! | `a watch`, `a watch 10` | a watch for the whole run, or for 10 ms |
//! | `o read fresh=1` | a read after healing, preceded by one other such read |
//! | `a read for=0` | a cached read for partition 0 |
//! | `a commits 1 2` | two requests create versions 1 and 2; `a repeats 2` is a network duplicate of the last request |
//! | `a lands 2` | the operation's first request arrives late, and creates version 2 |
//! | `a commits 1 name` | a write of this value instead of the default |
//! | `a removes`, `a removes 1` | deletes the latest version, or version 1 |
//! | `a removes lost`, `x undeletes 1` | a deletion whose response is lost, and an undeletion of version 1 |
//! | `x wipes`, `x limits 1`, `x restores 2` | deletes the whole key, sets `max_versions`, restores a two-entry snapshot |
//! | `a records begun=1`, `a records begun=1 other` | writes a rotation record with base version 1, or another ID's |
//! | `a sends cas=0 node=1`, `a sends token`, `a refused` | a request with no effect, a token request, a denial of the last request |
//! | `a looks`, `a looks 1` | a request for the metadata, or for version 1 of `k1` |
//! | `a hears 3`, `a mishears 3` | a watcher receives the version that entry 3 wrote, with the right or wrong timestamp |
//! | `a writes-key`, `a keeps 2 k0-1` | a write of one key, and its request that creates version 2 with that old value |
//! | `a destroy 1`, `a destroys 1` | a call to destroy version 1, and its request |
//! | `a tries lost`, `a tries throttled wait=900` | a forwarded read with this [ending](ending), then a pause |
//! | `a gets 1`, `a gets 1 deposed` | a plain read served with the state after entry 1, by a standby or a deposed leader |
//! | `a wraps`, `a probes leads node=0` | a wrapped read, and a health check |
//! | `a seeks` | the probe with which a strong read searches for the leader |
//! | `at the leader` | the first client reads at the leader, with a timeout of 30 s |
//! | `10 ms`, `before 2.7` | time passes; servers send no index |

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serde_json::{Value, json};

use super::rotation::user;
use crate::checker::{Case, check_history};
use crate::cluster::effect::{Effect, Phase, Record};
use crate::cluster::{Cluster, Entry, Era};
use crate::history::{
    ClientId, Ending, History, Kind, Notification, OpId, Operation, Outcome, Role, SendId, Sent, Source, Transfer,
};
use crate::profile::Profile;
use crate::random::Random;
use crate::rotations::Recorded;
use crate::world::World;

/// The size of the cluster in every history.
const NODES: usize = 3;

/// The timeout of a client that reads at the leader.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The error message of a move that created its copy but didn't delete its source.
const PARTIAL_MOVE: &str = "it was copied to version 1 of it, but deleting version 1 of the source failed";

/// A log and a history, built one event at a time.
pub(super) struct TestHistory {
    era: Era,
    now: Duration,
    pub(super) log: Vec<Entry>,
    pub(super) history: History,
    operations: BTreeMap<&'static str, OpId>,
    /// A rotation with a supplied value, and the call that resumes it.
    pub(super) rotation: [Recorded; 2],
}

/// The arguments that follow an event's verb.
struct EventArgs {
    key: &'static str,
    numbers: Vec<u64>,
    options: BTreeMap<&'static str, u64>,
    name: Option<&'static str>,
}

impl EventArgs {
    fn of(text: &'static str) -> Self {
        let mut words = Self { key: "k0", numbers: Vec::new(), options: BTreeMap::new(), name: None };
        for word in text.split_whitespace() {
            if let Some((name, number)) = word.split_once('=') {
                words.options.insert(name, number.parse().unwrap());
            } else if let Ok(number) = word.parse() {
                words.numbers.push(number);
            } else if matches!(word, "k0.baokit-stage" | "k1" | "k2") {
                words.key = word;
            } else {
                words.name = Some(word);
            }
        }
        words
    }

    fn number(&self) -> Option<u64> {
        self.numbers.first().copied()
    }

    fn node(&self) -> Option<usize> {
        self.option("node").map(|node| node as usize)
    }

    fn option(&self, name: &str) -> Option<u64> {
        self.options.get(name).copied()
    }
}

fn ending(name: Option<&str>) -> Ending {
    match name {
        Some("lost") => Ending::Silent,
        Some("leads") => Ending::Leads,
        Some("follows") => Ending::Follows,
        Some("leaderless") => Ending::NoLeader,
        Some("throttled") => Ending::Throttled,
        Some("unreachable") => Ending::Unreachable,
        _ => Ending::Served,
    }
}

fn rotation() -> [Recorded; 2] {
    let mut random = Random::new(7);
    let cluster = Cluster::new(Era::Indexed, 3, 3600, random.fork());
    let world = Rc::new(World::new(Profile::calm(Era::Indexed, 3), cluster, random, false));
    let client = &user(&world, 1).client;
    let recorded = Recorded::begin(client, true, true, false);
    [recorded.clone(), recorded.resumed(client)]
}

impl TestHistory {
    pub(super) fn parse(events: &'static str) -> Self {
        let log = vec![Entry { at: Duration::ZERO, by: None, effect: Effect::Setup }];
        let (history, operations) = (History::default(), BTreeMap::new());
        let mut parsed =
            Self { era: Era::Indexed, now: Duration::ZERO, log, history, operations, rotation: rotation() };
        events.split(", ").for_each(|event| parsed.apply_event(event));
        parsed
    }

    /// Returns the sorted names of the violated invariants.
    pub(super) fn violations(&self) -> Vec<&'static str> {
        self.violations_from(check_history)
    }

    /// Like `violations`, but runs only `check`.
    pub(super) fn violations_from(&self, check: impl FnOnce(&Case<'_>)) -> Vec<&'static str> {
        let case = Case::new(self.era, NODES, &self.log, &self.history);
        check(&case);
        let mut names: Vec<_> = case.found.take().iter().map(|violation| violation.invariant.as_str()).collect();
        names.sort_unstable();
        names
    }

    fn apply_event(&mut self, event: &'static str) {
        if event == "before 2.7" {
            self.era = Era::Unindexed;
            return;
        }
        if event == "at the leader" {
            self.history.leader_readers.insert(ClientId(0), TIMEOUT);
            return;
        }
        if let Some(time) = event.strip_suffix(" ms") {
            self.now += Duration::from_millis(time.parse().unwrap());
            return;
        }
        let (event, outcome) = event.split_once(" -> ").map_or((event, None), |(event, end)| (event, Some(end)));
        let (actor, event) = event.split_once(' ').unwrap_or((event, ""));
        let (verb, words) = event.split_once(' ').unwrap_or((event, ""));
        let (verb, times) = verb.split_once('*').map_or((verb, 1), |(verb, times)| (verb, times.parse().unwrap()));
        let words = EventArgs::of(words);
        match self.kind(verb, &words) {
            Some(kind) => self.begin(actor, kind, &words),
            None if verb.is_empty() => {}
            None => (0..times).for_each(|_| self.act(self.operations.get(actor).copied(), verb, &words)),
        }
        if let Some(outcome) = outcome {
            let (op, now) = (self.operations[actor], self.tick());
            let outcome = self.outcome(op, outcome);
            self.history.end(op, now, self.log.len(), outcome);
        }
    }

    fn tick(&mut self) -> Duration {
        self.now += Duration::from_millis(1);
        self.now
    }

    fn kind(&self, verb: &str, words: &EventArgs) -> Option<Kind> {
        let number = words.number();
        Some(match verb {
            "read" => number.map_or(Kind::Read, Kind::ReadPinned),
            "versions" => Kind::Versions,
            "write" => Kind::Write,
            "writes-key" => Kind::WriteFragment,
            "put" => Kind::Put { cas: number },
            "delete" => Kind::Delete,
            "destroy" => Kind::Destroy(number?),
            "lookup" => Kind::LookupSelf,
            "copy" | "move" => {
                let (overwrite, moves) = (words.name != Some("new"), verb == "move");
                Kind::Transfer(Transfer { from: "k1".to_owned(), pin: number, overwrite, moves })
            }
            "rotate" => Kind::Recorded(self.rotation[0].clone()),
            "resume" => Kind::Recorded(self.rotation[1].clone()),
            "watch" => Kind::Watch { every: Duration::from_millis(10), duration: number.map(Duration::from_millis) },
            _ => return None,
        })
    }

    fn begin(&mut self, actor: &'static str, kind: Kind, words: &EventArgs) {
        let (start, length) = (self.tick(), self.log.len());
        let op = self.history.begin(Operation {
            client: ClientId(usize::from(actor > "n")),
            kind,
            key: words.key.to_owned(),
            mark: format!("op-{}", self.history.operations.len()),
            start,
            end: None,
            start_length: length,
            end_length: length,
            limit: if self.history.leader_readers.is_empty() { Duration::from_secs(1) } else { TIMEOUT },
            fresh: words.option("fresh").map(|before| before as usize),
            outcome: Outcome::Running,
        });
        self.operations.insert(actor, op);
        if let Some(partition) = words.option("for") {
            self.history.partitions.insert(op.0, partition);
        }
    }

    fn outcome(&self, op: OpId, text: &'static str) -> Outcome {
        let (operation, words) = (&self.history.operations[op.0], EventArgs::of(text));
        match (&operation.kind, words.number()) {
            (_, None) if text == "done" => Outcome::Done,
            (_, None) if text == "cut" => Outcome::Cancelled,
            (_, None) => match text.strip_suffix(" half") {
                Some(code) => Outcome::Failed(code, PARTIAL_MOVE.to_owned()),
                None => Outcome::Failed(text, String::new()),
            },
            (Kind::Read | Kind::ReadPinned(_), Some(version)) => {
                let of_key = || format!("{}-{version}", operation.key);
                Outcome::Read { version, value: json!({ "w": words.name.map_or_else(of_key, str::to_owned) }) }
            }
            (Kind::Versions, Some(current)) => Outcome::Versions { current },
            (Kind::Transfer(_), Some(source)) => {
                let old = words.numbers.get(1).copied().unwrap_or_default();
                Outcome::Copied { source, old, new: old + 1 }
            }
            (Kind::Recorded(recorded), Some(new)) => {
                Outcome::Rotated { id: recorded.id().to_owned(), old: new - 1, new, is_recorded: true }
            }
            (_, Some(version)) => Outcome::Written { version },
        }
    }

    /// Returns the value to write: the operation's marker, the source's value for a copy, or `key-version` for `x`.
    fn value(&self, op: Option<OpId>, version: u64, words: &EventArgs) -> Value {
        let name = match (words.name, op.map(|op| &self.history.operations[op.0])) {
            (Some(name), _) => name.to_owned(),
            (None, None) => format!("{}-{version}", words.key),
            (None, Some(Operation { kind: Kind::Recorded(recorded), .. })) => recorded.mark(),
            (None, Some(Operation { kind: Kind::Transfer(transfer), .. })) => {
                let held = self.log.iter().rev().find_map(|entry| match &entry.effect {
                    Effect::Wrote { key, value, .. } if *key == transfer.from => Some(value.clone()),
                    _ => None,
                });
                return held.unwrap();
            }
            (None, Some(operation)) => operation.mark.clone(),
        };
        json!({ "w": name })
    }

    /// Appends a log entry for a new request of `op`, or for a third party if `op` is `None`.
    fn enter(&mut self, op: Option<OpId>, sent: Sent, effect: Effect) {
        let (at, by) = (self.tick(), op.map(|_| self.history.send(Sent { op, length: self.log.len(), ..sent })));
        self.log.push(Entry { at, by, effect });
    }

    /// Records a request without an effect.
    fn request(&mut self, op: Option<OpId>, verb: &str, words: &EventArgs) {
        let request_line = match (verb, words.number()) {
            ("sends", _) => String::new(),
            ("probes", _) => "GET /v1/sys/health".to_owned(),
            ("seeks", _) => "POST /v1/sys/wrapping/wrap".to_owned(),
            ("looks", Some(version)) => format!("GET /v1/secret/data/k1?version={version}"),
            ("looks", None) => format!("GET /v1/secret/metadata/{}", words.key),
            _ => format!("GET /v1/secret/data/{}", words.key),
        };
        let role = match (verb, words.name) {
            (_, Some("deposed")) => Role::Deposed,
            ("tries", _) => Role::Leader,
            _ => Role::Standby,
        };
        let entry = words.number().filter(|_| matches!(verb, "gets" | "tries"));
        let at = self.tick();
        self.history.send(Sent {
            op,
            cas: words.option("cas"),
            of_token: words.name == Some("token"),
            node: words.node(),
            is_forwarded: verb == "tries",
            is_wrapped: verb == "wraps",
            source: entry.map(|entry| Source { role, length: entry as usize + 1 }),
            ending: ending(words.name),
            ended: Some(at),
            request_line,
            at,
            length: self.log.len(),
            ..Sent::default()
        });
        self.now += Duration::from_millis(words.option("wait").unwrap_or_default());
    }

    fn act(&mut self, op: Option<OpId>, verb: &str, words: &EventArgs) {
        let (key, number) = (words.key.to_owned(), words.number());
        match verb {
            "commits" | "repeats" => {
                let last = self.log.last().and_then(|entry| entry.by);
                for version in words.numbers.iter().copied() {
                    let (value, cas) = (self.value(op, version, words), Some(version - 1));
                    self.enter(op, Sent { cas, ..Sent::default() }, Effect::Wrote { key: key.clone(), version, value });
                }
                if verb == "repeats" {
                    self.log.last_mut().unwrap().by = last;
                }
            }
            "lands" => {
                let (at, version) = (self.tick(), number.unwrap());
                let by = self.history.sent.iter().position(|sent| sent.op == op).map(SendId);
                let effect = Effect::Wrote { key, version, value: self.value(op, version, words) };
                self.log.push(Entry { at, by, effect });
            }
            "keeps" => {
                let mut value = json!({"f": self.history.operations[op.unwrap().0].mark});
                words.name.into_iter().for_each(|name| value["w"] = json!(name));
                let sent = Sent { at: self.now, node: words.node(), ..Sent::default() };
                self.enter(op, sent, Effect::Wrote { key, version: number.unwrap(), value });
            }
            "removes" if number.is_none() => {
                self.enter(op, Sent { ending: ending(words.name), ..Sent::default() }, Effect::DeletedLatest { key });
            }
            "undeletes" => self.enter(op, Sent::default(), Effect::Undeleted { key, versions: words.numbers.clone() }),
            "removes" => {
                let request_line = format!("POST /v1/secret/delete/{key}");
                let effect = Effect::Deleted { key, versions: words.numbers.clone() };
                self.enter(op, Sent { request_line, ..Sent::default() }, effect);
            }
            "destroys" => self.enter(op, Sent::default(), Effect::Destroyed { key, versions: words.numbers.clone() }),
            "wipes" => self.enter(op, Sent::default(), Effect::Gone { key }),
            "limits" => self.enter(op, Sent::default(), Effect::Metadata { key, max_versions: number, record: None }),
            "restores" => self.enter(op, Sent::default(), Effect::Restored { length: number.unwrap() as usize }),
            "records" => {
                let phases = [("begun", Phase::Begun), ("abandoned", Phase::Abandoned), ("unclear", Phase::Unclear)];
                let named = phases.into_iter().find(|(name, _)| words.options.contains_key(*name));
                let phase = named.map_or(Phase::Finished, |(_, phase)| phase);
                let base = words.options.values().sum();
                let id = words.name.unwrap_or(self.rotation[0].id()).to_owned();
                let record = Some(Record { id, base, phase });
                let effect = Effect::Metadata { key, max_versions: None, record: record.clone() };
                self.enter(op, Sent { record, length: self.log.len(), ..Sent::default() }, effect);
            }
            "refused" => self.history.sent.last_mut().unwrap().refused = true,
            "sends" | "looks" | "tries" | "gets" | "wraps" | "probes" | "seeks" => self.request(op, verb, words),
            "hears" | "mishears" => {
                for entry in words.numbers.iter().map(|entry| *entry as usize) {
                    let Effect::Wrote { version, .. } = self.log[entry].effect else {
                        panic!("the entry is not a write")
                    };
                    let created = self.log[entry].at + Duration::from_millis(u64::from(verb == "mishears"));
                    let (op, requested_at, at, length) = (op.unwrap(), self.tick(), self.tick(), self.log.len());
                    self.history.notified.push(Notification { op, version, created, requested_at, at, length });
                }
            }
            _ => panic!("unknown verb {verb} in history"),
        }
    }
}
