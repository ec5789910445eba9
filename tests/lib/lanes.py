"""Runs suites in parallel. Each suite's output is buffered until it finishes, so that outputs don't interleave."""

from __future__ import annotations

import io
import os
import sys
import threading
from collections import deque
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from itertools import chain, takewhile
from typing import TYPE_CHECKING

from children import end_all

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from concurrent.futures import Future
    from typing import TextIO


class _Output(io.TextIOBase):
    """A replacement for sys.stdout that lets each thread buffer its output."""

    def __init__(self) -> None:
        self.real, self.own = sys.stdout, threading.local()

    def write(self, text: str) -> int:
        output: TextIO = getattr(self.own, "buffer", self.real)
        return output.write(text)

    def flush(self) -> None:
        self.real.flush()

    def isatty(self) -> bool:
        return self.real.isatty()


def beside(stages: list[tuple[list[str], list[str]]], background: dict[int, list[str]], run_part: Callable[[str], None]) -> None:
    """Runs one stage after the other, and beside them a lane of `background` suites for each niceness.

    A stage has mostly idle suites, which run in one thread, and CPU-bound ones, which run in another at a lower priority.
    When the first thread runs out of suites, it takes more from the end of the second list.
    """
    output, stopped = _Output(), threading.Event()

    def rest(take: Callable[[], str]) -> Iterator[str]:
        with suppress(IndexError):
            while True:
                yield take()

    def lane(names: Iterable[str], niceness: int) -> None:
        # Child processes inherit the thread's priority.
        os.nice(niceness)
        for name in takewhile(lambda _: not stopped.is_set(), names):
            output.own.buffer = text = io.StringIO()
            run_part(name)
            output.real.write(text.getvalue())
            output.real.flush()

    def start(names: Iterable[str], niceness: int) -> Future[None]:
        # Each lane needs a new thread, because a thread can't raise its priority again.
        pool = ThreadPoolExecutor(1)
        future = pool.submit(lane, names, niceness)
        pool.shutdown(wait=False)
        return future

    sys.stdout = output
    try:
        others = [start(names, niceness) for niceness, names in background.items()]
        for waiting, working in stages:
            left = deque(working)
            for done in as_completed([start(chain(waiting, rest(left.pop)), 0), start(rest(left.popleft), 10)]):
                done.result()
        for other in others:
            other.result()
    except BaseException:
        stopped.set()
        end_all()
        raise
    finally:
        sys.stdout = output.real
