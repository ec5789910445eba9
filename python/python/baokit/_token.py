"""Runs the callback that the application passes as `token`."""

from __future__ import annotations

import asyncio
import sys
from _thread import start_new_thread
from collections.abc import Awaitable, Callable
from inspect import isawaitable

from ._baokit import SecretValue

Token = str | SecretValue
Function = Callable[[], Token | Awaitable[Token]]
Reply = Callable[[str | None, str], None]


def start(function: Callable[..., None], *arguments: object) -> None:
    """Runs `function` on a native thread that doesn't block interpreter exit."""
    gevent = sys.modules.get("gevent.monkey")
    start_thread = gevent.get_original("_thread", "start_new_thread") if gevent else start_new_thread
    start_thread(function, arguments)


def fetch(function: Function, loop: asyncio.AbstractEventLoop | None, reply: Reply) -> None:
    """Starts calling the token callback on a new thread."""
    start(_run, function, loop, reply)


def _run(function: Function, loop: asyncio.AbstractEventLoop | None, reply: Reply) -> None:
    """Passes the token or a failure reason to `reply`. Omits exception messages, which may contain the token."""
    try:
        token = function()
        if isawaitable(token):
            # Use the event loop of the call that needs the token. Blocking calls have none.
            if loop:
                token = asyncio.run_coroutine_threadsafe(_wait(token), loop).result()
            else:
                token = asyncio.run(_wait(token))
        text = token.expose_str() if isinstance(token, SecretValue) else token
        if isinstance(text, str):
            reply(text, "")
        else:
            reply(None, f"it returned {type(text).__name__}, not str")
    except BaseException as error:
        reply(None, type(error).__name__)


async def _wait(token: Awaitable[Token]) -> Token:
    return await token
