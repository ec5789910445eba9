"""Checks the GitHub workflows: their syntax, and that their jobs run every suite."""

from __future__ import annotations

import re
import sys
from typing import TYPE_CHECKING

import tools
from children import ROOT, CannotRun, run

if TYPE_CHECKING:
    from report import Part

FOLDER = ROOT / ".github" / "workflows"
# The suites and groups that each workflow must run.
REQUIRED = {"test.yml": ("usual", "more", "msrv"), "nightly.yml": ("nightly",)}
GROUPS = ("quick", "usual", "more", "nightly", "release")
JOB = re.compile(r"^[^#\n]*(?:suites:|run: tests/run) ([\w .-]+)", re.MULTILINE)


def check(part: Part) -> None:
    """Validates the workflows against GitHub's schema, and compares their jobs with the groups of tests/run."""
    schema = [sys.executable, "-m", "check_jsonschema", "--builtin-schema", "vendor.github-workflows"]
    part.check("the GitHub workflows", [*schema, *FOLDER.glob("*.yml")], env={"PYTHONPATH": str(tools.python_tools())})
    suites = _suites()
    for file, names in REQUIRED.items():
        # Groups aren't expanded here, so the job for macOS doesn't stand in for those on Linux.
        listed = set(" ".join(JOB.findall((FOLDER / file).read_text())).split())
        missing = {suite for name in names for suite in suites[name]} - listed
        part.verdict(f"{file} runs every suite", missing and f"add these to a job: {', '.join(sorted(missing))}")
        part.verdict(f"{file} names only existing suites", ", ".join(sorted(listed - suites.keys())))


def _suites() -> dict[str, list[str]]:
    """Maps each argument of tests/run to the suites that it selects in CI, which runs more than a developer's machine."""
    status, text = run([sys.executable, "tests/run", "--help"], timeout=60, env={"CI": "true"}, quiet=True)
    rows = re.findall(r"^  (\S+) +(.+)$", text.rpartition("groups of them:")[2], re.MULTILINE)
    suites = {name: description.split(", ") if name in GROUPS else [name] for name, description in rows}
    if status != 0 or not suites.keys() >= set(GROUPS):
        raise CannotRun(f"`tests/run --help` doesn't list the groups {', '.join(GROUPS)}:\n{text}")
    return suites
