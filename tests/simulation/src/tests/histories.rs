//! Tests for the checker. Each invariant has histories that violate it and similar ones that don't.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::notation::TestHistory;
use crate::checker::{self, deadlines, external};
use crate::tally::{Fault, Tally};

/// One history per line, followed by the invariants that it violates. See [`super::notation`] for the syntax.
const HISTORIES: &str = "
    // An acknowledged write was committed by that operation.
    a write, a commits 1, a -> 1
    a write, a commits 1, a -> 1, b write -> 2 | acknowledged-write-lost
    a write, x commits 1, a -> 1 | acknowledged-write-lost
    // An operation creates one version per epoch. A network duplicate doesn't count as a second send.
    a put, a commits 1 2, a -> 2 | duplicate-version
    a put 0, a commits 1, a repeats 2, x wipes, a commits 1, a -> 1
    // `cas` can't stop a request that was sent before a purge. It must stop all others.
    x commits 1, a write, a sends cas=1, x wipes, x commits 1, a lands 2, a commits 3, a -> 3
    x commits 1, a write, x wipes, x commits 1, a sends cas=1, a lands 2, a commits 3, a -> 3 | duplicate-version
    x commits 1, a write, a sends cas=1, x wipes k1, a lands 2, a commits 3, a -> 3 | duplicate-version
    x commits 1, a write, a sends cas=1, x wipes, x commits 1, a lands 2, a commits 3 4, a -> 4 | duplicate-version
    // The same holds for a restore, which also reuses version numbers.
    x commits 1, a write, a sends cas=1, x restores 2, a lands 2, a commits 3, a -> 3
    x commits 1, a write, x restores 2, a sends cas=1, a lands 2, a commits 3, a -> 3 | duplicate-version
    // A read is stale only relative to what its own client has seen.
    x commits 1 2, a read -> 2, o read -> 1
    x commits 1 2, a read -> 2, b read -> 1 | stale-read
    x commits 1 2, a read -> 2, b read -> SECRET_NOT_FOUND | stale-read
    x commits 1 2, a read -> 2, b versions -> 1 | stale-read
    // Concurrent reads may see either version, and observations apply within one epoch.
    x commits 1, a read, x commits 2, b read -> 2, a -> 1
    x commits 1 2, a read -> 2, x wipes, x commits 1 anew, b read -> 1 anew
    x commits 1 2, a read -> 2, x restores 2, b read -> 1
    // A client reads its own deletes, if servers send an index.
    x commits 1, a delete, a removes, a -> done, b read -> SECRET_DELETED
    x commits 1, a delete, a removes, a -> done, b read -> 1 | stale-after-delete
    before 2.7, x commits 1, a delete, a removes, a -> done, b read -> 1
    // With an index, an observation of one secret also constrains reads of another.
    x commits 1 2, x commits k1 1, a read k1 -> 1, b read -> 2, o read -> 1, c read 2 -> 2, d versions -> 2
    x commits 1 2, x commits k1 1, a read k1 -> 1, b read -> 1 | behind-its-index
    before 2.7, x commits 1 2, x commits k1 1, a read k1 -> 1, b read -> 1
    // A client never reads a value that it has destroyed, unless a restore brings it back.
    x commits 1, a destroy 1, a destroys 1, a -> done, b read -> SECRET_DESTROYED, o read -> 1
    x commits 1, a destroy 1, a destroys 1, a -> done, b read -> 1 | destroyed-read
    before 2.7, x commits 1 2, a destroy 1, a destroys 1, a -> done, b read 1 -> 1 | destroyed-read
    x commits 1, a read 1 for=0, a sends, a -> 1, b destroy 1, b destroys 1, b -> done, c read 1 for=0 -> 1 | destroyed-read
    x commits 1, a destroy 1, b read, a destroys 1, a -> done, b -> 1
    x commits 1, a destroy 1, a destroys 1, a -> INDETERMINATE, b read -> 1
    x commits 1, a destroy 1, a destroys 1, a -> VERSION_NOT_FOUND, b read -> 1 | destroyed-read
    x commits 1, a destroy 1, a destroys 1, a -> done, x restores 2, b read -> 1
    // The same holds for a value that one of its reads has found destroyed.
    x commits 1, o destroy 1, o destroys 1, o -> done, a read -> SECRET_DESTROYED, b read -> 1 | destroyed-read
    x commits 1 2, o destroy 1, o destroys 1, o -> done, a read 1 -> VERSION_DESTROYED, b read 1 -> 1 | destroyed-read
    x commits 1, o destroy 1, o destroys 1, o -> done, b read, a read -> SECRET_DESTROYED, b -> 1
    x commits 1, o destroy 1, o destroys 1, o -> done, a read -> SECRET_DESTROYED, x restores 2, b read -> 1
    // A read at the leader sees every earlier change, unless a deposed leader served that very read.
    at the leader, x commits 1 2, a read -> 2, o read -> 1
    at the leader, x commits 1 2, a read, a gets 1, a -> 1 | missed-change
    at the leader, x commits 1 2, a read, a gets 2, a -> 2 | needless-fallback
    at the leader, x commits 1, x removes, a read -> 1 | missed-change
    at the leader, x commits 1 2, a read, a tries 1 deposed, a -> 1
    at the leader, x commits 1 2, a read, a tries 1 deposed, a -> 1, b read, b gets 1, b -> 1 | missed-change
    // With one address, it falls back after 8 misses, 4 s or half of its remaining time, but not for one silent node.
    at the leader, x commits 1 2, a read, a tries lost wait=1000, a gets 1, a -> 1 | missed-change
    at the leader, x commits 1 2, a read, a tries*7 leaderless, a gets 1, a -> 1 | missed-change
    at the leader, x commits 1 2, a read, a tries*8 leaderless, a gets 1, a -> 1
    at the leader, x commits 1 2, a read, a tries*4 lost wait=1000, a gets 1, a -> 1
    at the leader, x commits 1 2, a read, 28000 ms, a tries lost wait=1000, a gets 1, a -> 1
    // Only a read that did fall back is excused.
    at the leader, x commits 1 2, a read, a tries*8 leaderless, a tries 2, a -> 1 | missed-change
    // Rate limits never count, nor do failures to connect to the only address.
    at the leader, x commits 1 2, a read, a tries*8 throttled wait=1000, a gets 1, a -> 1 | missed-change
    at the leader, x commits 1 2, a read, a tries lost, a tries throttled wait=5000, a gets 1, a -> 1 | missed-change
    at the leader, x commits 1 2, a read, a tries*8 unreachable wait=1000, a gets 1, a -> 1 | missed-change
    at the leader, x commits 1 2, a read, a tries*2 throttled node=0, a gets 1 node=1, a -> 1 | missed-change
    // With a list of nodes, it falls back after two misses, or if the leader itself is silent.
    at the leader, x commits 1 2, a read, a tries lost node=1 wait=500, a gets 1 node=2, a -> 1 | missed-change
    at the leader, x commits 1 2, a read, a tries lost node=1 wait=1000, a gets 1 node=2, a -> 1
    at the leader, x commits 1 2, a read, a tries*2 unreachable node=1, a gets 1 node=2, a -> 1
    at the leader, x commits 1 2, a read, a probes leads node=1, a tries lost node=1, a gets 1 node=2, a -> 1
    // Without an index, it relies on the search for the leader, whose result holds for 250 ms.
    before 2.7, at the leader, x commits 1 2, a read, a probes leads node=0, a gets 1 node=0, a -> 1
    before 2.7, at the leader, x commits 1 2, a read, a probes leads node=0, a gets 1 node=1, a -> 1 | missed-change
    before 2.7, at the leader, x commits 1 2, a read, a probes leads node=0 wait=300, b read, b gets 1 node=0, b -> 1 | missed-change
    before 2.7, at the leader, x commits 1 2, a read, a probes lost node=0, a gets 1 node=1, a -> 1
    // Later reads may fall back for 3 s after the last miss, or until the leader responds.
    at the leader, x commits 1 2, a read, a tries*8 lost, a gets 1, a -> 1, 2000 ms, b read, b gets 1, b -> 1
    at the leader, x commits 1 2, a read, a tries*8 lost, a gets 1, a -> 1, 4000 ms, b read, b gets 1, b -> 1 | missed-change
    at the leader, x commits 1 2, a read, a tries*8 lost, a gets 1, a -> 1, 2000 ms, b read, b tries lost, b gets 1, b -> 1, 2000 ms, c read, c gets 1, c -> 1
    at the leader, x commits 1, a read, a tries*8 lost, a gets 1, a -> 1, b read, b tries 1, b -> 1, x commits 2, c read, c gets 1, c -> 1 | missed-change
    // A key write doesn't bring back a value that was removed before it began, even if a deposed leader serves it.
    x commits 1, a writes-key, x removes, a keeps 2 k0-1, a -> 2
    x commits 1, x removes, a writes-key, a keeps 2 k0-1, a -> 2 | stale-base
    x commits 1, x destroys 1, a writes-key, a tries 1 deposed, a keeps 2 k0-1, a -> 2 | stale-base
    // It may build on a deposed leader's response if it keeps nothing of it.
    x wipes, x commits 1, a writes-key, a tries 0 deposed, a keeps 2, a -> 2
    x wipes, x commits 1, a writes-key, a gets 0, a keeps 2, a -> 2 | stale-base
    // A strong read settles for a plain response only after five repeats, behind a load balancer without indexes.
    before 2.7, x commits 1, x destroys 1, a writes-key, a wraps*6, a gets 1, a keeps 2 k0-1, a -> 2
    before 2.7, x commits 1, x destroys 1, a writes-key, a wraps*5, a gets 1, a keeps 2 k0-1, a -> 2 | stale-base
    before 2.7, x commits 1, x destroys 1, a writes-key, a wraps*6, a gets 1, a keeps 2 k0-1 node=0, a -> 2 | stale-base
    x commits 1, x destroys 1, a writes-key, a wraps*6, a gets 1, a keeps 2 k0-1, a -> 2 | stale-base
    // A TLS failure is retried until the deadline, if the address has verified before.
    at the leader, a read, a tries unreachable, a -> TLS_FAILED
    at the leader, a lookup, a sends, a -> done, b read, b tries unreachable, b -> TLS_FAILED | early-tls-failure
    at the leader, a lookup, a sends, a -> done, b read, b tries unreachable wait=29500, b -> TLS_FAILED
    a watch, a looks unreachable, a -> TLS_FAILED
    a watch, a looks, a looks unreachable, a -> TLS_FAILED | gave-up
    // Reads return only committed values.
    x commits 1, a read -> 1 invented | uncommitted-read
    x commits 1, a read -> 2 | uncommitted-read
    // A conflict is caused by another writer.
    a put 0, a sends cas=0, a -> CAS_CONFLICT | false-conflict
    a put 0, a commits 1, a -> CAS_CONFLICT | false-conflict
    a put 0, a sends cas=0, x commits 1, a -> CAS_CONFLICT
    // A failed write never executes, unless its outcome was indeterminate.
    a write -> NO_LEADER, a commits 1 | failed-but-executed
    a write -> INDETERMINATE, a commits 1
    // A delete of the latest version isn't retried and doesn't execute late.
    x commits 1, a delete, a removes, a -> done, x commits 2
    x commits 1, a delete, a removes, a -> done, x commits 2, a removes | deleted-twice late-delete
    x commits 1, a delete -> done, x commits 2, a removes | late-delete
    x commits 1, a delete -> INDETERMINATE, x commits 2, a removes
    // A second execution is a violation even if the first found no version, or was undone.
    a delete, a removes, x commits 1, a removes, a -> done | deleted-twice
    x commits 1, a delete, a removes, x undeletes 1, a removes, a -> done | deleted-twice
    a delete, a removes lost, x commits 1, a removes, a -> done | deleted-twice
    x commits 1, a delete, a removes, x commits 2 3, a removes, a -> done | deleted-twice
    a delete, a removes, a -> done, x commits 1, a removes | deleted-twice late-delete
    // A denial from one node must be confirmed, and an internal error is always a violation.
    a read, a sends*2 node=0, a -> PERMISSION_DENIED | false-refusal
    a read, a sends*2 node=1, a -> MOUNT_NOT_FOUND | false-refusal
    a read, a sends node=0, a sends node=1, a -> PERMISSION_DENIED
    a read -> INTERNAL | step-after-done
    // After healing, reads match the cluster, and a repeated read takes one request.
    x commits 1 2, o read fresh=0 -> 2
    x commits 1 2, o read fresh=0 -> 1 | no-agreement
    x commits 1 2, o read fresh=0 -> NO_LEADER | no-agreement
    x commits 1, o read fresh=0, o sends token, o sends*5, o -> 1
    x commits 1, o read fresh=2, o sends token, o sends, o -> 1
    x commits 1, o read fresh=2, o sends token, o sends*2, o -> 1 | never-settles
    // A load balancer in front of 2.6 may pick a standby for every probe until the deadline. That has its own name.
    before 2.7, x commits 1, o read fresh=0, o seeks*3, o -> STALE_READ | missed-leader
    before 2.7, x commits 1, o read fresh=0, o seeks*3 node=1, o -> STALE_READ | no-agreement
    before 2.7, x commits 1, o read fresh=0, o seeks, o sends, o -> STALE_READ | no-agreement
    x commits 1, o read fresh=0, o seeks*3, o -> STALE_READ | no-agreement
    // Versions beyond the limit are pruned.
    x limits 1, x commits 1 2, a read -> 2, b read 1 -> VERSION_NOT_FOUND
    x limits 1, x commits 1 2, a read -> 2, b read 2 -> VERSION_NOT_FOUND | stale-read
    // A cached value was fetched for the same partition.
    x commits 1, a read for=0, a sends, a -> 1, b read for=0 -> 1
    x commits 1, a read for=0, a sends, a -> 1, b read for=1 -> 1 | cross-partition-read
    x commits 1, a read for=0, a sends, a -> 1, o read for=0 -> 1 | cross-partition-read
    // A cache may miss changes by other clients, but not ones that its own client has seen.
    x commits 1, a read for=0, a sends, a -> 1, x commits 2, b read for=0, b sends, b -> 1
    x commits 1 2, a read for=0, a sends, a -> 2, b read for=0, b sends, b -> 1 | stale-read

    // A rotation's operation ID creates one version per epoch.
    x commits 1, a rotate, a records begun=1, a commits 2, a -> cut, b resume, b records begun=2, b commits 3, b -> 3 | rotated-twice
    x commits 1, a rotate, a records begun=1, a commits 2, a -> cut, x restores 3, b resume, b records begun=1, b commits 2, b -> 2
    // The intent is recorded first, unless recording is denied.
    x commits 1, a rotate, a commits 2, a records finished=1, a -> 2 | intent-last
    x commits 1, a rotate, a commits 2, a refused, a records finished=1, a -> 2
    // A rotation reported or recorded as finished wrote its own version, with the supplied value.
    x commits 1, a rotate, a records begun=1, x commits 2, a records finished=1, a -> 2 | false-finish rotation-lost
    x commits 1, a rotate, a records begun=1, a commits 2 generated, a records finished=1, a -> 2 | other-value
    // A recorded rotation can be resumed, and only a recorded one is reported as in progress.
    x commits 1, a rotate, a records begun=1, a -> cut, b resume -> ROTATION_UNKNOWN | rotation-forgotten
    x commits 1, a rotate -> cut, b resume -> ROTATION_UNKNOWN
    x commits 1, a rotate, a records begun=1, a -> cut, b resume -> ROTATION_IN_PROGRESS
    x commits 1, a rotate -> cut, b resume -> ROTATION_IN_PROGRESS | false-busy
    // A conflict is caused by another writer, and a failed rotation writes nothing.
    x commits 1, a rotate, a records begun=1, a commits 2, a -> CAS_CONFLICT | false-conflict
    x commits 1, a rotate, a records begun=1, x commits 2, a -> CAS_CONFLICT
    x commits 1, a rotate, a records begun=1, a -> CAS_CONFLICT | false-conflict
    x commits 1, a rotate, a records begun=1, a commits 2, a -> NO_LEADER | failed-but-executed
    x commits 1, a rotate, a records begun=1, a commits 2, a -> INDETERMINATE
    // A delayed write may revive the stage after its purge. The rotation then can't recognize its own version.
    x commits 1, a rotate, a sends, a records begun=1, a commits 2, x wipes k0.baokit-stage, a lands 1 k0.baokit-stage, a -> CAS_CONFLICT
    x commits 1, a rotate, x wipes k0.baokit-stage, a sends, a records begun=1, a commits 2, a lands 1 k0.baokit-stage, a -> CAS_CONFLICT | false-conflict
    // After healing, a rotation finishes.
    x commits 1, a resume fresh=0 -> ROTATION_FAILED | never-finished
    x commits 1, a resume fresh=0 -> INDETERMINATE
    // It needs a repair only if a restore has discarded the last value, which the external system may still have.
    x commits 1 2, x restores 2, a resume fresh=0 -> ROTATION_FAILED
    x commits 1, x commits 1 k0.baokit-stage, x restores 2, a resume fresh=0 -> ROTATION_FAILED
    x commits 1 2, x restores 2, a resume fresh=0 -> NO_LEADER | never-finished
    x commits 1, x commits 1 k1, x restores 2, a resume fresh=0 -> ROTATION_FAILED | never-finished
    x commits 1 2, x restores 2, x commits 2, a resume fresh=0 -> ROTATION_FAILED | never-finished

    // A copy writes a value that its source held during the call. A pinned copy writes that version, however old.
    x commits k1 1 2, a copy, x commits k1 3, a commits 1 k1-2, a -> 2
    x commits k1 1 2, a copy, x commits k1 3, a commits 1 k1-3, a -> 3
    x commits k1 1 2, a copy, x commits k1 3, a commits 1 k1-1, a -> 1 | acknowledged-write-lost copied-other
    x commits k1 1 2, a copy 1 new, a commits 1 k1-1, a -> 1
    x commits k1 1 2, a copy 1 new, a commits 1 k1-1, a -> 2 | acknowledged-write-lost
    // An acknowledged copy is the operation's own write or, after a retry, an identical write by another client.
    x commits k1 1, a copy, x commits 1 k1-1, a sends cas=0, a -> 1 | acknowledged-write-lost
    x commits k1 1, a copy, x commits 1 k1-1, a sends*2 cas=0, a -> 1
    x commits k1 1, a copy, x commits 1 another, a sends*2 cas=0, a -> 1 | acknowledged-write-lost
    // A copy creates one version, or none if it fails.
    x commits k1 1, a copy, a commits 1 2, a -> 1 1 | duplicate-version
    x commits k1 1, a copy, a commits 1, a -> NO_LEADER | failed-but-executed
    x commits k1 1, a copy, a commits 1, a -> INDETERMINATE
    // Without overwrite, an existing secret isn't replaced, and an empty destination isn't a conflict.
    x commits k1 1, a copy, x commits 1, a commits 2, a -> 1 1
    x commits k1 1, a copy new, x commits 1, a commits 2, a -> 1 1 | acknowledged-write-lost overwrote
    x commits k1 1, a copy new, a sends cas=0, x commits 1, a -> CAS_CONFLICT
    x commits k1 1, a copy new, a sends cas=0, a -> CAS_CONFLICT | false-conflict
    // An existing source is found.
    x commits k1 1, a copy, x removes k1 1, a -> SECRET_DELETED
    x commits k1 1, a copy -> SECRET_DELETED | stale-read
    // Behind a load balancer without indexes, a strong read can't prove that it is missing (seed 84009469).
    before 2.7, x commits k1 1, a copy, a wraps k1, a gets k1 0, a -> SECRET_NOT_FOUND
    before 2.7, x commits k1 1, a copy, a gets k1 0, a -> SECRET_NOT_FOUND | stale-read
    before 2.7, x commits k1 1, a copy, a wraps k1, a gets k1 0 node=0, a -> SECRET_NOT_FOUND | stale-read
    x commits k1 1, a copy, a wraps k1, a gets k1 0, a -> SECRET_NOT_FOUND | stale-read
    // A move deletes its source only after copying it. A copy deletes nothing.
    x commits k1 1, a move, a commits 1, a removes k1 1, a -> 1
    x commits k1 1, a move, a removes k1 1, a commits 1, a -> INDETERMINATE | move-lost
    x commits k1 1, a move, a removes k1 1, a -> INDETERMINATE | move-lost
    x commits k1 1, a copy, a commits 1, a removes k1 1, a removes k2 1, a -> 1 | move-lost move-lost
    // Another client's write to the source survives, even if the key was recreated before the final read.
    x commits k1 1, a move, a commits 1, a removes k1, a -> 1
    x commits k1 1, a move, a commits 1, x commits k1 2, a removes k1, a -> 1 | move-kept move-lost
    x commits k1 1, a move, a commits 1, a looks 1, x wipes k1, x commits k1 1 anew, a removes k1 1, a -> 1
    x commits k1 1, a move, a commits 1, a looks 1, x wipes k1, x commits k1 1 anew, a looks 1, a removes k1 1, a -> 1 | move-lost
    // After a successful move the source is deleted, by any client, even if it was written during the call.
    x commits k1 1, a move, a commits 1, x removes k1 1, a -> 1
    x commits k1 1, a move, a commits 1, a -> 1 | move-kept
    x commits k1 1, a move, x commits k1 2, a commits 1, a removes k1 2, a -> 2
    x commits k1 1, a move, x commits k1 2, a commits 1, a -> 2 | move-kept
    // A partial move has created its copy and kept its source.
    x commits k1 1, a move, a commits 1, a -> STALE_READ half
    x commits k1 1, a move, a commits 1, a removes k1 1, a -> INDETERMINATE half
    x commits k1 1, a move, a commits 1, a removes k1 1, a -> STALE_READ half | failed-but-executed
    x commits k1 1, a move -> STALE_READ half | acknowledged-write-lost
    x commits k1 1, a move, a commits 1, a -> CAS_CONFLICT half | false-conflict
    x commits k1 1, a move, a commits 1, x wipes k1, a -> CAS_CONFLICT half
    // A client has observed the source that it copied, the version that it wrote and its deletion of the source.
    x commits 1, x commits k1 1 2, a copy, a commits 2, a -> 2 1, b read -> 1 | stale-read
    x commits 1, x commits k1 1 2, a copy, a commits 2, a -> 2 1, b read -> 2 k1-2
    x commits 1, x commits k1 1 2, a copy, a commits 2, a -> 2 1, b read k1 -> 1 | stale-read
    x commits 1, x commits k1 1 2, a copy, a commits 2, a -> 2 1, b read k1 -> 2
    x commits k1 1, a move, a commits 1, a removes k1 1, a -> 1, b read k1 -> 1 | stale-after-delete

    // A watcher receives versions in order and without duplicates, but may skip some.
    a watch, x commits 1, a hears 1, x commits 2, a hears 2, x commits 3, a hears 3
    a watch, x commits 1, a hears 1, x commits 2 3, a hears 3
    a watch, x commits 1 2, a hears 2 2, x commits 3 | went-back
    a watch, x commits 1 2 3, a hears 3 1 | stale-read went-back
    // The watcher is notified of a recreated secret, and of a version restored from a snapshot.
    x commits 1 2 3, a watch, a hears 3, x wipes, x commits 1, a hears 5
    x commits 1 2 3, a watch, a hears 3, x restores 3, a hears 2
    x commits 1 2 3, a watch, a hears 3, x restores 3, a hears 2, a hears 3 | went-back
    // Without an index, a higher version from before the restore looks like a new one (seed 86090693).
    before 2.7, x commits 1 2 3, a watch, a hears 3, x commits 4, x restores 3, a hears 2, a hears 4
    x commits 1 2 3, a watch, a hears 3, x commits 4, x restores 3, a hears 2, a hears 4 | went-back
    // A notification matches a committed version, including its creation time.
    x commits 1 2 3, a watch, a mishears 3 | uncommitted-read
    // A notification is no older than what the client has seen, and counts as an observation.
    x commits 1 2, a read -> 2, b watch, b hears 1 | stale-read
    x commits 1 2, o read -> 2, a watch, a hears 1
    x commits 1 2, a delete, a removes, a -> done, b watch, b hears 1
    x commits 1 2 3, a watch, a hears 3, b read -> 2 | stale-read
    // The watcher isn't notified of an old epoch after the client has read the new one. Without an index, a version
    // higher than any it has seen looks like part of the new epoch, but a known number with another timestamp is
    // detectable.
    x commits 1 2, a read -> 2, x wipes, x commits 1 anew, b read -> 1 anew, c watch, c hears 2 | stale-read
    x commits 1 2, x wipes, x commits 1 anew, b read -> 1 anew, c watch, c hears 2 | stale-read
    before 2.7, x commits 1 2, a read -> 2, x wipes, x commits 1 anew, b read -> 1 anew, c watch, c hears 2 | stale-read
    before 2.7, x commits 1 2, x wipes, x commits 1 anew, b read -> 1 anew, c watch, c hears 2
    before 2.7, x commits 1 2, x wipes, x commits 1 anew, b read -> 1 anew, c watch, c hears 1 | stale-read
    // Likewise for reads, unless the client already mistook the old epoch for the new, or only wrote to the new.
    before 2.7, x commits 1 2, a read -> 2, x wipes, x commits 1 anew, b read -> 1 anew, c read -> 2 | stale-read
    x commits 1 2, x wipes, x commits 1 anew, b read -> 1 anew, c read -> 2 | behind-its-index
    before 2.7, x commits 1 2, x wipes, x commits 1 anew, b read -> 1 anew, c read -> 2, d read -> 2
    before 2.7, x commits 1 2, a read -> 2, x wipes, x commits 1 anew, b put, b commits 2, b -> 2, c read -> 2
    // The client doesn't remember whether a version is deleted or destroyed, also after a restore.
    before 2.7, x commits 1, x removes, x destroys 1, x commits 2, a read -> 2, x restores 4, b versions -> 1, c read, c gets 2, c -> SECRET_DELETED
    before 2.7, x commits 1, x removes, x destroys 1, x commits 2, a read -> 2, x restores 4, b versions -> 1, c read, c gets 1, c -> 1 | stale-read
    // A read may use a standby's response at its deadline, if another request has met an outage.
    before 2.7, at the leader, x commits 1, a read, a gets 1 node=1, b put, b probes leads node=0, b sends lost node=0, 30000 ms, a -> 1
    before 2.7, at the leader, x commits 1, a read, a gets 1 node=1, b put, b probes leads node=0, 30000 ms, a -> 1 | needless-fallback
    // A fallback must have reached the client's acknowledged writes, but not a cancelled one.
    at the leader, x commits 1 2, a put k1, a commits k1 1, a -> cut, b read k1, b tries k1 3, b -> 1 op-0, c read, c tries*8 lost, c gets 1, c -> 1
    at the leader, x commits 1 2, a put k1, a commits k1 1, a -> 1, c read, c tries*8 lost, c gets 1, c -> 1 | behind-its-index
    // A poll starts at most 20 reads per second, and each may fail over to all three nodes.
    x commits 1 2 3, a watch, a hears 3, a looks*20
    x commits 1 2 3, a watch, a hears 3, a looks*21 | too-many-polls
    x commits 1 2 3, a watch, a hears 3, a looks*40 lost, a looks*20
    x commits 1 2 3, a watch, a hears 3, a looks*41 lost, a looks*20 | too-many-polls
    x commits 1 2 3, a watch, a hears 3, a looks*10000, a -> done | too-many-polls
    // In a quiet cluster, watchers of a key share one poll, and a watcher that stops during a poll hands it to another.
    a watch, b watch, o lookup fresh=0 -> AUTHENTICATION_FAILED, a looks, 10 ms, a looks, 10 ms, a looks
    a watch, b watch, o lookup fresh=0 -> AUTHENTICATION_FAILED, a looks, b looks | too-many-polls
    a watch, b watch, o lookup -> AUTHENTICATION_FAILED, a looks, b looks
    a watch, b watch, o lookup fresh=0 -> AUTHENTICATION_FAILED, a looks, a -> AUTHENTICATION_FAILED, b looks
    // A watcher keeps running after transient errors.
    x commits 1 2 3, a watch -> AUTHENTICATION_FAILED
    x commits 1 2 3, a watch -> NO_LEADER | gave-up
    // A full-run watcher receives the latest version in time.
    a watch, x commits 1 2 3, a hears 3, 6000 ms, a -> done
    a watch, x commits 1 2, a hears 2, x commits 3, 6000 ms, a -> done | missed-update
    a watch, x commits 1 2 3, 6000 ms, a -> done | missed-update
    a watch, x commits 1 2, a hears 2, x commits 3, 1000 ms, a -> done
    a watch 10, x commits 1 2, a hears 2, x commits 3, 6000 ms, a -> done
