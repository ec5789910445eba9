"""The cases with 25 clients on one node that serves 3 requests a second. Each stalls a different source of requests."""

import os
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import NamedTuple

import servers
from holders import BaokitCache, BaokitKept, HvacCache, HvacUser
from measuring import Figure, Reader, failures, read_until, recovery, sleep_until, warm_up
from postgres_server import Postgres, start_postgres
from raft_cluster import Cluster
from replicas import DATA, URI, Call, Hvac, Replica, timed, variables

from baokit import Client

CLIENTS = 25
# Requests per second.
CAPACITY = 3
# The reading threads of each client.
THREADS = 3
# A renewal that is due as the stall of `database_users` begins can finish after its lease has expired.
MAX_LOST_USERS = 1
# `keep` withholds a user for the last 9 s of its TTL. That affects the renewals that are due in the stall's first 12 s.
MAX_INTERRUPTED_CLIENTS = 5

# The remaining constants are in seconds.
# How often an application uses a value that its client holds in memory.
USE_INTERVAL = 1
USER_TTL = 90
CACHE_TTL = 20
# `keep` reads a KVv2 secret this often.
KEEP_INTERVAL = 30
# Every client makes a call in this time.
RECOVERY_WINDOW = 15
PROBE_INTERVAL = 5


class Outcome(NamedTuple):
    """What happened from the start of a stall."""

    calls: list[list[Call]]
    """The calls of each client."""
    requests: int
    end: float
    probe_in_stall: Call
    last_probes: list[Call]

    def figures(self, *, max_failed: int, max_requests: int) -> Iterator[Figure]:
        calls = [call for of_client in self.calls for call in of_client]
        yield Figure(f"the stall delayed a probe by {self.probe_in_stall.seconds:.1f} s", self.probe_in_stall.seconds > 1)
        yield failures("calls", calls, max_failed)
        yield Figure(f"{self.requests} audited requests (limit {max_requests})", self.requests <= max_requests)
        yield failures(f"calls in the last {RECOVERY_WINDOW} s", [it for it in calls if it.began > self.end - RECOVERY_WINDOW])
        # A value in memory hides an overloaded server, so only another client's reads show whether it has recovered.
        yield from recovery("probes in that time", self.last_probes)


