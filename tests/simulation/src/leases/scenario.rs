//! The parameters that a seed gives the lease workload: TTLs, the kind of host, and extra faults.

use std::time::Duration;

use baokit_core::Settings;
use baokit_core::config::Credential;
use baokit_core::uri::Provider;
use serde_json::json;

use crate::balancer::BALANCER;
use crate::cluster::node::address;
use crate::cluster::{FIXED, ROLE_ID, SECRET_ID};
use crate::random::Random;

/// The longest backoff of the upkeep, plus time for the client to find the healthy nodes again.
const RECOVERY: Duration = Duration::from_secs(20);

/// The time that a background job gets, even with a shorter timeout.
const BACKGROUND_JOB_TIME: Duration = Duration::from_secs(30);

/// The lifetime of a lease or token, in seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lifetime {
    pub(super) ttl: u64,
    pub(super) max_ttl: u64,
}

impl Lifetime {
    fn draw(random: &mut Random, shortest: u64) -> Self {
        let longest = random.pick(&[12, 40, 90]).copied().unwrap_or(40);
        let ttl = random.between(shortest, longest);
        let extra = random.pick(&[0, ttl, 3 * ttl, 1000]).copied().unwrap_or_default();
        Self { ttl, max_ttl: ttl + random.between(0, extra) }
    }
}

#[derive(Debug)]
pub(super) struct Scenario {
    /// The database roles, each of which the application keeps.
    pub(super) roles: Vec<Lifetime>,
    pub(super) token: Lifetime,
    /// Whether the client logs in with AppRole. A supplied token can't be replaced after its `max_ttl`.
    pub(super) logs_in: bool,
    knows_nodes: bool,
    pub(super) may_revoke: bool,
    deadline: Duration,
    /// Whether the upkeep runs in the background, rather than on use.
    pub(super) has_background: bool,
    pub(super) keeps_token_alive: bool,
    /// Whether the application is suspended, and whether an operator revokes its leases.
    pub(super) suspends: bool,
    pub(super) has_operator: bool,
    /// The probability that a response with a new credential is lost, in addition to the network's faults.
    pub(super) lost_credentials: f64,
    pub(super) fault_phase: Duration,
    /// Set if the application uses a connection pool: how long a new user takes to reach the pool's database.
    pub(super) replica_lag: Option<Duration>,
    /// Whether the monotonic clock stops while the application is suspended, as in a virtual machine that is paused.
    pub(super) pauses_clock: bool,
    /// Whether the application runs as a serverless function after the faults.
    pub(super) is_function: bool,
}

impl Scenario {
    pub(super) fn draw(random: &mut Random) -> Self {
        let roles: Vec<_> = (0..=u8::from(random.chance(0.2))).map(|_| Lifetime::draw(random, 2)).collect();
        let token = Lifetime::draw(random, 6);
        let has_background = random.chance(0.7);
        let lost_credentials = if random.chance(0.1) { random.pick(&[0.5, 0.9, 1.0]).copied() } else { None };
        // Long enough for several renewals, or for a full minute of lost responses.
        let shortest = roles.iter().map(|role| role.ttl).fold(token.ttl, u64::min);
        let seconds = if lost_credentials.is_some() { 70 } else { (shortest * random.between(1, 4)).min(90) };
        let logs_in = random.chance(0.8);
        // Draw these from a copy, so that the seeds of earlier bugs keep their other parameters.
        let mut extra = random.clone().fork();
        Self {
            pauses_clock: extra.chance(0.5),
            is_function: has_background && logs_in && roles.len() == 1 && extra.chance(0.2),
            roles,
            token,
            logs_in,
            knows_nodes: random.chance(0.7),
            may_revoke: random.chance(0.8),
            deadline: Duration::from_millis(random.pick(&[900, 2000, 5000, 12_000, 30_000]).copied().unwrap_or(5000)),
            has_background,
            keeps_token_alive: has_background && random.chance(0.2),
            suspends: random.chance(0.3),
            has_operator: random.chance(0.2),
            lost_credentials: lost_credentials.unwrap_or_default(),
            fault_phase: Duration::from_secs(seconds),
            replica_lag: random.chance(0.3).then(|| Duration::from_millis(random.between(0, 3) * 1500)),
        }
    }

    /// Returns the time from which the application must always have a credential. A request that was lost before the
    /// faults ended takes until its deadline.
    pub(super) fn recovered_at(&self) -> Duration {
        let job_time = if self.has_background { self.deadline.max(BACKGROUND_JOB_TIME) } else { self.deadline };
        self.fault_phase + job_time + RECOVERY
    }

    /// Returns the time by which every task has finished, unless it is stuck.
    pub(super) fn time_limit(&self) -> Duration {
        self.recovered_at() + Duration::from_secs(300)
    }

    /// Returns the paths and bodies of the requests that configure the cluster.
    pub(super) fn set_up(&self) -> Vec<(String, String)> {
        let mut policy = r#"path "database/creds/*" { capabilities = ["read"] }"#.to_owned();
        policy += r#" path "secret/data/*" { capabilities = ["read"] }"#;
        if self.may_revoke {
            policy += r#" path "sys/leases/revoke" { capabilities = ["update"] }"#;
        }
        let mut steps = vec![
            ("sys/policies/acl/app".to_owned(), json!({"policy": policy})),
            ("sys/mounts/database".to_owned(), json!({"type": "database"})),
        ];
        for (role, Lifetime { ttl, max_ttl }) in self.roles.iter().enumerate() {
            steps.push((format!("database/roles/{role}"), json!({"default_ttl": ttl, "max_ttl": max_ttl})));
        }
        let [ttl, max_ttl] = [self.token.ttl, self.token.max_ttl].map(|seconds| format!("{seconds}s"));
        if self.logs_in {
            steps.push(("auth/approle/role/app".to_owned(), json!({"token_max_ttl": max_ttl})));
        } else {
            let token = json!({"id": FIXED, "policies": ["app"], "ttl": ttl, "explicit_max_ttl": max_ttl});
            steps.push(("auth/token/revoke".to_owned(), json!({"token": FIXED})));
            steps.push(("auth/token/create".to_owned(), token));
        }
        steps.into_iter().map(|(path, body)| (path, body.to_string())).collect()
    }

    pub(super) fn settings(&self, nodes: usize) -> Option<Settings> {
        let urls = if self.knows_nodes { (0..nodes).map(address).collect() } else { vec![BALANCER.to_owned()] };
        let credential =
            if self.logs_in { Credential::app_role(ROLE_ID, SECRET_ID).ok()? } else { Credential::token(FIXED) };
        let settings = Settings::builder(Provider::OpenBao).urls(urls).credential(credential).timeout(self.deadline);
        settings.allowed_mounts(["secret", "openbao+database:database"]).build().ok()
    }
}
