"""Runs Swift's tools and what they build, and builds the Swift package for the suites that use it.

Without an installed `swiftc`, Debian's toolchain is unpacked into the cache. It needs a newer glibc than the system may
have, so each command runs in a private mount namespace whose /usr is the toolchain's. All other paths are unchanged.
"""

import fcntl
import functools
import os
import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

import built
import downloads
import tools
from children import ROOT, CannotRun, output, run

FOLDER = ROOT / "target" / "swift"
PACKAGE = FOLDER / "baokit"
# All projects share it, so that the package is compiled once. Their targets must have different names.
SCRATCH = FOLDER / "build"
# Has Swift 6.0.3.
DEBIAN = "trixie"
DEBIAN_PACKAGES = "swiftlang,swiftlang-dev,libc6-dev,libstdc++-14-dev,dash,coreutils,openssl"
# swift-format is part of the toolchain, and its findings change between versions.
FORMAT_VERSION = "6.0.3"
CA_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
LIMIT = 900
# Arguments: pairs of a source and its mount point, `--`, and the command.
_MOUNT = 'while [ "$1" != -- ]; do mount --bind "$1" "$2" || exit; shift 2; done; shift; exec "$@"'


def toolchain() -> Path | None:
    """Installs the toolchain if necessary, and returns its root folder, or `None` for the system's own."""
    if shutil.which("swiftc"):
        return None
    if sys.platform != "linux":
        raise CannotRun("swiftc is missing: install Swift 6.0 or later")
    root = downloads.CACHE / f"swift-{DEBIAN}"
    with _locked(root):
        if not root.exists():
            tools.system_package("mmdebstrap", "mmdebstrap")
            work = root.with_suffix(".partial")
            shutil.rmtree(work, ignore_errors=True)
            # Only unpack: that runs no package scripts, needs no root, and takes a third of an installation's time.
            unpack = ["mmdebstrap", "--mode=chrootless", "--variant=extract", f"--include={DEBIAN_PACKAGES}"]
            if run([*unpack, DEBIAN, work], timeout=downloads.INSTALL_LIMIT)[0] != 0:
                raise CannotRun("installing Swift failed")
            work.rename(root)
    return root


def command(*words: str | Path, ca: Path | None = None) -> list[str]:
    """Returns the command line that runs a Swift tool or a built program. With `ca`, it trusts only that PEM file."""
    root, line = toolchain(), [str(word) for word in words]
    mounts = [str(ca), CA_BUNDLE] if ca else []
    if root:
        mounts += [str(root / "usr"), "/usr"]
        line = ["/usr/bin/env", "PATH=/usr/bin:/usr/libexec/swift/bin", *line]
    if not mounts:
        return line
    user = [] if os.geteuid() == 0 else ["--map-root-user"]
    return ["unshare", "--mount", *user, "sh", "-c", _MOUNT, "sh", *mounts, "--", *line]


def formatter() -> list[str]:
    """Returns the command line of the pinned swift-format: the toolchain's, or else that of Swift's official image."""
    if f"Swift version {FORMAT_VERSION} " in output(command("swiftc", "--version")):
        return command("swift", "format")
    if not shutil.which("docker"):
        raise CannotRun(f"the lint needs the swift-format of Swift {FORMAT_VERSION}: install that version, or Docker")
    checkout = [f"--volume={ROOT}:{ROOT}:ro", f"--workdir={ROOT}"]
    return ["docker", "run", "--rm", "--network=none", *checkout, f"swift:{FORMAT_VERSION}", "swift", "format"]


def mobile_library() -> Path:
    """Builds the mobile library without optimisation, as a shared and a static library, and returns their folder."""
    # A separate folder, because the desktop library has the same name.
    target: Path = tools.target_folder() / "mobile-dev"
    mobile = ["--locked", "-p", "baokit-uniffi", "--no-default-features", "--lib", "--crate-type=cdylib,staticlib"]
    _require("building the mobile library", ["cargo", "rustc", *mobile, "--target-dir", target])
    return target / "debug"


@functools.cache
def package() -> Path:
    """Assembles the package around a debug build of the mobile library, and returns its folder."""
    binaries = built.programs("baokit-bindgen")
    environment = {"BAOKIT_BUILT": str(binaries), "BAOKIT_STATIC": str(mobile_library() / "libbaokit_uniffi.a")}
    with _locked(SCRATCH):
        _require("assembling the Swift package", [ROOT / "bindings" / "uniffi" / "build", "swift-package"], environment)
    return PACKAGE


def build(project: Path, *options: str) -> Path:
    """Builds a SwiftPM project that depends on `PACKAGE`, and returns the folder with its executables."""
    package()
    # The cached build plan may be another project's.
    shared = ["--scratch-path", str(SCRATCH), "--disable-build-manifest-caching", "-debug-info-format", "none"]
    # The default of Swift 6.4 puts the products elsewhere, and creates no .xctest file.
    shared += ["--build-system", "native"]
    with _locked(SCRATCH):
        _remove_stale_executables()
        _require(f"building {project.name}", command("swift", "build", "--package-path", project, *shared, *options))
    return SCRATCH / "debug"


def _remove_stale_executables() -> None:
    """Makes SwiftPM link again, which it doesn't do if only the Rust library has changed."""
    changed = max((library.stat().st_mtime for library in PACKAGE.glob("*/*.a")), default=0.0)
    for product in SCRATCH.glob("debug/*.product"):
        for executable in (product.with_suffix(""), product.with_suffix(".xctest")):
            if executable.is_file() and executable.stat().st_mtime < changed:
                executable.unlink()


def _require(action: str, line: Sequence[str | Path], env: dict[str, str] | None = None) -> None:
    if run(line, timeout=LIMIT, env=env)[0] != 0:
        raise CannotRun(f"{action} failed")


@contextmanager
def _locked(folder: Path) -> Iterator[None]:
    """Excludes other threads and test runs from a folder."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
