"""How tasks and greenlets wait for a call of the Rust half."""

import asyncio
import os
import sys
from types import ModuleType
from weakref import WeakKeyDictionary, ref

# Of event loops. The loop itself keeps its inbox until it is closed.
_inboxes = WeakKeyDictionary()
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_inboxes.clear)


def _inbox(loop, call):
    """Where calls tell this loop that they are done."""
    if sys.platform == "win32":
        # Its loops can't watch a pipe.
        return loop.call_soon_threadsafe
    inbox = _inboxes.get(loop, lambda: None)()
    if inbox is None:
        inbox = call.inbox()
        try:
            loop.add_reader(inbox.fileno(), inbox.empty)
        except NotImplementedError:
            return loop.call_soon_threadsafe
        os.set_blocking(inbox.fileno(), False)
        _inboxes[loop] = ref(inbox)
    return inbox


def running_trio() -> ModuleType | None:
    """Returns trio's module if the caller is one of its tasks."""
    trio = sys.modules.get("trio")
    # It is missing while another thread is importing trio.
    lowlevel = getattr(trio, "lowlevel", None)
    # Versions before 0.23 can't tell, and bool() is False.
    return trio if getattr(lowlevel, "in_trio_task", bool)() else None


async def run(call):
    """The coroutine behind every method of AsyncClient: begins the call when it is awaited, and ends it when nobody waits any more."""
    if trio := running_trio():
        done, loop, soon = trio.Event(), None, trio.lowlevel.current_trio_token().run_sync_soon
    else:
        done, loop = asyncio.Event(), asyncio.get_running_loop()
        soon = _inbox(loop, call)
    try:
        call.start(loop, soon, done.set)
        await done.wait()
        return call.result()
    finally:
        call.end()


def wait(call):
    """The same for a greenlet, which blocks alone: other greenlets of its thread go on."""
    import gevent
    from gevent.event import Event

    from . import _greenlets

    _greenlets.use_current_hub()
    done, watcher = Event(), gevent.get_hub().loop.async_()
    # It also keeps the loop running, which ends if there is nothing to wait for.
    watcher.start(done.set)
    try:
        call.start(None, watcher.send_ignoring_arg, None)
        done.wait()
        # End the call's spans before it returns.
        _greenlets.drain()
        return call.result()
    finally:
        call.end()
        watcher.close()
