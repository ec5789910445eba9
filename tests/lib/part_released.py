"""The suite `released`: the last release's examples still compile and run, with today's packages and manifests.

Git supplies the programs. One that is still the same has its own suite, so only the others run. With `-k`, every program
whose name matches runs, changed or not. A block that quotes a file, or is marked as not run, isn't a whole program.
"""

import functools
import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

import built
import commands
import jvm
import pages
import part_flow
import part_guide
import part_wasm
import repository
from children import ROOT, CannotRun, output, run
from report import COLOUR, Part

# Version 0.11.
COMMIT = "a4fd4ca5"


class Break(NamedTuple):
    step: str
    """The changelog's upgrade step."""
    error: str
    """A part of the program's output that shows it failed for that reason."""


# The programs that must fail. A name is a path, or `PAGE, block N` as this suite prints it. Empty this when COMMIT changes.
EXCEPTIONS: dict[str, Break] = {}

FILES = [
    "examples/quickstart.py", "examples/quickstart.mjs", "examples/tasks/*.py", "examples/tasks/*.mjs",
    "examples/quickstart/*/*.rs", "examples/java/src/*/java/*.java", "examples/kotlin/src/main/kotlin/*.kt",
]
PACKAGE_READMES = ["python/README.md", "wasm/README.md"]
LANGUAGES = {".py": "python", ".mjs": "js", ".rs": "rust", ".java": "java", ".kt": "kotlin"}
# The secret that the package READMEs' first example writes, and that the others read.
README_SECRETS = {"app/api": {"token": "first-value"}}
LIMIT = 600

Command = list[str | Path]


class Program(NamedTuple):
    name: str
    file: Path
    """The source file or the page, relative to the checkout."""
    language: str
    code: str


def released(part: Part) -> None:
    """the last release's examples that differ from today's still compile and run"""
    with repository.unpacked(COMMIT) as name:
        check(part, Path(name), EXCEPTIONS)


def check(part: Part, release: Path, exceptions: dict[str, Break]) -> None:
    """Runs the programs in the folder `release` that differ from today's. Exactly the `exceptions` must fail."""
    old = list(programs(release))
    if part.pattern:
        selected = [program for program in old if part.pattern in program.name]
        Part.matches += len(selected)
    else:
        # A block may have moved within its page.
        current = {(program.file, program.code) for program in programs(ROOT)}
        selected = [program for program in old if (program.file, program.code) not in current]
        unused = ", ".join(sorted(exceptions.keys() - {program.name for program in selected}))
        title = f"{len(old)} programs of {COMMIT} compared; {len(selected)} differ and are run"
        part.verdict(title, unused and f"remove the exceptions that name none of them: {unused}")
    for program in selected:
        failure, text = _run(part, release, program)
        if expected := exceptions.get(program.name):
            other_cause = expected.error not in text and f"{failure}, but without {expected.error!r}"
            title = f"{program.name} needs its upgrade step ({expected.step})"
            part.verdict(title, other_cause if failure else "it works: remove the exception")
        else:
            advice = "keep it working, or add it to EXCEPTIONS in tests/lib/part_released.py with its upgrade step"
            part.verdict(program.name, failure and f"{failure}; {advice}")


def programs(tree: Path) -> Iterator[Program]:
    """Yields the example files of a checkout, and the Python and JavaScript blocks that its suites run."""
    for pattern in FILES:
        if not (sources := sorted(tree.glob(pattern))):
            raise CannotRun(f"{tree} has no {pattern}: update FILES in tests/lib/part_released.py")
        for source in sources:
            file = source.relative_to(tree)
            yield Program(str(file), file, LANGUAGES[file.suffix], source.read_text())
    for page in [*part_guide.example_pages(tree), *(tree / name for name in PACKAGE_READMES)]:
        file = page.relative_to(tree)
        for number, (mark, _, language, code) in enumerate(pages.BLOCK.findall(page.read_text()), 1):
            if language in ("python", "js") and not mark:
                yield Program(f"{file}, block {number}", file, language, code)


