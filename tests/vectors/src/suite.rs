//! Tracks the state of each case and summarizes the results.

use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::{Map, Value, json};

use crate::cases::{Case, Expected, KINDS, Scenario, load};
use crate::compare::{Outcome, check, check_parse, check_settings, check_steps};
use crate::flow::Expectation;
use crate::play::MockCluster;
use crate::sizes::Selection;

/// Runs the test cases for one binding. Rust tests call it directly; other bindings use the control API.
///
/// [`Suite::start`] must be called within a tokio runtime.
pub struct Suite {
    binding: String,
    cases: Vec<Case>,
    states: Mutex<Vec<State>>,
}

/// The counters reported for each kind of case.
const COUNTS: [&str; 5] = ["cases", "passed", "failed", "skipped", "missing"];

/// The most characters of one problem, which may quote a result with 100,000 items.
const MAX_PROBLEM: usize = 1000;

enum State {
    Open,
    Running(MockCluster),
    Passed,
    Skipped(String),
    Failed(String),
}

/// An invalid call to the suite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Misuse {
    /// There is no such case.
    Unknown,
    /// The case was already started or finished.
    Twice,
    /// The outcome is malformed, or the case could not be started.
    Malformed(String),
}

impl std::fmt::Debug for Suite {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Suite").field("face", &self.binding).field("cases", &self.cases.len()).finish_non_exhaustive()
    }
}

impl Suite {
    /// Loads the cases for the binding named `binding`. The variable `VECTORS_SIZES` selects them; see README.md.
    ///
    /// # Errors
    /// Fails with a description if a vector file or that variable is invalid.
    pub fn load(binding: impl Into<String>) -> Result<Self, String> {
        let cases = load(Selection::from_env()?)?;
        let states = Mutex::new(cases.iter().map(|_| State::Open).collect());
        Ok(Self { binding: binding.into(), cases, states })
    }

