"""The `leaks` suite: closed clients leave nothing behind.

The Python and Java programs in tests/leaks take numbers of clients as their arguments. After each batch, they print a JSON
object with some of the keys of `GROWTH`. Node's program has its own limits, since it also measures the WebAssembly memory.
"""

import json
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path

import built
import jvm
import part_flow
import part_uniffi
import part_wasm
from children import ROOT, run
from report import Part

FOLDER = ROOT / "tests" / "leaks"
WARM_UP = 2_000
CLIENTS = 10_000
RUN_LIMIT = 900
# The allowed growth, with memory in KiB. Allocators, compilers and thread pools need some slack.
GROWTH = {"resident": 8192, "heap": 1024, "threads": 4, "descriptors": 2}
# The whole heap is resident from the start, so that only native memory can grow.
FIXED_HEAP = ["-Xms64m", "-Xmx64m", "-XX:+AlwaysPreTouch"]


def leaks(part: Part) -> None:
    """10,000 clients that are created, used and closed leave memory, threads and descriptors level"""
    _measure(part, "Python", ["env", f"PYTHONPATH={part_flow.debug_package()}", sys.executable, FOLDER / "clients.py"])
    node = ["node", "--expose-gc", FOLDER / "node.mjs", str(CLIENTS), part_wasm.package(part)]
    part.check("Node", [built.program("baokit-devserver"), *node], timeout=RUN_LIMIT)
    jvm.install_jar()
    with part_uniffi.java_app(part) as (_, jars), tempfile.TemporaryDirectory() as classes:
        part.require("javac", ["javac", "-cp", ":".join(map(str, jars)), "-d", classes, FOLDER / "Clients.java"])
        _measure(part, "JVM", [*jvm.java(Path(classes), *jars), *FIXED_HEAP, "Clients"])


def _measure(part: Part, name: str, command: Sequence[str | Path]) -> None:
    """Runs a program on the dev server, and compares its resources after the warm-up and at the end."""
    status, output = run([built.program("baokit-devserver"), *command, str(WARM_UP), str(CLIENTS)], timeout=RUN_LIMIT, quiet=True)
    samples = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
    if status != 0 or len(samples) != 2:
        part.verdict(name, f"exit status {status}\n{output[-2000:]}")
        return
    before, after = samples
    for key in before:
        unit = " KiB" if key in ("resident", "heap") else ""
        print(f"{name}, {key}: {before[key]:,} -> {after[key]:,}{unit}", flush=True)
        growth = after[key] - before[key]
        part.verdict(f"{name}, {key}", growth > GROWTH[key] and f"it grew by {growth:,}{unit}, but the limit is {GROWTH[key]:,}")
