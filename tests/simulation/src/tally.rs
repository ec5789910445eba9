//! Counts of injected faults and notable events. They show coverage: a run proves nothing about a rule
//! that it never exercised.

use std::fmt::Write as _;

macro_rules! kinds {
    ($(#[doc = $about:literal])* $name:ident { $($kind:ident = $text:literal,)+ }) => {
        $(#[doc = $about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum $name { $($kind,)+ }

        impl $name {
            pub(crate) const ALL: &'static [Self] = &[$(Self::$kind,)+];

            pub(crate) const fn as_str(self) -> &'static str {
                match self { $(Self::$kind => $text,)+ }
            }
        }
    };
}

kinds! {
    /// A fault injected into the cluster, the network, a client or a key.
    Fault {
        Crash = "node crashed",
        CrashAtCommit = "leader crashed between commit and response",
        Restart = "node restarted",
        NodePartition = "node partitioned from its peers",
        CutOffStandby = "standby cut off while the leader is healthy",
        ClientPartition = "node partitioned from the clients",
        SlowLink = "slow link",
        SlowReplication = "slow replication",
        LostRequest = "request lost",
        LostResponse = "response lost",
        LostForward = "response lost between leader and standby",
        LateExecution = "request executed late",
        Duplicate = "request delivered twice",
        DuplicateResponse = "request delivered twice, second response returned",
        TruncatedBody = "body truncated",
        StepDown = "leader stepped down",
        Freeze = "node frozen",
        Resume = "node resumed",
        Deposed = "deposed leader still acting as leader",
        Removed = "removed node that still serves",
        Sealed = "node sealed",
        TokenRevoked = "token revoked",
        LatePolicy = "policy late at a standby",
        LateMount = "mount late at a standby",
        Quota = "429 storm",
        KeyQuota = "429 storm for one secret",
        Unavailable = "503 storm",
        BalancerRestart = "load balancer restarted",
        ClockJump = "client's wall clock jumped",
        Cancelled = "operation dropped by its caller",
        ClientCrash = "client crashed",
        ForeignWrite = "another client wrote",
        ForeignDelete = "another client deleted",
        ForeignUndelete = "another client undeleted",
        ForeignDestroy = "another client destroyed",
        ForeignRecreate = "another client recreated a key",
        ForeignRestore = "snapshot restored",
        ForeignPrune = "another client pruned by max_versions",
        ExternalFailure = "step on the external system failed",
    }
}

kinds! {
    /// A notable event in a run.
    Event {
        OperationSucceeded = "operations that succeeded",
        OperationAbsent = "operations that found nothing",
        OperationConflicted = "operations that ended with a conflict",
        OperationIndeterminate = "operations that ended as indeterminate",
        OperationFailed = "operations that failed otherwise",
        OperationCancelled = "operations cancelled by their caller",
        Sent = "requests sent",
        LoggedIn = "logins sent",
        TokenDead = "invalid tokens rejected",
        Elected = "leaders elected",
        Forwarded = "requests forwarded by a standby",
        ForwardedForIndex = "reads forwarded for their index",
        RefusedForIndex = "reads rejected for their index",
        StaleAtStandby = "stale responses from standbys",
        StaleAtDeposed = "stale responses from deposed leaders",
        FalseRejection = "CAS writes and renewals rejected by deposed leaders",
        ForwardedByDeposed = "writes forwarded by deposed leaders",
        RejectedWhileBehind = "requests rejected by lagging standbys",
        IgnoredDelete = "deletes that a lagging standby treated as no-ops",
        SelfRedirect = "redirects of a node to itself",
        FailedForward = "redirects after forwarding failed",
        ExecutedWithoutResponse = "changes committed without a response",
        ExecutedAfterEnd = "changes executed after their operation's end",
        WrappedRead = "wrapped reads served",
        WrappedReadRefused = "wrapped reads that could not be written",
        CopyCompleted = "copies completed",
        MoveCompleted = "moves completed",
        PartialMove = "moves that copied but didn't delete",
        VersionNotified = "versions delivered to watchers",
        RotationCompleted = "recorded rotations that succeeded",
        RotationResumed = "recorded rotations that were resumed and succeeded",
        RotationTakenUp = "recorded rotations that another rotation finished first",
        RotationBusy = "recorded rotations that found another in progress",
        OldEpoch = "reads from before a key was recreated",
        CredentialValid = "valid first credentials returned",
        ReplacementValid = "valid replacements returned",
        CredentialDestroyed = "credentials returned after an operator destroyed them",
        CredentialMissing = "errors returned instead of a credential",
        Orphaned = "orphaned leases",
        Suspended = "suspensions of the application",
        Paused = "suspensions that stopped the monotonic clock",
        Invoked = "invocations of a frozen function",
        CloseRevoked = "closes that left no lease",
        CloseWarned = "closes that warned of a lease",
        QuerySucceeded = "queries on a pool's connection",
        QueryDenied = "queries that a revoked user failed",
        CheckFailed = "connections that failed their check",
        LoginBeforeReplication = "logins of a user that wasn't replicated yet",
    }
}

/// The counts of one run, or of many.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tally {
    faults: Vec<u64>,
    events: Vec<u64>,
}

impl Default for Tally {
    fn default() -> Self {
        Self { faults: vec![0; Fault::ALL.len()], events: vec![0; Event::ALL.len()] }
    }
}

impl Tally {
    pub(crate) fn fault(&mut self, fault: Fault) {
        if let Some(count) = self.faults.get_mut(fault as usize) {
            *count += 1;
        }
    }

    pub(crate) fn note(&mut self, event: Event) {
        if let Some(count) = self.events.get_mut(event as usize) {
            *count += 1;
        }
    }

    pub(crate) fn of_fault(&self, fault: Fault) -> u64 {
        self.faults.get(fault as usize).copied().unwrap_or_default()
    }

    pub(crate) fn of(&self, event: Event) -> u64 {
        self.events.get(event as usize).copied().unwrap_or_default()
    }

    /// Returns the faults that were never injected.
    pub(crate) fn never(&self) -> Vec<&'static str> {
        let all = Fault::ALL.iter().zip(&self.faults);
        all.filter(|(_, count)| **count == 0).map(|(fault, _)| fault.as_str()).collect()
    }

    /// Adds another run's counts.
    pub(crate) fn add(&mut self, other: &Self) {
        self.faults.iter_mut().zip(&other.faults).for_each(|(mine, theirs)| *mine += theirs);
        self.events.iter_mut().zip(&other.events).for_each(|(mine, theirs)| *mine += theirs);
    }

    /// Formats the counts as two tables. Omits the events that never occurred, such as the other workload's.
    pub(crate) fn table(&self) -> String {
        let mut out = String::from("faults\n");
        let faults = Fault::ALL.iter().map(|fault| fault.as_str()).zip(&self.faults);
        let events = Event::ALL.iter().map(|event| event.as_str()).zip(&self.events);
        for (name, count) in faults {
            let _ = writeln!(out, "  {count:>10}  {name}");
        }
        out.push_str("events\n");
        for (name, count) in events.filter(|(_, count)| **count > 0) {
            let _ = writeln!(out, "  {count:>10}  {name}");
        }
        out
    }
}
