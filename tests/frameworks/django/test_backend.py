"""The backend in one process: settings, revocations, forks, migrations and outages."""

import multiprocessing
import os
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from unittest import mock

import django
import pytest
from database_roles import SWITCHING_ROLE, create_role
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.management import call_command
from django.db import OperationalError, ProgrammingError, connections, models, transaction
from django.db.models.signals import post_migrate, pre_migrate
from django.db.utils import ConnectionHandler
from django.template.defaultfilters import pprint
from django.views.debug import ExceptionReporter
from openbao_server import OpenBao
from ports import free_port
from postgres_server import Postgres, find_program
from psycopg.sql import SQL, Identifier

import baokit.django
from baokit import AsyncClient, BaokitError, Client
from baokit.django.base import DatabaseWrapper

Connect = Callable[..., DatabaseWrapper]
MODES = {"plain": {}, "persistent": {"CONN_MAX_AGE": None}, "pooled": {"OPTIONS": {"pool": {"min_size": 2}}}}
every_mode = pytest.mark.parametrize("mode", MODES.values(), ids=MODES)

settings.configure(SECRET_KEY="for the debug page")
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


@every_mode
def test_concurrent_threads_share_one_client_and_user(connect: Connect, mode: dict[str, object]) -> None:
    def create() -> Client:
        time.sleep(0.1)
        return Client.from_env()

    def first_request(_: int) -> object:
        wrapper = connect(CLIENT=function, **mode)
        wrapper.inc_thread_sharing()
        start.wait(120)
        return request(wrapper)

    function, start = mock.Mock(side_effect=create), threading.Barrier(16)
    with ThreadPoolExecutor(16) as threads:
        users = set(threads.map(first_request, range(16)))
    assert (function.call_count, len(users)) == (1, 1)


def test_wrong_secret_id_does_not_lock_the_role(connect: Connect, openbao: OpenBao) -> None:
    env = create_role(openbao, "locked", 3600, 3600, 3600)
    function = mock.Mock(side_effect=lambda: Client.from_env(env, role_id="locked", secret_id="wrong"))
    wrapper = connect(CLIENT=function)
    for _ in range(10):
        with pytest.raises(OperationalError, match="AUTHENTICATION_FAILED"):
            request(wrapper)
    with Client.from_env(env) as client:
        client.lookup_self()
    assert function.call_count == 1


def test_client_function_is_retried_after_an_exception(connect: Connect) -> None:
    wrapper = connect(CLIENT=mock.Mock(side_effect=[OSError("not yet"), Client.from_env()]))
    with pytest.raises(OSError, match="not yet"):
        request(wrapper)
    assert request(wrapper).startswith("v-")


@every_mode
def test_replaced_client_is_an_error_until_close(connect: Connect, mode: dict[str, object]) -> None:
    wrapper = connect(**mode)
    user = request(wrapper)
    with pytest.raises(ImproperlyConfigured, match="has a new CLIENT"):
        request(connect(CLIENT=Client.from_env, **mode))
    assert request(wrapper) == user
    wrapper.settings_dict["CLIENT"] = Client.from_env
    with pytest.raises(ImproperlyConfigured, match="has a new CLIENT"):
        request(wrapper)
    wrapper.close()
    baokit.django.close()
    assert request(wrapper) != user


@pytest.mark.parametrize("mode", ["persistent", "pooled"])
def test_replaced_credential_never_uses_the_previous_login(connect: Connect, openbao: OpenBao, mode: str) -> None:
    env = create_role(openbao, "globex", 3600, 3600, 3600)
    globex = {"CREDENTIAL": env["POOL_URI"], "CLIENT": partial(Client.from_env, env)}
    wrapper = connect(**MODES[mode])
    request(wrapper)
    if wrapper.pool:
        wrapper = connect(**MODES[mode])
    wrapper.settings_dict.update(globex)
    with pytest.raises(ImproperlyConfigured, match="has a new CREDENTIAL"):
        request(wrapper)
    wrapper.close()
    wrapper.close_pool()
    assert "-globex-" in request(wrapper)


@every_mode
def test_new_functions_may_return_the_same_client(connect: Connect, mode: dict[str, object]) -> None:
    client = Client.from_env()
    assert len({request(connect(CLIENT=lambda: client, **mode)) for _ in range(3)}) == 1


def test_copied_connection_keeps_the_client(connect: Connect) -> None:
    wrapper = connect(CLIENT=partial(Client.from_env))
    assert request(wrapper) == request(wrapper.copy())


