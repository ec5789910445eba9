"""`SecretPolicyService`, which only checks the caller."""

from collections.abc import Iterable, Mapping
from typing import Any

from .. import AsyncClient
from .._baokit import _Enforcer
from .._callers import find_caller
from .._frames import clears_frames
from .._strategies import other_providers
from ._base import _Checked
from ._errors import _operation


class SecretPolicyService(_Checked):
    """Authorizes callers for applications that read or write the secrets themselves.

    A decision is a dict: permit, obligations, decision_id and policy_version. The application must enforce the obligations,
    ttl_seconds and max_uses. They are absent if no policy decision point is queried.
    """

    @clears_frames
    def __init__(
        self, providers: Iterable[str] = (), client: AsyncClient | None = None, *, env: Mapping[str, str] | None = None
    ) -> None:
        """`providers` names the providers other than OpenBao, such as azure. `client` and `env` are as in RotationController."""
        super().__init__(client, env=env)
        self._providers = other_providers(providers)

    @_operation
    async def authorize_use(self, uri: str, purpose: str = "execute", execution_context: object = None) -> dict[str, Any]:
        """Returns the decision, or raises VaultAuthenticationError if access is denied."""
        (decision,) = await self._decide([uri], purpose, execution_context)
        if not decision["permit"]:
            raise _Enforcer.denial(uri)
        return decision

    @_operation
    async def authorize_batch(
        self, uris: Iterable[str], purpose: str, execution_context: object = None
    ) -> tuple[dict[str, dict[str, Any]], dict[str, dict[str, Any]]]:
        """Returns `(grants, failures)`: the decisions of the permitted URIs, and those of the denied ones, each by URI.

        Raises if no decision can be made, for example for an unauthenticated caller.
        """
        uris = list(uris)
        decisions = list(zip(uris, await self._decide(uris, purpose, execution_context), strict=True))
        failures = {uri: decision for uri, decision in decisions if not decision["permit"]}
        # A repeated URI may get two decisions. Its denial counts.
        grants = {uri: decision for uri, decision in decisions if uri not in failures}
        return grants, failures

    async def _decide(self, uris: list[str], purpose: str, execution_context: object) -> list[dict[str, Any]]:
        caller = find_caller(execution_context)
        return await self._checked_enforcer(caller, self._providers).authorize(uris, purpose, caller)
