"""Calls replicas on a schedule, and turns the results into figures."""

import math
import statistics
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple, Protocol

from replicas import Call, timed

# These reads teach a client that the server is fast, which gives it its shortest time limits.
WARM_UP_READS = 5
# baokit looks up a supplied token once: when it has used it for this many seconds, and for five requests.
TOKEN_LOOKUP_DELAY = 2
# The median latency of a server that has recovered is below this many seconds.
RECOVERED_LATENCY = 1


class Reader(Protocol):
    def read(self) -> None: ...


class Figure(NamedTuple):
    text: str
    is_ok: bool | None = None
    """`None` if the figure has no limit."""


def warm_up(replicas: Sequence[Reader]) -> None:
    """Brings the clients into the state of an application that has been running for a while."""
    for replica in list(replicas) * WARM_UP_READS:
        replica.read()
    time.sleep(TOKEN_LOOKUP_DELAY)
    for replica in replicas:
        replica.read()


def read_until(replica: Reader, first: float, end: float, interval: float) -> list[Call]:
    """Reads on a fixed schedule. A read that is overdue begins when the previous one returns."""
    reads = []
    due = first
    while max(due, time.monotonic()) < end:
        sleep_until(due)
        reads.append(timed(replica.read))
        due += interval
    return reads


def sleep_until(due: float) -> None:
    time.sleep(max(0, due - time.monotonic()))


def failures(name: str, calls: list[Call], limit: int = 0) -> Figure:
    errors = Counter(call.error for call in calls if call.error)
    causes = "".join(f", {count} with {error}" for error, count in errors.items())
    allowed = f" (limit {limit})" if limit else ""
    return Figure(f"{errors.total()} of {len(calls)} {name} failed{causes}{allowed}", bool(calls) and errors.total() <= limit)


def recovery(name: str, calls: list[Call]) -> Iterator[Figure]:
    """Checks that the last calls of a case succeeded, and were fast."""
    median = statistics.median(call.seconds for call in calls) if calls else math.inf
    yield failures(name, calls)
    yield Figure(f"their median is {median:.2f} s", median < RECOVERED_LATENCY)
