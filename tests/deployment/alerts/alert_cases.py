"""The inputs of the alert rules' tests, and the alerts that each must trigger. No other alert may fire.

A series has one sample a minute, in promtool's notation: `1x9` is 1 ten times, and `0+5x9` counts from 0 to 45.
"""

import re
from typing import NamedTuple

from children import ROOT


class Case(NamedTuple):
    name: str
    series: dict[str, str]
    fires: tuple[str, ...] = ()
    minutes: int = 30
    """How long the case runs."""
    window: int = 24 * 60
    """Only alerts that fire in this many last minutes count."""


ZERO, ONE, RISING, ONCE = "0x30", "1x30", "0+10x30", "0x4 1x25"
APP = 'job="app",instance="app-1"'
FALLBACKS, STALE_HITS = f"baokit_fallback_reads_total{{{APP}}}", f"baokit_cache_stale_hits_total{{{APP}}}"
FAILOVERS = f"baokit_failovers_total{{{APP}}}"
TTL = f'baokit_credential_ttl_seconds{{{APP},baokit_engine="database"}}'
# Results that an application expects, and that need no operator.
EXPECTED_CODES = {
    "CAS_CONFLICT", "NOT_FOUND", "SECRET_NOT_FOUND", "SECRET_DELETED", "SECRET_DESTROYED", "FRAGMENT_NOT_FOUND",
    "VERSION_NOT_FOUND", "VERSION_DELETED", "VERSION_DESTROYED",
}


def _errors(code: str) -> str:
    return f'baokit_operation_errors_total{{{APP},baokit_operation="read",error_type="{code}"}}'


def _error_cases() -> list[Case]:
    """Returns a case for each of the client's error codes."""
    table = (ROOT / "docs" / "errors.md").read_text().partition("<!-- table: client -->")[2].partition("<!--")[0]
    codes = {*re.findall(r"^### `(\w+)`", table, re.MULTILINE)}
    if not codes > EXPECTED_CODES:
        raise ValueError("docs/errors.md doesn't list the client's error codes as headings")
    alert = ("OpenBaoCallsFail",)
    return [Case(code, {_errors(code): RISING}, () if code in EXPECTED_CODES else alert, 10) for code in sorted(codes)]


def _gauge(ttl: int, minutes: int, *, is_renewed: bool = False) -> str:
    """Returns `baokit.credential.ttl` for a credential. If `is_renewed`, that happens when a third of its TTL is left.

    The gauge excludes the last tenth of the TTL, or at most 30 s. core/tests/core/observe.rs checks the client's own values.
    """
    period, margin = ttl * 2 // 3, min(ttl // 10, 30)
    ages = (second % period if is_renewed else second for second in range(0, minutes * 60 + 1, 60))
    return " ".join(str(max(ttl - age - margin, 0)) for age in ages)


def _credential_cases() -> list[Case]:
    """Returns cases for the docs' TTLs: 20 minutes for a token, an hour for a database user and a day for a certificate."""
    alert, cases = ("CredentialAboutToExpire",), []
    for minutes in (5, 20, 60, 24 * 60):
        ttl = minutes * 60
        cases.append(Case(f"a TTL of {minutes} min is renewed", {TTL: _gauge(ttl, minutes, is_renewed=True)}, (), minutes))
        cases.append(Case(f"a TTL of {minutes} min runs out", {TTL: _gauge(ttl, minutes)}, alert, minutes - 1))
    return [
        *cases,
        Case("Node's exporter adds no unit", {TTL.replace("_seconds", ""): _gauge(1200, 20)}, alert, 19),
        Case("a credential has been expired for hours", {TTL: _gauge(1200, 200)}, alert, 200, window=2),
    ]


