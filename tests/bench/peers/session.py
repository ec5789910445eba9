"""Builds the selected groups, measures them against one stub server, and prints the results."""

from __future__ import annotations

import os
import platform
import resource
import signal
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from children import CannotRun

from . import builds, cluster, goals, groups, rounds, summary, workloads

GROUPS = [group.name for group in groups.ALL]
WORKLOADS = [workload.name for workload in workloads.CLIENT + workloads.API]
CLUSTER = "cluster"
# A connection per lane, for each client in a group.
OPEN_FILES = 8192


def run(names: list[str], *, build: bool = True, is_smoke_test: bool = False) -> dict[str, Any]:
    """Returns the figures of the named groups and workloads, in the format of figures.json. No name selects all."""
    selected = [] if names == [CLUSTER] else _select(set(names) - {CLUSTER})
    with_cluster = not names or CLUSTER in names
    _raise_file_limit()
    # Unwind, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    if build:
        steps = [group.build for group in selected] + (cluster.BUILDS if with_cluster else [])
        for step in dict.fromkeys([*steps, builds.fixture]):
            step()
    figures: dict[str, Any] = {"machine": _machine(), "groups": {}}
    measured: dict[str, rounds.Measurements] = {}
    with tempfile.TemporaryDirectory() as folder, groups.stub_server(Path(folder)) as stub:
        for group in selected:
            began = time.monotonic()
            measured[group.name] = rounds.measure(group, stub, is_smoke_test=is_smoke_test)
            cells = summary.cells(measured[group.name])
            figures["groups"][group.title] = {"workloads": cells, "goals": goals.evaluate(group, measured)}
            _print(f"{group.title} ({time.monotonic() - began:.0f} s)", figures["groups"][group.title])
    if with_cluster:
        figures[CLUSTER] = cluster.measure(is_smoke_test=is_smoke_test)
        _print_cluster(figures[CLUSTER])
    return figures


def _select(names: set[str]) -> list[groups.Group]:
    if unknown := names - {*GROUPS, *WORKLOADS}:
        raise CannotRun(f"unknown: {', '.join(sorted(unknown))}; choose from {', '.join([*GROUPS, *WORKLOADS, CLUSTER])}")
    group_names, workload_names = names & {*GROUPS} or GROUPS, names & {*WORKLOADS} or WORKLOADS
    narrowed = [it._replace(workloads=[one for one in it.workloads if one.name in workload_names]) for it in groups.ALL]
    return [group for group in narrowed if group.name in group_names and group.workloads]


def _raise_file_limit() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < OPEN_FILES:
        raise CannotRun(f"the benchmark needs {OPEN_FILES} open files; raise ulimit -Hn")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, OPEN_FILES), hard))


def _machine() -> str:
    models = [line.split(": ")[1] for line in Path("/proc/cpuinfo").read_text().splitlines() if line.startswith("model name")]
    return f"{models[0] if models else platform.machine()}, {os.cpu_count()} cores, Linux"


def _print(title: str, group: dict[str, Any]) -> None:
    print(f"\n{title:<62}{'µs':>10}{'':7}{'CPU µs':>10}{'rounds':>8}{'baokit / it':>13}{'by CPU':>9}")
    for workload, clients in group["workloads"].items():
        for at, (client, cell) in enumerate(clients.items()):
            line = f"  {'' if at else workload:<39}{client:<21}{cell['time']:>10,.1f} ±{cell['spread']:<5.0%}"
            line += f"{cell['cpu']:>10,.1f}{cell['rounds']:>8}"
            line += f"{cell['ratio']:>8.2f} ±{cell['ratio_spread']:<5.0%}{cell['cpu_ratio']:>7.2f}" if "ratio" in cell else ""
            line += f"  {cell['requests']:g} requests each" if cell["requests"] > 1 else ""
            print(line + (f"  {cell['connections']:g} new connections each" if cell["connections"] else ""))
    for goal in group["goals"]:
        verdict = "met" if goal["is_met"] else "MISSED"
        print(f"  {verdict:<7}{goal['value']:>6.2f}  {goal['goal']:<14} {goal['title']}", flush=True)


def _print_cluster(languages: dict[str, Any]) -> None:
    print(f"\n{'three nodes behind HAProxy':<42}{'µs':>10}{'':7}{'stale':>7}{'baokit / it':>13}")
    for language, clients in languages.items():
        for client, cell in clients.items():
            line = f"  {language:<14}{client:<26}{cell['time']:>10,.1f} ±{cell['spread']:<5.0%}{cell['stale']:>7.0%}"
            print(line + (f"{cell['ratio']:>13.2f}" if "ratio" in cell else ""), flush=True)
