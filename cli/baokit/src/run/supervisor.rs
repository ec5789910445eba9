//! Runs the command as a child process, and keeps its secrets current.

use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::current::Current;
use super::delivery::Layout;
use super::files::Files;
#[cfg(target_os = "linux")]
use super::notify::Relay;
use super::process::{Event, Exit, Process};
use super::program::Program;
use super::sources::{Sources, Update, Values};
use crate::error::Result;

const WRITE_RETRY: Duration = Duration::from_secs(1);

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
    /// Whether `stop_timeout` also applies to a forwarded `SIGTERM`.
    pub limits_termination: bool,
    pub exits_on_failure: bool,
}

impl Supervisor<'_> {
    /// Returns how the command ended, after stopping its descendants, removing its files and revoking its leases.
    pub async fn run(mut self, mut files: Files) -> Result<Exit> {
        #[cfg(target_os = "linux")]
        let relay = Relay::start(&mut self.program.environment);
        let announce_restart = || {
            #[cfg(target_os = "linux")]
            relay.iter().for_each(Relay::announce_restart);
        };
        let result = self.supervise(&mut files, announce_restart).await;
        self.process.stop(self.policy.stop_timeout, true).await;
        drop(files);
        if let Some(sources) = &self.sources {
            sources.close().await;
        }
        result
    }

    async fn supervise(&mut self, files: &mut Files, announce_restart: impl Fn()) -> Result<Exit> {
        // Dropping the set stops its task.
        let (mut current, mut values, mut upkeep) = (Current::default(), Values::new(), JoinSet::new());
        if let Some(sources) = &mut self.sources {
            let open = async {
                let values = sources.open().await?;
                // Issuing a lease may have replaced the token.
                self.layout.pass_token(&mut self.program).await.map(|()| values)
            };
            values = tokio::select! {
                values = open => values?,
                exit = self.process.interruption() => return Ok(exit),
            };
            sources.token_upkeep(self.layout.token.is_some()).map(|task| upkeep.spawn(task));
        }
        current.apply(values, &self.layout)?;
        loop {
            files.update(&current.delivery.files)?;
            let command = self.program.child(&current.delivery);
            self.process.spawn(command).map_err(|error| self.program.failure(&error))?;
            let needs_restart = self.wait(&mut current, files).await?;
            if needs_restart {
                log::warn!("a secret changed: restarting {}", self.program.name.display());
                announce_restart();
            }
            let limits_command = needs_restart || self.policy.limits_termination;
            let stopped = self.process.stop(self.policy.stop_timeout, limits_command).await;
            if !needs_restart || stopped.was_interrupted {
                return Ok(stopped.exit);
            }
            // The client may have logged in again since the last start.
            let passed = tokio::select! {
                biased;
                passed = self.layout.pass_token(&mut self.program) => passed,
                exit = self.process.interruption() => return Ok(exit),
            };
            if let Err(error) = passed {
                log::warn!("the command keeps its previous token: {}", error.as_warning());
            }
            // Leases with the same TTL are replaced together, and need only one restart.
            if let Some(sources) = &mut self.sources {
                current.update(sources.replaced(), &self.layout);
            }
        }
    }

    /// Waits until the command has to be stopped. Returns `true` if it must then be started again.
    async fn wait(&mut self, current: &mut Current, files: &mut Files) -> Result<bool> {
        let (variables, mut reloaded, mut is_unwritten) = (current.delivery.variables.clone(), Instant::now(), false);
        loop {
            if !is_unwritten && let Some(sources) = &mut self.sources {
                sources.mark_delivered();
            }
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
                update = update => Some(update),
                () = tokio::time::sleep(WRITE_RETRY), if is_unwritten => None,
            };
            match update {
                Some(Update::Values(values)) => current.update(values, &self.layout),
                Some(Update::Expired(error)) if self.policy.exits_on_failure => return Err(error),
                // It couldn't be restarted, and may work without the credential.
                Some(Update::Expired(error)) => {
                    log::warn!("the command keeps running until there is a replacement: {}", error.as_warning())
                }
                None => {}
            }
            let (reload, wanted) = (self.policy.reload, &current.delivery.files);
            // Windows can't replace a file that the command has open, so the restart writes the files.
            let restarts = current.delivery.variables != variables
                || (cfg!(windows) && reload != Reload::Nothing && files.differ_from(wanted));
            // Don't stop a command that couldn't be started again.
            let written = if restarts { files.check(wanted).map(|()| true) } else { files.update(wanted) };
            let was_unwritten = std::mem::replace(&mut is_unwritten, written.is_err());
            match written {
                Ok(true) if restarts || (reload != Reload::Nothing && !self.process.reload(reload)) => return Ok(true),
                Ok(true) => reloaded = Instant::now(),
                Ok(false) => {}
                Err(error) if !was_unwritten => {
                    log::warn!("{error}; it keeps its previous content until a retry succeeds")
                }
                Err(error) if self.policy.exits_on_failure => {
                    self.sources.iter().try_for_each(Sources::check_delivered).map_err(|expired| expired.and(error))?;
                }
                Err(_) => {}
            }
        }
    }
}
