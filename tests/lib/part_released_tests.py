"""The suite `released-tests`. A test of the last release that fails on today's packages is a break, unless it is listed here."""

import re
import tempfile
from collections.abc import Sequence
from pathlib import Path

import built
import part_python
import part_wasm
import repository
from children import ROOT, run
from part_released import COMMIT
from report import COLOUR, PYTEST_FAILED, TAP_FAILED, Part
from servers import launcher

# The downloaded OpenBao binaries, which no commit contains.
SERVERS = "tests/openbao/.servers"
REWORDED = "it expects a message that has been reworded"
# The tests that must fail, each with its reason. Empty these when COMMIT changes.
PYTHON_EXCEPTIONS: dict[str, str] = {
    "tests/test_input.py::test_constructor_points_to_from_env": REWORDED,
    "tests/test_messages.py::test_common_errors_read_well_and_their_advice_works": REWORDED,
}
JAVASCRIPT_EXCEPTIONS: dict[str, str] = {
    "a client that doesn't read the variables says how to create one that does": REWORDED,
}


def released_tests(part: Part) -> None:
    """the last release's own Python and JavaScript tests, on today's packages"""
    with repository.unpacked(COMMIT) as name:
        Path(name, SERVERS).symlink_to(ROOT / SERVERS)
        _python(part, Path(name))
        _javascript(part, Path(name))


def _python(part: Part, release: Path) -> None:
    pytest = [part_python.installed(part), "-m", "pytest", "-q", "-p", "no:cacheprovider", "tests"]
    env = {**launcher(), "FLOW_SERVER": str(built.program("flow-server")), "VECTORS_REPORTS": str(release)}
    failed = _failures(part, "pytest", PYTEST_FAILED, pytest, cwd=release / "python", env=env)
    _compare(part, "Python", failed, PYTHON_EXCEPTIONS)


def _javascript(part: Part, release: Path) -> None:
    env = {
        **launcher(),
        "BAOKIT_TOOLS": str(part_wasm.FACE),
        "BAOKIT_DEVSERVER": str(built.program("baokit-devserver")),
        "BAOKIT_SECRETS_API": str(built.program("secrets-api")),
    }
    with tempfile.TemporaryDirectory() as name:
        project = Path(name)
        install = ["node", release / "wasm" / "tests" / "project.mjs", part_wasm.package(part), project]
        part.require("npm install of the tarball", install, timeout=part_wasm.INSTALL_LIMIT)
        (project / "node_modules" / "@opentelemetry").symlink_to(part_wasm.FACE / "node_modules" / "@opentelemetry")
        failed = set()
        for file in sorted(project.glob("*.test.mjs")):
            test = ["node", "--expose-gc", "--test-reporter=tap", file.name]
            failed |= _failures(part, file.name, TAP_FAILED, test, cwd=project, env=env)
    _compare(part, "JavaScript", failed, JAVASCRIPT_EXCEPTIONS)


def _failures(
    part: Part, title: str, pattern: re.Pattern[str], command: Sequence[object], *, cwd: Path, env: dict[str, str]
) -> set[str]:
    """Runs a harness, and returns the names of its failed tests, which `pattern` finds."""
    status, text = run(command, timeout=part_python.SUITE_LIMIT, cwd=cwd, env=env)
    failed = set(pattern.findall(COLOUR.sub("", text)))
    part.verdict(f"{title} has finished", status != int(bool(failed)) and f"exit status {status}")
    return failed


def _compare(part: Part, language: str, failed: set[str], exceptions: dict[str, str]) -> None:
    part.verdict(f"only the exceptions fail in {language}", "; ".join(sorted(failed - exceptions.keys())))
    part.verdict(f"every exception is needed in {language}", "; ".join(sorted(exceptions.keys() - failed)))
