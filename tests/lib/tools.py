"""What the tests need besides Rust and Python, installed where it is missing, in versions that are pinned.

Tools go into the user's cache, where the next clone finds them; what is made of the source goes into tests/.tools.
"""

import functools
import json
import os
import shutil
import subprocess
import sys
import threading
from pathlib import Path

import downloads
from children import ROOT, TERMINAL, CannotRun, output, run
from downloads import CACHE, INSTALL_LIMIT, cached, retry

FOLDER = ROOT / "tests" / ".tools"
LINT = ROOT / "tests" / "lint"
PORCUPINE = ROOT / "tests" / "openbao" / "chaos" / "porcupine"
CRATES = {
    "cargo-cyclonedx": "0.5.10",
    "cargo-llvm-cov": "0.9.4",
    # The same version as the library gungraun in tests/bench/Cargo.toml: they speak a protocol.
    "gungraun-runner": "0.20.0",
}
WASMTIME = "48.0.8"
OPA = "v1.23.2"
KEYCLOAK = "26.7.3"
# Neither apt-get nor rustup waits for another one.
_ONE_AT_A_TIME = threading.Lock()


def crate(name):
    """The program of a crate, as a path."""
    version = CRATES[name]
    folder = CACHE / f"{name}-{version}"
    program = folder / "bin" / name
    if not program.exists():
        print(f"{name} {version} is missing. Installing it takes a few minutes, once on this machine", flush=True)
        # Compiling it well would take longer than it ever runs, whatever its own profile says.
        quick = ["--debug", "--config", 'profile.dev.package."*".opt-level=0']
        command = ["cargo", "install", "--locked", *quick, "--no-track", "--root", folder, f"{name}@{version}"]
        # In the workspace's build folder, it would hold the lock that the other suites need for minutes.
        retry(command, env={"CARGO_TARGET_DIR": str(target_folder() / "tools")})
    return program


def wasmtime() -> Path:
    """Compiles the `wasmtime` command if it is missing, and returns its path."""
    folder = CACHE / f"wasmtime-{WASMTIME}"
    program = folder / "bin" / "wasmtime"
    if not program.exists():
        needed = "run,serve,cranelift,component-model-async,parallel-compilation,pooling-allocator"
        features = ["--no-default-features", f"--features={needed}"]
        command = ["cargo", "install", "--locked", *features, "--no-track", "--root", folder, f"wasmtime-cli@{WASMTIME}"]
        # Without any optimisation, it would take minutes to load a component.
        profile = {"CARGO_PROFILE_RELEASE_OPT_LEVEL": "1", "CARGO_PROFILE_RELEASE_LTO": "off"}
        retry(command, env=profile | {"CARGO_TARGET_DIR": str(target_folder() / "tools")})
    return program


def python_tools():
    """The folder with the programs of tests/lint/requirements.txt in its bin, such as ruff."""
    return python_packages(LINT / "requirements.txt")


def python_packages(requirements):
    """A folder for PYTHONPATH with these packages, for the Python that runs this."""
    python_pip()

    def install(folder):
        words = ["--quiet", "--disable-pip-version-check", "--no-warn-script-location", "--root-user-action=ignore"]
        pinned = ["--require-hashes", "--only-binary=:all:", "-r", requirements]
        retry([sys.executable, "-m", "pip", "install", *words, "--target", folder, *pinned])

    return cached("python{}.{}".format(*sys.version_info), [requirements], install)


def node_tools():
    """The folder with the programs of tests/lint/package.json in its .bin."""
    return npm_packages("lint", LINT)


def oidc_provider():
    """The node_modules with oidc-provider, an identity provider."""
    return npm_packages("oidc-provider", ROOT / "tests" / "service" / "identity" / "oidc-provider")


def cerbos():
    """The program of Cerbos, a PDP, in the version and with the hash of its lock file."""
    return npm_packages("cerbos", ROOT / "tests" / "service" / "pdp" / "cerbos") / "@cerbos" / "cerbos-linux-x64" / "cerbos-linux-x64"


def opa():
    """The program of OPA, a PDP, which Go compiles."""
    _require_go()
    program = CACHE / f"opa-{OPA}" / "opa"
    if not program.exists():
        retry(["go", "install", f"github.com/open-policy-agent/opa@{OPA}"], {"GOBIN": str(program.parent)})
    return program


def hydra():
    """The program of Ory Hydra, an identity provider, which Go compiles."""
    _require_go()
    pinned = ROOT / "tests" / "service" / "identity" / "hydra" / "go.mod"

    def install(folder):
        shutil.copy(pinned, folder)
        build = ["go", "build", "-C", folder, "-mod=mod", "-tags=sqlite,sqlite_omit_load_extension", "-o", "hydra"]
        retry([*build, "github.com/ory/hydra/v2"])

    return cached("hydra", [pinned], install) / "hydra"


