"""Stops every process that a run leaves behind.

Killing a child's process group misses servers that have their own, such as the nodes of ha-cluster and the children of a
nested runner. Linux can hand such orphans to an ancestor instead of to init. On other systems, they keep running.
"""

import ctypes
import os
import signal
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from types import FrameType
from typing import NamedTuple

PR_SET_PDEATHSIG = 1
PR_SET_CHILD_SUBREAPER = 36
FORWARDED = {signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT}
REPEAT_SECONDS = 1

Handler = Callable[[int, FrameType | None], object]


class Child(NamedTuple):
    pid: int
    name: str
    is_running: bool


def stop_at_exit() -> None:
    """Forks, and returns in the child. The parent adopts all orphans, and kills them when the child has exited.

    Call it before starting a thread or printing anything.
    """
    if sys.platform != "linux" or ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        return
    # In `tests/run > >(tee log)`, the shell has started `tee` as a child of this process.
    inherited = {child.pid for child in _children()}
    awaited = FORWARDED | {signal.SIGCHLD}
    previous = signal.pthread_sigmask(signal.SIG_BLOCK, awaited)
    runner = os.fork()
    if runner == 0:
        # The parent can't forward SIGKILL.
        ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)
        return

    while (status := _reap(runner)) is None:
        received = signal.sigwaitinfo(awaited)
        if received.si_signo in FORWARDED:
            os.kill(runner, received.si_signo)

    if names := _kill_descendants(inherited):
        # The terminal may be gone.
        with suppress(OSError):
            print(f"stopped what was still running: {', '.join(sorted(names))}", file=sys.stderr)
    sys.exit(status if status >= 0 else 128 - status)


def without_repeats(handler: Handler) -> Handler:
    """Wraps a signal handler so that it ignores an immediate repeat, which would interrupt the cleanup.

    A signal to the process group, such as Ctrl-C, reaches the runner twice: directly, and forwarded by its parent.
    """
    ignore_until = 0.0

    def handle(number: int, frame: FrameType | None) -> None:
        nonlocal ignore_until
        if time.monotonic() >= ignore_until:
            ignore_until = time.monotonic() + REPEAT_SECONDS
            handler(number, frame)

    return handle


def _reap(runner: int) -> int | None:
    """Collects the children that have exited, as init would. Returns the runner's status if it is among them."""
    while True:
        pid, status = os.waitpid(-1, os.WNOHANG)
        if pid == 0:
            return None
        if pid == runner:
            return os.waitstatus_to_exitcode(status)


def _kill_descendants(inherited: set[int]) -> set[str]:
    """Kills one generation after the other, since each kill hands this process new orphans. Returns their names."""
    names = set()
    foreign = set(inherited)
    while children := [child for child in _children() if child.pid not in foreign]:
        for child in children:
            try:
                os.kill(child.pid, signal.SIGKILL)
            except PermissionError:
                # It was started with sudo.
                foreign.add(child.pid)
        killed = [child for child in children if child.pid not in foreign]
        # In any order, because the init of a PID namespace exits only after its other processes were collected.
        for _ in killed:
            os.wait()
        names |= {child.name for child in killed if child.is_running}
    return names


def _children() -> Iterator[Child]:
    for file in Path("/proc").glob("[0-9]*/stat"):
        # A process may exit during the search.
        with suppress(OSError):
            # The format is `pid (name) state parent …`, and the name may contain anything.
            name, _, fields = file.read_text(errors="replace").partition("(")[2].rpartition(")")
            state, parent = fields.split()[:2]
            if int(parent) == os.getpid():
                yield Child(int(file.parent.name), name, is_running=state != "Z")
