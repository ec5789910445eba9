"""The `flow` suite: a new user's first steps with the Python client, against one real server.

The package is assembled from the source and the debug build. The `python` suite builds and tests the wheel.
"""

from __future__ import annotations

import functools
import shutil
import sys
from typing import TYPE_CHECKING

import built
import tools
from children import ROOT
from real_server import launcher
from report import says

if TYPE_CHECKING:
    from pathlib import Path

    from report import Part

BINDING = ROOT / "python"


def flow(part: Part) -> None:
    """the Python client on the dev server and on a real OpenBao"""
    tools.python_pip()
    if not part.check("tests/openbao/fetch", ["tests/openbao/fetch", "2.7.2"]):
        return
    folder = debug_package()
    pytest = [sys.executable, "-m", "pytest", "-q", "-p", "baokit._pytest", "-p", "no:cacheprovider", "tests/test_flow.py"]
    path = f"{folder}:{tools.python_packages(BINDING / 'tests' / 'requirements-flow.txt')}"
    part.pytest("the flow in Python", pytest, cwd=BINDING, env={**launcher(), "PYTHONPATH": path})
    command = [built.programs("baokit-devserver") / "baokit-devserver", sys.executable, "examples/quickstart.py"]
    part.check("examples/quickstart.py", command, env={"PYTHONPATH": str(folder)}, expect=says("rotated: version 1 -> 2"))


def with_hvac_and_fastapi() -> dict[str, str]:
    """Returns environment variables that put baokit, hvac and FastAPI on PYTHONPATH."""
    return {"PYTHONPATH": f"{debug_package()}:{tools.python_packages(BINDING / 'tests' / 'requirements-full.txt')}"}


@functools.cache
def debug_package() -> Path:
    """Returns the debug package's folder. Cached, because cargo would recompile pyo3 after maturin has run."""
    return package(built.module())


def package(library: Path) -> Path:
    """Assembles the package from its source and `library`. Returns the folder to put on PYTHONPATH."""
    folder = ROOT / "target" / "python"
    shutil.rmtree(folder, ignore_errors=True)
    shutil.copytree(BINDING / "python", folder)
    shutil.copy(library, folder / "baokit" / "_baokit.abi3.so")
    return folder
