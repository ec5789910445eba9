"""The classes that CRUDService imports, implemented on baokit. All calls are async and return plain str and dict values.

    from baokit.crudservice import RotationController, VaultService

    await VaultService().get_credentials("openbao+kv2://secret/app/api#token")
    await RotationController().rotate_kvv2("openbao+kv2://secret/app/api#token", "new-value")

Settings come from the environment, as for every client: OPENBAO_URL, TENANT_ALLOWED_MOUNTS and others. All objects
without a client of their own use `shared_client()`, and so does `baokit.asgi.SecretsApi.from_env()`.

VaultService, RotationController and SecretPolicyService check the caller according to OIDC_ISSUER, SECRETS_ENFORCE_SCOPES,
SECRETS_POLICY and PDP_URL. With none of them, they serve only the process itself: a call with a request fails, unless
SECRETS_API_REQUIRE_AUTH is `false`. OpenBaoVaultStrategy only checks the mount. With several tenants in one process, pass or
assign each tenant's `client` and `env`.

The logger `baokit.audit` receives an event for each operation. While a check is enabled, events that no handler takes go to
standard error. Handlers block other calls, so put slow ones behind a `logging.handlers.QueueHandler`.

Pass the result of `SecretsApi.authenticate` as `execution_context`, or any context whose `request` it has authenticated. With a
TENANT_ID other than `dev`, a caller of another tenant is denied.

Otherwise, `execution_context.request.state` describes the caller that the application authenticated: subject, issuer, tenant_id,
client_id (or azp), aud, scope (or scp), token_jti, cnf_jkt, mtls_thumbprint, correlation_id, workflow_run_id, node_id, system_id,
and the claims that SECRETS_TENANT_CLAIM, SECRETS_SCOPE_CLAIMS and PDP_SUBJECT_CLAIMS name. With ANTI_REPLAY_TTL_S, each call then
consumes the token_jti, so a request can make only one call.
"""

import inspect
from typing import Any

from .. import AsyncClient
from .._environment import ClientVariables
from .._shared import set_shared_client, shared_client
from .._strategies import Strategy as Strategy
from ._errors import VaultAuthenticationError, VaultOperationError, VaultSecretNotFoundError, VaultTimeoutError, _operation
from ._policy import SecretPolicyService
from ._rotation import RotationController
from ._strategy import OpenBaoVaultStrategy
from ._vault_service import VaultService

__all__ = [
    "OpenBaoVaultStrategy",
    "RotationController",
    "SecretPolicyService",
    "VaultAuthenticationError",
    "VaultOperationError",
    "VaultSecretNotFoundError",
    "VaultService",
    "VaultTimeoutError",
    "load_provider_config_generic",
    "set_shared_client",
    "shared_client",
]


@_operation
async def load_provider_config_generic(provider: str = "openbao") -> dict[str, Any]:
    """Returns the settings of a provider, `openbao` or `hashicorp`, with its credential.

    The keys are url, token, role_id, secret_id, namespace, verify (a bool, or the path of a CA), timeout and pool_size.
    A token or secret ID that is configured as a file is read from it, at each call.
    """
    provider = f"{provider.partition('+')[0]}+kv2"
    settings, variables = AsyncClient.describe_settings(provider=provider), ClientVariables(provider)
    if settings["credential"] in ("token", "token_file"):
        login = {"token": variables.credential("TOKEN", "TOKEN_FILE", "TOKEN_PATH")}
    else:
        login = {"role_id": variables.credential("ROLE_ID"), "secret_id": variables.credential("SECRET_ID", "SECRET_ID_FILE")}
    return {
        "url": ",".join(settings["nodes"]),
        **login,
        "namespace": settings["namespace"],
        "verify": settings["verify_tls"] and (settings["ca"] or True),
        "timeout": settings["timeout"],
        "pool_size": settings["pool_size"],
    }


def _set_public_module() -> None:
    """Makes pickles, tracebacks and `help` name this module for its classes and their methods, and not a private one."""
    for cls in filter(inspect.isclass, map(globals().get, __all__)):
        for item in (cls, *filter(inspect.isfunction, vars(cls).values())):
            item.__module__ = __name__


_set_public_module()
