//! The cells whose calls read many secrets, and so decide how many requests a stalled server receives at a time.
//!
//! A [`Row`] runs with each layout and incident. Its limits apply to the sums, because a small change of timing moves a
//! single cell's counts in either direction.

mod fleet;

use std::fmt;
use std::ops::AddAssign;
use std::time::Duration;

use self::Call::{ReadMany, Scan, Walk};
use self::Clients::{Connected, New};
use self::Distance::{Far, Near};
use super::LAYOUTS;
use crate::overload::Layout;

/// The clients' timeout and the length of the stall, in seconds.
const INCIDENTS: [(u64, u64); 4] = [(3, 5), (5, 12), (30, 12), (30, 40)];

/// Each row, with the most calls that may fail and the most requests that the nodes may receive. A call that fails
/// early sends fewer requests, so a lower first count can raise the second.
///
/// The comments have the counts of 0.11, for comparison.
const ROWS: [(Row, u32, u32); 12] = [
    (Row(ReadMany, Connected, Near), 70, 17_700), // 88, 19,535
    (Row(ReadMany, Connected, Far), 102, 22_000), // 102, 19,582
    (Row(ReadMany, New, Near), 60, 17_000),       // 91, 24,702
    (Row(ReadMany, New, Far), 100, 19_600),       // 94, 24,990
    (Row(Walk, Connected, Near), 26, 16_400),     // 26, 16,167
    (Row(Walk, Connected, Far), 32, 16_500),      // 28, 16,190
    (Row(Walk, New, Near), 35, 17_100),           // 35, 16,890
    (Row(Walk, New, Far), 41, 17_200),            // 34, 17,044
    (Row(Scan, Connected, Near), 115, 15_800),    // 115, 15,543
    (Row(Scan, Connected, Far), 117, 15_500),     // 117, 15,166
    (Row(Scan, New, Near), 63, 17_500),           // 63, 17,354
    (Row(Scan, New, Far), 79, 17_500),            // 79, 17,304
];

#[derive(Clone, Copy, Debug)]
struct Row(Call, Clients, Distance);

/// A call on 30 secrets, each in a folder of its own.
#[derive(Clone, Copy, Debug)]
enum Call {
    ReadMany,
    /// The command's walk. Each of its rounds has its own timeout.
    Walk,
    /// A scan with a token that may only list. All its rounds share one timeout.
    Scan,
}

#[derive(Clone, Copy, Debug)]
enum Clients {
    /// Long-lived clients, which have called the server before it stalls.
    Connected,
    /// A new client for each call, as for a command or the start of an application.
    New,
}

#[derive(Clone, Copy, Debug)]
enum Distance {
    /// An idle server responds in under 25 ms.
    Near,
    /// A round trip takes 100 ms.
    Far,
}

#[derive(Clone, Copy, Debug)]
struct Cell {
    row: Row,
    layout: Layout,
    timeout: Duration,
    stall: Duration,
}

/// What has happened in a run, apart from its warm-up.
#[derive(Clone, Copy, Debug, Default)]
struct Counts {
    calls: u32,
    failed_calls: u32,
    /// The audited requests of all nodes. Liveness queries aren't audited.
    requests: u32,
    /// The audited requests that the leader has received while it was stalled.
    requests_in_stall: u32,
    connections: u32,
    /// The number of cells that haven't recovered.
    uncured: u32,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.calls += other.calls;
        self.failed_calls += other.failed_calls;
        self.requests += other.requests;
        self.requests_in_stall += other.requests_in_stall;
        self.connections += other.connections;
        self.uncured += other.uncured;
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { calls, failed_calls, requests, requests_in_stall, connections, uncured } = self;
        write!(f, "{failed_calls} of {calls} calls failed, {requests} requests ({requests_in_stall} in the stall), ")?;
        write!(f, "{connections} connections, {uncured} uncured")
    }
}

/// Which counts are printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Rows,
    Cells,
}

/// Runs every cell, and prints the counts. Returns `true` if each row keeps its limits.
pub(super) fn check(detail: Detail) -> bool {
    let mut exceeded = 0;
    for (row, max_failed_calls, max_requests) in ROWS {
        let counts = row.run(detail);
        println!("{row:?}: {counts}");
        if counts.failed_calls > max_failed_calls || counts.requests > max_requests {
            println!("EXCEEDS ITS LIMITS: {max_failed_calls} failed calls, {max_requests} requests");
            exceeded += 1;
        }
    }
    println!("{} rows of calls on many secrets, {exceeded} beyond their limits", ROWS.len());
    exceeded == 0
}

impl Row {
    fn run(self, detail: Detail) -> Counts {
        let mut sum = Counts::default();
        let cells = LAYOUTS.into_iter().flat_map(|layout| INCIDENTS.map(|incident| (layout, incident)));
        for (seed, (layout, (timeout, stall))) in (1..).zip(cells) {
            let (timeout, stall) = (Duration::from_secs(timeout), Duration::from_secs(stall));
            let counts = fleet::run(Cell { row: self, layout, timeout, stall }, seed);
            if detail == Detail::Cells {
                println!("  {layout:?}, timeout {timeout:?}, stall {stall:?}: {counts}");
            }
            sum += counts;
        }
        sum
    }
}
