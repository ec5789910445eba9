"""Opens and checks the connections of a pool, for one handle in one process. It depends on no framework or driver."""

from __future__ import annotations

import asyncio
import os
import re
import threading
import time
import weakref
from collections.abc import Callable
from concurrent import futures
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any, TypeAlias, TypeVar

from . import AsyncKept, BaokitError, Kept
from ._pool_logins import Login, Logins

# A DB-API connection.
Connection: TypeAlias = Any
# Opens a connection with the given `user` and `password`.
LogIn: TypeAlias = Callable[[dict[str, str]], Connection]
_Handle = TypeVar("_Handle")

INSUFFICIENT_PRIVILEGE = "42501"
# The seconds that a login may wait for a credential: at least, and if the pool has no timeout.
MIN_TIMEOUT, DEFAULT_TIMEOUT = 1.0, 30.0
# The seconds between two attempts that a control group defers, since each files a request for approval.
_APPROVAL_PAUSE = 300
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


class Requester:
    """Obtains a process's handle at its first connection. `error` is the driver's `OperationalError`."""

    def __init__(self, error: type[Exception]) -> None:
        self._error = error
        # Until when no credential is requested, and why.
        self._pause = (0.0, "")

    def request(self, keep: Callable[[], _Handle]) -> _Handle:
        until, reason = self._pause
        if time.monotonic() < until:
            raise no_credential(self._error, reason)
        try:
            return keep()
        except BaokitError as error:
            if error.code == "APPROVAL_REQUIRED":
                self._pause = (time.monotonic() + _APPROVAL_PAUSE, str(error))
            raise no_credential(self._error, str(error)) from error


class Connector:
    """The rules that all pools share. A subclass evicts idle connections. `error` is the driver's `OperationalError`."""

    # How messages name the time limit of a login.
    timeout_name = "the timeout"

    def __init__(self, kept: Kept | AsyncKept, error: type[Exception]) -> None:
        self.kept = kept
        self.process = os.getpid()
        self.is_stopped = False
        self._error = error
        self._logins = Logins(kept)
        self._failed_checks = 0
        self._lock = threading.Lock()
        self._refreshing: futures.Future[object] | None = None
        with suppress(BaokitError):
            self._logins.update()
        threading.Thread(target=_watch, args=[weakref.ref(self)], name="baokit-pool", daemon=True).start()

    def connect(self, log_in: LogIn, deadline: float) -> tuple[Connection, State]:
        """Logs in. It waits for a usable credential until `deadline`, on the monotonic clock."""
        reason, has_refreshed = "the credential has expired", False
        for _ in range(_MAX_LOGINS):
            self._logins.update()
            step = "refresh"
            if login := self._logins.choose():
                try:
                    return self._log_in(log_in, login), State(self, login.value.generation, self._failed_checks)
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
                    cause = str(error) or f"OpenBao didn't respond within {self.timeout_name}"
                    raise no_credential(self._error, f"{reason}, and it wasn't replaced: {cause}") from error
        raise no_credential(self._error, reason)

    def is_usable(self, connection: Connection, state: State, log_in: LogIn) -> bool:
        """Returns `True` if the connection may be checked out. It may try a new user with `log_in`."""
        self._logins.update()
        if login := self._logins.probe():
            # After any failure, the previous user keeps serving.
            with suppress(Exception):
                self._log_in(log_in, login).close()
        if self._logins.is_retired(state.generation):
            return False
        return state.checked == self._failed_checks or self.check(connection, state)

    def _log_in(self, log_in: LogIn, login: Login) -> Connection:
        connection = log_in(login.parameters())
        self._logins.accept(login)
        return connection

    def check(self, connection: Connection, state: State) -> bool:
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
        time.sleep(seconds)

    def _refresh(self, timeout: float) -> None:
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
        self._evict_retired()

    def _evict_retired(self) -> None:
        raise NotImplementedError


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


def no_credential(error: type[Exception], reason: str) -> Exception:
    """Returns the driver's `OperationalError`, which the framework wraps in its own."""
    return error(f"no valid database credential: {reason}")


def sqlstate(error: BaseException) -> str | None:
    """Returns the error code of psycopg, asyncpg, psycopg2 or pg8000."""
    fields = error.args[0] if error.args and isinstance(error.args[0], dict) else {}
    return getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or fields.get("C")
