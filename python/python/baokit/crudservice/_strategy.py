"""`OpenBaoVaultStrategy`, which reads and writes secrets without checking the caller."""

import math
from collections.abc import Iterable, Mapping
from datetime import timedelta
from typing import Any
from urllib.parse import unquote

from .. import AsyncClient, BaokitError, Change, SecretUri, crudservice
from .._checks import require_authorized_tenant
from .._settings import Json
from ._base import _HasClient
from ._errors import VaultOperationError, _error, _operation


class _OnClient(_HasClient):
    def __init__(self, client: AsyncClient | None = None) -> None:
        """Uses `client`, or by default `shared_client()`."""
        if client is not None:
            self.client = client

    @property
    def _client(self) -> AsyncClient:
        # Tests of applications patch `baokit.crudservice.shared_client`.
        return self._client_or(crudservice.shared_client)

    def _parse(self, ref: str) -> SecretUri:
        """Parses `ref` with the client's settings."""
        settings = self._client.settings
        return SecretUri.parse(_uri(ref), accept_legacy=settings["accept_legacy"], mounts=settings["allowed_mounts"])


class OpenBaoVaultStrategy(_OnClient):
    """Reads and writes OpenBao secrets, addressed by URI or by `mount/path`."""

    @_operation
    async def get_credentials(self, ref: str) -> dict[str, Any]:
        """Reads a secret. With a key (`secret/app#token`), the dict contains only that key."""
        require_authorized_tenant(ref, self._client)
        uri = self._parse(ref)
        value = (await self._client.read(uri)).expose()
        return {uri.fragment: value} if uri.fragment else dict(value)

    @_operation
    async def create_credentials(self, name: str, data: Mapping[str, Any]) -> dict[str, Any]:
        """Creates a secret or writes a new version. Returns old_version (None for a new secret) and new_version.

        If `name` has a #key, {key: value} stores that value, and any other mapping is stored as an object.
        """
        return _versions(await self._client.write(_uri(name), _value_for(name, data)))

    create_or_update_secret = create_credentials
    """An alias of `create_credentials`."""

    @_operation
    async def update_credentials(self, name: str, data: Mapping[str, Any]) -> dict[str, Any]:
        """Writes a new version of an existing secret or key. `data` is as in `create_credentials`.

        Fails with CAS_CONFLICT if another writer changes the secret concurrently.
        """
        client, uri, value = self._client, _uri(name), _value_for(name, data)
        # Not `rotate`, because an update may remove keys and change their types.
        current = await client._read_for_change(uri)
        return _versions(await client.write(uri, value, cas=current.version))

    @_operation
    async def delete_secret(self, path: str, destroy: bool = False) -> None:
        """Soft-deletes the latest version. With `destroy`, permanently deletes all versions and the metadata.

        `destroy` refuses a #key or a version.
        """
        if destroy:
            _require_bool("destroy", destroy)
            uri = self._admit(path)
            _require_whole_secret(uri, "destroy=True removes every key and version", "call destroy_secret_versions")
            await self._client.kv2(uri.mount).destroy_secret(uri.path)
        else:
            await self._client.delete(_uri(path))

    @_operation
    async def delete_credentials(self, name: str) -> bool:
        """Soft-deletes the latest version. Returns whether the secret existed, which needs `read` on its metadata."""
        if await self.get_latest_version(name) is None:
            return False
        await self._client.delete(_uri(name))
        return True

    @_operation
    async def list_credentials(self) -> list[str]:
        """Lists the top-level names of each allowed mount, as `mount/name`. Folder names end in a slash."""
        # Entries with a colon, such as azure:vault, belong to other providers.
        mounts = [mount for mount in self._client.settings["allowed_mounts"] if ":" not in mount]
        return [f"{mount}/{name}" for mount in mounts for name in await self.list_keys(mount)]

    @_operation
    async def list_keys(self, path: str) -> list[str]:
        """Lists the names in a folder. Use `baokit.join_uri` to address one, since it may contain `#` or a space."""
        return list(await self._client.list(f"{_uri(path).rstrip('/')}/"))

    @_operation
    async def read_secret_metadata(self, name: str) -> dict[str, Any]:
        """Returns current_version, versions (a list of dicts, oldest first) and custom_metadata."""
        found = await self._client.versions(_uri(name))
        return {**found._asdict(), "versions": [version._asdict() for version in found.versions]}

    @_operation
    async def update_custom_metadata(self, name: str, custom: Mapping[str, str], merge: bool = True) -> None:
        """Merges `custom` into the custom_metadata, or replaces it if `merge` is False.

        Replacing keeps the entries that start with baokit_, refuses a #key or a version, and creates the metadata of a
        secret that doesn't exist.
        """
        uri = self._admit(name)
        if not merge:
            _require_bool("merge", merge)
            _require_whole_secret(uri, "merge=False replaces the metadata of all keys and versions", "use merge=True")
        engine = self._client.kv2(uri.mount)
        await (engine.patch_metadata if merge else engine.write_metadata)(uri.path, custom_metadata=custom)

    @_operation
    async def undelete_versions(self, path: str, versions: Iterable[int]) -> None:
        """Restores soft-deleted versions."""
        await self._client.undelete(_uri(path), versions)

    @_operation
    async def destroy_secret_versions(self, path: str, versions: Iterable[int]) -> None:
        """Permanently destroys the data of the given versions."""
        await self._client.destroy(_uri(path), versions)

    @_operation
    async def get_latest_version(self, name: str) -> int | None:
        """Returns the latest version number, even if that version is deleted, or None if the secret doesn't exist."""
        try:
            return (await self._client.versions(_uri(name))).current_version or None
        except BaokitError as error:
            if error.code == "SECRET_NOT_FOUND":
                return None
            raise

    @_operation
    async def get_credentials_wrapped(self, ref: str, wrap_ttl: int | str | timedelta) -> dict[str, Any]:
        """Wraps a whole secret in a single-use token for unwrap_token. Returns the wrap info, including token and ttl."""
        uri = self._admit(ref)
        if uri.fragment:
            raise VaultOperationError("only a whole secret can be wrapped: remove the #key from the URI")
        if isinstance(wrap_ttl, timedelta):
            wrap_ttl = math.ceil(wrap_ttl.total_seconds())
        response = await self._client.send(
            "GET",
            f"{uri.mount}/data/{uri.path}",
            query={"version": uri.version or 0},
            headers={"X-Vault-Wrap-TTL": str(wrap_ttl)},
        )
        return dict(response.expose()["wrap_info"])

    @_operation
    async def unwrap_token(self, token: str) -> dict[str, Any]:
        """Consumes a wrapping token and returns the wrapped secret."""
        data = (await self._client.send("POST", "sys/wrapping/unwrap", token=token)).expose()["data"]
        return dict(data["data"] if data.keys() == {"data", "metadata"} else data)

    def _admit(self, ref: str) -> SecretUri:
        """Parses `ref` and checks its provider and mount. Path-based calls need this, because they check neither."""
        uri = self._parse(ref)
        provider = self._client.settings["provider"]
        # A plain `mount/path` names no provider, and so means the client's.
        if "://" in ref and uri.provider != provider:
            reason = f"{uri.provider}: this client is for {provider}"
            raise _error("UNSUPPORTED_ENGINE", reason, "correct the scheme, or use a strategy with a client for that provider")
        self._client.admit_prefix(f"{uri.provider}://{uri.mount}/{uri.path}")
        return uri


