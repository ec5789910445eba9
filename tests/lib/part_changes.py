"""The `changes` suite: reconfigures a cluster while Rust, Python and JavaScript clients use it."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

import built
import part_flow
import part_wasm
import tools

if TYPE_CHECKING:
    from report import Part


def changes(part: Part) -> None:
    """adds, replaces, removes and upgrades nodes, and changes the CA, with clients running in three languages"""
    tools.python_pip()
    npm = part_wasm.package(part)
    if not npm or not part.check("tests/openbao/fetch", ["tests/openbao/fetch"]):
        return
    tools.haproxy()
    binaries = built.programs("ha-cluster")
    client = ["cargo", "build", *built.WORKSPACE, *built.ANY_TEST, "--example", "client"]
    if not part.check("build the Rust client", client, env=built.LINTED):
        return
    environment = {
        "HA_CLUSTER": str(binaries / "ha-cluster"),
        "RUST_CLIENT": str(binaries / "examples" / "client"),
        "NPM_PACKAGE": str(npm),
        "PYTHONPATH": str(part_flow.debug_package()),
    }
    part.check("clients see no errors", [sys.executable, "tests/openbao/chaos/changes.py"], env=environment)