GUIDE_CASES = [
    Case("a healthy process", {FAILOVERS: ZERO, FALLBACKS: ZERO, STALE_HITS: ZERO}),
    Case("one election", {FAILOVERS: ONCE, FALLBACKS: ONCE, STALE_HITS: ONCE, _errors("NO_LEADER"): ONCE}),
    Case("constant failovers", {FAILOVERS: RISING}, ("OpenBaoKeepsFailingOver",)),
    Case("fallback reads", {FALLBACKS: RISING, STALE_HITS: ZERO}, ("SecretsMayBeStale",)),
    Case("stale cache hits", {FALLBACKS: ZERO, STALE_HITS: RISING}, ("SecretsMayBeStale",)),
    # An SDK that is set up after `instrument` has a counter only from its first increase.
    Case("fallback reads, and no series of stale hits", {FALLBACKS: RISING}, ("SecretsMayBeStale",)),
    Case("stale hits, and no series of fallback reads", {STALE_HITS: RISING}, ("SecretsMayBeStale",)),
    *_error_cases(),
    *_credential_cases(),
]


def _node(metric: str, number: int = 1, labels: str = "") -> str:
    return f'{metric}{{job="openbao",instance="openbao-{number}"{labels}}}'


def _api(metric: str, labels: str = "") -> str:
    return f'{metric}{{job="secrets-api",instance="api-1"{labels}}}'


def _latency(bound: str) -> str:
    return _api("provider_request_latency_seconds_bucket", f',provider="openbao",op="read",le="{bound}"')


P99 = _node("vault_core_handle_request", labels=',quantile="0.99"')
UNREACHABLE = _api("provider_circuit_open_total", ',provider="openbao"')
READY = _api("secrets_readiness_checks_total", ',ready="true"')
UNREADY = _api("secrets_readiness_checks_total", ',ready="false"')
# Three nodes, of which the first leads; a Secrets API; and an application.
HEALTHY = {
    **{_node(metric, number): ONE for metric in ("up", "vault_core_unsealed") for number in (1, 2, 3)},
    **{_node("vault_core_active", number): ONE if number == 1 else ZERO for number in (1, 2, 3)},
    # A node keeps its series from before it was unsealed, and a former leader keeps its last failure tolerance.
    _node("vault_core_unsealed", labels=',cluster="unknown"'): ZERO,
    _node("vault_autopilot_failure_tolerance", 2): ZERO,
    _node("vault_autopilot_failure_tolerance"): ONE,
    _node("vault_audit_log_request_failure"): ZERO,
    _node("vault_audit_log_response_failure"): ZERO,
    _node("vault_raft_state_candidate"): ONE,
    P99: "20x30",
    FALLBACKS: ZERO,
    STALE_HITS: ZERO,
    _api("up"): ONE,
    _latency("0.1"): RISING,
    _latency("5"): RISING,
    _latency("+Inf"): RISING,
    _api("audit_sink_failed_total"): ZERO,
    _api("pdp_error_total"): ZERO,
    _api("tenant_mount_violation_total"): ONCE,
    _api("anti_replay_total"): ONCE,
}


def samples(scrape: str) -> dict[str, str]:
    """Returns the value of each series."""
    return dict(line.rsplit(" ", 1) for line in scrape.splitlines() if not line.startswith("#"))


def scraped(name: str, scrapes: list[str], *fires: str) -> Case:
    """Returns a case with the real metrics of a Secrets API, beside a healthy cluster. Each scrape stands for a minute."""
    minutes = [samples(text) for text in scrapes]
    series = {name: values for name, values in HEALTHY.items() if 'job="openbao"' in name}
    for sample in minutes[-1]:
        metric, _, labels = sample.rstrip("}").partition("{")
        series[_api(metric, f",{labels}" if labels else "")] = " ".join(it.get(sample, "_") for it in minutes)
    return Case(name, series, fires, len(scrapes) - 1)


def _deployment(name: str, changes: dict[str, str], *fires: str) -> Case:
    return Case(name, HEALTHY | changes, fires)


