"""The OpenBao operations that app.py needs, implemented with baokit."""

from typing import Any

from baokit.crudservice import OpenBaoVaultStrategy, RotationController, VaultService
from baokit.crudservice import VaultOperationError as Error

__all__ = ["Error", "read", "rotate", "status", "versions"]

# These objects use `shared_client()`, so they log in once, and follow `set_shared_client` in tests.
read = VaultService().get_credentials
rotate = RotationController().rotate_kvv2


async def versions(uri: str) -> dict[str, Any]:
    found = await OpenBaoVaultStrategy().read_secret_metadata(uri)
    return {"current_version": found["current_version"], "versions": found["versions"]}


def status(error: Error) -> int:
    return error.http_status or 502
