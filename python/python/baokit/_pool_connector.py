"""Opens and checks the connections of a pool as core decides, for one handle in one process. It depends on no driver."""

import os
import threading
import time
import weakref
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import dataclass
from functools import partial
from typing import Any

from . import AsyncKept, BaokitError, Kept
from ._baokit import _Attempts, _Login
from ._frames import clear_driver_frames, clears_frames

# A DB-API connection.
type Connection = Any
# Opens a connection with the given `user` and `password`.
type LogIn = Callable[[dict[str, str]], Connection]

# The seconds that a login may wait for a credential: at least, and if the pool has no timeout.
MIN_TIMEOUT, DEFAULT_TIMEOUT = 1.0, 30.0
# The seconds between two attempts that a control group defers, since each files a request for approval.
_APPROVAL_PAUSE = 300


@dataclass
class State:
    """What is known about an open connection."""

    connector: Connector
    login: _Login
    is_new: bool = True

    def query_failed(self, error: BaseException) -> None:
        self.login.query_failed(sqlstate(error) or "")


class Requester:
    """Obtains a process's handle at its first connection. `error` is the driver's `OperationalError`."""

    def __init__(self, error: type[Exception]) -> None:
        self._error = error
        # Until when no credential is requested, and why.
        self._pause = (0.0, "")

    def request[Handle](self, keep: Callable[[], Handle]) -> Handle:
        until, reason = self._pause
        if time.monotonic() < until:
            raise no_credential(self._error, reason)
        try:
            return keep()
        except BaokitError as error:
            if error.code == "APPROVAL_REQUIRED":
                self._pause = (time.monotonic() + _APPROVAL_PAUSE, str(error))
            raise no_credential(self._error, str(error)) from error


