"""The ratios that summarise a run: baokit against its peers, and large workloads against small ones."""

from statistics import median
from typing import TYPE_CHECKING, Any

from .groups import API, JAVASCRIPT, KOTLIN, PYTHON, RUST, Group
from .summary import ratios
from .workloads import CACHED, FLIGHT, KNOWN, KNOWN_ONE, LARGE, LIST, MEDIUM, ONE, QUEUED, SHORT_LIST, START, Workload

if TYPE_CHECKING:
    from collections.abc import Iterator

    from .rounds import Measurements

Comparison = dict[str, Any]

# By group and workload: baokit's client, and the peer whose time it is compared with.
_PAIRS: dict[tuple[str, Workload], list[tuple[str, str]]] = {
    (JAVASCRIPT.name, ONE): [("baokit", "fetch"), ("baokit", "node-vault"), ("baokit on node:http", "fetch")],
    (JAVASCRIPT.name, FLIGHT): [("baokit", "node-vault")],
    (JAVASCRIPT.name, LIST): [("baokit", "node-vault")],
    (JAVASCRIPT.name, START): [("baokit", "node-vault"), ("baokit on node:http", "node-vault")],
    (KOTLIN.name, ONE): [("baokit", "vault-java-driver"), ("baokit for Java", "vault-java-driver")],
    (KOTLIN.name, FLIGHT): [("baokit", "vault-java-driver")],
}


def of_group(group: Group, by_group: dict[str, Measurements]) -> list[Comparison]:
    """Returns the group's comparisons, without those whose workloads or other groups didn't run."""
    measured = by_group[group.name]
    samples = measured.samples

    def time(workload: Workload, ours: str, theirs: str) -> float:
        return median(ratios(samples[workload][ours], samples[workload][theirs]))

    def against_peers(it: Workload) -> Iterator[Comparison]:
        if group.name == RUST.name and it in (ONE, FLIGHT):
            yield _comparison(1 / time(it, "baokit", "reqwest"), f"{it.title}: throughput relative to reqwest")
            best = max(time(it, "baokit", peer) for peer in ("vaultrs", "openbao"))
            yield _comparison(1 / best, f"{it.title}: throughput relative to the best peer")
        if group.name == PYTHON.name and it == ONE:
            yield _comparison(1 / time(it, "baokit", "http.client"), f"{it.title}: throughput relative to http.client")
        for ours, theirs in _PAIRS.get((group.name, it), []):
            title = it.title if ours == "baokit" else f"{it.title}, {ours.removeprefix('baokit ')}"
            yield _comparison(time(it, ours, theirs), f"{title}: time relative to {theirs}")
        if group.name == KOTLIN.name and it == CACHED and PYTHON.name in by_group:
            # The languages run one after the other, so their rounds can't be paired.
            kotlin, python = (_median_time(by_group[name], it) for name in (KOTLIN.name, PYTHON.name))
            yield _comparison(kotlin / python, f"{it.title}: time relative to Python's")
        if group.name == API.name and it in (KNOWN_ONE, KNOWN):
            yield _comparison(time(it, "secrets-api", "axum proxy"), f"{it.title}: CPU relative to the axum proxy")
            yield _comparison(time(it, "secrets-api", "bao proxy"), f"{it.title}: CPU relative to bao proxy")

    def scaling() -> Iterator[Comparison]:
        def growth(small: Workload, large: Workload) -> float:
            return median(ratios(samples[large]["baokit"], samples[small]["baokit"]))

        if FLIGHT in samples and QUEUED in samples:
            yield _comparison(1 / growth(FLIGHT, QUEUED), f"{QUEUED.title}: throughput relative to 64 in flight")
        for small, large in ((MEDIUM, LARGE), (SHORT_LIST, LIST)):
            if small in samples and large in samples:
                yield _comparison(growth(small, large), f"time for a {large.title} relative to a {small.title}")
        for workload, ratio in measured.memory.items():
            yield _comparison(ratio, f"memory for ten times a {workload.title}")

    return [*(it for workload in samples for it in against_peers(workload)), *scaling()]


def of_login(languages: dict[str, dict[str, dict[str, float]]]) -> list[Comparison]:
    clients = languages["JavaScript"]
    memory = clients["baokit on node:http"]["memory"] / clients["node-vault"]["memory"]
    return [_comparison(memory, "JavaScript on node:http: peak memory relative to node-vault")]


def _median_time(measured: Measurements, workload: Workload) -> float:
    return median(sample.seconds for sample in measured.samples[workload]["baokit"].values())


def _comparison(ratio: float, title: str) -> Comparison:
    return {"title": title, "ratio": round(ratio, 3)}
