#!/usr/bin/env python3
"""Times `baokit read` and `baokit run` with 50 secrets beside `bao kv get`, on a real OpenBao over TLS.

    cargo build --release -p baokit-cli && tests/openbao/fetch && tests/bench/command.py target/release/baokit

The commands take turns in shuffled order, so that the machine's load affects them equally. The ratios have no limits.
"""

import argparse
import os
import random
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator

BAO = Path(__file__).resolve().parents[1] / "openbao" / ".servers" / "2.7.2" / "bao"
SECRETS = 50
BASELINE = "bao kv get"
LIMIT = 60


def output(command: list[str], env: dict[str, str], stdin: str = "") -> str:
    done = subprocess.run(command, env=env, input=stdin, capture_output=True, text=True, timeout=LIMIT, check=False)
    if done.returncode != 0:
        sys.exit(f"{' '.join(command[:3])} exited with {done.returncode}: {done.stderr}")
    return done.stdout


@contextmanager
def tls_server(home: Path) -> Iterator[dict[str, str]]:
    """Yields the environment that `bao login` leaves: an address, a CA, and a token in `~/.vault-token`."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    env = {"PATH": os.environ["PATH"], "HOME": str(home)}
    options = ["-dev-tls", f"-dev-tls-cert-dir={home}", f"-dev-listen-address={address}", "-dev-root-token-id=root"]
    log = home / "server.log"
    with log.open("w") as file, subprocess.Popen([BAO, "server", *options], env=env, stdout=file, stderr=file) as server:
        try:
            deadline = time.monotonic() + LIMIT
            while "Root Token:" not in log.read_text():
                if server.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"OpenBao didn't start:\n{log.read_text()}")
                time.sleep(0.1)
            (ca,) = home.glob("*-ca.pem")
            yield {**env, "BAO_ADDR": f"https://{address}", "BAO_CACERT": str(ca)}
        finally:
            server.kill()


def measure(baokit: str, rounds: int, home: Path, env: dict[str, str]) -> dict[str, list[float]]:
    """Returns each command's seconds in each round, and checks every output."""
    numbers = range(SECRETS)
    for number in numbers:
        output([baokit, "write", f"openbao+kv2://secret/app/{number}"], env, f'{{"key": "value-{number}"}}')
    env_file = home / "app.env"
    env_file.write_text("".join(f"SECRET_{number}=openbao+kv2://secret/app/{number}#key\n" for number in numbers))
    commands = {
        BASELINE: ([str(BAO), "kv", "get", "-mount=secret", "-field=key", "app/0"], ["value-0"]),
        "baokit read": ([baokit, "read", "openbao+kv2://secret/app/0#key"], ["value-0"]),
        f"baokit run, {SECRETS} secrets": (
            [baokit, "run", "--env-file", str(env_file), "--", "printenv", *(f"SECRET_{number}" for number in numbers)],
            [f"value-{number}" for number in numbers],
        ),
    }
    times: dict[str, list[float]] = {name: [] for name in commands}
    for _ in range(1 + rounds):
        for name in random.sample(list(commands), len(commands)):
            command, expected = commands[name]
            start = time.perf_counter()
            text = output(command, env)
            times[name].append(time.perf_counter() - start)
            if text.split() != expected:
                sys.exit(f"{name} printed {text!r}")
    # The first round warms the page cache.
    return {name: seconds[1:] for name, seconds in times.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("baokit", type=Path, help="the binary, or the wheel's console script")
    parser.add_argument("--rounds", type=int, default=50, help="2 to 10,000; default: 50")
    given = parser.parse_args()
    if not 2 <= given.rounds <= 10_000:
        parser.error("--rounds must be from 2 to 10,000")
    with tempfile.TemporaryDirectory() as home, tls_server(Path(home)) as env:
        times = measure(str(given.baokit.absolute()), given.rounds, Path(home), env)
    print(f"{'command':<24} {'median':>9}  ratio to {BASELINE} (quartiles of {given.rounds} rounds)")
    for name, seconds in times.items():
        low, median, high = statistics.quantiles(own / bao for own, bao in zip(seconds, times[BASELINE], strict=True))
        print(f"{name:<24} {statistics.median(seconds) * 1000:6.1f} ms  {median:.2f} ({low:.2f} to {high:.2f})")


if __name__ == "__main__":
    main()
