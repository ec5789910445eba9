"""The suite `windows`: cross-compiles the command, the Python module and the jar, and tests them under Wine.

The tests are in tests/windows, and run on Python for Windows. Everything that is built is in target/windows, except
the jar.
"""

from __future__ import annotations

import os
import shutil
import signal
import ssl
import subprocess
import tempfile
import time
import urllib.request
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import built
import part_uniffi
import tools
from children import ROOT, CannotRun, server
from ports import free_port

if TYPE_CHECKING:
    from collections.abc import Iterator

    from report import Part

TARGET = "x86_64-pc-windows-gnu"
COMPILER = "x86_64-w64-mingw32-gcc"
TESTS = ROOT / "tests" / "windows"
BUILD = ROOT / "target" / "windows"
BINARIES = BUILD / TARGET / "quick"
PACKAGES = BUILD / "packages"
PREFIX = BUILD / "wine"
MAVEN_BUILD = part_uniffi.BUILD / TARGET
PORTABLE_TESTS = [f"tests/test_{name}.py" for name in ("arguments", "cache", "calls", "errors", "operations")]
OPENBAO = "2.7.2"
START_LIMIT = 120
WINE = {
    "WINEPREFIX": str(PREFIX),
    "WINEDEBUG": "-all",
    # Otherwise Wine offers to download Mono and Gecko, and adds entries to the user's desktop menu.
    "WINEDLLOVERRIDES": "mscoree,mshtml,winemenubuilder.exe=",
    "DISPLAY": "",
    # Wine converts arguments and variables from the locale's encoding.
    "LC_ALL": "C.UTF-8",
}


