"""Checks that every pool has the behaviour that docs/guide/database.md describes, and runs the migration recipes."""

import argparse
import os
import shlex
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from database_roles import configure, create_role
from openbao_server import OpenBao, start_server
from pool_driver import PAUSE, TIMEOUT, Driver
from postgres_server import Postgres, start_postgres, start_replica

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

# All times are in seconds.
LAG, POOL_TIMEOUT, ROTATION_PERIOD, HOUR = 2, 8, 10, 3600
# A user is replaced when a third of its TTL is left. That must outlast the lag, and a batch, which holds its first
# connection while it waits for the second. Otherwise a slow login lets OpenBao drop the first connection's user.
TTL = 3 * POOL_TIMEOUT
# Well above the pool's timeout, and below the client's deadline of 30 s.
OUTAGE_LIMIT = 22
# A pool may also fill up, and log in for an ownership check.
DENIALS, MAX_LOGINS = 30, 12
# On a busy machine, a user may be replaced before the first query, or the replica may fall further behind.
MAX_UNUSED_USERS = 2
# A static role's password expires in the client 5 s after its TTL.
ROTATION_DELAY = 5
# Long enough for a pool's maintenance, which runs twice a second, to open a spare connection on a busy machine.
SPARE_DELAY = 3


@dataclass(frozen=True)
class Servers:
    openbao: OpenBao
    primary: Postgres
    replica: Postgres

    def users(self, role: str) -> set[str]:
        return set(self.primary.sql(f"SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%-{role}-%'"))


def require(condition: object, problem: str) -> None:
    if not condition:
        raise SystemExit(problem)


def wait_until(condition: Callable[[], object], seconds: float, problem: str) -> None:
    deadline = time.monotonic() + seconds
    while not condition():
        require(time.monotonic() < deadline, problem)
        time.sleep(1)


def succeed(driver: Driver, command: str) -> None:
    error = driver.batch(command)
    require(not error, f"{command} failed: {error}")


def warm_up(driver: Driver) -> None:
    """Waits for the first result. While all drivers start, a login may exceed the pool's timeout."""
    deadline = time.monotonic() + TIMEOUT
    while error := driver.batch("query"):
        require(time.monotonic() < deadline, f"no query succeeded: {error}")
        time.sleep(1)


def lagging_replica(servers: Servers, driver: Driver) -> None:
    """A replacement causes no error, and the pool waits for a new user instead of creating more."""
    warm_up(driver)
    deadline = time.monotonic() + TIMEOUT
    while len(driver.users) < 2:
        require(time.monotonic() < deadline, "the user was never replaced")
        driver.batches += 1
        succeed(driver, "reconnect" if driver.batches % 5 == 0 else "query")
        time.sleep(2 * PAUSE)
    succeed(driver, "reconnect")
    unused = servers.users(driver.role) - driver.users
    require(len(unused) <= MAX_UNUSED_USERS, f"it created {len(unused)} users that it never used")
    driver.close()


def denials(servers: Servers, driver: Driver) -> None:
    """Statements that row-level security rejects cause no logins."""
    before = servers.primary.count_logins(rf"v-\S*-{driver.role}-")
    for _ in range(DENIALS):
        error = driver.batch("insert")
        require("row-level security" in str(error), f"expected a denial, but got {error}")
    logins = servers.primary.count_logins(rf"v-\S*-{driver.role}-") - before
    require(logins <= MAX_LOGINS, f"{DENIALS} denials caused {logins} logins")


def owned_table(servers: Servers, driver: Driver, log: Path) -> None:
    """A user that owns a table causes a warning."""
    (user,) = driver.users
    servers.primary.sql(f'CREATE TABLE {driver.role} (); ALTER TABLE {driver.role} OWNER TO "{user}"')

    def has_warned() -> bool:
        # An event loop may only run during a batch.
        succeed(driver, "query")
        return f'REASSIGN OWNED BY "{user}"' in log.read_text()

    wait_until(has_warned, 2 * TIMEOUT, "it didn't warn")