";

#[test]
fn checker_finds_expected_violations_in_sample_histories() {
    let (mut wrong, mut covered) = (Vec::new(), BTreeSet::new());
    for line in HISTORIES.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with("//")) {
        let (history, expected) = line.split_once(" | ").unwrap_or((line, ""));
        let expected: Vec<_> = expected.split_whitespace().collect();
        let found = TestHistory::parse(history).violations();
        if found != expected {
            wrong.push(format!("{line}\n    violates {found:?}"));
        }
        covered.extend(expected);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    // These are covered by the next two tests and by host.rs.
    covered.extend(["late-end", "external-mismatch", "concurrent-logins", "needless-login", "wait-past-deadline"]);
    // The lease workload checks these as it runs: see leases.rs.
    covered.extend(["expired-credential", "too-many-orphans", "no-credential", "lease-left"]);
    covered.extend(["dead-connection", "needless-wait", "needless-replacement"]);
    // So do the slow, overload and token workloads.
    covered.extend(["slow-failure", "slow-to-adapt", "overload-failure", "added-load", "slow-recovery", "token-lost"]);
    assert_eq!(covered, checker::table().map(|(name, ..)| name).collect());
}

#[test]
fn operation_past_deadline_is_reported() {
    for (history, is_alive, found) in [
        ("a read", true, &["late-end"][..]),
        ("a read", false, &[]),
        ("a read, 1200 ms, a -> DEADLINE_EXCEEDED", true, &["late-end"]),
    ] {
        assert_eq!(
            TestHistory::parse(history).violations_from(|case| deadlines(case, |_| is_alive)),
            found,
            "{history} {is_alive}"
        );
    }
}

