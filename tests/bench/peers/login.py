"""Measures an application that starts, logs in with AppRole and reads 30 secrets from the cluster.

baokit calls `read_many`, and the peers read in a loop. Each program prints the secrets in one line, and keeps running so
that its connections and memory can be inspected.
"""

import time
from statistics import mean, median
from typing import Any, NamedTuple

from children import CannotRun

from . import cluster, comparisons, programs
from .processes import Command, started
from .programs import BAOKIT_JARS, SPRING_JARS, Server

PATHS = [f"start/{number}" for number in range(30)]
# HAProxy sends consecutive connections to the nodes in turn, so a client starts once per node in each round.
ROUNDS = 2
# Seconds for the standbys to apply the login, which counts towards the servers' CPU time.
REPLICATION = 0.15
# Seconds between two checks whether a client has connected.
POLL = 0.25


class Sample(NamedTuple):
    seconds: float
    requests: int
    connections: int
    server_cpu_seconds: float


def measure(*, is_smoke_test: bool) -> dict[str, Any]:
    """Returns the comparisons, and the figures by language and client. Times are in µs, and memory is in bytes."""
    with cluster.running() as nodes:
        write_secrets(nodes)
        languages = {}
        for language, clients in _commands(nodes.with_role).items():
            # These starts also warm up the file cache.
            memory = {client: _peak_memory(command, 1 if is_smoke_test else 3) for client, command in clients.items()}
            idle = _idle_load(nodes)
            samples: dict[str, list[Sample]] = {client: [] for client in clients}
            # The JVM's starts take seconds, and the others are cheap to repeat.
            for _ in range(1 if is_smoke_test else ROUNDS * (1 if language == "Java" else 2)):
                for client, command in clients.items():
                    samples[client] += [_start(nodes, command, idle) for _ in range(cluster.NODES)]
            languages[language] = {client: _cell(samples[client]) | {"memory": memory[client]} for client in clients}
    return {"languages": languages, "comparisons": comparisons.of_login(languages)}


def write_secrets(nodes: cluster.Cluster) -> None:
    """Writes the secrets at `PATHS`, and waits for the standbys to apply them."""
    api = cluster.Api(nodes.with_token)
    for path in PATHS:
        api.write(path, path)
    time.sleep(cluster.SETTLE)


def _commands(server: Server) -> dict[str, dict[str, Command]]:
    """Returns the programs by language and client. The peer comes last."""
    return {
        "Rust": {client: programs.rust(server, f"login_{client}") for client in ("baokit", "vaultrs")},
        "Python": {client: programs.python(server, f"login_{client}") for client in ("baokit", "hvac")},
        "JavaScript": {
            "baokit": programs.node(server, "login-baokit"),
            "baokit on node:http": programs.node(server, "login-baokit", OPENBAO_CACERT=server.ca),
            "node-vault": programs.node(server, "login-node-vault"),
        },
        "Java": {
            "baokit": programs.java(server, BAOKIT_JARS, "LoginBaokitKt", OPENBAO_CACERT=server.ca),
            "Spring Vault": programs.java(server, SPRING_JARS, "LoginSpringVaultKt"),
        },
    }


def _idle_load(nodes: cluster.Cluster) -> float:
    """Returns the share of a core that the nodes spend on heartbeats and health checks."""
    before, began = nodes.cpu_time(), time.perf_counter()
    time.sleep(4)
    return (nodes.cpu_time() - before) / (time.perf_counter() - began)


def _peak_memory(command: Command, starts: int) -> float:
    """Returns the median peak resident size after a login and one secret."""

    def once() -> int:
        with started(command._replace(words=[*command.words, PATHS[0]])) as process:
            _check(process.name, process.reply(), PATHS[:1])
            return 1024 * process.peak_memory()

    return median(once() for _ in range(starts))


def _start(nodes: cluster.Cluster, command: Command, idle: float) -> Sample:
    logs, connections = {log: log.stat().st_size for log in nodes.audit_logs()}, nodes.connections()
    cpu, began = nodes.cpu_time(), time.perf_counter()
    counted_since = began
    with started(command._replace(words=[*command.words, *PATHS])) as process:
        # A JVM starts for seconds, in which the error of `idle` would exceed its whole load. So skip that time.
        while not process.has_output(POLL) and time.perf_counter() < began + 60:
            sample = nodes.cpu_time(), time.perf_counter()
            if nodes.connections() - connections:
                break
            cpu, counted_since = sample
        _check(process.name, process.reply(), PATHS)
        seconds = time.perf_counter() - began
        time.sleep(REPLICATION)
        cpu = nodes.cpu_time() - cpu - idle * (time.perf_counter() - counted_since)
        opened = nodes.connections() - connections
    return Sample(seconds, sum(cluster.served_requests(log, offset) for log, offset in logs.items()), len(opened), cpu)


def _check(program: str, line: str, paths: list[str]) -> None:
    if line.split() != paths:
        raise CannotRun(f"{program} printed wrong values: {line}")


def _cell(samples: list[Sample]) -> dict[str, float]:
    """Takes means, because a median would hide the starts that reached the leader, or those that didn't."""
    seconds, requests, connections, cpu_seconds = map(mean, zip(*samples, strict=True))
    cell = {"time": 1e6 * seconds, "requests": requests, "connections": connections, "server_cpu": 1e6 * cpu_seconds}
    return {name: round(value, 1) for name, value in cell.items()} | {"starts": len(samples)}
