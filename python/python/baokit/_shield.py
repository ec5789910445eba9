"""Lets cleanup complete in a cancelled scope of anyio or trio, where every `await` would raise immediately."""

from __future__ import annotations

import sys
from contextlib import nullcontext
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from collections.abc import Coroutine

_Result = TypeVar("_Result")


def shield(cleanup: Coroutine[Any, Any, _Result]) -> Coroutine[Any, Any, _Result]:
    """Wraps a coroutine that has its own time limit. asyncio's own cancellation still ends it."""

    async def run() -> _Result:
        trio = sys.modules.get("trio")
        # Versions before 0.23 can't tell, and bool() is False.
        is_trio = trio and getattr(trio.lowlevel, "in_trio_task", bool)()
        library = trio if is_trio else sys.modules.get("anyio")
        with library.CancelScope(shield=True) if library else nullcontext():
            return await cleanup

    # The warning "never awaited" should name the method.
    run.__qualname__ = getattr(cleanup, "__qualname__", "")
    return run()
