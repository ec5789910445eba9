"""`baokit.crudservice` behaves as CRUDService expects."""

import asyncio
import json
import logging
import os
import pickle
import traceback
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from types import SimpleNamespace
from typing import Any
from unittest import mock
from uuid import uuid4

import pytest
from conftest import Silent, app_role

import baokit
from baokit import crudservice
from baokit.asgi import SecretsApi
from baokit.crudservice import (
    OpenBaoVaultStrategy,
    RotationController,
    SecretPolicyService,
    VaultAuthenticationError,
    VaultOperationError,
    VaultSecretNotFoundError,
    VaultService,
    VaultTimeoutError,
    load_provider_config_generic,
)


@pytest.fixture(autouse=True)
def environment(any_server: str, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    for name, value in {"VAULT_URL": any_server, "VAULT_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "secret"}.items():
        monkeypatch.setenv(name, value)
    yield
    crudservice.set_shared_client(None)


@pytest.fixture
def name() -> str:
    return f"secret/crudservice-{uuid4()}/api"


def test_credentials_are_read_and_rotated(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        monkeypatch.setenv("TENANT_SALT", "0123456789abcdef")
        uri, service, rotation = f"openbao+kv2://{name}", VaultService(), RotationController()
        first = await rotation.rotate_kvv2(f"{uri}#token", {"token": "one"})
        assert (first["old_version"], first["new_version"], len(first["resource_ref"])) == (None, 1, 43)
        assert await service.get_credentials(f"{uri}#token") == "one"
        second = await rotation.rotate_kvv2(f"{uri}#token", "two", execution_context=None)
        assert second == {"old_version": 1, "new_version": 2, "resource_ref": first["resource_ref"]}
        assert await service.get_credentials(uri) == {"token": "two"}
        assert await service.get_credentials(f"{uri}?version=1#token") == "one"
        # The Rust audit docs use the same example.
        example = await rotation.rotate_kvv2("openbao+kv2://secret/app/api#token", "one")
        assert example["resource_ref"] == "0Mdte39B7Bra3dUbTpiQYanz1Y6OJ2VkqtVsCAOhLv0"

    asyncio.run(main())


@pytest.mark.parametrize(("key", "value"), [("#token", None), ("#token", {"token": None}), ("", {"hosts": [None]})])
def test_rotation_to_none_is_refused(name: str, key: str, value: object) -> None:
    async def main() -> None:
        uri, rotation = f"openbao+kv2://{name}", RotationController()
        await rotation.rotate_kvv2(f"{uri}#token", "one")
        with pytest.raises(VaultOperationError, match="call the client's write") as caught:
            await rotation.rotate_kvv2(uri + key, value)
        assert (caught.value.code, caught.value.http_status) == ("INVALID_VALUE", 400)
        assert await VaultService().get_credentials(uri) == {"token": "one"}
        await crudservice.shared_client().write(f"{uri}#token", None)
        assert await VaultService().get_credentials(uri) == {"token": None}

    asyncio.run(main())


def test_refused_rotation_to_none_is_audited(name: str, caplog: pytest.LogCaptureFixture) -> None:
    with pytest.raises(VaultOperationError, match="contains None"):
        asyncio.run(RotationController().rotate_kvv2(f"openbao+kv2://{name}#token", None))
    events = [json.loads(record.message) for record in caplog.records if record.name == "baokit.audit"]
    assert [(it["event"], it["purpose"], it["code"]) for it in events] == [("SECRET_ERROR", "rotate", "INVALID_VALUE")]


def test_update_may_change_the_shape_and_a_rotation_only_on_request(name: str) -> None:
    async def main() -> None:
        vault, rotation = OpenBaoVaultStrategy(), RotationController()
        await vault.create_credentials(name, {"user": "app", "token": "one", "port": "1"})
        await vault.update_credentials(name, {"token": "", "port": 1})
        assert await vault.get_credentials(name) == {"token": "", "port": 1}
        uri = f"openbao+kv2://{name}"
        for target, value in [(uri, {"token": "two"}), (f"{uri}#token", 2)]:
            with pytest.raises(VaultOperationError, match=r"INVALID_VALUE.*must_exist=False"):
                await rotation.rotate_kvv2(target, value)
        with pytest.raises(VaultOperationError, match="omit must_exist"):
            await rotation.rotate_kvv2(f"{uri}#tokne", "two", must_exist=True)
        await rotation.rotate_kvv2(uri, {"token": 2}, must_exist=False)
        assert await vault.get_credentials(name) == {"token": 2}

    asyncio.run(main())


def test_update_ignores_the_cache_and_creates_nothing(name: str) -> None:
    async def main() -> None:
        uri, vault = f"openbao+kv2://{name}", OpenBaoVaultStrategy(baokit.AsyncClient.from_env(cache_ttl=600))
        other = crudservice.shared_client()
        await other.write(uri, {"token": "one"})
        await vault.get_credentials(name)
        await other.write(uri, {"token": "two"})
        assert await vault.update_credentials(name, {"token": "three"}) == {"old_version": 2, "new_version": 3}
        with pytest.raises(VaultSecretNotFoundError, match="FRAGMENT_NOT_FOUND"):
            await vault.update_credentials(f"{name}#tokn", {"tokn": "four"})
        await vault.get_credentials(name)
        await other.delete(uri)
        with pytest.raises(VaultSecretNotFoundError, match="SECRET_DELETED"):
            await vault.update_credentials(name, {"token": "four"})
        assert await vault.get_latest_version(name) == 3

    asyncio.run(main())


def test_formatted_secret_is_refused(name: str) -> None:
    async def main() -> None:
        uri, vault = f"openbao+kv2://{name}", OpenBaoVaultStrategy()
        await vault.create_credentials(name, {"token": "one"})
        data = {"token": f"Bearer {await crudservice.shared_client().read(uri)}"}
        for call in (vault.create_credentials, vault.update_credentials, RotationController().rotate_kvv2):
            with pytest.raises(VaultOperationError, match="INVALID_VALUE"):
                await call(uri, data)
        assert await vault.get_latest_version(name) == 1

    asyncio.run(main())


def test_strategy_creates_updates_wraps_and_deletes_secret(name: str) -> None:
    async def main() -> None:
        vault, folder = OpenBaoVaultStrategy(), name.removesuffix("/api")
        with pytest.raises(VaultSecretNotFoundError):
            await vault.update_credentials(name, {"token": "one"})
        assert (await vault.get_latest_version(name), await vault.delete_credentials(name)) == (None, False)
        assert await vault.create_credentials(name, {"token": "one", "user": "app"}) == {"old_version": None, "new_version": 1}
        assert await vault.update_credentials(name, {"token": "two"}) == {"old_version": 1, "new_version": 2}
        assert (await vault.create_or_update_secret(name, {"token": "three"}))["new_version"] == 3
        assert await vault.get_credentials(f"{name}#token") == {"token": "three"}
        assert await vault.get_credentials(f"openbao+kv2://{name}") == {"token": "three"}
        assert await vault.list_keys(folder) == ["api"]
        assert f"{folder}/" in await vault.list_credentials()

        assert await vault.delete_credentials(name)
        with pytest.raises(VaultSecretNotFoundError):
            await vault.get_credentials(name)
        await vault.undelete_versions(name, [3])
        await vault.destroy_secret_versions(name, [1])
        await vault.update_custom_metadata(name, {"owner": "a", "team": "b"})
        await vault.update_custom_metadata(name, {"owner": "c"})
        metadata = await vault.read_secret_metadata(name)
        assert (metadata["current_version"], metadata["custom_metadata"]) == (3, {"owner": "c", "team": "b"})
        assert [version["destroyed"] for version in metadata["versions"]] == [True, False, False]
        await vault.update_custom_metadata(name, {"owner": "c"}, merge=False)
        assert (await vault.read_secret_metadata(name))["custom_metadata"] == {"owner": "c"}

        wrapped = await vault.get_credentials_wrapped(name, 60)
        assert await vault.unwrap_token(wrapped["token"]) == {"token": "three"}
        with pytest.raises(VaultOperationError):
            await vault.unwrap_token(wrapped["token"])
        await vault.delete_secret(name)
        await vault.delete_secret(name, destroy=True)
        assert await vault.get_latest_version(name) is None

    asyncio.run(main())


@pytest.mark.parametrize(
    ("template", "code"),
    [
        ("{}?version=1", "VERSION_NOT_ALLOWED"),
        ("{}#token", "FRAGMENT_NOT_ALLOWED"),
        ("openbao+kv2://{}#token?version=1", "FRAGMENT_NOT_ALLOWED"),
        ("hashicorp+kv2://{}", "UNSUPPORTED_ENGINE"),
        ("yaml://{}", "UNSUPPORTED_ENGINE"),
    ],
)
@pytest.mark.parametrize("change", ["destroy", "replace metadata"])
def test_change_of_a_whole_secret_ignores_no_part_of_the_uri(name: str, template: str, code: str, change: str) -> None:
    async def main() -> None:
        vault, ref = OpenBaoVaultStrategy(), template.format(name)
        await vault.create_credentials(name, {"token": "one", "user": "app"})
        await vault.update_custom_metadata(name, {"owner": "ada"})
        before = await vault.read_secret_metadata(name)
        call = vault.delete_secret(ref, destroy=True) if change == "destroy" else vault.update_custom_metadata(ref, {}, False)
        with pytest.raises(VaultOperationError) as caught:
            await call
        assert (caught.value.code, caught.value.tries) == (code, 0)
        assert await vault.read_secret_metadata(name) == before

    asyncio.run(main())


def test_metadata_is_merged_with_a_key_or_version(name: str) -> None:
    async def main() -> None:
        vault = OpenBaoVaultStrategy()
        await vault.create_credentials(name, {"token": "one"})
        await vault.update_custom_metadata(f"{name}#token", {"owner": "ada"})
        await vault.update_custom_metadata(f"{name}?version=1", {"team": "ops"})
        assert (await vault.read_secret_metadata(f"{name}?version=1"))["custom_metadata"] == {"owner": "ada", "team": "ops"}

    asyncio.run(main())


@pytest.mark.parametrize("method", ["create_credentials", "create_or_update_secret", "update_credentials"])
@pytest.mark.parametrize(
    ("key", "data", "stored"),
    [
        ("#token", {"token": "x"}, {"token": "x", "a b": "old"}),
        ("#token", {"token": {"token": "x"}}, {"token": {"token": "x"}, "a b": "old"}),
        ("#token", {"token": "x", "ttl": 1}, {"token": {"token": "x", "ttl": 1}, "a b": "old"}),
        ("#token", {"value": "x"}, {"token": {"value": "x"}, "a b": "old"}),
        ("#a%20b", {"a b": "x"}, {"token": "old", "a b": "x"}),
        ("", {"token": "x"}, {"token": "x"}),
    ],
)
def test_strategy_writes_a_key_in_the_shape_that_it_reads(name: str, method: str, key: str, data: dict, stored: dict) -> None:
    async def main() -> None:
        vault = OpenBaoVaultStrategy()
        await vault.create_credentials(name, {"token": "old", "a b": "old"})
        await getattr(vault, method)(name + key, data)
        assert await vault.get_credentials(name) == stored

    asyncio.run(main())


@pytest.mark.parametrize(
    ("method", "arguments"),
    [
        ("delete_secret", ([1],)),
        ("delete_secret", ("false",)),
        ("update_custom_metadata", ({"team": "ops"}, None)),
        ("update_credentials", ("",)),
        ("create_credentials", (["ab"],)),
    ],
)
def test_argument_of_another_type_changes_nothing(name: str, method: str, arguments: tuple) -> None:
    async def main() -> None:
        vault = OpenBaoVaultStrategy()
        await vault.create_credentials(name, {"token": "one"})
        before = await vault.read_secret_metadata(name)
        with pytest.raises(TypeError, match="must be a"):
            await getattr(vault, method)(name, *arguments)
        assert await vault.read_secret_metadata(name) == before

    asyncio.run(main())


def test_strategy_writes_a_key_through_a_mock() -> None:
    client = mock.AsyncMock()
    asyncio.run(OpenBaoVaultStrategy(client).create_credentials("secret/app#token", {"token": "x"}))
    client.write.assert_awaited_once_with("openbao+kv2://secret/app#token", "x")


def test_calls_outside_tenant_mounts_are_rejected() -> None:
    async def main() -> None:
        vault, name = OpenBaoVaultStrategy(), "other/app"
        calls = [
            vault.get_credentials(name),
            vault.create_credentials(name, {}),
            vault.list_keys("other"),
            vault.update_custom_metadata(name, {}),
            vault.delete_secret(name, destroy=True),
            vault.get_credentials_wrapped(name, 60),
        ]
        for result in await asyncio.gather(*calls, return_exceptions=True):
            assert isinstance(result, VaultOperationError)
            assert result.code == "TENANT_MOUNT_MISMATCH"

    asyncio.run(main())


def test_strategy_supports_multi_segment_mount(any_server: str) -> None:
    async def main() -> None:
        async with baokit.AsyncClient(url=any_server, token="root", allowed_mounts=["team/kv"]) as client:
            if "team/kv/" not in (await client.request("GET", "sys/mounts")).expose()["data"]:
                await client.request("POST", "sys/mounts/team/kv", {"type": "kv", "options": {"version": "2"}})
            vault = OpenBaoVaultStrategy(client)
            await vault.create_credentials("team/kv/app", {"token": "one"})
            await vault.update_custom_metadata("team/kv/app", {"owner": "a"})
            assert (await vault.read_secret_metadata("team/kv/app"))["custom_metadata"] == {"owner": "a"}
            wrapped = await vault.get_credentials_wrapped("team/kv/app", "60s")
            assert await vault.unwrap_token(wrapped["token"]) == {"token": "one"}
            assert await vault.list_credentials() == ["team/kv/app"]

    asyncio.run(main())


def test_provider_config_reflects_environment(any_server: str, monkeypatch: pytest.MonkeyPatch) -> None:
    config = asyncio.run(load_provider_config_generic())
    assert (config["url"], config["token"], config["timeout"], config["pool_size"]) == (any_server, "root", 30, 50)
    role = app_role(any_server)
    monkeypatch.setenv("OPENBAO_ROLE_ID", role["role_id"])
    monkeypatch.setenv("OPENBAO_SECRET_ID", role["secret_id"])
    monkeypatch.setenv("VAULT_VERIFY_SSL", "False")
    config = asyncio.run(load_provider_config_generic("openbao"))
    assert (config["role_id"], config["secret_id"], config["verify"]) == (role["role_id"], role["secret_id"], False)
    assert "token" not in config


def test_failures_map_to_vault_exceptions(any_server: str, name: str, silent: Silent) -> None:
    def failure(**settings: object) -> BaseException:
        client = baokit.AsyncClient(**{"url": any_server, "allowed_mounts": ["secret"], "token": "wrong", **settings})
        with pytest.raises(VaultOperationError) as caught:
            asyncio.run(OpenBaoVaultStrategy(client).get_credentials(name))
        return caught.value

    assert isinstance(failure(), VaultAuthenticationError)
    assert isinstance(failure(token="root"), VaultSecretNotFoundError)
    assert isinstance(failure(url=silent.url, timeout=0.2), VaultTimeoutError)


class Azure:
    async def get_credentials(self, ref: str) -> dict[str, str]:
        return {"token": ref}


def test_service_accepts_other_providers(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TENANT_ALLOWED_MOUNTS", "secret,azure:vault")
    service = VaultService(strategies={"azure": Azure()})
    assert asyncio.run(service.get_credentials("azure://vault/app#token")) == "azure://vault/app#token"
    with pytest.raises(VaultOperationError, match="openbao"):
        asyncio.run(service.get_credentials("openbao+kv2://secret/app"))
    with pytest.raises(VaultOperationError, match="TENANT_MOUNT_MISMATCH"):
        asyncio.run(service.get_credentials("azure://another/app"))
    with pytest.raises(VaultOperationError, match="TENANT_MOUNT_MISMATCH"):
        asyncio.run(service.get_credentials("azure://secret/app"))


@pytest.fixture
def pdp_requests(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[dict[str, Any]]]:
    """Runs a mock PDP and yields the requests it receives. It permits alice to access secrets whose name ends in api."""
    received: list[dict[str, Any]] = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_error(404)

        def do_POST(self) -> None:
            body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            batch = body.get("evaluations", [body])
            received.extend(batch)
            decisions = [
                {
                    "decision": it["subject"]["id"] == "alice" and it["resource"]["id"].endswith("api"),
                    "context": {"max_uses": 3, "decision_id": "d-1"},
                }
                for it in batch
            ]
            result = json.dumps({"evaluations": decisions} if "evaluations" in body else decisions[0]).encode()
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(result)))
            self.end_headers()
            self.wfile.write(result)

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        monkeypatch.setenv("PDP_URL", f"http://127.0.0.1:{server.server_address[1]}")
        monkeypatch.setenv("ENABLE_AUTHORIZATION", "true")
        yield received
        server.shutdown()


def context(**state: object) -> SimpleNamespace:
    return SimpleNamespace(request=SimpleNamespace(state=SimpleNamespace(**state)))


def test_callers_are_authorized_before_secret_access(
    name: str, pdp_requests: list[dict[str, Any]], monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("SECRETS_API_REQUIRE_AUTH", "true")
    monkeypatch.setenv("OIDC_ISSUER", "https://issuer.example")
    monkeypatch.setenv("TENANT_SALT", "0123456789abcdef")
    monkeypatch.setenv("SECRETS_ENFORCE_SCOPES", "true")
    caplog.set_level(logging.INFO, "baokit.audit")
    uri, service, rotation = f"openbao+kv2://{name}#token", VaultService(), RotationController()
    alice = {"subject": "alice", "aud": "crud.secrets", "scope": "secrets.read secrets.rotate", "workflow_run_id": uuid4()}

    def denial_code(**state: object) -> str:
        with pytest.raises(VaultAuthenticationError) as caught:
            asyncio.run(service.get_credentials(uri, context(**state) if state else None))
        return caught.value.code

    asyncio.run(rotation.rotate_kvv2(uri, "canary-value", context(**alice)))
    assert asyncio.run(service.get_credentials(uri, context(**alice))) == "canary-value"
    assert denial_code() == "TOKEN_MISSING"
    for change in {"aud": ["another"]}, {"scope": "secrets.write"}, {"subject": "bob"}:
        assert denial_code(**{**alice, **change}) == "SECRET_AUTHZ_FAILED"

    first = pdp_requests[0]
    assert (first["subject"]["id"], first["action"]["name"]) == ("alice", "rotate")
    assert (first["resource"]["id"], first["resource"]["properties"]["key"]) == (uri.partition("#")[0], "token")
    assert first["context"]["workflow_run_id"] == str(alice["workflow_run_id"])
    events = [json.loads(record.message) for record in caplog.records if record.name == "baokit.audit"]
    kinds = [(event["event"], event["subject"]) for event in events]
    assert kinds[:3] == [("SECRET_ROTATED", "alice"), ("SECRET_PERMIT", "alice"), ("SECRET_DENY", "anonymous")]
    assert "canary-value" not in caplog.text


def test_policy_service_returns_pdp_decisions(pdp_requests: list[dict[str, Any]]) -> None:
    async def main() -> None:
        policy, alice = SecretPolicyService(), context(subject="alice", azp="cli")
        api, other = "openbao+kv2://secret/app/api#token", "openbao+kv2://secret/app/other"
        decision = await policy.authorize_use(api, execution_context=alice)
        assert decision == {
            "permit": True,
            "obligations": {"ttl_seconds": 300, "max_uses": 3},
            "decision_id": "d-1",
            "policy_version": None,
        }
        assert pdp_requests[0]["context"]["client_id"] == "cli"
        with pytest.raises(VaultAuthenticationError, match="SECRET_AUTHZ_FAILED"):
            await policy.authorize_use(other, "rotate", alice)
        grants, failures = await policy.authorize_batch([api, other], "execute", alice)
        assert grants == {api: decision}
        assert {uri: it["permit"] for uri, it in failures.items()} == {other: False}
        assert await policy.authorize_batch([], "execute", alice) == ({}, {})
        with pytest.raises(VaultOperationError, match="TENANT_MOUNT_MISMATCH"):
            await policy.authorize_batch([api, "openbao+kv2://other/app"], "execute", alice)
        with pytest.raises(ValueError, match="read_metadata"):
            await policy.authorize_use(api, "anything")

    asyncio.run(main())


def test_traceback_locals_contain_no_secrets(name: str) -> None:
    def locals_of(call: Callable[[], object]) -> str:
        with pytest.raises(Exception) as caught:
            call()
        output, error = "", caught.value
        while error is not None:
            for frame, _ in traceback.walk_tb(error.__traceback__):
                # Skip the test's own frames, which hold the secrets just as an application's would.
                output += "" if frame.f_code.co_filename == __file__ else repr(frame.f_locals)
            error = error.__cause__ or error.__context__
        return output

    rotation, vault, uri = RotationController(), OpenBaoVaultStrategy(), "openbao+kv2://other/app"
    for call in (
        lambda: asyncio.run(rotation.rotate_kvv2(uri, "canary-value")),
        lambda: asyncio.run(rotation.rotate_kvv2(f"openbao+kv2://{name}", {"token": ["canary-value", object()]})),
        lambda: asyncio.run(vault.create_credentials("other/app", {"token": "canary-value"})),
        lambda: asyncio.run(vault.unwrap_token("canary-value")),
        lambda: SecretsApi.from_env({"OPENBAO_TOKEN": "canary-value"}, tenant_id="canary-value"),
    ):
        assert "canary-value" not in locals_of(call)


@pytest.mark.skipif(not hasattr(os, "fork"), reason="requires fork")
def test_supplied_client_rotates_after_fork(any_server: str, name: str) -> None:
    rotation = RotationController(baokit.AsyncClient(url=any_server, token="root", allowed_mounts=["secret"]))

    def rotate(value: str) -> int:
        done = asyncio.run(rotation.rotate_kvv2(f"openbao+kv2://{name}#token", value))
        return int(done["new_version"])

    assert rotate("one") == 1
    child = os.fork()
    if child == 0:
        try:
            os._exit(rotate("two") != 2)
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    assert rotate("three") == 3


@pytest.mark.parametrize("export", crudservice.__all__)
def test_exports_are_pickled_under_their_public_names(export: str) -> None:
    item = getattr(crudservice, export)
    assert pickle.loads(pickle.dumps(item)) is item
    if isinstance(item, type):
        assert item.__module__ == "baokit.crudservice"
