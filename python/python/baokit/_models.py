"""Keeps the dump of a pydantic model from silently removing or missing stored keys."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from dataclasses import is_dataclass
from typing import TYPE_CHECKING, Any, TypeGuard

if TYPE_CHECKING:
    from pydantic import BaseModel

# The models that have caused a warning. It holds names, because a function may define its model again at each call.
_warned: set[str] = set()


def check_models(value: object, dumped: object, *, is_patch: bool) -> None:
    """Warns of ignored aliases in the models of `value`. For a patch, also removes unset and computed `None`s from `dumped`.

    pydantic's `exclude_unset` would omit too much: other defaults, and changes inside a field's default.
    """
    if getattr(type(value), "__pydantic_root_model__", False):
        check_models(vars(value).get("root"), dumped, is_patch=is_patch)
    elif isinstance(value, list | tuple) and isinstance(dumped, list | tuple):
        # A patch replaces a list as a whole, so its items remove no keys.
        for item, dumped_item in zip(value, dumped, strict=False):
            check_models(item, dumped_item, is_patch=False)
    elif isinstance(dumped, dict):
        if is_model(value):
            _check_model(value, dumped, is_patch=is_patch)
        elif isinstance(value, Mapping):
            for key, item in value.items():
                check_models(item, dumped.get(key), is_patch=is_patch)
        elif is_dataclass(value):
            _check_dataclass(value, dumped, is_patch=is_patch)


def is_model(value: object) -> TypeGuard[BaseModel]:
    return hasattr(type(value), "model_fields_set")


def _check_dataclass(value: object, dumped: dict[str, Any], *, is_patch: bool) -> None:
    names = getattr(value, "__dataclass_fields__", {}).keys()
    # pydantic doesn't record the computed fields of a standard dataclass, but they are attributes of the class.
    attributes = {key for key in dumped if hasattr(type(value), key)}
    computed = (attributes | _computed_keys(value)) - names
    for key in dumped.keys() - computed:
        check_models(getattr(value, key, None), dumped[key], is_patch=is_patch)
    if is_patch:
        _omit_all_nones(dumped, computed)


def _check_model(model: BaseModel, dumped: dict[str, Any], *, is_patch: bool) -> None:
    fields = type(model).model_fields
    # An alias can be another field's name, so the dump is by alias only if names don't explain its keys.
    aliases = {field.serialization_alias for field in fields.values()} - fields.keys()
    is_by_alias = model.model_config.get("serialize_by_alias") or not aliases.isdisjoint(dumped)
    computed = _computed_keys(model).difference(model.model_extra or ())
    for name, field in fields.items():
        key = (field.serialization_alias or name) if is_by_alias else name
        computed.discard(key)
        if key not in dumped:
            continue
        # A field of the type `None` exists only to remove its key.
        is_optional = is_patch and name not in model.model_fields_set and field.annotation is not type(None)
        if is_optional and dumped[key] is None:
            del dumped[key]
            continue
        alias = field.serialization_alias or field.validation_alias or name
        # An AliasChoices lists several.
        if key not in getattr(alias, "choices", [alias]):
            _warn_of_alias(type(model), name)
        value = vars(model).get(name)
        check_models(value, dumped[key], is_patch=is_patch)
        # An empty object would replace a stored value that isn't an object.
        if is_optional and is_model(value) and dumped[key] == {}:
            del dumped[key]
    if is_patch:
        _omit_all_nones(dumped, computed)
    if is_patch and model.__pydantic_decorators__.model_serializers:
        _omit_renamed_computed_nones(model, dumped)
        _omit_renamed_nones(model, dumped)
    check_models(model.model_extra, dumped, is_patch=is_patch)


def _computed_keys(value: object) -> set[str]:
    """Returns the names and aliases of the computed fields of a pydantic model or dataclass."""
    decorators = getattr(type(value), "__pydantic_decorators__", None)
    computed = decorators.computed_fields if decorators else {}
    return {key for name, field in computed.items() for key in (name, field.info.alias or name)}


def _omit_all_nones(dumped: dict[str, Any], keys: set[str]) -> None:
    """Removes the `None`s at any depth of these keys. The caller can't set a computed field, so it removes no key."""
    for key in keys & dumped.keys():
        value = dumped[key]
        if value is None:
            del dumped[key]
        elif isinstance(value, Mapping) and value:
            # Copy the mapping, because pydantic dumps a type that it doesn't know as the application's own object.
            dumped[key] = copy = dict(value)
            _omit_all_nones(copy, set(copy))
            # An empty object would replace a stored value that isn't an object.
            if not copy:
                del dumped[key]


def _omit_renamed_computed_nones(model: BaseModel, dumped: dict[str, Any]) -> None:
    """Removes the `None`s of computed fields that a `model_serializer` has renamed or moved."""
    try:
        # Unlike `exclude_computed_fields`, `round_trip` omits them in every version of pydantic 2.
        declared = model.model_dump(round_trip=True)
    except ValueError:
        # The serializer needs the computed fields, so its full dump is the only one.
        return
    _omit_undeclared_nones(dumped, declared)


def _omit_undeclared_nones(dumped: object, declared: object) -> None:
    """Removes the `None`s in all parts of `dumped` that `declared` lacks."""
    if isinstance(dumped, dict) and isinstance(declared, dict):
        _omit_all_nones(dumped, dumped.keys() - declared.keys())
        for key, value in dumped.items():
            _omit_undeclared_nones(value, declared.get(key))


def _omit_renamed_nones(model: BaseModel, dumped: dict[str, Any]) -> None:
    """Removes the unset `None`s that a `model_serializer` has renamed or moved."""
    try:
        explicit = model.model_dump(exclude_unset=True)
    except ValueError:
        # The serializer needs all fields, so its full dump is the only one.
        return
    _omit_nones(dumped, explicit)


def _omit_nones(dumped: dict[str, Any], explicit: object) -> None:
    """Removes the `None`s at any depth of `dumped` whose keys `explicit` lacks."""
    if not isinstance(explicit, dict):
        return
    for key, value in list(dumped.items()):
        if value is None and key not in explicit:
            del dumped[key]
        elif isinstance(value, dict):
            _omit_nones(value, explicit.get(key))


def _warn_of_alias(model: type[BaseModel], field: str) -> None:
    name = f"{model.__module__}.{model.__qualname__}"
    if name in _warned or model.model_config.get("serialize_by_alias") is False:
        return
    _warned.add(name)
    logging.getLogger("baokit").warning(
        "%s.%s is written under its field name, so a reader of its alias won't see the value: to choose, set "
        "serialize_by_alias to True or False in the model's config, or pass model_dump(by_alias=...), with "
        "exclude_unset=True for a patch. A validation_alias also needs a serialization_alias",
        model.__name__,
        field,
    )
