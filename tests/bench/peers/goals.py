"""The performance goals, and whether a run met them."""

from __future__ import annotations

from statistics import median
from typing import TYPE_CHECKING, Any

from .groups import API, JAVASCRIPT, KOTLIN, PYTHON, RUST, Group
from .summary import ratios
from .workloads import CACHED, FLIGHT, KNOWN, KNOWN_ONE, LARGE, LIST, MEDIUM, ONE, QUEUED, SHORT_LIST, START, Workload

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .rounds import Measurements

Goal = dict[str, Any]

# By group and workload: baokit's client, the peer, and the largest ratio of their times.
_TIME_LIMITS: dict[tuple[str, Workload], list[tuple[str, str, float]]] = {
    (JAVASCRIPT.name, ONE): [("baokit", "fetch", 1.15), ("baokit", "node-vault", 0.9), ("baokit on node:http", "fetch", 1)],
    (JAVASCRIPT.name, FLIGHT): [("baokit", "node-vault", 0.9)],
    (JAVASCRIPT.name, LIST): [("baokit", "node-vault", 1.2)],
    (JAVASCRIPT.name, START): [("baokit", "node-vault", 1.1), ("baokit on node:http", "node-vault", 0.85)],
    (KOTLIN.name, ONE): [("baokit", "vault-java-driver", 1.3), ("baokit for Java", "vault-java-driver", 1.3)],
    (KOTLIN.name, FLIGHT): [("baokit", "vault-java-driver", 1)],
}


def evaluate(group: Group, by_group: dict[str, Measurements]) -> list[Goal]:
    """Returns the group's goals, without those whose workloads or other groups didn't run."""
    measured = by_group[group.name]
    samples = measured.samples

    def time(workload: Workload, ours: str, theirs: str) -> float:
        return median(ratios(samples[workload][ours], samples[workload][theirs]))

    def against_peers(it: Workload) -> Iterator[Goal]:
        if group.name == RUST.name and it in (ONE, FLIGHT):
            yield _at_least(0.93, 1 / time(it, "baokit", "reqwest"), f"{it.title}: throughput relative to reqwest")
            best = max(time(it, "baokit", peer) for peer in ("vaultrs", "openbao"))
            yield _at_least(1.1, 1 / best, f"{it.title}: throughput relative to the best peer")
        if group.name == PYTHON.name and it == ONE:
            yield _at_least(1.5, 1 / time(it, "baokit", "http.client"), f"{it.title}: throughput relative to http.client")
        for ours, theirs, limit in _TIME_LIMITS.get((group.name, it), []):
            title = it.title if ours == "baokit" else f"{it.title}, {ours.removeprefix('baokit ')}"
            yield _at_most(limit, time(it, ours, theirs), f"{title}: time relative to {theirs}")
        if group.name == KOTLIN.name and it == CACHED and PYTHON.name in by_group:
            # The languages run one after the other, so their rounds can't be paired.
            kotlin, python = (_median_time(by_group[name], it) for name in (KOTLIN.name, PYTHON.name))
            yield _at_most(8, kotlin / python, f"{it.title}: time relative to Python's")
        if group.name == API.name and it in (KNOWN_ONE, KNOWN):
            yield _at_most(1.3, time(it, "secrets-api", "axum proxy"), f"{it.title}: CPU relative to the axum proxy")
            yield _at_most(1, time(it, "secrets-api", "bao proxy"), f"{it.title}: CPU relative to bao proxy")

    def scaling() -> Iterator[Goal]:
        def growth(small: Workload, large: Workload) -> float:
            return median(ratios(samples[large]["baokit"], samples[small]["baokit"]))

        if FLIGHT in samples and QUEUED in samples:
            yield _at_least(0.8, 1 / growth(FLIGHT, QUEUED), f"{QUEUED.title}: throughput relative to 64 in flight")
        for small, large in ((MEDIUM, LARGE), (SHORT_LIST, LIST)):
            if small in samples and large in samples:
                yield _at_most(12, growth(small, large), f"time for a {large.title} relative to a {small.title}")
        for workload, ratio in measured.memory.items():
            yield _at_most(12, ratio, f"memory for ten times a {workload.title}")

    return [*(goal for workload in samples for goal in against_peers(workload)), *scaling()]


def of_login(languages: dict[str, dict[str, dict[str, float]]]) -> list[Goal]:
    clients = languages["JavaScript"]
    memory = clients["baokit on node:http"]["memory"] / clients["node-vault"]["memory"]
    return [_at_most(1.05, memory, "JavaScript on node:http: peak memory relative to node-vault")]


def of_failover(languages: dict[str, dict[str, float]]) -> list[Goal]:
    failed = sum(cell["failed_reads"] + cell["failed_writes"] for cell in languages.values())
    doubled = sum(cell["doubled_writes"] for cell in languages.values())
    return [_at_most(0, failed, "failed reads and writes, in all languages"), _at_most(0, doubled, "writes applied twice")]


def _median_time(measured: Measurements, workload: Workload) -> float:
    return median(sample.seconds for sample in measured.samples[workload]["baokit"].values())


def _at_least(bound: float, value: float, title: str) -> Goal:
    return {"title": title, "goal": f"at least {bound}", "value": round(value, 3), "is_met": value >= bound}


def _at_most(bound: float, value: float, title: str) -> Goal:
    return {"title": title, "goal": f"at most {bound}", "value": round(value, 3), "is_met": value <= bound}