def _value_for(ref: str, data: Mapping[str, Any]) -> Json:
    """Returns the value to write. If `ref` names a key, a dict with only that key is unwrapped, as in `rotate_kvv2`."""
    # `dict` would turn "" into an empty secret, and ["ab"] into {"a": "b"}.
    if isinstance(data, str | bytes | list):
        raise TypeError(f"data must be a mapping, not {type(data).__name__}: pass {{key: value}}")
    key = unquote(_key_of(ref))
    entries = dict(data)
    return entries[key] if key and entries.keys() == {key} else entries


def _key_of(uri: str) -> str:
    """Returns the key as `uri` spells it, or an empty string."""
    return uri.strip().partition("#")[2].partition("?")[0]


def _require_bool(name: str, value: object) -> None:
    """Keeps a value such as `"false"` or a list of versions from selecting a change that can't be undone."""
    if value not in (True, False):
        raise TypeError(f"{name} must be a bool, not {type(value).__name__}")


def _require_whole_secret(uri: SecretUri, reason: str, alternative: str) -> None:
    """Fails if `uri` names a key or a version, which a change of the whole secret would ignore."""
    if uri.fragment:
        raise _error("FRAGMENT_NOT_ALLOWED", reason, "remove the #key if you mean the whole secret")
    if uri.version:
        raise _error("VERSION_NOT_ALLOWED", reason, f"{alternative}, or remove the version if you mean the whole secret")


def _uri(ref: str) -> str:
    return ref if "://" in ref else f"openbao+kv2://{ref}"


def _versions(change: Change) -> dict[str, Any]:
    return {"old_version": change.old_version or None, "new_version": change.new_version}
