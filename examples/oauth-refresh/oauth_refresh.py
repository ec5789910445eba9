"""Shares one OAuth connection between processes, although each refresh token works only once."""

import asyncio
import time
from collections.abc import Awaitable, Callable
from typing import Any

from baokit import AsyncClient, BaokitError, Secret, SecretValue

# Sends a refresh token to the provider's token endpoint, and returns its JSON. It needs a timeout of its own,
# such as 10 s.
Exchange = Callable[[str], Awaitable[dict[str, Any]]]
# The event loop keeps only weak references to its tasks.
refreshes: set[asyncio.Task[object]] = set()


def to_secret(issued: dict[str, Any], old_refresh_token: str | None = None) -> dict[str, Any]:
    """Converts the provider's response. Write the first one, and that of each reconnection, with `client.write`."""
    # A provider may omit the lifetime, or send 0. An error here would lose the new refresh token.
    lifetime = float(issued.get("expires_in") or 0)
    return {
        "access_token": issued["access_token"],
        "refresh_token": issued.get("refresh_token") or old_refresh_token,
        "refresh_at": time.time() + 0.9 * (lifetime if lifetime > 0 else 300),
    }


def is_fresh(tokens: dict[str, Any]) -> bool:
    return bool(time.time() < tokens["refresh_at"])


class Refresh:
    def __init__(self, exchange: Exchange) -> None:
        self.exchange = exchange

    async def create(self, old: Secret, _generated: SecretValue) -> dict[str, Any]:
        tokens: dict[str, Any] = old.expose()
        # Another process may have refreshed them before this one got the lock.
        if is_fresh(tokens):
            return tokens
        return to_secret(await self.exchange(tokens["refresh_token"]), tokens["refresh_token"])

    async def apply(self, _old: Secret | None, _new: SecretValue) -> None: ...

    async def test(self, _new: SecretValue) -> None: ...

    async def undo(self, _old: Secret | None, _new: SecretValue) -> None:
        # The old token is spent. Failing here keeps the new one staged, and the next call publishes it.
        raise RuntimeError("a refresh can't be undone")


async def access_token(client: AsyncClient, uri: str, exchange: Exchange) -> str:
    for _ in range(180):
        tokens = (await client.read(uri)).expose()
        if is_fresh(tokens):
            return str(tokens["access_token"])
        refresh = asyncio.create_task(client.rotate_applied(uri, client.rotation(), Refresh(exchange)))
        refreshes.add(refresh)
        refresh.add_done_callback(refreshes.discard)
        try:
            await asyncio.shield(refresh)
        except asyncio.CancelledError:
            # The caller may end the event loop next, as a Celery task does.
            await asyncio.wait([refresh])
            raise
        except BaokitError as error:
            if error.code != "ROTATION_IN_PROGRESS":
                raise
            await asyncio.sleep(0.5)
    raise TimeoutError(f"{uri} has no fresh token; check `baokit rotations`")


async def finish_refreshes() -> None:
    """Waits until the new tokens are stored. Call it in a `finally`, before you close the client."""
    # The other tasks belong to other threads' event loops.
    if own := refreshes & asyncio.all_tasks():
        await asyncio.wait(own)
