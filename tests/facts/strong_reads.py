"""Tests strong reads behind a load balancer, on a real cluster of the version in the first argument: 2.6.1 or 2.6.2."""

import shutil
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import servers
from children import server
from fact_cluster import FactCluster
from ports import free_port

from baokit import BaokitError, Client

CALLS = 10
MOUNT = "openbao+kv2://secret"
NOT_FOUND = "SECRET_NOT_FOUND"
HAPROXY = """
listen openbao
  bind {address}
  mode http
  log stdout format raw local0
  log-format "request %HM %HP %s %ST"
  timeout connect 10s
  timeout client 95s
  timeout server 95s
  balance roundrobin
"""


@dataclass
class Balancer:
    name: str
    url: str
    log: Path | None = None
    """Has a line per request. A TCP load balancer has none."""

    def requests(self) -> int:
        return self.log.read_text().count("request ") if self.log else 0

    def client(self) -> Client:
        return Client.from_env({"OPENBAO_URL": self.url, "OPENBAO_TOKEN": "app", "TENANT_ALLOWED_MOUNTS": "secret"})


def erased_secret_stays_erased(cluster: FactCluster, balancer: Balancer) -> bool:
    """The load balancer still reaches a removed standby, which has the secret."""
    with balancer.client() as client:
        results = [check(balancer, "existing secret", lambda: read(client, "app"), "data")]
        cluster.apply("remove")
        cluster.send_as_root("leader", "DELETE secret/metadata/app")
        # The test would prove nothing if the removed node had lost the secret too.
        cluster.send_as_root("stale", "GET secret/data/app")
        results.append(check(balancer, "erased secret, client that saw it", lambda: read(client, "app"), NOT_FOUND))
    results.append(check(balancer, "erased secret, new clients", lambda: read_once(balancer, "app"), NOT_FOUND))
    return all(results)


def works_without_forwarding(cluster: FactCluster, balancer: Balancer) -> bool:
    """Standbys of 2.6.1 don't forward wrapped reads, so the client has to find the leader."""
    with balancer.client() as client:
        results = [
            check(balancer, "existing secret", lambda: read(client, "app"), "data"),
            check(balancer, "existing secret, new clients", lambda: read_once(balancer, "app"), "data"),
            check(balancer, "missing secret", lambda: read(client, "none"), NOT_FOUND),
            check(balancer, "missing secret, new clients", lambda: read_once(balancer, "none"), NOT_FOUND),
            check(balancer, "key write", lambda: write_key(cluster, client), "stored"),
        ]
    return all(results)


def check(balancer: Balancer, case: str, call: Callable[[], str], expected: str) -> bool:
    """Repeats `call`, and prints its results. Returns `True` if all are as expected."""
    requests_before = balancer.requests()
    results: Counter[str] = Counter()
    for _ in range(CALLS):
        try:
            results[call()] += 1
        except BaokitError as error:
            results[error.code] += 1
    wrong = CALLS - results[expected]
    cost = f", {(balancer.requests() - requests_before) / CALLS:.1f} requests per call" if balancer.log else ""
    print(f"{balancer.name}, {case}: {wrong} of {CALLS} wrong {dict(results)}{cost}", flush=True)
    return wrong == 0


def read(client: Client, path: str) -> str:
    client.read(f"{MOUNT}/{path}", strong=True)
    return "data"


def read_once(balancer: Balancer, path: str) -> str:
    with balancer.client() as client:
        return read(client, path)


def write_key(cluster: FactCluster, client: Client) -> str:
    before = cluster.request("secret/data/app")["data"]["data"]
    key = f"key-{len(before)}"
    client.write(f"{MOUNT}/app#{key}", "value")
    after = cluster.request("secret/data/app")["data"]["data"]
    return "stored" if after == before | {key: "value"} else "other data"


def start_http_balancer(stack: ExitStack, cluster: FactCluster) -> Balancer:
    address = f"127.0.0.1:{free_port()}"
    config = Path(stack.enter_context(tempfile.TemporaryDirectory()), "haproxy.cfg")
    # The stale node follows the leader, so it gets the request after a successful probe.
    leader, standby, stale = cluster.nodes
    backends = "".join(f"  server node-{number} {node.address}\n" for number, node in enumerate([leader, stale, standby]))
    config.write_text(HAPROXY.format(address=address) + backends)
    executable = shutil.which("haproxy") or "/usr/sbin/haproxy"
    _, log = stack.enter_context(server([executable, "-db", "-n", "100", "-f", config]))
    servers.request(f"http://{address}/v1/sys/leader", token="")
    return Balancer("per request", f"http://{address}", log)


def main(version: str) -> int:
    with ExitStack() as stack:
        cluster = FactCluster(stack, version)
        # The policy lacks `patch`, so a key write needs a strong read.
        cluster.request("auth/token/create", {"id": "app", "policies": ["app"]})
        cluster.request("secret/data/app", {"data": {"a": "1"}})
        cluster.wait_for("secret/data/app")
        per_request = start_http_balancer(stack, cluster)
        if version == "2.6.1":
            balancers = [Balancer("per connection", cluster.url), per_request]
            results = [works_without_forwarding(cluster, balancer) for balancer in balancers]
        else:
            results = [erased_secret_stays_erased(cluster, per_request)]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
