"""The `flow` suite: a new user's first steps with the Python client, against one real server.

The package is assembled from the source and the debug build. The `python` suite builds and tests the wheel.
"""

import functools
import shutil
import sys
import threading
from pathlib import Path

import built
import tools
from children import ROOT
from report import Part, says
from servers import launcher

BINDING = ROOT / "python"
_ASSEMBLING = threading.Lock()


def flow(part: Part) -> None:
    """the Python client on the dev server and on a real OpenBao"""
    folder = debug_package()
    pytest = [sys.executable, "-m", "pytest", "-q", "-p", "baokit._pytest", "-p", "no:cacheprovider", "tests/test_flow.py"]
    path = f"{folder}:{tools.python_packages(BINDING / 'tests' / 'requirements-flow.txt')}"
    part.pytest("the flow in Python", pytest, cwd=BINDING, env={**launcher(), "PYTHONPATH": path})
    if part.pattern:
        return
    command = [built.program("baokit-devserver"), sys.executable, "examples/quickstart.py"]
    part.check("examples/quickstart.py", command, env={"PYTHONPATH": str(folder)}, expect=says("rotated: version 1 -> 2"))


def with_hvac_and_fastapi() -> dict[str, str]:
    """Returns environment variables that put baokit, hvac and FastAPI on PYTHONPATH."""
    return {"PYTHONPATH": f"{debug_package()}:{tools.python_packages(BINDING / 'tests' / 'requirements-full.txt')}"}


def debug_package() -> Path:
    """Assembles the package once in a run, and returns the folder for PYTHONPATH."""
    with _ASSEMBLING:
        return _debug_package()


@functools.cache
def _debug_package() -> Path:
    """Cached, because cargo recompiles pyo3 after maturin."""
    library = built.module()
    folder: Path = ROOT / "target" / "python"
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(BINDING / "python", folder)
    shutil.copy(library, folder / "baokit" / "_baokit.abi3.so")
    return folder
