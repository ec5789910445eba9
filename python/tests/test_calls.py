"""Python-specific behaviour that the vectors don't cover, such as result types and token revocation on close."""

import asyncio
import copy
import dataclasses
import logging
import pickle
import socket
import subprocess
import sys
import threading
import time
import typing

import pytest
from conftest import Silent, app_role

import baokit
from baokit import AsyncClient, CallerError, Client
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app/api"


def test_empty_version_list_deletes_nothing(client: Client, baokit_server: DevServer) -> None:
    client.write(URI, {"a": 1})
    baokit_server.clear_requests()
    with pytest.raises(CallerError) as caught:
        client.kv2("secret").delete("app/api", [])
    assert (caught.value.code, baokit_server.requests) == ("INVALID_VERSION", [])
    assert client.read(URI).version == 1
    client.kv2("secret").delete("app/api")
    with pytest.raises(CallerError):
        client.read(URI)


def test_write_result_is_picklable_and_list_result_is_iterable(client: Client) -> None:
    change = client.write(f"{URI}#password", "one")
    assert (tuple(change), change.created) == ((0, 1), "secret")
    for same in (pickle.loads(pickle.dumps(change)), copy.copy(change)):
        assert (same, same.created, repr(same)) == (change, "secret", repr(change))
    found = client.list("openbao+kv2://secret/app/")
    assert (len(found), list(found)) == (1, ["api"])
    assert not client.list("openbao+kv2://secret/nothing/")


def test_change_keeps_created_in_comparisons_and_copies(client: Client) -> None:
    change = client.write(f"{URI}#password", "one")
    assert change == baokit.Change(0, 1, "secret") != baokit.Change(0, 1)
    replaced = dataclasses.replace(change, new_version=2)
    assert dataclasses.asdict(replaced) == {"old_version": 0, "new_version": 2, "created": "secret"}
    with pytest.raises(dataclasses.FrozenInstanceError):
        change.created = None


@pytest.mark.parametrize("name", ["Change", "KeptValue", "Stats"])
def test_annotations_of_result_resolve(name: str) -> None:
    result = getattr(baokit, name)
    assert list(typing.get_type_hints(result)) == [field.name for field in dataclasses.fields(result)]


def test_import_loads_only_the_modules_that_every_application_needs() -> None:
    # The modules of the standard library that baokit needs, with their own imports.
    needed = "import annotationlib, atexit, collections.abc, functools, operator, sys, typing; before = set(sys.modules)"
    program = f"{needed}; import baokit; print(*sorted(set(sys.modules) - before))"
    loaded = subprocess.check_output([sys.executable, "-c", program], text=True, timeout=60).split()
    own = ["_answers", "_baokit", "_errors", "_methods", "_results", "_uris"]
    assert loaded == ["baokit", *(f"baokit.{name}" for name in own)]


@pytest.mark.parametrize("first", ["baokit", "baokit._values", "baokit.crudservice"])
def test_import_works_without_lazy_imports(first: str) -> None:
    """Python 3.14 ignores `__lazy_modules__`, so it must not hide a cycle or an optional package."""
    eager = "import sys; sys.set_lazy_imports_filter(lambda importer, *_: not importer.startswith('baokit'))"
    program = f"{eager}; sys.modules['pydantic'] = None; import {first}; assert 'baokit._steps' in sys.modules"
    subprocess.run([sys.executable, "-c", program], timeout=60, check=True)


def test_response_body_is_redacted_unless_exposed(client: Client) -> None:
    client.send("POST", "secret/data/app", body=b'{"data":{"a":"canary"}}', headers={"Content-Type": "application/json"})
    response = client.send("GET", "secret/data/app")
    assert b'"canary"' in response.expose_bytes()
    assert "canary" not in repr(response)
    with pytest.raises(TypeError, match="query"):
        client.send("GET", "secret/data/app", query=["version"])  # type: ignore[arg-type]


def test_error_text_omits_server_messages(client: Client) -> None:
    with pytest.raises(baokit.BaokitError) as caught:
        client.request("POST", "auth/approle/role/app", {"token_ttl": "2h", "token_max_ttl": "1h"})
    assert all(text not in f"{caught.value} {vars(caught.value)}" for text in caught.value.server_messages())
    assert baokit.BaokitError("made by hand").server_messages() == []


def test_connection_closed_by_server_is_not_reused() -> None:
    """A request sent on a closed connection would be lost, and writes can't be retried."""
    count, closed = 20, threading.Semaphore(0)

    def serve() -> None:
        for _ in range(count):
            connection, _ = listener.accept()
            with connection:
                request = b""
                while not request.endswith(b"{}"):
                    request += connection.recv(65536)
                connection.sendall(b"HTTP/1.1 204 No Content\r\n\r\n")
            closed.release()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        client = Client(url=f"http://127.0.0.1:{listener.getsockname()[1]}", token="t")
        for _ in range(count):
            client.request("POST", "sys/seal", {})
            assert closed.acquire(timeout=10)


def create_token(server: DevServer) -> str:
    """Creates a disposable token, so that the test doesn't revoke the root token."""
    with Client(url=server.url, token=server.root_token) as root:
        document = root.request("POST", "auth/token/create", {}).expose()
    return str(document["auth"]["client_token"])


