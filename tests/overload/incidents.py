"""Runs many clients on a server that stalls or is overloaded, and checks that they don't make it worse."""

import argparse
import logging
import multiprocessing
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from itertools import product

import batches
import small_node
from children import CannotRun
from measuring import Figure, Reader, failures, read_until, recovery, sleep_until, warm_up
from raft_cluster import Cluster
from replicas import PATH, Baokit, Hvac, MissingReader, Replica, provision, timed

# Requests per second and node.
CAPACITY = 15
READERS = 100
READS_PER_SECOND = 9
STARTS = 150
MAX_REQUESTS_PER_READ = 1.1

# The remaining constants are in seconds.
READ_INTERVAL = READERS / READS_PER_SECOND
TIME_BEFORE_STALL = 2
# A server has recovered if the reads of the last `RECOVERY_WINDOW` succeed and are fast.
RECOVERY_WINDOW = 5


def audit_stall(
    seconds: int, cluster: Cluster, library: type[Replica], token: str, *, is_missing: bool = False
) -> Iterator[Figure]:
    """Stalls the audit device while readers use 60 % of a node's capacity."""
    replicas = [library(cluster.url, token) for _ in range(READERS)]
    warm_up(replicas)
    readers: list[Reader] = [MissingReader(replica) if is_missing else replica for replica in replicas]
    audited_before = cluster.drain()
    cluster.limit(CAPACITY)
    start = time.monotonic()
    # Without retries, the backlog is gone 2.5 times the stall's length after it began.
    end = start + TIME_BEFORE_STALL + 6 * seconds + RECOVERY_WINDOW
    with ThreadPoolExecutor(READERS) as pool:
        loops = [
            pool.submit(read_until, reader, start + number / READS_PER_SECOND, end, READ_INTERVAL)
            for number, reader in enumerate(readers)
        ]
        time.sleep(TIME_BEFORE_STALL)
        cluster.stall_audit(seconds)
    reads = [read for loop in loops for read in loop.result()]
    per_read = (cluster.drain() - audited_before) / len(reads)

    longest = max(read.seconds for read in reads)
    yield Figure(f"the stall delayed a read by up to {longest:.1f} s", longest > seconds / 3)
    load = Figure(f"{per_read:.2f} audited requests per read", 1 <= per_read <= MAX_REQUESTS_PER_READ)
    for figure in (failures("reads", reads), load):
        # Behind a balancer, a read may fall back to a standby, which is a second request. Only recovery is required.
        yield Figure(figure.text) if cluster.has_balancer else figure
    yield from recovery(f"reads in the last {RECOVERY_WINDOW} s", [read for read in reads if read.began > end - RECOVERY_WINDOW])


