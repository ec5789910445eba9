"""Benchmarks baokit against each language's usual client, on a real server and on a stub.

The clients alternate, each in its own process, so that background load affects both equally.
"""

from __future__ import annotations

import json
import os
import platform
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from contextlib import contextmanager
from pathlib import Path
from statistics import mean, median
from typing import TYPE_CHECKING, NamedTuple

import part_flow
import part_wasm
import tools
from children import ROOT, CannotRun, environment, run
from real_server import real_server

if TYPE_CHECKING:
    from collections.abc import Iterator

BENCH = ROOT / "tests" / "bench"
STARTS, ROUNDS, READS = 9, 20, 320
LIMIT = 1800


class Language(NamedTuple):
    """A benchmark for one language: the peer client's name, and a command that takes a client name as last argument."""

    name: str
    peer: str
    command: list[str | Path]
    env: dict[str, str]


def measure() -> dict[str, object]:
    """Returns all figures, in the format of tests/bench/figures.json."""
    if not _npm_package():
        raise CannotRun("the npm package could not be built")
    rust = _rust()
    with tempfile.TemporaryDirectory() as folder, real_server() as openbao:
        _write_secret(openbao)
        with _instant_server(Path(rust.command[0]).with_name("answer"), _answer(openbao)) as instant:
            languages = [rust, *_python(), _javascript(Path(folder))]
            peers = [_compare(language, openbao, instant) for language in languages]
    module = ROOT / "target" / "npm" / "wasm" / "baokit_bg.wasm"
    _, text = run(["node", "-e", part_wasm.BROTLI, module], timeout=60, quiet=True)
    return {"machine": _machine(), "peers": peers, "module": int(text.split()[2])}


def _machine() -> str:
    models = [line.split(": ")[1] for line in Path("/proc/cpuinfo").read_text().splitlines() if line.startswith("model name")]
    return f"{models[0] if models else platform.machine()}, {os.cpu_count()} cores, Linux"


def _npm_package() -> bool:
    """Builds the npm package. Returns whether the build succeeded."""
    tools.rust_target("wasm32-unknown-unknown")
    install = ["npm", "ci", "--prefix", part_wasm.FACE, "--ignore-scripts", "--no-audit", "--no-fund"]
    build = ["cargo", "run", "--locked", "-p", "baokit-wasm-build", "--", "--release"]
    return all(run(it, timeout=LIMIT)[0] == 0 for it in (install, build))


def _rust() -> Language:
    command = ["cargo", "build", "--release", "--locked", "--features", "peers", "--bins"]
    if run(command, timeout=LIMIT, cwd=BENCH)[0] != 0:
        raise CannotRun("tests/bench could not be built")
    program = tools.target_folder(f"--manifest-path={BENCH / 'Cargo.toml'}") / "release" / "read"
    return Language("Rust", "vaultrs", [program], {})


def _python() -> list[Language]:
    if run(["cargo", "build", "--release", "--locked", "-p", "baokit-python"], timeout=LIMIT)[0] != 0:
        raise CannotRun("the Python package could not be built")
    ending = "dylib" if platform.system() == "Darwin" else "so"
    folder = part_flow.package(tools.target_folder() / "release" / f"lib_baokit.{ending}")
    theirs = tools.python_packages(BENCH / "peers" / "requirements.txt")
    path = {"PYTHONPATH": f"{folder}:{theirs}"}
    ways = [("Python", "hvac", "blocking"), ("Python, 8 threads", "hvac", "threads"), ("Python, asyncio", "aiohttp", "tasks")]
    return [Language(name, peer, [sys.executable, BENCH / "peers" / "read.py", way], path) for name, peer, way in ways]


def _javascript(folder: Path) -> Language:
    shutil.copy(BENCH / "peers" / "read.mjs", folder)
    modules = folder / "node_modules"
    modules.mkdir()
    (modules / "baokit").symlink_to(ROOT / "target" / "npm")
    (modules / "node-vault").symlink_to(tools.npm_packages("peers", BENCH / "peers") / "node-vault")
    return Language("JavaScript", "node-vault", ["node", folder / "read.mjs"], {})


