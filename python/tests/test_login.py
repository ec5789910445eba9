"""Login methods that are only available in code: token callback, userpass, wrapped secret ID and inline authentication."""

import asyncio
import subprocess
import sys
import threading

import pytest
from conftest import app_role

from baokit import AsyncClient, BaokitError, Client, SecretValue
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app"
MOUNTS = {"allowed_mounts": ["secret"]}


class Store:
    """Issues a new one-hour token on each call."""

    def __init__(self, server: DevServer) -> None:
        self.url, self.calls = server.url, 0
        self.loop: asyncio.AbstractEventLoop | None = None

    def token(self) -> str:
        self.calls += 1
        with Client(url=self.url, token="root") as root:
            created = root.request("POST", "auth/token/create", {"policies": ["root"], "ttl": "1h"}).expose()
            return created["auth"]["client_token"]

    async def token_async(self) -> str:
        self.loop = asyncio.get_running_loop()
        await asyncio.sleep(0)
        return await asyncio.to_thread(self.token)


def read_concurrently(client: Client) -> None:
    threads = [threading.Thread(target=client.read, args=(URI,)) for _ in range(5)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


@pytest.mark.parametrize("name", ["token", "token_async"])
def test_token_callback_runs_once_per_token(baokit_server: DevServer, client: Client, name: str) -> None:
    client.write(URI, {"a": "b"})
    store = Store(baokit_server)
    with Client(url=baokit_server.url, token=getattr(store, name), **MOUNTS) as other:
        read_concurrently(other)
        assert store.calls == 1
        baokit_server.advance(3601)
        read_concurrently(other)
        assert store.calls == 2


def test_async_token_callback_runs_on_callers_loop(baokit_server: DevServer, client: Client) -> None:
    client.write(URI, {"a": "b"})
    store = Store(baokit_server)

    async def run() -> None:
        async with AsyncClient(url=baokit_server.url, token=store.token_async, **MOUNTS) as other:
            assert [it.version for it in await asyncio.gather(*(other.read(URI) for _ in range(5)))] == [1] * 5
        assert store.loop is asyncio.get_running_loop()

    asyncio.run(run())
    assert store.calls == 1


def test_token_callback_accepts_secret_and_redacts_failures(baokit_server: DevServer, client: Client) -> None:
    held = client.request("GET", "auth/token/lookup-self")
    assert isinstance(held, SecretValue)
    client.write(URI, {"token": "root"})
    with Client(url=baokit_server.url, token=lambda: client.read(f"{URI}#token"), **MOUNTS) as other:
        assert other.read(URI).version == 1

    def fails() -> str:
        raise KeyError("canary")

    for function, expected in [(fails, "KeyError"), (lambda: None, "it returned NoneType, not str")]:
        with Client(url=baokit_server.url, token=function, **MOUNTS) as other, pytest.raises(BaokitError) as caught:
            other.read(URI)
        assert expected in str(caught.value) and "canary" not in str(caught.value)


def test_process_exits_cleanly_during_token_callback(baokit_server: DevServer) -> None:
    program = """
import sys, time, baokit
def token():
    time.sleep(1.5)
    return "root"
try:
    baokit.Client(url=sys.argv[1], token=token, timeout=0.1).lookup_self()
except baokit.BaokitError as error:
    print(error.code)
"""
    command = [sys.executable, "-c", program, baokit_server.url]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, "DEADLINE_EXCEEDED\n", "")


def test_userpass_and_wrapped_secret_id_logins_succeed(real_server: str) -> None:
    with Client(url=real_server, token="root") as root:
        root.sys.enable_auth("userpass", "userpass")
        root.request("POST", "auth/userpass/users/ada", {"password": "lovelace", "token_policies": ["tests"]})
        role = app_role(real_server)
        wrapped = root.sys.app_role("approle").wrapped_secret_id("tests", 60).token.expose_str()
    for settings in [
        {"username": "ada", "password": "lovelace"},
        {"username": "ada", "password": "lovelace", "inline": True},
        {"role_id": role["role_id"], "wrapped_secret_id": wrapped},
    ]:
        with Client(url=real_server, **settings) as client:
            assert client.kv2("secret").write("log-in", {"a": 1}).version, list(settings)
            assert client.kv2("secret").read("log-in").expose() == {"a": 1}
    with pytest.raises(TypeError, match="inline must be bool"):
        Client(url=real_server, username="ada", password="lovelace", inline="yes")


@pytest.mark.parametrize("cls", [Client, AsyncClient])
def test_revoke_self_as_first_call_revokes_the_callbacks_token(baokit_server: DevServer, cls: type[Client]) -> None:
    token = Store(baokit_server).token()
    result = cls(url=baokit_server.url, token=lambda: token).revoke_self()
    if asyncio.iscoroutine(result):
        asyncio.run(result)
    with Client(url=baokit_server.url, token=token) as client, pytest.raises(BaokitError, match="AUTHENTICATION_FAILED"):
        client.lookup_self()
