"""Kills the leader of three Vault nodes while long-lived clients read, write and rotate.

Each secret has one writer, and each change has a unique value. So no conflict is expected, and the versions that
Vault stores must be exactly those that the calls returned.
"""

import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from threading import Event

import pytest
from vault_cluster import Cluster
from vault_harness import PATIENCE, Server, wait_until

import baokit

# When each kill happens, as a fraction of a rotation's duration. A late kill can lose the response to a stored write.
KILL_POINTS = (0.5, 0.6, 0.7, 0.8, 0.9)
KILLS = len(KILL_POINTS)
# Each thread pauses for this many seconds between calls.
PAUSE = 0.25
MAX_CALLS_PER_THREAD = 4000
CHANGES_BETWEEN_KILLS = 10
POLICY = 'path "secret/*" { capabilities = ["create", "read", "update", "patch"] }'


@dataclass
class Call:
    operation: str
    path: str
    started: float
    finished: float = 0
    version: int = 0
    value: object = None
    error: baokit.BaokitError | None = None


class Workload:
    """Has each client write one secret, rotate another, and read those of all clients, in three threads."""

    def __init__(self, clients: list[baokit.Client]) -> None:
        self.clients = clients
        self.paths: list[str] = []
        self.calls: list[Call] = []
        self._rotation_started = Event()
        self._stopped = Event()

    @contextmanager
    def running(self) -> Iterator[None]:
        tasks = []
        for number, client in enumerate(self.clients):
            for operation in ("write", "rotate"):
                path = f"{operation}-{number}"
                created = self._call(client, "write", path, "initial")
                assert created.error is None, created.error
                self.paths.append(path)
                tasks.append((client, operation, [path]))
        tasks += [(client, "read", self.paths) for client in self.clients]

        with ThreadPoolExecutor(len(tasks)) as threads:
            try:
                futures = [threads.submit(self._repeat, *task) for task in tasks]
                yield
            finally:
                self._stopped.set()
        for future in futures:
            future.result()

    def wait_for_changes(self) -> None:
        """Waits until every secret has had `CHANGES_BETWEEN_KILLS` more calls that change it."""
        start = len(self.calls)

        def is_done() -> bool:
            changes = Counter(call.path for call in self.calls[start:] if call.operation != "read")
            return all(changes[path] >= CHANGES_BETWEEN_KILLS for path in self.paths)

        wait_until(is_done)

    def wait_for_rotation(self, fraction: float) -> None:
        """Waits until the next rotation has run for `fraction` of the time that recent ones took."""
        durations = [call.finished - call.started for call in self.calls if call.operation == "rotate"]
        delay = fraction * median(durations[-CHANGES_BETWEEN_KILLS:])
        self._rotation_started.clear()
        assert self._rotation_started.wait(PATIENCE)
        time.sleep(delay)

    def _repeat(self, client: baokit.Client, operation: str, paths: list[str]) -> None:
        for number in range(MAX_CALLS_PER_THREAD):
            if self._stopped.wait(PAUSE):
                return
            path = paths[number % len(paths)]
            self._call(client, operation, path, f"{path}-{number}")

    def _call(self, client: baokit.Client, operation: str, path: str, value: str) -> Call:
        uri = f"openbao+kv2://secret/{path}"
        call = Call(operation, path, started=time.monotonic(), value=value)
        try:
            if operation == "write":
                call.version = client.write(uri, {"token": value}).new_version
            elif operation == "rotate":
                self._rotation_started.set()
                call.version = client.rotate(f"{uri}#token", value).new_version
            else:
                secret = client.read(f"{uri}#token")
                call.version = secret.version
                call.value = secret.expose()
        except baokit.BaokitError as error:
            call.error = error
        call.finished = time.monotonic()
        self.calls.append(call)
        return call


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with ExitStack() as stack:
        started = Cluster(stack, tmp_path)
        leader = started.leader()
        leader.call("POST", "sys/mounts/secret", type="kv", options={"version": "2"})
        # A new KVv2 mount rejects requests while it upgrades its storage.
        wait_until(lambda: leader.send("GET", "/v1/secret/config")[0] == 200)
        leader.call("POST", "secret/config", max_versions=MAX_CALLS_PER_THREAD + 1)
        leader.call("POST", "sys/policies/acl/app", policy=POLICY)
        yield started


@pytest.fixture
def clients(cluster: Cluster) -> Iterator[list[baokit.Client]]:
    """Three clients with the default timeout and consistency, each of which lists a different node first."""
    token = cluster.leader().call("POST", "auth/token/create", policies=["app"])["auth"]["client_token"]
    urls = [node.url for node in cluster.nodes]
    orders = [urls[first:] + urls[:first] for first in range(len(urls))]
    with ExitStack() as stack:
        yield [stack.enter_context(baokit.Client(urls=order, token=token, allowed_mounts=["secret"])) for order in orders]


def test_leader_kills_cause_no_failed_call_or_wrong_version(cluster: Cluster, clients: list[baokit.Client]) -> None:
    workload = Workload(clients)
    with workload.running():
        workload.wait_for_changes()
        for fraction in KILL_POINTS:
            leader = cluster.leader()
            # The clients are mostly idle, so time each kill to interrupt a rotation.
            workload.wait_for_rotation(fraction)
            cluster.fail_over(leader)
            workload.wait_for_changes()

    calls = workload.calls
    violations = find_violations(calls, stored_values(cluster.leader(), workload.paths))
    counts = Counter(call.operation for call in calls)
    failovers = [client.stats().failovers for client in clients]
    slowest = max(call.finished - call.started for call in calls)
    print(f"{KILLS} leaders killed: {counts['read']} reads, {counts['write']} writes, {counts['rotate']} rotations")
    print(f"{sum(failovers)} client failovers; the slowest call took {slowest:.1f} s")
    print(", ".join(f"{len(found)} {kind}" for kind, found in violations.items()))

    assert not any(violations.values()), str(violations)
    assert min(failovers) >= KILLS, "a kill didn't affect every client"


def stored_values(leader: Server, paths: list[str]) -> dict[tuple[str, int], str]:
    """Returns every value by path and version, without using baokit."""
    stored = {}
    for path in paths:
        newest = leader.call("GET", f"secret/metadata/{path}")["data"]["current_version"]
        for version in range(1, newest + 1):
            stored[path, version] = leader.call("GET", f"secret/data/{path}?version={version}")["data"]["data"]["token"]
    return stored


def find_violations(calls: list[Call], stored: dict[tuple[str, int], str]) -> dict[str, list[Call]]:
    succeeded = [call for call in calls if call.error is None]
    reads = [call for call in succeeded if call.operation == "read"]
    changes = [call for call in succeeded if call.operation != "read"]
    copies = Counter((path, value) for (path, _), value in stored.items())

    def is_stored(call: Call) -> bool:
        return stored.get((call.path, call.version)) == call.value

    def is_stale(read: Call) -> bool:
        # Vault's standbys serve no reads, so even during an election a read must see what any client has seen.
        earlier = (call for call in succeeded if call.path == read.path and call.finished < read.started)
        return any(call.version > read.version for call in earlier)

    return {
        "failed calls": [call for call in calls if call.error is not None],
        "lost changes": [change for change in changes if not is_stored(change)],
        "duplicated changes": [change for change in changes if copies[change.path, change.value] > 1],
        "wrong reads": [read for read in reads if not is_stored(read)],
        "stale reads": [read for read in reads if is_stale(read)],
    }
