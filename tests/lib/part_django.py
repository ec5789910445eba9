"""The `django` suites: the backend and examples/django on real PostgreSQL and a real OpenBao."""

import os
import shlex
import sys

import built
import tools
from children import ROOT
from part_flow import BINDING, debug_package
from report import Part, says

TESTS = ROOT / "tests" / "frameworks" / "django"
HARNESS = ROOT / "tests" / "pools" / "harness"


def django(part: Part) -> None:
    """the Django backend, and its guide's commands under gunicorn across three replacements"""
    # pytest-django is only for the guide's commands. Here it would block access to the database.
    plugins = ["-p", "no:cacheprovider", "-p", "no:django"]
    part.pytest("Django", [sys.executable, "-B", "-m", "pytest", "-q", *plugins, TESTS], env=_environment())


def django_pool(part: Part) -> None:
    """Django's pool in the scenarios of the suite pools: a lagging replica, denials, an idle pool and an outage"""
    driver = shlex.join([sys.executable, "-B", str(TESTS / "django_driver.py")])
    scenario = [sys.executable, "-B", HARNESS / "behaviour.py", "--pool", "Django", driver]
    part.check("Django's pool behaves as the guide says", scenario, expect=says("behaviour: ok"), env=_environment())


def _environment() -> dict[str, str]:
    packages = tools.python_packages(TESTS / "requirements.txt")
    pytest = tools.python_packages(BINDING / "tests" / "requirements-flow.txt")
    return {
        "PROGRAMS": str(built.programs("baokit-openbao")),
        "PATH": f"{packages / 'bin'}{os.pathsep}{os.environ['PATH']}",
        "PYTHONPATH": os.pathsep.join(map(str, [debug_package(), packages, pytest, HARNESS, TESTS])),
    }
