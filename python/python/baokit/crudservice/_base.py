"""The base classes that give an object its `client` and `env`."""

import functools
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from .. import AsyncClient
from .._attributes import RENAME, UNSET, Attribute, Converted
from .._baokit import _Enforcer
from .._checks import CheckSource
from .._frames import clears_frames


class _HasClient:
    client: AsyncClient | None
    """This object's own client, or `None` for the default. Assigning it, also in a class, does what passing it does."""

    if not TYPE_CHECKING:
        client = Attribute()

    def _client_or(self, default: Callable[[], AsyncClient]) -> AsyncClient:
        client = self.client or default()
        # Not `isinstance`, so that tests can pass a mock.
        if not hasattr(client, "settings"):
            raise TypeError(f"client must be an AsyncClient, not {type(client).__name__}: {RENAME}")
        return client


class _EnvAttribute(Converted):
    """`env`, which is copied when it is assigned."""

    def _value(self, instance: object) -> object:
        if "env" not in vars(instance):
            if self._default is UNSET:
                return super()._value(instance)
            self.__set__(instance, self._default)
        return vars(instance)["env"].env

    @clears_frames
    def __set__(self, instance: object, env: Any) -> None:  # noqa: ANN401
        if isinstance(env, str):
            raise TypeError(f"env must be a mapping, not str: {RENAME}")
        vars(instance)["env"] = env if isinstance(env, CheckSource) else CheckSource(env)


class _Checked(_HasClient):
    env: Mapping[str, str] | None
    """This object's variables, as a read-only copy. Assigning them, also in a class, does what passing them does."""

    if not TYPE_CHECKING:
        env = _EnvAttribute()

    def __init_subclass__(cls, **options: object) -> None:
        super().__init_subclass__(**options)
        _EnvAttribute.reinstall(cls, "env")

    @clears_frames
    def __init__(self, client: AsyncClient | None = None, *, env: Mapping[str, str] | None = None) -> None:
        """`env` has the variables of the checks, and without `client`, those of the client. The default is os.environ.

        Any other mapping, even a copy, ignores `set_shared_client`, and its TENANT_ALLOWED_MOUNTS also limits `client`.
        """
        if client is not None:
            self.client = client
        if env is None:
            self._default_checks = CheckSource()
        else:
            self.env = env

    @functools.cached_property
    def _default_checks(self) -> CheckSource:
        """The checks of `os.environ`, for a subclass that doesn't call `__init__`."""
        return CheckSource()

    @property
    def _checks(self) -> CheckSource:
        # An assignment to the class after its definition hides `_EnvAttribute`, so `env` may be the stored value itself.
        env: Any = self.env
        assigned = vars(self).get("env")
        if isinstance(assigned, CheckSource) and (env is assigned or env is assigned.env):
            return assigned
        # The variables of a property or a mixin may differ at each call.
        return self._default_checks if env is None else CheckSource(env)

    def _checked_enforcer(self, caller: object, providers: tuple[str, ...] = ()) -> _Enforcer:
        checks = self._checks
        return checks.enforcer(self._client_or(checks.default_client), providers, has_caller=caller is not None)