def test_test_databases_are_created_with_their_own_client(connect: Connect) -> None:
    users = set()
    for _ in range(2):
        with connect(CLIENT=partial(Client.from_env))._nodb_cursor() as cursor:
            cursor.execute("SELECT current_user")
            users.add(cursor.fetchone())
    assert len(users) == 2


def test_pending_approval_pauses_only_its_client(connect: Connect) -> None:
    deferred = BaokitError("APPROVAL_REQUIRED")
    deferred.code = "APPROVAL_REQUIRED"
    client = mock.Mock(spec=Client, **{"keep.side_effect": deferred})
    for _ in range(2):
        with pytest.raises(OperationalError, match="APPROVAL_REQUIRED"):
            request(connect(CLIENT=lambda: client))
    client.keep.assert_called_once()
    assert request(connect()).startswith("v-")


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


@pytest.fixture
def owners(postgres: Postgres, request: pytest.FixtureRequest) -> Iterator[Callable[[], set[str]]]:
    """Lets `app` create objects. Returns a function that lists the owners of the new tables, views and indexes."""
    # The objects are then dropped before the users are revoked, so one failure doesn't cause more.
    request.getfixturevalue("connect")
    postgres.sql("CREATE SCHEMA new AUTHORIZATION app")
    with mock.patch.dict(os.environ, PGOPTIONS="-c search_path=new,public"):
        yield lambda: set(postgres.sql("SELECT relowner::regrole FROM pg_class WHERE relnamespace = 'new'::regnamespace"))
    postgres.sql("DROP SCHEMA new CASCADE")


@pytest.fixture(params=["persistent", "pooled"])
def default(connect: Connect, request: pytest.FixtureRequest) -> Iterator[DatabaseWrapper]:
    """The connection that commands and `atomic` use."""
    connections["default"] = connect(OWNER_ROLE="app", **MODES[request.param])
    yield connections["default"]
    del connections["default"]


def execute(wrapper: DatabaseWrapper, sql: object) -> None:
    with wrapper.cursor() as cursor:
        cursor.execute(sql)


def test_cache_table_belongs_to_the_owner(default: DatabaseWrapper, owners: Callable[[], set[str]]) -> None:
    call_command("createcachetable", "cache")
    assert owners() == {"app"}
    assert query(default).startswith("v-")


def test_schema_editor_creates_tables_as_the_owner(default: DatabaseWrapper, owners: Callable[[], set[str]]) -> None:
    meta = type("Meta", (), {"app_label": f"app{id(default)}"})
    model = type("Note", (models.Model,), {"__module__": __name__, "Meta": meta, "rank": models.IntegerField(db_index=True)})
    with default.schema_editor() as editor:
        editor.create_model(model)
        assert query(default).startswith("v-")
    assert owners() == {"app"}


def test_raw_sql_creates_objects_as_the_owner(default: DatabaseWrapper, owners: Callable[[], set[str]]) -> None:
    for sql in (
        "/* it's new */ create table a (id serial)",
        "CREATE INDEX CONCURRENTLY ON a (id)",
        r"SELECT E'\''; CREATE OR REPLACE VIEW b AS SELECT 'b'",
        "DO $$ BEGIN CREATE SEQUENCE c; END $$",
        "BEGIN; CREATE MATERIALIZED VIEW d AS SELECT 1; COMMIT",
        b"CREATE TABLE e ()",
        "COMMENT ON TABLE e IS $$it's$$; CREATE TABLE g (a text DEFAULT 'x')",
        SQL("CREATE TABLE {} ()").format(Identifier("f")),
        "ALTER DEFAULT PRIVILEGES IN SCHEMA new GRANT SELECT ON TABLES TO postgres",
    ):
        execute(default, sql)
        assert owners() == {"app"}, sql
        assert query(default).startswith("v-"), sql


@pytest.mark.usefixtures("owners")
def test_failed_create_leaves_the_role_unchanged(default: DatabaseWrapper) -> None:
    user = query(default)
    with pytest.raises(ProgrammingError, match="does not exist"):
        execute(default, "CREATE TABLE a (id unknown_type)")
    assert query(default) == user
    with transaction.atomic():
        with suppress(ProgrammingError), transaction.atomic():
            execute(default, "CREATE TABLE a (id unknown_type)")
        assert query(default) == user
        with pytest.raises(ProgrammingError, match="placeholder"), default.cursor() as cursor:
            cursor.execute("CREATE TABLE a (id int DEFAULT %s)", [1, 2])
        assert query(default) == user


