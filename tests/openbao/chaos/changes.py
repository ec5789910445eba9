"""Adds, replaces and removes nodes, upgrades a cluster and changes its CA, while clients in Rust, Python and JavaScript
read, write and rotate secrets.

No client may see an error, and the cluster must hold every acknowledged write at the end. Prints timings for each command
and client. See README.md in this directory for the build steps.
"""

import asyncio
import itertools
import json
import os
import shutil
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import suppress
from pathlib import Path

from baokit import AsyncClient

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
CARGO = ["cargo", "run", "-q", "-p"]
HA_CLUSTER = os.environ.get("HA_CLUSTER", " ".join([*CARGO, "ha-cluster", "--"])).split()
RUST_CLIENT = os.environ.get("RUST_CLIENT", " ".join([*CARGO, "chaos", "--example", "client"])).split()
NPM_PACKAGE = Path(os.environ.get("NPM_PACKAGE", ROOT / "target" / "npm"))
# Rotate the CA early: clients only need it for new connections, which the later changes force them to open.
CHANGES = ["add", "rotate-certs", "replace leader", "remove node-1", "upgrade --version 2.7.2"]
# The pause between a client's calls, which leaves CPU time for the cluster.
PAUSE = 0.1
# OpenBao keeps ten versions of a secret. Staying within that lets us verify every write at the end.
VERSIONS = 10
# Well above the client's own 30 s deadline, to detect a client that hangs.
TIMEOUT = 120


class CheckFailed(Exception):
    """Raised when a client, a cluster command or a consistency check fails."""


class History:
    """All acknowledged writes: secret, version, key and value."""

    def __init__(self) -> None:
        self.written: defaultdict[str, dict[int, tuple[str, str]]] = defaultdict(dict)
        self._shared = itertools.count()

    def shared(self) -> str:
        """Returns the path for the next write to a shared secret, moving to a new secret every `VERSIONS` calls."""
        return f"changes/shared/{next(self._shared) // VERSIONS}"

    def add(self, path: str, version: int, key: str, value: str) -> None:
        other = self.written[path].setdefault(version, (key, value))
        if other != (key, value):
            raise CheckFailed(f"{path}: version {version} was reported for {other} and for {(key, value)}")

    async def compare(self, client: AsyncClient) -> int:
        """Checks that the cluster holds exactly the acknowledged writes, and returns how many there are."""
        secrets = iter(self.written.items())

        async def some() -> None:
            for path, versions in secrets:
                uri = f"openbao+kv2://secret/{path}"
                newest = (await client.versions(uri)).current_version
                if sorted(versions) != list(range(1, newest + 1)):
                    raise CheckFailed(f"{path}: {newest} versions are stored, but {sorted(versions)} were acknowledged")
                for version, (key, value) in versions.items():
                    found = (await client.read(f"{uri}#{key}?version={version}")).expose_str()
                    if found != value:
                        raise CheckFailed(f"{path}, version {version}: {key} is {found}, but {value} was written")

        await asyncio.gather(*(some() for _ in range(8)))
        return sum(map(len, self.written.values()))


class Worker:
    """A client running in a subprocess."""

    def __init__(self, name: str, process: asyncio.subprocess.Process, history: History) -> None:
        self.name, self.process, self.history = name, process, history
        self.calls, self.longest = 0, 0.0

    async def call(self, operation: str, path: str, key: str, value: str = "") -> tuple[int, str]:
        """Runs an operation in the client. Returns the version and the value."""
        line = f"{operation} openbao+kv2://secret/{path}#{key} {value}".rstrip()
        start = time.monotonic()
        stdin, stdout = self.process.stdin, self.process.stdout
        assert stdin and stdout
        stdin.write(f"{line}\n".encode())
        try:
            response = (await asyncio.wait_for(stdout.readline(), TIMEOUT)).decode().split()
        except TimeoutError:
            raise CheckFailed(f"{self.name}: no response to {line} within {TIMEOUT} s") from None
        if len(response) != 2:
            raise CheckFailed(f"{self.name}: {line} failed after {time.monotonic() - start:.1f} s; see the error above")
        self.calls += 1
        self.longest = max(self.longest, time.monotonic() - start)
        await asyncio.sleep(PAUSE)
        return int(response[0]), response[1]

    async def change(self, operation: str, path: str, key: str, value: str) -> None:
        """Writes or rotates a value, records it in the history, and checks that an immediate read returns it."""
        version, _ = await self.call(operation, path, key, value)
        self.history.add(path, version, key, value)
        found, now = await self.call("read", path, key)
        if now != value or found < version:
            raise CheckFailed(f"{self.name}: {path}#{key} is {now} (version {found}), expected {value} (version {version})")

    async def work(self, end: asyncio.Event) -> None:
        key = self.name.replace(" ", "-")
        for number in itertools.count():
            if end.is_set():
                return
            own = f"changes/{key}/{number // (VERSIONS // 2)}"
            await self.change("write", own, key, f"written-{number}")
            await self.change("rotate", own, key, f"rotated-{number}")
            # Rotation fails on a concurrent write, so the shared secret only gets plain writes.
            await self.change("write", self.history.shared(), key, f"shared-{number}")


