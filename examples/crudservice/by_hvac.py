"""The same operations with hvac. It uses one node and doesn't retry, so elections cause errors and stale reads."""

import asyncio
import os
import re
from typing import Any

import hvac
from hvac.exceptions import Forbidden, InvalidPath, InvalidRequest
from hvac.exceptions import VaultError as Error

__all__ = ["Error", "read", "rotate", "status", "versions"]

URI = re.compile(r"openbao[+ ]kv2://(?P<mount>[^/]+)/(?P<path>[^?#]+)(#(?P<key>[^?]+))?(\?version=(?P<version>\d+))?")

client = hvac.Client(url=os.environ.get("OPENBAO_URL"), token=os.environ.get("OPENBAO_TOKEN"))


def parse(uri: str) -> dict[str, Any]:
    parts = URI.fullmatch(uri)
    if not parts:
        raise InvalidRequest("not a secret URI")
    if parts["mount"] not in os.environ.get("TENANT_ALLOWED_MOUNTS", "").split(","):
        raise InvalidRequest("the tenant may not use this mount")
    return parts.groupdict()


def read_data(parts: dict[str, Any]) -> dict[str, Any]:
    read = client.secrets.kv.v2.read_secret_version
    response = read(parts["path"], parts["version"], mount_point=parts["mount"], raise_on_deleted_version=True)
    return dict(response["data"])


def read_now(uri: str) -> Any:  # noqa: ANN401
    parts = parse(uri)
    data = read_data(parts)["data"]
    if not parts["key"]:
        return data
    if parts["key"] not in data:
        raise InvalidPath("the secret has no such key")
    return data[parts["key"]]


def rotate_now(uri: str, value: Any) -> dict[str, Any]:  # noqa: ANN401
    parts = parse(uri)
    try:
        found = read_data(parts)
        data, old = found["data"], found["metadata"]["version"]
    except InvalidPath:
        # This also happens if the latest version is deleted, in which case the write below fails.
        data, old = {}, 0
    if parts["key"]:
        value = {**data, **(value if isinstance(value, dict) and value.keys() == {parts["key"]} else {parts["key"]: value})}
    done = client.secrets.kv.v2.create_or_update_secret(parts["path"], value, cas=old, mount_point=parts["mount"])
    return {"old_version": old or None, "new_version": done["data"]["version"]}


def versions_now(uri: str) -> dict[str, Any]:
    parts = parse(uri)
    data = client.secrets.kv.v2.read_secret_metadata(parts["path"], mount_point=parts["mount"])["data"]
    versions = [{"version": int(number), **about} for number, about in data["versions"].items()]
    return {"current_version": data["current_version"], "versions": versions}


async def read(uri: str) -> Any:  # noqa: ANN401
    return await asyncio.to_thread(read_now, uri)


async def rotate(uri: str, value: Any) -> dict[str, Any]:  # noqa: ANN401
    return await asyncio.to_thread(rotate_now, uri, value)


async def versions(uri: str) -> dict[str, Any]:
    return await asyncio.to_thread(versions_now, uri)


def status(error: Error) -> int:
    return {InvalidRequest: 400, Forbidden: 403, InvalidPath: 404}.get(type(error), 502)
