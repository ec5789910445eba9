"""Lets cleanup complete in a cancelled scope of anyio or trio, where every `await` would raise immediately."""

import sys
from collections.abc import Coroutine
from contextlib import nullcontext
from typing import Any

from ._coroutine import running_trio


def shield[Result](cleanup: Coroutine[Any, Any, Result]) -> Coroutine[Any, Any, Result]:
    """Wraps a coroutine that has its own time limit. asyncio's own cancellation still ends it."""

    async def run() -> Result:
        # The class is missing while another thread is importing anyio.
        scope = getattr(running_trio() or sys.modules.get("anyio"), "CancelScope", None)
        with scope(shield=True) if scope else nullcontext():
            return await cleanup

    # The warning "never awaited" should name the method.
    run.__qualname__ = getattr(cleanup, "__qualname__", "")
    return run()
