"""The `msrv` suite: the workspace compiles with the minimum supported Rust version."""

from __future__ import annotations

import re
import shutil
from typing import TYPE_CHECKING

import built
import tools
from children import ROOT, CannotRun

if TYPE_CHECKING:
    from report import Part


def msrv(part: Part) -> None:
    """`cargo check` of all packages and their tests, with the `rust-version` of Cargo.toml; needs rustup"""
    (minimum,) = re.findall(r'^rust-version = "(\d+\.\d+)"$', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)
    toolchain = f"{minimum}.0"
    if not shutil.which("rustup"):
        raise CannotRun(f"rustup is missing: install it, because this suite needs Rust {toolchain}")
    # This also completes an interrupted installation.
    tools._install(["rustup", "toolchain", "install", toolchain, "--profile=minimal", "--no-self-update"])
    # sqlx needs a newer compiler.
    workspace = [word.replace(",pool-postgres/sqlx", "") for word in built.WORKSPACE]
    check = ["rustup", "run", toolchain, "cargo", "check", *workspace, "--all-targets", "--keep-going"]
    check += ["--target-dir", str(tools.target_folder() / "msrv")]
    part.check(f"cargo check with Rust {toolchain}", check, timeout=2 * built.LIMIT)
