"""Converts user-defined classes to JSON-compatible values."""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass

from ._frames import clears_frames
from ._json_leaves import with_json_leaves
from ._models import Usage, check_inherited_aliases, check_models, omit_default_nones
from ._unset import has_only_discriminators, is_model


@clears_frames
def plain(value: object, is_patch: bool, is_merged: bool, is_whole: bool = False) -> object:
    """Converts a mapping, dataclass or pydantic model to a dict, or unwraps a pydantic secret. Otherwise returns None.

    `is_merged` is true for the parts of a patch outside its lists. If it omits all fields of `value`, the result is `...`.
    `is_whole` is true if `value` isn't inside another value. Its discriminators alone then don't count as a change.
    """
    usage = Usage(is_patch, is_merged)
    if isinstance(value, Mapping):
        return dict(value.items())
    if isinstance(value, type):
        return None
    if is_dataclass(value):
        items = {field.name: getattr(value, field.name) for field in fields(value)}
        omit_default_nones(value, items, {name: name for name in items}, usage)
        if is_patch:
            check_inherited_aliases(value, {})
        return ... if fields(value) and not items else items
    for method in ("model_dump", "get_secret_value"):
        if hasattr(type(value), method):
            converted = getattr(value, method)()
            if check_models(value, converted, usage) or (is_merged and is_whole and has_only_discriminators(value, converted)):
                return ...
            return with_json_leaves(value, converted) if is_model(value) else converted
    return None
