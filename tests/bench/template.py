#!/usr/bin/env python3
"""Times `baokit inject` for 10 MB with 10,000 placeholders, and for a tenth of that, on the in-memory server.

    cargo build --release -p baokit-cli && tests/bench/template.py target/release/baokit

Every placeholder names another key. It fails if the ratio exceeds 20; a quadratic cost would make it 100.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

SIZES = (1_000, 10_000)
LINE = 1_000
MAX_RATIO = 20
LIMIT = 600


def prepare(baokit: str, env: dict[str, str], folder: Path, count: int, keys: int) -> tuple[Path, bytes]:
    """Stores `count` values in secrets of `keys` keys. Returns a template for them, and its expected result."""
    prefix = f"openbao+kv2://secret/{count}-{keys}/"
    secrets: dict[str, dict[str, str]] = {}
    template, expected = [], []
    for number in range(count):
        secrets.setdefault(f"s{number // keys}", {})[f"k{number}"] = f"value/{number}"
        placeholder = f"{{{{ {prefix}s{number // keys}#k{number} | url }}}}\n"
        text = "{{ .Other }} { text } ".ljust(LINE - len(placeholder), "x")
        template.append(text + placeholder)
        expected.append(f"{text}value%2F{number}\n")
    command = [baokit, "import", prefix, "--format=json"]
    subprocess.run(command, input=json.dumps(secrets).encode(), env=env, capture_output=True, timeout=LIMIT, check=True)
    path = folder / f"{count}-{keys}.tpl"
    path.write_text("".join(template))
    return path, "".join(expected).encode()


def seconds(baokit: str, env: dict[str, str], template: Path, expected: bytes) -> float:
    start = time.perf_counter()
    output = subprocess.check_output([baokit, "inject", template], env=env, timeout=LIMIT)
    elapsed = time.perf_counter() - start
    if output != expected:
        sys.exit(f"{template.name} gave a wrong result")
    return elapsed


def measure(baokit: str, env: dict[str, str], rounds: int) -> float:
    """Prints the medians, and returns the highest ratio."""
    ratios: list[float] = []
    print(f"{'keys per secret':<16} {'1 MB':>10} {'10 MB':>10}  ratio")
    with tempfile.TemporaryDirectory() as folder:
        for keys in (10, 250):
            cases = [prepare(baokit, env, Path(folder), count, keys) for count in SIZES]
            # The sizes take turns, so that the machine's load affects them equally.
            times = [[seconds(baokit, env, *case) for case in cases] for _ in range(rounds)]
            small, large = map(statistics.median, zip(*times, strict=True))
            ratios.append(large / small)
            print(f"{keys:<16} {small * 1000:7.0f} ms {large * 1000:7.0f} ms  {large / small:.1f}")
    return max(ratios)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("baokit", type=os.path.abspath, help="the binary, or the wheel's console script")
    parser.add_argument("--rounds", type=int, default=11, help="1 to 1,000; default: 11")
    given = parser.parse_args()
    if not 1 <= given.rounds <= 1_000:
        parser.error("--rounds must be from 1 to 1,000")
    with subprocess.Popen([given.baokit, "dev-server"], env={}, stdout=subprocess.PIPE, text=True) as server:
        try:
            address = server.stdout.readline().removeprefix("listening on ").strip() if server.stdout else ""
            if not address:
                sys.exit("the in-memory server didn't start")
            ratio = measure(given.baokit, {"BAO_ADDR": address, "BAO_TOKEN": "root"}, given.rounds)
        finally:
            server.kill()
    if ratio > MAX_RATIO:
        sys.exit(f"ten times the template took {ratio:.0f} times as long")


if __name__ == "__main__":
    main()
