"""Runs the callbacks that the application passes as `token`, `login`, `jwt` and `dpop_signer`."""

import asyncio
import os
import sys
import weakref
from _thread import LockType, allocate_lock, start_new_thread
from collections.abc import Awaitable, Callable
from contextlib import suppress
from inspect import isawaitable
from time import monotonic

from ._baokit import SecretValue
from ._frames import clears_frames

Reply = Callable[[object, str], None]
IsAwaited = Callable[[], bool]

# For how many seconds a run can be joined. After that, the function is presumed to hang.
JOIN_LIMIT = 15
# How often, in seconds, a joined run is checked for its age and for a stopped event loop.
_CHECK_INTERVAL = 0.25


def start(function: Callable[..., None], *arguments: object) -> None:
    """Runs `function` on a native thread that doesn't block interpreter exit."""
    gevent = sys.modules.get("gevent.monkey")
    start_thread = gevent.get_original("_thread", "start_new_thread") if gevent else start_new_thread
    start_thread(function, arguments)


def _native_lock() -> LockType:
    gevent = sys.modules.get("gevent.monkey")
    allocate: Callable[[], LockType] = gevent.get_original("_thread", "allocate_lock") if gevent else allocate_lock
    return allocate()


def _is_stopped(loop: asyncio.AbstractEventLoop | None) -> bool:
    return loop is not None and not loop.is_running()


class Causes(dict[str, BaseException]):
    """The latest exception of a client's callbacks for each failure reason."""

    failures = 0
    _is_closed = False

    def record(self, reason: str, error: BaseException) -> None:
        self.failures += 1
        if not self._is_closed:
            self[reason] = error

    def close(self) -> None:
        """Releases the exceptions, and ignores those of callbacks that are still running."""
        self._is_closed = True
        self.clear()


class Joiner:
    """A call that waits for a run that another call started."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None, reply: Reply, is_awaited: IsAwaited) -> None:
        self.loop = loop
        self.reply = reply
        self.is_awaited = is_awaited
        self.has_started_over = False
        self.unfinished_runs = 1

    def can_start_over(self) -> bool:
        return not self.has_started_over and self.is_awaited()


class Run:
    """One invocation of the application's function."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None) -> None:
        # The event loop of the call that started it. Blocking calls have none.
        self.loop = loop
        self.is_async = False
        self.is_watched = False
        self.is_finished = False
        self.joiners: list[Joiner] = []
        self._process = os.getpid()
        self._started = monotonic()

    def is_joinable(self) -> bool:
        """Returns `False` if the run may never finish."""
        return self._process == os.getpid() and not self.is_stranded() and not self.is_overdue()

    def is_stranded(self) -> bool:
        return self.is_async and _is_stopped(self.loop)

    def is_overdue(self) -> bool:
        return monotonic() - self._started >= JOIN_LIMIT


class Callback:
    """A plain or async function of the application. Its exceptions are stored in `causes`, by failure reason."""

    returns: type
    raised: str
    returned: str

    def __init__(self, function: Callable[..., object], causes: Causes | None) -> None:
        self._function: Callable[..., object] | None = function
        # The garbage collector doesn't always see Rust's reference to this object, so a strong one would pin the exceptions.
        self._causes = (lambda: None) if causes is None else weakref.ref(causes)

    def __call__(
        self, data: bytes | None, loop: asyncio.AbstractEventLoop | None, reply: Reply, is_awaited: IsAwaited = lambda: True
    ) -> None:
        """Starts calling the function on a new thread."""
        self._start(() if data is None else (data,), Run(loop), reply)

    def close(self) -> None:
        """Releases the function. A call that is running continues."""
        self._function = None

    def _start(self, arguments: tuple[bytes, ...], run: Run, reply: Reply) -> None:
        try:
            start(self._run, arguments, run, reply)
        except RuntimeError as error:
            reply(None, f"could not start a thread: {error}")

    def _run(self, arguments: tuple[bytes, ...], run: Run, reply: Reply) -> None:
        """Passes the result or a failure reason to `reply`. Omits exception messages, which may contain the token."""
        causes = self._causes()
        if causes is None:
            causes = Causes()
        try:
            self._call(arguments, run, reply, causes)
        except BaseException as error:
            reason = self.raised.format(type(error).__name__)
            causes.record(reason, error)
            # The exception's traceback holds this frame, so avoid a cycle.
            del causes
            reply(None, reason)

    @clears_frames
    def _call(self, arguments: tuple[bytes, ...], run: Run, reply: Reply, causes: Causes) -> None:
        """Keeps the function and its result out of the frame of `_run`, which is still running when the exception is raised."""
        function = self._function
        if function is None:
            reply(None, "the client is closed")
            return
        failures = causes.failures
        result = function(*arguments)
        if isawaitable(result):
            run.is_async = True
            if run.loop:
                result = asyncio.run_coroutine_threadsafe(_wait(result), run.loop).result()
            else:
                result = asyncio.run(_wait(result))
        if isinstance(result, SecretValue):
            result = result.expose_str()
        if isinstance(result, self.returns):
            # Keep the exception of a concurrent failure, which its call may not have raised yet.
            if causes.failures == failures:
                causes.clear()
            reply(result, "")
        else:
            reply(None, self.returned.format(type(result).__name__))


