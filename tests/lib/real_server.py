"""Starts a real OpenBao in dev mode through the launcher in tests/openbao."""

from __future__ import annotations

import subprocess
from contextlib import contextmanager
from typing import TYPE_CHECKING

import built
from children import CannotRun, environment

if TYPE_CHECKING:
    from collections.abc import Iterator


def launcher() -> dict[str, str]:
    """Builds the launcher, and returns the environment variable that tests read its path from."""
    return {"BAOKIT_OPENBAO": str(built.programs("baokit-openbao") / "baokit-openbao")}


@contextmanager
def real_server() -> Iterator[str]:
    """Yields the server's URL. The root token is `root`."""
    command = launcher()["BAOKIT_OPENBAO"]
    with subprocess.Popen([command], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment()) as child:
        line = child.stdout.readline() if child.stdout else ""
        if not line:
            raise CannotRun("OpenBao did not start")
        yield line.split()[-1]
