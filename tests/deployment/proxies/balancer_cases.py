"""Checks the shipped load balancers with slow nodes, in an existing Traefik, and after a reload."""

import json
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from functools import partial
from urllib.parse import quote

import balancers
from balancers import HEALTH, Balancer, Cluster, Programs, until
from children import CannotRun
from ports import free_port
from report import Part
from servers import listening, wait_for
from shaping import Shape

Start = Callable[[Cluster, list[int]], AbstractContextManager[Balancer]]

BALANCERS: dict[str, Start] = {
    "HAProxy": balancers.haproxy,
    "ha-cluster's HAProxy": balancers.generated_haproxy,
    "Traefik": balancers.traefik,
    "Envoy": balancers.envoy,
}
QUICK = Shape()
SLOW_HANDSHAKES = Shape(setup=0.7)
SLOW_RESPONSES = Shape(server=1.3)
HUNG = Shape(server=120)

READ = "/v1/secret/data/balanced"
API_READ = f"/api/secrets/value?uri={quote('openbao+kv2://secret/balanced', safe='')}"
CALLS = 6

# The times below are in seconds.
# Long enough for a health check with a short timeout to drop every node.
DETECTION = 6
# `hard-stop-after` in haproxy.cfg, and a margin.
RELOAD_LIMIT = 30 + 10
# How soon the Secrets API must be ready again after OpenBao slows down.
READY_LIMIT = 5
# Longer than a slow probe keeps the Secrets API ready, which is 7 s.
OBSERVATION = 10


def check(part: Part, programs: Programs) -> None:
    with balancers.real_cluster(programs) as cluster:
        cluster.as_root("secret/data/balanced", {"data": {"a": "1"}})
        login = _create_app_role(cluster)
        for title, shape in {"slow handshakes": SLOW_HANDSHAKES, "slow responses": SLOW_RESPONSES}.items():
            cases = {f"{name} survives {title}": partial(_slow_nodes, cluster, start, shape) for name, start in BALANCERS.items()}
            _run(part, cases)
        cases = {
            "an existing Traefik serves secrets only with TLS": partial(_existing_traefik, cluster, login),
            "the API is ready while OpenBao is slow, until it hangs": partial(_slow_then_hung, cluster, login),
            "the API is unready if OpenBao suddenly hangs": partial(_hung, cluster, login),
            "the API is unready if a slow OpenBao rejects its login": partial(_rejected_login, cluster),
        }
        _run(part, cases)
        # This case runs alone, because it changes the leader.
        _run(part, {"after HAProxy's reload, open connections move to a new leader": partial(_reload, cluster)})


def _run(part: Part, cases: dict[str, partial[None]]) -> None:
    """Runs the cases concurrently, since they mostly wait."""
    with ThreadPoolExecutor(len(cases)) as pool:
        results = {title: pool.submit(case) for title, case in cases.items()}
        for title, result in results.items():
            error = result.exception()
            part.verdict(title, error and repr(error))


def _slow_nodes(cluster: Cluster, start: Start, slow: Shape) -> None:
    shape = QUICK
    with cluster.links(lambda: shape) as nodes, start(cluster, nodes) as balancer:
        until("the load balancer serves", lambda: cluster.get(balancer.port, READ) == 200)
        shape = slow
        time.sleep(DETECTION)
        _expect("reads", 200, [cluster.get(balancer.port, READ) for _ in range(CALLS)])


def _existing_traefik(cluster: Cluster, login: dict[str, str]) -> None:
    plain = free_port()
    with _api(cluster, cluster.ports, login) as api, balancers.traefik(cluster, cluster.ports, api=api, plain=plain) as traefik:
        paths = (READ, API_READ)
        until("HTTPS serves both routers", lambda: all(cluster.get(traefik.port, path) == 200 for path in paths))
        _expect("plain HTTP", 404, [cluster.get(port, path, tls=False) for port in (plain, traefik.port) for path in paths])
        _expect("HTTPS on the other entry point", 404, [cluster.get(plain, path) for path in paths])


def _reload(cluster: Cluster) -> None:
    with balancers.haproxy(cluster, cluster.ports) as haproxy, ExitStack() as stack:
        clients = [stack.enter_context(closing(cluster.connect(haproxy.port))) for _ in range(CALLS)]

        def all_reach_leader() -> bool:
            # Every client sends a request, so that no idle timeout closes its connection.
            return {cluster.send(client, HEALTH) for client in clients} == {200}

        until("the clients reach the leader", all_reach_leader)
        haproxy.process.send_signal(signal.SIGUSR2)
        wait_for("Proxy leader-first stopped", haproxy.process, haproxy.log, limit=30)
        cluster.change_leader()
        until("the clients reach the new leader", all_reach_leader, RELOAD_LIMIT)


