"""Checks the shipped load balancers with slow nodes, in an existing Traefik, and after a reload or a restore."""

import json
import signal
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from functools import partial
from urllib.parse import quote

import balancers
from balancers import HEALTH, Balancer, Cluster, ExistingTraefik, Programs, until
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
SHIPPED = ("HAProxy", "Traefik", "Envoy")
QUICK = Shape()
SLOW_HANDSHAKES = Shape(setup=0.7)
SLOW_RESPONSES = Shape(server=1.3)
HUNG = Shape(server=120)

READ = "/v1/secret/data/balanced"
API_READ = f"/api/secrets/value?uri={quote('openbao+kv2://secret/balanced', safe='')}"
# One path for each of Traefik's two shipped routers.
ROUTED = (READ, API_READ)
CALLS = 6
CIPHERTEXTS = 12

CLAIMS_HTTPS = {"X-Forwarded-Proto": "https"}
# Settings of a Traefik entry point.
WITH_TLS: dict[str, object] = {"http": {"tls": {}}}
TRUSTS_HEADERS: dict[str, object] = {"forwardedHeaders": {"trustedIPs": ["127.0.0.1/32"]}}

# The times below are in seconds.
# Long enough for a health check with a short timeout to drop every node.
DETECTION = 6
# Long enough for a new load balancer to check each node.
FIRST_CHECKS = 2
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
        with balancers.node_with_p384_key(cluster) as node:
            _run(part, {f"{name} accepts a node's P-384 key": partial(_reaches, cluster, name, node) for name in SHIPPED})
        _check_existing_traefik(part, cluster, login)
        cases = {
            "the API is ready while OpenBao is slow, until it hangs": partial(_slow_then_hung, cluster, login),
            "the API is unready if OpenBao suddenly hangs": partial(_hung, cluster, login),
            "the API is unready if a slow OpenBao rejects its login": partial(_rejected_login, cluster),
        }
        _run(part, cases)
        # These cases run alone, because they change the leader or replace the data.
        _run(part, {"after HAProxy's reload, open connections move to a new leader": partial(_reload, cluster)})
        _run(part, {"after a restore, new ciphertexts can be decrypted": partial(_restore, cluster)})


def _check_existing_traefik(part: Part, cluster: Cluster, login: dict[str, str]) -> None:
    cases = {
        "Traefik keeps its entry point's client certificates": _client_certificates,
        "Traefik returns 404 on an entry point without tls": _entry_point_without_tls,
        "Traefik serves only HTTPS there once the routers have tls": _router_tls,
        "Traefik believes a trusted X-Forwarded-Proto only without any tls": _trusted_headers,
        "Traefik prefers an operator's narrower routers": _narrower_routers,
    }
    with _api(cluster, cluster.ports, login) as api:
        _run(part, {title: partial(case, cluster, api) for title, case in cases.items()})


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


def _client_certificates(cluster: Cluster, api: int) -> None:
    client_auth = {"caFiles": [str(cluster.client_certificate)], "clientAuthType": "RequireAndVerifyClientCert"}
    # Traefik discards the TLS options of a host whose routers disagree on them, which would expose this router too.
    other = {"rule": f"Host(`localhost`) && Path(`{HEALTH}`)", "service": "openbao-leader"}
    options = {"mutual": {"clientAuth": client_auth}}
    dynamic: dict[str, object] = {"tls": {"options": options}, "http": {"routers": {"other": other}}}
    existing = ExistingTraefik({"http": {"tls": {"options": "mutual@file"}}}, dynamic=dynamic)
    with balancers.traefik(cluster, cluster.ports, api=api, existing=existing) as traefik:
        paths = (*ROUTED, HEALTH)
        until("Traefik serves", lambda: all(cluster.get(traefik.port, path, certificate=True) == 200 for path in paths))
        _expect("HTTPS without a certificate", None, [cluster.get(traefik.port, path) for path in paths])
        _expect("plain HTTP", 404, _plain_statuses(cluster, traefik.port))


def _entry_point_without_tls(cluster: Cluster, api: int) -> None:
    # A 404 proves nothing until Traefik has loaded its files, which this router shows.
    loaded = {"rule": f"Host(`localhost`) && Path(`{HEALTH}`)", "service": "openbao-leader"}
    web = free_port()
    existing = ExistingTraefik({}, web, {"http": {"routers": {"loaded": loaded}}})
    with balancers.traefik(cluster, cluster.ports, api=api, existing=existing) as traefik:
        until("Traefik serves", lambda: cluster.get(web, HEALTH, tls=False) == 200)
        _expect("HTTPS", 404, [cluster.get(port, path) for port in (traefik.port, web) for path in ROUTED])
        _expect("plain HTTP", 404, _plain_statuses(cluster, traefik.port, web))


def _router_tls(cluster: Cluster, api: int) -> None:
    web = free_port()
    # The router's `tls` must also stop a client whose forwarded headers Traefik trusts.
    existing = ExistingTraefik(TRUSTS_HEADERS, web, adds_router_tls=True)
    with balancers.traefik(cluster, cluster.ports, api=api, existing=existing) as traefik:
        until("HTTPS serves both routers", lambda: all(cluster.get(traefik.port, path) == 200 for path in ROUTED))
        _expect("plain HTTP", 404, _plain_statuses(cluster, traefik.port, web))
        _expect("HTTPS on the other entry point", 404, [cluster.get(web, path) for path in ROUTED])


