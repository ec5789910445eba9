"""Sends requests to the example's fat jar while its database user reaches `max_ttl` three times, then restarts it.

It imports the modules of tests/pools/harness, which must be on PYTHONPATH.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING
from urllib.request import ProxyHandler, Request, build_opener

from database_roles import POLICY, create_role
from ports import free_port
from spring_servers import jdbc_url, start_servers

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from openbao_server import OpenBao
    from postgres_server import Postgres

# A replacement starts when a third of the TTL is left, so a busy machine has 4 s for it.
TTL, MAX_TTL = 12, 15
# Spring Cloud Vault obtains its user early in the start, and must still have it when the start is complete.
COMPARISON_TTL, COMPARISON_MAX_TTL = 30, 90
REPLACEMENTS = 3
CLIENTS = 4
LIMIT = 600
SIGTERM_STATUS = 143
API_KEY = "marker-api-key"
USERS = "SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%'"


@dataclass(frozen=True)
class Application:
    port: int
    started_at: float

    def add_note(self) -> bool:
        request = Request(f"http://127.0.0.1:{self.port}/notes", b"text=hello", {"X-Api-Key": API_KEY})
        try:
            with build_opener(ProxyHandler({})).open(request, timeout=60) as response:
                return bool(response.read().isdigit())
        except OSError:
            return False

    def load(self, is_done: Callable[[], bool]) -> list[tuple[float, bool]]:
        """Returns each request's time since the start of the process, and whether it succeeded."""
        done = False

        def client() -> list[tuple[float, bool]]:
            results = []
            while not done:
                results.append((time.monotonic() - self.started_at, self.add_note()))
                time.sleep(0.05)
            return results

        with ThreadPoolExecutor(CLIENTS) as pool:
            clients = [pool.submit(client) for _ in range(CLIENTS)]
            try:
                wait_until(is_done, "the end of the load")
            finally:
                done = True
        return sorted(result for one in clients for result in one.result())


def wait_until(condition: Callable[[], bool], event: str) -> None:
    deadline = time.monotonic() + LIMIT
    while not condition():
        if time.monotonic() > deadline:
            raise SystemExit(f"timed out waiting for {event}")
        time.sleep(0.5)


def java(jar: str) -> list[str]:
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-jar", jar]


def server_variables(port: int) -> dict[str, str]:
    return {"PATH": os.environ["PATH"], "SERVER_ADDRESS": "127.0.0.1", "SERVER_PORT": str(port)}


@contextmanager
def start(jar: str, env: dict[str, str]) -> Iterator[Application]:
    """Starts the jar, and stops it with SIGTERM. Prints its log if anything fails."""
    port = free_port()
    with tempfile.NamedTemporaryFile() as file, open(file.name) as reader:
        with subprocess.Popen(java(jar), env=env | server_variables(port), stdout=file, stderr=file) as process:

            def log() -> str:
                reader.seek(0)
                return reader.read()

            try:
                application = Application(port, time.monotonic())
                wait_until(lambda: process.poll() is not None or "Started Application" in log(), "the start")
                if process.poll() is not None:
                    raise SystemExit("the application did not start")
                yield application
                process.terminate()
                if process.wait(LIMIT) != SIGTERM_STATUS:
                    raise SystemExit(f"the exit status after SIGTERM is {process.returncode}")
                if "marker-" in log():
                    raise SystemExit("the log has the API key")
            except BaseException:
                process.kill()
                print(log()[:30_000])
                raise


def prepare(openbao: OpenBao, postgres: Postgres, ttl: int, max_ttl: int) -> dict[str, str]:
    """Creates the example's secret and roles, and returns its variables. The token outlives the test."""
    login = create_role(openbao, "app", ttl, max_ttl, 3600)
    openbao.request("POST", "auth/pools/role/app", token_ttl=3600)
    policy = POLICY.replace("ROLE", "app") + 'path "secret/data/my-app" { capabilities = ["read"] }'
    openbao.request("POST", "sys/policies/acl/app", policy=policy)
    openbao.request("POST", "secret/data/my-app", data={"notes.api-key": API_KEY})
    variables = {name: value for name, value in login.items() if name.startswith("OPENBAO_")}
    return variables | {"SPRING_DATASOURCE_URL": jdbc_url(postgres)}


