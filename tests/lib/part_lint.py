"""Runs each language's standard linter on the source and tests, and type-checks Python and JavaScript.

Files that predate these checks are listed in tests/lint/exempt.txt. Never add a new file to that list.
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
JAVA_FORMAT = "1.28.0"
JAVA_FOLDERS = ("bindings/spring-boot/", "examples/spring-boot/", "tests/spring/")


def new_files(*endings: str) -> list[str]:
    """Returns the non-exempt files with these extensions, whether committed or not. Skips symbolic links."""
    exempt = set((LINT / "exempt.txt").read_text().split())
    command = ["git", "ls-files", "--cached", "--others", "--exclude-standard", "--", *(f"*{it}" for it in endings)]
    _, text = run(command, timeout=60, quiet=True)
    names = [name for name in text.splitlines() if name not in exempt]
    return [name for name in names if (ROOT / name).exists() and not (ROOT / name).is_symlink()]


def python(part: Part) -> None:
    """Runs ruff on all non-exempt Python, and mypy on all of it except tests."""
    files = new_files(".py", ".pyi")
    folder = tools.python_tools()
    part.check("ruff", [folder / "bin" / "ruff", "check", "--no-cache", "--config", LINT / "ruff.toml", *files])
    source = [name for name in files if not name.rsplit("/", 1)[-1].startswith(("test_", "conftest"))]
    mypy = [sys.executable, "-m", "mypy", "--config-file", LINT / "mypy.ini", "--cache-dir", ROOT / "target" / "mypy"]
    # The benchmarks call functions that only Linux has.
    part.check("mypy", [*mypy, "--platform=linux", *source], env={"PYTHONPATH": str(folder)})


def others(part: Part) -> None:
    """biome, tsc, ktlint, google-java-format, gofmt and go vet for JavaScript, TypeScript, Kotlin, Java and Go"""
    files = new_files(".js", ".mjs", ".ts")
    modules = tools.node_tools()
    part.check("biome", [modules / ".bin" / "biome", "lint", "--config-path", LINT, *files])
    # Tests and examples import the built package, so they are compiled by the suites that run them.
    source = [name for name in files if "test" not in name and not name.startswith("examples/")]
    if source:
        tsc = [modules / ".bin" / "tsc", "--noEmit", "--strict", "--allowJs", "--checkJs", "--skipLibCheck"]
        target = ["--target", "esnext", "--module", "nodenext", "--lib", "esnext,dom", "--types", ""]
        _, text = run([*tsc, *target, *source], timeout=300, quiet=True)
        # Ignore errors in imported files, and imports of files that only exist in the built package.
        built = re.compile(r"TS2307: Cannot find module '[./]+/wasm/")
        errors = [line for line in text.splitlines() if line.startswith(tuple(source)) and not built.search(line)]
        part.verdict("tsc", "\n".join(errors))
    tools.system_package("mvn", "maven")
    kotlin = " ".join(str(ROOT / name) for name in new_files(".kt"))
    arguments = f"--relative --editorconfig={LINT / 'editorconfig'} {kotlin}"
    part.check("ktlint", [*MAVEN, "exec:exec", f"-Dktlint.args={arguments}"])
    _java(part)
    tools.go_module(tools.PORCUPINE)
    part.check("gofmt", ["gofmt", "-l", *new_files(".go")], expect=str.strip)
    part.check("go vet", ["go", "vet", "./..."], cwd=tools.PORCUPINE)


def _java(part: Part) -> None:
    """Checks the format of the Spring projects. The starter's build treats javac's warnings as errors."""
    folder = ROOT / "target" / "lint"
    artifact = f"-Dartifact=com.google.googlejavaformat:google-java-format:{JAVA_FORMAT}:jar:all-deps"
    copy = [*MAVEN, "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy", artifact, f"-DoutputDirectory={folder}"]
    jar = folder / f"google-java-format-{JAVA_FORMAT}-all-deps.jar"
    if jar.exists() or part.check("install google-java-format", copy):
        files = [name for name in new_files(".java") if name.startswith(JAVA_FOLDERS)]
        java = ["java", "-XX:TieredStopAtLevel=1", "-jar", jar]
        part.check("google-java-format", [*java, "--dry-run", "--set-exit-if-changed", *files])
