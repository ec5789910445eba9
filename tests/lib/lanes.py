"""Runs suites in parallel. Each suite's output is buffered until it finishes, so that outputs don't interleave."""

from __future__ import annotations

import io
import os
import sys
import threading
from collections import deque
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import suppress
from itertools import chain
from typing import TYPE_CHECKING

from children import end_all

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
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


def beside(waiting: list[str], working: list[str], run_part: Callable[[str], None]) -> None:
    """Runs the mostly idle suites (`waiting`) in one thread, and the CPU-bound ones (`working`) in another at a lower
    priority. When the first thread runs out of suites, it takes more from the end of `working`."""
    output, left = _Output(), deque(working)

    def rest(take: Callable[[], str]) -> Iterator[str]:
        with suppress(IndexError):
            while True:
                yield take()

    def lane(names: Iterable[str], niceness: int) -> None:
        # Child processes inherit the thread's priority.
        os.nice(niceness)
        for name in names:
            output.own.buffer = text = io.StringIO()
            run_part(name)
            output.real.write(text.getvalue())
            output.real.flush()

    pool = ThreadPoolExecutor(2)
    sys.stdout = output
    lanes = pool.submit(lane, chain(waiting, rest(left.pop)), 0), pool.submit(lane, rest(left.popleft), 10)
    try:
        for done in as_completed(lanes):
            done.result()
    except BaseException:
        left.clear()
        end_all()
        raise
    finally:
        pool.shutdown(wait=False)
        sys.stdout = output.real
