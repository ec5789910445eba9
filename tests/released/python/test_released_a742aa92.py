"""Programs written against commit a742aa92, for errors, rotation steps and a service with one tenant; never edited afterwards."""

import asyncio
import json
import logging
import os
from collections.abc import Iterator
from types import SimpleNamespace

import pytest
from starlette.applications import Starlette
from starlette.testclient import TestClient

from baokit import AsyncClient, BaokitError, Client, Secret, SecretValue
from baokit.asgi import SecretsApi
from baokit.crudservice import (
    OpenBaoVaultStrategy,
    RotationController,
    SecretPolicyService,
    VaultAuthenticationError,
    VaultOperationError,
    VaultService,
    set_shared_client,
)

SECRET = "openbao+kv2://secret/a742aa92/python"


@pytest.fixture(autouse=True)
def environment(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setenv("OPENBAO_URL", os.environ["RELEASED_DEV_URL"])
    monkeypatch.setenv("OPENBAO_TOKEN", "root")
    monkeypatch.setenv("TENANT_ALLOWED_MOUNTS", "secret")
    set_shared_client(None)
    yield
    set_shared_client(None)


def test_error_status_and_leading_slash() -> None:
    with Client.from_env() as client:
        assert "secret/" in client.request("GET", "/sys/mounts").expose()["data"]
        with pytest.raises(BaokitError) as caught:
            client.read(f"{SECRET}/missing")
    status: tuple[bool, int | None] = (caught.value.is_not_found, caught.value.server_status)
    assert status == (True, 404)


class Accounts:
    """Rotation steps. `create` belongs to the application, and isn't one of them."""

    def __init__(self) -> None:
        self.calls: list[str] = []

    def create(self, name: str = "app") -> None:
        self.calls.append(f"create {name}")

    def apply(self, old: Secret | None, new: SecretValue) -> None:
        self.calls.append("apply")

    def test(self, new: SecretValue) -> None:
        self.calls.append("test")

    def undo(self, old: Secret | None, new: SecretValue) -> None:
        self.calls.append("undo")


def test_rotation_calls_only_its_steps() -> None:
    uri, accounts = f"{SECRET}/steps#password", Accounts()

    async def rotate() -> None:
        async with AsyncClient.from_env() as client:
            await client.rotate_applied(uri, client.rotation(length=40), accounts)

    with Client.from_env() as client:
        client.rotate_applied(uri, client.rotation(), accounts)
        asyncio.run(rotate())
        assert len(client.read(uri).expose()) == 40
    assert accounts.calls == ["apply", "test"] * 2


def caller(scope: str) -> SimpleNamespace:
    return SimpleNamespace(request=SimpleNamespace(state=SimpleNamespace(subject="ada", aud="crud.secrets", scope=scope)))


@pytest.mark.parametrize("has_own_client", [False, True])
def test_checks_come_from_the_environment(
    has_own_client: bool, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    uri = f"{SECRET}/checked#token"
    client = AsyncClient(url=os.environ["OPENBAO_URL"], token="root", allowed_mounts=["secret"]) if has_own_client else None
    rotation, policy = RotationController(client), SecretPolicyService((), client)
    services = [VaultService(), VaultService(60, {"openbao": OpenBaoVaultStrategy(client)})]
    # An application may create the objects at import, and load its variables afterwards.
    monkeypatch.setenv("SECRETS_API_REQUIRE_AUTH", "true")
    monkeypatch.setenv("SECRETS_ENFORCE_SCOPES", "true")
    monkeypatch.setenv("OIDC_ISSUER", "https://127.0.0.1:1")
    caplog.set_level(logging.INFO, "baokit.audit")

    async def main() -> None:
        await rotation.rotate_kvv2(uri, "first", caller("secrets.rotate"))
        with pytest.raises(VaultAuthenticationError):
            await rotation.rotate_kvv2(uri, "second", caller("secrets.read"))
        assert (await policy.authorize_use(uri, execution_context=caller("secrets.read")))["permit"]
        for service in services:
            assert await service.get_credentials(uri, caller("secrets.read")) == "first"
            with pytest.raises(VaultAuthenticationError):
                await service.get_credentials(uri)

    asyncio.run(main())
    events = [json.loads(record.message) for record in caplog.records if record.name == "baokit.audit"]
    assert (events[0]["event"], events[0]["subject"]) == ("SECRET_ROTATED", "ada")


class Azure:
    async def get_credentials(self, ref: str) -> dict[str, str]:
        return {"token": "azure"}


def test_client_of_one_strategy_guards_the_others() -> None:
    client = AsyncClient.from_env(allowed_mounts=["secret", "azure:vault"])
    service = VaultService(strategies={"openbao": OpenBaoVaultStrategy(client), "azure": Azure()})
    assert asyncio.run(service.get_credentials("azure://vault/app#token")) == "azure"
    with pytest.raises(VaultOperationError, match="TENANT_MOUNT_MISMATCH"):
        asyncio.run(service.get_credentials("azure://other/app#token"))


def test_api_is_added_to_an_application(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SECRETS_API_REQUIRE_AUTH", "false")
    uri, app = f"{SECRET}/added#token", Starlette()
    SecretsApi.from_env().add_to(app)
    asyncio.run(RotationController().rotate_kvv2(uri, "first"))
    with TestClient(app, base_url="http://127.0.0.1") as http:
        assert http.get("/api/secrets/value", params={"uri": uri}).json()["value"] == "first"
