"""Measures reads through a real three-node cluster behind HAProxy: their time, and how often they are stale."""

from __future__ import annotations

import http.client
import json
import shutil
import ssl
import tempfile
import time
from contextlib import ExitStack, contextmanager
from itertools import count
from pathlib import Path
from statistics import mean
from typing import TYPE_CHECKING, Any

from children import CannotRun, run

from . import builds, summary
from .groups import JAVASCRIPT, PYTHON, RUST, Group, Server
from .processes import Process, started
from .rounds import ROUNDS

if TYPE_CHECKING:
    from collections.abc import Iterator

PEERS = [(RUST, "vaultrs"), (PYTHON, "hvac"), (JAVASCRIPT, "node-vault")]
BUILDS = [*(group.build for group, _ in PEERS), builds.cluster]
# HAProxy assigns each connection to the next node, so a client runs in one process per node.
NODES = 3
READS, WARM_UP_READS = 50, 1000
SETTLE = 5
# A driver reads the secret `SIZE/0`. This one never changes, and the other before each read.
STEADY, CHANGING = 32, 33


class Writer:
    """Another replica of the application, which changes the secrets."""

    def __init__(self, url: str, ca: Path, credential: dict[str, str]) -> None:
        context = ssl.create_default_context(cafile=ca)
        self._connection = http.client.HTTPSConnection(url.removeprefix("https://"), timeout=30, context=context)
        self._lengths = count(100)
        self.token = ""
        self.token = self._post("auth/approle/login", credential)["auth"]["client_token"]

    def write(self, secret: int) -> int:
        """Writes a token with a new length, and returns that length."""
        path, length = f"{secret}/0", next(self._lengths)
        self._post(f"secret/data/{path}", {"data": {"user": "app", "token": path.ljust(length, "x")}})
        return length

    def _post(self, path: str, body: object) -> dict[str, Any]:
        self._connection.request("POST", f"/v1/{path}", json.dumps(body), {"X-Vault-Token": self.token})
        response = self._connection.getresponse()
        if response.status != 200:
            raise CannotRun(f"the cluster responded to {path} with status {response.status}: {response.read().decode()}")
        result: dict[str, Any] = json.loads(response.read())
        return result


def measure(*, is_smoke_test: bool) -> dict[str, dict[str, dict[str, float]]]:
    """Returns the figures by language and client."""
    with _cluster() as (server, writer):
        # A standby rejects requests for a new mount until it has seen its upgrade to KVv2.
        time.sleep(SETTLE)
        length = writer.write(STEADY)
        writer.write(CHANGING)
        # The standbys need the token and the secrets, or the peers would fail.
        time.sleep(SETTLE)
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


@contextmanager
def _cluster() -> Iterator[tuple[Server, Writer]]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name).resolve()

        def ha_cluster(*words: str) -> str:
            command = [builds.target("debug", "ha-cluster"), "--dir", folder / "cluster", *words]
            status, output = run(command, timeout=300, env={"BAO_BIN": str(builds.BAO)}, quiet=True)
            if status != 0:
                raise CannotRun(f"ha-cluster {words[0]} failed\n{output}")
            return str(output)

        try:
            ha_cluster("up")
            env = json.loads(ha_cluster("env", "--format", "json"))
            ca = Path(shutil.copy(env["OPENBAO_CACERT"], folder / "ca.pem"))
            writer = Writer(env["OPENBAO_URL"], ca, {"role_id": env["OPENBAO_ROLE_ID"], "secret_id": env["OPENBAO_SECRET_ID"]})
            yield Server(env["OPENBAO_URL"], writer.token, folder), writer
        finally:
            ha_cluster("down", "--delete-data")
