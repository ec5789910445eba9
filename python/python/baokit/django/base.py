"""Django's PostgreSQL backend, with the pool rules of `_pool_connector`. Django finds it by this module's name."""

import logging
import os
import time
from collections.abc import Callable
from functools import cached_property, partial
from types import ModuleType, TracebackType
from typing import TYPE_CHECKING, Any, cast

from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.db.backends.base.base import NO_DB_ALIAS
from django.db.backends.postgresql import base, client
from django.db.models.signals import post_migrate, pre_migrate
from django.db.utils import DatabaseErrorWrapper
from django.utils.asyncio import async_unsafe

from .._frames import clears_frames
from .._pool_connector import DEFAULT_TIMEOUT, MIN_TIMEOUT, Connection, State, no_credential
from . import _owner, _process

if TYPE_CHECKING:
    from psycopg_pool import ConnectionPool

# Each failed checkout drains the pool, so the next one gets a new connection.
_MAX_CHECKOUTS = 10
_NO_OWNER = (
    "DATABASES[%r] has no OWNER_ROLE, so its temporary user would own what it creates, and couldn't be dropped: set it to the "
    "role that owns your tables, or to None if your SQL changes the owner itself"
)
_SEVERAL_TRANSACTIONS = (
    "SQL with several transactions can't switch to the OWNER_ROLE of DATABASES[%r], so the temporary user would own what it "
    "creates, and couldn't be dropped: call connection.prepare_database() first"
)


class DatabaseClient(client.DatabaseClient):
    """Passes the credential and the owner role to `dbshell`."""

    @clears_frames
    def settings_to_cmd_args_env(self, settings_dict: dict[str, Any], parameters: list[str]) -> object:
        login = self.connection.connector().kept.current().value.expose()
        settings_dict = {**settings_dict, "USER": login["username"], "PASSWORD": login["password"]}
        arguments, env = super().settings_to_cmd_args_env(settings_dict, parameters)
        if role := settings_dict.get("OWNER_ROLE") or settings_dict["OPTIONS"].get("assume_role"):
            env = {**(env or {}), "PGOPTIONS": f"{os.environ.get('PGOPTIONS', '')} {_owner.role_option(role)}"}
        # The shell's SQL can't be checked, and most sessions create nothing.
        if self.connection._lacks_owner:
            logging.getLogger("baokit").warning(_NO_OWNER, self.connection.alias)
        return arguments, env


