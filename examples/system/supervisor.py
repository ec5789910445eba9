"""Runs child processes, and stops them when the command ends for any reason."""

import os
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import IO

ROOT = Path(__file__).resolve().parents[2]
SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)
# Servers inherit only these, so that the user's own OPENBAO_… or proxy variables can't redirect them.
BASE_ENV = {name: os.environ[name] for name in ("PATH", "HOME", "HAPROXY_BIN") if name in os.environ}
START_TIMEOUT = 60
STOP_TIMEOUT = 15

Command = Sequence[str | Path]


class Failure(Exception):
    """An error whose message is meant for the user."""


def exit_on_signals() -> None:
    """Turns a signal into `SystemExit`, so that the `with` blocks clean up."""

    def stop(number: int, _: object) -> None:
        ignore_signals()
        raise SystemExit(128 + number)

    for number in SIGNALS:
        # `nohup` ignores SIGHUP on purpose.
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, stop)


def ignore_signals() -> None:
    """Keeps a further Ctrl-C from interrupting the cleanup."""
    for number in SIGNALS:
        signal.signal(number, signal.SIG_IGN)


@contextmanager
def spawn(command: Command, env: Mapping[str, str], output: IO[str] | None) -> Iterator[subprocess.Popen[bytes]]:
    """Starts a process in its own process group, and stops that group afterwards."""
    child = subprocess.Popen(
        command, cwd=ROOT, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
    )
    try:
        yield child
    finally:
        # The group can outlive its first process: workerd keeps running if start.js crashes.
        with suppress(ProcessLookupError):
            os.killpg(child.pid, signal.SIGTERM)
        try:
            child.wait(STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            os.killpg(child.pid, signal.SIGKILL)
            child.wait()


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


class Supervisor:
    """Owns the servers of one run. Each writes to `NAME.log` in `folder`."""

    def __init__(self, folder: Path, cleanup: ExitStack) -> None:
        self.folder = folder
        self.cleanup = cleanup
        self.servers: dict[str, subprocess.Popen[bytes]] = {}

    def log(self, name: str) -> Path:
        return self.folder / f"{name}.log"

    def run(self, name: str, command: Command, env: Mapping[str, str]) -> None:
        """Runs a command to completion."""
        with self.log(name).open("a") as log, spawn(command, BASE_ENV | dict(env), log) as child:
            if child.wait() != 0:
                raise Failure(f"{name} failed with status {child.returncode}")

    def start[T](self, name: str, command: Command, env: Mapping[str, str], probe: Callable[[], T | None]) -> T:
        """Starts a server, and returns the first true result of `probe`."""
        with self.log(name).open("a") as log:
            self.servers[name] = self.cleanup.enter_context(spawn(command, BASE_ENV | dict(env), log))
        return self.wait(f"{name} is not ready", probe)

    def wait[T](self, problem: str, probe: Callable[[], T | None]) -> T:
        """Returns the first true result of `probe`, which may fail to connect until then."""
        deadline = time.monotonic() + START_TIMEOUT
        while time.monotonic() < deadline:
            self.require_running()
            with suppress(OSError):
                if result := probe():
                    return result
            time.sleep(0.2)
        raise Failure(f"{problem} after {START_TIMEOUT} s")

    def require_running(self) -> None:
        for name, server in self.servers.items():
            if server.poll() is not None:
                raise Failure(f"{name} exited with status {server.returncode}")

    def log_excerpts(self) -> str:
        """Returns the last lines of each log, except for the cluster's credential."""
        lines = []
        for log in sorted(self.folder.glob("*.log")):
            shown = [line for line in log.read_text(errors="replace").splitlines() if not line.startswith("export ")]
            lines += [f"--- {log.name}", *(line[:400] for line in shown[-8:])]
        return "\n".join(lines)