def database_users(cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Stalls the renewals of database users for longer than `keep` has left to renew them."""
    with start_postgres() as postgres:
        _add_database(cluster, postgres)
        clients: list[HvacUser | BaokitKept] = [
            HvacUser(cluster.url) if library is Hvac else BaokitKept(cluster.url, "openbao+database://database/app")
            for _ in range(CLIENTS)
        ]
        outcome = _stall(cluster, token, clients, seconds=30, duration=150, period=USER_TTL * 2 / 3, interval=USE_INTERVAL)
        valid_users = postgres.sql("SELECT rolname FROM pg_roles WHERE rolvaliduntil > now()")

    lost = sum(len(client.usernames) > 1 for client in clients)
    interrupted = sum(any(call.error for call in calls) for calls in outcome.calls)
    missing = sum(client.usernames[-1] not in valid_users for client in clients)
    yield Figure(f"{lost} of {CLIENTS} clients lost their user (limit {MAX_LOST_USERS})", lost <= MAX_LOST_USERS)
    yield Figure(f"{interrupted} had a failed call (limit {MAX_INTERRUPTED_CLIENTS})", interrupted <= MAX_INTERRUPTED_CLIENTS)
    yield Figure(f"{missing} have no valid user in PostgreSQL at the end", not missing)
    yield from outcome.figures(max_failed=45, max_requests=110)


def short_timeout(cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Stalls readers for longer than their timeout of 5 s."""
    clients = [library(cluster.url, token, timeout=5) for _ in range(CLIENTS)]
    outcome = _stall_readers(cluster, token, clients, seconds=8, duration=80, reads_per_second=1.9)
    yield from outcome.figures(max_failed=22, max_requests=165)


def long_stall(cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Stalls readers for as long as their default timeout."""
    clients = [library(cluster.url, token) for _ in range(CLIENTS)]
    outcome = _stall_readers(cluster, token, clients, seconds=30, duration=155, reads_per_second=1.8)
    yield from outcome.figures(max_failed=42, max_requests=350)


class ApiReader:
    """A client of the Secrets API with a secret of its own, because the service merges concurrent reads of one secret."""

    def __init__(self, cluster: Cluster, api: str, path: str) -> None:
        cluster.request(f"secret/data/{path}", {"data": DATA})
        self._client = Client.via_secrets_api(api, lambda: "unchecked")
        self._uri = f"openbao+kv2://secret/{path}"

    def read(self) -> None:
        self._client.read(self._uri)


def secrets_api(cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Stalls the server behind a Secrets API. The control reads directly, because the service is built on baokit too."""
    with ExitStack() as stack:
        clients: list[Reader]
        if library is Hvac:
            clients = [Hvac(cluster.url, token) for _ in range(CLIENTS)]
        else:
            env = {"BIND": "127.0.0.1:0", "SECRETS_API_REQUIRE_AUTH": "false", **variables(cluster.url, token)}
            api = stack.enter_context(servers.listening([os.environ["SECRETS_API"]], env))
            clients = [ApiReader(cluster, api, f"app-{number}") for number in range(CLIENTS)]
        outcome = _stall_readers(cluster, token, clients, seconds=12, duration=80, reads_per_second=1.9)
    yield from outcome.figures(max_failed=0, max_requests=165)


def idle_keep(cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Stalls the background reads of kept secrets for longer than their clients' timeout of 2 s."""
    clients: list[Reader] = [
        HvacCache(cluster.url, KEEP_INTERVAL, timeout=2) if library is Hvac else BaokitKept(cluster.url, URI, timeout=2)
        for _ in range(CLIENTS)
    ]
    outcome = _stall(cluster, token, clients, seconds=12, duration=100, period=KEEP_INTERVAL, interval=USE_INTERVAL)
    yield from outcome.figures(max_failed=0, max_requests=95)


def stale_if_error(cluster: Cluster, library: type[Replica], token: str) -> Iterator[Figure]:
    """Stalls the refreshes of cached secrets, while the caches serve the expired values."""
    clients: list[Reader] = [(HvacCache if library is Hvac else BaokitCache)(cluster.url, CACHE_TTL) for _ in range(CLIENTS)]
    outcome = _stall(cluster, token, clients, seconds=12, duration=85, period=CACHE_TTL, interval=USE_INTERVAL)
    yield from outcome.figures(max_failed=0, max_requests=165)


def _stall_readers(
    cluster: Cluster, token: str, clients: Sequence[Reader], *, seconds: float, duration: float, reads_per_second: float
) -> Outcome:
    """Like `_stall`, for clients that send a request for each call."""
    warm_up(clients)
    # A client's threads take turns. With only one, a slow read would delay the next, and so relieve the server.
    readers = list(clients) * THREADS
    period = len(readers) / reads_per_second
    return _stall(cluster, token, readers, seconds=seconds, duration=duration, period=period, interval=period)


def _stall(
    cluster: Cluster, token: str, clients: Sequence[Reader], *, seconds: float, duration: float, period: float, interval: float
) -> Outcome:
    """Stalls the audit device for `seconds`, and measures for `duration` from the start of the stall.

    Each client is called every `interval`, and normally sends a request every `period`. The clients start one after the
    other during the `period` before the stall, which spreads their requests evenly.
    """
    probe = Hvac(cluster.url, token, timeout=PROBE_INTERVAL)
    start = time.monotonic()
    stall_at = start + period
    end = stall_at + duration
    with ThreadPoolExecutor(len(clients)) as pool:
        loops = [
            pool.submit(read_until, client, start + period * number / len(clients), end, interval)
            for number, client in enumerate(clients)
        ]
        sleep_until(stall_at)
        audited_before = cluster.nodes[0].audit.requests
        cluster.limit(CAPACITY)
        cluster.stall_audit(seconds)
        # The pipe accepts the first few requests of a stall, so an earlier probe might not wait.
        sleep_until(stall_at + seconds - 2)
        probe_in_stall = timed(probe.read)
        last_probes = read_until(probe, end - RECOVERY_WINDOW, end - 1, PROBE_INTERVAL)
    requests = cluster.drain() - audited_before - 1 - len(last_probes)
    calls = [[call for call in loop.result() if call.began >= stall_at] for loop in loops]
    return Outcome(calls, requests, end, probe_in_stall, last_probes)


def _add_database(cluster: Cluster, postgres: Postgres) -> None:
    """Mounts the database engine, with the role `app`."""
    connection = {
        "plugin_name": "postgresql-database-plugin",
        "connection_url": "postgresql://{{username}}:{{password}}@" + f"127.0.0.1:{postgres.port}/postgres?sslmode=disable",
        "username": "postgres",
        "password": postgres.password,
        "allowed_roles": "app",
    }
    creation = """CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}' VALID UNTIL '{{expiration}}'"""
    cluster.request("sys/mounts/database", {"type": "database"})
    cluster.request("database/config/postgres", connection)
    cluster.request("database/roles/app", {"db_name": "postgres", "creation_statements": creation, "default_ttl": USER_TTL})


CASES = {
    "database-users": database_users,
    "timeout-5": short_timeout,
    "audit-30": long_stall,
    "secrets-api": secrets_api,
    "idle-keep": idle_keep,
    "stale-if-error": stale_if_error,
}
