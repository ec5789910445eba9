"""Calls methods of snapshot files on behalf of the extension module."""

from collections.abc import Callable

from ._token import start

type Method = Callable[..., object]
type Reply = Callable[[object, str | None], None]


def call(method: Method, arguments: tuple[object, ...], reply: Reply) -> None:
    """Starts calling a file's method on a new thread."""
    start(_run, method, arguments, reply)


def _run(method: Method, arguments: tuple[object, ...], reply: Reply) -> None:
    """Calls the method, and passes its result or an error message to `reply`."""
    try:
        reply(method(*arguments), None)
    except BaseException as error:
        reply(None, f"{type(error).__name__}: {error}")
