"""The observer of `Client.observe`, and the spans that it receives."""

import logging
from collections.abc import Callable, Mapping
from contextvars import Context
from functools import partial
from inspect import iscoroutinefunction
from typing import Any, Literal, NamedTuple, Protocol

from . import _greenlets

__all__ = ["Observer", "Outcome", "Span"]

type _Method = Callable[..., object]
_logger = logging.getLogger("baokit")


class Span(NamedTuple):
    """An operation, or an attempt to send one of its requests."""

    id: int
    """Identifies the span within the process."""

    parent: int | None
    """The ID of the operation that this attempt, login or token renewal belongs to."""

    name: str
    """An operation's name, such as baokit.read, or an attempt's HTTP method."""

    kind: Literal["operation", "attempt"]
    """What the span covers."""

    is_background: bool
    """Whether a background task started the operation. It then begins a new trace."""

    attributes: Mapping[str, str | int]
    """The attributes that are known at the start, named by OpenTelemetry's conventions."""


class Outcome(NamedTuple):
    """How a span ended."""

    duration: float
    """The seconds since the span started."""

    error: str | None
    """If the span failed: an operation's error code, or an attempt's status or kind of failure. `None` if cancelled."""

    attributes: Mapping[str, str | int]
    """The attributes that are known at the end."""


class StartObserver(Protocol):
    def on_start(self, span: Span, /) -> str | None:
        """Called when a span starts. For an attempt, a valid result is sent as the request's traceparent header."""


class EndObserver(Protocol):
    def on_end(self, span: Span, outcome: Outcome, /) -> object:
        """Called once for each started span, also if it is cancelled. A span ends before its parent does."""


type Observer = StartObserver | EndObserver
"""An object with `on_start`, `on_end` or both. If its `include_paths` is True, attributes name the secret."""


class Dispatcher:
    """Calls an observer for src/observe.rs, which handles exceptions such as `KeyboardInterrupt`."""

    def __init__(self, observer: object) -> None:
        self._on_start, self._on_end = _method(observer, "on_start"), _method(observer, "on_end")
        if self._on_start is None and self._on_end is None:
            raise _wrong_type(f"observer must be an object with on_start or on_end, not {type(observer).__name__}")
        self.include_paths = getattr(observer, "include_paths", False)
        if not isinstance(self.include_paths, bool):
            raise _wrong_type(f"include_paths must be bool, not {type(self.include_paths).__name__}")
        self._started: dict[int, tuple[Span, Context | None]] = {}
        self._has_failed = False
        self._is_closed = False
        _greenlets.use_current_hub()

    def start(self, fields: tuple[Any, ...], context: Context | None) -> str | None:
        span = Span(*fields)
        self._started[span.id] = span, context
        header = self._call(self._on_start, context, span, needs_result=span.kind == "attempt")
        return header if isinstance(header, str) else None

    def end(self, span_id: int, fields: tuple[Any, ...]) -> None:
        # Read it first: once the span is removed, another thread may release the observer.
        on_end = self._on_end
        if started := self._started.pop(span_id, None):
            span, context = started
            self._call(on_end, context, span, Outcome(*fields))
        self._release_if_done()

    def close(self) -> None:
        """Releases the observer once the open spans have ended."""
        self._is_closed = True
        self._release_if_done()

    def warn(self, exception: type[BaseException]) -> None:
        """Logs the class of the observer's first exception."""
        if not self._has_failed:
            self._has_failed = True
            _logger.warning("the observer raised %s; calls continue, and its later exceptions aren't logged", exception.__name__)

    def _release_if_done(self) -> None:
        if self._is_closed and not self._started:
            self._on_start = self._on_end = None

    def _call(self, method: _Method | None, context: Context | None, *arguments: object, needs_result: bool = False) -> object:
        if method is None:
            return None
        if not _greenlets.is_in_use():
            return self._run(method, context, arguments)
        job = partial(self._run, method, context, arguments)
        if needs_result:
            return _greenlets.call(job)
        _greenlets.submit(job)
        return None

    def _run(self, method: _Method, context: Context | None, arguments: tuple[object, ...]) -> object:
        try:
            return method(*arguments) if context is None else context.run(method, *arguments)
        except Exception as error:
            self.warn(type(error))
            return None


def _method(observer: object, name: str) -> _Method | None:
    if isinstance(observer, type):
        raise _wrong_type(f"observer must be an instance, not the class {observer.__name__}")
    method: _Method | None = getattr(observer, name, None)
    if method is not None and (not callable(method) or iscoroutinefunction(method)):
        raise _wrong_type(f"observer.{name} must be a plain function, because observers run synchronously")
    return method


def _wrong_type(message: str) -> TypeError:
    error = TypeError(message)
    error.code = "INVALID_VALUE"  # type: ignore[attr-defined]
    return error
