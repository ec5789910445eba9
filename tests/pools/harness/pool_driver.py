"""Sends queries to a driver, and records their results. ../README.md describes the protocol."""

import select
import signal
import subprocess
import sys
import time
from contextlib import suppress
from typing import IO, TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from threading import Event

# The seconds between two batches, and after a failed one.
PAUSE, RETRY_PAUSE = 0.1, 0.2
# Well above the client's own 30 s deadline, to detect a driver that hangs.
TIMEOUT = 120
# A pool has recovered once this many batches in a row succeed, which reaches all of its connections.
STREAK = 8


class Recovery(NamedTuple):
    seconds: float
    failures: int


class Driver:
    """A running driver, which has the database role `role` to itself."""

    def __init__(
        self, name: str, role: str, command: list[str], env: dict[str, str], pool_timeout: int = 30, log: IO[str] | None = None
    ) -> None:
        self.name, self.role = name, role
        self.users: set[str] = set()
        self.batches = self.failures = 0
        self.longest = 0.0
        self.recoveries: list[Recovery] = []
        env = env | {"POOL_TIMEOUT": str(pool_timeout)}
        self._process = subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, bufsize=0)

    def batch(self, line: str) -> str | None:
        """Runs one batch, and returns its error."""
        stdin, stdout = self._process.stdin, self._process.stdout
        assert stdin and stdout
        with suppress(BrokenPipeError):
            stdin.write(f"{line}\n".encode())
        self._process.send_signal(signal.SIGCONT)
        if not select.select([stdout], [], [], TIMEOUT)[0]:
            raise SystemExit(f"{self.name}: no response within {TIMEOUT} s")
        match stdout.readline().decode().split():
            case ["ok", first, second]:
                self.users |= {first, second}
                return None
            case ["error", *message]:
                return " ".join(["error", *message])
            case other:
                raise SystemExit(f"{self.name}: expected ok or error, but got {other or 'the end of its output'}")

    def freeze(self) -> None:
        """Stops the process until the next batch, which it then finds waiting."""
        self._process.send_signal(signal.SIGSTOP)

    def load(self, end: Event) -> None:
        """Runs batches until `end` is set."""
        while not end.wait(PAUSE):
            self.batches += 1
            # Every other user keeps its connections, so that the pool has to retire them itself.
            reconnect = len(self.users) % 2 == 0 and self.batches % 5 == 0
            start = time.monotonic()
            error = self.batch("reconnect" if reconnect else "query")
            self.longest = max(self.longest, time.monotonic() - start)
            if error:
                self.failures += 1
                print(f"{time.strftime('%X')} {self.name}: {error}", file=sys.stderr)

    def recover(self) -> None:
        """Runs batches after a revocation, and records when they stopped failing."""
        start, seconds, failures, streak = time.monotonic(), 0.0, 0, 0
        while streak < STREAK:
            error = self.batch("query")
            if error and time.monotonic() - start > TIMEOUT:
                raise SystemExit(f"{self.name} did not recover from the revocation: {error}")
            failures, streak = (failures + 1, 0) if error else (failures, streak + 1)
            if streak == 1:
                seconds = time.monotonic() - start
            time.sleep(RETRY_PAUSE if error else PAUSE)
        self.recoveries.append(Recovery(seconds, failures))

    def close(self) -> None:
        self._process.communicate(timeout=TIMEOUT)
        if self._process.returncode != 0:
            raise SystemExit(f"{self.name} exited with {self._process.returncode}")

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()
