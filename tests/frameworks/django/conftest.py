"""One real PostgreSQL and one real OpenBao for all tests."""

from collections.abc import Iterator

import pytest
from database_roles import configure
from openbao_server import OpenBao, start_server
from postgres_server import Postgres, start_postgres


@pytest.fixture(scope="session")
def postgres() -> Iterator[Postgres]:
    with start_postgres() as server:
        yield server


@pytest.fixture(scope="session")
def openbao(postgres: Postgres) -> Iterator[OpenBao]:
    with start_server() as server:
        configure(server, postgres)
        yield server
