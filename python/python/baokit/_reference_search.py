"""Finds the references in settings, and warns about those that can't be replaced. Core classifies each string."""

import builtins
import logging
from collections import ChainMap, UserDict, UserList, deque
from collections.abc import MutableMapping
from dataclasses import dataclass
from types import MappingProxyType, SimpleNamespace
from typing import Any
from urllib.parse import unquote

from . import BaokitError
from ._baokit import _classify, _classify_setting, _is_own_setting, _reject_encoded

_LOG = logging.getLogger("baokit")
# `frozendict` isn't a subclass of `dict`. Python 3.14, which the suite `windows` uses, doesn't have it.
_FROZEN_DICT: type = getattr(builtins, "frozendict", dict)
_MAX_DEPTH, _MAX_VALUES = 64, 1_000_000
# How much of a `bytes` value is searched.
_MAX_BYTES = 65_536


@dataclass(eq=False)
class Copy:
    """A mutable copy of a tuple, named tuple, set or `frozendict`, whose items can't be assigned."""

    kind: Any
    items: list[Any] | dict[Any, Any]

    @classmethod
    def of(cls, value: Any) -> Copy | None:  # noqa: ANN401 (narrowed by its type)
        """Returns `None` for other types. That includes most subclasses, whose constructors are unknown."""
        kind = type(value)
        if kind in (tuple, set, frozenset):
            return cls(kind, list(value))
        if kind is _FROZEN_DICT:
            return cls(kind, dict(value))
        if issubclass(kind, tuple) and hasattr(kind, "_field_defaults"):
            return cls(kind, dict(zip(value._fields, value, strict=False)))
        return None

    def rebuild(self) -> object:
        if isinstance(self.items, dict) and self.kind is not _FROZEN_DICT:
            # A named tuple can't lose the field of a missing optional secret.
            items = self.kind._field_defaults | self.items
            return self.kind._make(items.get(name) for name in self.kind._fields)
        return self.kind(self.items)


@dataclass(eq=False)
class Slot:
    """A place to fill, with its dotted name."""

    container: Any
    key: object
    name: str
    # A reference, or the error for a broken one; or the copy of a container that has one, and so must be replaced.
    value: str | BaokitError | Copy
    # Whether the value is part of a set's item, and so must be hashable.
    is_in_set: bool = False


class Search:
    """`slots` is in document order, so a tuple comes before its items."""

    def __init__(self, settings: MutableMapping[Any, Any], literal: set[str], *, is_environment: bool) -> None:
        self.slots: list[Slot] = []
        self._is_environment = is_environment
        # A module's docstring may mention a reference.
        self._literal = literal | {"__doc__"}
        # It holds the containers, so that their IDs aren't reused.
        self._seen: dict[int, object] = {}
        self._count = 0
        self._others: list[tuple[str, object]] = []
        self._visit(settings, "", 0)
        for name, value in self._others:
            if self._contains_reference(value):
                advice = "call resolve_references first and derive it afterwards, or list it in literal"
                _LOG.warning("%s contains a reference that stays unresolved: %s", name, advice)

    def _visit(self, container: MutableMapping[Any, Any] | list[Any], prefix: str, depth: int) -> None:
        if id(container) in self._seen:
            return
        self._seen[id(container)] = container
        self._count += len(container)
        if depth > _MAX_DEPTH or self._count > _MAX_VALUES:
            raise ValueError(f"the settings have more than {_MAX_DEPTH} levels or {_MAX_VALUES} values: pass a part of them")
        is_database = isinstance(container, dict) and _is_backend(container)
        for key, value in list(enumerate(container) if isinstance(container, list) else container.items()):
            name = f"{prefix}{key}"
            if name in self._literal or _is_own_setting(f"{key}") or (is_database and key == "CREDENTIAL"):
                continue
            # Not `isinstance`, which would evaluate Django's lazy objects.
            kind = type(value)
            if issubclass(kind, dict | list):
                self._visit(value, f"{name}.", depth + 1)
                if issubclass(kind, dict):
                    self._others.append((name, list(value)))
            elif copy := Copy.of(value):
                self._visit_copy(Slot(container, key, name, copy), copy, depth)
            else:
                self._visit_leaf(container, key, name, value)

    def _visit_copy(self, slot: Slot, copy: Copy, depth: int) -> None:
        start = len(self.slots)
        self._visit(copy.items, f"{slot.name}.", depth + 1)
        if copy.kind is _FROZEN_DICT:
            self._others.append((slot.name, list(copy.items)))
        if copy.kind in (set, frozenset):
            for inner in self.slots[start:]:
                inner.is_in_set = True
        if len(self.slots) > start:
            self.slots.insert(start, slot)

    def _visit_leaf(self, container: object, key: object, name: str, value: Any) -> None:  # noqa: ANN401 (narrowed by its type)
        try:
            if issubclass(type(value), str):
                self._visit_string(container, key, name, value)
                return
            if issubclass(type(value), bytes | bytearray):
                _reject_encoded(_decode(value))
            self._others.append((name, value))
        except BaokitError as error:
            # Its traceback would keep this frame, and with it the settings.
            self.slots.append(Slot(container, key, name, error.with_traceback(None)))

    def _visit_string(self, container: object, key: object, name: str, text: str) -> None:
        kind, advice = _classify_setting(text, self._is_environment)
        if kind in ("reference", "lease"):
            self.slots.append(Slot(container, key, name, text))
        elif advice:
            _LOG.warning("%s isn't a reference, and stays as it is: if it means a secret, %s", name, advice)
        else:
            self._others.append((name, text))

    def _contains_reference(self, root: object) -> bool:
        """Returns whether there is a reference anywhere in `root`, except in the containers whose references are replaced."""
        pending: list[Any] = [root]
        seen: dict[int, object] = {}
        while pending and len(seen) < _MAX_VALUES:
            value = pending.pop()
            if id(value) in seen or id(value) in self._seen:
                continue
            seen[id(value)], kind = value, type(value)
            # A password in a URL is percent-encoded.
            if issubclass(kind, str) and _classify(unquote(value))[0] not in ("text", "mistake"):
                return True
            if issubclass(kind, bytes | bytearray):
                pending.append(_decode(value))
            elif issubclass(kind, list | tuple | set | frozenset | deque | UserList):
                pending += value
            elif issubclass(kind, (dict, MappingProxyType, _FROZEN_DICT, ChainMap, UserDict)):
                pending += value.values()
            elif kind is SimpleNamespace:
                pending.append(vars(value))
        return False


def _decode(value: bytes | bytearray) -> str:
    return value[:_MAX_BYTES].decode(errors="replace")


def _is_backend(database: dict[Any, Any]) -> bool:
    """Returns whether this is an entry of `DATABASES` for `baokit.django` or a subclass."""
    engine, credential = database.get("ENGINE"), database.get("CREDENTIAL")
    if type(engine) is not str or engine.startswith("django."):
        return False
    # A backend can't be imported while the settings load, so a subclass is recognised by its keys.
    is_lease = type(credential) is str and _classify(credential)[0] == "lease"
    return engine == "baokit.django" or "OWNER_ROLE" in database or is_lease
