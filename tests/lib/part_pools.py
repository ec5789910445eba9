"""The `pools` suites: each language's connection pool on real PostgreSQL and a real cluster."""

from __future__ import annotations

import shlex
import shutil
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import built
import pools_js
import pools_jvm
import pools_python
import tools
from report import says

if TYPE_CHECKING:
    from report import Part


def pools(part: Part) -> None:
    """connection pools in four languages: on a lagging replica, in an outage, and while three leaders are killed"""
    _run(part, "short")


def pools_long(part: Part) -> None:
    """like pools, with Flyway, twelve kills, and a time limit for recovering from a revocation"""
    _run(part, "long")


def has_postgres() -> bool:
    """Debian keeps the server's programs in a folder for each version, which is not on the PATH."""
    return bool(shutil.which("initdb")) or any(Path("/usr/lib/postgresql").glob("*/bin/initdb"))


def install_postgres() -> None:
    tools.system_package("PostgreSQL's initdb", "postgresql", has_postgres)


def _run(part: Part, form: str) -> None:
    install_postgres()
    tools.haproxy()
    tools.python_pip()
    if not part.check("tests/openbao/fetch", ["tests/openbao/fetch"]):
        return
    binaries = built.programs("ha-cluster", "baokit-openbao")
    build = ["cargo", "build", *built.WORKSPACE, *built.ANY_TEST, "--example", "deadpool-driver", "--example", "sqlx-driver"]
    if not part.check("build the Rust drivers", build, env=built.LINTED):
        return
    drivers = {name: [str(binaries / "examples" / f"{name}-driver")] for name in ("deadpool", "sqlx")}
    drivers |= pools_python.drivers(part) | pools_js.drivers(part) | pools_jvm.drivers(part)
    python, env = pools_python.python(), {"PROGRAMS": str(binaries)}
    migrations = {"alembic": [*python, "-m", "alembic", "-c", "tests/pools/migrations/alembic.ini", "upgrade", "head"]}
    if form == "long":
        migrations |= pools_jvm.migrations(part)
    scripts = {"lifecycle": [*python, "tests/pools/sqlalchemy_lifecycle.py"]}
    options = [*_options("--pool", drivers), *_options("--migration", migrations), *_options("--script", scripts)]
    scenario = [sys.executable, "-B", "tests/pools/harness/behaviour.py", *options]
    part.check("all pools behave as the guide says", scenario, expect=says("behaviour: ok"), env=env)
    harness = [sys.executable, "-B", "tests/pools/harness", form, *_options("--pool", drivers)]
    part.check("no query fails, and no user is left", harness, expect=says("pools: ok"), env=env)


def _options(flag: str, commands: dict[str, list[str]]) -> list[str]:
    return [word for name, command in commands.items() for word in (flag, name, shlex.join(command))]
