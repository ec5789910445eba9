"""Finds the caller of an `execution_context`: the one that `SecretsApi.authenticate` verified, or the application's own."""

import hashlib
from collections.abc import Mapping
from typing import Any, NamedTuple

from ._baokit import _VerifiedCaller
from ._claims import find_tenant

# The `state` of a request that has none.
_ANONYMOUS = object()
# The attribute of `request.state` that holds a `_Remembered`.
_ATTRIBUTE = "_baokit_caller"


class ExecutionContext:
    """The result of `SecretsApi.authenticate`. Pass it to the classes of `baokit.crudservice`."""

    def __init__(self, request: Any, verified: _VerifiedCaller | None) -> None:  # noqa: ANN401 (Starlette is optional)
        self.request = request
        self._verified = verified


class _Remembered(NamedTuple):
    """A verified caller, and a hash of the headers that it came from."""

    verified: _VerifiedCaller
    credentials: bytes | None


class Caller(NamedTuple):
    """What a context says about its caller. `caller.rs` reads it."""

    # `False` if the context has only a tenant.
    has_request: bool
    # The object whose attributes describe the caller, unless it is `verified`.
    state: object
    verified: _VerifiedCaller | None
    # The context's own `tenant_id`, outside `request.state`.
    context_tenant: object
    # A state whose claim can get the caller denied, but not admitted.
    unread_state: object

    def other_tenants(self, claim: str | None) -> list[object]:
        """Returns the tenants that the application names beside the caller's own claim."""
        return [find_tenant(self, "context_tenant"), claim and find_tenant(self.unread_state, claim)]


def remember(request: Any, verified: _VerifiedCaller | None) -> ExecutionContext:  # noqa: ANN401
    """Returns the context for a request. The caller also stays on its `state`, for the application's own contexts."""
    if verified is not None:
        setattr(request.state, _ATTRIBUTE, _Remembered(verified, _credentials(request)))
    return ExecutionContext(request, verified)


def find_caller(context: object) -> Caller | None:
    """Returns the caller of a context, or `None` if the call is the process's own."""
    tenant = _member(context, "tenant_id")
    is_bare_request = not hasattr(context, "request") and hasattr(context, "state")
    request = context if is_bare_request else _member(context, "request")
    if request is None:
        # A request's state, or a dict of claims, must not pass as the process's own call.
        has_request = any(_member(context, name) is not None for name in ("subject", _ATTRIBUTE))
        return Caller(has_request, _ANONYMOUS, None, tenant, None) if has_request or tenant is not None else None
    state = getattr(request, "state", None)
    verified = context._verified if isinstance(context, ExecutionContext) else _recall(request, state)
    if verified is not None:
        return Caller(True, state, verified, tenant, state)
    # Only CRUDService's own shape vouches for a caller. A dict or a bare request is anonymous.
    if state is not None and getattr(context, "request", None) is not None:
        return Caller(True, state, None, tenant, None)
    return Caller(True, _ANONYMOUS, None, tenant, state)


def _member(context: object, name: str) -> object:
    value = context.get(name) if isinstance(context, Mapping) else None
    return getattr(context, name, None) if value is None else value


def _recall(request: object, state: object) -> _VerifiedCaller | None:
    remembered = _member(state, _ATTRIBUTE)
    if not isinstance(remembered, _Remembered):
        return None
    # Hypercorn 0.17 gives all requests of a connection the same state. Behind a proxy, they come from different callers.
    return remembered.verified if _credentials(request) in (None, remembered.credentials) else None


def _credentials(request: object) -> bytes | None:
    """Returns a hash of the request's token and proof, or `None` if the object has no ASGI scope."""
    scope = getattr(request, "scope", None)
    if not isinstance(scope, Mapping):
        return None
    values = (value for name, value in scope["headers"] if name.lower() in (b"authorization", b"dpop"))
    return hashlib.sha256(b"\n".join(values)).digest()
