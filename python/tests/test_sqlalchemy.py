"""The SQLAlchemy helper with a fake handle and database. tests/pools runs it on PostgreSQL."""

from __future__ import annotations

import sqlite3
import threading
import time
from collections.abc import Iterator
from types import SimpleNamespace
from unittest import mock

import pytest
from sqlalchemy import Engine, QueuePool, create_engine, text
from sqlalchemy.exc import DatabaseError, OperationalError

from baokit import AsyncKept, BaokitError, Client, Kept
from baokit.sqlalchemy import use_credential


def failure(code: str) -> BaokitError:
    error = BaokitError(code)
    error.code = code
    return error


class Fake:
    """A handle whose users are named by their generation, and an engine on a database that accepts all but `rejected`."""

    def __init__(self) -> None:
        self.generation = 1
        self.expires_at: int | None = None
        self.code: str | None = None
        self.rejected: set[int] = set()
        self.logins: list[int] = []
        self.kept = mock.Mock(spec=Kept, **{"current.side_effect": self.current, "refresh.side_effect": self.replace})
        self.engine: Engine = create_engine("sqlite://", poolclass=QueuePool, pool_timeout=10)
        self.engine.dialect.connect = self.log_in
        use_credential(self.engine, self.kept)

    def current(self) -> SimpleNamespace:
        if self.code:
            raise failure(self.code)
        login = {"username": self.generation, "password": "canary"}
        value = SimpleNamespace(expose=lambda: login)
        return SimpleNamespace(value=value, generation=login["username"], expires_at=self.expires_at)

    def replace(self) -> None:
        self.generation, self.code = self.generation + 1, None

    def log_in(self, *_: object, user: int, **__: object) -> sqlite3.Connection:
        self.logins.append(user)
        if user in self.rejected:
            # The form of pg8000's errors.
            raise sqlite3.DatabaseError({"C": "28P01", "M": "rejected"})
        connection = sqlite3.connect(":memory:", check_same_thread=False)
        connection.create_function("login", 0, lambda: user)
        return connection

    def user(self, *, close: bool = False) -> int:
        with self.engine.connect() as connection:
            user = connection.scalar(text("SELECT login()"))
            if close:
                connection.invalidate()
        return user


@pytest.fixture
def fake() -> Iterator[Fake]:
    fake = Fake()
    yield fake
    fake.code = "CLIENT_CLOSED"
    fake.engine.dispose()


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
    def log_in(*args: object, user: int, **_: object) -> sqlite3.Connection:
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
    fake.kept.refresh.assert_not_called()


def test_expired_previous_user_is_not_used(fake: Fake) -> None:
    fake.expires_at = 1
    fake.user(close=True)
    fake.replace()
    assert (fake.user(), fake.logins) == (2, [1, 2])


def test_last_password_is_used_only_while_the_error_is_an_expiry(fake: Fake) -> None:
    fake.code = "CREDENTIAL_EXPIRED"
    assert [fake.user(close=True), fake.user()] == [1, 1]
    fake.code = "CLIENT_CLOSED"
    with pytest.raises(BaokitError, match="CLIENT_CLOSED"):
        fake.user()
    fake.kept.refresh.assert_not_called()


def test_rejected_user_is_refreshed_unless_it_was_replaced(fake: Fake) -> None:
    fake.user(close=True)
    fake.rejected |= {1, 2}
    fake.kept.refresh.side_effect = lambda: setattr(fake, "generation", 3)
    assert fake.user(close=True) == 3
    fake.rejected.add(3)
    fake.replace()
    assert fake.user() == 4
    fake.kept.refresh.assert_called_once()


def test_failed_refresh_raises_an_operational_error_with_both_causes(fake: Fake) -> None:
    fake.user(close=True)
    fake.rejected.add(1)
    fake.kept.refresh.side_effect = failure("RATE_LIMITED")
    with pytest.raises(OperationalError, match=r"28P01.*RATE_LIMITED"):
        fake.user()


def test_refresh_is_bound_by_the_pool_timeout(fake: Fake) -> None:
    fake.user(close=True)
    fake.rejected.add(1)
    end = threading.Event()
    fake.kept.refresh.side_effect = lambda: end.wait(60)
    with mock.patch.object(QueuePool, "timeout", return_value=1), pytest.raises(OperationalError, match="pool_timeout"):
        fake.user()
    end.set()


def test_rebinding_replaces_the_handle_and_its_connections(fake: Fake) -> None:
    fake.generation = 5
    assert fake.user() == 5
    other = Fake()
    fake.code = "CLIENT_CLOSED"
    use_credential(fake.engine, other.kept)
    assert fake.user() == 1
    other.code = "CLIENT_CLOSED"


def test_client_obtains_the_credential_at_first_use_and_dispose_revokes_it(fake: Fake) -> None:
    client = mock.Mock(spec=Client, **{"keep.side_effect": [failure("SEALED"), fake.kept]})
    use_credential(fake.engine, client, "openbao+database://database/app")
    client.keep.assert_not_called()
    with pytest.raises(OperationalError, match="SEALED"):
        fake.user()
    assert fake.user() == 1
    fake.engine.dispose()
    fake.kept.close.assert_called_once()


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

    with fake.engine.connect(), fake.engine.connect(), fake.engine.connect():
        pass
    fake.rejected.add(1)
    # SQLite has no pg_roles, so the check fails as it does for a dropped user.
    with mock.patch.object(fake.engine.dialect, "do_execute", deny), pytest.raises(DatabaseError):
        fake.user()
    assert fake.user() == 2
