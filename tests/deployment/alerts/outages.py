"""Breaks OpenBao in several ways at the same time, and checks when the shipped alerts fire and resolve.

Prometheus scrapes only the Secrets API, because OpenBao's own metrics look healthy if only the service can't reach it.
"""

import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from balanced_replica import Replica
from monitoring import Prometheus
from raft_node import Node
from report import Part

ALERT = "SecretsApiUnready"
# Durations are in seconds. Passed checks delay the alert by half of its window, so the warm-up is longer than that.
WARM_UP = 120
STALE_WINDOW = 60
FIRE_LIMIT = 600
OUTAGE = STALE_WINDOW + FIRE_LIMIT
RESOLVE_LIMIT = 300


class Scenario(NamedTuple):
    name: str
    env: dict[str, str]
    fires: bool = True
    stale_window: int = 0
    path: str = "app"
    status: int = 200
    """The status of a read of `path` while OpenBao works."""


class Timeline(NamedTuple):
    """Unix times, as Prometheus uses them."""

    start: int
    failure: int
    repair: int
    end: int


class Servers:
    """One OpenBao for each kind of outage, and a cluster of three nodes for the other scenarios."""

    def __init__(self, stack: ExitStack) -> None:
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        self.secret_id_file = Path(folder, "secret-id")
        self.token_file = Path(folder, "token")
        self.unreachable = Node(stack)
        self.hung = Node(stack)
        self.sealed = Node(stack)
        self.leader = Node(stack)
        self.standbys = [Node(stack), Node(stack)]
        with ThreadPoolExecutor() as pool:
            list(pool.map(Node.initialize, [self.unreachable, self.hung, self.sealed, self.leader]))
            list(pool.map(lambda node: node.join(self.leader), self.standbys))
        self.expiring_role = create_role(self.leader, "expiring", token_ttl=20)

    def issue_credentials(self, ttl: int) -> None:
        secret_id = self.leader.call("auth/approle/role/expiring/secret-id", {"ttl": ttl})
        self.secret_id_file.write_text(secret_id["data"]["secret_id"])
        token = self.leader.call("auth/token/create", {"policies": ["app"], "explicit_max_ttl": f"{ttl}s"})
        self.token_file.write_text(token["auth"]["client_token"])

    def fail(self) -> None:
        self.unreachable.kill()
        self.hung.freeze()
        self.sealed.seal()
        self.standbys[0].kill()

    def repair(self) -> None:
        self.issue_credentials(ttl=3600)
        self.hung.resume()
        self.sealed.unseal()
        self.unreachable.restart()


def create_role(node: Node, name: str, token_ttl: int) -> dict[str, str]:
    """Creates an AppRole role, and returns its settings without a secret ID."""
    role = f"auth/approle/role/{name}"
    node.call(role, {"token_policies": ["app"], "token_ttl": token_ttl, "token_max_ttl": token_ttl})
    return {"OPENBAO_URL": node.url, "OPENBAO_ROLE_ID": node.call(f"{role}/role-id")["data"]["role_id"]}


def login(node: Node) -> dict[str, str]:
    """Returns the settings for a login whose token outlasts the test, so that no failed login reveals an outage."""
    env = create_role(node, "app", token_ttl=3600)
    return env | {"OPENBAO_SECRET_ID": node.call("auth/approle/role/app/secret-id", {"ttl": 3600})["data"]["secret_id"]}


def create_scenarios(servers: Servers) -> list[Scenario]:
    cache = {"CACHE_TTL": "5", "CACHE_STALE_IF_ERROR": str(STALE_WINDOW)}
    all_nodes = {"OPENBAO_URL": ",".join(node.url for node in [*servers.standbys, servers.leader])}
    return [
        Scenario("unreachable", login(servers.unreachable)),
        Scenario("unreachable with a stale window", login(servers.unreachable) | cache, stale_window=STALE_WINDOW),
        Scenario("hung", login(servers.hung)),
        Scenario("sealed", login(servers.sealed)),
        Scenario("expired secret ID", servers.expiring_role | {"OPENBAO_SECRET_ID_FILE": str(servers.secret_id_file)}),
        Scenario("expired token", {"OPENBAO_URL": servers.leader.url, "OPENBAO_TOKEN_FILE": str(servers.token_file)}),
        Scenario("one dead standby", login(servers.leader) | all_nodes, fires=False),
        Scenario("forbidden path", login(servers.leader), fires=False, path="forbidden", status=403),
    ]


