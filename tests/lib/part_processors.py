"""Runs the packages on other processors, under qemu-user, and with musl. All builds are unoptimised."""

import os
import shutil
import tempfile
import zipfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import built
import downloads
import emulation
import jvm
import part_mobile
import part_release
import part_uniffi
import quickstarts
import repository
import servers
import swift
import tools
from children import ROOT, run
from emulation import ARM64, ARMV7, Processor
from report import Part, says

LIBRARY = "libbaokit_uniffi.so"
PYTHON = "3.15.1"
MUSL_LOADER = Path("/lib/ld-musl-x86_64.so.1")
PASSED = says("all tests passed")
LIMIT = 900
Command = Sequence[str | Path]


def arm64(part: Part) -> None:
    """the jar's shared vectors on arm64, with the mobile library"""
    _mobile(part, ARM64)


def armv7(part: Part) -> None:
    """like arm64, on 32-bit ARM, where it also covers 64-bit numbers and dates after 2038"""
    _mobile(part, ARMV7)


def aarch64(part: Part) -> None:
    """the desktop jar, the wheel and the command on aarch64, each with a TLS request to a real server"""
    env = emulation.toolchain(ARM64) | part_release.builders()
    options = ["--locked", "--target", ARM64.rust, "--target-dir", _build_folder()]
    binaries = _build_folder() / ARM64.rust / "debug"
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        # baokit-features gives both builds the same dependencies.
        wheel = ["maturin", "build", *options, "--manifest-path=python/Cargo.toml", "--profile=dev", "--features=tests"]
        part.require("the wheel", [*wheel, "--compatibility=linux", "--out", folder], env=env)
        others = ["cargo", "build", *options, "-p", "baokit-cli", "-p", "baokit-uniffi", "-p", "baokit-features"]
        part.require("the command and the jar's library", [*others, "--features=baokit/axum"], env=env)
        shutil.unpack_archive(next(folder.glob("baokit-*_aarch64.whl")), folder / "python", "zip")
        with part_uniffi.java_app(part) as (app, jars), _tls_server(folder) as settings:
            jars = _with_library(jars, binaries / LIBRARY, part_release.SYSTEMS[ARM64.rust], folder)
            java = [*emulation.java(ARM64), "-cp", _joined([app / "target" / "classes", *jars]), "app.Main"]
            part.check("the jar", java, env=settings, timeout=LIMIT, expect=says(part_uniffi.JAVA_APP_OUTPUT))
            python = emulation.command(ARM64, _python(), "-B", quickstarts.EXAMPLES / "quickstart.py")
            packages = {"PYTHONPATH": str(folder / "python")}
            part.check("the wheel's quickstart", python, env=settings | packages, timeout=LIMIT, expect=quickstarts.ROTATED)
            read = emulation.command(ARM64, binaries / "baokit", "read", "openbao+kv2://secret/quickstart/python#token")
            part.check("the command", read, env=settings, timeout=LIMIT, expect=says("new-value"))


def musl(part: Part) -> None:
    """the jar's shared vectors on a JVM that runs on musl, and the error of a jar without a musl library"""
    tools.system_package(str(MUSL_LOADER), "musl", MUSL_LOADER.exists)
    class_path, target = part_uniffi.test_class_path(part), "x86_64-unknown-linux-musl"
    part_release.jar_library(part, target, "--target-dir", _build_folder())
    library = _build_folder() / target / "debug" / LIBRARY
    # Alpine's images of a JRE have no libgcc. The JVM below has one, and would hide that need.
    part.check("musl alone provides what the library needs", [MUSL_LOADER, "--list", library])
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        on_musl = _java_on_musl(part, folder)
        _names_c_library(part, [*on_musl, "-cp", _joined(class_path)], "musl")
        class_path = _with_library(class_path, library, part_release.SYSTEMS[target], folder)
        _run_tests(part, "kotlin-musl", on_musl, class_path)
    # Not even root can create a folder below a file.
    on_glibc = [*jvm.java(*part_uniffi.test_class_path(part)), f"-Djna.tmpdir={ROOT / 'Cargo.toml' / 'tmp'}"]
    _names_c_library(part, on_glibc, "glibc")


