"""The `released` suite: code written against a released commit still works unchanged.

The public items of the Rust crates are compared with the latest release, and the programs in tests/released, which are never
edited, run against the current packages.
"""

import re
import shutil
import tempfile
from pathlib import Path

import built
import downloads
import jvm
import part_python
import part_wasm
import repository
import tools
from children import ROOT, CannotRun, output, run
from released_servers import released_servers
from report import COLOUR, Part, says
from servers import listening

# Each release was compared with the one before it, so the latest covers the items of all.
COMMIT = "ba594289"
CRATES = ["baokit_core", "baokit_service", "baokit", "baokit_postgres"]
FEATURES = "baokit/axum,baokit-postgres/deadpool,baokit-postgres/sqlx"
PROGRAMS = ROOT / "tests" / "released"


def released(part: Part) -> None:
    """programs written for earlier releases still compile and run"""
    if not part.pattern:
        _items(part)
    with released_servers() as servers:
        _rust(part, servers)
        _python_and_command(part, servers)
        _javascript(part, servers)
        if not part.pattern:
            _kotlin(part, servers)


def _items(part: Part) -> None:
    """Compares the rustdoc JSON of both commits with cargo-semver-checks. tests/lib/rustdoc includes hidden, stable items."""
    executable = tools.crate("cargo-semver-checks")
    if "docs" not in part.finished:
        built.documentation(part)
    before = _baseline()
    for crate in CRATES:
        files = ["--baseline-rustdoc", before / f"{crate}.json", "--current-rustdoc", built.PUBLIC_ITEMS / f"{crate}.json"]
        # A minor release may add items.
        status, text = run([executable, "semver-checks", *files, "--release-type", "minor"], timeout=built.LIMIT)
        lints = re.findall(r"^--- failure (\w+):", COLOUR.sub("", text), re.MULTILINE)
        part.verdict(f"cargo-semver-checks, {crate}", status != 0 and (", ".join(lints) or f"exit status {status}"))


def _baseline() -> Path:
    """Returns the folder with the released commit's rustdoc JSON. Cached per compiler, since the format varies."""

    def document(folder: Path) -> None:
        # In the workspace's build folder, it would hold the lock that the suites in the other lane need.
        target = tools.target_folder() / "tools"
        with repository.unpacked(COMMIT) as name:
            environment = {"RUSTDOC": str(built.RUSTDOC), "CARGO_TARGET_DIR": str(target)}
            scope = [word for crate in CRATES for word in ("-p", crate.replace("_", "-"))]
            command = ["cargo", "doc", "--no-deps", "--lib", *scope, "--features", FEATURES]
            if run(command, timeout=built.LIMIT, cwd=name, env=environment)[0] != 0:
                raise CannotRun(f"cargo doc failed for commit {COMMIT}")
        for crate in CRATES:
            shutil.copy(target / "doc" / f"{crate}.json", folder)

    return downloads.cached(f"rustdoc-{COMMIT}-{output(['rustc', '--version']).split()[1]}", [], document)


def _rust(part: Part, servers: dict[str, str]) -> None:
    built.test(part, "baokit-released".__eq__, env=servers)
    postgres = ["cargo", "test", *built.WORKSPACE, "--features", "baokit-released/postgres", "--test", "released_postgres"]
    part.libtest("baokit-postgres", postgres, env=servers | built.LINTED)


def _python_and_command(part: Part, servers: dict[str, str]) -> None:
    executable = part_python.installed(part)
    pytest = [executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
    part.pytest("programs in Python", [*pytest, PROGRAMS / "python"], env=servers)
    part.pytest("the command", [*pytest, PROGRAMS / "command"], env=servers | {"RELEASED_COMMAND": str(built.program("baokit"))})
    mypy = [executable, "-m", "mypy", "--strict", "--cache-dir", ROOT / "target" / "mypy", PROGRAMS / "python"]
    if not part.pattern:
        part.check("mypy on the programs", mypy)


def _javascript(part: Part, servers: dict[str, str]) -> None:
    package = part_wasm.package(part)
    with tempfile.TemporaryDirectory() as name:
        project = Path(name)
        shutil.copytree(PROGRAMS / "javascript", project, dirs_exist_ok=True)
        (project / "package.json").write_text('{"private": true, "type": "module"}')
        add = ["npm", "install", "--offline", "--no-audit", "--no-fund", "--install-links", package]
        tsc = [tools.node_tools() / ".bin" / "tsc", *part_wasm.TYPES, "--noEmit", "false", "--lib", "esnext,dom"]
        sources = sorted(project.glob("released*.ts"))
        if part.check("npm install", add, cwd=project) and part.check("tsc", [*tsc, "node.d.ts", *sources], cwd=project):
            for source in sources:
                part.tap(source.name, ["node", "--test-reporter=tap", source.with_suffix(".js")], cwd=project, env=servers)


def _kotlin(part: Part, servers: dict[str, str]) -> None:
    jvm.install_jar()
    with listening([built.program("baokit-devserver")]) as url:
        environment = {"OPENBAO_URL": url, "OPENBAO_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "secret"}
        command = [*jvm.MAVEN, "--quiet", f"-Dbaokit.version={repository.version()}", "--file", str(PROGRAMS / "kotlin")]
        part.check("programs in Kotlin and Java", [*command, "compile", "exec:java"], env=environment | servers, expect=_all_ran)


def _all_ran(text: str) -> str:
    """Returns what is missing from the output of AllReleases.kt."""
    commits = ("854dc26", "9a56cf04", "e79e3c5a", "71c713b8", "74c0880d", "a742aa92", "31710796", "7891dbf9", "ba594289")
    lines = ["released: ok", *(f"released {commit}: ok" for commit in commits)]
    return ", ".join(filter(None, (says(line)(text) for line in lines)))
