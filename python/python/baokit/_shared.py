"""The client that `baokit.crudservice` and `baokit.asgi` share, so that a process logs in once."""

from __future__ import annotations

import functools
import hashlib
import os
import threading
from contextlib import suppress
from typing import TYPE_CHECKING

from . import AsyncClient, BaokitError
from ._baokit import _Enforcer
from ._environment import ClientVariables

if TYPE_CHECKING:
    from collections.abc import Sequence


class Sharing:
    """What is shared between two calls of `set_shared_client`."""

    def __init__(self, supplied: AsyncClient | None) -> None:
        self._supplied = supplied
        # By a digest of their variables. After a fork, each of them opens its own connections and keeps its observer.
        self._created: dict[bytes, AsyncClient] = {}
        # These are by process ID: a forked child may have other variables, and must not inherit a held lock.
        self._first: dict[int, AsyncClient] = {}
        self._locks: dict[int, threading.RLock] = {}
        self._guards: dict[tuple[str, ...], AsyncClient] = {}
        self._enforcers = functools.lru_cache(maxsize=16)(_create_enforcer)

    def client(self) -> AsyncClient:
        """Returns the supplied client, or that of the variables at this process's first call."""
        process = os.getpid()
        return self._first.get(process) or self._first.setdefault(process, self.client_for_environment())

    def client_for_environment(self) -> AsyncClient:
        """Returns the supplied client, or that of the current variables."""
        if self._supplied:
            return self._supplied
        # A surplus client can't be discarded instead: with keep_token_alive, it starts logging in immediately.
        with self._locks.setdefault(os.getpid(), threading.RLock()):
            key = hashlib.sha256(ascii(ClientVariables().read).encode()).digest()
            if key not in self._created:
                self._created[key] = AsyncClient.from_env()
            return self._created[key]

    def enforcer(self, client: AsyncClient | None = None, providers: Sequence[str] = ()) -> _Enforcer:
        """Returns the cached enforcer for this process, client and providers, so that permit uses are counted across calls."""
        return self._enforcers(os.getpid(), client or self.client(), *providers)

    def guard(self, client: AsyncClient) -> AsyncClient:
        """Returns one client for all that allow the same mounts, so that a new client doesn't forget the used tokens."""
        mounts = client.settings["allowed_mounts"]
        with suppress(BaokitError):
            if self.client().settings["allowed_mounts"] == mounts:
                return self.client()
        return self._guards.setdefault(tuple(mounts), client)

    def uses(self, url: str) -> bool:
        """Returns `True` if one of the clients has this node."""
        clients = [self._supplied] if self._supplied else list(self._created.values())
        return any(url in client.settings["nodes"] for client in clients)


def _create_enforcer(_process: int, client: AsyncClient, *providers: str) -> _Enforcer:
    return _Enforcer(client, None, providers)


current = Sharing(None)


def shared_client() -> AsyncClient:
    """Returns the client of `SecretsApi.from_env()` and of the objects that have none of their own.

    Unless one was set, it is created from the environment. For traces and metrics, call `instrument(shared_client())` once.
    Threads and event loops may share it. In a forked child it logs in again, and keeps its observer.
    """
    return current.client()


def set_shared_client(client: AsyncClient | None) -> None:
    """Replaces the shared client, also for existing objects. With `None`, the next call creates one from the environment.

    The previous client isn't closed. The access checks read their variables again, and forget the permits and used tokens
    that they hold in memory, so call this at startup or between tests.
    """
    global current
    if client is not None and not isinstance(client, AsyncClient):
        kind = type(client).__name__
        del client  # It may be a token, and tracebacks can show local variables.
        raise TypeError(f"the shared client must be a baokit.AsyncClient or None, not {kind}")
    current = Sharing(client)
