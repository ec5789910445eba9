"""A temporary PostgreSQL server on 127.0.0.1."""

import os
import re
import secrets
import shutil
import signal
import subprocess
import tempfile
import time
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from ports import free_port

if TYPE_CHECKING:
    from collections.abc import Iterator

# PostgreSQL refuses to run as root.
USER = "nobody" if os.geteuid() == 0 else None


@dataclass(frozen=True)
class Postgres:
    port: int
    password: str
    # It holds the server's data and log.
    folder: Path

    def environment(self) -> dict[str, str]:
        """Returns the variables that locate the database."""
        return {"PGHOST": "127.0.0.1", "PGPORT": str(self.port), "PGDATABASE": "postgres"}

    def sql(self, statement: str, database: str = "postgres") -> list[str]:
        """Runs a statement as the superuser, and returns its rows."""
        env = self.environment() | {"PGUSER": "postgres", "PGPASSWORD": self.password, "PGDATABASE": database}
        command = [find_program("psql"), "-XAtc", statement]
        return subprocess.check_output(command, env=env, text=True, timeout=60).splitlines()

    def count_logins(self, user: str) -> int:
        """Returns the number of successful logins of the users whose names match the regular expression."""
        return len(re.findall(f"connection authorized: user={user}", (self.folder / "log").read_text()))


@contextmanager
def start_postgres() -> Iterator[Postgres]:
    with _prepare(secrets.token_hex()) as postgres:
        password = postgres.folder / "password"
        password.write_text(postgres.password)
        if USER:
            shutil.chown(password, USER)
        initdb = [find_program("initdb"), "-Ddata", "-Upostgres", "-Ascram-sha-256", "-EUTF8", "--pwfile=password", "--no-sync"]
        subprocess.check_output(initdb, cwd=postgres.folder, env={}, user=USER, timeout=120)
        with _serve(postgres):
            yield postgres


@contextmanager
def start_replica(primary: Postgres, lag: int) -> Iterator[Postgres]:
    """Starts a streaming replica that applies each transaction `lag` seconds late."""
    with _prepare(primary.password) as replica:
        backup = [find_program("pg_basebackup"), "-Ddata", "-Upostgres", "--write-recovery-conf", "-cfast", "--no-sync"]
        env = primary.environment() | {"PGPASSWORD": primary.password}
        subprocess.check_output(backup, cwd=replica.folder, env=env, user=USER, timeout=120)
        with _serve(replica, f"--recovery_min_apply_delay={lag}s"):
            yield replica


@contextmanager
def _prepare(password: str) -> Iterator[Postgres]:
    with tempfile.TemporaryDirectory() as folder:
        if USER:
            shutil.chown(folder, USER)
        yield Postgres(free_port(), password, Path(folder))


@contextmanager
def _serve(postgres: Postgres, *settings: str) -> Iterator[None]:
    command = [find_program("postgres"), "-Ddata", "-h127.0.0.1", f"-p{postgres.port}", "-k", "", "-F", "--log_connections=on"]
    with (
        (postgres.folder / "log").open("w") as log,
        subprocess.Popen([*command, *settings], cwd=postgres.folder, env={}, user=USER, stderr=log) as server,
    ):
        try:
            _wait_until_ready(postgres)
            yield
        finally:
            server.send_signal(signal.SIGINT)


def _wait_until_ready(postgres: Postgres) -> None:
    for _ in range(300):
        if subprocess.call([find_program("pg_isready"), "-q", "-Upostgres"], env=postgres.environment()) == 0:
            return
        time.sleep(0.1)
    raise SystemExit("PostgreSQL did not start")


def find_program(name: str) -> str:
    """Finds a program of Debian's newest version, or else on the PATH."""
    debian = sorted(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))
    found = str(debian[-1]) if debian else shutil.which(name)
    if not found:
        raise SystemExit(f"{name} is missing: install Debian's package postgresql, or put it on the PATH")
    return found