class DatabaseWrapper(base.DatabaseWrapper):
    client_class = DatabaseClient

    @clears_frames
    def __init__(self, settings_dict: dict[str, Any], alias: str = "default") -> None:
        if problem := _problem(settings_dict):
            raise ImproperlyConfigured(f"DATABASES[{alias!r}] {problem}")
        self.state: State | None = None
        # Django creates and drops test databases under this alias.
        self._is_owner = alias == NO_DB_ALIAS
        self.is_migrating = False
        super().__init__(settings_dict, alias)
        self.execute_wrappers.append(_create_as_owner)

    @property
    def connection(self) -> Connection:
        """The driver's connection. A forked child neither uses nor closes its parent's."""
        if self._connection is not None and self._pid != os.getpid():
            _process.inherited.append(self._connection)
            self.connection = None
        return self._connection

    @connection.setter
    def connection(self, connection: Connection) -> None:
        self._connection, self._pid = connection, os.getpid()

    @property
    def _connection_pools(self) -> dict[str, ConnectionPool]:
        return _process.current().pools

    @property
    def pool(self) -> ConnectionPool | None:
        # A session that has switched roles outlives its user's revocation, so it must never enter the pool.
        pool = None if self._is_owner else super().pool
        if pool and not isinstance(pool.connection_class, _PoolDriver):
            if not hasattr(pool, "drain"):
                raise ImproperlyConfigured("baokit.django needs psycopg-pool 3.3 or later for a pool: upgrade it")
            process = _process.current()
            with process.lock:
                if not isinstance(pool.connection_class, _PoolDriver):
                    pool.connection_class = _PoolDriver(pool.connection_class, partial(self.connector, process), self._timeout)
        return pool

    def close_pool(self) -> None:
        if pool := self._connection_pools.pop(self.alias, None):
            pool.close()

    @property
    def _timeout(self) -> float:
        options = self.settings_dict["OPTIONS"]
        pool = options.get("pool")
        timeout = pool.get("timeout") if isinstance(pool, dict) else None
        return max(float(timeout or options.get("connect_timeout") or DEFAULT_TIMEOUT), MIN_TIMEOUT)

    @clears_frames
    def connector(self, process: _process.Process | None = None) -> _process.AliasConnector:
        process = process or _process.current()
        alias = self.alias
        if alias == NO_DB_ALIAS:
            # All entries of `DATABASES` share this alias, and each may have its own client.
            alias += str(id(self.settings_dict.get("CLIENT")))
        return process.connector(alias, self.settings_dict, self.Database.OperationalError, self._timeout)

    def copy(self, alias: str | None = None) -> DatabaseWrapper:
        copied: DatabaseWrapper = super().copy(alias)
        # Django's deep copy of a `partial` or a method would count as a new `CLIENT`.
        copied.settings_dict["CLIENT"] = self.settings_dict.get("CLIENT")
        return copied

    def create_cursor(self, name: str | None = None) -> object:
        self._check_source()
        return super().create_cursor(name)

    @clears_frames
    def _check_source(self) -> None:
        """Fails if the connection was opened for another `CREDENTIAL` or `CLIENT`, as a persistent or pooled one may be."""
        if self.state:
            connector = cast("_process.AliasConnector", self.state.connector)
            _process.current().check_source(self.alias, self.settings_dict, connector.source)

    @async_unsafe
    @clears_frames
    def get_new_connection(self, conn_params: dict[str, Any]) -> Connection:
        deadline = time.monotonic() + self._timeout
        # Also with a pool, whose threads would only log why there is no credential.
        connector = self.connector()
        connector.log_in = partial(_log_in, self.Database, conn_params)
        connect = super().get_new_connection
        if pool := self.pool:
            return self._check_out(pool, partial(connect, conn_params))
        connection, self.state = connector.connect(lambda login: connect({**conn_params, **login}), deadline)
        if self._is_owner and (role := self.settings_dict.get("OWNER_ROLE")):
            _owner.set_role(connection, role)
        return connection

    def _check_out(self, pool: ConnectionPool, take: Callable[[], Connection]) -> Connection:
        # The pool's own `check` would sleep after each rejected connection.
        for _ in range(_MAX_CHECKOUTS):
            connection = take()
            self.state, is_usable = connection.baokit_state, False
            try:
                self._check_source()
                is_usable = self._has_valid_user(connection)
            finally:
                if not is_usable:
                    pool.drain()
                    pool.putconn(connection)
            if is_usable:
                return connection
        raise no_credential(self.Database.OperationalError, "the user of each new connection was replaced or revoked")

    def _has_valid_user(self, connection: Connection) -> bool:
        if self.state is None or self.state.connector.is_stopped:
            return False
        return self.state.connector.is_usable(connection, self.state)

    def close_if_unusable_or_obsolete(self) -> None:
        """Also closes the connection of a retired user, or of a migration. Django calls it before and after each request."""
        connection = self.connection
        if not self.in_atomic_block and (connection is None or connection.info.transaction_status == _owner.IDLE):
            if self._is_owner or (connection is not None and not self._has_valid_user(connection)):
                self.close()
            # A data migration may call this too.
            self._is_owner = self._is_owner and self.is_migrating
        super().close_if_unusable_or_obsolete()

    def prepare_database(self) -> None:
        """Switches this thread to connections of `OWNER_ROLE`, until its next request. `migrate` calls it first."""
        if self._lacks_owner:
            raise ImproperlyConfigured(_NO_OWNER % self.alias)
        if self.settings_dict.get("OWNER_ROLE") and not self._is_owner:
            self.validate_no_atomic_block()
            self.close()
            self._is_owner = True
        super().prepare_database()

    @property
    def _lacks_owner(self) -> bool:
        """Whether a temporary user would own what a new session creates, and the settings don't allow that."""
        if "OWNER_ROLE" in self.settings_dict or self.settings_dict["OPTIONS"].get("assume_role"):
            return False
        return _owner.is_leased(self.settings_dict["CREDENTIAL"]) and not self._starts_as_another_role

    def _reject_temporary_owner(self, code: str, connection: Connection) -> None:
        """Fails if `code`, which won't run as `OWNER_ROLE`, would leave an object that a temporary user owns."""
        role = self.settings_dict.get("OWNER_ROLE")
        is_allowed = role is None and "OWNER_ROLE" in self.settings_dict
        if is_allowed or not _owner.is_leased(self.settings_dict["CREDENTIAL"]) or not _owner.leaves_object(code):
            return
        self.validate_no_broken_transaction()
        with self.wrap_database_errors:
            # That covers `assume_role`, the application's own `SET ROLE`, and sessions that start as another role.
            if self.connector().has_switched_role(connection):
                return
        raise ImproperlyConfigured((_SEVERAL_TRANSACTIONS if role else _NO_OWNER) % self.alias)

    @cached_property
    def _starts_as_another_role(self) -> bool:
        """Whether the user was created with `ALTER ROLE … SET ROLE`, so that another role owns what it creates."""
        # A new connection, since the application may have switched roles on this one, or have aborted its transaction.
        log_in = partial(_log_in, self.Database, self.get_connection_params())
        with self.wrap_database_errors:
            connection, _ = self.connector().connect(log_in, time.monotonic() + self._timeout)
            with connection:
                return self.connector().has_switched_role(connection)

    @cached_property
    def wrap_database_errors(self) -> DatabaseErrorWrapper:
        return _ErrorWrapper(self)


