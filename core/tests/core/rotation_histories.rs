//! Every history of an applied rotation that fails: a kind of target, a fault at some step, up to two interventions,
//! and a recovery.
//!
//! CI runs a sample. The nightly suite `rotation-histories` runs them all.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing, clippy::print_stdout)]

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;

use baokit_core::{Result, Rotated, Rotation};
use serde_json::{Value, json};

use crate::rotation::bao::{Bao, LEASE, PASSWORD, SECRET};
use crate::rotation::job::MONTH;
use crate::rotation::target::{Failure, Kind, Target};

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// The process is killed after this many requests and steps.
    Crash(usize),
    /// It pauses after this many requests and steps, and continues after the recovery, so that both calls overlap.
    Pause(usize),
    /// OpenBao stops responding at this request, which may still arrive later.
    Outage(usize),
    Target(Failure),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Intervention {
    /// An operator sets a new password in both places.
    Repair,
    /// Another key is edited.
    Edit,
    /// The same with `max_versions=1`.
    EditAndPrune,
    /// The first version's data is written again.
    Rollback,
    /// The newest version is deleted.
    Delete,
    /// `bao kv metadata put` erases the record.
    PutMetadata,
    /// The requests that were in flight arrive.
    LateRequests,
    /// Another key is rotated in its own target.
    OtherKey,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Recovery {
    Resume,
    NewCall,
    /// A new call with the caller's own value.
    OwnValue,
    /// A new call while the target is down, and then another.
    AfterOutage,
    /// A new call with a period that hasn't passed.
    Scheduled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Harm {
    /// No working password is stored anywhere.
    Lost,
    /// A call disabled the published password, or published one that doesn't work.
    Broken,
    /// The same, by a paused call that continues during its lease, after a resume has taken over.
    BrokenLate,
    /// Such a call's `undo` restores a password whose version was deleted or pruned meanwhile.
    LostLate,
    /// A password that an operator had retired works again.
    Revived,
    TwoVersions,
    /// A call succeeded without publishing the caller's value.
    WrongValue,
    /// The published password doesn't work after a new call, although a working one was staged.
    NotRecovered,
    /// A scheduled call succeeded, although the published password fails its test.
    FalseSuccess,
    /// Rotations still fail after a repair.
    Stuck,
}

#[derive(Debug)]
struct History {
    kind: Kind,
    fault: Fault,
    interventions: Vec<Intervention>,
    recovery: Recovery,
}

/// Returns the name of the accepted loss that explains `harm`, if any. docs/limits/rotation.md lists them.
fn accepted_loss(history: &History, harm: Harm) -> Option<&'static str> {
    let has = |intervention| history.interventions.contains(&intervention);
    let overlaps = matches!(history.fault, Fault::Pause(_));
    match harm {
        Harm::Revived if history.interventions == [Intervention::Repair, Intervention::Rollback] => {
            Some("a rollback of a repair")
        }
        Harm::NotRecovered if has(Intervention::Rollback) && was_published(history) => {
            Some("a rollback to a dead value after the write")
        }
        Harm::Lost if overlaps && has(Intervention::Delete) && was_published(history) => {
            Some("a deletion just after the write, which an undelete reverts")
        }
        Harm::BrokenLate | Harm::LostLate => Some("a step that outlives the start of the recovery"),
        _ => None,
    }
}

/// Returns `true` if the first call's write arrived before any intervention.
fn was_published(history: &History) -> bool {
    let run = Run::new(history.kind);
    run.fail(history.fault);
    if history.interventions.first() == Some(&Intervention::LateRequests) {
        run.bao.execute_hung();
    }
    run.bao.version() > 1
}

struct Run {
    bao: Bao,
    kind: Kind,
    target: Target,
    other_target: Target,
    rotation: Rotation,
}

type Call<'a> = Pin<Box<dyn Future<Output = Result<Rotated>> + 'a>>;

fn original() -> Value {
    json!({"user": "ada", "password": "first-password", "token": "first-token"})
}

/// Returns `old` with a new password, which for alternating users is the other user's.
fn with_password(kind: Kind, old: &Value, password: &str) -> Value {
    let mut data = if old.is_null() { original() } else { old.clone() };
    data["user"] = json!(if kind == Kind::Alternating && data["user"] == "ada" { "bob" } else { "ada" });
    data["password"] = json!(password);
    data
}

impl Run {
    fn new(kind: Kind) -> Self {
        let bao = Bao::empty();
        bao.write(&original());
        let target = Target::new(&bao, kind, "password");
        let other_target = Target::new(&bao, Kind::Admin, "token");
        let rotation = bao.client().rotation();
        Self { bao, kind, target, other_target, rotation }
    }

    /// Rotates the password in a new process.
    fn call(&self, rotation: Rotation, value: Option<&str>) -> Call<'_> {
        let kind = self.kind;
        let make = move |old: Option<&baokit_core::Secret>, generated: &baokit_core::SecretValue| {
            with_password(kind, old.map_or(&Value::Null, |old| old.expose()), generated.expose_str().unwrap())
        };
        let (uri, rotation) = match (kind, value) {
            (Kind::Alternating, Some(value)) => (SECRET, rotation.value(with_password(kind, &self.bao.data(), value))),
            (Kind::Alternating, None) => (SECRET, rotation.make(make)),
            (_, Some(value)) => (PASSWORD, rotation.value(value)),
            (_, None) => (PASSWORD, rotation),
        };
        Box::pin(async move { self.bao.client().rotate_applied(uri, &rotation.must_exist(), &self.target).await })
    }

    fn new_call(&self, value: Option<&str>) -> Call<'_> {
        self.bao.wait(LEASE);
        self.call(self.bao.client().rotation(), value)
    }

    /// Runs the first call. Returns it if it is only paused.
    fn fail(&self, fault: Fault) -> Option<Call<'_>> {
        let mut call = self.call(self.rotation.clone(), None);
        let work = &mut call;
        let mut is_paused = false;
        match fault {
            Fault::Crash(steps) => drop(self.bao.kill_after(steps, work)),
            Fault::Pause(steps) => is_paused = self.bao.kill_after(steps, work).is_none(),
            Fault::Outage(request) => drop(self.bao.run_with_outage(request, work)),
            Fault::Target(failure) => {
                self.target.failure.set(failure);
                drop(self.bao.run(work));
            }
        }
        self.target.settle();
        is_paused.then_some(call)
    }

    fn intervene(&self, intervention: Intervention) {
        let bao = &self.bao;
        let mut data = bao.data();
        match intervention {
            Intervention::Repair => {
                let data = with_password(self.kind, &data, &format!("repaired-{}", bao.version()));
                self.target.reset(&data);
                bao.write(&data);
            }
            Intervention::Edit if data.is_null() => {}
            Intervention::Edit => {
                data["note"] = json!(bao.version());
                bao.write(&data);
            }
            Intervention::EditAndPrune => {
                bao.request("POST", "secret/metadata/app", r#"{"max_versions":1}"#);
                self.intervene(Intervention::Edit);
            }
            Intervention::Rollback => bao.write(&original()),
            Intervention::Delete => drop(bao.request("DELETE", "secret/data/app", "")),
            Intervention::PutMetadata => bao.erase_record(),
            Intervention::LateRequests => bao.execute_hung(),
            Intervention::OtherKey => {
                bao.wait(LEASE);
                let client = bao.client();
                let rotation = client.rotation().must_exist();
                let result = bao.run(client.rotate_applied(format!("{SECRET}#token"), &rotation, &self.other_target));
                assert!(result.is_err() || self.other_target.accepts(&bao.data()));
                assert!(!self.target.passwords().contains(bao.data()["token"].as_str().unwrap_or_default()));
            }
        }
    }

    fn works(&self) -> bool {
        self.target.accepts(&self.bao.data())
    }

    fn has_working_password(&self, path: &str) -> bool {
        let stored = self.bao.request("GET", &format!("secret/data/{path}"), "").to_string();
        self.target.passwords().iter().any(|password| stored.contains(password))
    }

    /// Returns `true` if the stage or a readable version has a working password.
    fn has_copy(&self) -> bool {
        self.works()
            || self.has_working_password("app.baokit-stage")
            || (1..=self.bao.version()).any(|version| self.has_working_password(&format!("app?version={version}")))
    }

    /// Runs a call to its end, and adds the harm that it does.
    fn check(&self, call: Call<'_>, harms: &mut BTreeSet<Harm>) -> Result<Rotated> {
        let (version, worked, had_copy) = (self.bao.version(), self.works(), self.has_copy());
        let result = self.bao.run(call);
        let published = self.bao.version() - version;
        harms.extend((had_copy && !self.has_copy()).then_some(Harm::Lost));
        harms.extend(((worked || published > 0) && !self.works()).then_some(Harm::Broken));
        harms.extend((published > 1).then_some(Harm::TwoVersions));
        result
    }
}

