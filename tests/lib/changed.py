"""Selects the suites that a change affects, for `tests/run changed`."""

import sys
from fnmatch import fnmatch
from functools import partial

from children import output, run
from suites import SUITES

# Many builds depend on these.
SHARED = (
    "Cargo.toml", "Cargo.lock", ".cargo/config.toml", ".github/rust-version", "tests/features/Cargo.toml",
    "release/builder/part_release.py",
)


def files(since: str | None) -> list[str]:
    """Returns the files that differ from where the branch left `since`, committed or not."""
    known = (it for it in ("origin/main", "main") if run(["git", "rev-parse", it], timeout=60, quiet=True)[0] == 0)
    base = output(["git", "merge-base", "--end-of-options", since or next(known, "HEAD"), "HEAD"]).strip()
    changed = output(["git", "diff", "-z", "--name-only", "--no-renames", base])
    return [name for name in (changed + output(["git", "ls-files", "-z", "--others", "--exclude-standard"])).split("\0") if name]


def affected(names: list[str]) -> list[str]:
    """Returns the suites that test any of these files. Code in no suite's folders, such as the runner, selects all."""
    paths = {title: suite.paths.split() for title, suite in SUITES.items()}
    known = [path for listed in paths.values() for path in listed]
    if everything := [name for name in names if name in SHARED or not (name.endswith(".md") or _is_in(name, known))]:
        print(f"{everything[0]} may affect every suite", file=sys.stderr)
        return list(SUITES)
    return [it for it in paths if any(_is_in(name, paths[it]) or any(map(partial(fnmatch, name), paths[it])) for name in names)]


def _is_in(file: str, paths: list[str]) -> bool:
    return any(f"{file}/".startswith(f"{path}/") for path in paths)
