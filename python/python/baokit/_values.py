"""Converts user-defined classes to JSON-compatible values."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import fields, is_dataclass

from ._frames import clears_frames
from ._json_leaves import with_json_leaves
from ._models import check_models, is_model


@clears_frames
def plain(value: object, is_patch: bool) -> object:
    """Converts a mapping, dataclass or pydantic model to a dict, or unwraps a pydantic secret. Otherwise returns None."""
    if isinstance(value, Mapping):
        return dict(value.items())
    if is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in fields(value)}
    for method in ("model_dump", "get_secret_value"):
        if hasattr(type(value), method) and not isinstance(value, type):
            converted = getattr(value, method)()
            check_models(value, converted, is_patch=is_patch)
            return with_json_leaves(value, converted) if is_model(value) else converted
    return None
