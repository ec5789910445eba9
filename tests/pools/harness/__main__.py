"""Runs connection pools on real PostgreSQL while leases and tokens expire, leaders are killed and leases are revoked."""

import argparse
import os
import shlex
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from threading import Event

from database_roles import configure, create_role
from openbao_server import OpenBao, start_cluster, start_server
from pool_driver import Driver
from postgres_server import Postgres, start_postgres


@dataclass(frozen=True)
class Form:
    """A schedule. Times are in seconds, and `ttl` applies to both the lease and the token."""

    ttl: int
    lease_max_ttl: int
    token_max_ttl: int
    duration: int
    kills: int
    # A scheduled replacement may hide the first revocation. The second hits a new lease, so only `refresh` can help.
    revocations: int = 2
    is_timed: bool = False


# A replacement starts when a third of the TTL is left: 5 s of 15 s, which outlasts an election of 1 to 3 s.
FORMS = {
    "quick": Form(ttl=6, lease_max_ttl=8, token_max_ttl=10, duration=16, kills=0),
    # Here the token expires before the lease does.
    "long": Form(ttl=15, lease_max_ttl=40, token_max_ttl=28, duration=300, kills=12, revocations=3, is_timed=True),
}
# The limits of a recovery. The second is what fits into the first at `RETRY_PAUSE`.
RECOVERY_SECONDS, RECOVERY_FAILURES = 2, 10
# The seconds until a killed node is restarted.
DOWNTIME = 6
# The seconds between the starts of two drivers.
STAGGER = 2


def run_load(openbao: OpenBao, drivers: list[Driver], form: Form) -> list[float]:
    """Runs queries for the form's duration, and kills leaders meanwhile. Returns the Unix times of the kills."""
    end, kills = Event(), []
    with ThreadPoolExecutor(len(drivers)) as threads:
        for driver, error in zip(drivers, threads.map(lambda it: it.batch("query"), drivers), strict=True):
            if error:
                raise SystemExit(f"{driver.name}: the first query failed: {error}")
        start, loads = time.monotonic(), [threads.submit(driver.load, end) for driver in drivers]

        def sleep_until(seconds: float) -> None:
            time.sleep(max(0, start + seconds - time.monotonic()))

        try:
            for number in range(form.kills):
                sleep_until(form.ttl / 2 + number * form.duration / form.kills)
                openbao.kill_leader()
                kills.append(time.time())
                print(f"{time.strftime('%X')} killed leader {number + 1} of {form.kills}", file=sys.stderr)
                time.sleep(DOWNTIME)
                openbao.repair()
            sleep_until(form.duration)
        finally:
            end.set()
        for load in loads:
            load.result()
    return kills


def run_revocations(openbao: OpenBao, drivers: list[Driver], form: Form) -> None:
    def revoke(driver: Driver) -> None:
        for _ in range(form.revocations):
            openbao.request("POST", f"sys/leases/revoke-prefix/database/creds/{driver.role}", sync=True)
            driver.recover()
        driver.close()

    with ThreadPoolExecutor(len(drivers)) as threads:
        list(threads.map(revoke, drivers))


def check_pool(driver: Driver, form: Form) -> list[str]:
    """Prints a pool's figures, and returns its problems."""
    recoveries = ", ".join(f"{it.seconds:.2f} s ({it.failures} failed)" for it in driver.recoveries)
    print(f"{driver.name:18} {driver.batches:7} {driver.failures:6} {len(driver.users):5} {driver.longest:6.1f} s  {recoveries}")
    lifetimes = form.duration // min(form.lease_max_ttl, form.token_max_ttl)
    problems = {
        "queries failed": driver.failures > 0,
        "it had too few users for its TTLs": len(driver.users) < lifetimes + form.revocations,
        "too many queries failed after a revocation": any(it.failures > RECOVERY_FAILURES for it in driver.recoveries),
        "it recovered too slowly": form.is_timed and any(it.seconds > RECOVERY_SECONDS for it in driver.recoveries),
    }
    return [f"{driver.name}: {problem}" for problem, is_found in problems.items() if is_found]


def check_users(openbao: OpenBao, postgres: Postgres, drivers: list[Driver], kills: list[float]) -> list[str]:
    """Checks that closing dropped every user that a pool had, and that the orphans expire."""

    def users() -> set[str]:
        return set(postgres.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%'"))

    left = users()
    used = left & set().union(*(driver.users for driver in drivers))
    print(f"\nusers left after closing: {len(used)} that a pool had used, {len(left - used)} orphans")
    problems = [f"{user} was not revoked on close" for user in used]
    for _ in range(60):
        if not any(openbao.request("LIST", f"sys/leases/lookup/database/creds/{it.role}/") for it in drivers):
            break
        time.sleep(1)
    else:
        problems.append("some leases did not expire")
    for user in users() - used:
        # OpenBao creates the user before it stores the lease. A name ends with the time of its creation.
        if any(abs(int(user.rsplit("-", 1)[1]) - kill) < DOWNTIME / 2 for kill in kills):
            print(f"{user} has no lease: its leader was killed before it stored one")
        else:
            problems.append(f"{user} is left after all leases have expired")
    return problems


def run(form: Form, commands: dict[str, list[str]]) -> list[str]:
    """Returns the problems that it found."""
    with ExitStack() as stack:
        postgres = stack.enter_context(start_postgres())
        openbao = stack.enter_context(start_cluster() if form.kills else start_server())
        configure(openbao, postgres)
        drivers = []
        for number, (name, command) in enumerate(commands.items()):
            # Stagger the pools, so that some renewal or replacement is due during each election.
            time.sleep(STAGGER if number else 0)
            role = f"pool{number}"
            login = create_role(openbao, role, form.ttl, form.lease_max_ttl, form.token_max_ttl)
            drivers.append(Driver(name, role, command, os.environ | postgres.environment() | login))
            stack.callback(drivers[-1].kill)
        kills = run_load(openbao, drivers, form)
        run_revocations(openbao, drivers, form)
        print(f"\n{form}\n\n{'pool':18} batches failed users  longest  recovery from a revocation")
        problems = [problem for driver in drivers for problem in check_pool(driver, form)]
        return problems + check_users(openbao, postgres, drivers, kills)


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/pools/harness", description=__doc__)
    parser.add_argument("form", choices=FORMS)
    parser.add_argument("command", nargs="*", help="a driver's command, after --")
    parser.add_argument("--pool", nargs=2, action="append", default=[], metavar=("NAME", "COMMAND"), help="a named driver")
    arguments = parser.parse_args()
    commands = {name: shlex.split(command) for name, command in arguments.pool}
    if arguments.command:
        commands["driver"] = arguments.command
    if not commands:
        parser.error("name at least one driver")
    problems = run(FORMS[arguments.form], commands)
    print("\n".join(problems) or "pools: ok")
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
