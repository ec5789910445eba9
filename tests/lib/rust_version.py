"""Decides whether clippy's findings fail a run. Each version of Rust has other lints, so only CI's version counts."""

import functools
import os
import shutil

from children import ROOT, run

PINNED = (ROOT / ".github" / "rust-version").read_text().strip()


@functools.cache
def is_strict() -> bool:
    if os.environ.get("CI") == "true" or not shutil.which("rustc"):
        return True
    return f"rustc {PINNED} " in run(["rustc", "--version"], timeout=300, quiet=True)[1]


def clippy_settings() -> dict[str, str]:
    """Returns the variables that keep a denied lint from stopping the build with another version."""
    return {} if is_strict() else {"CLIPPY_ARGS": "--cap-lints=warn"}


def notice() -> str:
    return "" if is_strict() else f"clippy's findings weren't counted, because CI lints with Rust {PINNED}. CI=true counts them."
