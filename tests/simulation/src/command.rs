//! The command-line interface.

use std::num::NonZeroUsize;
use std::process::ExitCode;

use clap::Parser;

use crate::campaign::{Campaign, Verdict, processors};
use crate::run::{Plan, Rule, run};
use crate::{checker, exhaustive, leases, stalls, tokens};

/// Runs baokit-core clients against a simulated cluster with injected faults, and checks the resulting history.
///
/// A seed produces the same run on every machine. The exit status is 0 if no invariant was violated, 1 if one was,
/// and 2 for invalid arguments.
///
/// For a long run (about 55 seeds per second on two CPUs): cargo run --release -p simulation -- --seeds 100000
#[derive(Debug, Parser)]
struct Arguments {
    /// Number of seeds to run
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// Seed to start from
    #[arg(long, value_name = "S", default_value_t = 1)]
    first_seed: u64,
    /// Run only this seed and print its trace
    #[arg(long, value_name = "S", conflicts_with_all = ["seeds", "first_seed", "survey", "variants"])]
    seed: Option<u64>,
    /// Keep database credentials valid, instead of reading and writing secrets
    #[arg(long, conflicts_with = "variants")]
    leases: bool,
    /// Use a healthy cluster behind a slow link, instead of injecting faults
    #[arg(long, conflicts_with_all = ["variants", "leases"])]
    slow: bool,
    /// Run many clients on nodes that stall, instead of injecting faults
    #[arg(long, conflicts_with_all = ["variants", "leases", "slow", "exhaustive"])]
    overload: bool,
    /// Renew a periodic token while the leader dies, instead of injecting other faults
    #[arg(long, conflicts_with_all = ["variants", "leases", "slow", "overload", "exhaustive"])]
    tokens: bool,
    /// Instead of random seeds, check that clients recover from each stall in a matrix of workloads and timeouts
    #[arg(long, exclusive = true)]
    stalls: bool,
    /// Run only the cells of --stalls whose calls read many secrets, and print the counts of each
    #[arg(long, exclusive = true)]
    stalled_batches: bool,
    /// Instead of random seeds, try every placement of up to this many faults in one change
    #[arg(long, value_name = "FAULTS", conflicts_with_all = ["seeds", "first_seed", "seed", "leases", "slow", "variants"])]
    exhaustive: Option<usize>,
    /// Number of threads (default: one per CPU)
    #[arg(long, value_name = "N")]
    threads: Option<NonZeroUsize>,
    /// Continue after a failure, and count the failing seeds for each invariant. Rare inefficiencies then pass
    #[arg(long)]
    survey: bool,
    /// Also check the invariants that core is not expected to uphold yet
    #[arg(long)]
    all: bool,
    /// Disable this core rule in the clients (requires --features broken-rules)
    #[arg(long, value_name = "RULE", value_parser = rule)]
    without: Option<Rule>,
    /// Disable each rule in turn and report which seed catches it (requires --features broken-rules)
    #[arg(long)]
    variants: bool,
    /// List the invariants
    #[arg(long)]
    invariants: bool,
}

fn rule(name: &str) -> Result<Rule, String> {
    let names: Vec<_> = Rule::ALL.iter().map(|rule| rule.as_str()).collect();
    let rule = Rule::ALL.iter().find(|rule| rule.as_str() == name);
    rule.copied().ok_or_else(|| format!("unknown rule; this build supports {names:?}"))
}

/// Parses the arguments and runs the simulator.
pub(crate) fn main() -> ExitCode {
    let all = Arguments::parse();
    if all.invariants {
        for (name, checked, text) in checker::table() {
            println!("{name:<24} {}{text}", if checked { "" } else { "(not yet) " });
        }
        return ExitCode::SUCCESS;
    }
    if all.stalls {
        return stalls::check_matrix();
    }
    if all.stalled_batches {
        return stalls::report_batches();
    }
    let plan = Plan {
        leases: all.leases,
        slow: all.slow,
        overload: all.overload,
        tokens: all.tokens,
        without: all.without,
        all: all.all,
        ..Plan::default()
    };
    if let Some(seed) = all.seed {
        return replay(seed, plan);
    }
    let threads = all.threads.map_or_else(processors, NonZeroUsize::get);
    if let Some(faults) = all.exhaustive {
        return report_search(&exhaustive::search(faults, threads, &plan));
    }
    let campaign =
        Campaign { first: all.first_seed, count: all.seeds, threads, plan, survey: all.survey, progress: true };
    if all.variants { variants(&campaign) } else { report(&campaign, &campaign.run()) }
}