def _run(part: Part, release: Path, program: Program) -> tuple[str, str]:
    """Compiles and runs a program on its own server. Returns a failure message or an empty string, and the output."""
    env = part_flow.with_hvac_and_fastapi() if program.language == "python" else {}
    with commands.clone(part_wasm.package(part) if program.language == "js" else None) as folder:
        command: Command
        if program.language == "rust":
            command = [folder / "target" / "program"]
            status, text = run([*_rustc(program), release / program.file, "-o", *command], timeout=LIMIT)
            if status != 0:
                return "it doesn't compile", text
        elif program.language in ("java", "kotlin"):
            command = _maven(program, folder / "target" / "project")
        else:
            command = [*part_guide.save(folder, program.language, program.code)]
        with _server(part, release, program, folder) as (prefix, variables):
            status, text = run([*prefix, *command], timeout=LIMIT, cwd=folder, env=env | variables)
    if status != 0:
        return "it took too long" if status is None else f"exit status {status}", text
    return commands.check_output(pages.printed(program.code), COLOUR.sub("", text)), text


@contextmanager
def _server(part: Part, release: Path, program: Program, folder: Path) -> Iterator[tuple[Command, dict[str, str]]]:
    """Yields the command prefix and the variables that give a program the server that its page describes."""
    # Java's `EncryptField` is the task `encrypt_field`.
    task = re.sub(r"(?<=.)([A-Z])", r"_\1", program.file.stem).lower()
    if task in ("connect", *part_guide.ENGINE_TASKS):
        with part_guide.server_with_engines(part, folder, release) as root:
            yield [*part_guide.approle_login(release)] if task == "connect" else [], root
    elif str(program.file) in PACKAGE_READMES:
        (folder / "seed.json").write_text(json.dumps(README_SECRETS))
        yield [built.program("baokit"), "--dev", "--seed", folder / "seed.json", "dev-server"], {}
    else:
        yield [_devserver()], {}


@functools.cache
def _devserver() -> Path:
    return Path(built.program("baokit-devserver"))


def _maven(program: Program, project: Path) -> Command:
    """Creates a project of one source file and today's POM, and returns the command that compiles and runs it."""
    jvm.install_jar()
    example = Path("examples", program.language)
    source = project / program.file.relative_to(example)
    source.parent.mkdir(parents=True)
    source.write_text(program.code)
    pom = (ROOT / example / "pom.xml").read_text()
    (project / "pom.xml").write_text(pom.replace("<mainClass>Quickstart", f"<mainClass>{source.stem}"))
    goals = ["test"] if "test" in program.file.parts else ["compile", "exec:java"]
    return [*jvm.MAVEN, "--quiet", "--file", project, f"-Dbaokit.build={project / 'target'}", *goals]


def _rustc(program: Program) -> Command:
    """Returns the compiler's command line, without its files. A new Cargo project would recompile every dependency."""
    harness = ["--test"] if "tests" in program.file.parts else []
    return ["rustc", f"--edition={repository.version('edition')}", *harness, *_dependencies()]


@functools.cache
def _dependencies() -> list[str]:
    """Builds the dependencies of today's examples/quickstart, and returns the arguments that link them."""
    build = ["cargo", "build", *built.WORKSPACE, *built.ANY_TEST, "--bin=quickstart", "--message-format=json-render-diagnostics"]
    status, text = run(build, timeout=built.LIMIT, env=built.LINTED)
    if status != 0:
        raise CannotRun("examples/quickstart could not be built")
    libraries = {name: file for file, name in re.findall(r'"([^"]+/lib(\w+)(?:-\w+)?\.rlib)"', text)}
    tree = output(["cargo", "tree", "--quiet", "-p", "quickstart", "--depth=1", "--prefix=none", "--format={lib}"])
    externs = [f"--extern={name}={libraries[name]}" for name in tree.split()]
    # Cargo builds each dependency in its own folder.
    folders = set(re.findall(r'"([^"]+)/lib[^"/]+\.(?:rlib|rmeta|so|dylib)"', text))
    return [*(f"-Ldependency={folder}" for folder in sorted(folders)), *externs]