def is_alive(server: DevServer, token: str) -> bool:
    with Client(url=server.url, token=token) as client:
        try:
            client.lookup_self()
        except baokit.BaokitError:
            return False
    return True


def test_close_revokes_login_token_but_not_supplied_token(baokit_server: DevServer) -> None:
    async def run_async() -> str:
        async with AsyncClient(**settings) as client:
            return str((await client.send("GET", "auth/token/lookup-self")).expose()["data"]["id"])

    settings = app_role(baokit_server.url, revoke_on_close=True)
    with Client(**settings) as client:
        blocking = str(client.send("GET", "auth/token/lookup-self").expose()["data"]["id"])
    async_with = asyncio.run(run_async())
    given, by_hand = (create_token(baokit_server) for _ in range(2))
    with Client(url=baokit_server.url, token=given, revoke_on_close=True) as client:
        client.lookup_self()
    Client(url=baokit_server.url, token=by_hand).revoke_self()
    alive = [is_alive(baokit_server, token) for token in (blocking, async_with, given, by_hand)]
    assert alive == [False, False, True, False]


@pytest.mark.parametrize("revokes", [False, True])
def test_awaited_close_waits_for_the_revocation(baokit_server: DevServer, revokes: bool) -> None:
    async def main() -> None:
        client = AsyncClient(**app_role(baokit_server.url, revoke_on_close=revokes))
        token = (await client.send("GET", "auth/token/lookup-self")).expose()["data"]["id"]
        assert await client.close() is None
        assert is_alive(baokit_server, token) != revokes
        await client.close()
        with pytest.raises(CallerError, match="CLIENT_CLOSED"):
            await client.lookup_self()

    asyncio.run(main())


@pytest.mark.filterwarnings("error")
def test_close_needs_no_await_or_event_loop(baokit_server: DevServer) -> None:
    client = AsyncClient.from_env(baokit_server.env)
    client.close()
    with pytest.raises(CallerError, match="CLIENT_CLOSED"):
        asyncio.run(client.lookup_self())


def test_failed_revocation_is_logged(baokit_server: DevServer, caplog: pytest.LogCaptureFixture) -> None:
    settings = app_role(baokit_server.url, revoke_on_close=True, timeout=2)
    with caplog.at_level(logging.WARNING, "baokit"), Client(**settings) as client:
        client.lookup_self()
        baokit_server.seal()
    assert any("could not revoke" in record.getMessage() for record in caplog.records)


def test_connection_settings_are_accepted_as_keywords(baokit_server: DevServer) -> None:
    settings = Client.describe_settings(baokit_server.env, proxy="http://proxy.example:3128", tls_server_name="bao")
    assert (settings["proxy"], settings["tls_server_name"]) == ("http://proxy.example:3128", "bao")
    with pytest.raises(CallerError) as caught:
        Client.describe_settings(baokit_server.env, proxy="socks5://proxy.example")
    assert (caught.value.code, caught.value.subject) == ("INVALID_SETTING", "proxy")


def test_per_call_timeout_overrides_client_timeout(silent: Silent, client: Client) -> None:
    async def run_async() -> None:
        async with AsyncClient(**settings) as other:
            await other.read(URI, timeout=0.3)

    settings = {"url": silent.url, "token": "t", "allowed_mounts": ["secret"], "timeout": 60}
    with Client(**settings) as slow:
        calls = [
            lambda: slow.read(URI, timeout=0.3),
            lambda: slow.kv2("secret").scan(timeout=0.3),
            lambda: slow.request("GET", "sys/mounts", timeout=0.3),
            lambda: asyncio.run(run_async()),
        ]
        for call in calls:
            start = time.monotonic()
            with pytest.raises(baokit.BaokitError) as caught:
                call()
            assert (caught.value.code, time.monotonic() - start < 10) == ("DEADLINE_EXCEEDED", True)
    assert client.write(URI, {"a": 1}, timeout=5).new_version == 1
    for wrong, kind in (("1", TypeError), (-1, ValueError), (float("nan"), ValueError)):
        with pytest.raises(kind, match=r"^timeout"):
            client.read(URI, timeout=wrong)  # type: ignore[arg-type]


def test_multi_segment_mount_is_parsed(client: Client) -> None:
    uri = baokit.SecretUri.parse("openbao+kv2://team/kv/app/api", mounts=["team/kv"])
    assert (uri.mount, uri.path) == ("team/kv", "app/api")
    assert baokit.SecretPrefix.parse("openbao+kv2://team/kv/app/", mounts=["team/kv"]).path == "app"


def test_listed_secret_is_edited_with_cas(client: Client) -> None:
    folder = baokit.SecretPrefix("openbao+kv2://secret/team/")
    client.kv2("secret").write("team/C# 50%25", {"API key": "one"})
    (name,) = client.list(folder).names
    key = baokit.join_uri(folder, name, key="API key")
    assert client.write(key, "two", cas=1).new_version == 2
    for change, cas in [(client.write, 0), (client.patch, 1)]:
        with pytest.raises(baokit.BaokitError, match="CAS_CONFLICT"):
            change(key, "stale", cas=cas)
    client.patch(key, "three", cas=2)
    assert client.read(baokit.join_uri(folder, name)).expose() == {"API key": "three"}
