//! Runs many seeds in parallel. The verdict doesn't depend on thread scheduling.

use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::checker::{SEEDS_PER_INEFFICIENCY, is_inefficiency};
use crate::run::{Plan, Report, run};
use crate::tally::Tally;

/// A range of seeds to run, with the options for running them.
#[derive(Clone, Debug)]
pub(crate) struct Campaign {
    pub(crate) first: u64,
    pub(crate) count: u64,
    pub(crate) threads: usize,
    pub(crate) plan: Plan,
    /// Whether to continue after a seed fails.
    pub(crate) survey: bool,
    /// Whether to show progress on a terminal.
    pub(crate) progress: bool,
}

/// The combined result of a campaign.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    pub(crate) tally: Tally,
    /// How many seeds were run.
    pub(crate) seeds: u64,
    /// The lowest failing seed.
    pub(crate) failed: Option<u64>,
    /// For each violated invariant, the number of seeds that violate it and up to five of the lowest such seeds.
    pub(crate) violations: BTreeMap<&'static str, (u64, Vec<u64>)>,
    pub(crate) time: Duration,
}

impl Verdict {
    /// Returns the number of violations, without the inefficiencies that are within their limit.
    pub(crate) fn failures(&self) -> u64 {
        let is_tolerated = |name, count| is_inefficiency(name) && count <= self.seeds / SEEDS_PER_INEFFICIENCY;
        self.violations.iter().map(|(name, (count, _))| if is_tolerated(name, *count) { 0 } else { *count }).sum()
    }

    fn add_report(&mut self, report: &Report) {
        self.seeds += 1;
        self.tally.add(&report.tally);
        if !report.violations.is_empty() {
            self.failed = Some(self.failed.map_or(report.seed, |seed| seed.min(report.seed)));
        }
        let mut names: Vec<_> = report.violations.iter().map(|(name, _)| *name).collect();
        names.sort_unstable();
        names.dedup();
        for name in names {
            let (count, seeds) = self.violations.entry(name).or_default();
            *count += 1;
            seeds.push(report.seed);
            seeds.sort_unstable();
            seeds.truncate(5);
        }
    }
}

/// Returns the default number of threads, one per CPU.
pub(crate) fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, NonZeroUsize::get)
}

impl Campaign {
    /// Runs the seeds. Stops at the first failure unless `survey` is set.
    pub(crate) fn run(&self) -> Verdict {
        let started = Instant::now();
        let next = AtomicU64::new(self.first);
        // Lowered when a seed fails, so that higher seeds are skipped.
        let end = AtomicU64::new(self.first.saturating_add(self.count));
        let verdict = Mutex::new(Verdict::default());
        let work = || loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= end.load(Ordering::Relaxed) {
                return;
            }
            let mut report = run(seed, &self.plan);
            // Ignore violations that also occur with every rule enabled: the disabled rule didn't cause them.
            if self.plan.without.is_some() && !report.violations.is_empty() {
                let known = run(seed, &Plan { without: None, ..self.plan.clone() }).violations;
                report.violations.retain(|(name, _)| known.iter().all(|(other, _)| other != name));
            }
            if !self.survey && !report.violations.is_empty() {
                end.fetch_min(seed, Ordering::Relaxed);
            }
            let mut verdict = verdict.lock().unwrap_or_else(PoisonError::into_inner);
            verdict.add_report(&report);
            if self.progress && verdict.seeds.is_multiple_of(500) {
                print_progress(verdict.seeds, self.count, started.elapsed());
            }
        };
        std::thread::scope(|scope| {
            (1..self.threads.max(1)).for_each(|_| drop(scope.spawn(work)));
            work();
        });
        if self.progress && std::io::stderr().is_terminal() {
            eprint!("\r\x1b[K");
        }
        let mut verdict = verdict.into_inner().unwrap_or_else(PoisonError::into_inner);
        verdict.time = started.elapsed();
        verdict
    }
}

/// Prints a progress line, but only to a terminal, to keep logs clean.
fn print_progress(done: u64, of: u64, time: Duration) {
    let mut out = std::io::stderr();
    if out.is_terminal() {
        let rate = done as f64 / time.as_secs_f64().max(0.001);
        let _ = write!(out, "\r\x1b[K{done} of {of} seeds, {rate:.0} per second");
        let _ = out.flush();
    }
}