def test_create_in_several_transactions_fails(default: DatabaseWrapper, owners: Callable[[], set[str]]) -> None:
    sql = "DO $$ BEGIN CREATE TABLE a (); COMMIT; CREATE TABLE b (); END $$"
    with pytest.raises(ImproperlyConfigured, match=r"call connection\.prepare_database\(\) first"):
        execute(default, sql)
    assert owners() == set()
    default.prepare_database()
    execute(default, sql)
    assert owners() == {"app"}


def test_other_statements_need_no_owner_role(connect: Connect) -> None:
    wrapper = connect(OWNER_ROLE="postgres")
    for sql in ("CREATE TEMP TABLE a (id int)", "CREATE UNIQUE INDEX ON a (id)", "SELECT 'create' AS \"create\" -- create"):
        execute(wrapper, sql)
    execute(wrapper, "SELECT $text$create$text$ FROM a")
    with pytest.raises(ProgrammingError, match="permission denied to set role"):
        execute(wrapper, "CREATE TABLE b ()")


@pytest.mark.parametrize("name", ["create", "a create table"])
def test_named_placeholder_is_not_a_command(connect: Connect, name: str) -> None:
    # Without a role, a CREATE is refused. The user may not switch to postgres.
    for wrapper in (connect(), connect(OWNER_ROLE="postgres")):
        with wrapper.cursor() as cursor:
            cursor.execute(f"SELECT %({name})s", {name: 7})
            assert cursor.fetchone() == (7,)


def test_quote_in_a_named_placeholder_hides_no_command(connect: Connect) -> None:
    with connect().cursor() as cursor, pytest.raises(ImproperlyConfigured, match="has no OWNER_ROLE"):
        cursor.execute("SELECT %(it's)s; CREATE TABLE a (b text DEFAULT 'c')", {"it's": 7})


@pytest.mark.usefixtures("owners")
def test_create_keeps_the_applications_own_role(connect: Connect) -> None:
    wrapper = connect(OWNER_ROLE="postgres")
    execute(wrapper, "SET ROLE app")
    execute(wrapper, "CREATE TABLE a ()")
    assert query(wrapper) == "app"


def test_create_without_owner_role_fails_first(connect: Connect, owners: Callable[[], set[str]]) -> None:
    wrapper = connect()
    for sql in (
        "CREATE TABLE a ()",
        "CREATE TABLE a (); SET ROLE app",
        "SET ROLE NONE; CREATE TABLE a ()",
        "SET ROLE app; RESET ROLE; CREATE TABLE a ()",
        "BEGIN; SET LOCAL ROLE app; COMMIT; CREATE TABLE a ()",
    ):
        with pytest.raises(ImproperlyConfigured, match=r"DATABASES\['default'\] has no OWNER_ROLE"):
            execute(wrapper, sql)
    assert owners() == set()
    assert query(wrapper).startswith("v-")


def test_create_without_owner_role_works_if_the_user_keeps_nothing(
    connect: Connect, owners: Callable[[], set[str]], caplog: pytest.LogCaptureFixture
) -> None:
    execute(connect(OWNER_ROLE=None), "CREATE TABLE a (); DROP TABLE a")
    wrapper = connect()
    for sql in (
        "CREATE TEMP TABLE a ()",
        "CREATE OR REPLACE FUNCTION pg_temp.f() RETURNS int LANGUAGE sql AS 'SELECT 1'",
        "REVOKE CREATE ON SCHEMA new FROM PUBLIC",
        "ALTER DEFAULT PRIVILEGES FOR ROLE app IN SCHEMA new GRANT SELECT ON TABLES TO postgres",
        "DISCARD TEMP",
        "SELECT t.create FROM (SELECT 1 AS create) t",
        "DO $$ BEGIN SET LOCAL ROLE app; CREATE TABLE d (); END $$",
        "SET LOCAL ROLE app; CREATE TABLE b ()",
        "SET ROLE app",
        "CREATE TABLE c ()",
    ):
        execute(wrapper, sql)
    assert owners() == {"app"}
    assert not caplog.text


def test_create_without_owner_role_works_if_sessions_start_as_the_owner(
    connect: Connect, openbao: OpenBao, owners: Callable[[], set[str]], caplog: pytest.LogCaptureFixture
) -> None:
    login = create_role(openbao, "switching", 3600, 3600, 3600)
    openbao.request("POST", "database/roles/switching", **SWITCHING_ROLE)
    with Client.from_env(login) as client:
        execute(connect(CREDENTIAL=login["POOL_URI"], CLIENT=lambda: client), "CREATE TABLE a ()")
    assert owners() == {"app"}
    assert "OWNER_ROLE" not in caplog.text


