"""Runs the guide's refresh of OAuth tokens against a provider whose refresh tokens work once."""

import asyncio
import secrets
import threading
from collections.abc import Callable, Coroutine, Iterator

import pytest
from oauth_provider import EXPIRED, Provider, exchange_at, serving
from oauth_refresh import access_token, refreshes
from openbao_server import OpenBao

from baokit import AsyncClient, BaokitError, Client

GetToken = Callable[[], Coroutine[None, None, str]]


@pytest.fixture
def provider() -> Provider:
    return Provider(fresh_for=3600)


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

    async def cancel_after_the_exchange() -> str:
        caller = asyncio.create_task(get_token())
        assert await asyncio.to_thread(is_spent.wait, 60)
        caller.cancel()
        await asyncio.wait([caller])
        is_cancelled.set()
        await asyncio.gather(*refreshes)
        return await get_token()

    assert asyncio.run(cancel_after_the_exchange()) == "access-1"
    assert (provider.issued, provider.reuses) == (1, 0)
