"""Finds the references in a settings dictionary. docs/command.md defines them, and the npm package has the same rules."""

from __future__ import annotations

import logging
import re
from collections.abc import MutableMapping
from dataclasses import dataclass
from typing import Any

# Neither a transit URI nor an allowed mount, such as `openbao+database:database`.
_START = r"(?:optional:)?\s*(?i:(?!openbao\+transit://)(?:openbao|hashicorp)\+(?!\w+:[^/#][^#]*$))"
_REFERENCE = re.compile(_START)
_PLACEHOLDER = re.compile(r"\{\{(?:\s*optional:)?\s*(?i:(?!openbao\+transit://)(?:openbao|hashicorp)\+)")
_QUOTES = "[\"'`\u201c\u2018]"
_MISSPELT = r"(?:optional:)?(?i:(?:openbao|bao|vault|hashicorp)(?:[+-](?:kv[12]?|database|pki|lease))?://)"
_NEAR_MISS = re.compile(f"{_QUOTES}+{_START}|{_QUOTES}*{_MISSPELT}")
_MAX_DEPTH, _MAX_VALUES = 64, 1_000_000


@dataclass(eq=False)
class Slot:
    """A place to fill, with its dotted name."""

    container: Any
    key: object
    name: str
    # A reference or a string with a placeholder; or the items of a tuple that contains one, since it must be replaced.
    value: str | list[object]

    @property
    def is_reference(self) -> bool:
        return isinstance(self.value, str) and bool(_REFERENCE.match(self.value))

    @property
    def uri(self) -> str:
        return str(self.value).removeprefix("optional:")

    @property
    def is_optional(self) -> bool:
        return self.uri != self.value


class Search:
    """`slots` is in document order, so a tuple comes before its items."""

    def __init__(self, settings: MutableMapping[Any, Any], literal: set[str]) -> None:
        self.slots: list[Slot] = []
        self._literal = literal
        # It holds the containers, so that their IDs aren't reused.
        self._seen: dict[int, object] = {}
        self._count = 0
        self._visit(settings, "", 0)

    def _visit(self, container: MutableMapping[Any, Any] | list[Any], prefix: str, depth: int) -> None:
        if id(container) in self._seen:
            return
        self._seen[id(container)] = container
        self._count += len(container)
        if depth > _MAX_DEPTH or self._count > _MAX_VALUES:
            raise ValueError(f"the settings have more than {_MAX_DEPTH} levels or {_MAX_VALUES} values: pass a part of them")
        is_database = isinstance(container, dict) and _is_backend(container.get("ENGINE"))
        for key, value in list(enumerate(container) if isinstance(container, list) else container.items()):
            name = f"{prefix}{key}"
            if name in self._literal or (is_database and key == "CREDENTIAL"):
                continue
            # Not `isinstance`, which would evaluate Django's lazy objects.
            kind = type(value)
            if issubclass(kind, dict | list):
                self._visit(value, f"{name}.", depth + 1)
            elif kind is tuple:
                items, start = list(value), len(self.slots)
                self._visit(items, f"{name}.", depth + 1)
                if len(self.slots) > start:
                    self.slots.insert(start, Slot(container, key, name, items))
            elif issubclass(kind, str):
                if _REFERENCE.match(value) or _PLACEHOLDER.search(value):
                    self.slots.append(Slot(container, key, name, value))
                elif _NEAR_MISS.match(value):
                    advice = "if it means a secret, write openbao+kv2://… without quotes"
                    logging.getLogger("baokit").warning("%s isn't a reference, and stays as it is: %s", name, advice)


def _is_backend(engine: object) -> bool:
    return type(engine) is str and engine == "baokit.django"
