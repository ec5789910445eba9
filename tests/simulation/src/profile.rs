//! The run parameters derived from a seed: cluster size, client settings and fault frequencies. A seed may
//! have no faults, one kind of fault, or many.

use std::time::Duration;

use baokit_core::config::Consistency;

use crate::balancer::Balancing;
use crate::cluster::Era;
use crate::random::Random;
use crate::tally::Fault;

/// Faults that are never injected, because core doesn't handle them yet. This is the only place where
/// faults are disabled.
const DISABLED: &[Fault] = &[Fault::DuplicateResponse];

/// The number of spare keys, which only copies and moves write to.
pub(crate) const SPARES: usize = 2;

/// The settings of one client.
#[derive(Clone, Debug)]
pub(crate) struct ClientProfile {
    /// Whether the client has every node's address, rather than only the load balancer's.
    pub(crate) knows_nodes: bool,
    /// Whether the client logs in with AppRole, rather than using a static token.
    pub(crate) logs_in: bool,
    pub(crate) deadline: Duration,
    pub(crate) max_concurrent: usize,
    pub(crate) wakes_across_tasks: bool,
    pub(crate) consistency: Consistency,
    /// See [`crate::world::ClientState::latency`].
    pub(crate) latency: Duration,
    pub(crate) tasks: usize,
    /// The number of operations per task.
    pub(crate) operations: usize,
}

#[derive(Clone, Debug)]
pub(crate) struct Profile {
    pub(crate) era: Era,
    pub(crate) nodes: usize,
    pub(crate) balancing: Balancing,
    /// The TTL of login tokens, in seconds.
    pub(crate) lease: u64,
    pub(crate) keys: usize,
    pub(crate) clients: Vec<ClientProfile>,
    /// The cache TTL and stale-if-error period, in seconds, or `None` for no caching. Applies to even-numbered clients.
    pub(crate) cache: Option<(u64, u64)>,
    /// The longest pause between two operations of a task, in milliseconds.
    pub(crate) pause: u64,
    /// The longest pause between two faults, in milliseconds.
    pub(crate) fault_pause: u64,
    /// The relative frequency of each fault; 0 disables it.
    weights: Vec<u32>,
    /// Whether the workload is mostly recorded rotations.
    pub(crate) rotates: bool,
    /// Whether there is an extra key, written only by rotations that also update an external system.
    pub(crate) external: bool,
    /// Whether clients abandon rotations and idle long enough for the leases to expire.
    pub(crate) lingers: bool,
    /// Whether the clients' policy has the capability `patch`.
    pub(crate) may_patch: bool,
}

impl Profile {
    pub(crate) fn draw(random: &mut Random) -> Self {
        let era = if random.chance(0.7) { Era::Indexed } else { Era::Unindexed };
        let nodes = random.pick(&[3, 3, 3, 5, 4]).copied().unwrap_or(3);
        let count = random.between(2, 3);
        let clients = (0..count).map(|_| client(random)).collect();
        let rotates = random.chance(0.3);
        // Draw from a clone, so that the cache settings don't shift the other draws for this seed.
        let mut aside = random.clone();
        let cache = aside.chance(0.3).then(|| {
            let one_of = |random: &mut Random, seconds: &[u64]| random.pick(seconds).copied().unwrap_or_default();
            (one_of(&mut aside, &[1, 5, 20]), one_of(&mut aside, &[0, 10]))
        });
        let routes_requests = aside.chance(0.5);
        let may_patch = aside.chance(0.5);
        let balancing = match (routes_requests, aside.chance(0.4)) {
            (true, true) => Balancing::RoundRobin,
            (true, false) => Balancing::PerRequest,
            (false, _) => Balancing::PerConnection,
        };
        Self {
            era,
            nodes,
            lease: random.between(3, 60),
            keys: random.pick(&[1, 2, 2, 3]).copied().unwrap_or(2),
            clients,
            cache,
            pause: random.pick(&[100, 400, 1500]).copied().unwrap_or(400),
            fault_pause: random.pick(&[400, 2000, 6000]).copied().unwrap_or(2000),
            weights: weights(random),
            rotates,
            external: random.chance(0.15),
            lingers: rotates && random.chance(0.25),
            balancing,
            may_patch,
        }
    }

