"""Measures reads through a real three-node cluster behind HAProxy: their time, and how often they are stale."""

import time
from contextlib import ExitStack
from itertools import count
from statistics import mean
from typing import TYPE_CHECKING

from children import CannotRun

from . import cluster, summary
from .cluster import NODES
from .groups import JAVASCRIPT, PYTHON, RUST, Group
from .processes import Process, started

if TYPE_CHECKING:
    from .programs import Server

PEERS = [(RUST, "vaultrs"), (PYTHON, "hvac"), (JAVASCRIPT, "node-vault")]
ROUNDS = 12
READS, WARM_UP_READS = 50, 600
# A driver reads the secret `SIZE/0`. This one never changes, and the other before each read.
STEADY, CHANGING = 32, 33


class Writer:
    """Another replica of the application, which changes the secrets."""

    def __init__(self, server: Server) -> None:
        self._api, self._lengths = cluster.Api(server), count(100)

    def write(self, secret: int) -> int:
        """Writes a token with a new length, and returns that length."""
        path, length = f"{secret}/0", next(self._lengths)
        self._api.write(path, path.ljust(length, "x"))
        return length


def measure(*, is_smoke_test: bool) -> dict[str, dict[str, dict[str, float]]]:
    """Returns the figures by language and client."""
    with cluster.running() as nodes:
        server, writer = nodes.with_token, Writer(nodes.with_token)
        length = writer.write(STEADY)
        writer.write(CHANGING)
        # The standbys need the token and the secrets, or the peers would fail.
        time.sleep(cluster.SETTLE)
        rounds = 2 if is_smoke_test else ROUNDS
        return {group.title: _language(group, peer, server, writer, length, rounds) for group, peer in PEERS}


def _language(group: Group, peer: str, server: Server, writer: Writer, length: int, rounds: int) -> dict[str, dict[str, float]]:
    session = {"OPENBAO_CONSISTENCY": "session"}
    variants = {"baokit": ("baokit", {}), "baokit with `session`": ("baokit", session), peer: (peer, {})}

    def read_time(replica: Process, client: str, reads: int) -> float:
        seconds, total = replica.request(client, "read", STEADY, 1, reads)
        if total != reads * length:
            raise CannotRun(f"{client} read a wrong value from the cluster")
        return seconds / reads

    def is_stale(replica: Process, client: str) -> bool:
        written = writer.write(CHANGING)
        return replica.request(client, "read", CHANGING, 1, 1)[1] != written

    with ExitStack() as stack:
        driver = group.setup(server, stack).driver
        # HAProxy assigns each connection to the next node, so a client runs in one process per node.
        replicas = {
            title: [stack.enter_context(started(driver._replace(env=driver.env | env))) for _ in range(NODES)]
            for title, (_, env) in variants.items()
        }
        for reads in (1, WARM_UP_READS * rounds // ROUNDS):
            for title, (client, _) in variants.items():
                for replica in replicas[title]:
                    read_time(replica, client, reads)
        times: dict[str, list[float]] = {title: [] for title in variants}
        stale: dict[str, list[bool]] = {title: [] for title in variants}
        for _ in range(rounds):
            for title, (client, _env) in variants.items():
                times[title].append(mean(read_time(replica, client, READS) for replica in replicas[title]))
                stale[title] += [is_stale(replica, client) for replica in replicas[title]]
    return {title: summary.cluster_cell(times["baokit"], times[title], stale[title]) for title in variants}
