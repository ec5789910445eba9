"""unittest.mock works with the client classes."""

import ast
import asyncio
import inspect
from pathlib import Path
from unittest import mock

import pytest

import baokit
from baokit import AsyncClient, Client
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app#token"


@pytest.mark.parametrize("name", ["AsyncClient", "AsyncKv2", "AsyncSys", "AsyncRaft", "AsyncAppRole", "Client", "Sys"])
def test_only_async_methods_get_async_mocks(name: str) -> None:
    stubs = ast.parse(Path(baokit.__file__).with_name("_baokit.pyi").read_text())
    (stub,) = [node for node in stubs.body if isinstance(node, ast.ClassDef) and node.name == name]
    methods = [node for node in stub.body if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name[0] != "_"]
    expected = {node.name for node in methods if isinstance(node, ast.AsyncFunctionDef)}
    assert bool(expected) == name.startswith("Async")
    cls = getattr(baokit, name)
    for fake in (mock.AsyncMock(spec=cls), mock.MagicMock(spec=cls), mock.create_autospec(cls, instance=True)):
        assert {node.name for node in methods if isinstance(getattr(fake, node.name), mock.AsyncMock)} == expected


def test_async_mock_replaces_client() -> None:
    fake = mock.AsyncMock(spec=AsyncClient)
    fake.__aenter__.return_value = fake
    fake.read.return_value = "value"

    async def read() -> object:
        async with fake as client:
            return await client.read(URI)

    assert asyncio.run(read()) == "value"
    fake.read.assert_awaited_once_with(URI)


def test_autospec_rejects_unknown_argument() -> None:
    fake = mock.create_autospec(AsyncClient, instance=True)
    asyncio.run(fake.read(URI, timeout=1))
    with pytest.raises(TypeError, match="version"):
        asyncio.run(fake.read(URI, version=1))


def test_autospec_of_blocking_client_rejects_unknown_argument() -> None:
    for fake in (mock.create_autospec(Client, instance=True), mock.create_autospec(Client)()):
        fake.read(URI, timeout=1)
        with pytest.raises(TypeError, match="version"):
            fake.read(URI, version=1)
        with pytest.raises(TypeError, match="mount"):
            fake.kv2()


def test_blocking_method_can_be_spied_on(baokit_server: DevServer) -> None:
    client = Client.from_env(baokit_server.env)
    client.write(URI, "value")
    # This is what pytest-mock's `spy` does.
    with mock.patch.object(Client, "read", autospec=True, side_effect=Client.read) as spy:
        assert client.read(URI).expose_str() == "value"
    spy.assert_called_once_with(client, URI)


@pytest.mark.parametrize("cls", [Client, AsyncClient])
def test_autospec_includes_sys_attribute(cls: type[Client]) -> None:
    fake = mock.create_autospec(cls, instance=True)
    fake.sys.raft.configuration.return_value = "mocked"
    assert fake.sys.raft.configuration() == "mocked"


@pytest.mark.parametrize("cls", [Client, AsyncClient])
def test_methods_of_instances_and_classes_can_be_patched(cls: type[Client], baokit_server: DevServer) -> None:
    client = cls.from_env(baokit_server.env)
    kv2, app_role = client.kv2("secret"), client.sys.app_role("approle")

    def result(returned: object) -> object:
        return asyncio.run(returned) if cls is AsyncClient else returned

    for target, method, call in [
        (client, "read", lambda: client.read(URI)),
        (cls, "read", lambda: client.read(URI)),
        (kv2, "read", lambda: kv2.read("app")),
        (app_role, "roles", lambda: app_role.roles()),
        (client.sys, "health", lambda: client.sys.health()),
        (client.sys.raft, "configuration", lambda: client.sys.raft.configuration()),
    ]:
        with mock.patch.object(target, method, return_value="patched"):
            assert result(call()) == "patched"
    with mock.patch.object(client, "sys") as sys:
        assert client.sys is sys
    assert baokit_server.requests == []
    assert result(client.write(URI, "value")).new_version == result(client.read(URI)).version == 1
    assert result(client.sys.health()).sealed is False


def test_async_methods_keep_signature_and_check_arguments_eagerly(baokit_server: DevServer) -> None:
    client = AsyncClient.from_env(baokit_server.env)
    assert inspect.iscoroutinefunction(client.read)
    assert list(inspect.signature(client.read).parameters) == ["uri", "min_version", "strong", "timeout"]
    with pytest.raises(TypeError, match="uri must be str"):
        client.read(1)
