"""What each language's usual linter says of the source, tests included, and the types of Python and JavaScript.

Files that are older than these checks are listed in tests/lint/exempt.txt. A new file is never added to them.
"""

from __future__ import annotations

import re
import sys
from typing import TYPE_CHECKING

import tools
from children import ROOT, run

if TYPE_CHECKING:
    from report import Part

LINT = ROOT / "tests" / "lint"
MAVEN = ["mvn", "--batch-mode", "--quiet", "--no-transfer-progress", "-Dstyle.color=never", "--file", LINT]


def new_files(*endings: str) -> list[str]:
    """The files with these endings that are not exempt, committed or not."""
    exempt = set((LINT / "exempt.txt").read_text().split())
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "--", *(f"*{it}" for it in endings)]
    _, text = run(command, timeout=60, quiet=True)
    return [name for name in text.splitlines() if name not in exempt and (ROOT / name).exists()]


def python(part: Part) -> None:
    """ruff over all new Python, mypy over what is no test."""
    files = new_files(".py", ".pyi")
    folder = tools.python_tools()
    part.check("ruff", [folder / "bin" / "ruff", "check", "--no-cache", "--config", LINT / "ruff.toml", *files])
    source = [name for name in files if not name.rsplit("/", 1)[-1].startswith(("test_", "conftest"))]
    mypy = [sys.executable, "-m", "mypy", "--config-file", LINT / "mypy.ini", "--cache-dir", ROOT / "target" / "mypy"]
    part.check("mypy", [*mypy, *source], env={"PYTHONPATH": str(folder)})


def others(part: Part) -> None:
    """biome, tsc and ktlint for JavaScript, TypeScript and Kotlin"""
    files = new_files(".js", ".mjs", ".ts")
    programs = tools.node_tools()
    part.check("biome", [programs / ".bin" / "biome", "lint", "--config-path", LINT, *files])
    # What tests and examples import is there only once the package is built; they are compiled where they run.
    source = [name for name in files if "test" not in name and not name.startswith("examples/")]
    if source:
        tsc = [programs / ".bin" / "tsc", "--noEmit", "--strict", "--allowJs", "--checkJs", "--skipLibCheck"]
        target = ["--target", "esnext", "--module", "nodenext", "--lib", "esnext,dom", "--types", ""]
        _, text = run([*tsc, *target, *source], timeout=300, quiet=True)
        # It checks what they import as well, and misses what is made when the package is built.
        built = re.compile(r"TS2307: Cannot find module '[./]+/wasm/")
        wrong = [line for line in text.splitlines() if line.startswith(tuple(source)) and not built.search(line)]
        part.verdict("tsc", "\n".join(wrong))
    tools.system_package("mvn", "maven")
    kotlin = " ".join(str(ROOT / name) for name in new_files(".kt"))
    arguments = f"--relative --editorconfig={LINT / 'editorconfig'} {kotlin}"
    part.check("ktlint", [*MAVEN, "exec:exec", f"-Dktlint.args={arguments}"])
