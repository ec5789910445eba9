"""The suite `coverage`: which lines of core its own tests and the simulator run."""

import os

import built
import tools
from children import ROOT
from part_rust import WORKLOADS
from report import Part

REPORT = ROOT / "target" / "coverage"
# Other suites test the rest, such as the calls to a Secrets API, DPoP and the engines that need a real server.
MIN_LINES_PERCENT = 85
# The service and the test host are in core's folder too, but have their own tests.
OTHER_FILES = r"/(core/(service|testing|tests)|tests|bindings)/"


def coverage(part: Part) -> None:
    """the lines of core that its own tests and the simulator run; writes a report to target/coverage"""
    tools.rustup_component("llvm-tools", ["sh", "-c", 'ls "$(rustc --print target-libdir)/../bin/llvm-cov"'])
    env = {"PATH": f"{tools.crate('cargo-llvm-cov').parent}{os.pathsep}{os.environ['PATH']}"}
    tool = ["cargo", "llvm-cov"]
    packages = ["-p", "baokit-core", "-p", "simulation", "--locked"]
    part.require("remove earlier measurements", [*tool, "clean", "--workspace"], env=env)
    tests = [*tool, "--no-report", *packages, "--tests", "--", "--skip", "tests::seeds", "--skip", "tests::leases"]
    part.require("the tests", tests, env=env, timeout=built.LIMIT)
    for title, options in WORKLOADS.items():
        simulation = [*tool, "run", "--no-report", "-p", "simulation", "--locked", "--", "--seeds", "300", *options]
        part.require(title, simulation, env=env, timeout=built.LIMIT)
    report = [*tool, "report", "--ignore-filename-regex", OTHER_FILES]
    part.check("the report", [*report, "--html", "--output-dir", REPORT], env=env)
    part.check(f"at least {MIN_LINES_PERCENT}% of the lines", [*report, f"--fail-under-lines={MIN_LINES_PERCENT}"], env=env)
