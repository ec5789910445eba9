#!/usr/bin/env python3
"""Runs the quickstarts of a release's native packages, each on its own system and processor.

It needs only the packages, Python, a JDK and Maven. docs/releasing.md describes how release.yml uses this script.
"""

import argparse
import json
import os
import platform
import shlex
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import zipfile
from fnmatch import fnmatchcase
from pathlib import Path
from typing import NamedTuple

from publish import ROOT, VERSION, select, verified


class Platform(NamedTuple):
    runner: str
    """The label of GitHub's runner."""
    wheel: str
    """A pattern for the wheel's platform tag."""
    binary: str
    """The Rust target of the `baokit` command."""
    library: str
    """The path of the native library in the jar."""


# The names are those that `this_platform` returns. The command for Linux is static, so it runs with both C libraries.
PLATFORMS = {
    "linux-x86_64": Platform(
        "ubuntu-24.04", "manylinux_*_x86_64", "x86_64-unknown-linux-musl", "linux-x86-64/libbaokit_uniffi.so"
    ),
    "linux-aarch64": Platform(
        "ubuntu-24.04-arm", "manylinux_*_aarch64", "aarch64-unknown-linux-musl", "linux-aarch64/libbaokit_uniffi.so"
    ),
    "musl-x86_64": Platform(
        "ubuntu-24.04", "musllinux_*_x86_64", "x86_64-unknown-linux-musl", "linux-x86-64/libbaokit_uniffi_musl.so"
    ),
    "musl-aarch64": Platform(
        "ubuntu-24.04-arm", "musllinux_*_aarch64", "aarch64-unknown-linux-musl", "linux-aarch64/libbaokit_uniffi_musl.so"
    ),
    "darwin-x86_64": Platform(
        "macos-15-intel", "macosx_*_x86_64", "x86_64-apple-darwin", "darwin-x86-64/libbaokit_uniffi.dylib"
    ),
    "darwin-aarch64": Platform(
        "macos-15", "macosx_*_arm64", "aarch64-apple-darwin", "darwin-aarch64/libbaokit_uniffi.dylib"
    ),
    "windows-x86_64": Platform(
        "windows-2025", "win_amd64", "x86_64-pc-windows-msvc", "win32-x86-64/baokit_uniffi.dll"
    ),
}
ALPINE = "python:3.15-alpine"
JAR = f"baokit-{VERSION}.jar"
CLASS_PATH = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath"
ROTATED = "rotated: version 1 -> 2"
# The time limit of each command, in seconds.
LIMIT = 1200


def matrix(packages: str) -> None:
    """Prints the workflow's matrix. Fails if a native package has no platform, or a platform lacks one."""
    built = native_packages(verified(packages))
    if untested := without_platform(built):
        sys.exit(f"no runner tests {', '.join(untested)}: add a platform to release/platforms.py")
    for target in PLATFORMS.values():
        for pattern in patterns(target):
            only(built, pattern)
    print(json.dumps([{"platform": name, "runner": target.runner} for name, target in PLATFORMS.items()]))


def quickstarts(packages: str, name: str) -> None:
    """Runs the platform's command, wheel and jar. On Linux with glibc, a musl platform runs in an Alpine container."""
    here = this_platform()
    if name.startswith("musl-") and here == name.replace("musl-", "linux-"):
        run_in_alpine(Path(packages).resolve(), name)
        return
    if name != here:
        sys.exit(f"this machine is {here}, not {name}: use the runner {PLATFORMS[name].runner}")
    files = verified(packages)
    built = native_packages(files)
    wheel, archive, _ = (only(built, pattern) for pattern in patterns(PLATFORMS[name]))
    # Windows may keep the file of a finished process locked for a moment.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as temporary:
        folder = Path(temporary)
        shutil.unpack_archive(select(files, archive)[0], folder)
        baokit = executable("baokit", folder)
        try_command(folder, baokit)
        try_wheel(folder, *select(files, wheel))
        try_jar(folder, baokit, files)
    print(f"{name}: ok")


def this_platform() -> str:
    """Returns the system and processor of this Python, such as `musl-aarch64`."""
    machine = platform.machine().lower()
    is_musl = "musl" in (sysconfig.get_config_var("HOST_GNU_TYPE") or "")
    system = "musl" if is_musl else platform.system().lower()
    return system + "-" + {"amd64": "x86_64", "arm64": "aarch64"}.get(machine, machine)


def native_packages(files: list[Path]) -> list[str]:
    """Returns the names of the wheels and of the command's archives, and the paths of the jar's native libraries."""
    with zipfile.ZipFile(select(files, JAR)[0]) as jar:
        libraries = [name for name in jar.namelist() if name.endswith((".so", ".dylib", ".dll"))]
    # The sdist is the archive without a target.
    return [file.name for file in files if file.suffix == ".whl" or file.match(f"baokit-{VERSION}-*.tar.gz")] + libraries


