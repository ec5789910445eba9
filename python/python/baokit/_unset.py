"""Finds the fields of models and dataclasses that only have their default, which a patch must not write."""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from typing import TYPE_CHECKING, Any, Literal, TypeGuard, get_args, get_origin

from ._annotations import unwrap

if TYPE_CHECKING:
    from pydantic import BaseModel


def is_model(value: object) -> TypeGuard[BaseModel]:
    return hasattr(type(value), "model_fields_set")


def is_unset(model: BaseModel, name: str) -> bool:
    """Returns whether the caller never set a field. One of the type `None` exists only to remove its key, so it counts as set."""
    return name not in model.model_fields_set and type(model).model_fields[name].annotation is not type(None)


def defaults_of(value: object, default: object) -> dict[Any, object]:
    """Returns the defaults of the fields or items of `value` that the caller may not have set.

    `default` is what `value` was copied from, or `None`. A factory's result has no default, and neither has a discriminator.
    """
    defaults = _parts(default) if type(value) is type(default) else {}
    if is_model(value):
        for name in value.model_fields_set - getattr(default, "model_fields_set", set()):
            defaults.pop(name, None)
        for name, field in type(value).model_fields.items():
            if is_unset(value, name) and field.default_factory is None and not field.is_required():
                defaults.setdefault(name, field.default)
    for name in _discriminators(value):
        defaults.pop(name, None)
    return defaults


def unchanged_names(value: object, defaults: Mapping[Any, object]) -> set[Any]:
    """Returns the fields or items of `value` that still equal their entry in `defaults`."""
    return {
        name
        for name, part in _parts(value).items()
        if name in defaults and (_is_unchanged(part, defaults[name]) or _is_converted_default(value, name))
    }


def has_only_discriminators(value: object, dumped: object) -> bool:
    """Returns whether `value` is a model whose dump has nothing left but discriminators that the caller never set."""
    if not (is_model(value) and isinstance(dumped, dict) and dumped):
        return False
    names = _discriminators(value) - value.model_fields_set
    aliases = {type(value).model_fields[name].serialization_alias for name in names}
    return set(dumped).issubset(names | aliases)


def default_nones(value: Any) -> set[str]:  # noqa: ANN401 (any dataclass)
    """Returns the fields of a dataclass that are `None` and have that default."""
    declared = {field.name: field for field in fields(value)} | getattr(value, "__pydantic_fields__", {})
    return {name for name, field in declared.items() if field.default is None and getattr(value, name, ...) is None}


def unset_parts(value: object, default: object) -> dict[Any, Any]:
    """Returns the fields that only have their default, at any depth, in the form of pydantic's `exclude`."""
    defaults = defaults_of(value, default)
    if getattr(type(value), "__pydantic_root_model__", False):
        return unset_parts(vars(value).get("root"), defaults.get("root"))
    unset = unchanged_names(value, defaults)
    if is_dataclass(type(value)):
        unset |= default_nones(value)
    return {key: part for key, item in _parts(value).items() if (part := key in unset or unset_parts(item, defaults.get(key)))}


def _parts(value: Any) -> dict[Any, object]:  # noqa: ANN401 (any dataclass)
    """Returns the fields of a model or dataclass, or the items of a mapping."""
    if is_model(value):
        return {**vars(value), **(value.model_extra or {})}
    if is_dataclass(type(value)):
        return {field.name: getattr(value, field.name, None) for field in fields(value)}
    return dict(value) if isinstance(value, Mapping) else {}


def _discriminators(value: Any) -> set[str]:  # noqa: ANN401 (any dataclass)
    """Returns the fields whose type is a `Literal` with one value. Omitting one would keep the kind of the stored object."""
    annotations: dict[str, object] = {}
    if is_model(value):
        annotations = {name: field.annotation for name, field in type(value).model_fields.items()}
    elif is_dataclass(type(value)):
        annotations = {field.name: field.type for field in fields(value)}
    kinds = {name: unwrap(annotation)[0] for name, annotation in annotations.items()}
    return {name for name, kind in kinds.items() if get_origin(kind) is Literal and len(get_args(kind)) == 1}


def _is_converted_default(value: object, name: str) -> bool:
    """Returns whether a model's field has its default, after validation has converted it.

    `BaseSettings` enables validation for defaults, which converts a string to a `SecretStr` or `Path`, for example.
    """
    if not (is_model(value) and name in type(value).model_fields and is_unset(value, name)):
        return False
    field = type(value).model_fields[name]
    is_validated = field.validate_default or value.model_config.get("validate_default")
    return bool(is_validated) and _is_unchanged(vars(value).get(name), _converted(field.default, field.annotation))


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
