"""Measures how long Node takes to read 30 secrets from a cluster that is 100 ms away."""

from dataclasses import replace
from statistics import median

import shaping

from . import cluster, programs
from .login import PATHS, write_secrets
from .processes import started

ROUND_TRIP = 0.1
LINK = shaping.Shape(setup=ROUND_TRIP, latency=ROUND_TRIP / 2)
ROUNDS = 6
# The arguments of distant.mjs, by the title of their row.
CLIENTS = {
    "baokit, `readMany`": ("baokit", "many"),
    "baokit, `Promise.all`": ("baokit", "all"),
    "node-vault, `Promise.all`": ("node-vault", "all"),
    "node-vault, a loop": ("node-vault", "loop"),
}


def measure(*, is_smoke_test: bool) -> dict[str, dict[str, float]]:
    """Returns each client's times in µs, and its number of connections."""
    samples: dict[str, list[dict[str, float]]] = {client: [] for client in CLIENTS}
    with cluster.running() as nodes:
        write_secrets(nodes)
        host, port = nodes.with_token.url.rsplit(":", 1)
        with shaping.proxy(int(port), LINK) as distant_port:
            server = replace(nodes.with_token, url=f"{host}:{distant_port}")
            for _ in range(1 if is_smoke_test else ROUNDS):
                for client, arguments in CLIENTS.items():
                    samples[client].append(_sample(nodes, server, arguments))
    return {client: {name: round(median(it[name] for it in runs)) for name in runs[0]} for client, runs in samples.items()}


def _sample(nodes: cluster.Cluster, server: programs.Server, arguments: tuple[str, str]) -> dict[str, float]:
    before = nodes.connections()
    with started(programs.node(server, "distant", *arguments, *PATHS)) as process:
        first, _, warm = (1000 * float(word) for word in process.reply().split())
        return {"first": first, "warm": warm, "connections": len(nodes.connections() - before)}
