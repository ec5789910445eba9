"""Reads, writes and rotates with baokit for Python and with plain hvac on a real cluster, while its leader is killed.

Prints the number of failed calls and wrong reads per client. Exits with 1 if baokit had any.
See README.md in this directory for usage.
"""

import argparse
import asyncio
import json
import os
import subprocess
import sys
import tempfile
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Any, Protocol

import hvac

from baokit import AsyncClient, Client

ROOT = Path(__file__).resolve().parents[3]
HA_CLUSTER = os.environ.get("HA_CLUSTER", "cargo run -q -p ha-cluster --").split()
WORKERS = 3
# The pause between a worker's calls, which leaves CPU time for the cluster.
PAUSE = 0.03
# Seconds from a kill until the node is restarted, and from then until the next kill.
DOWNTIME, UPTIME = 15, 10
# The result of reading a missing secret.
NOTHING = "nothing"


class Operations(Protocol):
    """The operations that a worker performs."""

    async def write(self, path: str, value: str) -> None: ...
    async def rotate(self, path: str, value: str) -> None: ...
    async def read(self, path: str) -> str: ...


class Blocking:
    """baokit's blocking client, shared by all threads."""

    def __init__(self, env: dict[str, str]) -> None:
        self._client = Client.from_env(env)

    async def write(self, path: str, value: str) -> None:
        await asyncio.to_thread(self._client.write, f"openbao+kv2://secret/{path}", {"v": value})

    async def rotate(self, path: str, value: str) -> None:
        await asyncio.to_thread(self._client.rotate, f"openbao+kv2://secret/{path}#v", value)

    async def read(self, path: str) -> str:
        return (await asyncio.to_thread(self._client.read, f"openbao+kv2://secret/{path}#v")).expose_str()


class Asyncio:
    """baokit's asyncio client."""

    def __init__(self, env: dict[str, str]) -> None:
        self._client = AsyncClient.from_env(env)

    async def write(self, path: str, value: str) -> None:
        await self._client.write(f"openbao+kv2://secret/{path}", {"v": value})

    async def rotate(self, path: str, value: str) -> None:
        await self._client.rotate(f"openbao+kv2://secret/{path}#v", value)

    async def read(self, path: str) -> str:
        return (await self._client.read(f"openbao+kv2://secret/{path}#v")).expose_str()


class Hvac:
    """hvac, used as its documentation recommends."""

    def __init__(self, env: dict[str, str]) -> None:
        client = hvac.Client(url=env["OPENBAO_URL"], verify=env["OPENBAO_CACERT"])
        client.auth.approle.login(env["OPENBAO_ROLE_ID"], env["OPENBAO_SECRET_ID"])
        self._kv = client.secrets.kv.v2

    async def write(self, path: str, value: str) -> None:
        await asyncio.to_thread(self._kv.create_or_update_secret, path, {"v": value})

    async def rotate(self, path: str, value: str) -> None:
        await asyncio.to_thread(self._rotate, path, value)

    async def read(self, path: str) -> str:
        try:
            return str((await asyncio.to_thread(self._read, path))["data"]["v"])
        except hvac.exceptions.InvalidPath:
            return NOTHING

    def _read(self, path: str) -> dict[str, Any]:
        found: dict[str, Any] = self._kv.read_secret_version(path, raise_on_deleted_version=True)["data"]
        return found

    def _rotate(self, path: str, value: str) -> None:
        found = self._read(path)
        self._kv.create_or_update_secret(path, {**found["data"], "v": value}, cas=found["metadata"]["version"])


class Tally:
    """Call statistics for one client."""

    def __init__(self, name: str) -> None:
        self.is_ours = name.startswith("baokit")
        self.calls = self.wrong = 0
        self.errors: Counter[str] = Counter()
        self.longest = 0.0

    def report(self, text: object) -> None:
        """Prints `text` for baokit clients only, whose failures need investigating."""
        if self.is_ours:
            print(text, file=sys.stderr)