    /// Disables the faults that concern only the KV workload.
    pub(crate) fn without_kv_faults(mut self) -> Self {
        use Fault::{
            ClientCrash, ForeignDelete, ForeignDestroy, ForeignPrune, ForeignRecreate, ForeignUndelete, ForeignWrite,
        };
        for fault in
            [ClientCrash, ForeignWrite, ForeignDelete, ForeignUndelete, ForeignDestroy, ForeignRecreate, ForeignPrune]
        {
            self.weights.get_mut(fault as usize).into_iter().for_each(|weight| *weight = 0);
        }
        Self { keys: 0, ..self }
    }

    /// Returns the number of keys, including the extra key if [`Profile::external`] is set.
    pub(crate) fn all_keys(&self) -> usize {
        self.keys + usize::from(self.external)
    }

    /// Returns the number of keys, including spares.
    pub(crate) fn keys_and_spares(&self) -> usize {
        self.all_keys() + SPARES
    }

    pub(crate) fn weight(&self, fault: Fault) -> u32 {
        let weight = self.weights.get(fault as usize).copied().unwrap_or_default();
        if DISABLED.contains(&fault) { 0 } else { weight }
    }

    /// Returns the probability that `fault` affects a request.
    pub(crate) fn share(&self, fault: Fault) -> f64 {
        f64::from(self.weight(fault)) / 40.0
    }

    /// Returns a profile without faults.
    pub(crate) fn calm(era: Era, nodes: usize) -> Self {
        let mut random = Random::new(1);
        let weights = vec![0; Fault::ALL.len()];
        Self { era, nodes, lease: 3600, cache: None, weights, lingers: false, ..Self::draw(&mut random) }
    }
}

fn client(random: &mut Random) -> ClientProfile {
    ClientProfile {
        knows_nodes: random.chance(0.7),
        logs_in: random.chance(0.6),
        deadline: Duration::from_millis(random.pick(&[900, 2000, 5000, 12_000, 30_000]).copied().unwrap_or(5000)),
        max_concurrent: random.pick(&[1, 2, 50]).copied().unwrap_or(50),
        wakes_across_tasks: random.chance(0.8),
        tasks: random.pick(&[1, 2, 3]).copied().unwrap_or(1),
        operations: usize::try_from(random.between(4, 12)).unwrap_or(8),
        consistency: if random.chance(0.7) { Consistency::Leader } else { Consistency::Session },
        latency: Duration::from_millis(random.pick(&[0, 0, 100]).copied().unwrap_or_default()),
    }
}

/// Returns a weight for each fault: `weight * emphasis(fault)` with probability `share`, and otherwise 0.
fn random_share(random: &mut Random, share: f64, weight: u32) -> Vec<u32> {
    let weigh = |fault: &Fault| if random.chance(share) { weight * emphasis(*fault) } else { 0 };
    Fault::ALL.iter().map(weigh).collect()
}

/// Returns a weight multiplier for faults that take long to develop or only matter in a narrow window.
fn emphasis(fault: Fault) -> u32 {
    match fault {
        Fault::Deposed => 12,
        Fault::CrashAtCommit | Fault::LostForward | Fault::Removed | Fault::CutOffStandby => 3,
        Fault::TokenRevoked | Fault::LostResponse | Fault::KeyQuota => 2,
        _ => 1,
    }
}

fn weights(random: &mut Random) -> Vec<u32> {
    let all = Fault::ALL.len();
    match random.below(10) {
        0 => vec![0; all],
        1..=3 => {
            let mut weights = vec![0; all];
            // A single fault is enough, because each includes its own recovery: for example, a crashed node restarts.
            let emphases = Fault::ALL.iter().map(|fault| emphasis(*fault));
            if let Some(weight) = random.weighted(emphases).and_then(|i| weights.get_mut(i)) {
                *weight = 4;
            }
            weights
        }
        4..=6 => random_share(random, 0.2, 2),
        _ => random_share(random, 0.5, 1),
    }
}
