"""The suite `windows`: cross-compiles the command, the Python module and the jar, and tests them under Wine.

The tests are in tests/platforms/windows, and run on Python for Windows. Everything that is built is in target/windows, except
the jar.
"""

import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import built
import downloads
import jvm
import servers
import tools
from children import ROOT, CannotRun, server
from ports import free_port
from report import Part

TARGET = "x86_64-pc-windows-gnu"
COMPILER = "x86_64-w64-mingw32-gcc"
TESTS = ROOT / "tests" / "platforms" / "windows"
BUILD = ROOT / "target" / "windows"
BINARIES = BUILD / TARGET / "quick"
PACKAGES = BUILD / "packages"
PREFIX = BUILD / "wine"
MAVEN_BUILD = jvm.BUILD / TARGET
PORTABLE_TESTS = [f"tests/test_{name}.py" for name in ("arguments", "cache", "calls", "errors", "operations")]
# They test lazy imports, which the Python in conda.txt doesn't have.
LAZY_IMPORT_TESTS = [
    "tests/test_arguments.py::test_logging_is_not_imported_by_a_call_and_works_if_imported_later",
    "tests/test_calls.py::test_import_loads_only_the_modules_that_every_application_needs",
    "tests/test_calls.py::test_import_works_without_lazy_imports",
]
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
    _build(part)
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
        part.pytest("tests/platforms/windows", [*command, "."], cwd=TESTS, env=env, timeout=900)
        # Their real servers would need a launcher for Windows.
        on_dev_server = ["-k", "not 2.7.2 and not 2.6.2", *PORTABLE_TESTS]
        on_dev_server += [f"--deselect={test}" for test in LAZY_IMPORT_TESTS]
        part.pytest("python/tests", [*command, *on_dev_server], cwd=ROOT / "python", env=env, timeout=900)


def _install() -> Path:
    """Installs the tools, and returns the folder with Python and OpenJDK for Windows."""
    tools.system_package(COMPILER, "gcc-mingw-w64-x86-64-win32")
    tools.system_package("wine", "wine")
    tools.rust_target(TARGET)
    tools.rustup_component("clippy", ["clippy-driver", "--version"])
    pins = TESTS / "conda.txt"

    def install(folder: Path) -> None:
        if not shutil.which("micromamba"):
            raise CannotRun("micromamba is missing: install it, so that this suite can get Python and OpenJDK for Windows")
        source = ["--platform", "win-64", "--override-channels", "--channel", "conda-forge"]
        create = ["micromamba", "create", "--quiet", "--yes", "--no-deps", "--prefix", str(folder / "env")]
        downloads.retry([*create, *source, "--file", pins])

    return downloads.cached("windows", [pins], install) / "env"


def _build(part: Part) -> None:
    """Builds and lints the three packages, and puts the Python package and the jars in `PACKAGES`."""
    env = {
        **built.LINTED,
        "CARGO_TARGET_DIR": str(BUILD),
        # Optimising would take longer than the tests.
        "CARGO_PROFILE_QUICK_OPT_LEVEL": "0",
        # aws-lc's assembly for Windows would need NASM.
        "AWS_LC_SYS_PREBUILT_NASM": "1",
        "MAVEN_OPTS": " ".join([*jvm.OPTIONS, jvm.REPOSITORY]),
    }
    # One call of cargo builds all three, so that their dependencies compile once.
    build = ["bindings/uniffi/build", "kotlin", "--target", TARGET, "-p", "baokit-cli", "-p", "baokit-python"]
    # The stable ABI of the Python in conda.txt, which is one version behind the released wheel's.
    build += ["--features", "pyo3/abi3-py314"]
    part.require("bindings/uniffi/build kotlin --target", build, env=env, timeout=3600, expect=built.findings)
    shutil.rmtree(PACKAGES, ignore_errors=True)
    shutil.copytree(ROOT / "python" / "python" / "baokit", PACKAGES / "baokit", ignore=shutil.ignore_patterns("*.so"))
    shutil.copy(BINARIES / "_baokit.dll", PACKAGES / "baokit" / "_baokit.pyd")
    (PACKAGES / "jars").mkdir()
    for jar in (MAVEN_BUILD / "maven").glob("baokit-*[0-9].jar"):
        shutil.copy(jar, PACKAGES / "jars" / "baokit.jar")
    copy = [*jvm.MAVEN, "--quiet", "--file", jvm.BINDING / "kotlin", f"-Dbaokit.build={MAVEN_BUILD}"]
    copy += [f"{jvm.DEPENDENCY_PLUGIN}:copy-dependencies", f"-DoutputDirectory={PACKAGES}/jars"]
    # Without the optional dependencies, as an application gets it.
    copy += ["-DincludeArtifactIds=kotlin-stdlib,kotlinx-coroutines-core-jvm,jna"]
    part.require("the jar's dependencies", copy)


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
    command = [servers.BAO, "server", "-dev-tls", "-dev-root-token-id=root", "-dev-no-store-token"]
    with tempfile.TemporaryDirectory() as folder:
        url, ca = f"https://{address}", Path(folder) / "vault-ca.pem"
        with server([*command, f"-dev-listen-address={address}", f"-dev-tls-cert-dir={folder}"]):
            servers.request(f"{url}/v1/secret/config", ca=ca)
            yield url, ca


def _windows_path(*paths: Path) -> str:
    """Returns the paths as Wine's processes see them, joined as in `PATH`."""
    return ";".join("Z:" + str(path).replace("/", "\\") for path in paths)
