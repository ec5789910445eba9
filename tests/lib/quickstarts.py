"""Runs the quickstarts of installed packages, in temporary folders outside the checkout."""

import shutil
import sys
import tempfile
from pathlib import Path

from children import ROOT
from report import Part, says

EXAMPLES = ROOT / "examples"
ROTATED = says("rotated: version 1 -> 2")
LIMIT = 3600
MANIFEST = """[package]
name = "application"
edition = "2024"

[workspace]

[dependencies]
serde_json = "1"
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }
"""


def command(part: Part, baokit: Path, version: str) -> None:
    """Runs `baokit quickstart`, then writes a secret, and passes it to a process with `baokit run`."""
    script = '"$0" quickstart && printf third-value | "$0" write secret/app#token && "$0" run --from secret/app printenv TOKEN'
    with tempfile.TemporaryDirectory() as folder:
        part.check("baokit --version", [baokit, "--version"], cwd=folder, expect=says(f"baokit {version}"))
        both = [baokit, "dev-server", "sh", "-c", script, baokit]
        part.check("baokit quickstart and baokit run", both, cwd=folder, expect=says("third-value"))


def python(part: Part, requirement: str | Path, version: str, env: dict[str, str], url: str = "") -> None:
    """Installs the package in a new virtualenv, checks its `url` if any, and runs examples/quickstart.py and its command."""
    with tempfile.TemporaryDirectory() as folder:
        interpreter, baokit = (Path(folder, "venv", "bin", name) for name in ("python", "baokit"))
        create, install = [sys.executable, "-m", "venv", "venv"], [interpreter, "-m", "pip", "install", requirement]
        part.require("create a virtualenv", create, cwd=folder)
        part.require(f"pip install {requirement}", install, cwd=folder, env=env, timeout=LIMIT)
        if url:
            part.check("its URL", [interpreter, "-m", "pip", "show", "-v", "baokit"], expect=says(f"  Repository, {url}"))
        example = [baokit, "dev-server", interpreter, shutil.copy(EXAMPLES / "quickstart.py", folder)]
        part.check("examples/quickstart.py", example, cwd=folder, env=env, expect=ROTATED)
        command(part, baokit, version)


def rust(part: Part, title: str, dependencies: str, target: Path, env: dict[str, str] | None = None) -> None:
    """Runs examples/quickstart as a new project. `dependencies` ends its manifest, and adds baokit and the dev server."""
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "Cargo.toml").write_text(MANIFEST + dependencies)
        shutil.copytree(EXAMPLES / "quickstart" / "src", Path(folder, "src"))
        # Cargo keeps the versions of the packages that the project still needs.
        shutil.copy(ROOT / "Cargo.lock", folder)
        cargo = ["cargo", "run", "--target-dir", target]
        part.check(title, cargo, cwd=folder, env=env, timeout=LIMIT, expect=says("quickstart: ok"))
