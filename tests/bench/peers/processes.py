"""Starts the benchmark's processes, usually pinned to a core, and talks to them.

A driver reads one job per line, with tabs between client, operation, size, lanes and repeats. It replies with the
seconds that the job took, and the sum of the lengths of the tokens or lists that it read, or of the versions that it wrote.

It keeps a client for each operation and number of lanes, so that a workload doesn't inherit another's connection pool.
"""

import os
import select
import socket
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from children import CannotRun

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

REPLY_LIMIT = 120
# Indexes into the cores that this process may use.
CLIENT_CORE, STUB_CORE = 0, -1
# A nice value.
LOW_PRIORITY = 10
# Seconds. Linux lets an unprivileged user change a session's priority only ten times per second.
AUTOGROUP_PAUSE = 0.15


class Command(NamedTuple):
    words: Sequence[str | Path]
    # The whole environment: the caller's proxies, CAs and runtime options must not apply.
    env: dict[str, str]


class Process:
    def __init__(self, child: subprocess.Popen[str], name: str) -> None:
        self.child, self.name = child, name

    def has_output(self, within: float) -> bool:
        assert self.child.stdout
        return bool(select.select([self.child.stdout], [], [], within)[0])

    def reply(self) -> str:
        assert self.child.stdout
        line: str = self.child.stdout.readline() if self.has_output(REPLY_LIMIT) else ""
        if not line:
            raise CannotRun(f"no reply from {self.name}")
        return line.strip()

    def request(self, *fields: object) -> list[float]:
        print("\t".join(map(str, fields)), file=self.child.stdin, flush=True)
        return [float(word) for word in self.reply().split()]

    def cpu_time(self) -> float:
        return cpu_time(self.child.pid)

    def lower_priority(self) -> None:
        """Lets all other processes go first. The process must have its own session."""
        os.setpriority(os.PRIO_PGRP, self.child.pid, LOW_PRIORITY)
        # Where Linux schedules by session, only the session's priority counts outside it.
        session = Path(f"/proc/{self.child.pid}/autogroup")
        if session.exists():
            time.sleep(AUTOGROUP_PAUSE)
            session.write_text(str(LOW_PRIORITY))

    def peak_memory(self) -> int:
        """Returns the largest resident size so far, in KiB."""
        return int(Path(f"/proc/{self.child.pid}/status").read_text().split("VmHWM:")[1].split()[0])


def cpu_time(pid: int) -> float:
    """Returns the seconds that all threads of a process have run, with the scheduler's precision."""
    # The ID that clock_getcpuclockid(3) returns, which Python doesn't wrap.
    return time.clock_gettime(~pid << 3 | 2)


def wait_for_listener(port: int) -> None:
    for _ in range(600):
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.1)
    raise CannotRun(f"nothing listens on port {port}")


@contextmanager
def started(command: Command, core: int | None = CLIENT_CORE, output: int = subprocess.PIPE) -> Iterator[Process]:
    """Runs a process on one core, or on all of them if `core` is `None`."""
    # The child inherits the core, so a runtime sizes its thread pools for it.
    cores = sorted(os.sched_getaffinity(0))
    os.sched_setaffinity(0, cores if core is None else [cores[core]])
    try:
        # Linux shares the cores equally between sessions. Within one, processes with many threads would starve Node.
        child = subprocess.Popen(
            command.words, env=command.env, text=True, stdin=subprocess.PIPE, stdout=output, start_new_session=core is None
        )
    finally:
        os.sched_setaffinity(0, cores)
    with child:
        try:
            yield Process(child, " ".join(map(str, command.words)))
        finally:
            child.kill()
