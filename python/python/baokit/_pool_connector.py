"""Opens, checks and evicts the connections of a SQLAlchemy engine, for one handle in one process."""

from __future__ import annotations

import asyncio
import os
import re
import threading
import time
import weakref
from concurrent import futures
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from sqlalchemy import util
from sqlalchemy.pool import QueuePool
from sqlalchemy.util.queue import Empty

from . import AsyncKept, BaokitError, Kept
from ._pool_logins import Login, Logins

if TYPE_CHECKING:
    from sqlalchemy.engine import Engine
    from sqlalchemy.engine.interfaces import DBAPIConnection
    from sqlalchemy.pool import ConnectionPoolEntry

# An AsyncEngine runs its listeners in a greenlet, which can wait for a coroutine. SQLAlchemy 2.1 renamed the function.
wait_for = getattr(util, "await_", None) or util.await_only

# The key of a connection's `State` in its `info`.
STATE = "baokit"
# The seconds between two logins of a user that may not be replicated yet, and between two searches for idle connections.
_PAUSE = 0.5
_MAX_LOGINS = 30
# Fails if the session's user was dropped or disabled.
_CHECK = "SELECT 1 / count(*) FROM pg_roles WHERE rolname = session_user AND rolcanlogin"
_REJECTED_LOGIN = ("28000", "28P01")
# libpq, and so psycopg, reports no SQLSTATE for a failed login.
_REJECTED_LOGIN_MESSAGE = re.compile(r'password authentication failed|role ".*" (does not exist|is not permitted to log in)')


@dataclass
class State:
    """What is known about an open connection."""

    connector: Connector
    generation: int
    # The connector's number of failed checks when this connection was last known to work. `None` after a denial.
    checked: int | None
    is_new: bool = True


