//! Checks one invariant: if plain clients recover from a stall, so do baokit's.
//!
//! A plain client never repeats a request, so a server with spare capacity always works off its queue. The matrix runs
//! every source of requests with each layout, timeout and stall. Each cell has a fixed seed.
//!
//! Calls on many secrets need a larger server, and have limits on their counts too. [`batches`] has their cells.

mod batches;
mod fleet;
mod source;

use std::process::ExitCode;
use std::time::Duration;

use self::batches::Detail;
use self::source::Source;
use crate::overload::Layout;

const LAYOUTS: [Layout; 3] = [Layout::OneNode, Layout::Balancer, Layout::List];
const TIMEOUTS: [u64; 3] = [2, 5, 30];
const STALLS: [u64; 4] = [3, 12, 30, 60];

/// The cells that don't recover: a source, a layout, a timeout, and the shortest such stall.
const UNCURED: &[(Source, Layout, u64, u64)] = &[
    (Source::Reads, Layout::Balancer, 30, 60),
    (Source::Reads, Layout::List, 2, 30),
    (Source::Writes, Layout::List, 5, 30),
    (Source::Writes, Layout::List, 30, 30),
    (Source::TokenRenewals, Layout::List, 2, 60),
    (Source::TokenRenewals, Layout::List, 5, 60),
    (Source::TokenRenewals, Layout::List, 30, 60),
    (Source::KeptUsers, Layout::OneNode, 2, 30),
    (Source::KeptUsers, Layout::OneNode, 5, 30),
    (Source::KeptUsers, Layout::OneNode, 30, 30),
    (Source::KeptUsers, Layout::Balancer, 2, 30),
    (Source::KeptUsers, Layout::Balancer, 5, 30),
    (Source::KeptUsers, Layout::Balancer, 30, 30),
    (Source::KeptUsers, Layout::List, 2, 12),
    (Source::KeptUsers, Layout::List, 5, 12),
    (Source::KeptUsers, Layout::List, 30, 12),
    (Source::Cache, Layout::List, 30, 60),
    (Source::MissingReads, Layout::Balancer, 30, 30),
    (Source::MissingReads, Layout::List, 2, 30),
];

#[derive(Clone, Copy, Debug)]
struct Cell {
    source: Source,
    layout: Layout,
    timeout: Duration,
    stall: Duration,
}

impl Cell {
    fn all() -> Vec<Self> {
        let mut cells = Vec::new();
        for source in Source::ALL {
            for layout in LAYOUTS {
                for timeout in TIMEOUTS.map(Duration::from_secs) {
                    cells.extend(STALLS.map(Duration::from_secs).map(|stall| Self { source, layout, timeout, stall }));
                }
            }
        }
        cells
    }

    fn is_uncured(self) -> bool {
        UNCURED.iter().any(|&(source, layout, timeout, stall)| {
            (source, layout, timeout) == (self.source, self.layout, self.timeout.as_secs())
                && self.stall.as_secs() >= stall
        })
    }
}

/// Runs every cell, and prints those that don't recover. Fails unless they are exactly the [`UNCURED`] ones, and the
/// [`batches`] keep their limits.
pub(crate) fn check_matrix() -> ExitCode {
    let cells = Cell::all();
    let mut uncured = 0;
    let mut unexpected = 0;
    for (seed, &cell) in (1..).zip(&cells) {
        let outcome = fleet::run(cell, seed);
        let verdict = match (outcome.has_recovered, cell.is_uncured()) {
            (true, false) => continue,
            (true, true) => "RECOVERS, but is listed as uncured",
            (false, true) => "uncured",
            (false, false) => "DOESN'T RECOVER",
        };
        uncured += usize::from(!outcome.has_recovered);
        unexpected += usize::from(outcome.has_recovered == cell.is_uncured());
        let Cell { source, layout, timeout, stall } = cell;
        let fleet::Outcome { load, backlog, .. } = outcome;
        println!(
            "{verdict}: {source:?}, {layout:?}, timeout {timeout:?}, stall {stall:?} (load {:.0} %, queue {} s)",
            load * 100.0,
            backlog.as_secs()
        );
    }
    println!("{} cells, {uncured} uncured, {unexpected} unexpected", cells.len());
    let batches_pass = batches::check(Detail::Rows);
    if unexpected == 0 && batches_pass { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs only the [`batches`], and prints the counts of each cell.
pub(crate) fn report_batches() -> ExitCode {
    if batches::check(Detail::Cells) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
