"""Runs a real three-node cluster behind HAProxy."""

import http.client
import json
import shutil
import ssl
import tempfile
import time
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from children import CannotRun, run

from . import builds
from .processes import cpu_time
from .programs import Server, token_settings

if TYPE_CHECKING:
    from collections.abc import Iterator

NODES = 3
# Seconds until the standbys have seen a new mount's upgrade to KVv2, and until they have a new token or secret.
MOUNT_SETTLE, SETTLE = 5, 2


class Api:
    """Plain requests through HAProxy on one connection, independent of the measured clients."""

    def __init__(self, server: Server) -> None:
        context = ssl.create_default_context(cafile=server.ca)
        self._connection = http.client.HTTPSConnection(server.url.removeprefix("https://"), timeout=30, context=context)
        self._headers = {"X-Vault-Token": server.settings.get("VAULT_TOKEN", "")}

    def write(self, path: str, token: str) -> None:
        self.send("POST", f"secret/data/{path}", {"data": {"user": "app", "token": token}})

    def send(self, method: str, path: str, body: object = None) -> dict[str, Any]:
        try:
            self._connection.request(method, f"/v1/{path}", None if body is None else json.dumps(body), self._headers)
            response = self._connection.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            raise CannotRun(f"the cluster didn't respond to {path}: {error}") from error
        if response.status >= 300:
            raise CannotRun(f"the cluster responded to {path} with status {response.status}: {text}")
        result: dict[str, Any] = json.loads(text or "{}")
        return result


class Cluster:
    def __init__(self, folder: Path) -> None:
        self._folder = folder / "cluster"
        env = json.loads(_ha_cluster(self._folder, "env", "--format", "json"))
        shutil.copy(env["OPENBAO_CACERT"], folder / "ca.pem")
        role = {name: env[name] for name in ("OPENBAO_ROLE_ID", "OPENBAO_SECRET_ID")}
        self.with_role = Server(env["OPENBAO_URL"], role, folder)
        credential = {"role_id": env["OPENBAO_ROLE_ID"], "secret_id": env["OPENBAO_SECRET_ID"]}
        token = Api(self.with_role).send("POST", "auth/approle/login", credential)["auth"]["client_token"]
        self.with_token = self.with_other_token(token)
        self.as_root = self.with_other_token(json.loads((self._folder / "keys.json").read_text())["root_token"])

    def with_other_token(self, token: str) -> Server:
        return Server(self.with_role.url, token_settings(token), self.with_role.folder)

    def kill_leader(self) -> None:
        _ha_cluster(self._folder, "kill", "leader")

    def repair(self) -> None:
        _ha_cluster(self._folder, "up")

    def cpu_time(self) -> float:
        """Returns the CPU seconds of all nodes."""
        times = []
        for process in Path("/proc").glob("[0-9]*"):
            # A process may exit during the search.
            with suppress(OSError):
                if f"{self._folder}/node-".encode() in (process / "cmdline").read_bytes():
                    times.append(cpu_time(int(process.name)))
        if len(times) != NODES:
            raise CannotRun(f"found {len(times)} nodes instead of {NODES}")
        return sum(times)

    def audit_logs(self) -> list[Path]:
        return sorted(self._folder.glob("node-*/audit.log"))

    def connections(self) -> set[str]:
        """Returns the client addresses of the open and the recently closed connections to HAProxy."""
        balancer = f"0100007F:{int(self.with_role.url.rsplit(':', 1)[1]):04X}"
        pairs = [line.split()[1:3] for line in Path("/proc/net/tcp").read_text().splitlines()]
        return {address for pair in pairs if balancer in pair for address in pair} - {balancer}


def served_requests(log: Path, offset: int) -> int:
    """Counts the requests that a node has served since its audit log had `offset` bytes."""
    entries = map(json.loads, log.read_bytes()[offset:].splitlines())
    errors = [entry.get("error", "") for entry in entries if entry["type"] == "response"]
    # A standby logs a login or a write with an error, and then forwards it to the leader, which logs it again.
    return sum(not error or "permission denied" in error for error in errors)


@contextmanager
def running() -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name).resolve()
        try:
            _ha_cluster(folder / "cluster", "up")
            cluster = Cluster(folder)
            time.sleep(MOUNT_SETTLE)
            yield cluster
        finally:
            _ha_cluster(folder / "cluster", "down", "--delete-data")


def _ha_cluster(folder: Path, *words: str) -> str:
    command = [builds.target("debug", "ha-cluster"), "--dir", folder, *words]
    status, output = run(command, timeout=300, env={"BAO_BIN": str(builds.BAO)}, quiet=True)
    if status != 0:
        raise CannotRun(f"ha-cluster {words[0]} failed\n{output}")
    return str(output)
