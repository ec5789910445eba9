"""The `install` suite: the documented source installs, in a fresh clone. It doesn't see uncommitted changes."""

import tempfile
from functools import partial
from pathlib import Path

import pages
import part_release
import quickstarts
import repository
from children import ROOT
from report import Part

# Each page in docs/install, and a string that its quickstart prints.
PAGES = {"python.md": "second-value", "javascript.md": "second-value", "kotlin.md": "rotated: version 1 -> 2"}


def install(part: Part) -> None:
    """the install pages in a clone of the last commit; pip and Cargo with its Git URL"""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        clone = folder / "baokit"
        part.require("git clone", ["git", "clone", "--quiet", ROOT.as_uri(), clone])
        # All installs share their compiled dependencies. Maven must not replace the user's own jar.
        env = {"CARGO_TARGET_DIR": str(clone / "target"), "MAVEN_OPTS": f"-Dmaven.repo.local={folder / 'm2'}"}
        for page, expected in PAGES.items():
            _follow(part, clone, page, expected, env)
        python = clone / "target" / "venv" / "bin" / "python"
        part.check("the deepest value on the smallest stack", [python, "python/tests/small_stack.py"], cwd=clone)
        url, version = ROOT.as_uri(), repository.version()
        quickstarts.python(part, f"git+{url}#subdirectory=python", version, env)
        for option, source in {"--path": ["cli/baokit"], "--git": [url, "baokit-cli"]}.items():
            root = folder / option.lstrip("-")
            # The suite `binaries` covers the release profile, which takes several times as long.
            command = ["cargo", "install", "--locked", "--profile=quick", "--root", root, option, *source]
            if part.check(f"cargo install {option}", command, cwd=clone, env=env, timeout=quickstarts.LIMIT):
                quickstarts.command(part, root / "bin" / "baokit", version)
        dependencies = "".join(f'{crate} = {{ git = "{url}" }}\n' for crate in ("baokit", "baokit-devserver"))
        quickstarts.rust(part, "the quickstart with a Git dependency", dependencies, clone / "target")


def _follow(part: Part, clone: Path, page: str, expected: str, env: dict[str, str]) -> None:
    """Runs the page's shell blocks in one shell."""
    script = "".join(pages.shell_blocks(clone / "docs" / "install" / page))
    expect = partial(part_release.lacks, expected)
    part.check(f"docs/install/{page}", ["bash", "-ec", script], cwd=clone, env=env, timeout=quickstarts.LIMIT, expect=expect)
