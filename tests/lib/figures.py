"""Writes the figures of tests/bench into the documentation's tables and plot.

The sources are baseline.json (instructions, allocations) and figures.json (baokit beside other clients).
"""

from __future__ import annotations

import json
import math
import re
from typing import TYPE_CHECKING, Any

from children import ROOT

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

BENCH = ROOT / "tests" / "bench"
BASELINE, FIGURES = BENCH / "baseline.json", BENCH / "figures.json"
# The workloads in the README, and those that the plot omits.
HEADLINE = ["one read at a time", "start to first secret"]
UNPLOTTED = ["1,000 reads in flight", "one write at a time", "`read_many` of 30"]
SERVICE = "Secrets API"
# The workloads that exist only to check how the cost grows.
SCALING = ["1,000 reads in flight", "100 KiB secret", "list of 1,000"]
# Row labels for the benchmarks in tests/bench/benches/instructions.rs.
STEPS = {
    "parse typical": "parse a URI with a key",
    "parse pinned": "parse a URI with a key and a version",
    "parse escaped": "parse a URI with escapes",
    "parse long": "parse a URI of 17 segments",
    "read key": "read one key of a secret, without the network",
    "read observed": "read one key with an observer, without its telemetry library",
    "read whole": "read a whole secret, without the network",
    "cached_parsed of_100": "read from a cache of 100 secrets",
    "cached_parsed of_2k": "read from a cache of 2,000 secrets",
    "cached_text of_100": "read from a cache of 100 secrets, and parse the URI",
    "current kept": "`current()` of a kept credential",
    "enforce known": "enforce a policy: known caller, granted before",
    "enforce_token granted": "enforce a policy: access token, granted before",
    "token cached": "verify an access token again",
    "new_token es256": "verify a new access token, ES256",
    "new_token es256_portable": "verify a new access token, ES256, in pure Rust",
    "new_token rs256": "verify a new access token, RS256",
    "new_token eddsa": "verify a new access token, EdDSA",
}


def differences() -> str:
    """Returns the comma-separated names of the files whose figures are stale, or an empty string if none are."""
    return ", ".join(name for name, text in _files() if not (ROOT / name).exists() or (ROOT / name).read_text() != text)


def save(figures: dict[str, Any]) -> None:
    """Writes figures.json, with one line per measurement."""
    text = json.dumps(figures, indent=2, ensure_ascii=False)
    FIGURES.write_text(re.sub(r"\{[^{}]*\}", lambda cell: " ".join(cell[0].split()), text) + "\n")


def write() -> None:
    for name, text in list(_files()):
        (ROOT / name).write_text(text)


def _files() -> Iterator[tuple[str, str]]:
    """Yields the name and expected content of each file with figures."""
    baseline = json.loads(BASELINE.read_text())
    figures = json.loads(FIGURES.read_text())
    groups = figures["groups"]
    blocks = {
        "headline": _headline(figures),
        "machine": f"Machine: {figures['machine']}.",
        "times": _times(groups),
        "service": _service(groups[SERVICE]["workloads"]),
        "cluster": _cluster(figures["cluster"]),
        "faster": _faster_peers(groups),
        "goals": _goals(groups),
        "instructions": _instructions(baseline),
        "module": _module(figures),
    }
    yield "docs/performance.svg", _plot(groups)
    for name in ("README.md", "docs/performance.md", "tests/bench/README.md"):
        text = (ROOT / name).read_text()
        for title, block in blocks.items():
            pattern = rf"(<!-- figures: {title} -->\n).*?(<!-- end -->)"
            text = re.sub(pattern, rf"\g<1>{block}\n\g<2>", text, flags=re.DOTALL)
        yield name, text


def _table(rows: Iterable[Iterable[object]]) -> str:
    head, *others = ("| " + " | ".join(map(str, row)) + " |" for row in rows)
    return "\n".join([head, "|" + "---|" * (head.count("|") - 1), *others])


def _instructions(baseline: dict[str, Any]) -> str:
    rows = [(STEPS[name], f"{it['instructions']:,}", it["allocations"]) for name, it in baseline["counts"].items()]
    return _table([("step", "instructions", "allocations"), *rows]) + f"\n\nCompiler: {baseline['rustc']}."


def _times(groups: dict[str, Any]) -> str:
    """Returns a table of baokit's times, with a column per language and transport."""
    languages = {title: group["workloads"] for title, group in groups.items() if title != SERVICE}
    columns = [(it, client) for it in languages for client in languages[it][HEADLINE[0]] if client.startswith("baokit")]

    def row(title: str) -> list[str]:
        cells = (languages[language].get(title, {}).get(client) for language, client in columns)
        return [title, *(_time(cell) if cell else "" for cell in cells)]

    head = [(language + client.removeprefix("baokit")).removeprefix("Kotlin for ") for language, client in columns]
    return _table([["", *head], *(row(title) for title in next(iter(languages.values())) if title not in SCALING)])


def _service(workloads: dict[str, Any]) -> str:
    rows = [[title, *map(_time, cells.values())] for title, cells in workloads.items()]
    return _table([["CPU time per request", *next(iter(workloads.values()))], *rows])


