"""Keeps baokit's modules available to a call from `__del__` during interpreter shutdown, when `import` no longer works."""

import sys
import weakref
from collections.abc import Callable
from importlib import import_module
from types import SimpleNamespace

# What the native module needs for a blocking call with built-in values, above all the classes of results and errors.
_NAMES = (
    "baokit._answers",
    "baokit._dataclasses",
    "baokit._errors",
    "baokit._lists",
    "baokit._results",
    "baokit._uris",
    "baokit.sys",
    "io",
    "os",
)


class _Modules:
    """Copies of the modules' attributes, since the interpreter clears the modules themselves.

    The native module holds it weakly at first. A strong reference would keep the caches of `typing` alive, and through
    their classes the application's globals, whose `__del__` would then never run.
    """

    def __init__(self) -> None:
        names = list(_NAMES)
        # `_values` is too slow to import at each exit. Without it, a call that needs it fails before its request.
        if "baokit._values" in sys.modules:
            names.append("baokit._values")
        self.by_name = {name: SimpleNamespace(**vars(import_module(name))) for name in names}
        self.reference: list[Callable[[], _Modules | None]] = [weakref.ref(self)]

    def __del__(self) -> None:
        # The interpreter is finalizing all unreachable objects. Stay alive for those that it only releases later.
        self.reference[0] = lambda: self


_modules: _Modules | None = None


def save_modules() -> list[Callable[[], _Modules | None]]:
    """Returns a list whose only item is a function that returns the saved modules."""
    global _modules
    _modules = _modules or _Modules()
    return _modules.reference
