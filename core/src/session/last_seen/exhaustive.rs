//! Tries every history of three changes to a secret with every pair of calls, overlapping or not, and checks what a
//! lagging node may return afterwards. Only version 1 is ever deleted; a write makes it an old version.

use super::{LastSeen, SeenVersions, row_index};
use crate::call::Availability::{self, Deleted, Destroyed, Live};
use crate::call::Observation;

const KEY: &str = "secret/app";
const PINS: [Option<u64>; 2] = [None, Some(1)];
const TIMES: [&str; 4] = ["1", "2", "3", "4"];
const SKEWED: [&str; 4] = ["4", "3", "2", "1"];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Change {
    Write,
    /// Deletes, undeletes or destroys version 1.
    Set(Availability),
    Recreate,
}

const CHANGES: [Change; 5] =
    [Change::Write, Change::Set(Deleted), Change::Set(Live), Change::Set(Destroyed), Change::Recreate];

/// The secret on the server.
#[derive(Clone, Copy, Debug)]
struct State {
    first: Observation,
    newest: Observation,
}

impl State {
    fn new(created: &str) -> Self {
        let first = Observation::new(1, created, Some(Live));
        Self { first, newest: first }
    }

    fn after(mut self, change: Change, time: &str) -> Self {
        match change {
            Change::Write => self.newest = Observation::new(self.newest.version + 1, time, Some(Live)),
            Change::Set(_) if self.first.availability == Some(Destroyed) => {}
            Change::Set(availability) => self.first.availability = Some(availability),
            Change::Recreate => self = Self::new(time),
        }
        self
    }

    fn read(&self, pin: Option<u64>) -> Observation {
        if pin.is_some() || self.newest.version == 1 { self.first } else { self.newest }
    }
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Read(Option<u64>),
    StrongRead(Option<u64>),
    Own(Change),
}

/// A call, and the number of changes that the responding node had applied.
#[derive(Clone, Copy, Debug)]
struct Call {
    kind: Kind,
    applied: usize,
}

#[derive(Debug)]
struct Case {
    changes: [Change; 3],
    states: [State; 4],
    /// In the order in which their responses arrive.
    calls: [Call; 2],
    is_overlapping: bool,
    /// Whether the client read the secret before the changes.
    is_warm: bool,
}

impl Case {
    /// Records both calls. Returns `None` if the case can't happen, or if the client would repeat one of its reads.
    fn run(&self, table: &mut SeenVersions) -> Option<LastSeen> {
        let snapshot = |table: &SeenVersions| (table.get(KEY).cloned().unwrap_or_default(), table.revision());
        let [first, second] = self.calls;
        let leader_goes_back = match second.kind {
            Kind::Read(_) => false,
            Kind::StrongRead(_) => second.applied < first.applied,
            Kind::Own(_) => second.applied <= first.applied,
        };
        if leader_goes_back && !self.is_overlapping {
            return None;
        }
        if self.is_warm {
            table.record_observation(KEY, &self.states[0].read(None), table.revision());
        }
        let at_start = snapshot(table);
        for call in self.calls {
            let (known, revision) = if self.is_overlapping { at_start.clone() } else { snapshot(table) };
            let result = self.result_of(call);
            match call.kind {
                Kind::Read(pin) if !known.admits(&result, pin) => return None,
                Kind::Read(_) => table.record_observation(KEY, &result, revision),
                Kind::StrongRead(pin) => drop(table.record_confirmed(KEY, &result, pin, revision)),
                Kind::Own(Change::Set(availability)) => table.record_availability(KEY, &[1], availability),
                Kind::Own(_) => drop(table.record_confirmed(KEY, &result, None, revision)),
            }
        }
        Some(snapshot(table).0)
    }

    /// Returns what the application learns from `call`.
    fn result_of(&self, call: Call) -> Observation {
        let state = &self.states[call.applied];
        match call.kind {
            Kind::Read(pin) | Kind::StrongRead(pin) => state.read(pin),
            Kind::Own(Change::Set(availability)) => Observation { availability: Some(availability), ..state.first },
            Kind::Own(_) => Observation { availability: None, ..state.newest },
        }
    }

    /// Returns `true` if a later read must not return `response`, after the application has seen `earlier`.
    fn goes_back(&self, earlier: Observation, response: Observation, pin: Option<u64>) -> bool {
        let stays_gone = match earlier.availability {
            Some(Destroyed) => true,
            Some(Deleted) => !self.changes.contains(&Change::Set(Live)),
            Some(Live) | None => false,
        };
        let is_revived = stays_gone && response.version == earlier.version && response.availability == Some(Live);
        is_revived || (pin.is_none() && response.version < earlier.version)
    }
}

