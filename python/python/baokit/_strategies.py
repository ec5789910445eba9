"""`VaultService.strategies`, which changes the providers of one object."""

from __future__ import annotations

from collections.abc import Awaitable, Iterable, Iterator, Mapping, MutableMapping
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Protocol

from ._baokit import _Enforcer
from ._environment import setting_error
from ._frames import clears_frames


class Strategy(Protocol):
    """The interface that VaultService requires of a provider."""

    def get_credentials(self, ref: str) -> Awaitable[dict[str, Any]]:
        """Reads a secret. If `ref` names a key, VaultService takes that key from the result, or else its only value."""


class HasStrategies:
    """The state behind `VaultService.strategies`."""

    # The application's mapping, which other tenants may share. `None` selects the built-in providers, so it isn't a default:
    # a tenant's subclass that skips the constructor must not get the process's secrets.
    _strategies: Mapping[str, Strategy] | None
    # Additions, and `None` for removals. It is replaced instead of changed, because `copy.copy` shares it.
    _strategy_changes: Mapping[str, Strategy | None] = MappingProxyType({})

    # Type checkers would accept every attribute.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> object:
            """Returns a new view on each access, so that a copy of the object gets its own.

            Unlike a property, this leaves the name `strategies` to any subclass, mixin or dataclass field that has it.
            """
            if name == "strategies":
                return Strategies(self)
            inherited = getattr(super(), "__getattr__", self.__getattribute__)
            return inherited(name)

        @clears_frames
        def __setattr__(self, name: str, value: object) -> None:
            """Refuses an assignment to `strategies`, which reads would ignore. A subclass may have its own such attribute."""
            is_plain_service = HasStrategies in type(self).__bases__
            if name != "strategies" or not is_plain_service:
                super().__setattr__(name, value)
            # The object's own view is accepted, but not stored: a copy of the object would share it.
            elif not (isinstance(value, Strategies) and value._owner is self):
                advice = "pass strategies= to VaultService, or add one with service.strategies[name] = strategy"
                raise setting_error("strategies", "the attribute can't be assigned", advice)

    def _current_strategies(self) -> Mapping[str, Strategy]:
        given = {} if self._strategies is None else self._strategies
        if not self._strategy_changes:
            return given
        return {name: it for name, it in {**given, **self._strategy_changes}.items() if it is not None}


class Strategies(MutableMapping[str, Strategy]):
    """A view of one object's strategies. The built-in providers have no entries."""

    def __init__(self, owner: HasStrategies) -> None:
        self._owner = owner

    def __getitem__(self, provider: str) -> Strategy:
        return self._owner._current_strategies()[provider]

    def __iter__(self) -> Iterator[str]:
        return iter(self._owner._current_strategies())

    def __len__(self) -> int:
        return len(self._owner._current_strategies())

    def __repr__(self) -> str:
        return f"<strategies {sorted(self)}>"

    def copy(self) -> dict[str, Strategy]:
        """Returns the current strategies as a dict, whose changes don't reach the object."""
        return dict(self._owner._current_strategies())

    __copy__ = copy

    @clears_frames
    def __setitem__(self, provider: str, strategy: Strategy) -> None:
        # The object would look like a tenant's, but still read the process's files.
        if provider == "openbao" and self._owner._strategies is None:
            advice = "to read with another client, pass client= and env= to VaultService"
            raise setting_error("strategies", "openbao is built in", advice)
        # An invalid name would otherwise make every later read fail.
        _Enforcer.check_providers(other_providers([provider]))
        if not callable(getattr(strategy, "get_credentials", None)):
            raise TypeError(f"a strategy needs the method get_credentials, which {type(strategy).__name__} lacks")
        self._change(provider, strategy)

    def __delitem__(self, provider: str) -> None:
        if provider not in self:
            raise KeyError(provider)
        self._change(provider, None)

    def _change(self, provider: str, strategy: Strategy | None) -> None:
        self._owner._strategy_changes = {**self._owner._strategy_changes, provider: strategy}


def other_providers(providers: Iterable[str]) -> tuple[str, ...]:
    """Returns the providers that an enforcer has no client for."""
    return tuple(sorted({*providers} - {"openbao", "hashicorp"}))
