"""Clears the variables of baokit's frames in a traceback, which error trackers and debug pages would show.

`traceback.clear_frames` can't be used: it also clears the application's frames.
"""

import functools
import inspect
import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from types import FrameType
from typing import Any, cast


def clears_frames[Function: Callable[..., Any]](function: Function) -> Function:
    """Makes a plain or async function clear baokit's finished frames, including its own, when an exception leaves it.

    That covers all that it calls, such as generators and context managers. So only the places where other code calls
    baokit need it: public functions, hooks, the start of a task, and the functions that the native module calls.
    """
    if inspect.iscoroutinefunction(function):
        return cast(Function, inspect.markcoroutinefunction(clears_frames(_hide_arguments(function))))

    @functools.wraps(function)
    def call(*args: object, **kwargs: object) -> object:
        try:
            return function(*args, **kwargs)
        except BaseException as error:
            # This frame is still running, so it can't be cleared.
            del args, kwargs
            _is_cleared_below = _clear_own_frames(error)
            raise

    return cast(Function, call)


def _hide_arguments(function: Callable[..., Coroutine[Any, Any, object]]) -> Callable[..., object]:
    """Wraps an `async def` function, so that its coroutines hold their arguments in a closure, which tracebacks don't show.

    A real `async def` wrapper can't do that: if its task is cancelled before it starts, none of its code runs.
    """

    @functools.wraps(function)
    def start(*args: object, **kwargs: object) -> object:
        # Reject wrong arguments now, as `async def` does: uvicorn tells an application from a factory by that. The coroutine
        # isn't kept, because it would warn that it was never awaited if the task is cancelled before it starts.
        function(*args, **kwargs).close()
        coroutine: Any = _run(lambda: function(*args, **kwargs))
        # For the warning "never awaited", and the `repr` of a task.
        coroutine.__name__, coroutine.__qualname__ = function.__name__, function.__qualname__
        return coroutine

    return start


async def _run(start: Callable[[], Awaitable[object]]) -> object:
    try:
        return await start()
    except BaseException as error:
        # Release the arguments, which the traceback would keep alive.
        del start
        _is_cleared_below = _clear_own_frames(error)
        raise


def _clear_own_frames(error: BaseException) -> bool:
    """Returns `True` if all of baokit's frames below the caller have finished, and are now cleared.

    The caller keeps the result in its variable `_is_cleared_below`, where later calls stop. The traceback of a stored
    exception grows each time that it is raised, so walking all of it would take quadratic time.
    """
    caller = sys._getframe(1)
    is_cleared = True
    for linked in _chain(error):
        for frame in _frames(linked):
            if frame is caller or str(frame.f_globals.get("__name__")).partition(".")[0] != "baokit":
                continue
            is_wrapper = frame.f_globals is globals() and "_is_cleared_below" in frame.f_code.co_varnames
            if is_wrapper and frame.f_locals.get("_is_cleared_below"):
                break
            is_cleared &= _clear(frame)
    return is_cleared


def clear_driver_frames(error: BaseException) -> None:
    """Clears all finished frames below the caller, which has passed a password to a driver and caught `error`."""

    def was_caught_by_driver(linked: BaseException) -> bool:
        # The application may connect while it handles an exception, which then becomes the context of the driver's. A
        # traceback starts at the frame that caught it, and the application's hasn't finished.
        return linked.__traceback__ is None or _clear(linked.__traceback__.tb_frame)

    for linked in _chain(error, was_caught_by_driver):
        for frame in _frames(linked):
            _clear(frame)


def _chain(error: BaseException, follows: Callable[[BaseException], bool] = lambda _: True) -> list[BaseException]:
    """Returns `error` and its causes, contexts and group members at any depth, each once."""
    found, seen = [error], {id(error)}
    # The loop also visits the items that it appends.
    for current in found:
        for linked in (current.__cause__, current.__context__, *_members(current)):
            if linked is not None and id(linked) not in seen:
                seen.add(id(linked))
                if follows(linked):
                    found.append(linked)
    return found


def _members(error: BaseException) -> tuple[BaseException, ...]:
    return error.exceptions if isinstance(error, BaseExceptionGroup) else ()


def _frames(error: BaseException) -> Iterator[FrameType]:
    entry = error.__traceback__
    while entry is not None:
        yield entry.tb_frame
        entry = entry.tb_next


def _clear(frame: FrameType) -> bool:
    """Clears `frame` if it has finished, and returns whether it has."""
    try:
        frame.clear()
    except RuntimeError:
        # It is running or suspended.
        return False
    return True