fn harms_of(history: &History) -> BTreeSet<Harm> {
    let run = Run::new(history.kind);
    let mut harms = BTreeSet::new();
    let mut retired = BTreeSet::new();
    let paused = run.fail(history.fault);
    harms.extend((!run.has_copy()).then_some(Harm::Lost));
    for intervention in &history.interventions {
        if *intervention == Intervention::Repair {
            retired.extend(run.target.passwords());
        }
        let is_protected = *intervention == Intervention::OtherKey && run.has_copy();
        run.intervene(*intervention);
        harms.extend((is_protected && !run.has_copy()).then_some(Harm::Lost));
    }

    let is_recoverable = !run.bao.data().is_null() && (run.works() || run.has_working_password("app.baokit-stage"));
    if history.recovery == Recovery::AfterOutage {
        run.target.failure.set(Failure::DOWN);
        drop(run.check(run.new_call(None), &mut harms));
        run.target.settle();
    }
    let value = (history.recovery == Recovery::OwnValue).then_some("own-password");
    let call = match history.recovery {
        Recovery::Resume => run.call(run.bao.client().resume_rotation(run.rotation.operation_id()), None),
        Recovery::Scheduled => {
            run.bao.wait(LEASE);
            run.call(run.bao.client().rotation().if_older_than(MONTH), None)
        }
        _ => run.new_call(value),
    };
    let result = run.check(call, &mut harms);
    let must_notice = history.recovery == Recovery::Scheduled && history.kind != Kind::Untested;
    harms.extend((must_notice && result.is_ok() && !run.works()).then_some(Harm::FalseSuccess));
    harms.extend(value.filter(|value| result.is_ok() && run.bao.password() != *value).map(|_| Harm::WrongValue));
    harms
        .extend((is_recoverable && history.recovery != Recovery::Resume && !run.works()).then_some(Harm::NotRecovered));
    if let Some(call) = paused {
        let mut late = BTreeSet::new();
        drop(run.check(call, &mut late));
        if history.recovery == Recovery::Resume && late.remove(&Harm::Broken) {
            late.insert(Harm::BrokenLate);
        }
        if history.recovery == Recovery::Resume && run.target.accepts(&original()) && late.remove(&Harm::Lost) {
            late.insert(Harm::LostLate);
        }
        harms.extend(late);
    }
    harms.extend((!run.target.passwords().is_disjoint(&retired)).then_some(Harm::Revived));

    if run.bao.has_stage() || run.bao.phase().as_deref() != Some("finished") {
        run.intervene(Intervention::Repair);
        let result = run.check(run.new_call(None), &mut harms);
        harms.extend((result.is_err() || run.bao.has_stage()).then_some(Harm::Stuck));
    }
    harms
}

