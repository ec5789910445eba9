"""Runs observers on gevent's thread. Its locks, which an observer may use, lose wakeups if another thread releases them."""

import sys
from collections import deque
from collections.abc import Callable
from typing import Any

# How long one of our threads waits for a result. It must give up before the exit hook in src/run.rs stops waiting for it.
_TIMEOUT = 0.5

_hub: Any = None
_jobs: deque[Callable[[], object]] = deque()
_is_draining = False


def use_current_hub() -> None:
    """Selects the calling thread's hub, if gevent has patched threading. The main hub is never replaced."""
    global _hub
    monkey = sys.modules.get("gevent.monkey")
    if monkey and monkey.is_module_patched("threading") and (_hub is None or _hub.loop is None or not _hub.main_hub):
        _hub = sys.modules["gevent"].get_hub()


def is_in_use() -> bool:
    return _hub is not None and _hub.loop is not None


def submit(job: Callable[[], object]) -> None:
    """Queues `job`, from any thread. Jobs run in order."""
    _jobs.append(job)
    _hub.loop.run_callback_threadsafe(sys.modules["gevent"].spawn, drain)


def call(job: Callable[[], object]) -> object:
    """Like `submit`, and returns the result, or `None` if the hub is too busy."""
    done, result = sys.modules["gevent.monkey"].get_original("_thread", "allocate_lock")(), None

    def run() -> None:
        nonlocal result
        try:
            result = job()
        finally:
            done.release()

    done.acquire()
    submit(run)
    done.acquire(timeout=_TIMEOUT)
    return result


def drain() -> None:
    """Runs the queued jobs, unless another greenlet is doing so."""
    global _is_draining
    if _jobs and not _is_draining and sys.modules["gevent"].get_hub() is _hub:
        _is_draining = True
        try:
            while _jobs:
                _jobs.popleft()()
        finally:
            _is_draining = False
