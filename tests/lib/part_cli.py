"""The suites of the `baokit` command."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import built
import part_pools
import part_python
import tools
from children import ROOT
from report import says

if TYPE_CHECKING:
    from pathlib import Path

    from report import Part


def cli(part: Part) -> None:
    """the `baokit` command, on the dev server and on a real OpenBao"""
    tools.require_linux("its tests use systemd, setsid and /proc")
    for binary, package in {"javac": "default-jdk-headless", "openssl": "openssl", "systemd-analyze": "systemd"}.items():
        tools.system_package(binary, package)
    tools.haproxy()
    env = {"NODE_PATH": str(tools.npm_packages("dotenv", ROOT / "cli" / "baokit" / "tests" / "dotenv"))}
    if _fetch(part):
        # The ignored tests are those that need these programs.
        built.test(part, "baokit-cli".__eq__, "--test-threads=6", "--include-ignored", env=env)


def psql(part: Part) -> None:
    """`baokit run` keeps psql working while the leader is killed, and psql and nginx across replacements"""
    binaries = built.programs("baokit", "baokit-openbao")
    _run_psql(part, binaries / "baokit", kills=1)
    script = [sys.executable, "-B", "tests/pools/harness/applications.py", binaries / "baokit", tools.nginx()]
    part.check("DATABASE_URL and nginx", script, expect=says("applications: ok"), env={"PROGRAMS": str(binaries)})


def wheel(part: Part) -> None:
    """like cli-psql, with the command of the installed wheel and five kills"""
    package = part_python._build(part, sys.executable)
    python = package and part_python._environment(part, "cli", sys.executable, package, "flow")
    if python:
        _run_psql(part, python.with_name("baokit"), kills=5)


def times(part: Part) -> None:
    """times `baokit read` and `baokit run` beside `bao kv get`, and checks that templates take linear time"""
    if _fetch(part) and part.check("the release build", ["cargo", "build", "--release", "--locked", "-p", "baokit-cli"]):
        binary = tools.target_folder() / "release" / "baokit"
        part.check("tests/bench/command.py", [sys.executable, "-B", "tests/bench/command.py", binary])
        part.check("tests/bench/template.py", [sys.executable, "-B", "tests/bench/template.py", binary])


def _run_psql(part: Part, baokit: Path, kills: int) -> None:
    part_pools.install_postgres()
    tools.haproxy()
    if _fetch(part):
        script = [sys.executable, "-B", "tests/pools/harness/psql.py", "--kills", kills, "--", baokit]
        env = {"PROGRAMS": str(built.programs("ha-cluster"))}
        part.check("psql with a leased user", script, expect=says("psql: ok"), env=env)


def _fetch(part: Part) -> bool:
    tools.python_pip()
    return bool(part.check("tests/openbao/fetch", ["tests/openbao/fetch"]))