def with_one_user(servers: Servers, role: str, command: list[str]) -> None:
    """Runs the checks that need no replacement, on a user that outlasts them."""
    env = os.environ | servers.primary.environment() | create_role(servers.openbao, role, HOUR, HOUR, HOUR)
    with tempfile.NamedTemporaryFile("a") as log, ExitStack() as stack:
        driver = Driver(role, role, command, env, POOL_TIMEOUT, log)
        stack.callback(driver.kill)
        warm_up(driver)
        owned_table(servers, driver, Path(log.name))
        denials(servers, driver)


def idle_pool(servers: Servers, driver: Driver) -> None:
    """An idle pool closes the sessions of an expired user, and survives their termination."""
    succeed(driver, "query")
    sessions = f"FROM pg_stat_activity WHERE usename LIKE 'v-%-{driver.role}-%'"
    # The view has no name for a dropped user, so follow the process IDs.
    processes = ",".join(["0", *servers.primary.sql(f"SELECT pid {sessions}")])
    remaining = f"SELECT pid FROM pg_stat_activity WHERE pid IN ({processes})"
    wait_until(lambda: not servers.primary.sql(remaining), 2 * TTL, "the sessions of an expired user stayed open")
    succeed(driver, "query")
    servers.primary.sql(f"SELECT pg_terminate_backend(pid) {sessions}")
    wait_until(lambda: not driver.batch("query"), OUTAGE_LIMIT, "it didn't recover from terminated sessions")


def frozen(servers: Servers, driver: Driver) -> None:
    """The first query succeeds after a freeze that outlasts the lease, as on Lambda or a laptop."""
    succeed(driver, "query")
    # sqlx needs an idle connection after the freeze, and the last batch's connections may not be idle yet.
    time.sleep(SPARE_DELAY)
    succeed(driver, "query")
    driver.freeze()
    wait_until(lambda: not servers.users(driver.role), 2 * TTL, "its user wasn't dropped")
    succeed(driver, "query")


def outage(servers: Servers, driver: Driver) -> None:
    """Without a valid user, a checkout fails with the pool's own timeout and error type."""
    for user in servers.users(driver.role):
        servers.primary.sql(f"""ALTER ROLE "{user}" VALID UNTIL '2000-01-01'""")
    # The first batches use up the open connections.
    for _ in range(4):
        start = time.monotonic()
        if error := driver.batch("reconnect"):
            seconds = time.monotonic() - start
            require(seconds < OUTAGE_LIMIT, f"the checkout took {seconds:.0f} s")
            require(error.startswith("error pool "), f"the error isn't the pool's own: {error}")
            return
    raise SystemExit("an expired user could log in")


def static_role(driver: Driver, expiry: float) -> None:
    """The last password keeps working after the rotation that a sealed OpenBao missed."""
    time.sleep(max(0, expiry - time.monotonic()))
    for _ in range(2):
        succeed(driver, "reconnect")


def run_script(servers: Servers, role: str, command: list[str], *, is_migration: bool) -> None:
    """Runs a program, twice if it is a migration. It must leave no user behind."""
    env = os.environ | servers.primary.environment() | create_role(servers.openbao, role, HOUR, HOUR, HOUR)
    if is_migration:
        env["PGDATABASE"] = role
    for _ in range(2 if is_migration else 1):
        status = subprocess.call(command, env=env, timeout=TIMEOUT)
        require(status == 0, f"it exited with {status}")
        wait_until(lambda: not servers.users(role[:8]), OUTAGE_LIMIT, "its user wasn't dropped")
        if is_migration:
            owner = servers.primary.sql(f"SELECT tableowner FROM pg_tables WHERE tablename = '{role}_orders'", role)
            require(owner == ["app"], f"its table has the owner {owner}")


def seal(openbao: OpenBao) -> float:
    """Seals OpenBao once the clients have had time to read the static role's password. Returns when that expires."""

    def ttl() -> int:
        return int(openbao.request("GET", "database/static-creds/fixed")["ttl"])

    wait_until(lambda: 1 < ttl() <= ROTATION_PERIOD - 5, TIMEOUT, "the static role isn't rotated")
    expiry = time.monotonic() + ttl() + ROTATION_DELAY + 1
    openbao.request("POST", "sys/seal")
    return expiry