async def cluster(folder: Path, command: str) -> str:
    """Runs an ha-cluster command and returns its output."""
    words = [*HA_CLUSTER, *command.split(), "--dir", str(folder)]
    child = await asyncio.create_subprocess_exec(*words, cwd=ROOT, stdout=asyncio.subprocess.PIPE)
    output, _ = await child.communicate()
    if child.returncode != 0:
        raise CheckFailed(f"ha-cluster {command} failed; see the error above")
    return output.decode()


async def start(folder: Path, history: History) -> list[Worker]:
    """Starts two clients per language: one for the load balancer, and one for the node list."""
    project = folder.with_name("project")
    # Equivalent to `npm install`, since the package has no dependencies.
    shutil.copytree(NPM_PACKAGE, project / "node_modules" / "baokit")
    shutil.copy(HERE / "examples" / "client.mjs", project)
    programs = {
        "Rust": RUST_CLIENT,
        "Python": [sys.executable, str(HERE / "examples" / "client.py")],
        "JavaScript": ["node", str(project / "client.mjs")],
    }
    workers = []
    for reach, options in {"HAProxy": "", "nodes": " --nodes"}.items():
        env = os.environ | json.loads(await cluster(folder, f"env --format json{options}"))
        for language, program in programs.items():
            pipe = asyncio.subprocess.PIPE
            process = await asyncio.create_subprocess_exec(*program, cwd=ROOT, env=env, stdin=pipe, stdout=pipe)
            workers.append(Worker(f"{language} {reach}", process, history))
    return workers


async def change_everything(folder: Path) -> None:
    await cluster(folder, "up --version 2.6.2")
    history, end = History(), asyncio.Event()
    workers = await start(folder, history)
    load = asyncio.gather(*(worker.work(end) for worker in workers))
    times = []
    try:
        for change in CHANGES:
            begin = time.monotonic()
            await cluster(folder, change)
            times.append((change, time.monotonic() - begin))
            if load.done():  # A client failed.
                break
        end.set()
        await load
    finally:
        load.cancel()
        await asyncio.gather(load, return_exceptions=True)
        for worker in workers:
            with suppress(ProcessLookupError):
                worker.process.terminate()
            await worker.process.wait()
    async with AsyncClient.from_env(json.loads(await cluster(folder, "env --format json"))) as client:
        count = await history.compare(client)
    for change, seconds in times:
        print(f"{change:24} {seconds:5.1f} s")
    print(f"\n{'client':24} {'calls':>6} {'longest':>9}")
    for worker in workers:
        print(f"{worker.name:24} {worker.calls:6} {worker.longest:7.1f} s")
    print(f"\n{count} acknowledged writes, all of them stored; no errors")


def main() -> int:
    with tempfile.TemporaryDirectory() as parent:
        folder = Path(parent).resolve() / "cluster"
        try:
            asyncio.run(change_everything(folder))
        except CheckFailed as failure:
            print(f"failure: {failure}", file=sys.stderr)
            return 1
        finally:
            with suppress(CheckFailed):
                asyncio.run(cluster(folder, "down --delete-data"))
    return 0


if __name__ == "__main__":
    sys.exit(main())
