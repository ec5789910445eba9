//! A deterministic simulator. It runs baokit-core clients in virtual time against a cluster of dev server
//! models, injects every failure measured on real clusters, and checks the resulting history.
//!
//! A seed produces the same run, byte for byte, on every machine.
//!
//! | module | purpose |
//! |---|---|
//! | `random`, `profile` | random numbers, and the run parameters derived from a seed |
//! | `cluster` | nodes, the log, leadership and request handling |
//! | `network`, `balancer` | the host that core runs on, network faults and the load balancer |
//! | `faults`, `foreign` | cluster faults, and changes by a third-party client |
//! | `workload`, `operations`, `rotations`, `watches` | client behaviour |
//! | `leases` | a separate workload that keeps database credentials valid, and its checks |
//! | `slow` | a separate workload on a healthy cluster behind a slow link, and its checks |
//! | `overload` | a separate workload of many clients on nodes that stall, and its checks |
//! | `tokens` | a separate workload whose periodic token is renewed during an election, and its check |
//! | `stalls` | a matrix of every source of requests, timeouts and stalls, which must all recover |
//! | `exhaustive` | a search of every placement of a few faults in one change |
//! | `history`, `tally` | recorded operations and event counts |
//! | `checker` | the invariants and their checks |
//! | `run` | running and checking one seed |
//! | `campaign`, `command` | running many seeds, and the command line |

mod balancer;
mod campaign;
mod checker;
mod cluster;
mod command;
mod exhaustive;
mod faults;
mod foreign;
mod history;
mod leases;
mod network;
mod operations;
mod overload;
mod profile;
mod random;
mod rotations;
mod run;
mod slow;
mod stalls;
mod tally;
mod tokens;
mod watches;
mod workload;
mod world;

#[cfg(test)]
mod tests;

fn main() -> std::process::ExitCode {
    command::main()
}
