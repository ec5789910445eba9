"""Reduces samples to the figures of a run, and compares two runs."""

from operator import truediv
from statistics import mean, median, quantiles
from typing import TYPE_CHECKING, Any

from children import CannotRun

if TYPE_CHECKING:
    from .rounds import Measurements, Sample

# The largest acceptable difference between the ratios of two runs.
AGREEMENT = 0.15


def ratios(ours: dict[int, Sample], theirs: dict[int, Sample], clock: str = "seconds") -> list[float]:
    """Divides the times round by round, so that drift cancels."""
    return [getattr(ours[number], clock) / getattr(theirs[number], clock) for number in ours.keys() & theirs.keys()]


def cells(measured: Measurements) -> dict[str, dict[str, dict[str, float]]]:
    """Returns the figures by workload and client. Times are in µs, and `ratio` is baokit's time divided by the client's."""
    table = {}
    for workload, clients in measured.samples.items():
        ours = next(iter(clients.values()))
        table[workload.title] = {client: _cell(ours, samples) for client, samples in clients.items()}
    return table


def _cell(ours: dict[int, Sample], theirs: dict[int, Sample]) -> dict[str, float]:
    seconds, cpu_seconds, requests, connections = zip(*theirs.values(), strict=True)
    cell = {"time": 1e6 * median(seconds), "spread": _spread(list(seconds)), "cpu": 1e6 * median(cpu_seconds)}
    cell |= {"requests": median(requests), "connections": median(connections), "rounds": len(seconds)}
    if theirs is not ours:
        cell |= {"ratio": median(ratios(ours, theirs)), "ratio_spread": _spread(ratios(ours, theirs))}
        cell |= {"cpu_ratio": median(ratios(ours, theirs, "cpu_seconds"))}
    return {name: round(value, 3) for name, value in cell.items()}


def cluster_cell(ours: list[float], theirs: list[float], stale: list[bool]) -> dict[str, float]:
    """Returns a client's figures on the cluster, from its seconds per round and whether each read after a write was stale."""
    cell = {"time": 1e6 * median(theirs), "spread": _spread(theirs), "stale": mean(stale)}
    if theirs is not ours:
        cell["ratio"] = median(map(truediv, ours, theirs, strict=True))
    return {name: round(value, 3) for name, value in cell.items()}


def _spread(values: list[float]) -> float:
    """Returns half the interquartile range, as a share of the median."""
    low, middle, high = quantiles(values * 2 if len(values) == 1 else values, method="inclusive")
    return (high - low) / 2 / middle


def disagreement(first: dict[str, Any], second: dict[str, Any]) -> str:
    """Describes the ratios that differ most between two runs."""
    if first["machine"] != second["machine"]:
        raise CannotRun(f"the runs are from {first['machine']} and from {second['machine']}: measure both on one machine")
    before, after = _ratios_of(first), _ratios_of(second)
    gaps = {name: max(ratio / after[name], after[name] / ratio) - 1 for name, ratio in before.items() if name in after}
    if not gaps:
        return "The runs have no ratio in common."
    worst = sorted(gaps, key=gaps.__getitem__, reverse=True)
    lines = [f"{gaps[name]:6.1%}  {before[name]:.3f} and {after[name]:.3f}  {name}" for name in worst[:10]]
    beyond = sum(gap > AGREEMENT for gap in gaps.values())
    verdict = f"Largest disagreement {gaps[worst[0]]:.1%}, median {median(gaps.values()):.1%}."
    return "\n".join([*lines, f"{verdict} {beyond} of {len(gaps)} ratios differ by more than {AGREEMENT:.0%}."])


def _ratios_of(run: dict[str, Any]) -> dict[str, float]:
    return {
        f"{title}, {workload}, {client}": cell["ratio"]
        for title, group in run["groups"].items()
        for workload, clients in group["workloads"].items()
        for client, cell in clients.items()
        if "ratio" in cell
    }
