//! Deletes expired documents from OpenBao, a few with each write, so that no background task is needed.
//!
//! Documents are grouped into folders by time window. A window three or more behind the current one is no longer used.
//! Each write adds one document and deletes up to two, so old windows drain.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use baokit_core::{Client, Host, Result, within};
use base16ct::lower;

use crate::policy::Key;

/// How far a window must be behind the current one before no process uses it, even with clock skew.
const EXPIRED_AFTER_WINDOWS: u64 = 3;
const DELETES_PER_WRITE: usize = 2;
/// The number of names fetched when the deletion queue is empty.
const PAGE_SIZE: usize = 64;
/// The maximum number of windows listed, oldest first.
const MAX_WINDOWS: usize = 16;
/// The time limit for a sweep's listing, and again for its deletions. Both delay a request.
const TIMEOUT: Duration = Duration::from_secs(1);
const FAILURE_BACKOFF: Duration = Duration::from_secs(30);

/// The documents to delete, by folder.
#[derive(Default)]
pub(super) struct Sweeper(Mutex<BTreeMap<&'static str, Plan>>);

#[derive(Default)]
struct Plan {
    /// The paths queued for deletion.
    paths: Vec<String>,
    /// The window in which a sweep last found nothing. Sweeping resumes in the next window.
    done: Option<u64>,
    /// The monotonic time at which sweeping resumes after a failure or timeout.
    paused_until: Duration,
}

impl Plan {
    fn is_due(&self, window: u64, clock: Duration) -> bool {
        let is_done = self.paths.is_empty() && self.done.is_some_and(|done| done >= window);
        !is_done && clock >= self.paused_until
    }

    fn take_paths(&mut self) -> Vec<String> {
        self.paths.split_off(self.paths.len().saturating_sub(DELETES_PER_WRITE))
    }
}

impl Sweeper {
    /// Runs one sweep step in `folder`. `root` is its path with a trailing slash, and `now` is the current window.
    pub async fn sweep<H: Host>(&self, client: &Client<H>, mount: &str, root: &str, folder: &'static str, now: u64) {
        let host = client.host();
        if !self.plan(folder, |plan| plan.is_due(now, host.now().monotonic)) {
            return;
        }
        let find = async {
            if self.plan(folder, |plan| plan.paths.is_empty()) {
                let found = find_expired(client, mount, root, now).await?;
                self.plan(folder, |plan| {
                    plan.done = found.is_empty().then_some(now);
                    plan.paths.extend(found);
                });
            }
            Ok(())
        };
        // Don't leave the deletions to the next write: a WASI instance may serve only one request.
        let purge = async { delete(client, mount, &self.plan(folder, Plan::take_paths)).await };
        // After an error or timeout, back off and leave the work to other processes.
        if !(succeeds_in_time(host, find).await && succeeds_in_time(host, purge).await) {
            self.plan(folder, |plan| plan.paused_until = host.now().monotonic.saturating_add(FAILURE_BACKOFF));
        }
    }

    fn plan<T>(&self, folder: &'static str, change: impl FnOnce(&mut Plan) -> T) -> T {
        change(self.lock().entry(folder).or_default())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, Plan>> {
        // Ignore poisoning: the queued paths are still valid after a panic.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn succeeds_in_time(host: &impl Host, work: impl Future<Output = Result<()>>) -> bool {
    matches!(within(host, TIMEOUT, work).await, Some(Ok(())))
}

async fn delete<H: Host>(client: &Client<H>, mount: &str, paths: &[String]) -> Result<()> {
    for path in paths {
        client.kv2_destroy_without_stage(mount, path).await?;
    }
    Ok(())
}

/// Returns a page of document paths from the oldest expired window.
async fn find_expired<H: Host>(client: &Client<H>, mount: &str, root: &str, now: u64) -> Result<Vec<String>> {
    let windows = client.kv2_list(mount, root)?.limit(MAX_WINDOWS).next(client).await?.unwrap_or_default();
    let old = windows.iter().filter_map(|name| name.strip_suffix('/')?.parse::<u64>().ok());
    let Some(window) = old.filter(|window| window.saturating_add(EXPIRED_AFTER_WINDOWS) <= now).min() else {
        return Ok(Vec::new());
    };
    let folder = format!("{root}{window}/");
    // Start at a random position, so that processes don't all delete the same documents.
    let mut byte = [0];
    client.host().random(&mut byte);
    let list = || client.kv2_list(mount, &folder);
    for pages in [list()?.after(lower::encode_string(&byte)), list()?] {
        let mut names = pages.limit(PAGE_SIZE).next(client).await?.unwrap_or_default();
        names.retain(|name| Key::from_hex(name).is_some());
        if !names.is_empty() {
            return Ok(names.into_iter().map(|name| format!("{folder}{name}")).collect());
        }
    }
    Ok(Vec::new())
}
