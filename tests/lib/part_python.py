"""The part python: the wheel as users get it, but compiled as the tests are, in a fraction of the time.

Builds it once, then installs it into a clean virtual environment for each Python under test: the whole suite runs on
the newest; the flow and every operation, on the dev server and real ones, on the others. What is installed lies in
tests/.tools/python.
"""

import os
import shutil
import threading
from pathlib import Path

import built
import tools
from children import ROOT, CannotRun, run
from servers import REPORTS, launcher, new_report

FACE = ROOT / "python"
VERSIONS = ("3.10", "3.11", "3.12", "3.13", "3.14")
INSTALL_LIMIT = 300
SUITE_LIMIT = 900
OPERATIONS = [f"tests/test_{name}.py" for name in ("flow", "operations", "sys", "frames")]
_ONE_AT_A_TIME, _installed = threading.Lock(), []


def all_pythons(part):
    """like python, on every installed version from 3.10 on"""
    python(part, every_version=True)


def python(part, every_version=False):
    """the wheel in a new environment of the newest installed Python"""
    new_report("python")
    new_report("python-asyncio")
    interpreters = _interpreters()
    newest = max(interpreters, key=VERSIONS.index)
    if not every_version:
        interpreters = {newest: interpreters[newest]}
    servers = {**launcher(), "FLOW_SERVER": str(built.program("flow-server")), "VECTORS_REPORTS": str(REPORTS)}
    wheel = _build(part)
    print(f"python: wheel {wheel.stat().st_size // 1024} KiB, {wheel.name}")
    if not part.pattern:
        _from_git(part)
    for version, interpreter in interpreters.items():
        full = version == newest
        program = _environment(part, version, interpreter, wheel, "full" if full else "flow")
        suite = [program, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
        if not full:
            part.pytest(f"every operation on Python {version}", [*suite, *OPERATIONS], timeout=SUITE_LIMIT, cwd=FACE, env=servers)
            continue
        # -s: the figures that the tests print (memory, import time, Ctrl-C, vectors) are to be seen.
        part.pytest(f"everything on Python {version}", [*suite, "-s", "tests"], timeout=SUITE_LIMIT, cwd=FACE, env=servers)


def installed(part):
    """Returns the newest Python, in an environment with the wheel and the tests' requirements."""
    version, interpreter = _interpreters().popitem()
    if "python" in part.finished:
        return _folder() / version / "bin" / "python"
    # Suites in two lanes share the environment, so only the first creates it.
    with _ONE_AT_A_TIME:
        if not _installed:
            _installed.append(_environment(part, version, interpreter, _build(part), "full"))
        return _installed[0]


def stubs(part, *arguments):
    """Runs python/stubs.py, which reuses the wheel's build."""
    with _ONE_AT_A_TIME:
        maturin, options = _maturin(part)
    command = [maturin.with_name("python"), FACE / "stubs.py", *arguments, *options]
    part.check("the Python type stubs", command, env={**built.LINTED, "MATURIN": str(maturin)})


def _interpreters():
    """The Pythons of the machine: on the PATH, or installed by pyenv. Stand-ins that start none are passed over."""
    found = {}
    pyenv = Path(os.environ.get("PYENV_ROOT") or Path.home() / ".pyenv") / "versions"
    for version in VERSIONS:
        candidates = [shutil.which(f"python{version}"), *sorted(pyenv.glob(f"{version}*/bin/python3"), reverse=True)]
        for candidate in filter(None, candidates):
            probe = [candidate, "-c", "import ensurepip, sys, venv; print('%d.%d' % sys.version_info[:2])"]
            status, text = run(probe, timeout=30, quiet=True)
            if status == 0 and text.strip() == version:
                found[version] = candidate
                break
        else:
            print(f"Python {version} isn't installed: skipped", flush=True)
    if not found:
        raise CannotRun(f"install one of Python {', '.join(VERSIONS)} with the modules venv and ensurepip")
    return found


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
    _, interpreter = _interpreters().popitem()
    maturin = _folder() / "build" / "bin" / "maturin"
    if not maturin.exists() or f"maturin {_pinned('maturin')}" not in run([maturin, "--version"], timeout=30, quiet=True)[1]:
        part.require("an environment for maturin", [interpreter, "-m", "venv", "--clear", maturin.parents[1]])
        part.require("maturin", _requirements(maturin.with_name("python"), FACE / "requirements-build.txt"), timeout=INSTALL_LIMIT)
    # Other features would recompile the client, and another interpreter would recompile pyo3.
    return maturin, ["--profile=dev", "--features", "tests,baokit/ring", "--locked", "--interpreter", interpreter]


def _build(part):
    """Packs the wheel with maturin."""
    (maturin, options), wheels = _maturin(part), ROOT / "target" / "wheels"
    shutil.rmtree(wheels, ignore_errors=True)
    # `stubs` needs the symbols, and would otherwise compile the module again.
    part.require("maturin build", [maturin, "build", "--strip=false", "--manifest-path", FACE / "Cargo.toml", "--out", wheels, *options], env=built.LINTED)
    (wheel,) = wheels.glob("baokit-*.whl")
    part.verdict("the wheel is for every Python from 3.10 on", "-cp310-abi3-" not in wheel.name and wheel.name)
    return wheel


def _from_git(part):
    """An old pip and today's accept the form of a Git URL that the README shows. Neither compiles anything for that."""
    program, old = _folder() / "build" / "bin" / "python", _folder() / "old-pip"
    shutil.rmtree(old, ignore_errors=True)
    if not part.check("an old pip", [*_requirements(program, FACE / "tests" / "requirements-pip.txt"), "--target", old]):
        return
    words = ["install", "--dry-run", "--no-deps", "--no-build-isolation", f"git+{ROOT.as_uri()}#subdirectory=python"]
    path = os.pathsep.join([str(program.parent), os.environ["PATH"]])
    for title, env in {"an old pip": {"PYTHONPATH": str(old)}, "today's pip": {}}.items():
        part.check(f"{title} takes a Git URL", [program, "-m", "pip", *words], timeout=INSTALL_LIMIT, env={**env, "PATH": path})


def _pinned(name):
    lines = (FACE / "requirements-build.txt").read_text().splitlines()
    return next(line for line in lines if line.startswith(f"{name}==")).split("==")[1].split()[0]


def _environment(part, version, interpreter, wheel, needs):
    """A clean environment with the wheel and the tests' own needs; its Python."""
    program = _folder() / version / "bin" / "python"
    steps = {
        f"an environment of Python {version}": [interpreter, "-m", "venv", "--without-pip", "--clear", program.parents[1]],
        f"requirements on Python {version}": _requirements(program, FACE / "tests" / f"requirements-{needs}.txt"),
        f"the wheel on Python {version}": _pip(program, "install", "--no-index", "--no-deps", wheel),
    }
    for title, command in steps.items():
        part.require(title, command, timeout=INSTALL_LIMIT)
    return program
