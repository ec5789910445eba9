"""The `rotation` suites. See tests/rotation."""

import os
import shutil
import sys
from pathlib import Path

import built
import downloads
import repository
import tools
from children import ROOT, CannotRun, run
from part_flow import BINDING, debug_package
from report import Part, says

TESTS = ROOT / "tests" / "rotation"
MIXED_VERSIONS = TESTS / "test_mixed_versions.py"
PYTEST = [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"]
# Version 0.7, the first with scheduled rotations.
OLD_COMMIT = "31710796"


def rotation(part: Part) -> None:
    """rotations on PostgreSQL recover after outages, crashes and edits; the guide's job, in Python and with the command"""
    pytest = [*PYTEST, TESTS, "--ignore", MIXED_VERSIONS]
    part.pytest("recovery and the guide", pytest, env=_environment("baokit", "baokit-openbao"))


def rotation_long(part: Part) -> None:
    """eight jobs rotate alternating PostgreSQL users for 20 periods, while jobs and leaders are killed"""
    scenario = [sys.executable, "-B", TESTS / "many_periods.py"]
    title = "no rotation is early, and no login fails"
    part.check(title, scenario, expect=says("rotation-long: ok"), env=_environment("ha-cluster"), timeout=1800)


def rotation_mixed(part: Part) -> None:
    """jobs of 0.7 and of this version share a PostgreSQL password; the old command is compiled first"""
    env = _environment("baokit", "baokit-openbao") | {"OLD_PROGRAMS": str(old_programs())}
    part.pytest("jobs of two versions", [*PYTEST, MIXED_VERSIONS], env=env)


def rotation_histories(part: Part) -> None:
    """every history of a failed rotation, interventions and a recovery, on core's fake cluster"""
    test = "all_histories_have_only_accepted_losses"
    built.test(part, "baokit-core".__eq__, "--ignored", test, scope=built.CLIENT_SCOPE, timeout=3600)


def old_programs() -> Path:
    """Returns a folder with the command and the Secrets API of 0.7, which are compiled on first use."""
    return downloads.cached(f"programs-{OLD_COMMIT}", [], _build_old_programs)


def _build_old_programs(folder: Path) -> None:
    with repository.unpacked(OLD_COMMIT) as source:
        command = ["cargo", "build", "--locked", "-p", "baokit-cli", "-p", "secrets-api", "--target-dir", "target"]
        if run(command, timeout=built.LIMIT, cwd=source)[0] != 0:
            raise CannotRun(f"the programs of commit {OLD_COMMIT} could not be built")
        for name in ("baokit", "secrets-api"):
            shutil.copy(Path(source) / "target" / "debug" / name, folder)


def _environment(*programs: str) -> dict[str, str]:
    packages = [tools.python_packages(BINDING / "tests" / f"requirements-{name}.txt") for name in ("pools", "flow")]
    sources = [ROOT / "tests" / "pools" / "harness", ROOT / "examples" / "rotate-scheduled"]
    return {
        "PROGRAMS": str(built.programs(*programs)),
        "PYTHONPATH": os.pathsep.join(map(str, [debug_package(), *packages, *sources])),
    }
