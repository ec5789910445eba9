"""Measures the rotation of one key on the cluster, beside hvac: its requests, Raft entries and time."""

import json
import time
from contextlib import ExitStack
from statistics import median
from typing import TYPE_CHECKING

from . import cluster, programs
from .processes import Process, started

if TYPE_CHECKING:
    from .programs import Server

ROUNDS, ROTATIONS = 9, 10
WITHOUT_PATCH = ["create", "read", "update"]
POLICIES = {"with `patch`": [*WITHOUT_PATCH, "patch"], "without `patch`": WITHOUT_PATCH}
CLIENTS = ["baokit", "hvac"]


def measure(*, is_smoke_test: bool) -> dict[str, dict[str, dict[str, float]]]:
    """Returns the figures by policy and client. Times are in µs."""
    with cluster.running() as nodes, ExitStack() as stack:
        root = cluster.Api(nodes.as_root)
        writers: dict[tuple[str, str], list[Process]] = {}
        for number, (policy, capabilities) in enumerate(POLICIES.items()):
            server = with_policy(nodes, root, f"rotation-{number}", capabilities)
            for client in CLIENTS:
                # HAProxy assigns each connection to the next node, so a client runs in one process per node.
                paths = [f"rotation/{number}/{client}/{node}" for node in range(cluster.NODES)]
                for path in paths:
                    root.write(path, "first")
                commands = [programs.python(server, "rotation", client, path) for path in paths]
                writers[policy, client] = [stack.enter_context(started(command)) for command in commands]
        time.sleep(cluster.SETTLE)
        for processes in writers.values():
            _round(nodes, root, processes)
        samples: dict[tuple[str, str], list[dict[str, float]]] = {key: [] for key in writers}
        for _ in range(2 if is_smoke_test else ROUNDS):
            for key, processes in writers.items():
                samples[key].append(_round(nodes, root, processes))
    return {policy: {client: _medians(samples[policy, client]) for client in CLIENTS} for policy in POLICIES}


def with_policy(nodes: cluster.Cluster, root: cluster.Api, name: str, capabilities: list[str]) -> Server:
    root.send("PUT", f"sys/policies/acl/{name}", {"policy": f'path "secret/*" {{ capabilities = {json.dumps(capabilities)} }}'})
    return nodes.with_other_token(root.send("POST", "auth/token/create", {"policies": [name]})["auth"]["client_token"])


def _round(nodes: cluster.Cluster, root: cluster.Api, processes: list[Process]) -> dict[str, float]:
    """Returns the cost of one rotation, as the mean over `processes`."""
    entries, logs = _committed(root), {log: log.stat().st_size for log in nodes.audit_logs()}
    seconds = 0.0
    for _ in range(ROTATIONS):
        for process in processes:
            seconds += process.request(1)[0]
        # hvac fails if a standby serves its read before it has the previous version.
        time.sleep(0.2)
    requests = sum(cluster.served_requests(log, offset) for log, offset in logs.items())
    totals = {"time": 1e6 * seconds, "requests": requests, "entries": _committed(root) - entries}
    return {name: total / (ROTATIONS * len(processes)) for name, total in totals.items()}


def _committed(root: cluster.Api) -> int:
    """Returns the Raft index of the node that `root` is connected to."""
    return int(root.send("GET", "sys/leader")["raft_committed_index"])


def _medians(samples: list[dict[str, float]]) -> dict[str, float]:
    return {name: round(median(sample[name] for sample in samples), 1) for name in samples[0]}
