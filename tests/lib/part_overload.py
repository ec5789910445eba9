#!/usr/bin/env python3
"""The `overload` suites, which run tests/overload. As a command, this file passes its arguments on to select cases."""

import sys

import needs
import part_flow
from children import ROOT
from report import Part, summary

NEEDS = "Linux OpenBao HAProxy strace"
LIMIT = 3600


def overload(part: Part) -> None:
    """100 to 150 clients beside hvac, on a node and behind HAProxy: audit stalls, disk stalls, and a simultaneous start"""
    _run(part, [])


def overload_short(part: Part) -> None:
    """100 clients on a node whose audit device stalls for 3 s"""
    _run(part, ["--case", "audit-3", "--on", "node", "--client", "baokit"])


def _selected(part: Part) -> None:
    """the selected cases"""
    _run(part, sys.argv[1:])


def _run(part: Part, arguments: list[str]) -> None:
    path = f"{part_flow.with_hvac_and_fastapi()['PYTHONPATH']}:{ROOT / 'tests' / 'lib'}"
    command = [sys.executable, "-B", "tests/overload/incidents.py", *arguments]
    part.check("every figure is within its limit", command, timeout=LIMIT, env={"PYTHONPATH": path})


if __name__ == "__main__":
    selection = Part("overload")
    selection.run(_selected, [needs.INSTALL[need] for need in NEEDS.split()])
    sys.exit(summary([selection]))