def alert_problem(scenario: Scenario, firing: list[int], times: Timeline) -> str | None:
    """Checks the seconds at which the alert was firing."""
    if not scenario.fires:
        return "it fired" if firing else None
    # A credential's expiry precedes the first failed login, so this counts from the earlier of the two.
    onset = times.failure + scenario.stale_window
    if not firing or firing[0] > onset + FIRE_LIMIT:
        return f"it didn't fire within {FIRE_LIMIT} s"
    if firing[0] < onset:
        return "it fired before the outage"
    if silent := set(range(firing[0], times.repair + 1)).difference(firing):
        return f"it was silent for {len(silent)} s before the repair"
    if times.end in firing:
        return f"it still fires {times.end - times.repair} s after the repair"
    return None


def traffic_problem(scenario: Scenario, replica: Replica, times: Timeline) -> str | None:
    """Checks that the replica served reads whenever it should have."""
    periods = {"before the failure": (times.start, times.failure), "after the repair": (times.repair, times.end)}
    if scenario.stale_window:
        periods["late in the stale window"] = (times.failure + scenario.stale_window // 2, times.failure + scenario.stale_window)
    if not scenario.fires:
        periods["during the failure"] = (times.failure + OUTAGE // 2, times.repair)
    for name, period in periods.items():
        statuses = replica.statuses(*period)
        if scenario.status not in statuses:
            return f"no read returned {scenario.status} {name}: got {list(statuses)}"
    return None


def check(part: Part, scenario: Scenario, replica: Replica, prometheus: Prometheus, times: Timeline) -> None:
    title = f"{scenario.name}, {'with' if replica.path else 'without'} traffic"
    alerts = prometheus.firing(replica.address, times.start, times.end)
    is_scraped = prometheus.has(f'secrets_readiness_checks_total{{instance="{replica.address}"}} > 0')
    problem = alert_problem(scenario, alerts.get(ALERT, []), times) if is_scraped else "its counter wasn't scraped"
    part.verdict(f"{title}: {ALERT} {'fires until the repair' if scenario.fires else 'stays silent'}", problem)
    for name, seconds in alerts.items():
        print(f"    {name} fired from {seconds[0] - times.failure} s to {seconds[-1] - times.failure} s")
    if replica.path:
        part.verdict(f"{title}: reads", traffic_problem(scenario, replica, times))


def wait_until(condition: Callable[[], bool], limit: int) -> None:
    """Waits for at most `limit` seconds. The caller checks the outcome."""
    deadline = time.monotonic() + limit
    while not condition() and time.monotonic() < deadline:
        time.sleep(1)


def run(part: Part, secrets_api: Path, prometheus_binary: Path) -> None:
    with ExitStack() as stack:
        servers = Servers(stack)
        scenarios = create_scenarios(servers)
        start = int(time.time())
        # These expire when the servers fail.
        servers.issue_credentials(ttl=WARM_UP)
        replicas = [(it, Replica(stack, secrets_api, it.env, path)) for it in scenarios for path in (it.path, None)]
        prometheus = Prometheus(stack, prometheus_binary, [replica.address for _, replica in replicas])
        print(f"{len(replicas)} replicas run for {WARM_UP} s, then the outages last {OUTAGE} s", flush=True)

        failure = start + WARM_UP
        time.sleep(max(failure - time.time(), 0))
        servers.fail()
        time.sleep(OUTAGE)

        repair = int(time.time())
        servers.repair()
        wait_until(lambda: all(replica.is_ready for _, replica in replicas), RESOLVE_LIMIT)
        wait_until(lambda: not prometheus.has(f'ALERTS{{alertname="{ALERT}"}}'), RESOLVE_LIMIT)
        # Round up, to include the evaluation that resolved the last alert.
        times = Timeline(start, failure, repair, end=int(time.time()) + 1)

        print(f"failure at 0 s, repair at {repair - failure} s, end at {times.end - failure} s")
        for scenario, replica in replicas:
            check(part, scenario, replica, prometheus, times)
