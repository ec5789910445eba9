"""Kills the cluster's leader several times while all clients read and write through HAProxy.

Each client runs in a replica process, which starts every operation as soon as it reads its line: a number and a path for
a read, and also a value for a write, with tabs between them. It replies with the number, then `ok` and the value or the
new version, or `failed` and the error.
"""

import random
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import ExitStack, suppress
from itertools import count
from queue import SimpleQueue
from statistics import median
from typing import TYPE_CHECKING, Any, NamedTuple

from children import CannotRun

from . import cluster, programs
from .processes import Command, Process, started
from .programs import APACHE_JARS, BAOKIT_JARS, SPRING_JARS, Server

if TYPE_CHECKING:
    from collections.abc import Callable

KILLS = 8
# Operations per second and client. They start on schedule, whether or not earlier ones have returned.
READS, WRITES = 2, 1
# For this many seconds before a kill, each client also has writers that never pause, so that the kill interrupts writes.
BURST, BURST_WRITERS = 0.5, 2
# Seconds until a killed node is restarted, and from then until the next burst.
DOWN, UP = 5, 1
# Another process changes this secret, and all clients read it.
ROTATED, ROTATION_PAUSE = "failover/rotated", 0.3
# Each client writes its own secrets, and never one of them concurrently.
SECRETS = 16
# The retry loop gets baokit's default deadline. A call without a reply counts as failed after the second limit.
DEADLINE, NO_REPLY = 30, 45
# If a client's median call takes more seconds, it was waiting for a core, and its failures say nothing about it.
STARVED = 0.5
BAOKIT, DEFAULTS, DOCUMENTED, LOOP = "baokit's defaults", "defaults", "documented retries", "a retry loop"


class Outcome(NamedTuple):
    is_ok: bool
    # The value, the version or the error.
    text: str


class Client:
    """Sends operations to a replica, and tallies their outcomes."""

    def __init__(self, process: Process, folder: str, *, has_retry_loop: bool) -> None:
        self._process, self._has_retry_loop = process, has_retry_loop
        self._numbers, self._lock = count(), threading.Lock()
        self._pending: dict[str, Future[Outcome]] = {}
        self.paths = [f"{folder}/{number}" for number in range(SECRETS)]
        self._idle_paths: SimpleQueue[str] = SimpleQueue()
        for path in self.paths:
            self._idle_paths.put(path)
        # By path and version, the values of the writes that succeeded.
        self._acknowledged: dict[str, dict[int, str]] = defaultdict(dict)
        # Each call's kind, outcome and seconds.
        self.calls: list[tuple[str, Outcome, float]] = []
        self.stale: list[bool] = []
        threading.Thread(target=self._receive, daemon=True).start()

    def read(self, oldest_current: int) -> None:
        outcome = self._call(time.monotonic(), "read", ROTATED)
        if outcome.is_ok:
            self.stale.append(int(outcome.text) < oldest_current)

    def write(self) -> bool:
        # The wait for an idle secret counts, since the write was due.
        began = time.monotonic()
        path, value = self._idle_paths.get(), f"write-{next(self._numbers)}"
        try:
            outcome = self._call(began, "write", path, value)
            if outcome.is_ok:
                self._acknowledged[path][int(outcome.text)] = value
            return outcome.is_ok
        finally:
            self._idle_paths.put(path)

    def summary(self, api: cluster.Api) -> dict[str, float]:
        if self._process.child.poll() is not None:
            raise CannotRun(f"{self._process.name} exited")
        calls = Counter(kind for kind, _, _ in self.calls)
        failed = Counter(kind for kind, outcome, _ in self.calls if not outcome.is_ok)
        return {
            "reads": calls["read"],
            "writes": calls["write"],
            "failed_reads": failed["read"],
            "failed_writes": failed["write"],
            "stale_reads": sum(self.stale),
            "doubled_writes": sum(self._doubled_writes(api, path) for path in self.paths),
            "longest_wait": round(max(seconds for _, _, seconds in self.calls), 3),
        }

    def _doubled_writes(self, api: cluster.Api, path: str) -> int:
        """Counts the values that are in several versions of a secret."""

        def value(version: int) -> object:
            known = self._acknowledged[path].get(version)
            return known or api.send("GET", f"secret/data/{path}?version={version}")["data"]["data"]["token"]

        newest = api.send("GET", f"secret/metadata/{path}")["data"]["current_version"]
        return sum(versions > 1 for versions in Counter(map(value, range(1, newest + 1))).values())

    def _call(self, began: float, kind: str, *fields: str) -> Outcome:
        pause = 0.1
        outcome = self._attempt(*fields)
        while self._has_retry_loop and not outcome.is_ok and time.monotonic() - began < DEADLINE:
            time.sleep(pause)
            outcome, pause = self._attempt(*fields), min(2 * pause, 1)
        self.calls.append((kind, outcome, time.monotonic() - began))
        return outcome

    def _attempt(self, *fields: str) -> Outcome:
        number = str(next(self._numbers))
        reply = self._pending[number] = Future()
        with self._lock:
            print(number, *fields, sep="\t", file=self._process.child.stdin, flush=True)
        return reply.result() if wait([reply], NO_REPLY).done else Outcome(is_ok=False, text="no reply")

    def _receive(self) -> None:
        # The pipe is closed when the replica is stopped.
        with suppress(ValueError):
            for line in self._process.child.stdout or []:
                number, _, rest = line.rstrip("\n").partition("\t")
                status, _, text = rest.partition("\t")
                if reply := self._pending.pop(number, None):
                    reply.set_result(Outcome(status == "ok", text))