def _trusted_headers(cluster: Cluster, api: int) -> None:
    with balancers.traefik(cluster, cluster.ports, api=api, existing=ExistingTraefik(TRUSTS_HEADERS | WITH_TLS)) as traefik:
        until("HTTPS serves both routers", lambda: all(cluster.get(traefik.port, path) == 200 for path in ROUTED))
        _expect("plain HTTP", 404, _plain_statuses(cluster, traefik.port))
    # The documented exception: without any `tls`, Traefik believes a trusted proxy that has terminated TLS.
    with balancers.traefik(cluster, cluster.ports, api=api, existing=ExistingTraefik(TRUSTS_HEADERS)) as traefik:
        forwarded = partial(cluster.get, traefik.port, tls=False, headers=CLAIMS_HTTPS)
        until("a trusted proxy is served", lambda: all(forwarded(path) == 200 for path in ROUTED))
        _expect("plain HTTP without the header", 404, [cluster.get(traefik.port, path, tls=False) for path in ROUTED])


def _narrower_routers(cluster: Cluster, api: int) -> None:
    """Traefik prefers the longest rule, so the shipped routers' `Header` could outrank an operator's restrictions."""
    restricted = {"sys": ("/v1/sys", "openbao-leader"), "audit": ("/api/secrets/audit", "secrets-api")}
    routers: dict[str, object] = {
        name: {"rule": f"Host(`localhost`) && PathPrefix(`{path}`)", "middlewares": ["admins"], "service": service}
        for name, (path, service) in restricted.items()
    }
    routers["catch-all"] = {"rule": "PathPrefix(`/`)", "middlewares": ["admins"], "service": "openbao-leader"}
    middlewares = {"admins": {"basicAuth": {"users": ["admin:no-valid-hash"]}}}
    existing = ExistingTraefik(WITH_TLS, dynamic={"http": {"routers": routers, "middlewares": middlewares}})
    with balancers.traefik(cluster, cluster.ports, api=api, existing=existing) as traefik:
        until("HTTPS serves both routers", lambda: all(cluster.get(traefik.port, path) == 200 for path in ROUTED))
        _expect("restricted paths", 401, [cluster.get(traefik.port, path) for path in (HEALTH, "/api/secrets/audit")])


def _plain_statuses(cluster: Cluster, *ports: int) -> list[int | None]:
    """Requests both routers over plain HTTP, with and without a forged `X-Forwarded-Proto`."""
    variants = (None, CLAIMS_HTTPS)
    return [cluster.get(port, path, tls=False, headers=headers) for port in ports for path in ROUTED for headers in variants]


def _restore(cluster: Cluster) -> None:
    """After a restore, standbys still encrypt with the key version that it removed."""

    def encrypt(port: int) -> str:
        status, body = cluster.call(port, "transit/encrypt/restored", b'{"plaintext": "YQ=="}')
        return json.loads(body)["data"]["ciphertext"] if status == 200 else ""

    def decrypts(ciphertext: str) -> bool:
        body = json.dumps({"ciphertext": ciphertext}).encode()
        return cluster.call(cluster.leader(), "transit/decrypt/restored", body)[0] == 200

    def leader_is_restored() -> bool:
        return any(cluster.get(port, HEALTH) == 200 and encrypt(port).startswith("vault:v1:") for port in cluster.ports)

    cluster.as_root("sys/mounts/transit", {"type": "transit"})
    cluster.as_root("transit/keys/restored", {"type": "aes256-gcm96"})
    saved, snapshot = cluster.call(cluster.leader(), "sys/storage/raft/snapshot")
    _expect("the snapshot", 200, [saved])
    _expect("the rotation", 200, [cluster.call(cluster.leader(), "transit/keys/restored/rotate", b"{}")[0]])
    until("every node has the new version", lambda: all(encrypt(port).startswith("vault:v2:") for port in cluster.ports))
    _expect("the restore", 204, [cluster.call(cluster.leader(), "sys/storage/raft/snapshot", snapshot)[0]])
    until("the leader has the old version", leader_is_restored)

    losses = []
    # ha-cluster's HAProxy uses round robin.
    for name in SHIPPED:
        with BALANCERS[name](cluster, cluster.ports) as balancer:
            until(f"{name} serves", lambda: cluster.get(balancer.port, READ) == 200)
            # Until their first health checks, HAProxy and Traefik route to every node.
            time.sleep(FIRST_CHECKS)
            ciphertexts = [encrypt(balancer.port) for _ in range(CIPHERTEXTS)]
        if lost := sum(not decrypts(ciphertext) for ciphertext in ciphertexts):
            losses.append(f"{name}: {lost} of {CIPHERTEXTS} ciphertexts can't be decrypted")
    if losses:
        raise CannotRun("; ".join(losses))


def _reaches(cluster: Cluster, name: str, node: int) -> None:
    with BALANCERS[name](cluster, [node] * len(cluster.ports)) as balancer:
        until(f"{name} serves", lambda: cluster.get(balancer.port, HEALTH) == 200)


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


def _expect(what: str, expected: int | None, statuses: list[int | None]) -> None:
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
