"""The SQLAlchemy helper with the dev server and a fake database. tests/pools runs it on PostgreSQL."""

import sqlite3
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import pytest
from sqlalchemy import Engine, QueuePool, create_engine, text
from sqlalchemy.exc import DatabaseError, OperationalError
from sqlalchemy.ext.asyncio import AsyncEngine

from baokit import AsyncClient, AsyncKept, BaokitError, Client, Kept
from baokit.sqlalchemy import use_credential
from baokit.testing import DevServer

URI = "openbao+database://database/app"
# The seconds after which a credential can be replaced.
FRESH = 1.1


def failure(code: str) -> BaokitError:
    error = BaokitError(code)
    error.code = code
    return error


class Fake:
    """A handle, and an engine on a database that accepts all but `rejected`. It knows users by their generation."""

    def __init__(self, ttl: int) -> None:
        self.server = DevServer()
        self.client = Client.from_env(self.server.env, allowed_mounts=["openbao+database:database"])
        self.client.request("POST", "sys/mounts/database", {"type": "database"})
        self.client.request("POST", "database/roles/app", {"default_ttl": ttl})
        self.kept = self.client.keep(URI)
        self.generations: dict[str, int] = {}
        self.rejected: set[int] = set()
        self.logins: list[int] = []
        self.engine: Engine = create_engine("sqlite://", poolclass=QueuePool, pool_timeout=20)
        self.engine.dialect.connect = self.log_in
        use_credential(self.engine, self.kept)
        self.generation()

    def generation(self) -> int:
        current = self.kept.current()
        return self.generations.setdefault(current.value.expose()["username"], current.generation)

    def replace(self) -> None:
        self.generation()
        time.sleep(FRESH)
        self.kept.refresh()

    def expire(self) -> None:
        """Seals the server until the credential has expired."""
        self.server.seal()
        with pytest.raises(BaokitError, match="CREDENTIAL_EXPIRED"):
            for _ in range(300):
                self.kept.current()
                time.sleep(0.1)

    def log_in(self, *_: object, user: str, **__: object) -> sqlite3.Connection:
        generation = self.generations.get(user) or self.generation()
        self.logins.append(generation)
        if generation in self.rejected:
            # The form of pg8000's errors.
            raise sqlite3.DatabaseError({"C": "28P01", "M": "rejected"})
        connection = sqlite3.connect(":memory:", check_same_thread=False)
        connection.create_function("login", 0, lambda: generation)
        return connection

    def user(self, *, close: bool = False) -> int:
        with self.engine.connect() as connection:
            user = connection.scalar(text("SELECT login()"))
            if close:
                connection.invalidate()
        return user


@pytest.fixture
def start() -> Iterator[Callable[[int], Fake]]:
    started: list[Fake] = []
    yield lambda ttl: started.append(Fake(ttl)) or started[-1]
    for fake in started:
        fake.engine.dispose()
        fake.kept.close(timeout=0.1)
        fake.server.close()


@pytest.fixture
def fake(start: Callable[[int], Fake]) -> Fake:
    return start(3600)


@pytest.mark.parametrize("arguments", [[AsyncKept], [Client], [Kept, "openbao+database://database/app"]])
def test_wrong_arguments_are_rejected(arguments: list) -> None:
    with pytest.raises(TypeError, match="must be Kept for this engine, or Client with a URI"):
        use_credential(create_engine("sqlite://"), mock.Mock(spec=arguments[0]), *arguments[1:])


@pytest.mark.parametrize("part", [{"username": "app"}, {"query": {"user": "app"}}])
def test_url_with_a_user_is_rejected(part: dict[str, object]) -> None:
    engine = create_engine("sqlite://")
    engine.url = engine.url.set(**part)
    with pytest.raises(ValueError, match="remove them"):
        use_credential(engine, mock.Mock(spec=Kept))


def test_password_in_connect_args_is_rejected(fake: Fake) -> None:
    engine = create_engine("sqlite://", connect_args={"password": "static"})
    use_credential(engine, fake.kept)
    with pytest.raises(ValueError, match="connect_args"):
        engine.connect()


def test_checkout_survives_a_replacement_during_each_login(fake: Fake) -> None:
    def log_in(*args: object, user: str, **_: object) -> sqlite3.Connection:
        fake.replace()
        return fake.log_in(*args, user=user)

    fake.engine.dialect.connect = log_in
    assert fake.user() < fake.user()


def test_previous_user_serves_until_the_new_one_can_log_in(fake: Fake) -> None:
    assert fake.user() == 1
    fake.rejected.add(2)
    fake.replace()
    assert [fake.user(close=True), fake.user()] == [1, 1]
    fake.rejected.clear()
    time.sleep(1.1)
    assert fake.user() == 2
    assert fake.generation() == 2


def test_login_that_hangs_delays_one_checkout(fake: Fake) -> None:
    def hang(*_: object, **__: object) -> None:
        fake.logins.append(2)
        released.wait(60)
        raise sqlite3.OperationalError

    with fake.engine.connect(), fake.engine.connect():
        pass
    released, fake.engine.dialect.connect = threading.Event(), hang
    fake.replace()
    with ThreadPoolExecutor() as threads:
        probing = threads.submit(fake.user)
        time.sleep(1.5)
        assert [fake.user(), probing.result(30), fake.user()] == [1, 1, 1]
    assert fake.logins.count(2) == 1
    released.set()


def test_expired_user_is_tried_during_an_outage_but_not_after_its_replacement(start: Callable[[int], Fake]) -> None:
    fake = start(4)
    fake.expire()
    assert [fake.user(close=True), fake.user(close=True)] == [1, 1]
    fake.server.unseal()
    fake.kept.refresh()
    assert fake.user() > 1
    assert len(fake.logins) == 3


