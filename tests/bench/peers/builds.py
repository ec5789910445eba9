"""Builds baokit as it is released, and installs the peers."""

import compileall
import shutil
from functools import cache
from pathlib import Path

import jvm
import part_wasm
import tools
from children import ROOT, CannotRun, run

SOURCE = Path(__file__).resolve().parent
BAO = ROOT / "tests" / "openbao" / ".servers" / "2.7.2" / "bao"
MAIN, PEERS = "--manifest-path=Cargo.toml", f"--manifest-path={SOURCE / 'rust' / 'Cargo.toml'}"
LIMIT = 3600
_target_folder = cache(tools.target_folder)


def target(*parts: str) -> Path:
    """Returns a path in the main workspace's target folder."""
    return Path(_target_folder(MAIN), *parts)


def rust_binary(name: str) -> Path:
    return Path(_target_folder(PEERS), "release", name)


def fixture() -> None:
    _cargo(PEERS, "--bin=fixture")


def rust() -> None:
    _cargo(PEERS, "--bins")


def api() -> None:
    _cargo("-p", "secrets-api")
    _run(ROOT / "tests" / "openbao" / "fetch", BAO.parent.name)


def cluster() -> None:
    tools.haproxy()
    _run("cargo", "build", "--locked", "-p", "ha-cluster")
    _run(ROOT / "tests" / "openbao" / "fetch", BAO.parent.name)


def python() -> None:
    _run("cargo", "build", "--profile=wheel", "--locked", "-p", "baokit-python")
    folder = _copy(ROOT / "python" / "python", "python")
    shutil.copy(target("wheel", "lib_baokit.so"), folder / "baokit" / "_baokit.abi3.so")
    # As pip does. Otherwise each start would compile the package.
    compileall.compile_dir(folder, quiet=1)


def javascript() -> None:
    tools.rust_target("wasm32-unknown-unknown")
    _run("npm", "ci", "--prefix", part_wasm.FACE, "--ignore-scripts", "--no-audit", "--no-fund")
    modules = _copy(SOURCE / "javascript", "javascript") / "node_modules"
    shutil.copytree(tools.npm_packages("peers", SOURCE / "javascript"), modules)
    _run("cargo", "run", "--locked", "-p", "baokit-wasm-build", "--", "--release", modules / "baokit")


def kotlin() -> None:
    tools.system_package("mvn", "maven")
    maven = {"MAVEN_OPTS": " ".join([*jvm.OPTIONS, jvm.REPOSITORY, "-Dkotlin.compiler.daemon=false"])}
    _run(jvm.BINDING / "build", "kotlin", "--release", env=maven)
    folder = target("peers", "kotlin")
    shutil.rmtree(folder, ignore_errors=True)
    options = ["--quiet", "--batch-mode", "--strict-checksums", f"-Dpeers.build={folder}"]
    _run("mvn", *options, "--file", SOURCE / "kotlin", "compile", env=maven)


def module_size() -> int:
    """Returns the bytes of the npm package's module, compressed with Brotli."""
    module = target("peers", "javascript", "node_modules", "baokit", "wasm", "baokit_bg.wasm")
    return int(run(["node", "-e", part_wasm.BROTLI, module], timeout=LIMIT, quiet=True)[1].split()[2])


def _copy(source: Path, name: str) -> Path:
    folder = target("peers", name)
    shutil.rmtree(folder, ignore_errors=True)
    return Path(shutil.copytree(source, folder))


def _cargo(*arguments: str) -> None:
    _run("cargo", "build", "--release", "--locked", *arguments)


def _run(*command: str | Path, env: dict[str, str] | None = None) -> None:
    if run(command, timeout=LIMIT, env=env)[0] != 0:
        raise CannotRun(f"{command[0]} failed")