def disk_stall(seconds: int, count: int, cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Stalls the leader's disk during one write, while `count` readers request that secret."""
    writer, *readers = [library(cluster.url, token) for _ in range(1 + count)]
    warm_up([writer, *readers])
    with ThreadPoolExecutor(1 + count) as pool, cluster.stalled_disk():
        end = time.monotonic() + seconds
        writing = pool.submit(timed, writer.write)
        # The readers must arrive after the write has locked the secret.
        time.sleep(0.5)
        reading = [pool.submit(timed, reader.read) for reader in readers]
        sleep_until(end)
    write = writing.result()

    yield Figure(f"the stall delayed the write by {write.seconds:.1f} s", write.seconds > seconds / 2)
    yield failures("writes", [write])
    yield failures("reads", [read.result() for read in reading])
    # A deadlocked node still passes its health check.
    probe = timed(Hvac(cluster.leader().url, token).read)
    yield Figure(f"the leader is deadlocked: {probe.error}" if probe.error else "no deadlock", not probe.error)
    if not probe.error:
        added = cluster.request(f"secret/metadata/{PATH}")["data"]["current_version"] - 1
        yield Figure(f"new versions: {added}", added == 1)


def mass_start(cluster: Cluster, library: type[Replica], _token: str) -> Iterator[Figure]:
    """Starts all replicas simultaneously. Each logs in with AppRole, and reads a secret."""
    replicas = [library(cluster.url) for _ in range(STARTS)]
    tokens_before = _token_count(cluster)
    audited_before = cluster.drain()
    cluster.limit(CAPACITY)
    with ThreadPoolExecutor(STARTS) as pool:
        starts = list(pool.map(timed, [replica.read for replica in replicas]))
    per_start = (cluster.drain() - audited_before) / STARTS
    tokens = _token_count(cluster) - tokens_before

    yield failures("starts", starts)
    yield Figure(f"{tokens} tokens", tokens == STARTS)
    yield Figure(f"{per_start:.2f} audited requests per start")
    yield Figure(f"the longest start took {max(start.seconds for start in starts):.1f} s")


def _token_count(cluster: Cluster) -> int:
    return len(cluster.request("auth/token/accessors?list=true")["data"]["keys"])


# These cases are mostly idle, and need only one node.
CONCURRENT_CASES = small_node.CASES | batches.CASES
CASES: dict[str, Callable[[Cluster, type[Replica], str], Iterator[Figure]]] = {
    **{f"audit-{seconds}": partial(audit_stall, seconds) for seconds in (3, 6, 12)},
    "audit-6-missing": partial(audit_stall, 6, is_missing=True),
    **{f"disk-{seconds}": partial(disk_stall, seconds, READERS) for seconds in (6, 12)},
    # On a busy machine, the retries of 100 readers can delay the write's retry beyond a short stall, which hides the deadlock.
    "disk-6-few": partial(disk_stall, 6, 40),
    "start": mass_start,
    **CONCURRENT_CASES,
}
TOPOLOGIES = ["node", "balancer"]
LIBRARIES: dict[str, type[Replica]] = {"hvac": Hvac, "baokit": Baokit}
CONTROL = "hvac"
MARKS = {True: "ok", False: "NOT OK", None: ""}
# The exit status if no case failed, but one was inconclusive. argparse uses 2.
INCONCLUSIVE = 3


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/overload/run", description=__doc__)
    for option, choices in (("--case", list(CASES)), ("--on", TOPOLOGIES), ("--client", list(LIBRARIES))):
        parser.add_argument(option, nargs="+", choices=choices, default=choices, help="default: all")
    arguments = parser.parse_args()
    verdicts = []
    for case, topology in product(arguments.case, arguments.on):
        if case not in CONCURRENT_CASES:
            results = {library: _run(case, topology, library) for library in arguments.client}
            verdicts.append(_report(f"{case}, {topology}", results))
    if "node" in arguments.on:
        # The small nodes' load is close to a threshold, so keep the batches' bursts away from them.
        for group in (small_node.CASES, batches.CASES):
            verdicts += _run_concurrently([case for case in arguments.case if case in group], arguments.client)
    if not verdicts:
        parser.error("the selected cases need --on node")
    print("cases:", ", ".join(f"{verdicts.count(it)} {it}" for it in ("passed", "failed", "inconclusive")))
    if "failed" in verdicts:
        return 1
    return INCONCLUSIVE if "inconclusive" in verdicts else 0


def _run(case: str, topology: str, library: str) -> list[Figure]:
    # Each client would warn about its fallback reads.
    logging.disable(logging.WARNING)
    with ExitStack() as stack:
        cluster = Cluster(stack, has_balancer=topology == "balancer")
        try:
            return list(CASES[case](cluster, LIBRARIES[library], provision(cluster)))
        except CannotRun as error:
            # The logs are deleted with the cluster, and the other cases' results are still needed.
            exits = [
                Figure(f"a node exited with status {node.process.returncode}:\n{node.log.read_text()[-20_000:]}")
                for node in cluster.nodes
                if node.process.poll() is not None
            ]
            return [Figure(str(error), False), *exits]


def _run_concurrently(cases: list[str], libraries: list[str]) -> list[str]:
    """Runs each of these mostly idle cases with each library, in a process of its own. Returns the verdicts."""
    if not cases:
        return []
    # A forked process would inherit the locks of the earlier cases' threads.
    with ProcessPoolExecutor(len(cases) * len(libraries), multiprocessing.get_context("spawn")) as pool:
        runs = {case: {library: pool.submit(_run, case, "node", library) for library in libraries} for case in cases}
        return [_report(f"{case}, node", {library: run.result() for library, run in runs[case].items()}) for case in cases]


def _report(title: str, results: dict[str, list[Figure]]) -> str:
    """Prints each library's figures and the case's verdict, and returns the verdict."""
    for library, figures in results.items():
        print(f"{title}, {library}:")
        for figure in figures:
            print(f"  {MARKS[figure.is_ok]:7}{figure.text}")
    failed = [library for library, figures in results.items() if any(figure.is_ok is False for figure in figures)]
    if CONTROL in failed:
        # The machine or the load is at fault, so baokit's figures prove nothing either way.
        verdict = "inconclusive"
    else:
        verdict = "failed" if failed else "passed"
    print(f"{verdict}: {title}\n", flush=True)
    return verdict


if __name__ == "__main__":
    sys.exit(main())
