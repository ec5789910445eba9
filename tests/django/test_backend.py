"""The backend in one process: settings, revocations, forks, migrations and outages."""

from __future__ import annotations

import multiprocessing
import os
import time
from collections.abc import Callable, Iterator
from unittest import mock

import django
import pytest
from database_roles import create_role
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import OperationalError, ProgrammingError
from django.db.models.signals import post_migrate, pre_migrate
from django.db.utils import ConnectionHandler
from openbao_server import OpenBao
from postgres_server import Postgres, find_program

import baokit.django
from baokit import AsyncClient, Client
from baokit.django.base import DatabaseWrapper

Connect = Callable[..., DatabaseWrapper]
MODES = {"plain": {}, "persistent": {"CONN_MAX_AGE": None}, "pooled": {"OPTIONS": {"pool": {"min_size": 2}}}}
every_mode = pytest.mark.parametrize("mode", MODES.values(), ids=MODES)

settings.configure()
django.setup()


@pytest.fixture(scope="module")
def login(openbao: OpenBao) -> dict[str, str]:
    return create_role(openbao, "unit", 3600, 3600, 3600)


@pytest.fixture
def connect(login: dict[str, str], postgres: Postgres) -> Iterator[Connect]:
    wrappers = []

    def connect(**changes: object) -> DatabaseWrapper:
        database = {"ENGINE": "baokit.django", "NAME": "postgres", "CREDENTIAL": login["POOL_URI"], **changes}
        wrappers.append(ConnectionHandler({"default": database})["default"])
        return wrappers[-1]

    with mock.patch.dict(os.environ, postgres.environment() | login):
        yield connect
        for wrapper in wrappers:
            wrapper.close()
        baokit.django.close()
    assert postgres.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%-unit-%'") == []


def query(wrapper: DatabaseWrapper, sql: str = "SELECT current_user FROM items") -> object:
    with wrapper.cursor() as cursor:
        cursor.execute(sql)
        return cursor.fetchone()[0]


def request(wrapper: DatabaseWrapper, *sql: str) -> object:
    wrapper.close_if_unusable_or_obsolete()
    try:
        return query(wrapper, *sql)
    finally:
        wrapper.close_if_unusable_or_obsolete()


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"CREDENTIAL": None}, "has no CREDENTIAL"),
        ({"PASSWORD": "canary"}, "remove them"),
        ({"OPTIONS": {"user": "canary"}}, "remove them"),
        ({"OWNER_ROLE": "none"}, "invalid OWNER_ROLE"),
        ({"OWNER_ROLE": "app", "OPTIONS": {"assume_role": "app"}}, "remove assume_role"),
        ({"OPTIONS": {"assume_role": "app", "pool": True}}, "use OWNER_ROLE instead"),
        ({"CLIENT": "canary"}, "invalid CLIENT"),
    ],
)
def test_wrong_settings_are_rejected(connect: Connect, changes: dict[str, object], message: str) -> None:
    with pytest.raises(ImproperlyConfigured, match=message) as caught:
        connect(**changes)
    assert "canary" not in str(caught.value)


@pytest.mark.parametrize("mode", ["persistent", "pooled"])
def test_revoked_user_fails_one_request(connect: Connect, openbao: OpenBao, mode: str) -> None:
    wrapper = connect(**MODES[mode])
    revoked = request(wrapper)
    if wrapper.pool:
        wrapper.pool.wait(120)
    # `refresh` doesn't replace a value that is younger than a second.
    time.sleep(1.1)
    openbao.request("POST", "sys/leases/revoke-prefix/database/creds/unit", sync=True)
    with pytest.raises(ProgrammingError, match="permission denied"):
        request(wrapper)
    assert revoked not in {request(wrapper) for _ in range(3)}


@pytest.mark.parametrize("mode", ["persistent", "pooled"])
def test_denied_statement_keeps_the_user(connect: Connect, mode: str) -> None:
    wrapper = connect(**MODES[mode])
    user = request(wrapper)
    with pytest.raises(ProgrammingError, match="row-level security"):
        request(wrapper, "INSERT INTO items VALUES (2)")
    assert request(wrapper) == user


@every_mode
def test_forked_child_leaves_the_parents_session_and_user(connect: Connect, mode: dict[str, object]) -> None:
    wrapper, sql = connect(**mode), "SELECT current_user || ' ' || pg_backend_pid() FROM items"
    parent = query(wrapper, sql)

    def child() -> None:
        wrapper.close()
        assert request(wrapper) != parent.split()[0]
        baokit.django.close()

    process = multiprocessing.get_context("fork").Process(target=child, daemon=True)
    process.start()
    process.join(120)
    assert process.exitcode == 0
    assert query(wrapper, sql) == parent


@every_mode
def test_owner_role_lasts_until_the_next_request(connect: Connect, mode: dict[str, object]) -> None:
    wrapper = connect(OWNER_ROLE="app", **mode)
    user = query(wrapper)
    wrapper.prepare_database()
    assert query(wrapper) == "app"
    wrapper.close()
    assert query(wrapper) == "app"
    assert {request(wrapper) for _ in range(3)} == {user}


def test_owner_role_lasts_until_the_migration_ends(connect: Connect, monkeypatch: pytest.MonkeyPatch) -> None:
    wrapper = connect(OWNER_ROLE="app")
    monkeypatch.setattr("baokit.django.base.connections", {"default": wrapper})
    wrapper.prepare_database()
    pre_migrate.send(sender=None, using="default")
    assert request(wrapper) == "app"
    post_migrate.send(sender=None, using="default")
    assert request(wrapper) != "app"


def test_migration_never_falls_back_to_the_dynamic_user(connect: Connect) -> None:
    with pytest.raises(ImproperlyConfigured, match="has no OWNER_ROLE"):
        connect().prepare_database()
    wrapper = connect(OWNER_ROLE="postgres")
    wrapper.prepare_database()
    for _ in range(2):
        with pytest.raises(ProgrammingError, match="permission denied to set role"):
            query(wrapper)


def test_test_databases_are_created_as_the_owner(connect: Connect) -> None:
    with connect(OWNER_ROLE="app")._nodb_cursor() as cursor:
        cursor.execute("SELECT current_user")
        assert cursor.fetchone() == ("app",)


@every_mode
def test_missing_credential_is_an_operational_error(connect: Connect, mode: dict[str, object]) -> None:
    with pytest.raises(OperationalError, match="no valid database credential: PERMISSION_DENIED"):
        query(connect(CREDENTIAL="openbao+database://database/other", **mode))


def test_own_client_is_used_and_stays_open(connect: Connect, login: dict[str, str]) -> None:
    with pytest.raises(TypeError, match=r"must return a baokit\.Client"):
        query(connect(CLIENT=AsyncClient.from_env))
    with Client.from_env() as client, client.keep(login["POOL_URI"]) as kept:
        assert query(connect(CLIENT=lambda: client)) == kept.current().value.expose()["username"]
        baokit.django.close()
        client.lookup_self()


def test_connection_after_close_gets_a_new_user(connect: Connect) -> None:
    wrapper = connect(CONN_MAX_AGE=None)
    user = request(wrapper)
    baokit.django.close()
    assert request(wrapper) != user


def test_dbshell_gets_the_credential(connect: Connect, capfd: pytest.CaptureFixture[str]) -> None:
    wrapper = connect()
    with mock.patch.object(wrapper.client.__class__, "executable_name", find_program("psql")):
        wrapper.client.runshell(["-XAtc", "SELECT current_user"])
    assert capfd.readouterr().out.strip() == query(wrapper)
