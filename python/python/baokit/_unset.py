"""Finds the fields of models and dataclasses that only have their default, which a patch must not write."""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from typing import TYPE_CHECKING, Any, TypeGuard

if TYPE_CHECKING:
    from pydantic import BaseModel


def is_model(value: object) -> TypeGuard[BaseModel]:
    return hasattr(type(value), "model_fields_set")


def is_unset(model: BaseModel, name: str) -> bool:
    """Returns whether the caller never set a field. One of the type `None` exists only to remove its key, so it counts as set."""
    return name not in model.model_fields_set and type(model).model_fields[name].annotation is not type(None)


def has_plain_default(model: BaseModel, name: str) -> bool:
    """Returns whether a field was never set, and still equals a default that isn't a factory's."""
    field = type(model).model_fields[name]
    if not is_unset(model, name) or field.default_factory is not None or field.is_required():
        return False
    value = vars(model).get(name)
    if _is_unchanged(value, field.default):
        return True
    # Validation, which `BaseSettings` enables for defaults, converts a string to a `SecretStr` or `Path`, for example.
    is_validated = field.validate_default or model.model_config.get("validate_default")
    return bool(is_validated) and _is_unchanged(value, _converted(field.default, field.annotation))


def default_nones(value: Any) -> set[str]:  # noqa: ANN401 (any dataclass)
    """Returns the fields of a dataclass that are `None` and have that default."""
    declared = {field.name: field for field in fields(value)} | getattr(value, "__pydantic_fields__", {})
    return {name for name, field in declared.items() if field.default is None and getattr(value, name, ...) is None}


def unset_parts(value: object) -> dict[Any, Any]:
    """Returns the fields that only have their default, at any depth, in the form of pydantic's `exclude`."""
    items: Mapping[Any, object]
    if getattr(type(value), "__pydantic_root_model__", False):
        return unset_parts(vars(value).get("root"))
    if is_model(value):
        items = {**vars(value), **(value.model_extra or {})}
        unset = {name for name in type(value).model_fields if has_plain_default(value, name)}
    elif is_dataclass(value) and not isinstance(value, type):
        items = {field.name: getattr(value, field.name, None) for field in fields(value)}
        unset = default_nones(value)
    elif isinstance(value, Mapping):
        items, unset = value, set()
    else:
        return {}
    return {key: part for key, item in items.items() if (part := key in unset or unset_parts(item))}


def _is_unchanged(value: object, default: object) -> bool:
    """Compares a value with the default that it was copied from. Assigning to a field of a model in it is a change."""
    if is_model(value) and is_model(default):
        is_same_kind = type(value) is type(default) and value.model_fields_set == default.model_fields_set
        return is_same_kind and _is_unchanged(vars(value), vars(default)) and value.model_extra == default.model_extra
    if isinstance(value, dict) and isinstance(default, dict):
        return value.keys() == default.keys() and all(_is_unchanged(item, default[key]) for key, item in value.items())
    # The `==` of some types, such as NumPy's arrays, doesn't return a bool.
    return value is default or (value == default) is True


def _converted(default: object, annotation: object) -> object:
    """Converts a default to its field's type, without the field's validators, which may compute another value."""
    from pydantic import PydanticUserError, TypeAdapter

    try:
        return TypeAdapter(annotation).validate_python(default)
    except (PydanticUserError, ValueError):
        return default