@pytest.mark.parametrize("user", ["static", "stored"])
def test_permanent_user_needs_no_owner_role(
    connect: Connect,
    openbao: OpenBao,
    postgres: Postgres,
    owners: Callable[[], set[str]],
    caplog: pytest.LogCaptureFixture,
    user: str,
) -> None:
    postgres.sql(f"CREATE ROLE {user} LOGIN PASSWORD 'initial' IN ROLE app")
    if user == "static":
        uri = "openbao+database://database/static-creds/static"
        openbao.request("POST", "database/static-roles/static", db_name="postgres", username=user, rotation_period=3600)
    else:
        uri = "openbao+kv2://logins/app"
        openbao.request("POST", "sys/mounts/logins", type="kv-v2")
    with Client(url=openbao.url, token=openbao.root_token, allowed_mounts=["logins", "openbao+database:database"]) as client:
        if user == "stored":
            client.write(uri, {"username": user, "password": "initial"})
        wrapper = connect(CREDENTIAL=uri, CLIENT=lambda: client)
        execute(wrapper, "CREATE TABLE a ()")
        wrapper.prepare_database()
        wrapper.client.settings_to_cmd_args_env(wrapper.settings_dict, [])
    assert owners() == {user}
    assert "OWNER_ROLE" not in caplog.text


@pytest.mark.parametrize("role", ["app", r"odd \ -c name"])
def test_dbshell_runs_as_the_owner(connect: Connect, postgres: Postgres, owners: Callable[[], set[str]], role: str) -> None:
    wrapper = connect(OWNER_ROLE=role)
    if role != "app":
        postgres.sql(f'CREATE ROLE "{role}" ROLE app; GRANT ALL ON SCHEMA new TO "{role}"')
    with mock.patch.object(wrapper.client.__class__, "executable_name", find_program("psql")):
        wrapper.client.runshell(["-Xc", "CREATE TABLE a ()"])
    assert {owner.strip('"') for owner in owners()} == {role}


def leaks(error: BaseException | None, secret: str) -> list[str]:
    """Returns the variables that hold `secret` in the frames of baokit and the driver, in every cause."""
    if error is None:
        return []
    found = [
        f"{frame.f_globals['__name__']}.{frame.f_code.co_name}: {name}"
        for frame, _ in traceback.walk_tb(error.__traceback__)
        if frame.f_globals["__name__"].startswith(("baokit", "psycopg"))
        for name, value in frame.f_locals.items()
        if secret in pprint(value)
    ]
    return found + leaks(error.__cause__, secret) + leaks(error.__context__, secret)


@pytest.mark.parametrize("entry", ["query", "owner check", "pool"])
def test_crash_report_of_a_database_outage_has_no_password(connect: Connect, entry: str) -> None:
    wrapper = connect(HOST="127.0.0.1", PORT=free_port(), **MODES["pooled" if entry == "pool" else "plain"])
    calls = {
        "query": lambda: query(wrapper),
        "owner check": wrapper.prepare_database,
        # What the pool's threads call.
        "pool": lambda: wrapper.pool.connection_class.connect("", **wrapper.pool.kwargs),
    }
    with pytest.raises((OperationalError, wrapper.Database.OperationalError), match="refused") as caught:
        calls[entry]()
    # The debug page and its HTML mail show every frame, including Django's and this one.
    page = ExceptionReporter(None, caught.type, caught.value, caught.tb).get_traceback_html()
    password = wrapper.connector().kept.current().value.expose()["password"]
    assert leaks(caught.value, password) == []
    assert "conninfo" in page and password not in page


def test_crash_report_of_dbshell_has_no_password(connect: Connect) -> None:
    wrapper = connect(HOST="127.0.0.1", PORT=free_port())
    password = wrapper.connector().kept.current().value.expose()["password"]
    with pytest.raises(OperationalError, match="refused") as caught:
        wrapper.client.runshell([])
    assert leaks(caught.value, password) == []


def test_crash_report_of_wrong_settings_has_no_password(connect: Connect) -> None:
    with pytest.raises(ImproperlyConfigured) as caught:
        connect(PASSWORD="canary")
    assert leaks(caught.value, "canary") == []
