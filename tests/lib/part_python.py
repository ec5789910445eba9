"""The part python: the wheel as users get it, but compiled as the tests are, in a fraction of the time.

Builds it once, and installs it into a clean virtual environment in tests/.tools/python.
"""

import os
import shutil
import sys
import threading

import built
import tools
from children import ROOT, run
from servers import REPORTS, launcher, new_report

FACE = ROOT / "python"
INSTALL_LIMIT = 300
SUITE_LIMIT = 900
_ONE_AT_A_TIME, _installed = threading.Lock(), []


def python(part):
    """the wheel in a new environment"""
    new_report("python")
    new_report("python-asyncio")
    servers = {**launcher(), "FLOW_SERVER": str(built.program("flow-server")), "VECTORS_REPORTS": str(REPORTS)}
    wheel = _build(part)
    print(f"python: wheel {wheel.stat().st_size // 1024} KiB, {wheel.name}")
    if not part.pattern:
        _from_git(part)
    suite = [_environment(part, wheel), "-m", "pytest", "-q", "-p", "no:cacheprovider"]
    # -s: the figures that the tests print (memory, import time, Ctrl-C, vectors) are to be seen.
    part.pytest("the Python package", [*suite, "-s", "tests"], timeout=SUITE_LIMIT, cwd=FACE, env=servers)


def installed(part):
    """Returns the Python of an environment with the wheel and the tests' requirements."""
    if "python" in part.finished:
        return _folder() / "tests" / "bin" / "python"
    # Suites in two lanes share the environment, so only the first creates it.
    with _ONE_AT_A_TIME:
        if not _installed:
            _installed.append(_environment(part, _build(part)))
        return _installed[0]


def stubs(part, *arguments):
    """Runs python/stubs.py, which reuses the wheel's build."""
    with _ONE_AT_A_TIME:
        maturin, options = _maturin(part)
    command = [maturin.with_name("python"), FACE / "stubs.py", *arguments, *options]
    part.check("the Python type stubs", command, env={**built.LINTED, "MATURIN": str(maturin)})


def _folder():
    """tests/.tools/python, which git ignores."""
    tools.FOLDER.mkdir(exist_ok=True)
    (tools.FOLDER / ".gitignore").write_text("*\n")
    return tools.FOLDER / "python"


def _pip(program, *words):
    """pip for the environment of this Python. One of them has it, since it takes longer to install than all else."""
    own = _folder() / "build" / "bin" / "python"
    elsewhere = [] if program == own else ["--python", program]
    return [own, "-m", "pip", *elsewhere, "--disable-pip-version-check", "--quiet", *words]


def _requirements(program, file):
    return _pip(program, "install", "--require-hashes", "--only-binary=:all:", "-r", file)


def _maturin(part):
    """Installs maturin in an environment that holds nothing else. Returns it with its build options."""
    maturin = _folder() / "build" / "bin" / "maturin"
    if not maturin.exists() or f"maturin {_pinned('maturin')}" not in run([maturin, "--version"], timeout=30, quiet=True)[1]:
        part.require("an environment for maturin", [sys.executable, "-m", "venv", "--clear", maturin.parents[1]])
        part.require("maturin", _requirements(maturin.with_name("python"), FACE / "requirements-build.txt"), timeout=INSTALL_LIMIT)
    # Other features would recompile the client, and another interpreter would recompile pyo3.
    return maturin, ["--profile=dev", "--features", "tests,baokit/ring", "--locked", "--interpreter", sys.executable]


def _build(part):
    """Packs the wheel with maturin."""
    (maturin, options), wheels = _maturin(part), ROOT / "target" / "wheels"
    shutil.rmtree(wheels, ignore_errors=True)
    # `stubs` needs the symbols, and would otherwise compile the module again.
    part.require("maturin build", [maturin, "build", "--strip=false", "--manifest-path", FACE / "Cargo.toml", "--out", wheels, *options], env=built.LINTED)
    (wheel,) = wheels.glob("baokit-*.whl")
    part.verdict("the wheel is for every Python from 3.15 on", "-cp315-abi3-" not in wheel.name and wheel.name)
    return wheel


def _from_git(part):
    """pip accepts the form of a Git URL that the README shows. It compiles nothing for that."""
    program = _folder() / "build" / "bin" / "python"
    words = ["install", "--dry-run", "--no-deps", "--no-build-isolation", f"git+{ROOT.as_uri()}#subdirectory=python"]
    path = os.pathsep.join([str(program.parent), os.environ["PATH"]])
    part.check("pip takes a Git URL", [program, "-m", "pip", *words], timeout=INSTALL_LIMIT, env={"PATH": path})


def _pinned(name):
    lines = (FACE / "requirements-build.txt").read_text().splitlines()
    return next(line for line in lines if line.startswith(f"{name}==")).split("==")[1].split()[0]


def _environment(part, wheel):
    """A clean environment with the wheel and the tests' own needs; its Python."""
    program = _folder() / "tests" / "bin" / "python"
    steps = {
        "an environment for the tests": [sys.executable, "-m", "venv", "--without-pip", "--clear", program.parents[1]],
        "the tests' requirements": _requirements(program, FACE / "tests" / "requirements-full.txt"),
        "the wheel installs": _pip(program, "install", "--no-index", "--no-deps", wheel),
    }
    for title, command in steps.items():
        part.require(title, command, timeout=INSTALL_LIMIT)
    return program
