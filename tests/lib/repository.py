"""Facts about the checkout: its files, its version and its dependencies."""

import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager

from children import ROOT, CannotRun, output, run


def files(*patterns: str) -> list[str]:
    """Returns the files that match Git's `patterns`, whether committed or not. Skips ignored files and symbolic links."""
    names = output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *patterns]).split("\0")
    return [name for name in names if (ROOT / name).is_file() and not (ROOT / name).is_symlink()]


@contextmanager
def unpacked(commit: str) -> Iterator[str]:
    """Yields a temporary folder with the files of `commit`."""
    if run(["git", "cat-file", "-e", f"{commit}^{{commit}}"], timeout=60, quiet=True)[0] != 0:
        raise CannotRun(f"commit {commit} is not in this clone: git fetch --unshallow")
    with tempfile.TemporaryDirectory() as name:
        output(["git", "archive", "--output", f"{name}/released.tar", commit])
        shutil.unpack_archive(f"{name}/released.tar", name)
        yield name


def version(key: str = "version") -> str:
    """Returns the workspace's version, or its `rust-version`."""
    (found,) = re.findall(rf'^{key} = "(.+)"$', (ROOT / "Cargo.toml").read_text(), re.MULTILINE)
    return str(found)


def dependencies(shape: str, *scope: str) -> set[str]:
    """Returns the lines of `cargo tree --format SHAPE`."""
    text = output(["cargo", "tree", "--quiet", "--prefix=none", "--no-dedupe", "--format", shape, *scope])
    return {line.replace(" (proc-macro)", "") for line in text.splitlines() if line}
