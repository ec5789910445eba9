"""The suites on real PostgreSQL: rotation, leases, and each language's connection pool."""

import os
import shlex
import shutil
import sys
from pathlib import Path

import built
import commands
import jvm
import part_flow
import part_wasm
import repository
import servers
import tools
from children import ROOT
from report import Part, says

POOLS = ROOT / "tests" / "pools"


def postgres(part: Part) -> None:
    """rotates the password of a real PostgreSQL role; leases of such roles"""
    built.test(part, "rotate-postgres".__eq__)
    # The tests mostly wait for their leases.
    built.test(part, "pool-postgres".__eq__, "--test-threads=4")
    if part.pattern:
        return
    with servers.real_server() as url:
        commands.follow(part, {"OPENBAO_URL": url, "OPENBAO_TOKEN": "root"})


def pools(part: Part, *, is_long: bool = False) -> None:
    """connection pools in four languages: across replacements, on a lagging replica, and in an outage"""
    env = {"PROGRAMS": str(built.programs("ha-cluster", "baokit-openbao"))}
    python = _python()
    drivers = {
        "deadpool": [str(built.example("deadpool-driver"))],
        "sqlx": [str(built.example("sqlx-driver"))],
        "SQLAlchemy": [*python, "tests/pools/sqlalchemy_sync.py", "psycopg"],
        "SQLAlchemy pg8000": [*python, "tests/pools/sqlalchemy_sync.py", "pg8000"],
        "SQLAlchemy async": [*python, "tests/pools/sqlalchemy_async.py"],
        "pg": ["node", str(_pg_driver(part))],
        "HikariCP": [*_java(part, "hikari"), "tests/pools/hikari/Driver.java"],
    }
    migrations = {"alembic": [*python, "-m", "alembic", "-c", "tests/pools/migrations/alembic.ini", "upgrade", "head"]}
    if is_long:
        migrations["flyway"] = [*_java(part, "flyway"), str(POOLS / "flyway" / "Migrate.java"), str(POOLS / "flyway" / "sql")]
    scripts = {"lifecycle": [*python, "tests/pools/sqlalchemy_lifecycle.py"]}
    options = [*_options("--pool", drivers), *_options("--migration", migrations), *_options("--script", scripts)]
    scenario = [sys.executable, "-B", "tests/pools/harness/behaviour.py", *options]
    part.check("all pools behave as the guide says", scenario, expect=says("behaviour: ok"), env=env)
    ownership = [*_python(POOLS / "harness"), "tests/pools/sqlalchemy_ownership.py"]
    part.check("SQLAlchemy's create_all, and pool_pre_ping", ownership, expect=says("sqlalchemy: ok"), env=env)
    if is_long:
        harness = [sys.executable, "-B", "tests/pools/harness", "long", *_options("--pool", drivers)]
        part.check("no query fails, and no user is left", harness, expect=says("pools: ok"), env=env)


def pools_long(part: Part) -> None:
    """like pools, with Flyway, and under load while twelve leaders are killed and leases are revoked"""
    pools(part, is_long=True)


def mariadb(part: Part) -> None:
    """HikariCP and SQLAlchemy on MariaDB: across replacements, after a revocation, and in an outage"""
    hikari = shlex.join([*_java(part, "hikari"), "tests/pools/hikari/Driver.java"])
    sqlalchemy = shlex.join([*_python(), "tests/pools/sqlalchemy_sync.py"])
    # The JDBC driver requires TLS by default, which the test's server doesn't have.
    options = ["--pool", "HikariCP", "jdbc:mariadb://{database}?sslMode=disable", hikari]
    options += ["--pool", "SQLAlchemy", "mysql+pymysql://{database}", sqlalchemy]
    scenario = [sys.executable, "-B", "tests/pools/harness/mariadb.py", *options]
    part.check("both pools work", scenario, expect=says("mariadb: ok"), env={"PROGRAMS": str(built.programs("baokit-openbao"))})


def _python(*more: Path) -> list[str]:
    packages = tools.python_packages(ROOT / "python" / "tests" / "requirements-pools.txt")
    path = os.pathsep.join(map(str, [part_flow.debug_package(), packages, *more]))
    return ["env", f"PYTHONPATH={path}", sys.executable, "-B"]


def _pg_driver(part: Part) -> Path:
    """Puts the driver in a project that has the npm package and pg."""
    project = tools.target_folder() / "pools-js"
    shutil.rmtree(project, ignore_errors=True)
    (project / "node_modules").mkdir(parents=True)
    (project / "node_modules" / "baokit").symlink_to(part_wasm.package(part))
    (project / "node_modules" / "pg").symlink_to(ROOT / "wasm" / "node_modules" / "pg")
    return Path(shutil.copy(POOLS / "pg.mjs", project))


def _java(part: Part, project: str) -> list[str]:
    jvm.install_jar()
    return jvm.java(*jvm.class_path(part, POOLS / project, f"-Dbaokit.version={repository.version()}"))


def _options(flag: str, commands: dict[str, list[str]]) -> list[str]:
    return [word for name, command in commands.items() for word in (flag, name, shlex.join(command))]
