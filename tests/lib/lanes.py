"""Runs suites in parallel."""

import os
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor, as_completed
from contextlib import suppress
from itertools import chain, takewhile

from children import end_all

FIRST = "before all others"
IDLE = "mostly waits for servers"
BUSY = "CPU-bound, so it runs beside the idle suites at a lower priority"
LAST = "after those two lanes, whose packages and reports it uses"
FILLER = "beside the last suites, since no other needs its results"
LIGHT = "needs so little CPU time that it runs beside all others"
BACKGROUND = "has its own build folder and measures no time, so it runs at the lowest priority"
SERIAL = "alone at the end, since it shares folders with others or needs a quiet machine"


def schedule(lanes: dict[str, str], run_part: Callable[[str], None]) -> None:
    """Runs the suites, which `lanes` maps to their lanes. They run in parallel only if some are idle and some are busy."""

    def names(lane: str) -> list[str]:
        return [name for name in lanes if lanes[name] == lane]

    is_parallel = (names(IDLE) or names(LIGHT)) and names(BUSY)
    for name in names(FIRST) if is_parallel else lanes:
        run_part(name)
    if is_parallel:
        _beside([(names(IDLE), names(BUSY)), (names(LAST), names(FILLER))], {0: names(LIGHT), 19: names(BACKGROUND)}, run_part)
        for name in names(SERIAL):
            run_part(name)


def _beside(stages: list[tuple[list[str], list[str]]], background: dict[int, list[str]], run_part: Callable[[str], None]) -> None:
    """Runs one stage after the other, and beside them a lane of `background` suites for each niceness.

    When a stage's first lane runs out of suites, it takes more from the end of the second.
    """
    stopped = threading.Event()

    def rest(take: Callable[[], str]) -> Iterator[str]:
        with suppress(IndexError):
            while True:
                yield take()

    def lane(names: Iterable[str], niceness: int) -> None:
        # Child processes inherit the thread's priority.
        os.nice(niceness)
        for name in takewhile(lambda _: not stopped.is_set(), names):
            run_part(name)

    def start(names: Iterable[str], niceness: int) -> Future[None]:
        # Each lane needs a new thread, because a thread can't raise its priority again.
        pool = ThreadPoolExecutor(1)
        future = pool.submit(lane, names, niceness)
        pool.shutdown(wait=False)
        return future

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
