"""Writes the figures of tests/bench into the documentation's tables and charts.

The sources are baseline.json (instructions, allocations) and figures.json (baokit beside other clients).
"""

import json
import re
from collections.abc import Iterable, Iterator
from typing import Any

import charts
from children import ROOT

BENCH = ROOT / "tests" / "bench"
BASELINE, FIGURES = BENCH / "baseline.json", BENCH / "figures.json"
# The workloads in the README, and those that the plot omits.
HEADLINE = ["one read at a time", "start to first secret"]
# The README's rows: each language beside the clients that its users would otherwise choose.
HEADLINE_PEERS = [
    ("Rust", "vaultrs"),
    ("Python", "hvac"),
    ("JavaScript", "node-vault"),
    ("Kotlin", "Spring Vault"),
    ("Kotlin", "vault-java-driver"),
]
# How much a ratio varies between runs, by the language of a group. A smaller difference from 1 isn't a result.
NOISE = {"Rust": 0.15, "Python": 0.15, "JavaScript": 0.4, "Kotlin": 0.4, "Secrets API": 0.15}
UNPLOTTED = ["one write at a time", "`read_many` of 30"]
SERVICE = "Secrets API"
# The workloads that exist only to check how the cost grows.
SCALING = ["100 KiB secret", "list of 1,000"]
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


def merge(figures: dict[str, Any], part: dict[str, Any]) -> None:
    """Replaces a part of the figures."""
    figures.update(part, groups=figures["groups"] | part.get("groups", {}))


def publish(part: dict[str, Any]) -> None:
    """Replaces a part of figures.json, which has one line per measurement, and updates the pages."""
    figures = json.loads(FIGURES.read_text())
    merge(figures, part)
    text = json.dumps(figures, indent=2, ensure_ascii=False)
    FIGURES.write_text(re.sub(r"\{[^{}]*\}", lambda cell: " ".join(cell[0].split()), text) + "\n")
    write()


def write() -> None:
    for name, text in list(files()):
        (ROOT / name).write_text(text)


def files() -> Iterator[tuple[str, str]]:
    """Yields the name and expected content of each file with figures."""
    baseline = json.loads(BASELINE.read_text())
    figures = json.loads(FIGURES.read_text())
    groups = figures["groups"]
    blocks = {
        "headline": _headline(figures),
        "machine": f"Machine: {figures['machine']}.",
        "noise": _noise(),
        "times": _times(groups),
        "start": _start_requests(groups),
        "service": _service(groups[SERVICE]["workloads"]),
        "cluster": cluster_table(figures["cluster"]),
        "faster": _faster_peers(groups),
        "comparisons": _comparisons(figures),
        "instructions": _instructions(baseline),
        "module": _module(figures),
    }
    yield "docs/performance.svg", charts.ratios({language: _plotted(group) for language, group in groups.items()}, _is_noise)
    # The parts are published one by one, so these may be missing.
    if "failover" in figures:
        blocks["failover"] = failover_table(figures["failover"])
        yield "docs/failover.svg", charts.failover(figures["failover"])
    if "login" in figures:
        blocks["login"] = login_table(figures["login"])
    if "distant" in figures:
        blocks["distant"] = distant_table(figures["distant"])
    if "tree" in figures:
        blocks["tree"] = tree_table(figures["tree"])
    if "rotation" in figures:
        blocks["rotation"] = rotation_table(figures["rotation"])
    if "crudservice" in figures:
        blocks["crudservice"] = crudservice_table(figures["crudservice"])
        blocks["crudservice headline"] = _crudservice_headline(figures["crudservice"])
    if "login" in figures and "sizes" in figures:
        blocks["footprint"] = _footprint(figures["login"]["languages"], figures["sizes"])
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


def cluster_table(languages: dict[str, Any]) -> str:
    def row(language: str, clients: dict[str, Any]) -> list[str]:
        *ours, peer = (f"{_time(cell)}, {cell['stale']:.0%} stale" for cell in clients.values())
        return [language, *ours, f"{[*clients][-1]}: {peer}"]

    head = ["", *[*next(iter(languages.values()))][:-1], "other client"]
    return _table([head, *(row(language, clients) for language, clients in languages.items())])


def failover_table(failover: dict[str, Any]) -> str:
    def row(setup: str, client: str, cell: dict[str, float]) -> list[object]:
        failed = [f"{cell[f'failed_{kind}']} of {cell[kind]}" for kind in ("reads", "writes")]
        return [setup, client, *failed, cell["stale_reads"], cell["doubled_writes"], f"{cell['longest_wait']:.1f} s"]

    rows = [row(setup, *it) for setup, clients in failover["setups"].items() for it in clients.items()]
    return _table([[f"{failover['kills']} kills, with", "client", *charts.FAILOVER_COLUMNS.values()], *rows])


def rotation_table(policies: dict[str, Any]) -> str:
    rows = [
        (policy, client, f"{cell['requests']:.0f}", f"{cell['entries']:.0f}", _time(cell))
        for policy, clients in policies.items()
        for client, cell in clients.items()
    ]
    return _table([("policy", "client", "requests", "Raft entries", "time"), *rows])


def crudservice_table(requests: dict[str, Any]) -> str:
    def row(title: str, applications: dict[str, Any]) -> list[str]:
        peer, *ours = applications.values()
        return [title, _time(peer, "cpu"), *(f"{_time(cell, 'cpu')} ({cell['ratio']:.2f})" for cell in ours)]

    return _table([["CPU time of", *next(iter(requests.values()))], *(row(*it) for it in requests.items())])


