"""Keeps the dump of a pydantic model or a dataclass from silently removing, resetting or missing stored keys."""

import logging
from collections.abc import Iterable, Mapping
from dataclasses import fields, is_dataclass
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, NamedTuple

from ._aliases import Config, config_inside, dataclass_fields, is_shadowed
from ._errors import make  # type: ignore[attr-defined]
from ._unset import default_nones, defaults_of, has_only_discriminators, is_model, is_unset, unchanged_names, unset_parts

if TYPE_CHECKING:
    from pydantic import BaseModel
    from pydantic.fields import FieldInfo

# The models that have caused a warning. It holds names, because a function may define its model again at each call.
_warned: set[str] = set()

_ALIAS_ADVICE = (
    "set serialize_by_alias in the model's config to whichever matches the stored keys: True for aliases, False for field "
    "names. A validation_alias also needs a serialization_alias"
)
# A dataclass outside a model is always written by name.
_DATACLASS_ALIAS_ADVICE = (
    "set serialize_by_alias=False in its config (__pydantic_config__ in a standard dataclass) if the stored keys are field "
    "names, or else pass a dict"
)


class Usage(NamedTuple):
    """How the server uses a value, and what the value inherits from the model around it."""

    is_patch: bool
    is_merged: bool
    """Whether it is merged with the stored value. A patch replaces a list as a whole, so the items of one aren't."""
    default: object = None
    """The default that it was copied from, if the caller never set its field."""
    config: Config = MappingProxyType({})
    """The config for a standard dataclass that has none of its own."""


def check_models(value: object, dumped: object, usage: Usage) -> bool:
    """Checks the aliases of the models in `value`. If it is merged, also removes from `dumped` what the caller never set.

    Returns `True` if that leaves nothing. The caller must then omit `dumped`, which would replace a stored string or list.

    pydantic's `exclude_unset` would omit too much: a factory's result, and changes inside a field's default.
    """
    if getattr(type(value), "__pydantic_root_model__", False):
        model: Any = value
        config = config_inside(type(model).model_fields["root"].annotation, model.model_config)
        default = defaults_of(value, usage.default).get("root")
        return check_models(vars(value).get("root"), dumped, usage._replace(default=default, config=config))
    if isinstance(value, list | tuple) and isinstance(dumped, list | tuple):
        for item, dumped_item in zip(value, dumped, strict=False):
            check_models(item, dumped_item, usage._replace(is_merged=False))
    if not (isinstance(dumped, dict) and dumped):
        return False
    if is_model(value):
        _check_model(value, dumped, usage)
    elif isinstance(value, Mapping):
        _check_parts(value, value, {key: key for key in value}, dumped, usage)
    elif is_dataclass(value):
        _check_dataclass(value, dumped, usage)
    return not dumped


def omit_default_nones(value: object, dumped: dict[str, Any], keys: Mapping[str, str], usage: Usage) -> None:
    """For a patch, removes the default `None`s of a dataclass, and checks its aliases. `keys` has each field's key."""
    if usage.is_merged:
        for name in default_nones(value) & keys.keys():
            if dumped[keys[name]] is None:
                del dumped[keys[name]]
    if usage.is_patch:
        _reject_shadowed(value, [name for name, key in keys.items() if key == name and key in dumped], usage.config)


def check_inherited_aliases(value: object, config: Config) -> None:
    """Checks the standard dataclasses in `value` against a generator that they inherit from a dataclass outside a model."""
    if is_dataclass(type(value)):
        dataclass: Any = value
        own = getattr(value, "__pydantic_config__", None)
        if config and own is None:
            _reject_shadowed(value, {field.name for field in fields(dataclass)} - default_nones(value), config)
        config = config if own is None else own
        if config.get("alias_generator"):
            for field in fields(dataclass):
                check_inherited_aliases(getattr(value, field.name), config_inside(field.type, config))
    elif config and isinstance(value, Mapping | list | tuple):
        for item in value.values() if isinstance(value, Mapping) else value:
            check_inherited_aliases(item, config)


def _reject_shadowed(value: object, names: Iterable[str], inherited: Config) -> None:
    """Fails if an alias would hide one of these fields of a dataclass, which are written under their names."""
    config = getattr(value, "__pydantic_config__", inherited)
    declared = dataclass_fields(value)
    for name in names:
        field = declared.get(name)
        is_ignored = hasattr(value, "__pydantic_fields__") and _ignores_alias(name, field, name)
        if is_shadowed(name, field, config) or (is_ignored and config.get("serialize_by_alias") is not False):
            is_inherited = inherited and config is inherited
            raise _alias_error(type(value), name, _ALIAS_ADVICE if is_inherited else _DATACLASS_ALIAS_ADVICE)


def _check_parts(
    owner: object, parts: Mapping[Any, object], keys: Mapping[Any, str], dumped: dict[str, Any], usage: Usage
) -> None:
    """Checks the items of a mapping, or the fields of a dataclass, or a model's extras. `keys` has each one's key."""
    defaults = defaults_of(owner, usage.default) if usage.is_merged and usage.default is not None else {}
    unchanged = unchanged_names(owner, defaults)
    for name, key in keys.items():
        if name in unchanged or check_models(parts[name], dumped.get(key), usage._replace(default=defaults.get(name))):
            dumped.pop(key, None)


