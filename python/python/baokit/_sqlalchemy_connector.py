"""Applies the pool rules to a SQLAlchemy engine: its dialect, its asyncio form, and its idle connections."""

import asyncio
import weakref
from collections.abc import Callable
from concurrent import futures
from contextlib import ExitStack, suppress
from typing import Any

from sqlalchemy import util
from sqlalchemy.engine import Engine
from sqlalchemy.engine.interfaces import DBAPIConnection
from sqlalchemy.exc import DisconnectionError
from sqlalchemy.pool import ConnectionPoolEntry, QueuePool
from sqlalchemy.util.queue import Empty

from . import AsyncKept, Kept
from ._baokit import _Attempts, _Login
from ._pool_connector import Connector, State

# An AsyncEngine runs its listeners in a greenlet, which can wait for a coroutine.
wait_for = util.await_

# The key of a connection's `State` in its `info`.
STATE = "baokit"


class EngineConnector(Connector):
    timeout_name = "pool_timeout"

    def __init__(self, engine: Engine, kept: Kept | AsyncKept) -> None:
        self._engine = engine
        self.is_postgres = engine.dialect.name == "postgresql"
        self._arguments: tuple[list[Any], dict[str, Any]] = ([], {})
        self._entries: weakref.WeakSet[ConnectionPoolEntry] = weakref.WeakSet()
        self._evicting: futures.Future[object] | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        super().__init__(kept, engine.dialect.loaded_dbapi.OperationalError)

    def open(self, entry: ConnectionPoolEntry, args: list[Any], params: dict[str, Any], deadline: float) -> DBAPIConnection:
        self._arguments = (args, params)
        self._loop = asyncio.get_running_loop() if isinstance(self.kept, AsyncKept) else None
        connection, entry.info[STATE] = self.connect(self._dial, deadline)
        with self._lock:
            self._entries.add(entry)
        return connection

    def can_check_out(self, connection: DBAPIConnection, state: State) -> bool:
        # The pool reconnects only once per checkout, so accept a connection whose credential was replaced during its login.
        if state.is_new:
            state.is_new = False
            return True
        return self.is_usable(connection, state)

    def _dial(self, login: dict[str, str]) -> DBAPIConnection:
        args, params = self._arguments
        return self._engine.dialect.connect(*args, **{**params, **login})

    def _query_user(self, connection: DBAPIConnection) -> None:
        if self.is_postgres:
            super()._query_user(connection)
        elif not self._engine.dialect.do_ping(connection):
            raise DisconnectionError

    def _run_probe(self, probe: Callable[[], None]) -> None:
        if self._loop is None:
            super()._run_probe(probe)
        else:
            wait_for(self._run_with_timeout(probe))

    def _start_ownership_check(self, check: Callable[[], None]) -> None:
        if self._loop is None:
            super()._start_ownership_check(check)
        elif self._loop.is_running():
            asyncio.run_coroutine_threadsafe(self._run_with_timeout(check), self._loop)

    async def _run_with_timeout(self, task: Callable[[], None]) -> None:
        with suppress(asyncio.TimeoutError):
            await asyncio.wait_for(util.greenlet_spawn(task), self._credential.probe_timeout)

    def _recover(self, attempts: _Attempts, rejected: _Login | None, timeout: float) -> bool:
        if not isinstance(self.kept, AsyncKept):
            return super()._recover(attempts, rejected, timeout)
        has_recovered: bool = wait_for(self._credential.recover_async(attempts, rejected, timeout))
        return has_recovered

    def _evict_before(self, generation: int) -> None:
        with self._lock:
            entries = list(self._entries)
        if not any(not entry.in_use and _is_before(entry, generation) for entry in entries):
            return
        if self._loop is None:
            self._evict(generation)
        elif self._loop.is_running() and (self._evicting is None or self._evicting.done()):
            self._evicting = asyncio.run_coroutine_threadsafe(util.greenlet_spawn(self._evict, generation), self._loop)

    def _evict(self, generation: int) -> None:
        pool = self._engine.pool
        if not isinstance(pool, QueuePool):
            return
        # No public method takes an idle connection without reconnecting it, and `dispose` miscounts those in use.
        with ExitStack() as returns:
            idle = []
            with suppress(Empty):
                for _ in range(pool.checkedin()):
                    idle.append(pool._pool.get(False))
                    returns.callback(pool._do_return_conn, idle[-1])
            for entry in idle:
                if _is_before(entry, generation):
                    entry.invalidate()


def _is_before(entry: ConnectionPoolEntry, generation: int) -> bool:
    state = entry.info.get(STATE)
    return entry.dbapi_connection is not None and state is not None and state.login.generation < generation
