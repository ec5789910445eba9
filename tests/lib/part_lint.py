"""Runs each language's standard linter on the source and tests, and type-checks Python and JavaScript.

Files that predate these checks are listed in tests/lint/exempt.txt. Never add a new file to that list.
"""

import re
import sys

import downloads
import jvm
import repository
import tools
from children import ROOT, run
from report import Part

LINT = ROOT / "tests" / "lint"
EXEMPT = set((LINT / "exempt.txt").read_text().split())
MAVEN = ["mvn", "--batch-mode", "--quiet", "--no-transfer-progress", "-Dstyle.color=never", "--file", LINT]
BUILT_IMPORT = re.compile(r"TS2307: Cannot find module '[./]+/wasm/")
WORKFLOW_TOOLS = {"actionlint": "1.7.12", "shellcheck": "0.11.0", "zizmor": "1.23.1"}
JAVA_FORMAT = "com.google.googlejavaformat:google-java-format:1.28.0:jar:all-deps"
JAVA_FOLDERS = ("bindings/spring-boot/", "examples/spring-boot/", "tests/frameworks/spring/")


def new_files(*endings: str) -> list[str]:
    """Returns the non-exempt files with these extensions."""
    return [name for name in repository.files(*(f"*{it}" for it in endings)) if name not in EXEMPT]


def python(part: Part) -> None:
    """ruff on all Python, and mypy on all but its tests"""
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
    # Tests, examples and the site's scripts import built or installed packages, so the suites that run them check them.
    source = [name for name in files if "test" not in name and not name.startswith(("examples/", "site/"))]
    tsc = [modules / ".bin" / "tsc", "--noEmit", "--strict", "--allowJs", "--checkJs", "--skipLibCheck", "--pretty", "false"]
    target = ["--target", "esnext", "--module", "nodenext", "--lib", "esnext,dom", "--types", ""]
    part.verdict("tsc", _tsc_errors(*run([*tsc, *target, *source], timeout=300, quiet=True)))
    kotlin = " ".join(str(ROOT / name) for name in new_files(".kt"))
    arguments = f"--relative --editorconfig={LINT / 'editorconfig'} {kotlin}"
    part.check("ktlint", [*MAVEN, "exec:exec", f"-Dktlint.args={arguments}"])
    # The Spring Boot starter's build also treats javac's warnings as errors.
    java = [name for name in new_files(".java") if name.startswith(JAVA_FOLDERS)]
    formatter = ["java", *jvm.OPTIONS, "-jar", downloads.maven(JAVA_FORMAT)]
    part.check("google-java-format", [*formatter, "--dry-run", "--set-exit-if-changed", *java])
    part.check("gofmt", ["gofmt", "-l", *new_files(".go")], expect=str.strip)
    part.check("go vet", ["go", "vet", "./..."], cwd=tools.PORCUPINE)


def _tsc_errors(status: int | None, text: str) -> str:
    """Returns all that tsc printed, except errors in exempt files and imports of files that only the built package has."""
    exempt = tuple(f"{name}(" for name in EXEMPT)
    messages = [line for line in text.splitlines() if line[:1].strip()]
    # A syntax error (TS1xxx) counts in any file, because tsc then checks no types.
    errors = [it for it in messages if re.search(r"TS1\d{3}:", it) or not (it.startswith(exempt) or BUILT_IMPORT.search(it))]
    # The ignored errors explain status 2, but no other.
    return "\n".join(errors) or ("" if status == (2 if messages else 0) else f"exit status {status}")


def workflows(part: Part) -> None:
    """actionlint with ShellCheck, and zizmor, on the GitHub workflows; the tables that yield their jobs"""
    part.check("the table of suites", [sys.executable, "-B", "tests/lib/test_suites.py"])
    platforms = [sys.executable, "-B", "release/builder/test_platforms.py"]
    part.check("the release's platforms", platforms, env={"PYTHONPATH": str(ROOT / "tests" / "lib")})
    stamp = [sys.executable, "-B", "release/builder/test_stamp.py"]
    part.check("the release's READMEs", stamp, env={"PYTHONPATH": str(ROOT / "tests" / "lib")})
    actionlint, shellcheck, zizmor = (downloads.conda(f"{name}={version}") / name for name, version in WORKFLOW_TOOLS.items())
    part.check("actionlint", [actionlint, f"-shellcheck={shellcheck}", "-pyflakes="])
    part.check("zizmor", [zizmor, "--offline", "--no-progress", "--strict-collection", ".github"])
