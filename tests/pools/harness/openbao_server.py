"""A real OpenBao: one server in dev mode, or a cluster of three nodes."""

import json
import os
import ssl
import subprocess
import tempfile
import time
from contextlib import contextmanager
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.error import HTTPError
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

if TYPE_CHECKING:
    from collections.abc import Iterator

PROGRAMS = Path(os.environ.get("PROGRAMS", Path(__file__).resolve().parents[3] / "target" / "debug"))


@dataclass(frozen=True)
class OpenBao:
    url: str
    root_token: str
    # The variables that locate the nodes for a client.
    environment: dict[str, str]
    # The cluster's folder, or `None` for a single server.
    folder: Path | None = None

    def request(self, method: str, path: str, **body: object) -> dict[str, Any]:
        """Sends an idempotent request as root, and returns its `data`, which is empty for a missing list."""
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        if ca := self.environment.get("OPENBAO_CACERT"):
            tls.load_verify_locations(ca)
        opener = build_opener(ProxyHandler({}), HTTPSHandler(context=tls))
        data = json.dumps(body).encode() if body else None
        request = Request(f"{self.url}/v1/{path}", data, {"X-Vault-Token": self.root_token}, method=method)
        for _ in range(60):
            try:
                with opener.open(request, timeout=60) as response:
                    return json.loads(response.read() or "{}").get("data") or {}
            except HTTPError as error:
                if method == "LIST" and error.code == HTTPStatus.NOT_FOUND:
                    return {}
                # A standby may not have seen the previous write, and a busy machine causes elections.
                failure = f"{method} {path}: {error.code} {error.read().decode()}"
                time.sleep(0.5)
        raise SystemExit(failure)

    def kill_leader(self) -> None:
        """Kills the leader. Retries, since on a busy machine an election may already be in progress."""
        for _ in range(60):
            if _ha_cluster(self.folder, "kill", "leader", check=False):
                return
            time.sleep(1)
        raise SystemExit("the cluster has no leader")

    def repair(self) -> None:
        _ha_cluster(self.folder, "up")


@contextmanager
def start_server() -> Iterator[OpenBao]:
    with subprocess.Popen([PROGRAMS / "baokit-openbao"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        line = child.stdout.readline() if child.stdout else ""
        if not line:
            raise SystemExit("OpenBao did not start")
        url = line.split()[-1]
        yield OpenBao(url, "root", {"OPENBAO_URL": url})


@contextmanager
def start_cluster() -> Iterator[OpenBao]:
    with tempfile.TemporaryDirectory() as parent:
        folder = Path(parent).resolve() / "cluster"
        try:
            _ha_cluster(folder, "up")
            balancer = json.loads(_ha_cluster(folder, "env", "--format=json"))["OPENBAO_URL"]
            nodes = json.loads(_ha_cluster(folder, "env", "--format=json", "--nodes"))
            yield OpenBao(balancer, json.loads((folder / "keys.json").read_text())["root_token"], nodes, folder)
        finally:
            _ha_cluster(folder, "down", "--delete-data", check=False)


def _ha_cluster(folder: Path | None, *words: str, check: bool = True) -> str:
    command = [str(PROGRAMS / "ha-cluster"), f"--dir={folder}", *words]
    result = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    if check and result.returncode != 0:
        raise SystemExit(f"ha-cluster {words[0]} failed: {result.stderr}")
    return result.stdout