fn report(campaign: &Campaign, verdict: &Verdict) -> ExitCode {
    if let Some(seed) = verdict.failed.filter(|_| !campaign.survey) {
        return replay(seed, campaign.plan.clone());
    }
    print!("{}", verdict.tally.table());
    for fault in verdict.tally.never() {
        println!("never injected: {fault}");
    }
    for (name, (count, seeds)) in &verdict.violations {
        println!("{name}: {count} seeds, starting with {seeds:?}");
        if checker::is_inefficiency(name) {
            let share = 100.0 * *count as f64 / verdict.seeds as f64;
            println!("  {share:.3} % of the seeds; the limit is 1 in {}", checker::SEEDS_PER_INEFFICIENCY);
        }
    }
    let rate = verdict.seeds as f64 / verdict.time.as_secs_f64().max(0.001);
    println!("{:.1} s, {rate:.0} seeds per second", verdict.time.as_secs_f64());
    let broken = verdict.failures();
    println!("{} seeds, {broken} violations", verdict.seeds);
    if broken > 0 { ExitCode::FAILURE } else { ExitCode::SUCCESS }
}

fn report_search(findings: &exhaustive::Findings) -> ExitCode {
    findings.trace.iter().for_each(|line| println!("{line}"));
    for (name, count) in &findings.violations {
        println!("{name}: {count} schedules");
    }
    println!("{} schedules, {} violations", findings.schedules, findings.violations.values().sum::<u64>());
    if findings.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs one seed and prints its trace.
fn replay(seed: u64, mut plan: Plan) -> ExitCode {
    plan.traced = true;
    let report = run(seed, &plan);
    report.trace.iter().for_each(|line| println!("{line}"));
    if report.violations.is_empty() {
        println!("1 seeds, 0 violations");
        return ExitCode::SUCCESS;
    }
    println!("seed {seed} fails:");
    for (name, text) in &report.violations {
        println!("  {name}: {text}");
    }
    let without = plan.without.map_or_else(String::new, |rule| format!(" --without {}", rule.as_str()));
    let features = if cfg!(feature = "broken-rules") { " --features broken-rules" } else { "" };
    let every = if plan.all { " --all" } else { "" };
    let leases = if plan.leases { " --leases" } else { "" };
    let slow = if plan.slow { " --slow" } else { "" };
    let overload = if plan.overload { " --overload" } else { "" };
    let tokens = if plan.tokens { " --tokens" } else { "" };
    let options = format!("{leases}{slow}{overload}{tokens}{every}{without}");
    println!("replay it with: cargo run --release -p simulation{features} -- --seed {seed}{options}");
    ExitCode::FAILURE
}

/// Disables each rule in turn and prints the seed or the schedules that detect its absence. Fails if any rule goes undetected.
fn variants(campaign: &Campaign) -> ExitCode {
    if Rule::ALL.is_empty() {
        eprintln!("simulation: --variants needs a build with --features broken-rules");
        return ExitCode::from(2);
    }
    let mut missed = 0;
    for rule in Rule::ALL {
        let plan = Plan {
            leases: leases::RULES.contains(&rule.as_str()),
            tokens: tokens::RULES.contains(&rule.as_str()),
            without: Some(*rule),
            ..campaign.plan.clone()
        };
        if let Some((name, invariant)) = exhaustive::RULES.iter().find(|(name, _)| *name == rule.as_str()) {
            let findings = exhaustive::search(1, campaign.threads, &plan);
            let count = findings.violations.get(invariant).copied().unwrap_or_default();
            missed += usize::from(count == 0);
            println!("{name:<32} caught by {count} of {} schedules ({invariant})", findings.schedules);
            continue;
        }
        let verdict = Campaign { plan, survey: false, ..campaign.clone() }.run();
        let names: Vec<_> = verdict.violations.keys().copied().collect();
        match verdict.failed {
            Some(seed) => println!("{:<32} caught by seed {seed} ({})", rule.as_str(), names.join(", ")),
            None => {
                missed += 1;
                println!("{:<32} NOT CAUGHT in {} seeds", rule.as_str(), verdict.seeds);
            }
        }
    }
    println!("{} rules, {missed} not caught", Rule::ALL.len());
    if missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_arguments_parse_and_invalid_ones_fail() {
        let parse = |text: &str| Arguments::try_parse_from(std::iter::once("simulation").chain(text.split(' ')));
        let all = parse("--seeds 5 --first-seed=7 --threads 2").unwrap();
        assert_eq!((all.seeds, all.first_seed, all.threads.map(NonZeroUsize::get)), (5, 7, Some(2)));
        for text in ["--seeds", "--seeds x", "--seeds 0", "--survey=1", "--seed 5 --seeds 6", "--without x"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
