"""The cases with calls on 30 secrets, which decide how many requests a stalled server receives at a time."""

import os
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Literal, NamedTuple

from measuring import Figure, failures, sleep_until, warm_up
from raft_cluster import Cluster
from relay import Relay
from replicas import DATA, Hvac, Replica, timed, variables

FOLDER = "tree"
PATHS = [f"{FOLDER}/{number}/app" for number in range(30)]
# Without the capability `scan`, a scan must list each folder.
POLICY = 'path "secret/*" { capabilities = ["read", "list"] }'
# Requests per second.
CAPACITY = 50

# The remaining constants are in seconds.
STALL = 5
NEAR = 0.0
FAR = 0.1
# Calls with this timeout outlast the stall, and calls with the short one don't.
LONG = 30
SHORT = 3
PROBE_TIMEOUT = 0.5


class Scenario(NamedTuple):
    clients: Literal["new", "connected"]
    round_trip: float
    timeout: int
    max_requests: int

    def __str__(self) -> str:
        return f"{self.clients}, {'far' if self.round_trip else 'near'}, timeout {self.timeout} s"


# On a busy machine, a near server can seem far. So no limit depends on the distance, and the simulator checks the narrower
# calls to a near server.
def _at_both_distances(clients: Literal["new", "connected"], timeout: int, *, max_requests: int) -> list[Scenario]:
    return [Scenario(clients, round_trip, timeout, max_requests) for round_trip in (NEAR, FAR)]


READ_MANY = [
    *_at_both_distances("new", LONG, max_requests=128),
    *_at_both_distances("new", SHORT, max_requests=8),
    *_at_both_distances("connected", LONG, max_requests=120),
    *_at_both_distances("connected", SHORT, max_requests=120),
]
SCAN = [
    *_at_both_distances("new", LONG, max_requests=35),
    *_at_both_distances("new", SHORT, max_requests=16),
    *_at_both_distances("connected", LONG, max_requests=32),
    *_at_both_distances("connected", SHORT, max_requests=14),
]
EXPORT = [
    *_at_both_distances("new", LONG, max_requests=64),
    *_at_both_distances("new", SHORT, max_requests=33),
]


class Stall:
    """One stall of the audit device, and the requests that arrive during it."""

    def __init__(self, cluster: Cluster) -> None:
        self.requests = 0
        self._cluster = cluster
        self._end: float | None = None

    def begin(self) -> None:
        if self._end is None:
            self._cluster.stall_audit(STALL)
            self._end = time.monotonic() + STALL

    def count_request(self, path: str) -> None:
        """Counts a request. The first one for a subfolder begins the stall, which then catches a walk's widest round."""
        if path.removesuffix("/").startswith(f"secret/metadata/{FOLDER}/"):
            self.begin()
        if self._end is not None and time.monotonic() < self._end:
            self.requests += 1

    def wait(self) -> None:
        """Waits for the end of the stall. Until then, the server looks idle even if it has queued requests."""
        if self._end is not None:
            sleep_until(self._end + PROBE_TIMEOUT)


def read_many(cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Lets four clients read all secrets from a server that has already stalled."""
    _add_secrets(cluster)
    for scenario in READ_MANY:
        relay = Relay(cluster.nodes[0].address, scenario.round_trip)
        with relay.running():
            replicas = [library(relay.url, token, timeout=scenario.timeout) for _ in range(4)]
            if scenario.clients == "connected":
                warm_up(replicas)
            calls = [partial(replica.read_many, PATHS) for replica in replicas]
            yield from _measure(cluster, relay, scenario, calls, is_stalled=True)


def scan(cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Stalls the server while a client lists each folder."""
    _add_secrets(cluster)
    for scenario in SCAN:
        relay = Relay(cluster.nodes[0].address, scenario.round_trip)
        with relay.running():
            replica = library(relay.url, token, timeout=scenario.timeout)
            if scenario.clients == "connected":
                warm_up([replica])
            yield from _measure(cluster, relay, scenario, [partial(replica.scan, FOLDER)])


def export(cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Stalls the server while `baokit export` lists each folder. It then reads all secrets."""
    _add_secrets(cluster)
    for scenario in EXPORT:
        relay = Relay(cluster.nodes[0].address, scenario.round_trip)
        with relay.running():
            run = _export_with_hvac if library is Hvac else _export_with_baokit
            yield from _measure(cluster, relay, scenario, [partial(run, relay.url, token, scenario.timeout)])


def _export_with_baokit(url: str, token: str, timeout: int) -> None:
    command = [os.environ["BAOKIT"], "export", "--format", "json", f"openbao+kv2://secret/{FOLDER}/"]
    env = {**variables(url, token), "OPENBAO_TIMEOUT": str(timeout)}
    subprocess.run(command, env=env, check=True, capture_output=True, timeout=4 * LONG)


def _export_with_hvac(url: str, token: str, timeout: int) -> None:
    replica = Hvac(url, token, timeout=timeout)
    replica.scan(FOLDER)
    replica.read_many(PATHS)


def _measure(
    cluster: Cluster, relay: Relay, scenario: Scenario, calls: Sequence[Callable[[], None]], *, is_stalled: bool = False
) -> Iterator[Figure]:
    """Runs `calls` concurrently. The stall begins before them if `is_stalled`, and otherwise at the first subfolder."""
    audited_before = cluster.drain()
    connections_before = relay.connections
    cluster.limit(CAPACITY)
    stall = Stall(cluster)
    relay.on_request = stall.count_request
    if is_stalled:
        stall.begin()
        audited_before += _fill_audit_pipe(cluster)
    with ThreadPoolExecutor(len(calls)) as pool:
        results = list(pool.map(timed, calls))
    stall.wait()
    requests = cluster.drain() - audited_before

    failed = failures("calls", results, len(calls) if scenario.timeout < STALL else 0)
    yield Figure(f"{scenario}:")
    yield Figure(f"  {failed.text}", failed.is_ok)
    yield Figure(f"  {requests} audited requests (limit {scenario.max_requests})", requests <= scenario.max_requests)
    yield Figure(f"  {stall.requests} requests during the stall", stall.requests > 0)
    yield Figure(f"  {relay.connections - connections_before} new connections")


def _fill_audit_pipe(cluster: Cluster) -> int:
    """Sends requests until one has to wait, because the pipe accepts the first few of a stall. Returns their number."""
    probe = Hvac(cluster.url, cluster.root_token, timeout=PROBE_TIMEOUT)
    count = 1
    while not timed(probe.read).error:
        count += 1
    return count


def _add_secrets(cluster: Cluster) -> None:
    cluster.request("sys/policies/acl/app", {"policy": POLICY})
    for path in PATHS:
        cluster.request(f"secret/data/{path}", {"data": DATA})


CASES = {"read-many": read_many, "scan": scan, "export": export}