def _cluster(languages: dict[str, Any]) -> str:
    def row(language: str, clients: dict[str, Any]) -> list[str]:
        *ours, peer = (f"{_time(cell)}, {cell['stale']:.0%} stale" for cell in clients.values())
        return [language, *ours, f"{[*clients][-1]}: {peer}"]

    head = ["", *[*next(iter(languages.values()))][:-1], "other client"]
    return _table([head, *(row(language, clients) for language, clients in languages.items())])


def _time(cell: dict[str, float]) -> str:
    time, unit = (cell["time"], "µs") if cell["time"] < 1000 else (cell["time"] / 1000, "ms")
    return f"{time:.{0 if time >= 10 else 1}f} {unit}"


def _peer_ratios(cells: dict[str, Any]) -> dict[str, float]:
    """Returns baokit's time divided by that of each peer. baokit's other transports aren't peers."""
    return {client: cell["ratio"] for client, cell in cells.items() if "ratio" in cell and not client.startswith("baokit")}


def _faster_peers(groups: dict[str, Any]) -> str:
    slower: dict[str, list[str]] = {}
    for language, group in groups.items():
        for title, cells in group["workloads"].items():
            for peer, ratio in _peer_ratios(cells).items():
                if round(ratio, 2) > 1:
                    slower.setdefault(f"{peer} ({language})", []).append(f"{title} ({ratio:.2f})")
    return "\n".join(f"- **{peer}**: {'; '.join(titles)}." for peer, titles in slower.items()) or "No peer is faster."


def _goals(groups: dict[str, Any]) -> str:
    rows = [
        (title, goal["title"], goal["goal"], f"{goal['value']:.2f}", "met" if goal["is_met"] else "**missed**")
        for title, group in groups.items()
        for goal in group["goals"]
    ]
    return _table([("", "ratio", "goal", "measured", "result"), *rows])


def _module(figures: dict[str, Any]) -> str:
    return f"The npm module is {figures['module'] / 1024:.0f} KB with Brotli compression."


def _headline(figures: dict[str, Any]) -> str:
    def ratios(cells: dict[str, Any]) -> str:
        return ", ".join(f"{ratio:.2f} × {peer}" for peer, ratio in _peer_ratios(cells).items())  # noqa: RUF001

    languages = {title: group["workloads"] for title, group in figures["groups"].items() if HEADLINE[0] in group["workloads"]}
    rows = [(title, *(ratios(workloads[it]) for it in HEADLINE)) for title, workloads in languages.items()]
    table = _table([("baokit's time (lower is better)", *HEADLINE), *rows])
    return f"{table}\n\n{_module(figures)} [Performance](docs/performance.md) has more figures, and the method."


def _plot(groups: dict[str, Any]) -> str:
    """Returns an SVG chart with a row per peer and a column per workload."""
    left, column, step = 130, 165, 21
    shapes, y = [], 16
    for language, group in groups.items():
        shapes.append(f'<text x="0" y="{y}" class="head">{language}</text>')
        columns = {title: _peer_ratios(cells) for title, cells in group["workloads"].items() if title not in UNPLOTTED}
        columns = {title: ratios for title, ratios in columns.items() if ratios}
        peers = list(next(iter(columns.values())))
        shapes += [f'<text x="10" y="{y + step * row}">{peer}</text>' for row, peer in enumerate(peers, 1)]
        for at, (title, ratios) in enumerate(columns.items()):
            x = left + column * at + column // 2
            shapes.append(f'<text x="{x}" y="{y}" text-anchor="middle" class="small">{title}</text>')
            shapes += [_bar(x, y + step * row, ratios[peer]) for row, peer in enumerate(peers, 1)]
            shapes.append(f'<line x1="{x}" y1="{y + 6}" x2="{x}" y2="{y + step * len(peers) + 5}"/>')
        y += step * len(peers) + 36
    style = (
        "text{font:13px sans-serif;fill:#1f2328}.head{font-weight:bold}.small{font-size:11px}line{stroke:#6e7781}"
        ".faster{fill:#2f81f7}.slower{fill:#e16f24}@media(prefers-color-scheme:dark){text{fill:#e6edf3}}"
    )
    size = f'width="{left + 5 * column}" height="{y - 24}" viewBox="0 0 {left + 5 * column} {y - 24}"'
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" {size}>', f"<style>{style}</style>", *shapes, "</svg>", ""])


def _bar(x: int, y: int, ratio: float) -> str:
    """Draws a bar from `x` on a logarithmic scale, with the ratio on the other side."""
    width = min(round(abs(math.log2(ratio)) * 26), 78)
    start, kind, label, anchor = (x, "slower", x - 5, "end") if ratio > 1 else (x - width, "faster", x + 5, "start")
    bar = f'<rect x="{start}" y="{y - 11}" width="{width}" height="13" class="{kind}"/>'
    return f'{bar}<text x="{label}" y="{y}" text-anchor="{anchor}">{ratio:.2f}</text>'
