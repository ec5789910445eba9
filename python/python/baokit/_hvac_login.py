"""Fits hvac's arguments to a baokit client that supplies the nodes and the login."""

import os
import secrets

from hvac.constants.client import DEFAULT_URL, VAULT_CACERT, VAULT_CAPATH, VAULT_CLIENT_CERT, VAULT_CLIENT_KEY
from hvac.exceptions import InvalidRequest
from hvac.utils import get_token_from_env
from requests import PreparedRequest

from . import Client
from ._hvac_tls import Cert, Verify

# It is random and never sent, because an application may pass on a token that its own caller has chosen.
CLIENT_TOKEN = f"baokit-placeholder-{secrets.token_hex(16)}"
"""As hvac's `token`, selects the login of the adapter's `client`. hvac never sees that client's real token."""
# What hvac passes if the application has set no certificate.
DEFAULT_CERTS = (None, (VAULT_CLIENT_CERT, VAULT_CLIENT_KEY))
# What hvac passes if the application has set no timeout.
DEFAULT_TIMEOUT = 30


def settings_for(client: Client, url: str, token: str | None, *, cert: Cert, verify: Verify, proxies: object) -> tuple[str, str]:
    """Returns the adapter's URL and token. hvac has already replaced missing arguments with defaults from the environment."""
    if not isinstance(client, Client):
        raise TypeError(f"client must be a baokit Client, not {type(client).__name__}")
    is_default = {
        "url": url == os.getenv("VAULT_ADDR", DEFAULT_URL) or has_nodes(client, url),
        "cert": cert in DEFAULT_CERTS,
        "verify": verify in (True, VAULT_CACERT, VAULT_CAPATH),
        "proxies": not proxies,
    }
    if conflicts := [name for name in is_default if not is_default[name]]:
        raise ValueError(f"{' and '.join(conflicts)} can't apply with client, which has its own: configure the client instead")
    # hvac replaces `token=None` with VAULT_TOKEN or ~/.vault-token, which would give a caller the service's permissions.
    return ",".join(_nodes(client)), "" if token is None or token == get_token_from_env() else token


def without_placeholder(request: PreparedRequest) -> PreparedRequest:
    """Returns a copy of the request without `CLIENT_TOKEN` as its token. Fails if that is anywhere else in the request."""
    request = request.copy()
    if request.headers.get("X-Vault-Token") == CLIENT_TOKEN:
        del request.headers["X-Vault-Token"]
    if any(map(_has_placeholder, (request.url, request.body, *request.headers.values()))):
        raise InvalidRequest(
            "hvac's token is a placeholder for the baokit client's, and can't be an argument: use a call such as lookup_self()"
        )
    return request


def _has_placeholder(part: object) -> bool:
    if isinstance(part, bytes):
        return CLIENT_TOKEN.encode() in part
    return isinstance(part, str) and CLIENT_TOKEN in part


def has_nodes(client: Client, url: str) -> bool:
    """Returns `True` if hvac's `url` lists exactly the client's nodes."""
    return {node.strip().rstrip("/") for node in url.split(",")} == set(_nodes(client))


def _nodes(client: Client) -> list[str]:
    return [node.rstrip("/") for node in client.settings["nodes"]]
