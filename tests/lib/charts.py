"""Draws the benchmark's charts as SVG."""

import math
from collections.abc import Callable
from statistics import mean
from typing import Any

FAILOVER_COLUMNS = {
    "failed_reads": "failed reads",
    "failed_writes": "failed writes",
    "stale_reads": "stale reads",
    "doubled_writes": "doubled writes",
    "longest_wait": "longest wait",
}
_STYLE = (
    "text{font:13px sans-serif;fill:#1f2328}.head{font-weight:bold}.small{font-size:11px}line{stroke:#6e7781}"
    ".faster{fill:#2f81f7}.slower,.error{fill:#e16f24}.wait,.equal{fill:#8c959f}@media(prefers-color-scheme:dark){text{fill:#e6edf3}}"
)
_ROW = 21


def ratios(languages: dict[str, dict[str, dict[str, float]]], is_noise: Callable[[str, float], bool]) -> str:
    """Returns a chart with a row per peer and a column per workload. `is_noise` takes a language and a ratio."""
    left, column = 180, 165
    shapes, y = [], 16
    for language, columns in languages.items():
        shapes.append(f'<text x="0" y="{y}" class="head">{language}</text>')
        peers = list(next(iter(columns.values())))
        shapes += [f'<text x="10" y="{y + _ROW * row}">{peer}</text>' for row, peer in enumerate(peers, 1)]
        for at, (title, cells) in enumerate(columns.items()):
            x = left + column * at + column // 2
            shapes.append(f'<text x="{x}" y="{y}" text-anchor="middle" class="small">{title}</text>')
            for row, peer in enumerate(peers, 1):
                if peer in cells:
                    shapes.append(_ratio_bar(x, y + _ROW * row, cells[peer], is_noise=is_noise(language, cells[peer])))
            shapes.append(f'<line x1="{x}" y1="{y + 6}" x2="{x}" y2="{y + _ROW * len(peers) + 5}"/>')
        y += _ROW * len(peers) + 36
    return _svg(left + 5 * column, y - 24, shapes)


def failover(figures: dict[str, Any]) -> str:
    """Returns a chart that fits a phone, with a row per client and a column per outcome. A larger value has a darker cell."""
    left, column, height = 176, 53, 19
    cells = [cell for clients in figures["setups"].values() for cell in clients.values()]
    most = max(cell[name] for cell in cells for name in FAILOVER_COLUMNS if name != "longest_wait") or 1
    longest = max(cell["longest_wait"] for cell in cells)
    shapes = [f'<text x="0" y="27" class="head">{figures["kills"]} leader kills</text>']
    for at, title in enumerate(FAILOVER_COLUMNS.values()):
        centred = f'x="{left + column * at + column // 2}" text-anchor="middle" class="small"'
        shapes += [f'<text {centred} y="{13 + 14 * row}">{word}</text>' for row, word in enumerate(title.split())]
    y = 52
    for setup, clients in figures["setups"].items():
        heading = setup if setup.startswith("baokit") else f"others, with {setup}"
        shapes.append(f'<line x1="0" y1="{y - 16}" x2="{left + len(FAILOVER_COLUMNS) * column}" y2="{y - 16}" opacity=".4"/>')
        shapes.append(f'<text x="0" y="{y}" class="head">{heading}</text>')
        for client, cell in clients.items():
            y += height
            shapes.append(f'<text x="0" y="{y}">{client}</text>')
            for at, name in enumerate(FAILOVER_COLUMNS):
                x, value = left + column * at, cell[name]
                kind, label, largest = ("wait", f"{value:.1f} s", longest) if name == "longest_wait" else ("error", value, most)
                if value:
                    shade = f'class="{kind}" opacity="{0.2 + 0.5 * value / largest:.2f}"'
                    shapes.append(f'<rect x="{x + 2}" y="{y - 13}" width="{column - 4}" height="{height - 2}" rx="3" {shade}/>')
                shapes.append(f'<text x="{x + column // 2}" y="{y}" text-anchor="middle">{label}</text>')
        y += 25
    reads, writes = (round(mean(cell[kind] for cell in cells), -1) for kind in ("reads", "writes"))
    notes = (
        "Three OpenBao nodes with performance_multiplier = 1, behind HAProxy.",
        f"Each client made about {reads:.0f} reads and {writes:.0f} writes.",
    )
    shapes += [f'<text x="0" y="{y + 15 * row}" class="small">{note}</text>' for row, note in enumerate(notes)]
    return _svg(left + len(FAILOVER_COLUMNS) * column, y + 20, shapes)


def _ratio_bar(x: int, y: int, ratio: float, *, is_noise: bool) -> str:
    """Draws a bar from `x` on a logarithmic scale, with the ratio on the other side."""
    width = min(round(abs(math.log2(ratio)) * 26), 78)
    start, kind, label, anchor = (x, "slower", x - 5, "end") if ratio > 1 else (x - width, "faster", x + 5, "start")
    bar = _bar(start, y, width, "equal" if is_noise else kind)
    return f'{bar}<text x="{label}" y="{y}" text-anchor="{anchor}">{ratio:.2f}</text>'


def _bar(x: int, baseline: int, width: int, kind: str) -> str:
    return f'<rect x="{x}" y="{baseline - 11}" width="{width}" height="13" class="{kind}"/>'


def _svg(width: int, height: int, shapes: list[str]) -> str:
    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    return "\n".join([f'<svg xmlns="http://www.w3.org/2000/svg" {size}>', f"<style>{_STYLE}</style>", *shapes, "</svg>", ""])
