"""Connects a SQLAlchemy engine to PostgreSQL, MySQL or MariaDB with a credential that stays valid.

    engine = create_engine("postgresql+psycopg://db.internal/app")
    use_credential(engine, client, "openbao+database://database/app")
"""

import atexit
import os
import threading
import time
import weakref
from contextlib import suppress
from typing import TYPE_CHECKING, Any, overload

from sqlalchemy import event
from sqlalchemy.engine import Dialect, Engine, ExceptionContext
from sqlalchemy.engine.base import OptionEngine
from sqlalchemy.engine.interfaces import DBAPIConnection
from sqlalchemy.exc import DisconnectionError, MissingGreenlet
from sqlalchemy.pool import ConnectionPoolEntry, Pool, PoolProxiedConnection, QueuePool

from . import AsyncClient, AsyncKept, Client, Kept
from ._frames import clears_frames
from ._pool_connector import DEFAULT_TIMEOUT, MIN_TIMEOUT, Requester
from ._sqlalchemy_connector import STATE, EngineConnector, wait_for

if TYPE_CHECKING:
    # Importing it needs greenlet.
    from sqlalchemy.ext.asyncio import AsyncEngine

# An alias is evaluated lazily, so `inspect.signature` works without that import.
type _AnyEngine = Engine | AsyncEngine
type _Source = Kept | AsyncKept | tuple[Client | AsyncClient, str]

__all__ = ["use_credential"]

_LOGIN_KEYS = {"user", "password"}

_bindings: weakref.WeakSet[_Binding] = weakref.WeakSet()
# A forked child keeps its parent's pools, because a driver may end a session when its connection is collected.
_inherited_pools: list[Pool] = []


@overload
def use_credential(engine: _AnyEngine, kept: Kept | AsyncKept) -> None: ...
@overload
def use_credential(engine: _AnyEngine, kept: Client | AsyncClient, uri: str) -> None: ...
@clears_frames
def use_credential(engine: _AnyEngine, kept: Kept | AsyncKept | Client | AsyncClient, uri: str | None = None) -> None:
    """Makes `engine` log in with the `username` and `password` of a kept credential. Call it before the first connection.

    Pass a handle, or a client and a URI. With a client, each process obtains its own credential at its first connection,
    so the engine survives a fork, and `engine.dispose()` revokes it. An `AsyncEngine` needs an `AsyncKept` or an
    `AsyncClient`. Calling it again replaces the credential and empties the pool. Engines that share a pool, as those from
    `execution_options` do, can't have different credentials.

    A replaced user serves until the new one can log in. If the database rejects a login, the credential is refreshed. If
    there is no usable one within `pool_timeout`, connecting raises `OperationalError`.
    """
    sync_engine = engine if isinstance(engine, Engine) else engine.sync_engine
    handle, client = (AsyncKept, AsyncClient) if sync_engine.dialect.is_async else (Kept, Client)
    source: _Source
    if isinstance(kept, handle) and isinstance(kept, Kept | AsyncKept) and uri is None:
        source = kept
    elif isinstance(kept, client) and isinstance(kept, Client | AsyncClient) and isinstance(uri, str):
        source = (kept, uri)
    else:
        given = type(kept).__name__ + ("" if uri is None else f" and {type(uri).__name__}")
        raise TypeError(f"kept must be {handle.__name__} for this engine, or {client.__name__} with a URI string, not {given}")
    url = sync_engine.url
    if url.username or url.password or _LOGIN_KEYS & url.query.keys():
        raise ValueError("the engine's URL has a user or password, which the credential would replace: remove them")
    if any(it.conflicts_with(sync_engine, source) for it in list(_bindings)):
        raise ValueError(
            "the engine shares its pool with one that has another credential, as engines from execution_options do: create "
            "an engine and pool for each credential, or call use_credential only on the original engine"
        )
    # Engines from `execution_options` share their dialect and its listeners.
    binding = next((it for it in list(_bindings) if it.engine.dialect is sync_engine.dialect), None)
    if binding:
        binding.rebind(sync_engine, source)
    else:
        _bindings.add(_Binding(sync_engine, source))