def _mobile(part: Part, processor: Processor) -> None:
    class_path, java = part_uniffi.test_class_path(part), emulation.java(processor)
    # The build for this machine compiles the macros there.
    folder = swift.mobile_library().parent
    build = ["cargo", "rustc", *part_mobile.MOBILE, "--lib", "--crate-type=cdylib", "--target", processor.rust]
    part.require("the mobile library", [*build, "--target-dir", folder], env=emulation.toolchain(processor), timeout=built.LIMIT)
    library = f"-Djna.library.path={folder / processor.rust / 'debug'}"
    _run_tests(part, f"kotlin-{processor.debian}", [*java, library], class_path)


def _run_tests(part: Part, binding: str, java: Command, class_path: list[Path]) -> None:
    runner = [*java, "-cp", _joined(class_path), "Runner", "ProcessorTest", "VectorsTest"]
    # A JVM that crashes writes its report into the current folder.
    with servers.flow_server(part, binding, sizes="none") as flows:
        part.check(binding, runner, env={"BAOKIT_FLOWS": flows}, cwd=jvm.BUILD, timeout=LIMIT, expect=PASSED)


def _names_c_library(part: Part, java: Command, name: str) -> None:
    _, text = run([*java, "Runner", "ProcessorTest"], cwd=jvm.BUILD, timeout=LIMIT, quiet=True)
    is_named = f"baokit can't load its native library on linux-x86-64 with {name}" in text
    part.verdict(f"a load failure names {name}", not is_named and f"the output is {text[:2000]!r}")


def _with_library(class_path: list[Path], library: Path, entry: str, folder: Path) -> list[Path]:
    """Replaces baokit's jar with a copy in `folder`, which also has `library` under the name `entry`."""
    [original] = [path for path in class_path if path.name == f"baokit-{repository.version()}.jar"]
    jar = Path(shutil.copy(original, folder))
    with zipfile.ZipFile(jar, "a") as archive:
        archive.write(library, entry)
    return [jar if path == original else path for path in class_path]


def _java_on_musl(part: Part, folder: Path) -> Command:
    """Returns a `java` command whose loader and C library are musl's."""
    commands = jvm.jdk("25")
    home = jvm.home("25")
    # The JVM's libraries also depend on glibc's loader by name.
    names = folder / "ld-linux-x86-64.so.2"
    build = ["cc", "-shared", "-fPIC", "-nostdlib", "-fno-builtin", "-fno-stack-protector", f'-DJDK="{commands.parent}"']
    source = ROOT / "tests" / "platforms" / "processors" / "glibc_names.c"
    part.require("glibc's names for the JVM", [*build, "-o", names, source])
    libraries = _joined([folder, home / "lib" / "server", home / "lib"])
    loader: Command = [MUSL_LOADER, "--preload", names, "--library-path", libraries]
    return [*loader, home / "bin" / "java", *jvm.OPTIONS, "--enable-native-access=ALL-UNNAMED"]


@contextmanager
def _tls_server(folder: Path) -> Iterator[dict[str, str]]:
    """Runs a real OpenBao with its certificates in `folder`, and yields a client's variables."""
    with servers.real_tls_server(folder) as url:
        yield {
            "OPENBAO_URL": url,
            "OPENBAO_TOKEN": "root",
            "OPENBAO_CACERT": str(folder / "vault-ca.pem"),
            "TENANT_ALLOWED_MOUNTS": "secret",
        }


def _python() -> Path:
    """Installs Python for aarch64, and returns its path."""
    return downloads.conda(f"python={PYTHON}", platform="linux-aarch64") / "python3"


def _build_folder() -> Path:
    """Returns the folder of the desktop builds. The mobile library has the same name, so it is built elsewhere."""
    return Path(tools.target_folder(), "cross")


def _joined(paths: list[Path]) -> str:
    return os.pathsep.join(map(str, paths))