def _slow_then_hung(cluster: Cluster, login: dict[str, str]) -> None:
    shape = QUICK
    with _api_behind_traefik(cluster, lambda: shape, login) as (api, traefik):
        until("Traefik serves the API", lambda: cluster.get(traefik, API_READ) == 200)
        shape = SLOW_RESPONSES
        time.sleep(READY_LIMIT)
        _expect("/readyz while OpenBao is slow", 200, _observe_readiness(cluster, api))
        _expect("reads while OpenBao is slow", 200, [cluster.get(traefik, API_READ) for _ in range(CALLS)])
        shape = HUNG
        time.sleep(OBSERVATION)
        _expect_unready(cluster, api, traefik)


def _hung(cluster: Cluster, login: dict[str, str]) -> None:
    shape = QUICK
    with _api_behind_traefik(cluster, lambda: shape, login) as (api, traefik):
        until("Traefik serves the API", lambda: cluster.get(traefik, API_READ) == 200)
        shape = HUNG
        until("the API is unready", lambda: cluster.get(api, "/readyz", tls=False) == 503, READY_LIMIT)
        _expect_unready(cluster, api, traefik)


def _rejected_login(cluster: Cluster) -> None:
    login = {"OPENBAO_ROLE_ID": "unknown", "OPENBAO_SECRET_ID": "unknown"}
    with _api_behind_traefik(cluster, lambda: SLOW_RESPONSES, login) as (api, traefik):
        until("Traefik serves OpenBao", lambda: cluster.get(traefik, READ) == 200)
        _expect_unready(cluster, api, traefik)


def _expect_unready(cluster: Cluster, api: int, traefik: int) -> None:
    _expect("/readyz", 503, _observe_readiness(cluster, api))
    # The API itself would respond to this path with 404.
    _expect("Traefik without a ready replica", 503, [cluster.get(traefik, "/api/")])


def _observe_readiness(cluster: Cluster, api: int) -> list[int | None]:
    statuses = []
    deadline = time.monotonic() + OBSERVATION
    while time.monotonic() < deadline:
        statuses.append(cluster.get(api, "/readyz", tls=False))
        time.sleep(0.5)
    return statuses


def _expect(what: str, expected: int, statuses: list[int | None]) -> None:
    if set(statuses) != {expected}:
        raise CannotRun(f"{what}: expected {expected}, got {statuses}")


@contextmanager
def _api_behind_traefik(cluster: Cluster, shape: Callable[[], Shape], login: dict[str, str]) -> Iterator[tuple[int, int]]:
    """Yields the ports of the API and of Traefik. `shape` applies between the API and the nodes."""
    with cluster.links(shape) as nodes, _api(cluster, nodes, login) as api:
        with balancers.traefik(cluster, cluster.ports, api=api) as traefik:
            yield api, traefik.port


@contextmanager
def _api(cluster: Cluster, nodes: list[int], login: dict[str, str]) -> Iterator[int]:
    """Runs the Secrets API with the connection settings of compose.yaml, and yields its port."""
    env = login | {
        "BIND": "127.0.0.1:0",
        "OPENBAO_URL": ",".join(f"https://127.0.0.1:{port}" for port in nodes),
        "OPENBAO_CACERT": str(cluster.ca),
        "OPENBAO_KEEP_TOKEN_ALIVE": "true",
        "SECRETS_API_REQUIRE_AUTH": "false",
        "TENANT_ALLOWED_MOUNTS": "secret",
    }
    with listening([cluster.programs.secrets_api], env) as url:
        yield int(url.rpartition(":")[2])


def _create_app_role(cluster: Cluster) -> dict[str, str]:
    role = "auth/approle/role/balanced"
    cluster.as_root("sys/policies/acl/balanced", {"policy": 'path "secret/*" { capabilities = ["read"] }'})
    cluster.as_root(role, {"token_policies": "balanced"})
    return {
        "OPENBAO_ROLE_ID": json.loads(cluster.as_root(f"{role}/role-id"))["data"]["role_id"],
        "OPENBAO_SECRET_ID": json.loads(cluster.as_root(f"{role}/secret-id", {"metadata": "{}"}))["data"]["secret_id"],
    }
