"""Runs the guide's refresh of OAuth tokens against a provider whose refresh tokens work once."""

import asyncio
import json
import os
import secrets
import threading
from collections.abc import Callable, Coroutine, Iterator

import pytest
from oauth_provider import EXPIRED, Provider, exchange_at, serving
from oauth_refresh import access_token, finish_refreshes, is_fresh, to_secret
from openbao_server import OpenBao

from baokit import AsyncClient, BaokitError, Client

GetToken = Callable[[], Coroutine[None, None, str]]


@pytest.fixture
def provider() -> Provider:
    return Provider(lifetime=3600)


@pytest.fixture
def get_token(openbao: OpenBao, provider: Provider) -> Iterator[GetToken]:
    """Returns a function that gets the access token of a connection, whose stored one has expired."""
    uri = f"openbao+kv2://secret/oauth/{secrets.token_hex(8)}"
    with Client.from_env() as client:
        client.write(uri, EXPIRED)
    with serving(provider) as url:
        yield lambda: access_token(AsyncClient.from_env(), uri, exchange_at(url))


def test_concurrent_callers_spend_the_refresh_token_once(provider: Provider, get_token: GetToken) -> None:
    async def callers() -> list[str]:
        return await asyncio.gather(*(get_token() for _ in range(6)))

    assert asyncio.run(callers()) == ["access-1"] * 6
    assert (provider.issued, provider.reuses) == (1, 0)


def test_outage_of_the_provider_keeps_the_connection(provider: Provider, get_token: GetToken) -> None:
    provider.is_down = True
    with pytest.raises(BaokitError, match="ROTATION_FAILED"):
        asyncio.run(get_token())
    provider.is_down = False
    assert asyncio.run(get_token()) == "access-1"


def test_cancelled_caller_still_stores_the_new_token(provider: Provider, get_token: GetToken) -> None:
    is_spent, is_cancelled = threading.Event(), threading.Event()
    provider.after_spending = lambda: (is_spent.set(), is_cancelled.wait(60))

    async def cancel_after_the_exchange() -> None:
        caller = asyncio.create_task(get_token())
        assert await asyncio.to_thread(is_spent.wait, 60)
        caller.cancel()
        asyncio.get_running_loop().call_later(0.2, is_cancelled.set)
        with pytest.raises(asyncio.CancelledError):
            await caller

    # The event loop ends with the caller, as in a Celery task.
    asyncio.run(cancel_after_the_exchange())
    is_cancelled.set()
    assert asyncio.run(get_token()) == "access-1"
    assert (provider.issued, provider.reuses) == (1, 0)


@pytest.mark.parametrize("cancellations", [0, 2])
def test_abandoned_refresh_finishes_before_the_client_closes(openbao: OpenBao, provider: Provider, cancellations: int) -> None:
    uri = f"openbao+kv2://secret/oauth/{secrets.token_hex(8)}"
    is_spent, is_abandoned = threading.Event(), threading.Event()
    provider.after_spending = lambda: (is_spent.set(), is_abandoned.wait(60))

    async def abandon_after_the_exchange(url: str) -> None:
        async with AsyncClient.from_env() as client:
            await client.write(uri, EXPIRED)
            caller = asyncio.create_task(access_token(client, uri, exchange_at(url)))
            assert await asyncio.to_thread(is_spent.wait, 60)
            for _ in range(cancellations):
                caller.cancel()
                await asyncio.sleep(0)
            asyncio.get_running_loop().call_later(0.2, is_abandoned.set)
            await finish_refreshes()

    with serving(provider) as url:
        asyncio.run(abandon_after_the_exchange(url))
    with Client.from_env() as client:
        assert client.read(uri).expose()["refresh_token"] == "refresh-1"


def test_refresh_of_another_thread_is_not_awaited(provider: Provider, get_token: GetToken) -> None:
    is_spent, has_finished = threading.Event(), threading.Event()
    provider.after_spending = lambda: (is_spent.set(), has_finished.wait(60))
    other = threading.Thread(target=lambda: asyncio.run(get_token()))
    other.start()
    try:
        assert is_spent.wait(60)
        asyncio.run(asyncio.wait_for(finish_refreshes(), 5))
    finally:
        has_finished.set()
        other.join(60)
    assert (provider.issued, provider.reuses) == (1, 0)


def test_first_response_becomes_a_fresh_secret() -> None:
    tokens = to_secret({"access_token": "access", "refresh_token": "refresh", "expires_in": "0"})
    assert is_fresh(tokens) and tokens["refresh_token"] == "refresh"


@pytest.mark.parametrize("lifetime", [None, -1, 30])
def test_missing_or_short_lifetime_needs_one_refresh(provider: Provider, get_token: GetToken, lifetime: int | None) -> None:
    provider.lifetime = lifetime
    assert [asyncio.run(get_token()) for _ in range(2)] == ["access-1"] * 2


def test_refused_write_keeps_the_new_token(openbao: OpenBao, provider: Provider) -> None:
    def allow(*capabilities: str) -> None:
        rules = {"secret/*": ["create", "read", "update", "patch", "delete"], "secret/data/oauth/refused": capabilities}
        policy = {"path": {path: {"capabilities": names} for path, names in rules.items()}}
        openbao.request("PUT", "sys/policies/acl/oauth", policy=json.dumps(policy))

    uri, token = "openbao+kv2://secret/oauth/refused", secrets.token_hex()
    openbao.request("POST", "secret/data/oauth/refused", data=EXPIRED)
    openbao.request("POST", "auth/token/create", id=token, policies=["oauth"])
    env = os.environ | {"OPENBAO_TOKEN": token}
    allow("read", "update")
    provider.after_spending = lambda: allow("read")
    with serving(provider) as url:
        with pytest.raises(BaokitError):
            asyncio.run(access_token(AsyncClient.from_env(env), uri, exchange_at(url)))
        assert provider.issued == 1
        allow("read", "update")
        assert asyncio.run(access_token(AsyncClient.from_env(env), uri, exchange_at(url))) == "access-1"
    assert provider.reuses == 0