async def work(operations: Operations, path: str, tally: Tally, end: asyncio.Event) -> None:
    """Writes, rotates and reads a secret that has no other writer until `end` is set, counting wrong reads."""
    number, possible = 0, {NOTHING}
    while not end.is_set():
        for change in (operations.write, operations.rotate):
            number += 1
            value = str(number)
            # A failed write may still have been applied.
            changed = await call(change(path, value), tally)
            possible = {value} if changed is not FAILED else possible | {value}
            found = await call(operations.read(path), tally)
            if found is FAILED:
                continue
            if found not in possible:
                tally.wrong += 1
                tally.report(f"{path}: read {found}, not {' or '.join(sorted(possible))}")
            else:
                possible = {str(found)}


FAILED = object()


async def call(pending: Any, tally: Tally) -> object:  # noqa: ANN401
    """Awaits a call, records it in `tally` and pauses. Returns its result, or `FAILED` if it raised."""
    tally.calls += 1
    start = time.monotonic()
    try:
        return await pending
    except Exception as error:
        tally.errors[getattr(error, "code", None) or type(error).__name__] += 1
        tally.report(error)
        return FAILED
    finally:
        tally.longest = max(tally.longest, time.monotonic() - start)
        await asyncio.sleep(PAUSE)


async def cluster(folder: str, *words: str) -> str:
    """Runs an ha-cluster command and returns its output."""
    child = await asyncio.create_subprocess_exec(*HA_CLUSTER, "--dir", folder, *words, cwd=ROOT, stdout=subprocess.PIPE)
    output, _ = await child.communicate()
    if child.returncode != 0:
        raise SystemExit(f"ha-cluster {' '.join(words)} failed")
    return output.decode()


async def kill_leader(folder: str) -> str:
    """Kills the leader. Retries up to 60 times, since on a busy machine an election may already be in progress."""
    for _ in range(60):
        with suppress(SystemExit):
            return (await cluster(folder, "kill", "leader")).split(";")[0]
        await asyncio.sleep(1)
    raise SystemExit("the cluster has no leader")


async def measure(folder: str, kills: int) -> dict[str, Tally]:
    await cluster(folder, "up")
    nodes, balancer = [json.loads(await cluster(folder, "env", "--format", "json", *more)) for more in (["--nodes"], [])]
    clients: dict[str, list[Operations]] = {
        "baokit, blocking, the list of nodes": [Blocking(nodes)] * WORKERS,
        "baokit, asyncio, HAProxy": [Asyncio(balancer)] * WORKERS,
        "hvac, HAProxy": [Hvac(balancer) for _ in range(WORKERS)],
    }
    tallies, end = {name: Tally(name) for name in clients}, asyncio.Event()
    load = [
        asyncio.create_task(work(operations, f"load/{name.replace(' ', '-')}/{index}", tallies[name], end))
        for name, workers in clients.items()
        for index, operations in enumerate(workers)
    ]
    for number in range(kills):
        await asyncio.sleep(UPTIME)
        print(f"kill {number + 1} of {kills}: {await kill_leader(folder)}", file=sys.stderr)
        await asyncio.sleep(DOWNTIME)
        await cluster(folder, "up")
    await asyncio.sleep(UPTIME)
    end.set()
    await asyncio.gather(*load)
    return tallies


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0] if __doc__ else None)
    parser.add_argument("--kills", type=int, default=3, help="number of leader kills (default: 3)")
    kills = parser.parse_args().kills
    with tempfile.TemporaryDirectory() as parent:
        folder = str(Path(parent).resolve() / "cluster")
        try:
            tallies = asyncio.run(measure(folder, kills))
        finally:
            with suppress(SystemExit):
                asyncio.run(cluster(folder, "down", "--delete-data"))
    print(f"{'client':36} {'calls':>7} {'errors':>7} {'wrong reads':>12} {'longest call':>13}")
    for name, tally in tallies.items():
        errors = sum(tally.errors.values())
        print(f"{name:36} {tally.calls:7} {errors:7} {tally.wrong:12} {tally.longest:11.1f} s", *tally.errors.items())
    return int(any(tally.errors or tally.wrong for tally in tallies.values() if tally.is_ours))


if __name__ == "__main__":
    sys.exit(main())