DEPLOY_CASES = [
    _deployment("a healthy deployment", {}),
    _deployment(
        "one election",
        {
            _node("vault_core_active"): "1x4 0x25",
            _node("vault_core_active", 2): "0x5 1x24",
            _node("vault_autopilot_failure_tolerance", 2): "0x7 1x22",
            _node("vault_raft_state_candidate", 2): ONCE,
            FALLBACKS: ONCE,
            STALE_HITS: ONCE,
        },
    ),
    _deployment("one failed scrape", {_node("up", 2): "1x4 0 1x24", _api("up"): "1x4 0 1x24"}),
    _deployment("a node is down", {_node("up", 2): ZERO}, "OpenBaoDown"),
    _deployment("a node is sealed", {_node("vault_core_unsealed", 2): ZERO}, "OpenBaoSealed"),
    _deployment("no leader", {_node("vault_core_active"): ZERO}, "OpenBaoLeader"),
    _deployment("two leaders", {_node("vault_core_active", 3): ONE}, "OpenBaoLeader"),
    _deployment(
        "the leader has no spare node, and a former one had",
        {_node("vault_autopilot_failure_tolerance"): ZERO, _node("vault_autopilot_failure_tolerance", 2): ONE},
        "OpenBaoNoFailureTolerated",
    ),
    _deployment("a request isn't audited", {_node("vault_audit_log_request_failure"): ONCE}, "OpenBaoAuditFails"),
    _deployment("a response isn't audited", {_node("vault_audit_log_response_failure"): ONCE}, "OpenBaoAuditFails"),
    _deployment("a node has only one audit series", {_node("vault_audit_log_request_failure", 2): RISING}, "OpenBaoAuditFails"),
    _deployment("an election every minute", {_node("vault_raft_state_candidate"): "0+1x30"}, "OpenBaoElections"),
    _deployment("slow requests", {P99: "1500x30"}, "OpenBaoSlow"),
    _deployment("fallback reads", {FALLBACKS: RISING}, "BaokitFallbackReads"),
    _deployment("stale cache hits", {STALE_HITS: RISING}, "BaokitStaleCacheHits"),
    _deployment("the API is down", {_api("up"): ZERO}, "SecretsApiDown"),
    _deployment("the API isn't ready", {READY: ZERO, UNREADY: RISING}, "SecretsApiUnready"),
    _deployment("the API is rarely ready", {READY: "0+1x30", UNREADY: RISING}, "SecretsApiUnready"),
    Case("the API is unready for 7 min", HEALTHY | {READY: "0+60x9 600x7", UNREADY: "0x9 0+60x7"}, ("SecretsApiUnready",), 17),
    _deployment("the API is unready for 2 min", {READY: "0+60x9 600 600 600+60x18", UNREADY: "0x10 60 120x18"}),
    _deployment("a few readiness checks fail", {READY: RISING, UNREADY: "0+1x30"}),
    _deployment("the only readiness check fails", {READY: ZERO, UNREADY: ONCE}),
    _deployment("the API's audit log fails", {_api("audit_sink_failed_total"): ONCE}, "SecretsApiAuditFails"),
    _deployment("the API can't reach OpenBao", {UNREACHABLE: RISING}, "SecretsApiProviderUnreachable"),
    _deployment("the PDP fails", {_api("pdp_error_total"): RISING}, "SecretsApiPdpFails"),
    _deployment("the provider is slow", {_latency("0.1"): ZERO}, "SecretsApiSlow"),
    _deployment("many mount violations", {_api("tenant_mount_violation_total"): RISING}, "SecretsApiProbing"),
    _deployment("many replays", {_api("anti_replay_total"): RISING}, "SecretsApiProbing"),
]

SAVED = 'node_textfile_mtime_seconds{job="node",file="/var/lib/prometheus/node-exporter/openbao-snapshot.prom"}'
NO_SNAPSHOT = ("OpenBaoSnapshotMissing",)
SNAPSHOT_CASES = [
    Case("hourly snapshots", {SAVED: " ".join(f"{hour * 3600}x59" for hour in range(6))}, (), 350),
    Case("one snapshot fails", {SAVED: "0x125 7500x60"}, (), 185),
    Case("the host reboots", {SAVED: "0x9 stale _x4 0x15"}),
    Case("snapshots end", {SAVED: "0x200"}, NO_SNAPSHOT, 200),
    Case("the host is lost", {SAVED: "0x9 stale"}, NO_SNAPSHOT),
    Case("the timer was never installed", {'up{job="node"}': ONE}, NO_SNAPSHOT),
]
