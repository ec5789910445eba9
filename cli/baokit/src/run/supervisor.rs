//! Runs the command as a child process, and keeps its secrets current.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::delivery::{Delivery, Layout};
use super::files::Files;
use super::process::{Event, Exit, Process};
use super::program::Program;
use super::sources::{Sources, Update, Values};
use crate::error::Result;

/// What happens if only files changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[value(rename_all = "UPPER")]
pub enum Reload {
    #[value(alias = "SIGHUP")]
    Hup,
    #[value(alias = "SIGUSR1")]
    Usr1,
    #[value(alias = "SIGUSR2")]
    Usr2,
    #[value(name = "restart")]
    Restart,
    #[value(name = "none")]
    Nothing,
}

pub struct Supervisor<'a> {
    pub program: Program,
    pub layout: Layout<'a>,
    /// `None` if there are no references.
    pub sources: Option<Sources<'a>>,
    pub process: Process,
    pub policy: Policy,
}

pub struct Policy {
    pub reload: Reload,
    pub stop_timeout: Duration,
    pub exits_on_failure: bool,
}

/// The last values that were usable.
#[derive(Default)]
struct Current {
    values: Values,
    delivery: Delivery,
    /// The last failure, so that it is reported once.
    warning: Option<String>,
}

impl Supervisor<'_> {
    /// Returns how the command ended, after stopping its descendants, removing its files and revoking its leases.
    pub async fn run(mut self, mut files: Files) -> Result<Exit> {
        let result = self.supervise(&mut files).await;
        self.process.stop(self.policy.stop_timeout).await;
        drop(files);
        if let Some(sources) = &self.sources {
            sources.close().await;
        }
        result
    }

    async fn supervise(&mut self, files: &mut Files) -> Result<Exit> {
        // Dropping the set stops its task.
        let (mut current, mut upkeep) = (Current::default(), JoinSet::new());
        if let Some(sources) = &mut self.sources {
            current.values = tokio::select! {
                values = sources.open() => values?,
                exit = self.process.interruption() => return Ok(exit),
            };
            sources.token_upkeep().map(|task| upkeep.spawn(task));
        }
        current.delivery = self.layout.fill(&current.values)?;
        loop {
            files.update(&current.delivery.files)?;
            let command = self.program.child(&current.delivery);
            self.process.spawn(command).map_err(|error| self.program.failure(&error))?;
            let needs_restart = self.wait(&mut current, files).await?;
            if needs_restart {
                log::warn!("a secret changed: restarting {}", self.program.name.display());
            }
            let stopped = self.process.stop(self.policy.stop_timeout).await;
            if !needs_restart || stopped.was_interrupted {
                return Ok(stopped.exit);
            }
            // Leases with the same TTL are replaced together, and need only one restart.
            if let Some(sources) = &mut self.sources {
                current.update(sources.replaced(), &self.layout);
            }
        }
    }

    /// Waits until the command has to be stopped. Returns `true` if it must then be started again.
    async fn wait(&mut self, current: &mut Current, files: &mut Files) -> Result<bool> {
        let mut reloaded = Instant::now();
        loop {
            let update = async {
                match &mut self.sources {
                    Some(sources) => sources.next().await,
                    None => std::future::pending().await,
                }
            };
            let update = tokio::select! {
                biased;
                // Later, an exit code such as 129 is the command's own.
                event = self.process.wait() => {
                    return Ok(event == Event::KilledByReload && reloaded.elapsed() <= self.policy.stop_timeout);
                }
                update = update => update,
            };
            let update = match update {
                Update::Values(values) => values,
                Update::Expired(error) if self.policy.exits_on_failure => return Err(error),
                // It couldn't be restarted, and may work without the credential.
                Update::Expired(error) => {
                    log::warn!("the command keeps running until there is a replacement: {error}");
                    continue;
                }
            };
            if current.update(update, &self.layout) {
                return Ok(true);
            }
            let reload = self.policy.reload;
            // Windows can't replace a file that the command has open, so the restart writes the files.
            if cfg!(windows) && reload != Reload::Nothing && files.differ_from(&current.delivery.files) {
                return Ok(true);
            }
            match files.update(&current.delivery.files) {
                Ok(true) if reload != Reload::Nothing && !self.process.reload(reload) => return Ok(true),
                Ok(true) => reloaded = Instant::now(),
                Ok(false) => {}
                Err(error) => log::warn!("{error}; it keeps its previous content"),
            }
        }
    }
}

impl Current {
    /// Applies new values, unless they are unusable. Returns `true` if a variable changed.
    fn update(&mut self, update: Result<Values>, layout: &Layout<'_>) -> bool {
        let mut values = self.values.clone();
        let delivery = update.and_then(|update| {
            values.extend(update);
            layout.fill(&values)
        });
        match delivery {
            Ok(delivery) => {
                let has_changed = delivery.variables != self.delivery.variables;
                *self = Self { values, delivery, warning: None };
                has_changed
            }
            Err(error) => {
                let warning = error.to_string();
                if self.warning.as_ref() != Some(&warning) {
                    log::warn!("the command keeps its previous values: {warning}");
                }
                self.warning = Some(warning);
                false
            }
        }
    }
}