def _write_secret(url: str) -> None:
    body = json.dumps({"data": {"user": "app", "token": "x" * 32}}).encode()
    request = urllib.request.Request(f"{url}/v1/secret/data/bench", body, {"X-Vault-Token": "root"})
    urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=5).close()


def _answer(url: str) -> bytes:
    """Returns OpenBao's raw response to a read."""
    host, port = url.removeprefix("http://").split(":")
    last = b"Connection: close\r\n"
    with socket.create_connection((host, int(port)), timeout=5) as connection, connection.makefile("rb") as answer:
        head = f"GET /v1/secret/data/bench HTTP/1.1\r\nHost: {host}\r\nX-Vault-Token: root\r\n"
        connection.sendall(head.encode() + last + b"\r\n")
        return answer.read().replace(last, b"")


@contextmanager
def _instant_server(program: Path, answer: bytes) -> Iterator[str]:
    """Runs a stub server that replays one response, and yields its address."""
    with subprocess.Popen([program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        try:
            assert child.stdin
            assert child.stdout
            child.stdin.write(answer)
            child.stdin.close()
            yield child.stdout.readline().decode().strip()
        finally:
            child.kill()


class _Reader:
    """A benchmark process."""

    def __init__(self, language: Language, client: str, url: str) -> None:
        self.name, began = f"{client} ({language.name})", time.perf_counter()
        settings = {"OPENBAO_URL": url, "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "secret"}
        self.child = subprocess.Popen(
            [*language.command, client], text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env=environment({**settings, **language.env}),
        )
        self._expect("ready")
        self.start = time.perf_counter() - began

    def _expect(self, word: str) -> None:
        assert self.child.stdout
        if self.child.stdout.readline().strip() != word:
            self.end()
            raise CannotRun(f"{self.name} did not say {word}")

    def read(self, count: int) -> tuple[float, float]:
        """Returns the wall time and the CPU time of a batch of reads, in seconds."""
        assert self.child.stdin
        began, busy = time.perf_counter(), self._busy()
        self.child.stdin.write(f"{count}\n")
        self.child.stdin.flush()
        self._expect("done")
        return time.perf_counter() - began, self._busy() - busy

    def _busy(self) -> float:
        # The process name in the second field may contain spaces.
        fields = Path(f"/proc/{self.child.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def memory(self) -> int:
        """Returns the resident memory in KiB."""
        text = Path(f"/proc/{self.child.pid}/status").read_text()
        return int(text.split("VmRSS:")[1].split()[0])

    def end(self) -> None:
        self.child.kill()
        self.child.wait()


def _compare(language: Language, openbao: str, instant: str) -> dict[str, object]:
    """Returns each metric for baokit and for the peer."""
    clients = ["baokit", language.peer]
    starts: dict[str, list[float]] = {client: [] for client in clients}
    for _ in range(STARTS):
        for client in clients:
            reader = _Reader(language, client, openbao)
            starts[client].append(reader.start)
            reader.end()
    readers = {(client, url): _Reader(language, client, url) for url in (openbao, instant) for client in clients}
    try:
        for reader in readers.values():
            reader.read(READS)
        rounds = [{which: reader.read(READS) for which, reader in readers.items()} for _ in range(ROUNDS)]
        memory = [readers[client, openbao].memory() for client in clients]
    finally:
        for reader in readers.values():
            reader.end()

    def time_of_read(url: str) -> list[int]:
        return [round(1e6 * median(it[client, url][0] for it in rounds) / READS) for client in clients]

    return {
        "language": language.name,
        "peer": language.peer,
        "time of a read, µs": time_of_read(openbao),
        "time without OpenBao, µs": time_of_read(instant),
        "processor time of a read, µs": [
            round(1e6 * mean(it[client, openbao][1] for it in rounds) / READS) for client in clients
        ],
        "start to first secret, ms": [round(1e3 * median(starts[client]), 1) for client in clients],
        "memory, MiB": [round(kib / 1024, 1) for kib in memory],
    }
