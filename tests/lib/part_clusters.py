"""The suites that test the clients and ha-cluster on real OpenBao servers and clusters."""

import os
import sys

import built
import part_flow
import part_wasm
import tools
from children import ROOT
from report import Part


def openbao(part: Part) -> None:
    """the dev server beside real OpenBao servers; what older versions lack"""
    # The tests mostly wait for their servers.
    built.test(part, "baokit-openbao".__eq__, f"--test-threads={max(8, os.cpu_count() or 1)}")


def ha_cluster(part: Part) -> None:
    """starts, breaks and repairs real Raft clusters with TLS behind HAProxy"""
    env = {"QUICKSTART": str(built.program("quickstart"))}
    built.test(part, "ha-cluster".__eq__, "--show-output", "--test-threads=4", env=env)


def chaos(part: Part) -> None:
    """clients on real clusters whose nodes are killed, paused or cut off"""
    if not part.pattern:
        part.check("the model that Porcupine checks histories against", ["go", "test", "./..."], cwd=tools.PORCUPINE)
    built.programs("ha-cluster", "secrets-api")
    built.test(part, "chaos".__eq__, "--show-output")


def chaos_python(part: Part) -> None:
    """the blocking and the asyncio client beside hvac, on a real cluster whose leader is killed"""
    cluster = {"HA_CLUSTER": str(built.program("ha-cluster"))}
    load = [sys.executable, "tests/openbao/chaos/load.py"]
    part.check("baokit for Python under load", load, env=part_flow.with_hvac_and_fastapi() | cluster)


def chaos_long(part: Part) -> None:
    """like chaos, on 2.6; 30 leader pauses and 20 kills on both versions; a rate limit, and a standby that is cut off"""
    executable = built.programs("chaos", "secrets-api") / "chaos"
    built.test(part, "chaos".__eq__, "--ignored", "--show-output")
    failures = ["pauses --pauses=30", "kills --kills=20"]
    for scenario in ["throttled", "partition", "shared", *failures, *(f"{it} --version=2.6.2" for it in failures)]:
        part.check(f"chaos {scenario}", [executable, *scenario.split()])


def facts(part: Part) -> None:
    """the simulator's server facts on real clusters of three versions; strong reads on 2.6; revocation through a standby"""
    folders = [part_flow.debug_package(), ROOT / "tests" / "lib", ROOT / "tests" / "overload"]
    env = {"PYTHONPATH": os.pathsep.join(map(str, folders))}
    for version in ["2.6.1", "2.6.2", "2.7.2"]:
        part.check(f"the facts hold on {version}", [sys.executable, "-B", "tests/facts/check_table.py", version], env=env)
    for version in ["2.6.1", "2.6.2"]:
        part.check(f"strong reads on {version}", [sys.executable, "-B", "tests/facts/strong_reads.py", version], env=env)
    part.check("a new token is revoked through a standby", [sys.executable, "-B", "tests/facts/revocation.py"], env=env)


def changes(part: Part) -> None:
    """adds, replaces, removes and upgrades nodes, and changes the CA, with clients running in three languages"""
    env = {
        "NPM_PACKAGE": str(part_wasm.package(part)),
        "HA_CLUSTER": str(built.program("ha-cluster")),
        "RUST_CLIENT": str(built.example("client")),
        "PYTHONPATH": str(part_flow.debug_package()),
    }
    part.check("clients see no errors", [sys.executable, "tests/openbao/chaos/changes.py"], env=env)
