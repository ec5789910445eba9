"""Checks, on Linux, that `tests/run` compiles on a Mac. Nothing is linked, because that needs Apple's frameworks."""

import built
import part_release
import tools
from report import Part

TARGET = "aarch64-apple-darwin"
# The binaries that the usual suites build besides the packages of `built.CLIENT`.
BINARIES = ("baokit-openbao", "simulation")


def macos(part: Part) -> None:
    """clippy for macOS on what `tests/run` compiles, tests included"""
    tools.rustup_component("clippy", ["clippy-driver", "--version"])
    tools.rust_target(TARGET)
    # Zig compiles the C code of aws-lc and ring. In a shared folder, its PATH would make the other suites rebuild pyo3.
    clippy = ["cargo-zigbuild", "clippy", "--keep-going", "--target", TARGET, "--target-dir", tools.target_folder() / "macos"]
    scopes = {
        "the client, the command and their tests": [*built.CLIENT_SCOPE, *built.KINDS],
        " and ".join(BINARIES): [*built.WORKSPACE, *built.ANY_TEST, *(f"--bin={name}" for name in BINARIES)],
    }
    for title, scope in scopes.items():
        part.check(title, [*clippy, *scope], env=part_release.builders(), expect=built.findings, timeout=2 * built.LIMIT)
