"""Installs pinned software into the user's cache, where the next clone finds it."""

import hashlib
import os
import shutil
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

from children import ROOT, CannotRun, run

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "baokit"
INSTALL_LIMIT = 1800


def retry(command: Sequence[str | Path], env: dict[str, str] | None = None, cwd: str | Path = ROOT) -> None:
    """Runs a command up to three times, because a download can break off."""
    if not any(run(command, timeout=INSTALL_LIMIT, env=env, cwd=cwd)[0] == 0 for _ in range(3)):
        raise CannotRun(f"the installation failed; try it by hand: {' '.join(map(str, command))}")


def cached(name: str, pins: list[Path], install: Callable[[Path], object]) -> Path:
    """Returns a folder that `install` has filled. Its name has a hash of the files `pins`, and it appears only when complete."""
    digest = hashlib.sha256(b"".join(file.read_bytes() for file in pins)).hexdigest()[:12]
    folder = CACHE / f"{name}-{digest}"
    if not folder.exists():
        work = CACHE / f"{folder.name}.{threading.get_native_id()}"
        work.mkdir(parents=True)
        try:
            install(work)
            # Another run or lane may have been faster.
            if not folder.exists():
                work.rename(folder)
        finally:
            shutil.rmtree(work, ignore_errors=True)
    return folder


def conda_command() -> str:
    """Returns the installer for conda-forge's packages. GitHub's runners have only conda."""
    command = shutil.which("micromamba") or shutil.which("conda")
    if not command:
        raise CannotRun("micromamba is missing: install it, because this suite needs a package from conda-forge")
    return command


def conda(package: str, *options: str, platform: str = "") -> Path:
    """Installs a package such as `vault=2.0.1` from conda-forge, and returns the folder of its commands.

    `platform`, such as `linux-aarch64`, selects the build for another system.
    """
    name = package.replace("=", "-")
    if platform:
        name, options = f"{name}-{platform}", (*options, f"--platform={platform}")
    create = [conda_command(), "create", "--quiet", "--yes", "--override-channels", "--channel=conda-forge", *options, package]
    return cached(name, [], lambda folder: retry([*create, "--prefix", folder / "env"])) / "env" / "bin"


def maven(artifact: str) -> Path:
    """Downloads `group:name:version:type` from Maven Central, and returns the file."""

    def install(folder: Path) -> None:
        copy = ["org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy", f"-DoutputDirectory={folder}"]
        quiet = ["--batch-mode", "--quiet", "--no-transfer-progress", "--strict-checksums"]
        retry(["mvn", *quiet, *copy, f"-Dartifact={artifact}", f"-Dmaven.repo.local={folder / 'repository'}"])
        shutil.rmtree(folder / "repository")

    return next(cached("-".join(artifact.split(":")[1:3]), [], install).iterdir())
