"""The client, credentials and pools of one process. A forked child gets its own."""

import atexit
import os
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from .. import Client, Kept
from .._pool_connector import Connection, Connector, LogIn, Requester, State

if TYPE_CHECKING:
    from psycopg_pool import ConnectionPool

_processes: dict[int, Process] = {}
# A forked child keeps its parent's objects, because a driver may end a session when its connection is collected.
inherited: list[object] = []


@dataclass
class Source:
    """Where a connector's credential came from."""

    uri: str
    client: Client
    # The `CLIENT` function that first returned the client, and the latest one that did.
    first_function: object
    latest_function: object = None


class AliasConnector(Connector):
    """The connector of one entry of `DATABASES`. It drains that entry's pool when a user is retired."""

    kept: Kept

    def __init__(self, kept: Kept, source: Source, error: type[Exception], pool: Callable[[], ConnectionPool | None]) -> None:
        self.source = source
        self._pool = pool
        # Logs in outside the pool. The backend sets it before its first connection.
        self.log_in: LogIn
        # The generations that have logged in since the last eviction.
        self._generations: set[int] = set()
        super().__init__(kept, error)

    def connect(self, log_in: LogIn, deadline: float) -> tuple[Connection, State]:
        connection, state = super().connect(log_in, deadline)
        with self._lock:
            self._generations.add(state.login.generation)
        return connection, state

    def _dial(self, login: dict[str, str]) -> Connection:
        return self.log_in(login)

    def _evict_before(self, generation: int) -> None:
        with self._lock:
            retired = {it for it in self._generations if it < generation}
            self._generations -= retired
        if retired and (pool := self._pool()):
            pool.drain()


class Process:
    def __init__(self) -> None:
        self.pools: dict[str, ConnectionPool] = {}
        self.lock = threading.Lock()
        # Each `CLIENT` function and its result, by the function's ID, since a callable may be unhashable.
        self._clients: dict[int, tuple[object, Client]] = {}
        # Reentrant, because a `CLIENT` function may query another database.
        self._clients_lock = threading.RLock()
        # By URI and the ID of a client or its function, so that one tenant's pending approval doesn't pause another.
        self._requesters: dict[tuple[str, int], Requester] = {}
        self._connectors: dict[tuple[str, str], AliasConnector] = {}

    def connector(self, alias: str, settings: dict[str, Any], error: type[Exception], timeout: float) -> AliasConnector:
        """Returns the connector of an entry of `DATABASES`. The first call obtains its credential."""
        uri = settings["CREDENTIAL"]
        if (alias, uri) not in self._connectors:
            create = settings.get("CLIENT") or _default_client
            client = self._requester(uri, create, error).request(lambda: self._client(create))
            kept = self._requester(uri, client, error).request(lambda: client.keep(uri, timeout=timeout))
            # Concurrent callers get handles of one credential, so the surplus ones can be dropped.
            created = AliasConnector(kept, Source(uri, client, create), error, lambda: self.pools.get(alias))
            if self._connectors.setdefault((alias, uri), created) is created:
                created.start()
        connector = self._connectors[alias, uri]
        self.check_source(alias, settings, connector.source)
        return connector

    def check_source(self, alias: str, settings: dict[str, Any], source: Source) -> None:
        """Fails if `settings` now select another login than `source`."""
        if settings["CREDENTIAL"] != source.uri:
            raise _replaced(alias, "CREDENTIAL")
        create = settings.get("CLIENT") or _default_client
        if create in (source.first_function, source.latest_function):
            return
        with self._clients_lock:
            is_known = id(create) in self._clients
            if self._client(create) is not source.client:
                raise _replaced(alias, "CLIENT")
            source.latest_function = create
            # An application may wrap its client in a new function for each request. Don't keep them all.
            if not is_known:
                del self._clients[id(create)]

    def _requester(self, uri: str, owner: object, error: type[Exception]) -> Requester:
        return self._requesters.setdefault((uri, id(owner)), Requester(error))

    def _client(self, create: Callable[[], object]) -> Client:
        """Returns the first result of `create`. Only calls on one client share a login, its failure and a credential."""
        with self._clients_lock:
            if id(create) not in self._clients:
                client = create()
                if not isinstance(client, Client):
                    raise TypeError(f"CLIENT in DATABASES must return a baokit.Client, not {type(client).__name__}")
                self._clients[id(create)] = (create, client)
            return self._clients[id(create)][1]

    def close(self) -> None:
        connectors = list(self._connectors.values())
        for connector in connectors:
            connector.is_stopped = True
        for pool in list(self.pools.values()):
            pool.close()
        for connector in connectors:
            connector.kept.close()
        # The application may still use the other clients.
        if default := self._clients.get(id(_default_client)):
            default[1].close()


def _replaced(alias: str, key: str) -> Exception:
    # The package can be imported without Django.
    from django.core.exceptions import ImproperlyConfigured

    error: Exception = ImproperlyConfigured(
        f"DATABASES[{alias!r}] has a new {key}, but would still use the previous login: give each login its own alias, or "
        "first close the connections and call baokit.django.close()"
    )
    return error


def _default_client() -> Client:
    return Client.from_env()


def current() -> Process:
    # Look it up by ID, because a server that forks in C doesn't run Python's hooks.
    return _processes.get(os.getpid()) or _processes.setdefault(os.getpid(), Process())


def close() -> None:
    """Closes this process's pools and revokes its database users. A later connection obtains a new user.

    It runs at exit. Call it yourself in a process that skips `atexit`, such as a child of Celery or `multiprocessing`.
    """
    if process := _processes.pop(os.getpid(), None):
        process.close()


def _after_fork() -> None:
    # A descendant may get the ID of a parent that has exited.
    inherited.extend(_processes.values())
    _processes.clear()


atexit.register(close)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