def windows(part: Part) -> None:
    """the command, the Python module and the jar for Windows, under Wine"""
    runtimes = _install()
    pytest = tools.python_packages(ROOT / "python" / "tests" / "requirements-flow.txt")
    if not (part.check("tests/openbao/fetch", ["tests/openbao/fetch", OPENBAO]) and _build(part)):
        return
    with _wine(part), _openbao() as (url, ca):
        env = {
            **WINE,
            "WINEPATH": _windows_path(runtimes / "Library" / "bin"),
            "PYTHONPATH": _windows_path(PACKAGES, pytest),
            "PYTHONPYCACHEPREFIX": _windows_path(BUILD / "pycache"),
            "TEST_COMMAND": _windows_path(BINARIES / "baokit.exe"),
            "TEST_JAVA": _windows_path(runtimes / "Library" / "lib" / "jvm" / "bin" / "java.exe"),
            "TEST_JARS": _windows_path(PACKAGES / "jars"),
            "TEST_TLS_URL": url,
            "TEST_TLS_CA": _windows_path(ca),
        }
        command = ["wine", runtimes / "python.exe", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-p", "baokit._pytest"]
        part.pytest("tests/windows", [*command, "."], cwd=TESTS, env=env, timeout=900)
        # Their real servers would need a launcher for Windows.
        on_dev_server = ["-k", "not 2.7.2 and not 2.6.2", *PORTABLE_TESTS]
        part.pytest("python/tests", [*command, *on_dev_server], cwd=ROOT / "python", env=env, timeout=900)


def _install() -> Path:
    """Installs the tools, and returns the folder with Python and OpenJDK for Windows."""
    tools.require_linux("it runs Wine", x86_64=True)
    tools.system_package(COMPILER, "gcc-mingw-w64-x86-64-win32")
    tools.system_package("wine", "wine")
    tools.system_package("mvn", "maven")
    tools.rust_target(TARGET)
    tools.rustup_component("clippy", ["clippy-driver", "--version"])
    pins = TESTS / "conda.txt"

    def install(folder: Path) -> None:
        if not shutil.which("micromamba"):
            raise CannotRun("micromamba is missing: install it, so that this suite can get Python and OpenJDK for Windows")
        source = ["--platform", "win-64", "--override-channels", "--channel", "conda-forge"]
        create = ["micromamba", "create", "--quiet", "--yes", "--no-deps", "--prefix", folder / "env"]
        tools._install([*create, *source, "--file", pins])

    return Path(tools._cached("windows", [pins], install)) / "env"


def _build(part: Part) -> bool:
    """Builds and lints the three packages, and puts the Python package and the jars in `PACKAGES`."""
    env = {
        **built.LINTED,
        "CARGO_TARGET_DIR": str(BUILD),
        # Optimising would take longer than the tests.
        "CARGO_PROFILE_QUICK_OPT_LEVEL": "0",
        # aws-lc's assembly for Windows would need NASM.
        "AWS_LC_SYS_PREBUILT_NASM": "1",
        "MAVEN_OPTS": " ".join([*part_uniffi.JVM, part_uniffi.REPOSITORY]),
    }
    # One call of cargo builds all three, so that their dependencies compile once.
    build = ["bindings/uniffi/build", "kotlin", "--target", TARGET, "-p", "baokit-cli", "-p", "baokit-python"]
    if not part.check("bindings/uniffi/build kotlin --target", build, env=env, timeout=3600, expect=built.findings):
        return False
    shutil.rmtree(PACKAGES, ignore_errors=True)
    shutil.copytree(ROOT / "python" / "python" / "baokit", PACKAGES / "baokit", ignore=shutil.ignore_patterns("*.so"))
    shutil.copy(BINARIES / "_baokit.dll", PACKAGES / "baokit" / "_baokit.pyd")
    (PACKAGES / "jars").mkdir()
    for jar in (MAVEN_BUILD / "maven").glob("baokit-*[0-9].jar"):
        shutil.copy(jar, PACKAGES / "jars" / "baokit.jar")
    copy = [*part_uniffi._maven(), "--quiet", "--file", part_uniffi.FACE / "kotlin", f"-Dbaokit.build={MAVEN_BUILD}"]
    copy += ["org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies", f"-DoutputDirectory={PACKAGES}/jars"]
    # Without the optional dependencies, as an application gets it.
    copy += ["-DincludeArtifactIds=kotlin-stdlib,kotlinx-coroutines-core-jvm,jna"]
    return bool(part.check("the jar's dependencies", copy))


@contextmanager
def _wine(part: Part) -> Iterator[None]:
    """Runs Wine's server and services for `PREFIX`, and stops all of its processes afterwards."""
    PREFIX.mkdir(parents=True, exist_ok=True)
    with server(["wineserver", "--foreground", "--persistent"], env=WINE) as (wineserver, _):
        try:
            # A client that finds no server would start its own.
            time.sleep(1)
            # The first client starts the services, which keep its output open. So it must be a file, not a pipe.
            with server(["wine", "winecfg", "-v", "win10"], env=WINE) as (boot, log):
                with suppress(subprocess.TimeoutExpired):
                    boot.wait(START_LIMIT)
                if boot.poll() != 0 or wineserver.poll() is not None:
                    raise CannotRun(f"Wine did not start: remove {PREFIX}, and run this again\n{log.read_text()[-2000:]}")
                library = PREFIX / "drive_c" / "windows" / "system32" / "bcryptprimitives.dll"
                if not library.exists():
                    part.check(library.name, [COMPILER, "-shared", "-o", library, TESTS / "bcryptprimitives.c"])
                yield
        finally:
            # On SIGINT, the server terminates its clients, which may have left their process groups.
            wineserver.send_signal(signal.SIGINT)
            with suppress(subprocess.TimeoutExpired):
                wineserver.wait(30)


@contextmanager
def _openbao() -> Iterator[tuple[str, Path]]:
    """Yields the URL and the CA file of a real OpenBao with TLS. The root token is `root`."""
    address = f"127.0.0.1:{free_port()}"
    bao = ROOT / "tests" / "openbao" / ".servers" / OPENBAO / "bao"
    command = [bao, "server", "-dev-tls", "-dev-root-token-id=root", "-dev-no-store-token", f"-dev-listen-address={address}"]
    with tempfile.TemporaryDirectory() as folder, server([*command, f"-dev-tls-cert-dir={folder}"]) as (child, log):
        url, ca = f"https://{address}", Path(folder) / "vault-ca.pem"
        end = time.monotonic() + START_LIMIT
        while not _has_secret_mount(url, ca):
            if time.monotonic() > end or child.poll() is not None:
                raise CannotRun(f"OpenBao did not start:\n{log.read_text()[-2000:]}")
            time.sleep(0.2)
        yield url, ca


def _has_secret_mount(url: str, ca: Path) -> bool:
    request = urllib.request.Request(f"{url}/v1/secret/config", headers={"X-Vault-Token": "root"})
    try:
        tls = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=os.fspath(ca)))
        urllib.request.build_opener(urllib.request.ProxyHandler({}), tls).open(request, timeout=5).close()
    except OSError:
        return False
    return True


def _windows_path(*paths: Path) -> str:
    """Returns the paths as Wine's processes see them, joined as in `PATH`."""
    return ";".join("Z:" + str(path).replace("/", "\\") for path in paths)
