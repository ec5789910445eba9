//! A step's processes. Dropping a [`Group`] stops them all, so that none changes the target during a later step.

#[cfg(unix)]
pub use unix::{Group, shell};
#[cfg(windows)]
pub use windows::{Group, shell};

#[cfg(unix)]
mod unix {
    use std::io;
    use std::process::ExitStatus;
    use std::time::{Duration, Instant};

    use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
    use tokio::process::{Child, Command};

    /// The time between `SIGTERM`, which `sudo` and `docker run` can forward, and `SIGKILL`.
    const GRACE: Duration = Duration::from_secs(2);
    const POLL: Duration = Duration::from_millis(10);

    pub fn shell(script: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.arg("-c").arg(script);
        command
    }

    pub struct Group {
        leader: Child,
        id: Option<Pid>,
    }

    impl Group {
        pub fn spawn(mut command: Command) -> io::Result<Self> {
            let leader = command.process_group(0).spawn()?;
            let id = leader.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
            Ok(Self { leader, id })
        }

        /// Waits for the shell, and stops the processes that it left.
        pub async fn wait(mut self) -> io::Result<ExitStatus> {
            self.leader.wait().await
        }
    }

    impl Drop for Group {
        // Blocks on purpose: the rotation must not continue before the processes are gone.
        fn drop(&mut self) {
            let Some(id) = self.id else { return };
            // A signal fails if the group is already empty.
            let _ = kill_process_group(id, Signal::TERM);
            let start = Instant::now();
            while start.elapsed() < GRACE {
                // The shell counts as a member until it is reaped.
                let _ = self.leader.try_wait();
                if test_kill_process_group(id).is_err() {
                    return;
                }
                std::thread::sleep(POLL);
            }
            let _ = kill_process_group(id, Signal::KILL);
        }
    }
}

#[cfg(windows)]
mod windows {
    use std::io;
    use std::process::ExitStatus;

    use process_wrap::tokio::{ChildWrapper, CommandWrap, JobObject, KillOnDrop};
    use tokio::process::Command;

    pub fn shell(script: &str) -> Command {
        let mut command = Command::new("cmd.exe");
        // cmd doesn't understand the usual escapes. With /S, it removes only the outer quotes.
        command.args(["/D", "/S", "/C"]).raw_arg(format!("\"{script}\""));
        command
    }

    /// A job object, which Windows terminates when its last handle closes.
    pub struct Group(Box<dyn ChildWrapper>);

    impl Group {
        pub fn spawn(command: Command) -> io::Result<Self> {
            let mut command = CommandWrap::from(command);
            Ok(Self(command.wrap(KillOnDrop).wrap(JobObject).spawn()?))
        }

        /// Waits for the shell, and stops the processes that it left.
        pub async fn wait(mut self) -> io::Result<ExitStatus> {
            self.0.inner_mut().wait().await
        }
    }
}
