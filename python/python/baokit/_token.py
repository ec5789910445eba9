"""Runs the callbacks that the application passes as `token`, `login`, `jwt` and `dpop_signer`."""

from __future__ import annotations

import asyncio
import os
import sys
import weakref
from _thread import LockType, allocate_lock, start_new_thread
from collections.abc import Awaitable, Callable
from inspect import isawaitable
from time import monotonic

from ._baokit import SecretValue

Reply = Callable[[object, str], None]

# For how many seconds a run can be joined. After that, the function is presumed to hang.
JOIN_LIMIT = 15


def start(function: Callable[..., None], *arguments: object) -> None:
    """Runs `function` on a native thread that doesn't block interpreter exit."""
    gevent = sys.modules.get("gevent.monkey")
    start_thread = gevent.get_original("_thread", "start_new_thread") if gevent else start_new_thread
    start_thread(function, arguments)


def _native_lock() -> LockType:
    gevent = sys.modules.get("gevent.monkey")
    allocate: Callable[[], LockType] = gevent.get_original("_thread", "allocate_lock") if gevent else allocate_lock
    return allocate()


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


class Run:
    """One invocation of the application's function."""

    def __init__(self, loop: asyncio.AbstractEventLoop | None) -> None:
        # The event loop of the call that started it. Blocking calls have none.
        self.loop = loop
        self.is_async = False
        self.joiners: list[tuple[asyncio.AbstractEventLoop | None, Reply]] = []
        self._process = os.getpid()
        self._started = monotonic()

    def is_joinable(self) -> bool:
        """Returns `False` if the run may never finish."""
        if self.is_async and self.loop and not self.loop.is_running():
            return False
        return self._process == os.getpid() and monotonic() - self._started < JOIN_LIMIT


class Callback:
    """A plain or async function of the application. Its exceptions are stored in `causes`, by failure reason."""

    returns: type
    raised: str
    returned: str

    def __init__(self, function: Callable[..., object], causes: Causes | None) -> None:
        self._function: Callable[..., object] | None = function
        # The garbage collector doesn't always see Rust's reference to this object, so a strong one would pin the exceptions.
        self._causes = (lambda: None) if causes is None else weakref.ref(causes)

    def __call__(self, data: bytes | None, loop: asyncio.AbstractEventLoop | None, reply: Reply) -> None:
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
        function = self._function
        if function is None:
            reply(None, "the client is closed")
            return
        causes = self._causes()
        if causes is None:
            causes = Causes()
        failures = causes.failures
        try:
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
        except BaseException as error:
            reason = self.raised.format(type(error).__name__)
            causes.record(reason, error)
            # The exception's traceback holds this frame, so avoid a cycle.
            del causes
            reply(None, reason)


class CredentialCallback(Callback):
    """A function whose run outlives a cancelled call, and is joined by the next one.

    A second run could send a single-use refresh token again, and the identity provider would end the session.
    """

    def __init__(self, function: Callable[..., object], causes: Causes | None) -> None:
        super().__init__(function, causes)
        self._running: Run | None = None
        self._locks: dict[int, LockType] = {}

    def __call__(self, data: bytes | None, loop: asyncio.AbstractEventLoop | None, reply: Reply) -> None:
        """Joins the run in flight, or starts one."""
        with self._lock():
            if self._running and self._running.is_joinable():
                self._running.joiners.append((loop, reply))
                return
            run = self._running = Run(loop)
        self._start((), run, lambda result, failure: self._finish(run, reply, result, failure))

    def _finish(self, run: Run, reply: Reply, result: object, failure: str) -> None:
        with self._lock():
            if self._running is run:
                self._running = None
        reply(result, failure)
        for loop, reply_to_joiner in run.joiners:
            if failure and run.is_async and loop is not run.loop:
                # The failure may be due to the other call's loop: `asyncio.run` cancels its remaining tasks.
                self(None, loop, reply_to_joiner)
            else:
                reply_to_joiner(result, failure)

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