def test_value_without_a_password_is_a_wrong_type(client: Client) -> None:
    client.write("openbao+kv2://secret/db", {"username": "app"})
    engine = create_engine("sqlite://")
    with client.keep("openbao+kv2://secret/db") as kept:
        use_credential(engine, kept)
        with pytest.raises(BaokitError, match="username and password") as raised:
            engine.connect()
    assert raised.value.code == "WRONG_TYPE"


def test_closed_handle_fails_the_checkout(fake: Fake) -> None:
    fake.user()
    fake.kept.close()
    with pytest.raises(BaokitError, match="CLIENT_CLOSED"):
        fake.user()


def test_rejected_user_is_refreshed_unless_it_was_replaced(fake: Fake) -> None:
    fake.user(close=True)
    fake.rejected.add(1)
    time.sleep(FRESH)
    assert fake.user(close=True) == 2
    fake.rejected.add(2)
    fake.replace()
    assert (fake.user(), fake.generation()) == (3, 3)


def test_failed_refresh_raises_an_operational_error_with_both_causes(fake: Fake) -> None:
    fake.user(close=True)
    fake.rejected.add(1)
    fake.client.request("DELETE", "sys/mounts/database")
    time.sleep(FRESH)
    with pytest.raises(OperationalError, match=r"28P01.*MOUNT_NOT_FOUND"):
        fake.user()


def test_refresh_is_bound_by_the_pool_timeout(fake: Fake) -> None:
    fake.user(close=True)
    fake.rejected.add(1)
    fake.server.seal()
    time.sleep(FRESH)
    with mock.patch.object(QueuePool, "timeout", return_value=1), pytest.raises(OperationalError, match="pool_timeout"):
        fake.user()


def test_rebinding_replaces_the_handle_and_its_connections(fake: Fake, start: Callable[[int], Fake]) -> None:
    fake.replace()
    assert fake.user() == 2
    other = start(3600)
    fake.kept.close()
    fake.generations = other.generations
    use_credential(fake.engine, other.kept)
    assert fake.user() == 1


def test_client_obtains_the_credential_at_first_use_and_dispose_revokes_it(fake: Fake) -> None:
    client = mock.Mock(spec=Client, **{"keep.side_effect": [failure("SEALED"), fake.kept]})
    use_credential(fake.engine, client, URI)
    client.keep.assert_not_called()
    with pytest.raises(OperationalError, match="SEALED"):
        fake.user()
    assert fake.user() == 1
    fake.engine.dispose()
    with pytest.raises(BaokitError, match="CLIENT_CLOSED"):
        fake.kept.current()


def test_deferred_credential_is_not_requested_at_each_checkout(fake: Fake) -> None:
    client = mock.Mock(spec=Client, **{"keep.side_effect": failure("APPROVAL_REQUIRED")})
    use_credential(fake.engine, client, "openbao+database://database/app")
    for _ in range(3):
        with pytest.raises(OperationalError, match="APPROVAL_REQUIRED"):
            fake.user()
    client.keep.assert_called_once()


def test_revocation_fails_one_query_instead_of_one_per_connection(fake: Fake) -> None:
    def deny(*_: object) -> None:
        raise sqlite3.DatabaseError({"C": "42501"})

    fake.engine.dialect.name = "postgresql"
    use_credential(fake.engine, fake.kept)
    with fake.engine.connect(), fake.engine.connect(), fake.engine.connect():
        pass
    fake.rejected.add(1)
    time.sleep(FRESH)
    # SQLite has no pg_roles, so the check fails as it does for a dropped user.
    with mock.patch.object(fake.engine.dialect, "do_execute", deny), pytest.raises(DatabaseError):
        fake.user()
    assert fake.user() == 2


@pytest.mark.parametrize(("first", "second"), [("acme", "globex"), ("engine", "globex"), ("acme", "engine"), ("engine", "twin")])
def test_engines_with_one_pool_reject_two_credentials(fake: Fake, client: Client, first: str, second: str) -> None:
    fake.engine = engine = create_engine("sqlite://", poolclass=QueuePool)
    engine.dialect.connect = fake.log_in
    engines = {name: engine.execution_options(logging_token=name) for name in ("acme", "globex")}
    engines |= {"engine": engine, "twin": create_engine("sqlite://", pool=engine.pool)}
    use_credential(engines[first], fake.client, URI)
    for other in ((client, URI), (fake.client, f"{URI}2")):
        with pytest.raises(ValueError, match="shares its pool"):
            use_credential(engines[second], *other)
    assert fake.user() == 1


def test_async_views_reject_two_credentials(fake: Fake) -> None:
    sync_engine = create_engine("sqlite://")
    sync_engine.dialect.is_async = True
    engine = AsyncEngine(sync_engine)
    acme, globex = (engine.execution_options(logging_token=name) for name in ("acme", "globex"))
    first, second = (AsyncClient.from_env(fake.server.env) for _ in range(2))
    use_credential(acme, first, URI)
    with pytest.raises(ValueError, match="shares its pool"):
        use_credential(globex, second, URI)
    use_credential(acme, second, URI)


def test_views_may_repeat_a_credential_that_only_their_engine_replaces(fake: Fake) -> None:
    view = fake.engine.execution_options(isolation_level="AUTOCOMMIT")
    use_credential(view, fake.kept)
    with pytest.raises(ValueError, match="shares its pool"):
        use_credential(view, fake.client, URI)
    for engine in (fake.engine, view):
        use_credential(engine, fake.client, URI)
    assert fake.user() == 1
