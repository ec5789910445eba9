"""Runs the callbacks that the application passes as `token`, `login`, `jwt` and `dpop_signer`."""

from __future__ import annotations

import asyncio
import sys
import weakref
from _thread import start_new_thread
from collections.abc import Awaitable, Callable
from inspect import isawaitable

from ._baokit import SecretValue

Reply = Callable[[object, str], None]


def start(function: Callable[..., None], *arguments: object) -> None:
    """Runs `function` on a native thread that doesn't block interpreter exit."""
    gevent = sys.modules.get("gevent.monkey")
    start_thread = gevent.get_original("_thread", "start_new_thread") if gevent else start_new_thread
    start_thread(function, arguments)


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
        try:
            start(self._run, () if data is None else (data,), loop, reply)
        except RuntimeError as error:
            reply(None, f"could not start a thread: {error}")

    def close(self) -> None:
        """Releases the function. A call that is running continues."""
        self._function = None

    def _run(self, arguments: tuple[bytes, ...], loop: asyncio.AbstractEventLoop | None, reply: Reply) -> None:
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
                # Use the event loop of the call that needs the result. Blocking calls have none.
                if loop:
                    result = asyncio.run_coroutine_threadsafe(_wait(result), loop).result()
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


class TokenCallback(Callback):
    returns, raised, returned = str, "{}", "it returned {}, not str"


class LoginCallback(Callback):
    returns, raised, returned = tuple, "{}", "it returned {}, not the tuple (path, body)"


class SignCallback(Callback):
    returns, raised, returned = bytes, "the DPoP signer raised {}", "the DPoP signer returned {}, not bytes"


async def _wait(result: Awaitable[object]) -> object:
    return await result