def _check_dataclass(value: Any, dumped: dict[str, Any], usage: Usage) -> None:  # noqa: ANN401 (any dataclass)
    names = [field.name for field in fields(value)]
    # pydantic doesn't record the computed fields of a standard dataclass, but they are attributes of the class.
    attributes = {key for key in dumped if hasattr(type(value), key)}
    computed = (attributes | _computed_keys(value)).difference(names)
    keys = _dataclass_keys(value, names, [key for key in dumped if key not in computed])
    config = getattr(value, "__pydantic_config__", usage.config)
    _check_parts(value, {name: getattr(value, name, None) for name in keys}, keys, dumped, usage._replace(config=config))
    omit_default_nones(value, dumped, {name: key for name, key in keys.items() if key in dumped}, usage)
    if usage.is_merged:
        _omit_all_nones(dumped, computed)


def _dataclass_keys(value: object, names: list[str], keys: list[str]) -> dict[str, str]:
    """Returns the key of each field of a dataclass that is in its dump."""
    declared = getattr(value, "__pydantic_fields__", {})
    aliases = {name: field.serialization_alias or name for name, field in declared.items()}
    if set(keys) <= set(names):
        return {key: key for key in keys}
    if not aliases and len(keys) == len(names) and set(keys).isdisjoint(names):
        # A standard dataclass gets its aliases from the config of the model around it, and is dumped in order.
        return dict(zip(names, keys, strict=True))
    return {name: key for name in names for key in (name, aliases.get(name, name)) if key in keys}


def _check_model(model: BaseModel, dumped: dict[str, Any], usage: Usage) -> None:
    declared = type(model).model_fields
    serializers = model.__pydantic_decorators__.model_serializers.values()
    # An alias can be another field's name, so the dump is by alias only if names don't explain its keys.
    aliases = {field.serialization_alias for field in declared.values()} - declared.keys()
    is_by_alias = model.model_config.get("serialize_by_alias") or not aliases.isdisjoint(dumped)
    computed = _computed_keys(model).difference(model.model_extra or ())
    defaults = defaults_of(model, usage.default) if usage.is_merged else {}
    unchanged = unchanged_names(model, defaults)
    for name, field in declared.items():
        key = (field.serialization_alias or name) if is_by_alias else name
        computed.discard(key)
        if key not in dumped:
            continue
        value = vars(model).get(name)
        is_omissible = usage.is_merged and is_unset(model, name)
        # A model's serializer may have built this key's value from other fields too.
        if (is_omissible and dumped[key] is None) or (name in unchanged and (not serializers or dumped[key] == value)):
            del dumped[key]
            continue
        config = config_inside(field.annotation, model.model_config) if usage.is_patch else {}
        is_empty = check_models(value, dumped[key], usage._replace(default=defaults.get(name), config=config))
        if is_empty or (is_omissible and has_only_discriminators(value, dumped[key])):
            del dumped[key]
        elif _ignores_alias(name, field, key) and model.model_config.get("serialize_by_alias") is not False:
            if usage.is_patch:
                raise _alias_error(type(model), name, _ALIAS_ADVICE)
            _warn_of_alias(type(model), name)
        elif usage.is_patch and key == name and is_shadowed(name, field, model.model_config):
            raise _alias_error(type(model), name, _ALIAS_ADVICE)
    if usage.is_merged:
        _omit_all_nones(dumped, computed)
    if usage.is_merged and serializers:
        _omit_renamed_computed_nones(model, dumped)
        _omit_renamed_nones(model, dumped)
        if all(it.info.mode == "wrap" for it in serializers):
            _omit_renamed_defaults(model, dumped, usage.default)
    extras = model.model_extra or {}
    _check_parts(model, extras, {key: key for key in extras}, dumped, usage._replace(config={}))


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
        # `round_trip` omits the computed fields.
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


def _omit_renamed_defaults(model: BaseModel, dumped: dict[str, Any], default: object) -> None:
    """Removes the unset defaults that a wrapping `model_serializer` has renamed or moved."""
    try:
        explicit = model.model_dump(exclude=unset_parts(model, default))
    except ValueError:
        # The serializer needs all fields, so its full dump is the only one.
        return
    _omit_missing(dumped, explicit)


def _omit_missing(dumped: dict[str, Any], explicit: object) -> None:
    """Removes the keys at any depth of `dumped` that `explicit` lacks, and the objects that this empties."""
    if not isinstance(explicit, dict):
        return
    for key, value in list(dumped.items()):
        if key not in explicit:
            del dumped[key]
        elif isinstance(value, dict) and value:
            _omit_missing(value, explicit[key])
            if not value:
                del dumped[key]


def _ignores_alias(name: str, field: FieldInfo, key: str) -> bool:
    """Returns whether a field is written under a key that isn't its alias."""
    alias = field.serialization_alias or field.validation_alias or name
    # An AliasChoices lists several.
    return key not in getattr(alias, "choices", [alias])


def _alias_error(cls: type, field: str, advice: str) -> Exception:
    subject = f"{cls.__name__}.{field}"
    reason = "the patch would write it under its field name, and leave the old value under its alias"
    error: Exception = make(f"INVALID_VALUE: {subject}: {reason}; {advice}", "INVALID_VALUE", subject, None, 0, None, advice)
    return error


def _warn_of_alias(model: type[BaseModel], field: str) -> None:
    name = f"{model.__module__}.{model.__qualname__}"
    if name in _warned:
        return
    _warned.add(name)
    message = "%s.%s is written under its field name, so a reader of its alias won't see the value: %s"
    logging.getLogger("baokit").warning(message, model.__name__, field, _ALIAS_ADVICE)