def patterns(target: Platform) -> tuple[str, str, str]:
    """Returns the patterns of a platform's wheel, command and library among the `native_packages`."""
    return f"baokit-{VERSION}-*-{target.wheel}.whl", f"baokit-{VERSION}-{target.binary}.tar.gz", target.library


def without_platform(names: list[str]) -> list[str]:
    """Returns the native packages that no runner tests."""
    tested = [pattern for target in PLATFORMS.values() for pattern in patterns(target)]
    return [name for name in names if not any(fnmatchcase(name, pattern) for pattern in tested)]


def only(names: list[str], pattern: str) -> str:
    """Returns the one name that matches `pattern`."""
    found = [name for name in names if fnmatchcase(name, pattern)]
    if len(found) != 1:
        sys.exit(f"{len(found)} native packages match {pattern}, instead of one: use the artifact `packages` of release.yml")
    return found[0]


def run_in_alpine(packages: Path, name: str) -> None:
    """Runs this script in a container. The job itself can't run in one, because on arm64, actions don't support Alpine."""
    install = "apk add --no-cache openjdk25-jdk maven"
    script = f"{install} && python3 -B /baokit/release/platforms.py quickstarts /packages {name}"
    volumes = [f"--volume={ROOT}:/baokit:ro", f"--volume={packages}:/packages:ro"]
    run(ROOT, "docker", "run", "--rm", *volumes, ALPINE, "sh", "-c", script, expect=f"{name}: ok")


def try_command(folder: Path, baokit: str) -> None:
    """Runs `baokit quickstart`."""
    run(folder, baokit, "--version", expect=f"baokit {VERSION}")
    run(folder, baokit, "quickstart", expect="second-value")


def try_wheel(folder: Path, wheel: Path) -> None:
    """Installs the wheel in a new virtualenv, and runs examples/quickstart.py and the wheel's command."""
    run(folder, sys.executable, "-m", "venv", "venv")
    scripts = folder / "venv" / ("Scripts" if sys.platform == "win32" else "bin")
    python = executable("python", scripts)
    run(folder, python, "-m", "pip", "install", "--no-index", wheel)
    baokit = executable("baokit", scripts)
    run(folder, baokit, "dev-server", python, shutil.copy(ROOT / "examples" / "quickstart.py", folder), expect=ROTATED)
    try_command(folder, baokit)


def try_jar(folder: Path, baokit: str, files: list[Path]) -> None:
    """Runs the Java quickstart with the jar, and with the dependencies that its POM names."""
    shutil.copy(select(files, f"baokit-{VERSION}.pom")[0], folder / "pom.xml")
    maven = [executable("mvn"), "--batch-mode", "--quiet", "--no-transfer-progress", "--strict-checksums"]
    run(folder, *maven, CLASS_PATH, "-Dmdep.outputFile=dependencies")
    class_path = f"{select(files, JAR)[0]}{os.pathsep}{(folder / 'dependencies').read_text()}"
    source = ROOT / "examples" / "java" / "src" / "main" / "java" / "Quickstart.java"
    run(folder, baokit, "dev-server", executable("java"), "-cp", class_path, source, expect=ROTATED)


def executable(name: str, folder: Path | None = None) -> str:
    """Returns the path of a command in `folder` or on the PATH, with its extension on Windows."""
    return shutil.which(name, path=folder) or sys.exit(f"{name} is missing from {folder or 'the PATH'}")


def run(folder: Path, *command: str | Path, expect: str = "") -> None:
    """Runs a command in `folder`. It must succeed, and print `expect`."""
    print("$ " + shlex.join(map(str, command)), flush=True)
    result = subprocess.run(command, cwd=folder, timeout=LIMIT, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
    sys.stdout.buffer.write(result.stdout)
    sys.stdout.buffer.flush()
    if result.returncode != 0:
        sys.exit(f"{command[0]} failed with status {result.returncode}")
    if expect.encode() not in result.stdout:
        sys.exit(f"{command[0]} didn't print {expect!r}")


def main() -> None:
    """Runs the subcommand."""
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    for function in (matrix, quickstarts):
        command = commands.add_parser(function.__name__, help=function.__doc__, description=function.__doc__)
        command.set_defaults(function=function)
        command.add_argument("packages", help="the folder with the packages and SHA256SUMS")
    commands.choices["quickstarts"].add_argument("name", choices=PLATFORMS)
    arguments = vars(parser.parse_args())
    try:
        arguments.pop("function")(**arguments)
    except (OSError, ValueError, subprocess.TimeoutExpired) as error:
        sys.exit(f"{type(error).__name__}: {error}")


if __name__ == "__main__":
    main()
