"""One real OpenBao and one PostgreSQL for all tests. Each test starts with version 1 of the secret."""

import os
from collections.abc import Iterator
from unittest.mock import patch

import pytest
from openbao_server import OpenBao, start_server
from postgres_server import Postgres, start_postgres
from rotation_setup import create_roles, store_first_login

from baokit import Client


@pytest.fixture(scope="session")
def postgres() -> Iterator[Postgres]:
    with start_postgres() as server, patch.dict(os.environ, create_roles(server)):
        yield server


@pytest.fixture(scope="session")
def openbao() -> Iterator[OpenBao]:
    with (
        start_server() as server,
        patch.dict(os.environ, server.environment, OPENBAO_TOKEN=server.root_token, TENANT_ALLOWED_MOUNTS="secret"),
    ):
        yield server


@pytest.fixture
def client(openbao: OpenBao, postgres: Postgres) -> Iterator[Client]:
    for path in ("app/db", "app/db.baokit-stage", "moved"):
        openbao.request("DELETE", f"secret/metadata/{path}")
    store_first_login(openbao)
    with Client.from_env() as root:
        yield root