class Scenario:
    """Runs the checks of all pools concurrently, and collects their problems."""

    def __init__(self, servers: Servers, stack: ExitStack) -> None:
        self.problems: list[str] = []
        self._servers, self._stack = servers, stack

    def run(self, pools: dict[str, list[str]], migrations: dict[str, list[str]], scripts: dict[str, list[str]]) -> None:
        servers = self._servers
        # Create all roles first: a driver's first user ages from the moment that it starts.
        groups = [
            self._prepare(pools, "lag", servers.replica, TTL),
            self._prepare(pools, "idle", servers.primary, TTL),
            self._prepare(pools, "fixed", servers.primary, HOUR, POOL_URI="openbao+database://database/static-creds/fixed"),
        ]
        lagging, dynamic, static = ([start() for start in group] for group in groups)

        def on_primary(driver: Driver) -> None:
            warm_up(driver)
            idle_pool(servers, driver)
            frozen(servers, driver)

        with self._concurrently() as check:
            for first, second, third in zip(lagging, dynamic, static, strict=True):
                check(f"{first.name}, lagging replica", lagging_replica, servers, first)
                check(f"{second.name}, idle pool and freeze", on_primary, second)
                check(f"{third.name}, first query", warm_up, third)
            for number, (name, command) in enumerate(pools.items()):
                check(f"{name}, owned table and denials", with_one_user, servers, f"owner{number}", command)
            for name, command in (migrations | scripts).items():
                check(name, run_script, servers, name, command, is_migration=name in migrations)
        if not pools:
            return
        expiry = seal(servers.openbao)
        with self._concurrently() as check:
            for first, second in zip(dynamic, static, strict=True):
                check(f"{first.name}, outage", outage, servers, first)
                check(f"{second.name}, static role while sealed", static_role, second, expiry)

    def _prepare(
        self, pools: dict[str, list[str]], prefix: str, postgres: Postgres, ttl: int, **more: str
    ) -> list[Callable[[], Driver]]:
        """Creates a role for each pool, and returns the functions that start their drivers."""
        starts: list[Callable[[], Driver]] = []
        for number, (name, command) in enumerate(pools.items()):
            role = f"{prefix}{number}"
            env = os.environ | postgres.environment() | create_role(self._servers.openbao, role, ttl, ttl, HOUR) | more
            starts.append(partial(self._start, name, role, command, env))
        return starts

    def _start(self, name: str, role: str, command: list[str], env: dict[str, str]) -> Driver:
        driver = Driver(name, role, command, env, POOL_TIMEOUT)
        self._stack.callback(driver.kill)
        return driver

    @contextmanager
    def _concurrently(self) -> Iterator[Callable[..., None]]:
        start = time.monotonic()
        with ThreadPoolExecutor(64) as threads:
            checks = []

            def check(title: str, function: Callable[..., None], /, *arguments: object, **options: object) -> None:
                checks.append((title, threads.submit(function, *arguments, **options)))

            yield check
        self.problems += [f"{title}: {future.exception()!r}" for title, future in checks if future.exception()]
        print(f"{len(checks)} checks in {time.monotonic() - start:.0f} s", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    for flag, text in {"pool": "a driver", "migration": "a program that creates NAME_orders", "script": "a test"}.items():
        parser.add_argument(f"--{flag}", nargs=2, action="append", default=[], metavar=("NAME", "COMMAND"), help=text)
    given = parser.parse_args()
    commands = [{name: shlex.split(command) for name, command in it} for it in (given.pool, given.migration, given.script)]
    with ExitStack() as stack:
        primary, openbao = stack.enter_context(start_postgres()), stack.enter_context(start_server())
        configure(openbao, primary)
        for name, _ in given.migration:
            # Flyway needs an empty schema.
            primary.sql(f"CREATE DATABASE {name} OWNER app")
        primary.sql("CREATE ROLE fixed LOGIN IN ROLE app")
        role = {"db_name": "postgres", "username": "fixed", "rotation_period": ROTATION_PERIOD}
        openbao.request("POST", "database/static-roles/fixed", **role)
        scenario = Scenario(Servers(openbao, primary, stack.enter_context(start_replica(primary, LAG))), stack)
        scenario.run(*commands)
    print("\n".join(scenario.problems) or "behaviour: ok")
    return int(bool(scenario.problems))


if __name__ == "__main__":
    sys.exit(main())
