"""Checks the Rust library of the Android and Apple packages: its dependencies, its size, and its targets."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import tools
from children import CannotRun, run

if TYPE_CHECKING:
    from pathlib import Path

    from report import Part

MOBILE = ("--locked", "-p", "baokit-uniffi", "--no-default-features")
ANDROID_TARGETS = ("aarch64-linux-android", "armv7-linux-androideabi", "x86_64-linux-android")
# The release suite `xcframework` compiles the simulator's targets too.
APPLE_TARGETS = ("aarch64-apple-ios", "aarch64-apple-darwin", "x86_64-apple-darwin")
# The Rust transport, the search for AWS credentials, and the crates that compile or link C code.
FORBIDDEN = re.compile(r"(reqwest|reqsign|hyper|tokio|rustls)(-.+)?|cc|cmake|bindgen|pkg-config")
MAX_SIZE = 3_300_000


def mobile(part: Part) -> None:
    """the mobile library has no HTTP stack, async runtime, TLS library, AWS library or C code"""
    missed = {"reqwest", "reqsign-core", "tokio", "rustls", "cc"} - _forbidden("--locked", "-p", "baokit-uniffi")
    part.verdict("the check detects them in the desktop library", ", ".join(sorted(missed)))
    targets = [f"--target={target}" for target in (*ANDROID_TARGETS, *APPLE_TARGETS)]
    part.verdict("the mobile library has none", ", ".join(sorted(_forbidden(*MOBILE, *targets))))


def targets(part: Part) -> None:
    """compiles the mobile library for Android, iOS and macOS, as a static library, which needs no linker"""
    for target in (*ANDROID_TARGETS, *APPLE_TARGETS):
        tools.rust_target(target)
        part.check(target, ["cargo", "rustc", *MOBILE, "--lib", "--crate-type=staticlib", "--target", target])


def linux_library(part: Part, output: Path) -> bool:
    """Builds and strips the mobile library for this machine, with Android's page size, and checks its size."""
    build = ["cargo", "rustc", *MOBILE, "--lib", "--crate-type=cdylib", "--profile=mobile"]
    library = tools.target_folder() / "mobile" / "libbaokit_uniffi.so"
    if not part.check("the mobile library", [*build, "--", "-Clink-arg=-Wl,-z,max-page-size=16384"]):
        return False
    if not part.check("strip", ["strip", "-o", output, library]):
        return False
    size = output.stat().st_size
    print(f"the mobile library, stripped: {size / 1e6:.2f} MB")
    part.verdict(f"it is smaller than {MAX_SIZE / 1e6:.1f} MB", size >= MAX_SIZE and f"it has {size} bytes")
    return True


def _forbidden(*scope: str) -> set[str]:
    command = ["cargo", "tree", "--quiet", "--edges=normal,build", "--prefix=none", "--format={p}", *scope]
    status, text = run(command, timeout=300, quiet=True)
    if status != 0:
        raise CannotRun(f"cargo tree failed: {text.strip()}")
    names = {line.split()[0] for line in text.splitlines() if line}
    return set(filter(FORBIDDEN.fullmatch, names))
