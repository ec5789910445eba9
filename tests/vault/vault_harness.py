"""Starts real servers on 127.0.0.1, and runs the `baokit` command with a cleared environment.

tests/lib/part_vault.py names the binaries in BAOKIT, BAOKIT_OPENBAO (the launcher) and REAL_VAULT.
"""

import http.client
import json
import os
import socket
import subprocess
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from ports import free_port

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

PATIENCE = 120
PATH = os.environ["PATH"] + ":/usr/sbin"


@dataclass
class Server:
    """A server with the root token `root`."""

    url: str

    def send(self, method: str, target: str, body: object = None, token: str = "root", *, wrap: bool = False) -> tuple[int, Any]:
        connection = http.client.HTTPConnection(self.url.removeprefix("http://"), timeout=PATIENCE)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"X-Vault-Token": token, "Content-Type": kind}
        if wrap:
            headers["X-Vault-Wrap-TTL"] = "600s"
        try:
            connection.request(method, target, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            text = response.read()
        finally:
            connection.close()
        return response.status, json.loads(text) if text.startswith(b"{") else None

    def call(self, method: str, path: str, **body: object) -> dict[str, Any]:
        status, response = self.send(method, f"/v1/{path}", body or None)
        assert status < 300, (path, status, response)
        return response or {}

    def environment(self, home: Path, **variables: str) -> dict[str, str]:
        return {"PATH": PATH, "HOME": str(home), "VAULT_ADDR": self.url, "AWS_EC2_METADATA_DISABLED": "true", **variables}

    def baokit(self, home: Path, *arguments: str, stdin: str = "", status: int = 0, **variables: str) -> str:
        """Returns standard output, or standard error if `status` is a failure."""
        command, env = [os.environ["BAOKIT"], *arguments], self.environment(home, **variables)
        done = subprocess.run(command, input=stdin, env=env, cwd=home, capture_output=True, text=True, timeout=PATIENCE)
        assert done.returncode == status and "canary" not in done.stderr, done
        return done.stderr if status else done.stdout


@contextmanager
def server(product: str) -> Iterator[Server]:
    """Starts `openbao` or `vault`."""
    env = {"BAO_BIN": os.environ["REAL_VAULT"]} if product == "vault" else {}
    command = [os.environ["BAOKIT_OPENBAO"]]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=env) as child:
        assert child.stdout
        yield Server(child.stdout.readline().split()[-1])


@contextmanager
def listening(command: Callable[[int], Sequence[str | Path]], **variables: str) -> Iterator[int]:
    """Runs the command for a free port, and yields the port once it accepts connections."""
    port = free_port()

    def accepts() -> bool:
        assert child.poll() is None, "the server has exited"
        with suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", port)):
            return True
        return False

    with subprocess.Popen(command(port), stdin=subprocess.DEVNULL, env={"PATH": PATH, **variables}) as child:
        try:
            wait_until(accepts)
            yield port
        finally:
            child.kill()


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < deadline, "timed out"
        time.sleep(0.05)
