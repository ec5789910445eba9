"""The `rotation` suites. See tests/rotation."""

import os
import sys

import built
import tools
from children import ROOT
from part_flow import BINDING, debug_package
from report import Part, says

TESTS = ROOT / "tests" / "rotation"
PYTEST = [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"]


def rotation(part: Part) -> None:
    """rotations on PostgreSQL recover after outages, crashes and edits; the guide's job, in Python and with the command"""
    part.pytest("recovery and the guide", [*PYTEST, TESTS], env=_environment("baokit", "baokit-openbao"))


def rotation_long(part: Part) -> None:
    """eight jobs rotate alternating PostgreSQL users for 20 periods, while jobs and leaders are killed"""
    scenario = [sys.executable, "-B", TESTS / "many_periods.py"]
    title = "no rotation is early, and no login fails"
    part.check(title, scenario, expect=says("rotation-long: ok"), env=_environment("ha-cluster"), timeout=1800)


def oauth(part: Part) -> None:
    """six processes share an OAuth connection whose refresh tokens work once, while leaders are killed"""
    scenario = [sys.executable, "-B", TESTS / "oauth_leader_kills.py"]
    part.check("no spent token is sent", scenario, expect=says("oauth: ok"), env=_environment("ha-cluster"), timeout=900)


def rotation_histories(part: Part) -> None:
    """every history of a failed rotation, interventions and a recovery, on core's fake cluster"""
    test = "all_histories_have_only_accepted_losses"
    built.test(part, "baokit-core".__eq__, "--ignored", test, scope=built.CLIENT_SCOPE, timeout=3600)


def _environment(*programs: str) -> dict[str, str]:
    packages = [tools.python_packages(BINDING / "tests" / f"requirements-{name}.txt") for name in ("pools", "flow")]
    sources = [ROOT / "tests" / "pools" / "harness", ROOT / "examples" / "rotate-scheduled", ROOT / "examples" / "oauth-refresh"]
    return {
        "PROGRAMS": str(built.programs(*programs)),
        "PYTHONPATH": os.pathsep.join(map(str, [debug_package(), *packages, *sources])),
    }