class Connector:
    def __init__(self, engine: Engine, kept: Kept | AsyncKept) -> None:
        self.kept = kept
        self.process = os.getpid()
        self.is_stopped = False
        self._engine = engine
        self._logins = Logins(kept)
        self._failed_checks = 0
        self._arguments: tuple[list[Any], dict[str, Any]] = ([], {})
        self._lock = threading.Lock()
        self._entries: weakref.WeakSet[ConnectionPoolEntry] = weakref.WeakSet()
        self._refreshing: futures.Future[object] | None = None
        self._evicting: futures.Future[object] | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        with suppress(BaokitError):
            self._logins.update()
        threading.Thread(target=_watch, args=[weakref.ref(self)], name="baokit-pool", daemon=True).start()

    def connect(self, entry: ConnectionPoolEntry, args: list[Any], params: dict[str, Any], deadline: float) -> DBAPIConnection:
        """Logs in. It waits for a usable credential until `deadline`, on the monotonic clock."""
        self._arguments = (args, params)
        self._loop = asyncio.get_running_loop() if isinstance(self.kept, AsyncKept) else None
        reason, has_refreshed = "the credential has expired", False
        for _ in range(_MAX_LOGINS):
            self._logins.update()
            step = "refresh"
            if login := self._logins.choose():
                try:
                    return self._open(entry, login)
                except Exception as error:
                    if sqlstate(error) not in _REJECTED_LOGIN and not _REJECTED_LOGIN_MESSAGE.search(str(error)):
                        raise
                    reason, step = str(error), self._logins.reject(login)
            remaining = deadline - time.monotonic()
            if remaining <= 0 or (step == "refresh" and has_refreshed):
                break
            if step == "wait":
                self._sleep(min(_PAUSE, remaining))
            elif step == "refresh":
                has_refreshed = True
                try:
                    self._refresh(remaining)
                except (BaokitError, asyncio.TimeoutError, futures.TimeoutError) as error:
                    cause = str(error) or "OpenBao didn't respond within pool_timeout"
                    raise no_credential(self._engine, f"{reason}, and it wasn't replaced: {cause}") from error
        raise no_credential(self._engine, reason)

    def is_usable(self, connection: DBAPIConnection, state: State) -> bool:
        """Returns `True` if the connection may be checked out."""
        # The pool reconnects only once per checkout, so accept a connection whose credential was replaced during its login.
        if state.is_new:
            state.is_new = False
            return True
        self._logins.update()
        if login := self._logins.probe():
            # After any failure, the previous user keeps serving.
            with suppress(Exception):
                self._log_in(login).close()
        if self._logins.is_retired(state.generation):
            return False
        return state.checked == self._failed_checks or self.check(connection, state)

    def _open(self, entry: ConnectionPoolEntry, login: Login) -> DBAPIConnection:
        connection = self._log_in(login)
        entry.info[STATE] = State(self, login.value.generation, self._failed_checks)
        with self._lock:
            self._entries.add(entry)
        return connection

    def _log_in(self, login: Login) -> DBAPIConnection:
        args, params = self._arguments
        connection = self._engine.dialect.connect(*args, **{**params, **login.parameters()})
        self._logins.accept(login)
        return connection

    def check(self, connection: DBAPIConnection, state: State) -> bool:
        """Returns `True` if the connection's user still exists."""
        state.checked = self._failed_checks
        try:
            with closing(connection.cursor()) as cursor:
                cursor.execute(_CHECK)
            connection.rollback()
        except Exception:
            # The other connections probably have the same user, so this makes each of them due for a check.
            self._failed_checks += 1
            return False
        return True

    def _sleep(self, seconds: float) -> None:
        if isinstance(self.kept, AsyncKept):
            wait_for(asyncio.sleep(seconds))
        else:
            time.sleep(seconds)

    def _refresh(self, timeout: float) -> None:
        if isinstance(self.kept, AsyncKept):
            wait_for(asyncio.wait_for(self.kept.refresh(), timeout))
            return
        # A blocking refresh has no timeout of its own, so the callers share one on another thread.
        with self._lock:
            if self._refreshing is None or self._refreshing.done():
                self._refreshing = futures.Future()
                threading.Thread(target=_refresh, args=[self.kept, self._refreshing], name="baokit-pool", daemon=True).start()
            refreshing = self._refreshing
        refreshing.result(timeout)

    def maintain(self) -> None:
        """Follows the handle, and evicts idle connections of retired users."""
        try:
            self._logins.update()
        except BaokitError as error:
            if error.code == "CLIENT_CLOSED":
                self.is_stopped = True
        with self._lock:
            entries = list(self._entries)
        if not any(not entry.in_use and self._is_retired(entry) for entry in entries):
            return
        if self._loop is None:
            self._evict()
        elif self._loop.is_running() and (self._evicting is None or self._evicting.done()):
            self._evicting = asyncio.run_coroutine_threadsafe(util.greenlet_spawn(self._evict), self._loop)

    def _is_retired(self, entry: ConnectionPoolEntry) -> bool:
        state = entry.info.get(STATE)
        return entry.dbapi_connection is not None and state is not None and self._logins.is_retired(state.generation)

    def _evict(self) -> None:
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
            for entry in filter(self._is_retired, idle):
                entry.invalidate()


def _watch(reference: weakref.ref[Connector]) -> None:
    """Maintains a connector until it is stopped or collected."""
    while (connector := reference()) and not connector.is_stopped:
        connector.maintain()
        del connector
        time.sleep(_PAUSE)


def _refresh(kept: Kept, result: futures.Future[object]) -> None:
    try:
        result.set_result(kept.refresh())
    except Exception as error:
        result.set_exception(error)


def no_credential(engine: Engine, reason: str) -> Exception:
    """Returns the driver's `OperationalError`, which SQLAlchemy wraps in its own."""
    error: Exception = engine.dialect.loaded_dbapi.OperationalError(f"no valid database credential: {reason}")
    return error


def sqlstate(error: BaseException) -> str | None:
    """Returns the error code of psycopg, asyncpg, psycopg2 or pg8000."""
    fields = error.args[0] if error.args and isinstance(error.args[0], dict) else {}
    return getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or fields.get("C")