class _ErrorWrapper(DatabaseErrorWrapper):
    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None) -> None:
        if error is not None and self.wrapper.state:
            self.wrapper.state.query_failed(error)
        super().__exit__(kind, error, traceback)


class _PoolDriver:
    """Stands in for a pool's `connection_class`, of which the pool only calls `connect`."""

    def __init__(self, driver: type[Connection], connector: Callable[[], _process.AliasConnector], timeout: float) -> None:
        self._driver, self._connector, self._timeout = driver, connector, timeout

    def connect(self, conninfo: str, **params: object) -> Connection:
        deadline = time.monotonic() + self._timeout
        connection, state = self._connector().connect(lambda login: self._driver.connect(conninfo, **params, **login), deadline)
        connection.baokit_state = state
        return connection


def _log_in(driver: ModuleType, params: dict[str, Any], login: dict[str, str]) -> Connection:
    return driver.connect(**params, **login)


@clears_frames
def _create_as_owner(execute: Callable[..., object], sql: object, params: object, many: bool, context: dict[str, Any]) -> object:
    """Runs a statement as `OWNER_ROLE` if it creates an object, as `createcachetable` and a schema editor do."""
    wrapper, connection = context["connection"], context["cursor"].connection
    if not wrapper._is_owner and (code := _owner.creating_code(sql, connection)):
        role = wrapper.settings_dict.get("OWNER_ROLE")
        if role and _owner.fits_one_transaction(code):
            wrapper.validate_no_broken_transaction()
            with wrapper.wrap_database_errors, _owner.local_role(connection, role):
                return execute(sql, params, many, context)
        wrapper._reject_temporary_owner(code, connection)
    return execute(sql, params, many, context)


def _track_migration(signal: object, using: str, **_: object) -> None:
    if isinstance(wrapper := connections[using], DatabaseWrapper):
        wrapper.is_migrating = signal is pre_migrate


pre_migrate.connect(_track_migration)
post_migrate.connect(_track_migration)


def _problem(settings: dict[str, Any]) -> str | None:
    """Returns what is wrong with an entry of `DATABASES`."""
    options, owner = settings["OPTIONS"], settings.get("OWNER_ROLE")
    if not isinstance(settings.get("CREDENTIAL"), str):
        return "has no CREDENTIAL: set it to a URI string such as openbao+database://database/app"
    if settings.get("USER") or settings.get("PASSWORD") or options.keys() & {"user", "password"}:
        return "has a user or password, which the credential would replace: remove them"
    # PostgreSQL reads the role "none" as the session's own user.
    if owner is not None and (not isinstance(owner, str) or owner in ("", "none")):
        return "has an invalid OWNER_ROLE: set it to a role's name, or to None"
    if owner and options.get("assume_role"):
        return "has both OWNER_ROLE and assume_role: remove assume_role, whose sessions outlive a revocation"
    if options.get("assume_role") and (options.get("pool") or settings.get("CONN_MAX_AGE", 0) != 0):
        return "has assume_role, whose lasting sessions outlive a revocation: use OWNER_ROLE instead"
    if settings.get("CLIENT") is not None and not callable(settings["CLIENT"]):
        return "has an invalid CLIENT: set it to a function that returns a baokit.Client"
    return None