def _crudservice_headline(requests: dict[str, Any]) -> str:
    _, asgi, classes, *_ = (f"{cell['ratio']:.2f}" for cell in requests["a read"].values())
    return (
        f"[In a FastAPI service](docs/performance.md#a-fastapi-service), a checked read with a reused token takes {asgi} of "
        f"the CPU time of PyJWT and hvac with baokit's ASGI app, and {classes} with its classes for CRUDService."
    )


def login_table(login: dict[str, Any]) -> str:
    rows = [
        (language, client, _time(cell), f"{cell['requests']:.0f}", f"{cell['connections']:.0f}", _time(cell, "server_cpu"))
        for language, clients in login["languages"].items()
        for client, cell in clients.items()
    ]
    return _table([("", "client", "time", "requests", "connections", "server CPU"), *rows])


def distant_table(clients: dict[str, Any]) -> str:
    rows = [(client, _time(cell, "first"), _time(cell, "warm"), cell["connections"]) for client, cell in clients.items()]
    return _table([("client", "new client", "connected client", "connections"), *rows])


def tree_table(clients: dict[str, Any]) -> str:
    rows = [(client, f"{cell['time'] / 1e6:.1f} s", cell["requests"]) for client, cell in clients.items()]
    return _table([("client", "time", "requests"), *rows])


def _footprint(languages: dict[str, Any], sizes: dict[str, Any]) -> str:
    def size(language: str, client: str) -> str:
        return f"{sizes[language][client] / 2**20:.1f} MiB" if client in sizes[language] else "the same"

    rows = [
        (language, client, f"{cell['memory'] / 2**20:.1f} MiB", size(language, client))
        for language, clients in languages.items()
        for client, cell in clients.items()
    ]
    return _table([("", "client", "peak memory", "installed size"), *rows])


def _start_requests(groups: dict[str, Any]) -> str:
    starts = [it for group in groups.values() for it in group["workloads"].get(HEADLINE[1], {}).items()]

    def requests(*, of_baokit: bool) -> str:
        counts = {round(cell["requests"]) for client, cell in starts if client.startswith("baokit") == of_baokit}
        return " or ".join(map(str, sorted(counts)))

    return f"Requests in a start: {requests(of_baokit=True)} with baokit, and {requests(of_baokit=False)} with the others."


def _time(cell: dict[str, float], clock: str = "time") -> str:
    time, unit = (cell[clock], "µs") if cell[clock] < 1000 else (cell[clock] / 1000, "ms")
    return f"{time:.{0 if time >= 10 else 1}f} {unit}"


def _peer_ratios(cells: dict[str, Any]) -> dict[str, float]:
    """Returns baokit's time divided by that of each peer. baokit's other transports aren't peers."""
    return {client: cell["ratio"] for client, cell in cells.items() if "ratio" in cell and not client.startswith("baokit")}


def _is_noise(group: str, ratio: float) -> bool:
    """Returns `True` if the ratio is too close to 1 to say which client is faster."""
    noise = next(limit for language, limit in NOISE.items() if group.startswith(language))
    return round(abs(ratio - 1), 2) <= noise


def _noise() -> str:
    languages: dict[float, list[str]] = {}
    for language, limit in NOISE.items():
        if language != SERVICE:
            languages.setdefault(limit, []).append(language)
    limits = ", and ".join(f"up to {limit * 100:.0f} % for {' and '.join(names)}" for limit, names in languages.items())
    return f"On a shared virtual machine, ratios vary between runs by {limits}. Clients that differ by less are about equal."


def _faster_peers(groups: dict[str, Any]) -> str:
    slower: dict[str, list[str]] = {}
    for language, group in groups.items():
        for title, cells in group["workloads"].items():
            for peer, ratio in _peer_ratios(cells).items():
                if ratio > 1 and not _is_noise(language, ratio):
                    slower.setdefault(f"{peer} ({language})", []).append(f"{title} ({ratio:.2f})")
    return "\n".join(f"- **{peer}**: {'; '.join(titles)}." for peer, titles in slower.items()) or "No peer is faster."


def _comparisons(figures: dict[str, Any]) -> str:
    parts = ({"login": figures["login"]} if "login" in figures else {}) | figures["groups"]
    rows = [(title, it["title"], f"{round(it['ratio'], 2):g}") for title, part in parts.items() for it in part["comparisons"]]
    return _table([("", "figure", "ratio"), *rows])


def _module(figures: dict[str, Any]) -> str:
    return f"The npm module is {figures['module'] / 1024:.0f} KB with Brotli compression."


def _headline(figures: dict[str, Any]) -> str:
    def row(language: str, peer: str) -> list[str]:
        read, start = (figures["groups"][language]["workloads"][title] for title in HEADLINE)
        ratios = (read[peer]["cpu_ratio"], start[peer]["ratio"])
        read_ratio, start_ratio = ("about equal" if _is_noise(language, ratio) else f"{ratio:.2f}" for ratio in ratios)
        return [language, peer, f"{_time(read['baokit'], 'cpu')} ({read_ratio})", start_ratio]

    table = _table([("baokit in", "compared with", "CPU time of a read", HEADLINE[1]), *(row(*it) for it in HEADLINE_PEERS)])
    return f"{table}\n\n{_module(figures)} [Performance](docs/performance.md) has more figures, and the method."


def _plotted(group: dict[str, Any]) -> dict[str, dict[str, float]]:
    """Returns the chart's ratios by workload and peer."""
    columns = {title: _peer_ratios(cells) for title, cells in group["workloads"].items() if title not in UNPLOTTED}
    return {title: ratios for title, ratios in columns.items() if ratios}