fn calls(changes: [Change; 3]) -> Vec<Call> {
    let reads = PINS.into_iter().flat_map(|pin| [Kind::Read(pin), Kind::StrongRead(pin)]);
    let reads = reads.flat_map(|kind| (0..=changes.len()).map(move |applied| Call { kind, applied }));
    let own = changes.into_iter().zip(1..).map(|(change, applied)| Call { kind: Kind::Own(change), applied });
    reads.chain(own).collect()
}

/// Returns the cases of one history. `times` are the server's timestamps, from the secret's creation on.
fn cases(changes: [Change; 3], times: [&str; 4]) -> Vec<Case> {
    let mut states = [State::new(times[0]); 4];
    for (index, change) in changes.into_iter().enumerate() {
        states[index + 1] = states[index].after(change, times[index + 1]);
    }
    let calls = calls(changes);
    let mut cases = Vec::new();
    for calls in calls.iter().flat_map(|first| calls.iter().map(|second| [*first, *second])) {
        for (is_overlapping, is_warm) in [(true, true), (true, false), (false, true), (false, false)] {
            cases.push(Case { changes, states, calls, is_overlapping, is_warm });
        }
    }
    cases
}

/// Returns the cases of all histories that consist of `allowed` changes.
fn all_cases(allowed: &[Change], times: [&'static str; 4]) -> impl Iterator<Item = Case> {
    let count = allowed.len();
    let history = move |number: usize| [1, count, count * count].map(|place| allowed[number / place % count]);
    (0..count.pow(3)).map(history).flat_map(move |changes| cases(changes, times))
}

#[track_caller]
fn assert_holds(cases: impl Iterator<Item = Case>, holds: impl Fn(&Case, &LastSeen, &mut SeenVersions) -> bool) {
    let mut table = SeenVersions::default();
    let mut count = 0;
    let mut failures = Vec::new();
    for case in cases {
        // Creating a table for each case would take most of the time.
        table.rows.get_mut(row_index(KEY)).into_iter().for_each(Vec::clear);
        let Some(last) = case.run(&mut table) else { continue };
        count += 1;
        if !holds(&case, &last, &mut table) {
            failures.push(case);
        }
    }
    assert!(count > 100 && failures.is_empty(), "{} of {count} fail, such as {:?}", failures.len(), failures.first());
}

#[test]
fn read_never_goes_back_unless_the_secret_was_recreated() {
    let cases = [TIMES, SKEWED].into_iter().flat_map(|times| all_cases(&CHANGES[..4], times));
    assert_holds(cases, |case, last, table| {
        if last.is_uncertain() {
            table.record_confirmed(KEY, &case.states[3].read(None), None, table.revision());
        }
        let last = table.get(KEY).unwrap();
        let responses = case.states.iter().flat_map(|state| PINS.map(|pin| (state.read(pin), pin)));
        let mut admitted = responses.filter(|(response, pin)| last.admits(response, *pin));
        let results = case.calls.map(|call| case.result_of(call));
        !admitted.any(|(response, pin)| results.iter().any(|earlier| case.goes_back(*earlier, response, pin)))
    });
}

fn admits_current_state(case: &Case, last: &LastSeen, _: &mut SeenVersions) -> bool {
    PINS.into_iter().all(|pin| last.admits(&case.states[3].read(pin), pin))
}

#[test]
fn concurrent_writes_and_deletions_cause_no_strong_read() {
    assert_holds(
        all_cases(&[Change::Write, Change::Set(Deleted), Change::Set(Destroyed)], TIMES),
        admits_current_state,
    );
}

#[test]
fn responses_in_order_cause_no_strong_read_if_the_servers_clock_goes_back() {
    let is_in_order = |case: &Case| case.calls.map(|call| case.result_of(call).version).is_sorted();
    let cases = cases([Change::Write; 3], SKEWED);
    assert_holds(cases.into_iter().filter(is_in_order), admits_current_state);
}

#[test]
fn one_strong_read_settles_every_case() {
    assert_holds(all_cases(&CHANGES, TIMES), |case, _, table| {
        PINS.into_iter().all(|pin| {
            let current = case.states[3].read(pin);
            table.record_confirmed(KEY, &current, pin, table.revision());
            table.get(KEY).unwrap().admits(&current, pin)
        })
    });
}
