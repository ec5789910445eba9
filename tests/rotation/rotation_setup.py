"""Sets up PostgreSQL and OpenBao with the files that docs/guide/rotate.md quotes."""

import json
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg
from openbao_server import OpenBao
from postgres_server import Postgres
from rotate_db import set_password

from baokit import Client

ROOT = Path(__file__).resolve().parents[2]
EXAMPLE = ROOT / "examples" / "rotate-scheduled"
URI = "openbao+kv2://secret/app/db"


def create_roles(postgres: Postgres) -> dict[str, str]:
    """Creates the database and its roles, and returns the job's variables. From then on, the server logs every statement."""
    password = secrets.token_hex()
    postgres.sql("CREATE DATABASE app")
    postgres.sql((EXAMPLE / "roles.sql").read_text())
    postgres.sql(f"ALTER ROLE rotator PASSWORD '{password}'; ALTER DATABASE app SET log_statement = 'all'")
    return postgres.environment() | {"PGDATABASE": "app", "PGUSER": "rotator", "PGPASSWORD": password}


def store_first_login(openbao: OpenBao) -> None:
    """Writes version 1 of the secret. Only its user can log in."""
    login = {"user": "app_a", "password": secrets.token_hex(), "note": "first"}
    set_password("app_a", login["password"])
    set_password("app_b", None)
    openbao.request("POST", "secret/data/app/db", data=login)


def token_environment(openbao: OpenBao, policy: str) -> dict[str, str]:
    """Returns a client's variables, with a token that has only `policy` and the default policy."""
    name = secrets.token_hex(8)
    token = secrets.token_hex()
    openbao.request("PUT", f"sys/policies/acl/{name}", policy=policy)
    openbao.request("POST", "auth/token/create", id=token, policies=[name])
    # A cluster's variables include an AppRole, which would take precedence over the token.
    server = {key: value for key, value in openbao.environment.items() if not key.startswith(("OPENBAO_ROLE", "OPENBAO_SECRET"))}
    return server | {"OPENBAO_TOKEN": token, "TENANT_ALLOWED_MOUNTS": "secret"}


def can_log_in(login: dict[str, str]) -> bool:
    try:
        psycopg.connect(user=login["user"], password=login["password"], connect_timeout=60).close()
    except psycopg.OperationalError:
        return False
    return True


@contextmanager
def outage(postgres: Postgres) -> Iterator[None]:
    """Makes the database refuse every connection."""
    postgres.sql("ALTER DATABASE app ALLOW_CONNECTIONS false")
    try:
        yield
    finally:
        postgres.sql("ALTER DATABASE app ALLOW_CONNECTIONS true")


def expire_lease(client: Client) -> None:
    """Edits the record, instead of waiting for more than 30 seconds."""
    record = json.loads(client.metadata(URI).custom_metadata["baokit_rotation"])
    client.kv2("secret").patch_metadata("app/db", custom_metadata={"baokit_rotation": json.dumps(record | {"until": 1})})