    /// Returns the inputs of all cases, optionally filtered by `kind`.
    #[must_use]
    pub fn cases(&self, kind: Option<&str>) -> Vec<Value> {
        self.cases.iter().filter(|case| kind.is_none_or(|kind| kind == case.kind)).map(Case::input).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<State>> {
        self.states.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn find(&self, id: &str) -> Result<(usize, &Case), Misuse> {
        self.cases.iter().enumerate().find(|(_, case)| case.id == id).ok_or(Misuse::Unknown)
    }

    /// Starts a case's servers and returns the environment for its client.
    ///
    /// # Errors
    /// Returns [`Misuse`] for an unknown or already started case, or if no port could be bound.
    pub fn start(&self, id: &str) -> Result<Value, Misuse> {
        let (index, case) = self.find(id)?;
        let mut states = self.lock();
        let state = states.get_mut(index).ok_or(Misuse::Unknown)?;
        if !matches!(state, State::Open) {
            return Err(Misuse::Twice);
        }
        match &case.expected {
            Expected::Parse(_) => Ok(json!({"env": {}})),
            Expected::Settings(raw) => Ok(json!({"env": raw.get("env")})),
            Expected::Scenario(scenario) => {
                let cluster = MockCluster::start(scenario).map_err(|error| Misuse::Malformed(error.to_string()))?;
                let mut env = scenario.env.clone();
                env.values_mut().for_each(|value| *value = cluster.resolve(value));
                env.entry(scenario.url_key().to_owned()).or_insert_with(|| cluster.urls());
                *state = State::Running(cluster);
                Ok(json!({"env": env}))
            }
        }
    }

    /// Records a binding's outcome and stops the case's servers. Returns a description of the mismatch, or `None` if
    /// the case passed or was skipped.
    ///
    /// # Errors
    /// Returns [`Misuse`] for an unknown or finished case, or for a malformed outcome, which leaves the case open.
    pub fn finish(&self, id: &str, outcome: Value) -> Result<Option<String>, Misuse> {
        let (index, case) = self.find(id)?;
        let outcome = Outcome::parse(outcome).map_err(Misuse::Malformed)?;
        let mut states = self.lock();
        let state = states.get_mut(index).ok_or(Misuse::Unknown)?;
        let cluster = match state {
            State::Open => None,
            State::Running(_) => match std::mem::replace(state, State::Open) {
                State::Running(cluster) => Some(cluster),
                _ => None,
            },
            State::Passed | State::Skipped(_) | State::Failed(_) => return Err(Misuse::Twice),
        };
        if let Outcome::Skipped(need) = &outcome
            && case.needs.contains(need)
        {
            *state = State::Skipped(need.clone());
            return Ok(None);
        }
        let verdict = verdict(case, outcome, cluster.as_ref());
        *state = match &verdict {
            Ok(()) => State::Passed,
            Err(problem) => State::Failed(problem.clone()),
        };
        Ok(verdict.err())
    }

    /// Returns the counts for each kind, and the details of failed and skipped cases.
    #[must_use]
    pub fn tally(&self) -> Value {
        let states = self.lock();
        let (mut kinds, mut failures, mut skipped) = (Map::new(), Vec::new(), Vec::new());
        for kind in KINDS {
            let mut counts = COUNTS.map(|name| (name.to_owned(), 0_u64));
            for (case, state) in self.cases.iter().zip(states.iter()).filter(|(case, _)| case.kind == kind) {
                let entry = |field: &str, text: &str| json!({"id": case.id, "name": case.name, field: text});
                let status = match state {
                    State::Passed => "passed",
                    State::Skipped(need) => {
                        skipped.push(entry("need", need));
                        "skipped"
                    }
                    State::Failed(problem) => {
                        failures.push(entry("problem", problem));
                        "failed"
                    }
                    State::Open | State::Running(_) => {
                        failures.push(entry("problem", "never finished"));
                        "missing"
                    }
                };
                let of_case = counts.iter_mut().filter(|(name, _)| name == "cases" || name == status);
                of_case.for_each(|(_, count)| *count += 1);
            }
            let counts: Map<_, _> = counts.into_iter().map(|(name, count)| (name, count.into())).collect();
            kinds.insert(kind.to_owned(), counts.into());
        }
        json!({"face": self.binding, "kinds": kinds, "failures": failures, "skipped": skipped})
    }

    /// Returns `true` if every case passed or was skipped.
    #[must_use]
    pub fn is_good(&self) -> bool {
        self.lock().iter().all(|state| matches!(state, State::Passed | State::Skipped(_)))
    }

    /// Formats the counts as a table.
    #[must_use]
    pub fn table(&self) -> String {
        let tally = self.tally();
        let row =
            |name: &str, cells: [String; 5]| format!("{name:<10}{}\n", cells.map(|cell| format!("{cell:>8}")).concat());
        let count = |kind: &str, name: &str| tally.pointer(&format!("/kinds/{kind}/{name}")).map(ToString::to_string);
        let rows = KINDS.map(|kind| row(kind, COUNTS.map(|name| count(kind, name).unwrap_or_default())));
        row(&self.binding, COUNTS.map(str::to_owned)) + &rows.concat()
    }
}

fn verdict(case: &Case, outcome: Outcome, cluster: Option<&MockCluster>) -> Result<(), String> {
    match &case.expected {
        Expected::Parse(raw) => check_parse(raw, &outcome.single()?),
        Expected::Settings(raw) => check_settings(raw, &outcome.single()?),
        Expected::Scenario(scenario) => {
            let cluster = cluster.ok_or("it was not started")?;
            // List request mismatches first, since they usually explain a wrong result.
            let mut problems = cluster.verdict();
            if let Some(limit) = scenario.within.filter(|limit| cluster.elapsed() > *limit) {
                problems.push(format!("it took {:.1?}, expected at most {limit:?}", cluster.elapsed()));
            }
            problems.extend(check_scenario(scenario, outcome).err());
            let problems: Vec<String> = problems.iter().map(|it| it.chars().take(MAX_PROBLEM).collect()).collect();
            if problems.is_empty() { Ok(()) } else { Err(problems.join("; ")) }
        }
    }
}

fn check_scenario(scenario: &Scenario, outcome: Outcome) -> Result<(), String> {
    match (outcome, &scenario.refusal) {
        (Outcome::Results(results), None) => check_steps(&scenario.steps, &results),
        (Outcome::Error(error), Some(code)) => check(&Expectation::code(code), &error),
        (Outcome::Error(error), None) => Err(format!("creating the client failed: {error}")),
        (Outcome::Results(_), Some(code)) => Err(format!("expected {code}, but the client was created")),
        (Outcome::Skipped(need), _) => Err(format!("skipped for lack of {need:?}, which the case does not need")),
    }
}
