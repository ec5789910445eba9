"""The attributes of `baokit.crudservice` that do what the constructor's argument of the same name does.

A plain property can't do this. It would hide a mixin's attribute, become the default of a dataclass field, and be hidden
by a subclass's class attribute. Each of these could leave a tenant's object with the process's client.
"""

import dataclasses
import inspect
from typing import Any

UNSET: Any = object()
RENAME = "if the attribute has another purpose, rename it"


class Attribute:
    """An attribute that is `None` unless the object, its class or a mixin sets it."""

    def __init__(self, default: object = UNSET) -> None:
        self._default = default

    def __set_name__(self, owner: type, name: str) -> None:
        self._owner: Any = owner
        self._name = name

    def __get__(self, instance: object, owner: type) -> Any:  # noqa: ANN401
        if instance is not None:
            return self._value(instance)
        # Without a default, this raises AttributeError, so a dataclass field of this name stays required.
        return getattr(super(self._owner, owner), self._name) if self._default is UNSET else self._default

    def __set__(self, instance: object, value: Any) -> None:  # noqa: ANN401
        vars(instance)[self._name] = value

    def __delete__(self, instance: object) -> None:
        if vars(instance).pop(self._name, UNSET) is UNSET:
            raise AttributeError(self._name)

    def _value(self, instance: object) -> object:
        value = vars(instance)[self._name] if self._name in vars(instance) else self.class_value(instance)
        return None if value is UNSET else value

    def class_value(self, instance: object) -> Any:  # noqa: ANN401
        """Returns what the object's class or a mixin sets, or `UNSET`."""
        if self._default is not UNSET:
            return self._default
        if hasattr(super(self._owner, type(instance)), self._name):
            return getattr(super(self._owner, instance), self._name)
        return UNSET


class Converted(Attribute):
    """An attribute that converts what is assigned. It keeps the result under its own name, where `mock.patch` looks."""

    @classmethod
    def reinstall(cls, subclass: type, name: str) -> None:
        """Makes a class attribute of `subclass` the default. Otherwise, it would turn off the conversion."""
        value = inspect.getattr_static(subclass, name)
        if hasattr(type(value), "__get__") or isinstance(value, dataclasses.Field):
            return
        attribute = cls(vars(subclass).get(name, UNSET))
        attribute.__set_name__(subclass, name)
        setattr(subclass, name, attribute)
