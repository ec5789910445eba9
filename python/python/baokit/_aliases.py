"""Finds the fields that are written under their name, although pydantic reads an alias first."""

from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from typing import Any, get_type_hints

from ._annotations import reachable, unwrap

type Config = Mapping[str, Any]


def is_shadowed(name: str, field: object, config: Config) -> bool:
    """Returns whether a stored alias would hide a value under the field's name, unless the class has chosen that name."""
    if config.get("serialize_by_alias") is False or config.get("validate_by_alias") is False:
        return False
    if getattr(field, "serialization_alias", None) == name:
        return False
    alias = getattr(field, "validation_alias", None) or _generated_alias(name, config) or name
    # pydantic reads the first of an `AliasChoices` that is present.
    preferred: object = getattr(alias, "choices", [alias])[0]
    return preferred != name


def dataclass_fields(value: Any) -> Mapping[str, object]:  # noqa: ANN401 (any dataclass)
    """Returns pydantic's `FieldInfo` for each field of a dataclass, or `None` if a field has none that sets an alias."""
    if declared := getattr(value, "__pydantic_fields__", None):
        return dict(declared)
    try:
        hints = get_type_hints(type(value), include_extras=True)
    except Exception:  # Evaluating an annotation can raise anything.
        hints = {}
    found = {}
    for field in fields(value):
        _, metadata = unwrap(hints.get(field.name, field.type))
        with_alias = [it for it in (*metadata, field.default) if getattr(it, "validation_alias", None)]
        found[field.name] = with_alias[-1] if with_alias else None
    return found


def config_inside(annotation: object, config: Config) -> Config:
    """Returns the config that a standard dataclass in a field inherits. It has none if the field's type is `Any`."""
    return config if config and any(map(is_dataclass, reachable(annotation, lambda _: []))) else {}


def _generated_alias(name: str, config: Config) -> object:
    """Returns the validation alias from the config's generator. pydantic doesn't record it for a standard dataclass."""
    generate = config.get("alias_generator")
    if generate and not callable(generate):
        generate = generate.validation_alias or generate.alias
    return generate(name) if generate else None
