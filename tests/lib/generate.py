#!/usr/bin/env python3
"""Runs all generators of checked-in files. `--check` changes nothing, and fails if a file is stale."""

import argparse
import inspect
import os
import sys
from functools import partial

import built
import figures
import part_python
from children import ROOT
from report import Part, summary

LIST = ROOT / "tests" / "README.md"
MARK = "<!-- tests/generate writes the rest of this page -->\n"


def generate(part: Part, *, write: bool = True) -> None:
    """updates the generated files"""
    flags = [] if write else ["--check"]
    # The Python package doesn't compile while these are stale, so they come first.
    part.require("result types and error codes", [built.program("baokit-codegen"), *flags])
    test = partial(built.test, part, scope=built.CLIENT_SCOPE, env={"WRITE_TABLES": "1"} if write else {})
    test("baokit-docs".__eq__)
    test("baokit".__eq__, "doctor::tests::docs_list_all_checks")
    part_python.stubs(part, *flags)
    for name, text in [*figures.files(), (str(LIST.relative_to(ROOT)), _list_of_suites())]:
        if write:
            (ROOT / name).write_text(text)
        part.verdict(name, (ROOT / name).read_text() != text and "it is stale: run tests/generate")


def check(part: Part) -> None:
    """the generated files are up to date: `tests/generate --check`"""
    generate(part, write=False)


def _list_of_suites() -> str:
    # The table imports this module.
    from suites import GROUPS

    text = LIST.read_text().partition(MARK)[0] + MARK
    for group in ("usual", "more", "nightly", "release"):
        text += f"\n## `tests/run {group}`\n\n| suite | content | needs |\n|---|---|---|\n"
        for name, suite in GROUPS[group].items():
            code = os.path.relpath(inspect.getfile(suite.body), LIST.parent)
            text += f"| [`{name}`]({code}) | {suite.description} | {', '.join(suite.needs.split())} |\n"
    return text


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="tests/generate", description=__doc__)
    parser.add_argument("--check", action="store_true")
    part = Part("generated")
    part.run(check if parser.parse_args().check else generate)
    sys.exit(summary([part]))