def go_module(folder: Path) -> None:
    """Downloads the dependencies that the module's go.sum pins."""
    _require_go()
    retry(["go", "mod", "download"], cwd=folder)


def _require_go() -> None:
    if not shutil.which("go"):
        raise CannotRun("install Go 1.27 or later, then run the tests again")


def keycloak():
    """The folder of Keycloak, an identity provider."""
    archive = downloads.maven(f"org.keycloak:keycloak-quarkus-dist:{KEYCLOAK}:zip")
    return cached(f"keycloak-{KEYCLOAK}", [], functools.partial(shutil.unpack_archive, archive)) / f"keycloak-{KEYCLOAK}"


def npm_packages(name, pinned):
    """The node_modules of a folder's lock file."""
    # npm comes with Node, but not in Debian.
    system_package("npm", "npm")
    files = [pinned / "package.json", pinned / "package-lock.json"]

    def install(folder):
        for file in files:
            shutil.copy(file, folder)
        retry(["npm", "ci", "--prefix", folder, "--ignore-scripts", "--no-audit", "--no-fund"])

    return cached(name, files, install) / "node_modules"


def rustup_component(name, probe):
    """A component such as rustfmt, which `probe` (a command) shows to be there."""
    if run(probe, timeout=60, quiet=True)[0] != 0:
        _rustup("component", name)


def rust_target(name):
    """A target's standard library."""
    sysroot = run(["rustc", "--print", "sysroot"], timeout=60, quiet=True)[1].strip()
    if not os.path.isdir(os.path.join(sysroot, "lib", "rustlib", name, "lib")):
        _rustup("target", name)


def python_pip():
    """pip, which some systems leave out of their Python."""
    probe = ["python3", "-m", "pip", "--version"]
    system_package("pip for python3", "python3-pip", lambda: run(probe, timeout=60, quiet=True)[0] == 0)


@functools.cache
def target_folder(manifest="--manifest-path=Cargo.toml"):
    """Where cargo puts what it builds of a workspace."""
    text = output(["cargo", "metadata", manifest, "--no-deps", "--format-version=1", "-q"])
    return Path(json.loads(text[text.index("{"):])["target_directory"])


def system_package(program, package, is_there=None):
    """A program from the system's own packages. People are asked before anything is installed."""
    is_there = is_there or (lambda: shutil.which(program))
    with _ONE_AT_A_TIME:
        if not is_there():
            with TERMINAL:
                _install_package(program, package, is_there)


def haproxy():
    """What stands before a cluster, and what looks at its processes."""
    # Systems keep it in folders that are not on every user's PATH.
    path = os.pathsep.join([os.environ.get("PATH", ""), "/usr/local/sbin", "/usr/sbin", "/sbin"])
    system_package("haproxy", "haproxy", lambda: shutil.which("haproxy", path=path))
    system_package("ps", "procps")


def nginx():
    """Installs nginx, and returns its path."""
    path = os.pathsep.join([os.environ.get("PATH", ""), "/usr/local/sbin", "/usr/sbin", "/sbin"])
    system_package("nginx", "nginx", lambda: shutil.which("nginx", path=path))
    return shutil.which("nginx", path=path)


def _install_package(program, package, is_there):
    by_hand = f"{program} is missing: install the package {package}, then run the tests again"
    if not shutil.which("apt-get"):
        raise CannotRun(by_hand)
    root = os.geteuid() == 0
    prefix = [] if root else ["sudo"]
    if os.environ.get("CI") == "true" or root:
        prefix = prefix and ["sudo", "-n"]
    elif not (sys.stdin.isatty() and _agreed(f"{program} is missing. Install the package {package} with sudo apt-get?")):
        raise CannotRun(by_hand)
    options = ["-o", "Acquire::Retries=3", "-o", "DPkg::Lock::Timeout=300"]
    for words in (["update"], ["install", "-y", "--no-install-recommends", *options, package]):
        # Not through run(): sudo asks for its password on the terminal, which run() takes away.
        command = [*prefix, "apt-get", *words]
        print("$ " + " ".join(command), flush=True)
        try:
            done = subprocess.run(command, timeout=INSTALL_LIMIT, env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"})
        except (OSError, subprocess.TimeoutExpired) as error:
            raise CannotRun(f"{error}; {by_hand}") from error
    if done.returncode != 0 or not is_there():
        raise CannotRun(by_hand)


def _agreed(question):
    # What is printed may be kept for later.
    print(f"\n{question} [y/N] ", end="", file=sys.stderr, flush=True)
    return input().strip().lower() in ("y", "yes")


def _rustup(kind, name):
    if not shutil.which("rustup"):
        raise CannotRun(f"the {kind} {name} of Rust is missing, and there is no rustup to install it: install it the way you installed Rust")
    with _ONE_AT_A_TIME:
        retry(["rustup", kind, "add", name])