class CredentialCallback(Callback):
    """A function whose run outlives a cancelled call, and is joined by the next one.

    A second run could send a single-use refresh token again, and the identity provider would end the session.
    """

    def __init__(self, function: Callable[..., object], causes: Causes | None) -> None:
        super().__init__(function, causes)
        self._running: Run | None = None
        self._locks: dict[int, LockType] = {}

    def __call__(
        self, data: bytes | None, loop: asyncio.AbstractEventLoop | None, reply: Reply, is_awaited: IsAwaited = lambda: True
    ) -> None:
        """Joins the run in flight, or starts one."""
        with self._lock():
            if self._running and self._running.is_joinable():
                self._join(self._running, Joiner(loop, reply, is_awaited))
                return
            run = self._running = Run(loop)
        self._start((), run, lambda result, failure: self._finish(run, reply, result, failure))

    def _join(self, run: Run, joiner: Joiner) -> None:
        run.joiners.append(joiner)
        if not run.is_watched:
            # Without a thread, the call only waits for this run.
            with suppress(RuntimeError):
                start(self._watch, run)
                run.is_watched = True

    def _watch(self, run: Run) -> None:
        """Once `run` is no longer joinable, starts another for the calls that still wait for it."""
        # gevent patches `time.sleep`.
        pause = _native_lock()
        pause.acquire()
        is_overdue = False
        while not run.is_finished and not is_overdue:
            pause.acquire(timeout=_CHECK_INTERVAL)
            with self._lock():
                is_overdue = run.is_overdue()
                if run.is_finished or run.is_joinable():
                    continue
                # On a loop that is only paused, a new run would resume together with the old one.
                waiting = [joiner for joiner in run.joiners if joiner.can_start_over() and not _is_stopped(joiner.loop)]
                for joiner in waiting:
                    joiner.has_started_over = True
                    if run.is_stranded():
                        run.joiners.remove(joiner)
                    else:
                        # The run may only be slow, so the call waits for both.
                        joiner.unfinished_runs += 1
            for joiner in waiting:
                self._start_over(joiner)

    def _start_over(self, joiner: Joiner) -> None:
        self(None, joiner.loop, lambda result, failure: self._deliver(joiner, result, failure), joiner.is_awaited)

    def _deliver(self, joiner: Joiner, result: object, failure: str) -> None:
        """Replies with a success, or with the failure of the last run. A call ignores any second reply."""
        with self._lock():
            joiner.unfinished_runs -= 1
            if failure and joiner.unfinished_runs:
                return
        joiner.reply(result, failure)

    def _finish(self, run: Run, reply: Reply, result: object, failure: str) -> None:
        with self._lock():
            if self._running is run:
                self._running = None
            run.is_finished = True
        reply(result, failure)
        for joiner in run.joiners:
            # The failure may be due to the other call's loop: `asyncio.run` cancels its remaining tasks.
            if failure and run.is_async and joiner.loop is not run.loop and joiner.can_start_over():
                self._start_over(joiner)
            else:
                self._deliver(joiner, result, failure)

    def _lock(self) -> LockType:
        """Returns this process's lock, because a forked child may inherit its parent's in the locked state."""
        return self._locks.setdefault(os.getpid(), _native_lock())


class TokenCallback(CredentialCallback):
    returns, raised, returned = str, "{}", "it returned {}, not str"


class LoginCallback(CredentialCallback):
    returns, raised, returned = tuple, "{}", "it returned {}, not the tuple (path, body)"


class SignCallback(Callback):
    returns, raised, returned = bytes, "the DPoP signer raised {}", "the DPoP signer returned {}, not bytes"


async def _wait(result: Awaitable[object]) -> object:
    return await result