/// Returns a fault at each step. Of the faults that end the call and leave the same state, it keeps one.
fn faults(kind: Kind) -> Vec<Fault> {
    let undisturbed = Run::new(kind);
    undisturbed.fail(Fault::Target(Failure::default()));
    let steps = 1..=undisturbed.bao.steps();
    let mut faults: Vec<_> = steps.clone().map(Fault::Crash).chain(steps.clone().map(Fault::Outage)).collect();
    for (first, count) in [(0, 1), (1, 1), (0, 9), (1, 9), (2, 9)] {
        faults.extend([false, true].map(|has_effect| Fault::Target(Failure { first, count, has_effect })));
    }
    let mut states = BTreeSet::new();
    faults.retain(|fault| {
        let run = Run::new(kind);
        run.fail(*fault);
        let state = || (run.bao.phase(), run.bao.version(), run.bao.has_stage());
        let before = state();
        run.bao.execute_hung();
        states.insert((before, state(), run.target.accepts(&original()), run.target.passwords().len()))
    });
    faults.into_iter().chain(steps.map(Fault::Pause)).collect()
}

fn histories() -> Vec<History> {
    use Intervention::{Delete, Edit, EditAndPrune, LateRequests, OtherKey, PutMetadata, Repair, Rollback};
    let all = [Repair, Edit, EditAndPrune, Rollback, Delete, PutMetadata, LateRequests, OtherKey];
    let mut sequences = vec![Vec::new()];
    sequences.extend(all.map(|one| vec![one]));
    sequences.extend(all.iter().flat_map(|first| all.map(|second| vec![*first, second])));
    let mut histories = Vec::new();
    for kind in Kind::ALL {
        for fault in faults(kind) {
            // An overlap counts as one of the two interventions.
            let most = if matches!(fault, Fault::Pause(_)) { 1 } else { 2 };
            for interventions in sequences.iter().filter(|sequence| sequence.len() <= most) {
                for recovery in [
                    Recovery::Resume,
                    Recovery::NewCall,
                    Recovery::OwnValue,
                    Recovery::AfterOutage,
                    Recovery::Scheduled,
                ] {
                    histories.push(History { kind, fault, interventions: interventions.clone(), recovery });
                }
            }
        }
    }
    histories
}

fn search(histories: impl Iterator<Item = History>) {
    let histories: Vec<_> = histories.collect();
    let mut counts = BTreeMap::<_, usize>::new();
    for history in &histories {
        for harm in harms_of(history) {
            let name = accepted_loss(history, harm);
            *counts.entry((name, harm)).or_default() += 1;
            if name.is_none() {
                println!("{harm:?}: {history:?}");
            }
        }
    }
    for ((name, harm), count) in &counts {
        println!("{count} of {} histories: {harm:?}, {}", histories.len(), name.unwrap_or("NOT ACCEPTED"));
    }
    assert!(counts.keys().all(|(name, _)| name.is_some()));
}

#[test]
fn sampled_histories_have_only_accepted_losses() {
    // A prime, so that the sample doesn't follow the period of any dimension.
    search(histories().into_iter().step_by(23));
}

#[test]
fn resume_beside_a_pending_undo_has_only_accepted_losses() {
    let is_overlap =
        |it: &History| matches!((it.kind, it.fault, it.recovery), (Kind::Late, Fault::Pause(_), Recovery::Resume));
    search(histories().into_iter().filter(is_overlap));
}

#[test]
#[ignore = "it takes minutes"]
fn all_histories_have_only_accepted_losses() {
    search(histories().into_iter());
}
