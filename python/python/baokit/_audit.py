"""Delivers audit events to the logger `baokit.audit`. The application may configure logging at any time."""

import logging
import sys
from collections.abc import Iterator

_LOGGER = logging.getLogger("baokit.audit")


def write(line: str, is_success: bool, uses_stderr: bool) -> None:
    """Logs one event. With `uses_stderr`, an event that no handler takes goes to standard error."""
    if _LOGGER.level == logging.NOTSET:
        _LOGGER.setLevel(logging.INFO)
    # By default, `dictConfig` and `fileConfig` disable every logger that they don't name.
    _LOGGER.disabled = False
    level = logging.INFO if is_success else logging.WARNING
    if not _LOGGER.isEnabledFor(level):
        return

    record = _LOGGER.makeRecord(_LOGGER.name, level, __file__, 0, line, (), None)
    # A filter may return a replacement.
    filtered: object = _LOGGER.filter(record)
    if not filtered:
        return
    if isinstance(filtered, logging.LogRecord):
        record = filtered

    if not uses_stderr:
        _LOGGER.callHandlers(record)
        return
    # Unlike `callHandlers`, this shows whether a handler's filters let the event through.
    results: list[object] = [handler.handle(record) for handler in _handlers() if handler.level <= level]
    if not any(results):
        # One write, so that the lines of several threads don't mix.
        sys.stderr.write(f"{record.getMessage()}\n")
        sys.stderr.flush()


def _handlers() -> Iterator[logging.Handler]:
    logger: logging.Logger | None = _LOGGER
    while logger:
        yield from logger.handlers
        logger = logger.parent if logger.propagate else None
