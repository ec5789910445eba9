"""Finds bound fields of nested settings that keep their default, because their class has no source that reads them.

A settings source can't inspect the finished settings. So this builds the nested value ahead of pydantic, and looks at
which of its fields were set.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, fields, is_dataclass
from itertools import dropwhile
from typing import Any

from pydantic import AfterValidator, BaseModel, BeforeValidator, PlainValidator, TypeAdapter, WrapValidator
from pydantic.fields import FieldInfo
from pydantic_settings import (
    BaseSettings,
    DotEnvSettingsSource,
    EnvSettingsSource,
    InitSettingsSource,
    PydanticBaseSettingsSource,
    SecretsSettingsSource,
)

from ._annotations import declared, reachable

VALIDATORS = (AfterValidator, BeforeValidator, PlainValidator, WrapValidator)


@dataclass(frozen=True)
class UnreadBindings:
    """A search below one settings class. `binding` is `FromUri`, and `source` is `SecretsSource`."""

    settings_cls: type[BaseSettings]
    binding: type
    source: type

    def find(self, name: str, key_of: Callable[[str], str], inputs: list[dict[str, Any]]) -> str | None:
        """Returns a `Class.field` below the field `name` that would keep its default.

        `inputs` holds the values of the sources that have run, in order. `key_of` returns a field's key in them.
        """
        field = self.settings_cls.model_fields[name]
        try:
            # The first check spares most classes the second, which creates their sources.
            if not self._reaches_binding(field, field_types):
                return None
            if not self._reaches_binding(field, self._field_types_without_source):
                return None
            return next(self._unset_bindings(self._build(field, key_of(name), inputs)), None)
        except Exception:  # A validator can raise anything. The real load then reports it.
            return None

    def is_conclusive(self, name: str) -> bool:
        """Returns `False` if the field `name` can get values that `find` can't see.

        Those come from a validator of the class, or from a later source's arguments, such as `_env_file`.
        """
        decorators = self.settings_cls.__pydantic_decorators__
        has_field_validator = any({name, "*"} & set(it.info.fields) for it in decorators.field_validators.values())
        metadata = self.settings_cls.model_fields[name].metadata
        has_annotated_validator = any(isinstance(it, VALIDATORS) for it in metadata)
        return not (decorators.model_validators or has_field_validator or has_annotated_validator or self._later_sources())

    def _reaches_binding(self, field: FieldInfo, fields_of: Callable[[type], list[object]]) -> bool:
        return any(isinstance(part, self.binding) for part in reachable(field.annotation, fields_of))

    def _field_types_without_source(self, cls: type) -> list[object]:
        return [] if self._has_source(cls) else field_types(cls)

    def _has_source(self, cls: type) -> bool:
        return issubclass(cls, BaseSettings) and any(isinstance(it, self.source) for it in _sources(cls))

    def _build(self, field: FieldInfo, key: str, inputs: list[dict[str, Any]]) -> object:
        """Returns the value that the field will have."""
        state: dict[str, Any] = {}
        for values in [*inputs, *(later() for later in self._later_sources())]:
            state = _merge(values, state)
        if key not in state:
            default = field.get_default(call_default_factory=True)
            # Settings validate their defaults, which turns a dict into the nested class.
            return TypeAdapter(field.annotation).validate_python(default)
        value = state[key]
        updates_default = self.settings_cls.model_config.get("nested_model_default_partial_update")
        if updates_default and isinstance(field.default, BaseModel) and isinstance(value, dict):
            value = _merge(field.default.model_dump(exclude_unset=True), value)
        return TypeAdapter(field.annotation).validate_python(value)

    def _later_sources(self) -> list[PydanticBaseSettingsSource]:
        later = dropwhile(lambda it: not isinstance(it, self.source), _sources(self.settings_cls))
        return [it for it in later if not isinstance(it, self.source)]

    def _unset_bindings(self, value: object) -> Iterator[str]:
        """Yields the bound fields in `value` that no source has set."""
        if isinstance(value, BaseModel):
            if self._has_source(type(value)):
                return
            for name, field in type(value).model_fields.items():
                if name not in value.model_fields_set and self._is_bound(field):
                    yield f"{type(value).__name__}.{name}"
        for child in _children(value):
            yield from self._unset_bindings(child)

    def _is_bound(self, field: FieldInfo) -> bool:
        return any(isinstance(it, self.binding) for it in field.metadata) or self._reaches_binding(field, lambda _: [])


def field_types(cls: type) -> list[object]:
    """Returns the annotations and the metadata of a class's fields."""
    if issubclass(cls, BaseModel):
        model: type[BaseModel] = cls
        return [part for field in model.model_fields.values() for part in (field.annotation, *field.metadata)]
    return declared(cls)


def _sources(cls: type[BaseSettings]) -> list[PydanticBaseSettingsSource]:
    """Returns the sources of a load without arguments."""
    sources = cls.settings_customise_sources(
        cls,
        init_settings=InitSettingsSource(cls, {}),
        env_settings=EnvSettingsSource(cls),
        dotenv_settings=DotEnvSettingsSource(cls),
        file_secret_settings=SecretsSettingsSource(cls),
    )
    return list(sources)


def _children(value: object) -> Iterable[object]:
    if isinstance(value, BaseModel):
        return list(vars(value).values())
    if isinstance(value, Mapping):
        return value.values()
    if is_dataclass(value):
        return [getattr(value, field.name, None) for field in fields(value)]
    return value if isinstance(value, list | tuple) else []


def _merge(lower: dict[str, Any], higher: dict[str, Any]) -> dict[str, Any]:
    """Merges the values of two sources as pydantic does. `higher` takes precedence."""
    merged = lower | higher
    for key, value in higher.items():
        if isinstance(value, dict) and isinstance(lower.get(key), dict):
            merged[key] = _merge(lower[key], value)
    return merged
