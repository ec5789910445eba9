"""Programs written against commit 854dc26, for the calls that are new since e6d8aec; never edited afterwards."""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from baokit import (
    ApiResponse,
    AsyncClient,
    BaokitError,
    Client,
    Copied,
    Kv2Config,
    Metadata,
    Names,
    Rotated,
    Rotation,
    Search,
    Settings,
    Watched,
    escape,
)
from baokit.asgi import SecretsApi
from baokit.crudservice import OpenBaoVaultStrategy, RotationController, VaultSecretNotFoundError, VaultService
from baokit.sys import Health, Role, Wrapped
from baokit.testing import DevServer

FOLDER = "openbao+kv2://secret/app/"
URI = f"{FOLDER}api"


@dataclass
class Login:
    user: str
    token: str


@pytest.fixture
def client(baokit_server: DevServer) -> Iterator[Client]:
    with Client.from_env(baokit_server.env) as client:
        assert client.write(URI, Login("app", "one"), timeout=30).created == "secret"
        yield client


def test_settings(baokit_server: DevServer, tmp_path: Path) -> None:
    (tmp_path / "token").write_text("root")
    choices: list[Settings] = [
        {"token_file": str(tmp_path / "token")},
        {"token": lambda: "root", "cache_ttl": 5, "cache_stale_if_error": 60.0, "revoke_on_close": True},
    ]
    for settings in choices:
        settings["url"] = baokit_server.url
        with Client(**settings) as client:
            assert client.lookup_self(timeout=30).policies == ["root"]
            client.log_out()


def test_operations_on_uris(client: Client) -> None:
    assert client.patch(URI, {"user": None}).new_version == 2
    assert client.rotate(f"{URI}#token", "two", must_exist=True).created is None
    assert client.read(URI, min_version=3).expose() == {"token": "two"}
    rotation: Rotation = client.rotation(length=40, alphabet="abcdef0123456789")
    rotated: Rotated = client.rotate_with(f"{URI}#token", rotation)
    assert (rotated.operation_id, rotated.new_version, rotated.is_recorded) == (rotation.operation_id, 4, True)
    resumed = client.rotation(length=40, alphabet="abcdef0123456789", operation_id=rotation.operation_id)
    assert client.rotate_with(f"{URI}#token", resumed).new_version == 4
    assert next(client.watch(URI, every=5)) == Watched(version=4, is_deleted=False)
    client.delete(URI)
    client.undelete(URI, [4])
    client.destroy(URI, [1])
    client.set_owner(URI, "team")
    metadata: Metadata = client.metadata(URI)
    assert (metadata.custom_metadata["owner"], metadata.versions[0].destroyed) == ("team", True)
    copied: Copied = client.copy(URI, f"{FOLDER}copy", overwrite=False, all_versions=False)
    assert (copied.source_version, copied.old_version, copied.new_version) == (4, 0, 1)
    names: Names = client.list(FOLDER)
    assert (list(names), names.is_complete) == (["api", "copy"], True)
    assert client.move(f"{FOLDER}copy", f"{FOLDER}moved").new_version == 1
    found: Search = client.search(FOLDER, "team")
    assert [uri.path for uri in found] == ["app/api"]


def test_operations_on_a_mount(client: Client) -> None:
    kv2 = client.kv2("secret")
    assert kv2.patch("app/api", {"user": None}, cas=1).new_version == 2
    assert kv2.subkeys("app/api", version=2, depth=1).expose() == {"token": None}
    kv2.write_metadata("app/api", max_versions=5, custom_metadata={"a": "1"})
    kv2.patch_metadata("app/api", delete_version_after=3600, custom_metadata={"b": "2"})
    assert kv2.metadata("app/api").custom_metadata == {"a": "1", "b": "2"}
    assert (list(kv2.list()), list(kv2.scan())) == (["app/"], ["app/api"])
    assert [entry.name for entry in kv2.list_detailed("app")] == ["api"]
    config: Kv2Config = kv2.config()._replace(max_versions=7)
    kv2.write_config(config)
    assert kv2.config() == config
    kv2.write(escape("a b"), {"a": 1})
    kv2.delete_key(escape("a b"))
    assert list(kv2.list()) == ["app/"]


def test_other_requests(client: Client) -> None:
    response: ApiResponse = client.send("GET", "secret/data/app/api", query={"version": 1}, headers={"X-Id": "7"})
    assert (response.status, response.headers["content-type"]) == (200, "application/json")
    assert response.expose()["data"]["data"]["token"] == "one"
    assert b"one" in response.expose_bytes()
    assert client.send("GET", "sys/mounts", token="", checked=False).status == 403
    with pytest.raises(BaokitError) as caught:
        client.send("POST", "secret/data/app/api", body={"data": {}, "options": {"cas": 9}})
    assert "check-and-set" in caught.value.server_messages()[0]


def test_operations_for_operators(client: Client, baokit_server: DevServer) -> None:
    health: Health = client.sys.at(baokit_server.url).health()
    assert not health.sealed and not client.sys.seal_status().sealed
    client.sys.enable_mount("team", "kv-v2", description="A team's")
    assert "team/" in client.sys.mounts()
    client.sys.put_policy("app", 'path "secret/*" { capabilities = ["read"] }')
    assert "app" in client.sys.policies()
    client.sys.enable_auth("approle", "approle")
    roles = client.sys.app_role("approle")
    roles.put_role("app", Role(["app"], token_ttl=1200))
    assert (roles.roles(), roles.role("app").token_ttl + 1) == (["app"], 1201)
    role_id, wrapped_id = roles.role_id("app").expose_str(), roles.wrapped_secret_id("app", 60).token.expose_str()
    with Client(url=baokit_server.url, role_id=role_id, wrapped_secret_id=wrapped_id) as app:
        assert "app" in app.lookup_self().policies
        app.revoke_self()
    wrapped: Wrapped = client.sys.wrap({"a": "b"}, ttl=60)
    assert client.sys.unwrap(wrapped.token).expose()["data"] == {"a": "b"}


def test_asyncio_and_crudservice(client: Client, baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    for key, value in baokit_server.env.items():
        monkeypatch.setenv(key, value)

    async def main() -> None:
        async with AsyncClient.from_env(baokit_server.env) as client:
            task = asyncio.create_task(client.patch(URI, {"token": "two"}))
            assert (await task).new_version == (await anext(client.watch(URI))).version == 2
            assert list(await client.kv2("secret").list("app")) == ["api"]
            assert not (await client.sys.health()).sealed
            strategy = OpenBaoVaultStrategy(client)
            assert (await RotationController(client).rotate_kvv2(f"{URI}#token", "three"))["new_version"] == 3
            assert await strategy.get_credentials("secret/app/api#token") == {"token": "three"}
            assert await VaultService().get_credentials(f"{URI}#token") == "three"
            with pytest.raises(VaultSecretNotFoundError):
                await strategy.get_credentials("secret/missing")
        await SecretsApi.from_env(baokit_server.env).finished()

    asyncio.run(main())


def test_hvac(client: Client, baokit_server: DevServer) -> None:
    hvac: Any = pytest.importorskip("hvac")
    from baokit.hvac import Adapter, RawAdapter

    assert hvac.Client(url=baokit_server.url, token="root", adapter=Adapter).read("secret/data/app/api")["data"]
    assert hvac.Client(url=baokit_server.url, token="root", adapter=RawAdapter).read("secret/data/app/api").ok
