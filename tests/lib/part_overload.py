#!/usr/bin/env python3
"""The `overload` suites, which run tests/overload. As a command, this file passes its arguments on to select cases."""

import os
import re
import sys

import built
import needs
import part_flow
from children import ROOT, run
from report import Part, summary

NEEDS = "Linux OpenBao HAProxy PostgreSQL strace"
LIMIT = 3600
COMMAND = [sys.executable, "-B", "tests/overload/incidents.py"]
VERDICT = re.compile(r"^(passed|failed|inconclusive): (.+)$", re.MULTILINE)
# The last line of the output, unless the command crashed or timed out.
FINISHED = re.compile(r"^cases: \d+ passed", re.MULTILINE)


def overload(part: Part) -> None:
    """25 to 150 clients beside hvac, in stalls and a simultaneous start: reads, `keep`, the cache and the Secrets API"""
    _run(part, [])


def overload_short(part: Part) -> None:
    """100 clients on a node whose audit device stalls for 3 s"""
    command = [*COMMAND, "--case", "audit-3", "--on", "node", "--client", "baokit"]
    part.check("every figure is within its limit", command, timeout=LIMIT, env=_environment())


def _selected(part: Part) -> None:
    """the selected cases"""
    _run(part, sys.argv[1:])


def _run(part: Part, arguments: list[str]) -> None:
    """Counts each case as a test, and an inconclusive one as skipped."""
    secrets_api = os.environ.get("SECRETS_API") or str(built.program("secrets-api"))
    baokit = os.environ.get("BAOKIT") or str(built.program("baokit"))
    env = {**_environment(), "SECRETS_API": secrets_api, "BAOKIT": baokit}
    status, text = run([*COMMAND, *arguments], timeout=LIMIT, env=env)
    for verdict, case in VERDICT.findall(text):
        if verdict == "inconclusive":
            part.skipped += 1
            part.reasons.append(f"{case}: inconclusive, because its control failed")
        else:
            part.verdict(case, verdict == "failed" and "a figure is outside its limit")
    if not FINISHED.search(text):
        part.verdict("every case ran", "it took too long" if status is None else f"exit status {status}")


def _environment() -> dict[str, str]:
    folders = [part_flow.with_hvac_and_fastapi()["PYTHONPATH"], ROOT / "tests" / "lib", ROOT / "tests" / "pools" / "harness"]
    return {"PYTHONPATH": os.pathsep.join(map(str, folders))}


if __name__ == "__main__":
    selection = Part("overload")
    # Installing PostgreSQL also starts a system service, and only one case needs it. That case says if it is missing.
    selection.run(_selected, [needs.INSTALL[need] for need in NEEDS.split() if need != "PostgreSQL"])
    sys.exit(summary([selection]))