class _Binding:
    """An engine's listeners, which pass each event to this process's connector."""

    def __init__(self, engine: Engine, source: _Source) -> None:
        self.engine = engine
        # The engine and the views of it that were passed to `use_credential`.
        self._given = weakref.WeakSet([engine])
        self._process = os.getpid()
        self._lock = threading.Lock()
        self._connector: EngineConnector | None = None
        self._bind(source)
        event.listen(engine, "do_connect", self._connect)
        event.listen(engine, "checkout", self._checkout)
        event.listen(engine, "checkin", self._checkin)
        event.listen(engine, "handle_error", self._handle_error)
        event.listen(engine, "engine_disposed", self._disposed)

    def conflicts_with(self, engine: Engine, source: _Source) -> bool:
        """Returns `True` if `engine` can't use `source`, because another engine has set the login of its pool."""
        if engine.pool is not self.engine.pool or source == self._source:
            return False
        if engine not in self._given:
            return True
        # Views follow their engine, but not each other.
        return isinstance(engine, OptionEngine) and len(self._given) > 1

    def rebind(self, engine: Engine, source: _Source) -> None:
        self._given.add(engine)
        self.follow_fork()
        # Closing an asyncio connection needs its event loop, which may have ended.
        self.engine.dispose(close=not self.engine.dialect.is_async)
        self.stop_maintenance()
        self._bind(source)

    def stop_maintenance(self) -> None:
        if self._connector:
            self._connector.is_stopped = True

    def follow_fork(self) -> None:
        """Leaves the parent's connections and credential to the parent, if this is a new child process."""
        if self._process != os.getpid():
            self._process, self._lock, self._connector = os.getpid(), threading.Lock(), None
            _inherited_pools.append(self.engine.pool)
            self.engine.dispose(close=False)

    def _bind(self, source: _Source) -> None:
        self._source = source
        self._requester = Requester(self.engine.dialect.loaded_dbapi.OperationalError)
        self._connector = None if isinstance(source, tuple) else EngineConnector(self.engine, source)
        if self._connector:
            self._connector.start()

    @clears_frames
    def _connect(self, _dialect: Dialect, entry: ConnectionPoolEntry, args: list[Any], params: dict[str, Any]) -> object:
        # SQLAlchemy doesn't expose `connect_args` any earlier.
        if _LOGIN_KEYS & params.keys():
            raise ValueError("connect_args has a user or password, which the credential would replace: remove them")
        self.follow_fork()
        pool = self.engine.pool
        timeout = pool.timeout() if isinstance(pool, QueuePool) else None
        timeout = DEFAULT_TIMEOUT if timeout is None else max(timeout, MIN_TIMEOUT)
        deadline = time.monotonic() + timeout
        return (self._connector or self._start(timeout)).open(entry, args, params, deadline)

    def _start(self, timeout: float) -> EngineConnector:
        kept = self._keep(*self._source, timeout) if isinstance(self._source, tuple) else self._source
        # Concurrent callers get handles of one credential, so the surplus ones can be dropped.
        created = EngineConnector(self.engine, kept)
        with self._lock:
            connector = self._connector = self._connector or created
        if connector is created:
            connector.start()
        return connector

    def _keep(self, client: Client | AsyncClient, uri: str, timeout: float) -> Kept | AsyncKept:
        if isinstance(client, Client):
            return self._requester.request(lambda: client.keep(uri, timeout=timeout))
        kept: AsyncKept = self._requester.request(lambda: wait_for(client.keep(uri, timeout=timeout)))
        return kept

    def _checkout(self, connection: DBAPIConnection, entry: ConnectionPoolEntry, proxy: PoolProxiedConnection) -> None:
        state = entry.info.get(STATE)
        if state and state.connector.process != os.getpid():
            # A server that forks in C doesn't run Python's hooks. Don't let the pool close the parent's session.
            entry.dbapi_connection = proxy.dbapi_connection = None
        elif state and state.connector.can_check_out(connection, state):
            return
        raise DisconnectionError("the connection's user was replaced or revoked")

    def _checkin(self, connection: DBAPIConnection | None, entry: ConnectionPoolEntry) -> None:
        state = entry.info.get(STATE)
        if connection is None or not state or state.connector.process != os.getpid():
            return
        # A failed check leaves an aborted transaction, which `pool_pre_ping` would meet before our check at checkout.
        if not state.connector.check_in(connection, state):
            entry.invalidate()

    def _handle_error(self, context: ExceptionContext) -> None:
        connection = context.connection
        # `info` would reconnect an invalidated connection.
        if connection is not None and not (connection.invalidated or connection.closed) and (state := connection.info.get(STATE)):
            state.query_failed(context.original_exception)

    def _disposed(self, _engine: Engine) -> None:
        connector = self._connector
        if not connector or not isinstance(self._source, tuple):
            return
        self._connector, connector.is_stopped = None, True
        if isinstance(connector.kept, Kept):
            connector.kept.close()
        else:
            # Outside `AsyncEngine.dispose` nothing can wait, so collecting the handle revokes the lease.
            with suppress(MissingGreenlet):
                wait_for(connector.kept.close())


def _after_fork() -> None:
    for binding in list(_bindings):
        binding.follow_fork()


@atexit.register
def _at_exit() -> None:
    # A daemon thread must not be inside the native module when the interpreter ends it.
    for binding in list(_bindings):
        binding.stop_maintenance()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
