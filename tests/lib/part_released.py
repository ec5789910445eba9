"""The `released` suite: code written against a released commit still works unchanged.

The public items of the Rust crates are compared with the latest release, and the programs in tests/released, which are never
edited, run against the current packages.
"""

from __future__ import annotations

import re
import shutil
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

import built
import part_python
import part_uniffi
import part_wasm
import tools
from children import ROOT, CannotRun, run, server
from released_servers import released_servers
from report import COLOUR, says

if TYPE_CHECKING:
    from report import Part

# Each release was compared with the one before it, so the latest covers the items of all.
COMMIT = "e79e3c5a"
CRATES = ["baokit_core", "baokit_service", "baokit"]
PROGRAMS = ROOT / "tests" / "released"


def released(part: Part) -> None:
    """programs written for earlier releases still compile and run"""
    _items(part)
    with released_servers() as servers:
        built.test(part, "baokit-released".__eq__, env=servers)
        _python_and_command(part, servers)
        _javascript(part, servers)
        _kotlin(part, servers)


def _items(part: Part) -> None:
    """Compares the rustdoc JSON of both commits with cargo-semver-checks."""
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
    version = run(["rustc", "--version"], timeout=60, quiet=True)[1].split()[1]
    folder = tools.CACHE / f"rustdoc-{COMMIT}-{version}"
    if not folder.exists():
        if run(["git", "cat-file", "-e", f"{COMMIT}^{{commit}}"], timeout=60, quiet=True)[0] != 0:
            raise CannotRun(f"commit {COMMIT} is not in this clone: git fetch --unshallow")
        with tempfile.TemporaryDirectory() as name:
            archive = Path(name) / "released.tar"
            run(["git", "archive", "--output", archive, COMMIT], timeout=60, quiet=True)
            shutil.unpack_archive(archive, name)
            target = tools.target_folder()
            environment = {"RUSTDOC": str(built.RUSTDOC), "CARGO_TARGET_DIR": str(target)}
            scope = [word for crate in CRATES for word in ("-p", crate.replace("_", "-"))]
            command = ["cargo", "doc", "--no-deps", "--lib", *scope, "--features", "baokit/axum"]
            if run(command, timeout=built.LIMIT, cwd=name, env=environment)[0] != 0:
                raise CannotRun(f"cargo doc failed for commit {COMMIT}")
            items = Path(name) / "items"
            items.mkdir()
            for crate in CRATES:
                shutil.copy(target / "doc" / f"{crate}.json", items)
            shutil.copytree(items, folder, dirs_exist_ok=True)
    return folder


def _python_and_command(part: Part, servers: dict[str, str]) -> None:
    interpreters = part_python._interpreters()
    newest = max(interpreters, key=part_python.VERSIONS.index)
    executable = part_python._folder() / newest / "bin" / "python"
    if "python" not in part.finished:
        wheel = part_python._build(part, interpreters[newest])
        executable = wheel and part_python._environment(part, newest, interpreters[newest], wheel, "full")
    if executable:
        pytest = [executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"]
        part.pytest("programs in Python", [*pytest, PROGRAMS / "python"], env=servers)
        binary = {"RELEASED_COMMAND": str(built.programs("baokit") / "baokit")}
        part.pytest("the command", [*pytest, PROGRAMS / "command"], env=servers | binary)
        mypy = [executable, "-m", "mypy", "--strict", "--cache-dir", ROOT / "target" / "mypy", PROGRAMS / "python"]
        part.check("mypy on the programs", mypy)


def _javascript(part: Part, servers: dict[str, str]) -> None:
    package = part_wasm.package(part)
    if not package:
        return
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
    tools.system_package("mvn", "maven")
    part_uniffi._require_java()
    binaries = built.programs("baokit-bindgen", "baokit-devserver")
    if "uniffi" not in part.finished and not part_uniffi.install(part, binaries):
        return
    version = re.search(r'^version = "(.+)"$', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)
    with server([binaries / "baokit-devserver"]) as (child, log):
        environment = {
            "OPENBAO_URL": part_uniffi._address(child, log),
            "OPENBAO_TOKEN": "root",
            "TENANT_ALLOWED_MOUNTS": "secret",
        }
        command = [*part_uniffi._maven(), "--quiet", f"-Dbaokit.version={version and version[1]}"]
        command += ["--file", str(PROGRAMS / "kotlin")]
        part.check("programs in Kotlin and Java", [*command, "compile", "exec:java"], env=environment | servers, expect=_all_ran)


def _all_ran(output: str) -> str:
    """Returns what is missing from the output of AllReleases.kt."""
    lines = ["released: ok", *(f"released {commit}: ok" for commit in ("854dc26", "9a56cf04", "e79e3c5a"))]
    return ", ".join(filter(None, (says(line)(output) for line in lines)))
