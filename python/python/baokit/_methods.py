"""Makes the extension module's classes look like Python classes to `inspect` and `unittest.mock`."""

__lazy_modules__ = ["inspect"]

import inspect
from functools import cached_property
from operator import attrgetter
from types import FunctionType, MethodDescriptorType, MethodType

from . import _baokit


def _template(*args: object, **kwargs: object) -> None:
    """Supplies the attributes of a function, such as its code object."""


async def _async_template(*args: object, **kwargs: object) -> None:
    """Supplies the code object by which `inspect` recognizes a coroutine function."""


class Method:
    """A native method, presented as a Python function. If it returns a coroutine, that is an `async def` function.

    A real wrapper would hold its arguments in a Python frame, where a traceback with local variables shows them. An
    `async def` one would also check them only when awaited.
    """

    # Calls go straight to the native method, without a Python frame.
    __call__ = property(attrgetter("_method"))
    # Pass as a function, which mock.create_autospec() checks with isinstance().
    __class__ = FunctionType  # type: ignore[assignment]

    def __init__(self, method: MethodDescriptorType, *, is_async: bool) -> None:
        self._method = method
        self._template = _async_template if is_async else _template
        self.__name__, self.__qualname__, self.__doc__ = method.__name__, method.__qualname__, method.__doc__

    def __get__(self, instance: object, owner: type | None = None) -> object:
        return self if instance is None else MethodType(self, instance)

    def __getattr__(self, name: str) -> object:
        return getattr(self._template, name)

    @property
    def __signature__(self) -> inspect.Signature:
        return inspect.signature(self._method)


def _wrap_methods(cls: type, *coroutines: str) -> None:
    """Wraps the public methods. In an async class, `coroutines` and those that take `timeout` return a coroutine."""
    for name, member in list(vars(cls).items()):
        if not isinstance(member, MethodDescriptorType):
            continue
        sends_requests = "timeout=" in str(getattr(member, "__text_signature__", ""))
        is_async = name in ("__aenter__", "__aexit__", *coroutines) or (sends_requests and cls.__name__.startswith("Async"))
        if is_async or not name.startswith("_"):
            setattr(cls, name, Method(member, is_async=is_async))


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
    for name in ("Kv2", "Sys", "Raft", "AppRole", "Transit"):
        _wrap_methods(getattr(_baokit, name))
        _wrap_methods(getattr(_baokit, f"Async{name}"))
    _wrap_methods(_baokit.Client)
    _wrap_methods(_baokit.Kept)
    _wrap_methods(_baokit.AsyncClient, "_read_for_change")
    _wrap_methods(_baokit.AsyncKept, "refresh", "write_pem")
    _cache(_baokit.Client, "sys")
    _cache(_baokit.AsyncClient, "sys")
    _cache(_baokit.Sys, "raft")
    _cache(_baokit.AsyncSys, "raft")
