"""`VaultService`, which checks the caller and then reads with the provider's strategy."""

import inspect
import re
from collections.abc import Mapping
from datetime import timedelta
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote

from .. import AsyncClient, crudservice
from .._baokit import _Enforcer
from .._callers import find_caller
from .._checks import authorized
from .._environment import setting_error
from .._frames import clears_frames
from .._shared import shared_client
from .._strategies import StrategiesAttribute, Strategy, other_providers, resolve
from ._base import _Checked
from ._errors import _error, _operation
from ._strategy import OpenBaoVaultStrategy, _key_of, _OnClient


class VaultService(_Checked):
    """Reads credentials from any provider.

    The built-in providers are `openbao`, `file` and `yaml`. The argument `strategies`, which maps provider names (the start of a
    URI) to strategies, replaces them all. `ttl` has no effect: each call queries the server, so a rotated value is visible
    immediately.

    `env` has the variables of the checks; the default is os.environ. The checks take the tenant, its mounts and a secret's
    owner from the strategy's own client, or else from `client`. Pass it if you wrap a strategy, which hides its client. Without
    either, they use another strategy's client that has a mount of the provider, such as `azure:vault`, or the client of `env`.
    """

    # `Any`, because it returns a mutable mapping, but accepts any mapping or `None`.
    strategies: Any
    """This object's strategies, as a mutable mapping: `service.strategies["db"] = strategy` adds a provider and keeps the others.

    The built-in providers aren't listed, and `openbao` among them can't be replaced: pass `client` and `env` instead.
    Assigning a mapping, also in a class, does what passing it does: it replaces all providers.
    """

    if not TYPE_CHECKING:
        strategies = StrategiesAttribute()

    def __init_subclass__(cls, **options: object) -> None:
        super().__init_subclass__(**options)
        StrategiesAttribute.reinstall(cls, "strategies")

    @clears_frames
    def __init__(
        self,
        ttl: float | timedelta = 60,
        strategies: Mapping[str, Strategy] | None = None,
        *,
        client: AsyncClient | None = None,
        env: Mapping[str, str] | None = None,
    ) -> None:
        super().__init__(client, env=env)
        if strategies is not None:
            self.strategies = strategies
        self._strategies = vars(self).get("_strategies") if strategies is None else strategies

    @_operation
    async def get_credentials(self, uri: str, execution_context: object = None) -> Any:  # noqa: ANN401
        """Returns the plain value of the URI's key, or the whole secret as a dict if the URI has no key."""
        caller = find_caller(execution_context)
        strategies, has_built_in = resolve(self)
        provider = re.split(r"\W", str(uri).strip(), maxsplit=1)[0].lower()
        if provider not in strategies:
            if not has_built_in:
                advice = "add one: an object with strategies= has no built-in providers"
                raise _error("UNSUPPORTED_ENGINE", f"there is no strategy for {provider!r}", advice)
            enforcer = self._checked_enforcer(caller, other_providers(strategies))
            return (await enforcer.read(uri, caller, shares_cache=False)).expose()
        strategy = strategies[provider]
        client = self._client_for(strategies, provider)
        checks, providers = self._checks, other_providers(strategies)
        enforcer = checks.enforcer(client, providers, has_caller=caller is not None)
        if _is_unmodified(strategy, client):
            # The strategy itself knows no caller, so its reads would share one cache entry.
            return (await enforcer.read(uri, caller, shares_cache=True)).expose()
        (decision,) = await enforcer.authorize([uri], "execute", caller)
        if not decision["permit"]:
            raise _Enforcer.denial(uri)
        omitted = () if caller is None else checks.omitted(client, providers)
        with authorized(uri, client, omitted, is_default=self.client is None and not checks.is_explicit):
            found = await strategy.get_credentials(uri)
        return _value_of_key(found, uri) if "#" in uri else found

    def _client_for(self, strategies: Mapping[str, Strategy], provider: str) -> AsyncClient:
        """Returns the client whose checks apply to `provider`. Fails if its strategy would read with another one."""
        given, strategy = self.client, strategies[provider]
        client = given or _guarding_client(strategies, provider) or self._checks.default_client()
        if not isinstance(strategy, _OnClient) or _is_unmodified(strategy, client):
            return client
        if given is None and not self._checks.is_explicit:
            return client
        reader = strategy._client
        if type(reader) is not AsyncClient or reader is client:
            return client
        if reader.settings["provider"] != client.settings["provider"]:
            return reader
        reason = f"the strategy for {provider!r} would read with another client than the one that is checked"
        raise setting_error("client", reason, "pass the same client to the strategy and to VaultService")


# What a strategy's read consists of, before any patch.
_STRATEGY_READ = {name: inspect.getattr_static(OpenBaoVaultStrategy, name) for name in ("get_credentials", "_client", "_parse")}
_CLIENT_READ = inspect.getattr_static(AsyncClient, "read")


def _is_unmodified(strategy: Strategy, client: AsyncClient) -> bool:
    """Returns `True` if the enforcer of `client` can read in place of `strategy`, without bypassing an override or a mock."""
    return (
        isinstance(strategy, OpenBaoVaultStrategy)
        and all(inspect.getattr_static(strategy, name, None) is original for name, original in _STRATEGY_READ.items())
        and strategy.client in (None, client)
        and inspect.getattr_static(client, "read") is _CLIENT_READ
        and (strategy.client is not None or crudservice.shared_client is shared_client)
        and _Enforcer.can_read_with(client)
    )


def _value_of_key(found: Mapping[str, object], uri: str) -> object:
    """Returns the value of the URI's key in a strategy's result."""
    if not hasattr(found, "values"):
        raise TypeError(f"the strategy's get_credentials returned {type(found).__name__}: return a dict, as in {{key: value}}")
    key = _key_of(uri)
    # A strategy may return the key as the URI spells it.
    for name in (unquote(key), key):
        if name in found:
            return found[name]
    reason = "the strategy's result doesn't have the URI's key"
    raise _error("FRAGMENT_NOT_FOUND", reason, "check the #key, or have the strategy return {key: value}")


def _guarding_client(strategies: Mapping[str, Strategy], provider: str) -> AsyncClient | None:
    """Returns the strategies' own client whose tenant guard applies to `provider`, if there is one."""
    own = {name: it.client for name, it in strategies.items() if isinstance(it, _OnClient)}
    # An enforcer can't use a mock, which passes isinstance().
    clients = {name: client for name, client in own.items() if type(client) is AsyncClient}
    if provider in clients:
        return clients[provider]
    mounts = ((client, mount) for client in clients.values() for mount in client.settings["allowed_mounts"])
    return next((client for client, mount in mounts if mount.startswith(f"{provider}:")), None)
