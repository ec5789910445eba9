"""Makes the extension module's classes look like Python classes to `inspect` and `unittest.mock`."""

from __future__ import annotations

from functools import cached_property
from operator import attrgetter
from types import FunctionType, MethodDescriptorType, MethodType

from . import _baokit

TYPE_CHECKING = False  # Importing typing is slow.
if TYPE_CHECKING:
    from inspect import Signature


async def _template(*args: object, **kwargs: object) -> None:
    """Supplies the code object by which `inspect` recognizes a coroutine function."""


class CoroutineMethod:
    """A native method that returns a coroutine, presented as an `async def` function.

    A real `async def` wrapper would check its arguments only when awaited, and would hold them in a Python frame, where a
    traceback with local variables shows them.
    """

    # Calls go straight to the native method, without a Python frame.
    __call__ = property(attrgetter("_method"))
    # Pass as a function, which mock.create_autospec() checks with isinstance().
    __class__ = FunctionType  # type: ignore[assignment]

    def __init__(self, method: MethodDescriptorType) -> None:
        self._method = method
        self.__name__, self.__qualname__, self.__doc__ = method.__name__, method.__qualname__, method.__doc__

    def __get__(self, instance: object, owner: type | None = None) -> object:
        return self if instance is None else MethodType(self, instance)

    def __getattr__(self, name: str) -> object:
        return getattr(_template, name)

    @property
    def __signature__(self) -> Signature:
        from inspect import signature

        return signature(self._method)


def _mark_coroutines(cls: type, *names: str) -> None:
    """Wraps `names`, `__aenter__`, `__aexit__` and the methods that take `timeout`, which send requests."""
    for name, member in list(vars(cls).items()):
        if not isinstance(member, MethodDescriptorType):
            continue
        if name in ("__aenter__", "__aexit__", *names) or "timeout=" in str(getattr(member, "__text_signature__", "")):
            setattr(cls, name, CoroutineMethod(member))


class CachedGetter(cached_property):  # type: ignore[type-arg]
    """A cached property that is a data descriptor, so that `mock.create_autospec()` gives it an unrestricted mock."""

    def __set__(self, instance: object, value: object) -> None:
        vars(instance)[str(self.attrname)] = value

    def __delete__(self, instance: object) -> None:
        vars(instance).pop(str(self.attrname), None)


def _cache(cls: type, name: str) -> None:
    """Makes a getter return the same object each time, so that a patch of `client.sys` takes effect."""
    getter = vars(cls)[name]
    if not isinstance(getter, cached_property):
        cached = CachedGetter(lambda instance: getter.__get__(instance))
        cached.__doc__ = getter.__doc__
        cached.__set_name__(cls, name)
        setattr(cls, name, cached)


def set_up() -> None:
    """Patches the native classes. Idempotent, because they outlive a reload of the package."""
    for cls in (_baokit.AsyncKv2, _baokit.AsyncSys, _baokit.AsyncRaft, _baokit.AsyncAppRole, _baokit.AsyncTransit):
        _mark_coroutines(cls)
    _mark_coroutines(_baokit.AsyncClient, "_read_for_change")
    _mark_coroutines(_baokit.AsyncKept, "refresh", "write_pem")
    _cache(_baokit.Client, "sys")
    _cache(_baokit.AsyncClient, "sys")
    _cache(_baokit.Sys, "raft")
    _cache(_baokit.AsyncSys, "raft")
