"""Checks for the required programs, builds baokit, and installs the pinned packages into target/system."""

import hashlib
import os
import platform
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from supervisor import ROOT, Command, Failure, spawn

TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
HA_CLUSTER = TARGET / "debug" / "ha-cluster"
PYTHON_MODULE = TARGET / "debug" / ("lib_baokit.dylib" if sys.platform == "darwin" else "lib_baokit.so")
NPM_PACKAGE = TARGET / "system" / "npm"
PYTHON_PACKAGES = TARGET / "system" / "python"
ISSUER_PACKAGES = TARGET / "system" / "issuer" / "node_modules"
PDP_PACKAGES = TARGET / "system" / "pdp" / "node_modules"
CERBOS = PDP_PACKAGES / "@cerbos" / "cerbos-linux-x64" / "cerbos-linux-x64"
# The lock file pins Cerbos only for this platform.
HAS_PDP = (platform.system(), platform.machine()) == ("Linux", "x86_64")
NODE_TOOLS = ROOT / "wasm" / "node_modules"
OPENBAO = ROOT / "tests" / "openbao" / ".servers" / "2.7.2" / "bao"

WASM = "wasm32-unknown-unknown"
BUILD_ENV = {
    # These two shorten the first build.
    "CARGO_INCREMENTAL": "0",
    "CARGO_PROFILE_DEV_DEBUG": "0",
    # On macOS, the linker must leave the Python module's missing symbols to the interpreter.
    "CARGO_TARGET_AARCH64_APPLE_DARWIN_RUSTFLAGS": "-Clink-arg=-undefined -Clink-arg=dynamic_lookup",
    "CARGO_TARGET_X86_64_APPLE_DARWIN_RUSTFLAGS": "-Clink-arg=-undefined -Clink-arg=dynamic_lookup",
    # Otherwise, every change of the PATH recompiles pyo3.
    "PYO3_PYTHON": sys.executable,
    "PIP_ROOT_USER_ACTION": "ignore",
}
INSTALL_TRAEFIK = "put it on the PATH from https://github.com/traefik/traefik/releases, or `conda install -c conda-forge traefik`"


def has_traefik() -> bool:
    return _version("traefik", "version") >= (3, 7)


def require_programs(uses_traefik: bool) -> None:
    """Fails with a list of all missing programs."""
    # HAProxy is often installed outside an ordinary user's PATH.
    path = os.pathsep.join([os.environ.get("PATH", ""), "/usr/local/sbin", "/usr/sbin", "/sbin"])
    has_haproxy = shutil.which(os.environ.get("HAPROXY_BIN") or "haproxy", path=path)
    has_rust = _version("cargo", "--version") >= (1, 100)
    required = [
        (has_rust, "Rust 1.100 or later: https://rustup.rs"),
        (not has_rust or shutil.which("rustup") or _has_wasm_target(), f"Rust's target {WASM}: https://rustup.rs"),
        (shutil.which("cc"), "a C compiler: `apt-get install build-essential`"),
        (_version("node", "--version") >= (26, 0), "Node 26 or later: https://nodejs.org/en/download"),
        (shutil.which("npm"), "npm: it comes with Node"),
        (_version(sys.executable, "-m", "pip", "--version"), "pip: `python3 -m ensurepip`"),
        (uses_traefik or has_haproxy, f"Traefik 3.7 or later: {INSTALL_TRAEFIK}. Or HAProxy: `apt-get install haproxy`"),
    ]
    missing = [f"\n  - {advice}" for is_present, advice in required if not is_present]
    if missing:
        raise Failure(f"install these programs, then run this again:{''.join(missing)}")


def build() -> None:
    """Builds whatever is missing or out of date."""
    _run("OpenBao", [ROOT / "tests" / "openbao" / "fetch", OPENBAO.parent.name])

    pins = ROOT / "examples" / "system" / "requirements.txt"
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--only-binary=:all:"]
    install = [*pip, "--target", str(PYTHON_PACKAGES), "--no-warn-conflicts", "--require-hashes", "--requirement", str(pins)]
    _update("FastAPI and uvicorn", PYTHON_PACKAGES, [pins], install)

    npm = ["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier", "--loglevel=error", "--prefix"]
    servers = {"identity/oidc-provider": ISSUER_PACKAGES} | ({"pdp/cerbos": PDP_PACKAGES} if HAS_PDP else {})
    for name, packages_folder in servers.items():
        project = ROOT / "tests" / "service" / name
        shutil.copytree(project, packages_folder.parent, dirs_exist_ok=True)
        _update(project.name, packages_folder, [project], [*npm, packages_folder.parent])
    _update("workerd and the bundlers", NODE_TOOLS, [ROOT / "wasm" / "package-lock.json"], [*npm, ROOT / "wasm"])

    # One unoptimised build compiles the shared dependencies once. `pip install ./python` would compile them again.
    packages = ["-p", "ha-cluster", "-p", "baokit-python", "-p", "baokit-wasm-build"]
    _run("ha-cluster and the Python package", ["cargo", "build", "--locked", *packages])

    if not _has_wasm_target():
        _run("Rust's WebAssembly target", ["rustup", "target", "add", WASM])
    sources = [ROOT / name for name in ("Cargo.toml", "Cargo.lock", "core", "bindings/codegen", "cli/devserver", "wasm")]
    _update("the npm package", NPM_PACKAGE, sources, [TARGET / "debug" / "baokit-wasm-build", NPM_PACKAGE])


def _update(title: str, folder: Path, sources: list[Path], command: Command) -> None:
    """Recreates `folder` with `command`, unless it was completed from the same sources by the same Python."""
    digest = hashlib.sha256(sys.version.encode())
    for source in sources:
        for file in _files(source):
            digest.update(file.read_bytes())
    stamp = folder / ".sources"
    if not stamp.exists() or stamp.read_text() != digest.hexdigest():
        shutil.rmtree(folder, ignore_errors=True)
        _run(title, command)
        stamp.write_text(digest.hexdigest())


def _files(path: Path) -> Iterator[Path]:
    if path.is_file():
        yield path
    elif path.is_dir() and path.name != "node_modules":
        for child in sorted(path.iterdir()):
            yield from _files(child)


def _run(title: str, command: Command) -> None:
    """Runs a build command, whose output shows its progress."""
    print(f"build    {title}", flush=True)
    with spawn(command, BUILD_ENV | os.environ | {"CARGO_TARGET_DIR": str(TARGET)}, None) as child:
        if child.wait() != 0:
            raise Failure(f"could not build {title}: see the output above")


def _has_wasm_target() -> bool:
    folder = _output("rustc", "--print", "target-libdir", "--target", WASM).strip()
    return bool(folder) and Path(folder).is_dir()


def _version(*command: str) -> tuple[int, ...]:
    """Returns the major and minor version that a command prints, or `()` if it is missing."""
    found = re.search(r"(\d+)\.(\d+)", _output(*command))
    return tuple(map(int, found.groups())) if found else ()


def _output(*command: str) -> str:
    if not shutil.which(command[0]):
        return ""
    return subprocess.run(command, cwd=ROOT, stdin=subprocess.DEVNULL, capture_output=True, text=True).stdout
