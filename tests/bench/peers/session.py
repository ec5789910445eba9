"""Builds and measures the selected parts, and prints the results. If a part fails, the others still run."""

import os
import platform
import resource
import signal
import sys
import tempfile
import time
import traceback
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import figures
from children import CannotRun

from . import (
    builds,
    comparisons,
    crudservice,
    distant,
    failover,
    groups,
    login,
    reads,
    rotation,
    rounds,
    sizes,
    summary,
    tree,
    workloads,
)

if TYPE_CHECKING:
    from collections.abc import Callable

GROUPS = [group.name for group in groups.ALL]
WORKLOADS = [workload.name for workload in workloads.CLIENT + workloads.API]
# The parts that aren't a group of clients on the stub.
OTHERS = ["failover", "login", "distant", "tree", "rotation", "crudservice", "sizes", "cluster"]
# A connection per lane, for each client in a group.
OPEN_FILES = 4096
# Some of the figures, in the format of figures.json.
Figures = dict[str, Any]


class Part(NamedTuple):
    name: str
    builds: list[Callable[[], None]]
    measure: Callable[[], Figures]


def run(names: list[str], save: Callable[[Figures], None], *, build: bool = True, is_smoke_test: bool = False) -> list[str]:
    """Measures the named parts and workloads, or all without a name. Saves each part, and returns those that failed."""
    parts = _parts(names, is_smoke_test=is_smoke_test)
    _raise_file_limit()
    # Unwind, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    steps = dict.fromkeys(step for part in parts for step in part.builds if build)
    broken = {step for step in steps if not _succeeds(f"building {step.__name__}", step)}

    def measure(part: Part) -> None:
        save({"machine": _machine()} | part.measure())

    return [it.name for it in parts if broken.intersection(it.builds) or not _succeeds(it.name, partial(measure, it))]


def _succeeds(title: str, step: Callable[[], None]) -> bool:
    began = time.monotonic()
    try:
        step()
    except Exception:
        print(f"{traceback.format_exc()}FAILED: {title}", file=sys.stderr, flush=True)
        return False
    print(f"{title}: {time.monotonic() - began:.0f} s", flush=True)
    return True


def _parts(names: list[str], *, is_smoke_test: bool) -> list[Part]:
    measured: dict[str, rounds.Measurements] = {}

    def on_stub(group: groups.Group) -> Figures:
        with tempfile.TemporaryDirectory() as folder, groups.stub_server(Path(folder)) as stub:
            measured[group.name] = rounds.measure(group, stub, is_smoke_test=is_smoke_test)
        result = {"workloads": summary.cells(measured[group.name]), "comparisons": comparisons.of_group(group, measured)}
        _print(group.title, result)
        return {"groups": {group.title: result}}

    def on_cluster(name: str, measure: Callable[..., Figures], table: Callable[[Figures], str]) -> Figures:
        result = measure(is_smoke_test=is_smoke_test)
        print(f"\n{table(result)}")
        _print_comparisons(result.get("comparisons", []))
        return {name: result}

    def installed() -> Figures:
        result = {"sizes": sizes.measure(), "module": builds.module_size()}
        print(result)
        return result

    languages = [builds.rust, builds.python, builds.javascript, builds.kotlin]
    with_cluster = [*languages, builds.cluster]
    others = [
        Part("failover", with_cluster, partial(on_cluster, "failover", failover.measure, figures.failover_table)),
        Part("login", with_cluster, partial(on_cluster, "login", login.measure, figures.login_table)),
        Part(
            "distant", [builds.javascript, builds.cluster], partial(on_cluster, "distant", distant.measure, figures.distant_table)
        ),
        Part("tree", [builds.python, builds.cluster], partial(on_cluster, "tree", tree.measure, figures.tree_table)),
        Part(
            "rotation", [builds.python, builds.cluster], partial(on_cluster, "rotation", rotation.measure, figures.rotation_table)
        ),
        Part(
            "crudservice",
            [builds.python, builds.cluster],
            partial(on_cluster, "crudservice", crudservice.measure, figures.crudservice_table),
        ),
        Part("sizes", languages, installed),
        Part(
            "cluster",
            [*(group.build for group, _ in reads.PEERS), builds.cluster],
            partial(on_cluster, "cluster", reads.measure, figures.cluster_table),
        ),
    ]
    stub_names = set(names) - {*OTHERS}
    selected = _select(stub_names) if stub_names or not names else []
    parts = [part for part in others if part.name in names or not names]
    return parts + [Part(group.name, [group.build, builds.fixture], partial(on_stub, group)) for group in selected]


def _select(names: set[str]) -> list[groups.Group]:
    if unknown := names - {*GROUPS, *WORKLOADS}:
        raise CannotRun(f"unknown: {', '.join(sorted(unknown))}; choose from {', '.join([*GROUPS, *WORKLOADS, *OTHERS])}")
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
    print(f"\n{title:<69}{'µs':>10}{'':7}{'CPU µs':>10}{'rounds':>8}{'baokit / it':>13}{'by CPU':>9}")
    for workload, clients in group["workloads"].items():
        for at, (client, cell) in enumerate(clients.items()):
            line = f"  {'' if at else workload:<39}{client:<28}{cell['time']:>10,.1f} ±{cell['spread']:<5.0%}"
            line += f"{cell['cpu']:>10,.1f}{cell['rounds']:>8}"
            line += f"{cell['ratio']:>8.2f} ±{cell['ratio_spread']:<5.0%}{cell['cpu_ratio']:>7.2f}" if "ratio" in cell else ""
            line += f"  {cell['requests']:g} requests each" if cell["requests"] > 1 else ""
            print(line + (f"  {cell['connections']:g} new connections each" if cell["connections"] else ""))
    _print_comparisons(group["comparisons"])


def _print_comparisons(results: list[comparisons.Comparison]) -> None:
    for result in results:
        print(f"  {result['ratio']:>6.2f}  {result['title']}", flush=True)
