//! A serverless function on the healthy cluster. It holds its handles, calls `keep` in each invocation, and is frozen
//! in between. An invocation is shorter than a round trip, so no background job finishes unless `keep` waits for it.

use std::time::Duration;

use baokit_core::{Host, Result};
use baokit_devserver::model::Request;

use super::application::{Application, uri};
use crate::cluster::ROOT;
use crate::foreign;
use crate::history::Invariant;
use crate::tally::Event;

const SECRET: &str = "openbao+kv2://secret/clock";
const INVOCATIONS: usize = 12;
const RUN_TIME: Duration = Duration::from_millis(20);
const FREEZE: Duration = Duration::from_secs(7);
const ROUND_TRIP: Duration = Duration::from_millis(50);

/// The interval at which a kept secret is read, plus one freeze.
const MAX_AGE: Duration = Duration::from_secs(38);

impl Application {
    pub(super) async fn run_as_function(&self) {
        self.process.sleep(self.scenario.recovered_at().saturating_sub(self.world.now())).await;
        self.process.set_latency(ROUND_TRIP);
        if let Err(error) = self.invoke_repeatedly().await {
            self.world.violate(Invariant::NoCredential, format!("in an invocation at {:?}: {error}", self.world.now()));
        }
    }

    async fn invoke_repeatedly(&self) -> Result<()> {
        self.write_time();
        // Before 2.7, the first read may reach a standby, which must have the secret.
        self.process.sleep(Duration::from_secs(1)).await;
        let handles = [self.client.keep(uri(0)).await?, self.client.keep(SECRET).await?];
        for handle in &handles {
            self.world.executor.spawn(handle.upkeep());
        }
        for _ in 0..INVOCATIONS {
            self.process.sleep(RUN_TIME).await;
            self.process.freeze(FREEZE).await;
            self.write_time();
            self.invoke().await?;
        }
        Ok(())
    }

    async fn invoke(&self) -> Result<()> {
        let now = self.world.now();
        self.world.note(Event::Invoked);
        self.check(now, self.client.keep(uri(0)).await?.current());
        let secret = self.client.keep(SECRET).await?.current()?;
        let written_at = Duration::from_secs(secret.expose_field("seconds")?.parse().unwrap_or_default());
        if now > written_at + MAX_AGE {
            self.world.violate(Invariant::MissedUpdate, format!("the kept secret of {written_at:?} at {now:?}"));
        }
        Ok(())
    }

    /// Stores the current time in the secret.
    fn write_time(&self) {
        let body = format!(r#"{{"data":{{"seconds":"{}"}}}}"#, self.world.now().as_secs());
        foreign::execute(&self.world, &Request::new("POST", "/v1/secret/data/clock").token(ROOT).body(body));
    }
}
