"""Measures the CPU time that a FastAPI service spends on a checked read and rotation, with hvac and with baokit."""

import time
from contextlib import ExitStack
from operator import truediv
from statistics import median
from typing import TYPE_CHECKING, NamedTuple

from children import CannotRun
from ports import free_port

from . import cluster, programs
from .processes import STUB_CORE, Process, started, wait_for_listener
from .rotation import POLICIES, with_policy

if TYPE_CHECKING:
    from pathlib import Path

    from .programs import Server

ROUNDS, IN_FLIGHT = 12, 16
# A turn has one request for each secret of a folder.
SECRETS = {"read": 480, "rotate": 160}
# The modules in python/crudservice. The first is the peer.
APPLICATIONS = {
    "PyJWT and hvac": "with_hvac",
    "the ASGI app": "with_asgi",
    "PyJWT and the classes": "with_classes",
    "`authenticate` and the classes": "with_authenticate",
}


class Application(NamedTuple):
    process: Process
    url: str
    audit_log: Path


def measure(*, is_smoke_test: bool) -> dict[str, dict[str, dict[str, float]]]:
    """Returns the figures by request and application. Times are in µs."""
    with cluster.running() as nodes, ExitStack() as stack:
        root = cluster.Api(nodes.as_root)
        for operation, secrets in SECRETS.items():
            for number in range(secrets):
                root.write(f"{operation}/{number}", f"{operation}/{number}")
        servers = [with_policy(nodes, root, f"service-{number}", it) for number, it in enumerate(POLICIES.values())]
        time.sleep(cluster.SETTLE)

        port = free_port()
        load = stack.enter_context(started(programs.python(nodes.with_token, "crudservice/load", str(port)), STUB_CORE))
        wait_for_listener(port)
        by_policy = {
            policy: {title: _start(stack, server, module, port) for title, module in APPLICATIONS.items()}
            for policy, server in zip(POLICIES, servers, strict=True)
        }
        # The policies make no difference to a read.
        requests = {"a read": ("read", next(iter(by_policy.values())))}
        requests |= {f"a rotation {policy}": ("rotate", applications) for policy, applications in by_policy.items()}
        rounds = 2 if is_smoke_test else ROUNDS
        return {title: _compare(load, operation, applications, rounds) for title, (operation, applications) in requests.items()}


def _start(stack: ExitStack, server: Server, module: str, issuer_port: int) -> Application:
    port, issuer = free_port(), f"http://127.0.0.1:{issuer_port}"
    log = server.folder / f"audit-{port}.log"
    env = {"SECRETS_API_REQUIRE_AUTH": "true", "SECRETS_ENFORCE_SCOPES": "true", "AUDIT_LOG": str(log)}
    env |= {"OIDC_ISSUER": issuer, "AUTH_JWKS_URL": f"{issuer}/jwks", "TENANT_SALT": "salt of the benchmark"}
    command = programs.python(server, "crudservice/serve", f"peers.python.crudservice.{module}", str(port))
    process = stack.enter_context(started(command._replace(env=command.env | env)))
    wait_for_listener(port)
    return Application(process, f"http://127.0.0.1:{port}", log)


def _compare(load: Process, operation: str, applications: dict[str, Application], rounds: int) -> dict[str, dict[str, float]]:
    """Returns each application's CPU time per request, and its ratio to the peer's in the same round."""
    for title, application in applications.items():
        if load.request(application.url, "deny", "read", 1, 1) != [1]:
            raise CannotRun(f"{title}: a wrong signature or scope wasn't rejected")
        # The warm-up.
        _turn(load, operation, application)
    samples: dict[str, list[float]] = {title: [] for title in applications}
    for _ in range(rounds):
        for title, application in applications.items():
            samples[title].append(_turn(load, operation, application))
    peer = next(iter(samples.values()))
    return {
        title: {"cpu": round(1e6 * median(seconds), 1), "ratio": round(median(map(truediv, seconds, peer, strict=True)), 3)}
        for title, seconds in samples.items()
    }


def _turn(load: Process, operation: str, application: Application) -> float:
    """Returns the CPU seconds of one request."""
    if operation == "rotate":
        # hvac fails if a standby serves its read before it has the previous turn's version.
        time.sleep(cluster.SETTLE)
    requests, offset = SECRETS[operation], application.audit_log.stat().st_size
    before = application.process.cpu_time()
    [correct] = load.request(application.url, operation, operation, requests, IN_FLIGHT)
    seconds = application.process.cpu_time() - before
    lines = application.audit_log.read_bytes()[offset:].count(b"\n")
    if correct != requests or lines < requests:
        raise CannotRun(f"{application.process.name}: {correct:.0f} correct responses and {lines} audit lines of {requests}")
    return seconds / requests
