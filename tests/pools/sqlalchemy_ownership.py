"""Runs SQLAlchemy's `create_all` in three ways, and revokes the user of a pool with `pool_pre_ping`."""

import logging
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from logging.handlers import BufferingHandler

from behaviour import HOUR, require, wait_until
from database_roles import SWITCHING_ROLE, configure, create_role
from openbao_server import start_server
from pool_driver import TIMEOUT
from postgres_server import start_postgres
from sqlalchemy import Column, Engine, Integer, MetaData, Table, create_engine, text
from sqlalchemy.exc import ProgrammingError

from baokit import Client, Kept
from baokit.sqlalchemy import use_credential

# The seconds after which a credential can be replaced.
FRESH = 1.1

metadata = MetaData()
Table("orders", metadata, Column("id", Integer, primary_key=True))
warnings = BufferingHandler(1000)
logging.getLogger("baokit").addHandler(warnings)


@contextmanager
def application(role: str, statements: dict[str, list[str]] | None = None) -> Iterator[tuple[Engine, Kept]]:
    env = create_role(openbao, role, HOUR, HOUR, HOUR)
    if statements:
        openbao.request("POST", f"database/roles/{role}", **statements)
    postgres.sql(f"CREATE DATABASE {role} OWNER app")
    warnings.flush()
    with Client.from_env(env) as client, client.keep(env["POOL_URI"]) as kept:
        engine = create_engine(f"postgresql+psycopg://127.0.0.1:{postgres.port}/{role}", pool_pre_ping=True)
        use_credential(engine, kept)
        yield engine, kept
        engine.dispose()
        kept.close(timeout=TIMEOUT)


def has_warning(code: str, part: str) -> bool:
    return any(it.startswith(code) and part in it for it in map(logging.LogRecord.getMessage, warnings.buffer))


def insert(engine: Engine) -> str:
    with engine.begin() as connection:
        return str(connection.scalar(text("INSERT INTO orders DEFAULT VALUES RETURNING session_user::text")))


def survive_two_replacements(engine: Engine, kept: Kept) -> None:
    for _ in range(2):
        time.sleep(FRESH)
        user = kept.refresh().value.expose()["username"]
        require(insert(engine) == user, "the user wasn't replaced")


def naive() -> None:
    with application("naive") as (engine, _):
        metadata.create_all(engine)
        wait_until(lambda: has_warning("USER_OWNS_OBJECTS", "REASSIGN OWNED"), TIMEOUT, "create_all caused no warning")
    require(has_warning("LEASE_NOT_REVOKED", "owns objects"), "the failed revocation has no cause")


def recipe() -> None:
    with application("recipe") as (engine, kept):
        with engine.begin() as connection:
            connection.execute(text("SET LOCAL ROLE app"))
            metadata.create_all(connection)
        survive_two_replacements(engine, kept)

        time.sleep(FRESH)
        openbao.request("POST", "sys/leases/revoke-prefix/database/creds/recipe", sync=True)
        with suppress(ProgrammingError):
            insert(engine)
        # The failed check must not leave its aborted transaction to the ping.
        insert(engine)


def switching_role() -> None:
    with application("switched", SWITCHING_ROLE) as (engine, kept):
        metadata.create_all(engine)
        survive_two_replacements(engine, kept)


with start_postgres() as postgres, start_server() as openbao:
    configure(openbao, postgres)
    for scenario in (recipe, switching_role):
        scenario()
        require(not has_warning("USER_OWNS_OBJECTS", ""), f"{scenario.__name__} caused a warning")
        require(not postgres.sql("SELECT 1 FROM pg_roles WHERE rolname LIKE 'v-%'"), f"{scenario.__name__} left a user")
    naive()
print("sqlalchemy: ok")