class _Worker:
    """Runs one task at a time on its own thread, because drivers have no common way to limit or cancel a login."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._thread: threading.Thread | None = None

    def run(self, task: Callable[[], None], wait: float) -> None:
        """Starts `task` unless the last one is still running, and waits for it for at most `wait` seconds."""
        if self._thread is None or not self._thread.is_alive():
            self._thread = thread = threading.Thread(target=task, name=self._name, daemon=True)
            try:
                thread.start()
            except RuntimeError:
                # The thread limit is reached. Skip the task, so that checkouts and the maintenance continue.
                return
            thread.join(wait)


class Connector:
    """The hooks that all pools share. `error` is the driver's `OperationalError`.

    A subclass evicts idle connections, and opens connections outside the pool.
    """

    # How messages name the time limit of a login.
    timeout_name = "the timeout"
    # Whether core's queries apply.
    is_postgres = True

    def __init__(self, kept: Kept | AsyncKept, error: type[Exception]) -> None:
        self.kept = kept
        self.process = os.getpid()
        self.is_stopped = False
        self._error = error
        self._credential = kept._for_pool()
        self._lock = threading.Lock()
        self._prober = _Worker("baokit-probe")
        self._ownership_checker = _Worker("baokit-ownership")

    def start(self) -> None:
        """Starts the maintenance. Hold no lock: with gevent, starting a thread runs other greenlets, which may block on it."""
        arguments = [weakref.ref(self), self._credential.maintenance_interval]
        threading.Thread(target=_watch, args=arguments, name="baokit-pool", daemon=True).start()

    @clears_frames
    def connect(self, log_in: LogIn, deadline: float) -> tuple[Connection, State]:
        """Logs in. It waits for a usable credential until `deadline`, on the monotonic clock."""
        attempts, reason = _Attempts(), "the credential has expired"
        # Core limits the number of attempts.
        while True:
            if login := self._credential.login():
                try:
                    return self._log_in(log_in, login), State(self, login)
                except Exception as error:
                    if not self._credential.is_rejected_login(sqlstate(error), str(error)):
                        raise
                    reason = str(error)
            try:
                has_recovered = self._recover(attempts, login, deadline - time.monotonic())
            except BaokitError as error:
                raise no_credential(self._error, f"{reason}; {error}") from error
            if not has_recovered or time.monotonic() >= deadline:
                raise no_credential(self._error, f"{reason}; no other login succeeded within {self.timeout_name}")

    def is_usable(self, connection: Connection, state: State) -> bool:
        """Returns `True` if the connection may be checked out. It may first try a new user."""
        if login := self._credential.probe():
            self._run_probe(partial(self._probe, login))
        step = self._credential.check_out(state.login)
        return step == "use" or (step == "check" and self._check(connection))

    def check_in(self, connection: Connection, state: State) -> bool:
        """Returns `True` if a returned connection may stay in the pool."""
        return not self._credential.check_in(state.login) or self._check(connection)

    def has_switched_role(self, connection: Connection) -> bool:
        """Returns `True` if the session runs as another role, which owns what it creates."""
        with closing(connection.cursor()) as cursor:
            cursor.execute(self._credential.switched_role_query)
            return cursor.fetchone() is not None

    def _probe(self, login: _Login) -> None:
        try:
            self._log_in(self._dial, login).close()
        except Exception:
            # The previous user keeps serving.
            self._credential.probe_failed()

    def _check_ownership(self, login: _Login) -> None:
        with suppress(Exception), closing(self._log_in(self._dial, login)) as connection, closing(connection.cursor()) as cursor:
            cursor.execute(self._credential.ownership_query)
            self._credential.record_ownership(login, *cursor.fetchone())

    def _run_probe(self, probe: Callable[[], None]) -> None:
        self._prober.run(probe, wait=self._credential.probe_timeout)

    def _start_ownership_check(self, check: Callable[[], None]) -> None:
        self._ownership_checker.run(check, wait=0)

    def _log_in(self, log_in: LogIn, login: _Login) -> Connection:
        try:
            connection = log_in({"user": login.username, "password": login.expose_password()})
        except BaseException as error:
            clear_driver_frames(error)
            raise
        self._credential.accept(login)
        return connection

    def _check(self, connection: Connection) -> bool:
        """Returns `True` if the connection's user still exists."""
        try:
            self._query_user(connection)
        except Exception:
            self._credential.check_failed()
            return False
        return True

    def _query_user(self, connection: Connection) -> None:
        with closing(connection.cursor()) as cursor:
            cursor.execute(self._credential.check_query)
        connection.rollback()

    def _recover(self, attempts: _Attempts, rejected: _Login | None, timeout: float) -> bool:
        return self._credential.recover(attempts, rejected, timeout)

    def maintain(self) -> None:
        """Follows the handle, evicts idle connections of retired users, and checks ownership."""
        try:
            oldest = self._credential.oldest_generation()
        except BaokitError as error:
            self.is_stopped |= error.code == "CLIENT_CLOSED"
        else:
            self._evict_before(oldest)
            if self.is_postgres and (login := self._credential.ownership_check()):
                self._start_ownership_check(partial(self._check_ownership, login))

    def _dial(self, login: dict[str, str]) -> Connection:
        raise NotImplementedError

    def _evict_before(self, generation: int) -> None:
        raise NotImplementedError


def _watch(reference: weakref.ref[Connector], interval: float) -> None:
    """Maintains a connector until it is stopped or collected."""
    while (connector := reference()) and not connector.is_stopped:
        connector.maintain()
        del connector
        time.sleep(interval)


def no_credential(error: type[Exception], reason: str) -> Exception:
    """Returns the driver's `OperationalError`, which the framework wraps in its own."""
    return error(f"no valid database credential: {reason}")


def sqlstate(error: BaseException) -> str | None:
    """Returns the error code of psycopg, asyncpg, psycopg2 or pg8000."""
    fields = error.args[0] if error.args and isinstance(error.args[0], dict) else {}
    code = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None) or fields.get("C")
    return code if isinstance(code, str) else None
