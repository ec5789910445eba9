"""Kept credentials and `keep_token_alive`: iteration, closing, interpreter exit and `fork()`."""

import asyncio
import dataclasses
import inspect
import os
import pickle
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import anyio
import pytest
from conftest import app_role

from baokit import AsyncClient, AsyncKept, BaokitError, Client, KeptValue
from baokit.testing import DevServer

URI = "openbao+database://database/app"


@pytest.fixture
def env(baokit_server: DevServer, client: Client) -> dict[str, str]:
    """The environment for a server with two database roles."""
    client.request("POST", "sys/mounts/database", {"type": "database"})
    client.request("POST", "database/roles/app", {"default_ttl": 3600})
    client.request("POST", "database/roles/short", {"default_ttl": 4, "max_ttl": 4})
    return {**baokit_server.env, "TENANT_ALLOWED_MOUNTS": "secret,openbao+database:database"}


def count(server: DevServer, path: str) -> int:
    return sum(request.target.startswith(f"/v1/{path}") for request in server.requests)


def wait_until(condition: Callable[[], object]) -> None:
    for _ in range(600):
        if condition():
            return
        time.sleep(0.05)
    pytest.fail("the condition wasn't met within 30 s")


def run(program: str, env: dict[str, str]) -> list[str]:
    command = [sys.executable, "-W", "ignore::DeprecationWarning", "-c", program]
    done = subprocess.run(command, env={**os.environ, **env}, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout.splitlines()


def test_threads_share_one_lease_until_the_last_close(env: dict[str, str], baokit_server: DevServer) -> None:
    with Client.from_env(env) as client, ThreadPoolExecutor(8) as pool:
        first, *others = pool.map(client.keep, [URI] * 32)
        assert all(kept.current().value.expose() == first.current().value.expose() for kept in others)
        for kept in others:
            kept.close()
        assert (count(baokit_server, "database/creds"), count(baokit_server, "sys/leases/revoke")) == (1, 0)
        first.close()
        assert count(baokit_server, "sys/leases/revoke") == 1
        with pytest.raises(BaokitError, match="CLIENT_CLOSED"):
            first.current()


def test_idle_blocking_handle_is_replaced_in_the_background(env: dict[str, str], baokit_server: DevServer) -> None:
    with Client.from_env(env) as client, client.keep("openbao+database://database/short") as kept:
        changes = kept.changes()
        first = next(changes)
        wait_until(lambda: count(baokit_server, "database/creds") > first.generation)
        second = next(changes)
        assert second.generation > first.generation
        assert second.value.expose()["username"] != first.value.expose()["username"]
    assert list(changes) == []


def test_async_changes_survive_cancellation_and_end_on_close(env: dict[str, str]) -> None:
    async def main() -> None:
        async with AsyncClient.from_env(env) as client, await client.keep(URI) as kept:
            changes = kept.changes()
            assert (await anext(changes)).reason == "initial"
            # This also outlasts the second in which `refresh` keeps a new credential.
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(anext(changes), 1.1)
            assert (await kept.refresh()).generation == 2
            assert tuple(await anext(changes))[1:] == (2, "rejected")
            waiting = asyncio.ensure_future(anext(changes, "ended"))
            await kept.close()
            assert await asyncio.wait_for(waiting, 30) == "ended"

    asyncio.run(main())


@pytest.mark.parametrize("backend", ["asyncio", "trio"])
def test_cancelled_scope_still_revokes_the_lease(env: dict[str, str], baokit_server: DevServer, backend: str) -> None:
    async def main() -> None:
        async with AsyncClient.from_env(env) as client:
            kept = await client.keep(URI)
            with anyio.CancelScope() as scope:
                async with kept:
                    scope.cancel()
                    await anyio.sleep_forever()
            assert scope.cancelled_caught and count(baokit_server, "sys/leases/revoke") == 1

    anyio.run(main, backend=backend)


@pytest.mark.skipif(sys.platform == "win32", reason="it needs SIGALRM")
def test_signal_handler_can_call_while_the_main_thread_waits(env: dict[str, str]) -> None:
    program = f"""
import signal
from baokit import Client

def stop(*_):
    print(client.lookup_self().policies[0])
    kept.close()

client = Client.from_env()
kept = client.keep("{URI}")
signal.signal(signal.SIGALRM, stop)
for value in kept.changes():
    signal.setitimer(signal.ITIMER_REAL, 0.2)
print("closed")
"""
    assert run(program, env) == ["root", "closed"]


def test_dropped_handle_revokes_its_lease(env: dict[str, str], baokit_server: DevServer) -> None:
    with Client.from_env(env) as client:
        client.keep(URI)
        wait_until(lambda: count(baokit_server, "sys/leases/revoke"))


def test_handle_and_value_are_redacted(env: dict[str, str]) -> None:
    with Client.from_env(env) as client, client.keep(URI) as kept:
        assert repr(kept) == f"Kept({URI})"
        assert kept.current().value.expose()["password"] not in repr(kept.current())
        for it in (kept, kept.changes(), kept.current()):
            with pytest.raises(TypeError, match="can't be pickled"):
                pickle.dumps(it, 0)


def test_kept_value_unpacks_without_its_expiry_but_compares_with_it(env: dict[str, str]) -> None:
    with Client.from_env(env) as client, client.keep(URI) as kept:
        value, generation, reason = current = kept.current()
        assert current.expires_at == pytest.approx(time.time() + 3600, abs=300)
        assert current == KeptValue(value, generation, reason, current.expires_at)
        assert current != KeptValue(value, generation, reason)
        assert dataclasses.replace(current, generation=2).expires_at == current.expires_at
        client.write("openbao+kv2://secret/app", {})
        assert client.keep("openbao+kv2://secret/app").current().expires_at is None


def test_close_gives_up_after_its_timeout(
    env: dict[str, str], baokit_server: DevServer, caplog: pytest.LogCaptureFixture
) -> None:
    with Client.from_env(env) as client:
        kept = client.keep(URI)
        baokit_server.seal()
        kept.close(timeout=0.1)
    assert "LEASE_NOT_REVOKED" in caplog.text
    assert "within 3s" not in caplog.text


def test_new_lease_bypasses_a_proxys_cache(env: dict[str, str], baokit_server: DevServer) -> None:
    with Client.from_env(env) as client:
        client.lease(URI)
    (request,) = (it for it in baokit_server.requests if "creds/app" in it.target)
    assert "x-requested-with" in request.headers


def test_certificate_arguments_need_a_common_name_and_a_pki_uri(env: dict[str, str]) -> None:
    with Client.from_env(env) as client:
        with pytest.raises(TypeError, match="pass common_name"):
            client.keep(URI, ttl=60)
        with pytest.raises(BaokitError) as raised:
            client.keep(URI, "app.example")
        assert raised.value.family == "caller"


def test_async_handle_can_be_mocked() -> None:
    fake = mock.create_autospec(AsyncKept, instance=True)
    names = ("current", "changes", "refresh", "write_pem", "close")
    assert [name for name in names if inspect.iscoroutinefunction(getattr(fake, name))] == ["refresh", "write_pem", "close"]


@pytest.mark.parametrize("cls", [Client, AsyncClient])
def test_keep_token_alive_logs_in_without_a_call(cls: type[Client], baokit_server: DevServer) -> None:
    client = cls(**app_role(baokit_server.url, keep_token_alive=True))
    wait_until(lambda: count(baokit_server, "auth/approle/login"))
    client.close()


def test_upkeep_does_not_keep_the_interpreter_alive(env: dict[str, str]) -> None:
    program = f"""
from baokit import Client
client = Client.from_env(keep_token_alive=True)
kept = client.keep("{URI}")
print(kept.current().generation)
"""
    assert run(program, env) == ["1"]


def test_forked_child_cannot_use_or_revoke_the_parents_lease(env: dict[str, str], baokit_server: DevServer) -> None:
    program = f"""
import os, sys
from baokit import BaokitError, Client
client = Client.from_env(keep_token_alive=True)
kept = client.keep("{URI}")
changes, parents = kept.changes(), kept.current().value.expose()
if os.fork() == 0:
    for call in (kept.current, kept.refresh, changes.__next__):
        try:
            call()
        except BaokitError as error:
            print(error.code, "fork()" in str(error))
    kept.close()
    del kept, changes, call
    with client.keep("{URI}") as own:
        print(own.current().value.expose() != parents)
    sys.exit()
assert os.wait()[1] == 0
print(kept.current().value.expose() == parents, flush=True)
os._exit(0)
"""
    assert run(program, env) == [*["CLIENT_CLOSED True"] * 3, "True", "True"]
    # Only the child's own lease.
    assert (count(baokit_server, "database/creds"), count(baokit_server, "sys/leases/revoke")) == (2, 1)


def test_secrets_api_that_serves_leases_keeps_its_token_alive(env: dict[str, str], baokit_server: DevServer) -> None:
    from baokit.asgi import SecretsApi

    api = SecretsApi.from_env(env | {"SECRETS_API_REQUIRE_AUTH": "false"})
    wait_until(lambda: count(baokit_server, "auth/token/lookup-self"))
    del api
