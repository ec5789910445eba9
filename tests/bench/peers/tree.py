"""Measures how long it takes to read all secrets below a folder, from a cluster that is 100 ms away."""

import re
import subprocess
import time
from dataclasses import replace
from functools import partial
from statistics import median
from typing import TYPE_CHECKING, NamedTuple

import shaping
from children import CannotRun

from . import builds, cluster, programs
from .distant import LINK
from .processes import Command

if TYPE_CHECKING:
    from collections.abc import Callable

    from .programs import Server

FOLDER = "tree/"
PATHS = [f"{FOLDER}svc{service}/{stage}/config" for service in range(50) for stage in ("dev", "prod")]
LIMIT = 600


class Client(NamedTuple):
    command: Callable[[Server], Command]
    rounds: int


def _baokit(server: Server) -> Command:
    return programs.python(server, "baokit_command", "export", f"secret/{FOLDER}")


def _hvac(server: Server, threads: int) -> Command:
    return programs.python(server, "tree_hvac", FOLDER, str(threads))


def _bao(server: Server) -> Command:
    words = ["/bin/sh", str(builds.SOURCE / "tree_bao.sh"), FOLDER]
    return Command(words, server.env(VAULT_CACERT=server.ca, PATH=str(builds.BAO.parent), HOME=str(server.folder)))


CLIENTS = {
    "`baokit export`": Client(_baokit, rounds=6),
    "hvac with 8 threads": Client(partial(_hvac, threads=8), rounds=6),
    "hvac with 50 threads": Client(partial(_hvac, threads=50), rounds=6),
    # It takes minutes, nearly all of which is waiting, so it hardly varies.
    "a loop of `bao kv list` and `bao kv get`": Client(_bao, rounds=1),
}


def measure(*, is_smoke_test: bool) -> dict[str, dict[str, float]]:
    """Returns each client's time in µs, and its number of requests."""
    paths = PATHS[:2] if is_smoke_test else PATHS
    samples: dict[str, list[dict[str, float]]] = {title: [] for title in CLIENTS}
    with cluster.running() as nodes:
        api = cluster.Api(nodes.with_token)
        for path in paths:
            api.write(path, f"value of {path}")
        time.sleep(cluster.SETTLE)

        for number in range(1 if is_smoke_test else max(client.rounds for client in CLIENTS.values())):
            for title, client in CLIENTS.items():
                if number < client.rounds:
                    samples[title].append(_sample(nodes, title, paths))
    return {title: {name: round(median(it[name] for it in runs)) for name in runs[0]} for title, runs in samples.items()}


def _sample(nodes: cluster.Cluster, title: str, paths: list[str]) -> dict[str, float]:
    offsets = {log: log.stat().st_size for log in nodes.audit_logs()}
    host, port = nodes.with_token.url.rsplit(":", 1)
    with shaping.proxy(int(port), LINK) as distant_port:
        command = CLIENTS[title].command(replace(nodes.with_token, url=f"{host}:{distant_port}"))
        began = time.perf_counter()
        done = subprocess.run(command.words, env=command.env, capture_output=True, text=True, timeout=LIMIT, check=False)
        seconds = time.perf_counter() - began

    found = re.findall(r"value of ([\w/]+)", done.stdout)
    if done.returncode != 0 or sorted(found) != sorted(paths):
        raise CannotRun(f"{title} printed {len(found)} of {len(paths)} secrets, and exited with {done.returncode}\n{done.stderr}")
    return {"time": 1e6 * seconds, "requests": sum(cluster.served_requests(log, offset) for log, offset in offsets.items())}