#[test]
fn external_value_mismatch_is_reported() {
    let history = TestHistory::parse("x commits 1, a rotate, a records begun=1, a commits 2, a records finished=1");
    let mut disrupted = Tally::default();
    disrupted.fault(Fault::ClockJump);
    for (value, tally, found) in [
        (history.rotation[0].mark(), Tally::default(), &[][..]),
        ("k0-1".to_owned(), Tally::default(), &["external-mismatch"]),
        ("k0-1".to_owned(), disrupted, &[]),
    ] {
        let held = BTreeMap::from([("k0".to_owned(), json!({ "w": value }))]);
        assert_eq!(history.violations_from(|case| external(case, &held, &tally)), found);
    }
}

#[test]
fn external_value_may_differ_only_after_a_late_write_of_an_unclear_rotation() {
    let held = BTreeMap::from([("k0".to_owned(), json!({ "w": "k0-1" }))]);
    for (events, found) in [
        ("b rotate, b records begun=1, b records unclear=1, a commits 2", &[][..]),
        ("b rotate, b records begun=1, b records abandoned=1, a commits 2", &["external-mismatch"]),
        ("b rotate, b records begun=1, b records unclear=1, x commits 2", &["external-mismatch"]),
        ("a commits 2, b rotate, b records begun=1, b records unclear=1", &["external-mismatch"]),
        ("b rotate, b records begun=1, b records unclear=1, a commits 2, b records abandoned=1 other", &[]),
        ("b rotate, b records begun=1, a commits 2, b records unclear=1 other", &["external-mismatch"]),
    ] {
        let text = format!("x commits 1, a rotate, a records begun=1, a -> INDETERMINATE, {events}");
        let history = TestHistory::parse(text.leak());
        assert_eq!(history.violations_from(|case| external(case, &held, &Tally::default())), found, "{events}");
    }
}
