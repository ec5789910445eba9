"""Gives the leaves of a pydantic model that JSON lacks, such as a `datetime` or `UUID`, the form that pydantic gives them.

The model's JSON dump can't be written as a whole, because it has asterisks in place of each `SecretStr`.
"""

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from ._baokit import SecretValue

if TYPE_CHECKING:
    from pydantic import BaseModel

# In a JSON dump, these stand for one of pydantic's secrets, and for a value without a JSON form.
_MASK = "**********"
_UNKNOWN = "[redacted] (no JSON form)"


def with_json_leaves(model: BaseModel, dumped: object) -> object:
    """Converts the leaves of `dumped`, the model's Python dump. One without a JSON form stays, for the caller to reject."""
    if _is_writable(dumped):
        return dumped
    # Only the model's own dump applies its config and serializers, such as `ser_json_bytes`.
    try:
        # Without `fallback`, the dump fails if the model holds one of baokit's secrets.
        as_json = model.model_dump(mode="json", warnings=False, fallback=lambda _: _UNKNOWN)
    except (TypeError, ValueError):
        # pydantic's message may quote the value.
        return dumped
    return _merge(dumped, as_json)


def _is_secret(value: object) -> bool:
    return isinstance(value, SecretValue) or hasattr(type(value), "get_secret_value")


def _is_writable(value: object) -> bool:
    if isinstance(value, Mapping):
        return all(isinstance(key, str) and _is_writable(item) for key, item in value.items())
    if isinstance(value, list | tuple):
        return all(map(_is_writable, value))
    return value is None or isinstance(value, str | int | float) or _is_secret(value)


def _merge(dumped: object, as_json: object) -> object:
    """Replaces each leaf of `dumped` that can't be written with the one at the same place in `as_json`."""
    if _is_writable(dumped):
        return dumped
    if isinstance(dumped, Mapping):
        if not isinstance(as_json, dict):
            return dumped
        merged = {}
        for key, item in dumped.items():
            name = _json_key(key)
            if name in as_json:
                merged[name] = _merge(item, as_json[name])
            else:
                merged[key] = item
        # Keys such as 1 and "1" have the same JSON form.
        return merged if len(merged) == len(dumped) else dumped
    if isinstance(dumped, list | tuple):
        if not isinstance(as_json, list) or len(as_json) != len(dumped):
            return dumped
        return list(map(_merge, dumped, as_json, strict=True))
    # The JSON form of a set or deque would have asterisks in place of its secrets.
    if isinstance(dumped, Collection) and any(map(_is_secret, dumped)):
        return dumped
    return dumped if _has_placeholder(as_json) else as_json


def _has_placeholder(as_json: object) -> bool:
    if isinstance(as_json, dict):
        return _has_placeholder([*as_json, *as_json.values()])
    if isinstance(as_json, list):
        return any(map(_has_placeholder, as_json))
    return as_json in (_MASK, _UNKNOWN)


def _json_key(key: object) -> object:
    if isinstance(key, str) or _is_secret(key):
        return key
    # Import it only for other keys, because imports fail during interpreter shutdown.
    from pydantic_core import to_jsonable_python

    try:
        [name] = to_jsonable_python({key: None})
    except (TypeError, ValueError):
        return key
    return name