class Load:
    """The same schedule of reads and writes for every client, and the process that changes the secret they read."""

    def __init__(self, clients: list[Client], api: cluster.Api, threads: ThreadPoolExecutor) -> None:
        self._clients, self._api, self._threads = clients, api, threads
        self._stopped = threading.Event()
        self._tasks: list[Future[Any]] = []
        # The newest value whose write was acknowledged.
        self._rotation = 0
        self._loops = [
            threads.submit(self._rotate),
            threads.submit(self._repeat, READS, lambda client: client.read(self._rotation)),
            threads.submit(self._repeat, WRITES, Client.write),
        ]

    def during_burst(self, action: Callable[[], None]) -> None:
        is_over = threading.Event()

        def keep_writing(client: Client) -> None:
            while not is_over.is_set() and client.write():
                pass

        self._tasks += [self._threads.submit(keep_writing, client) for client in self._clients * BURST_WRITERS]
        try:
            time.sleep(BURST)
            action()
        finally:
            is_over.set()

    def stop(self) -> None:
        self._stopped.set()
        for tasks in (self._loops, self._tasks):
            for task in tasks:
                task.result()

    def _repeat(self, rate: int, operation: Callable[[Client], object]) -> None:
        due = time.monotonic()
        while not self._stopped.is_set():
            # In random order, so that no client keeps its place relative to the rotations.
            for client in random.sample(self._clients, len(self._clients)):
                due += 1 / rate / len(self._clients)
                time.sleep(max(due - time.monotonic(), 0))
                self._tasks.append(self._threads.submit(operation, client))

    def _rotate(self) -> None:
        values = count(1)
        while not self._stopped.wait(ROTATION_PAUSE):
            with suppress(CannotRun):
                value = next(values)
                self._api.write(ROTATED, str(value))
                self._rotation = value


def measure(*, is_smoke_test: bool) -> dict[str, Any]:
    """Returns the number of kills, and the figures by configuration and client."""
    kills = 2 if is_smoke_test else KILLS
    with cluster.running() as nodes, ExitStack() as stack:
        server, clients = nodes.with_token, {}
        for number, ((setup, name), command) in enumerate(_commands(server).items()):
            process = stack.enter_context(started(command, core=None))
            # Otherwise the clients' retries can starve the nodes, which then never finish an election.
            process.lower_priority()
            clients[setup, name] = Client(process, f"failover/{number}", has_retry_loop=setup == LOOP)
        threads = stack.enter_context(ThreadPoolExecutor(max_workers=2000))
        _prepare(server, list(clients.values()), threads)
        load = Load(list(clients.values()), cluster.Api(server), threads)
        try:
            for _ in range(kills):
                time.sleep(UP)
                load.during_burst(nodes.kill_leader)
                time.sleep(DOWN)
                nodes.repair()
        finally:
            load.stop()
        time.sleep(cluster.SETTLE)
        api, setups = cluster.Api(server), defaultdict[str, dict[str, Any]](dict)
        for (setup, name), client in clients.items():
            setups[setup][name] = client.summary(api)
            for error, times in Counter(it.text[:300] for _, it, _ in client.calls if not it.is_ok).most_common(2):
                print(f"{name}, {setup}: {times} times {error}")
            if not is_smoke_test and (typical := median(seconds for _, _, seconds in client.calls)) > STARVED:
                raise CannotRun(f"{name}, {setup}: the median call took {typical:.1f} s; repeat this on an idle machine")
    return {"kills": kills, "setups": setups}


def _commands(server: Server) -> dict[tuple[str, str], Command]:
    """Returns the replicas by configuration and client. vaultrs and node-vault have no retry settings."""
    peers = {
        "vaultrs": programs.rust(server, "replica", "vaultrs"),
        "hvac": programs.python(server, "replica", "hvac"),
        "node-vault": programs.node(server, "replica", "node-vault"),
        "Spring Vault": programs.java(server, SPRING_JARS, "ReplicaKt", "Spring Vault"),
    }
    return {
        (BAOKIT, "Rust"): programs.rust(server, "replica", "baokit"),
        (BAOKIT, "Python"): programs.python(server, "replica", "baokit"),
        (BAOKIT, "JavaScript"): programs.node(server, "replica", "baokit"),
        (BAOKIT, "Java"): programs.java(server, BAOKIT_JARS, "ReplicaKt", "baokit", OPENBAO_CACERT=server.ca),
        **{(DEFAULTS, name): command for name, command in peers.items()},
        (DOCUMENTED, "hvac with Retry"): programs.python(server, "replica", "hvac with Retry"),
        (DOCUMENTED, "Spring Vault on HttpClient"): programs.java(server, SPRING_JARS + APACHE_JARS, "ReplicaKt", "Spring Vault"),
        **{(LOOP, name): command for name, command in peers.items()},
    }


def _prepare(server: Server, clients: list[Client], threads: ThreadPoolExecutor) -> None:
    """Creates the secrets, and checks that every client works on a healthy cluster."""

    def create(client: Client) -> None:
        api = cluster.Api(server)
        for path in client.paths:
            api.send("POST", f"secret/metadata/{path}", {"max_versions": 1000})
            api.write(path, "first")

    def warm_up(client: Client) -> None:
        for _ in range(10):
            client.write()
            client.read(0)
            if errors := [outcome.text for _, outcome, _ in client.calls if not outcome.is_ok]:
                raise CannotRun(f"a client failed before the first kill: {errors[0]}")
        client.calls.clear()
        client.stale.clear()

    cluster.Api(server).write(ROTATED, "0")
    list(threads.map(create, clients))
    time.sleep(cluster.SETTLE)
    list(threads.map(warm_up, clients))
