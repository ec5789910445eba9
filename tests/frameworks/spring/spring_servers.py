"""Starts PostgreSQL and OpenBao, set up as in the guide. As a script, it runs a command with their addresses.

It imports the modules of tests/pools/harness, which must be on PYTHONPATH.
"""

import os
import subprocess
import sys
from contextlib import contextmanager
from typing import TYPE_CHECKING

from database_roles import configure
from openbao_server import OpenBao, start_server
from postgres_server import Postgres, start_postgres

if TYPE_CHECKING:
    from collections.abc import Iterator


@contextmanager
def start_servers() -> Iterator[tuple[OpenBao, Postgres]]:
    with start_postgres() as postgres, start_server() as openbao:
        configure(openbao, postgres)
        postgres.sql("GRANT CREATE ON SCHEMA public TO app; DROP TABLE items")
        yield openbao, postgres


def jdbc_url(postgres: Postgres) -> str:
    return f"jdbc:postgresql://127.0.0.1:{postgres.port}/postgres"


def main() -> int:
    with start_servers() as (openbao, postgres):
        addresses = {"TEST_OPENBAO": openbao.url, "TEST_DATABASE": jdbc_url(postgres), "TEST_PASSWORD": postgres.password}
        return subprocess.call(sys.argv[1:], env=os.environ | addresses)


if __name__ == "__main__":
    sys.exit(main())
