"""Runs an unmodified psql under `baokit run` with a leased user, while leaders are killed and the lease is replaced."""

import argparse
import os
import subprocess
import tempfile
import time
from pathlib import Path

from database_roles import configure, create_role
from openbao_server import OpenBao, start_cluster
from postgres_server import Postgres, find_program, start_postgres

# A replacement starts when a third of the TTL is left: 5 s of 15 s, which outlasts an election of 1 to 3 s.
TTL, LEASE_MAX_TTL, TOKEN_MAX_TTL = 15, 20, 24
# It fails as soon as its user is dropped.
SCRIPT = "SELECT current_user FROM items \\watch 0.1\n"
SIGTERM_STATUS = 143


def run(baokit: list[str], kills: int, openbao: OpenBao, postgres: Postgres, folder: Path) -> None:
    configure(openbao, postgres)
    login = create_role(openbao, "psql", TTL, LEASE_MAX_TTL, TOKEN_MAX_TTL)
    role = login.pop("POOL_URI")
    del login["TENANT_ALLOWED_MOUNTS"]
    references = {"PGUSER": f"{role}#username", "PGPASSWORD": f"{role}#password"}
    env = {"PATH": os.environ["PATH"], "HOME": str(folder)} | postgres.environment() | login | references
    script, rows = folder / "script.sql", folder / "rows"
    script.write_text(SCRIPT)
    command = [*baokit, "run", "--render-all", "--", find_program("psql"), "-XAt", "-vON_ERROR_STOP=1", f"-f{script}"]

    def users() -> set[str]:
        return set(rows.read_text().split())

    with rows.open("w") as output, subprocess.Popen(command, env=env, stdout=output) as process:

        def wait_for_users(count: int) -> None:
            for _ in range(1200):
                if process.poll() is not None:
                    raise SystemExit(f"psql exited with {process.returncode} after {len(users())} users")
                if len(users()) >= count:
                    return
                time.sleep(0.1)
            raise SystemExit(f"psql never ran as user number {count}")

        try:
            wait_for_users(1)
            for _ in range(kills):
                # The renewal is due during the election.
                time.sleep(TTL * 0.6)
                openbao.kill_leader()
                wait_for_users(len(users()) + 1)
                openbao.repair()
            wait_for_users(kills + 1)
        finally:
            process.terminate()
        if process.wait(60) != SIGTERM_STATUS:
            raise SystemExit(f"the exit status after SIGTERM is {process.returncode}")
    if left := users() & set(postgres.sql("SELECT rolname FROM pg_roles")):
        raise SystemExit(f"these users weren't revoked: {left}")
    print(f"{len(rows.read_text().split())} queries by {len(users())} users, across {kills} leader kills\npsql: ok")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--kills", type=int, default=1)
    parser.add_argument("baokit", nargs="+", help="the command to test, after --")
    arguments = parser.parse_args()
    with start_postgres() as postgres, start_cluster() as openbao, tempfile.TemporaryDirectory() as folder:
        run(arguments.baokit, arguments.kills, openbao, postgres, Path(folder))


if __name__ == "__main__":
    main()
