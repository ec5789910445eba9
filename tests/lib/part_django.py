"""The `django` suites: the backend and examples/django on real PostgreSQL and a real OpenBao."""

from __future__ import annotations

import os
import shlex
import sys
from typing import TYPE_CHECKING

import built
import tools
from children import ROOT
from part_flow import BINDING, debug_package
from part_pools import install_postgres
from report import says

if TYPE_CHECKING:
    from report import Part

TESTS = ROOT / "tests" / "django"
HARNESS = ROOT / "tests" / "pools" / "harness"


def django(part: Part) -> None:
    """the Django backend, and its guide's commands under gunicorn across three replacements"""
    if env := _environment(part):
        # pytest-django is only for the guide's commands. Here it would block access to the database.
        plugins = ["-p", "no:cacheprovider", "-p", "no:django"]
        part.pytest("Django", [sys.executable, "-B", "-m", "pytest", "-q", *plugins, TESTS], env=env)


def django_pool(part: Part) -> None:
    """Django's pool in the scenarios of the suite pools: a lagging replica, denials, an idle pool and an outage"""
    if env := _environment(part):
        driver = shlex.join([sys.executable, "-B", str(TESTS / "django_driver.py")])
        scenario = [sys.executable, "-B", HARNESS / "behaviour.py", "--pool", "Django", driver]
        part.check("Django's pool behaves as the guide says", scenario, expect=says("behaviour: ok"), env=env)


def _environment(part: Part) -> dict[str, str] | None:
    install_postgres()
    tools.python_pip()
    if not part.check("tests/openbao/fetch", ["tests/openbao/fetch"]):
        return None
    packages = tools.python_packages(TESTS / "requirements.txt")
    pytest = tools.python_packages(BINDING / "tests" / "requirements-flow.txt")
    return {
        "PROGRAMS": str(built.programs("baokit-openbao")),
        "PATH": f"{packages / 'bin'}{os.pathsep}{os.environ['PATH']}",
        "PYTHONPATH": os.pathsep.join(map(str, [debug_package(), packages, pytest, HARNESS, TESTS])),
    }
