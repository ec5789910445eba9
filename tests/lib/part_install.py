"""The `install` suite: the documented source installs, with the profiles and features that users get."""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

import built
import part_uniffi
import part_wasm
import tools
from children import ROOT
from report import says

if TYPE_CHECKING:
    from report import Part


def install(part: Part) -> None:
    """installs the Python, npm and Kotlin packages from source, and runs their quickstarts"""
    devserver = built.programs("baokit-devserver") / "baokit-devserver"
    rotated = says("rotated: version 1 -> 2")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        python = folder / "venv" / "bin" / "python"
        part.check("create a virtualenv", [sys.executable, "-m", "venv", folder / "venv"])
        if part.check("pip install ./python", [python, "-m", "pip", "install", "./python"]):
            part.check("examples/quickstart.py", [devserver, python, "examples/quickstart.py"], expect=rotated)
        if part_wasm.build(part, folder / "node_modules" / "baokit"):
            script = shutil.copy(ROOT / "examples" / "quickstart.mjs", folder)
            part.check("examples/quickstart.mjs", [devserver, "node", script], expect=rotated)
    tools.system_package("mvn", "maven")
    maven = {"MAVEN_OPTS": part_uniffi.REPOSITORY}
    if part.check("bindings/uniffi/build kotlin", ["bindings/uniffi/build", "kotlin"], env=maven):
        example = [devserver, "mvn", "--quiet", "--file", "examples/kotlin", "compile", "exec:java"]
        part.check("examples/kotlin", example, env=maven, expect=rotated)