def report(name: str, results: list[tuple[float, bool]], postgres: Postgres) -> int:
    """Prints the outcome of a load, and returns the number of failed requests."""
    failures = [at for at, succeeded in results if not succeeded]
    print(f"{name}: {len(failures)} of {len(results)} requests failed; database users that served: {count_users(postgres)}")
    if failures:
        later = sum(succeeded for at, succeeded in results if at > failures[0] + 1)
        print(f"{name}: the first failure came {failures[0]:.0f} s after launch; {later} requests succeeded afterwards")
    return len(failures)


def count_users(postgres: Postgres) -> int:
    return len(postgres.sql("SELECT DISTINCT database_user FROM note"))


def check(jar: str, env: dict[str, str], postgres: Postgres) -> None:
    def require_no_user() -> None:
        if left := postgres.sql(USERS):
            raise SystemExit(f"these users are left after SIGTERM: {left}")

    with start(jar, env) as application:
        if report("baokit", application.load(lambda: count_users(postgres) > REPLACEMENTS), postgres):
            raise SystemExit("requests failed")
    require_no_user()
    with start(jar, env) as application:
        if not application.add_note():
            raise SystemExit("a request failed after the second start")
    require_no_user()
    print("example: ok")


def check_refusal(jar: str) -> None:
    """Checks that the example on Boot 3 stops before it obtains a user or creates a table."""
    with start_servers() as (openbao, postgres):
        env = prepare(openbao, postgres, COMPARISON_TTL, COMPARISON_MAX_TTL) | server_variables(free_port())
        # An application that does start must exit too.
        env["SPRING_MAIN_WEB_APPLICATION_TYPE"] = "none"
        result = subprocess.run(java(jar), env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=LIMIT)
        if tables := postgres.sql("SELECT tablename, tableowner FROM pg_tables WHERE schemaname = 'public'"):
            raise SystemExit(f"the application created tables: {tables}")
        if postgres.count_logins("v-"):
            raise SystemExit("the application logged in to the database")
    if result.returncode != 1 or "baokit: the starter needs Spring Boot 4, but the application has 3." not in result.stdout:
        raise SystemExit(f"exit status {result.returncode}, without the expected analysis:\n{result.stdout}")
    print("refusal: ok")


def measure(name: str, jar: str) -> int:
    """Runs the load until three times `max_ttl` after launch, and returns the number of failed requests."""
    with start_servers() as (openbao, postgres):
        with start(jar, prepare(openbao, postgres, COMPARISON_TTL, COMPARISON_MAX_TTL)) as application:
            results = application.load(lambda: time.monotonic() > application.started_at + REPLACEMENTS * COMPARISON_MAX_TTL)
        return report(name, results, postgres)


def compare(jar: str, cloud_vault_jar: str) -> None:
    """Measures both applications at the same time, each on its own servers."""
    with ThreadPoolExecutor() as pool:
        failures, _ = pool.map(measure, ["baokit", "Spring Cloud Vault"], [jar, cloud_vault_jar])
    if failures:
        raise SystemExit("requests failed")
    print("comparison: ok")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cloud-vault", metavar="JAR", help="compares the example with this variant of it")
    parser.add_argument("--boot-3", action="store_true", help="checks that the jar, which has Boot 3, refuses to start")
    parser.add_argument("jar")
    arguments = parser.parse_args()
    if arguments.cloud_vault:
        compare(arguments.jar, arguments.cloud_vault)
    elif arguments.boot_3:
        check_refusal(arguments.jar)
    else:
        with start_servers() as (openbao, postgres):
            check(arguments.jar, prepare(openbao, postgres, TTL, MAX_TTL), postgres)


if __name__ == "__main__":
    main()
