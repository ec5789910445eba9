"""The groups of clients that are compared with each other, and how to start them."""

import subprocess
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

from ports import free_port

from . import builds, programs, workloads
from .builds import rust_binary, target
from .processes import CLIENT_CORE, STUB_CORE, Command, Process, started, wait_for_listener
from .programs import BAOKIT_JARS, DRIVER_JARS, OKHTTP_JARS, SPRING_JARS, Server
from .workloads import FLIGHT, LARGE, LIST, ONE, QUEUED, START, WRITE, Workload

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping
    from pathlib import Path


@dataclass
class Stub(Server):
    process: Process


class Setup(NamedTuple):
    driver: Command
    # Per client, a program that prints one secret.
    starts: dict[str, Command]
    # Per client, a server whose CPU time counts instead of the driver's time.
    servers: dict[str, Process]
    driver_core: int = CLIENT_CORE


class Group(NamedTuple):
    name: str
    title: str
    # The first is baokit.
    clients: list[str]
    workloads: list[Workload]
    build: Callable[[], None]
    setup: Callable[[Server, ExitStack], Setup]
    # Seconds.
    warm_up: float = 2
    # The CPU seconds of one turn. With a tracing garbage collector, the median of short turns would miss its cost.
    turn: float = 0.05
    # By client, the workloads that it doesn't run.
    skips: Mapping[str, list[Workload]] = {}

    def runners(self, workload: Workload) -> list[str]:
        """Returns the clients that run a workload."""
        clients = [client for client in self.clients if workload not in self.skips.get(client, [])]
        return [client for client in clients if workload.is_compared or is_baokit(client)]


def is_baokit(client: str) -> bool:
    return client.startswith(("baokit", "secrets-api"))


@contextmanager
def stub_server(folder: Path) -> Iterator[Stub]:
    with started(Command([rust_binary("fixture"), "stub", folder], {}), STUB_CORE) as process:
        # baokit's default would queue all but 50 reads.
        settings = programs.token_settings("root") | {"OPENBAO_MAX_CONCURRENT_OPERATIONS": str(FLIGHT.lanes)}
        yield Stub(process.reply(), settings, folder, process)


def _rust(server: Server, _: ExitStack) -> Setup:
    starts = {client: programs.rust(server, f"start_{client}") for client in RUST.clients}
    return Setup(programs.rust(server, "driver"), starts, {})


def _python(server: Server, _: ExitStack) -> Setup:
    starts = {client: programs.python(server, f"start_{client.replace('.', '_')}") for client in PYTHON.clients}
    return Setup(programs.python(server, "driver", "blocking"), starts, {})


def _asyncio(server: Server, _: ExitStack) -> Setup:
    starts = {"baokit": programs.python(server, "start_async_baokit"), "aiohttp": programs.python(server, "start_aiohttp")}
    return Setup(programs.python(server, "driver", "asyncio"), starts, {})


def _javascript(server: Server, _: ExitStack) -> Setup:
    starts = {client: programs.node(server, f"start-{client}") for client in ("baokit", "fetch", "node-vault")}
    starts["baokit on node:http"] = programs.node(server, "start-baokit", OPENBAO_CACERT=server.ca)
    return Setup(programs.node(server, "driver"), starts, {})


def _kotlin(server: Server, _: ExitStack) -> Setup:
    starts = {
        "baokit": programs.java(server, BAOKIT_JARS, "StartBaokitKt", OPENBAO_CACERT=server.ca),
        "baokit for Java": programs.java(server, BAOKIT_JARS, "StartBaokitForJavaKt", OPENBAO_CACERT=server.ca),
        "baokit on OkHttp": programs.java(server, BAOKIT_JARS + OKHTTP_JARS, "StartBaokitOnOkHttpKt"),
        "OkHttp": programs.java(server, OKHTTP_JARS, "StartOkHttpKt"),
        "vault-java-driver": programs.java(server, DRIVER_JARS, "StartJavaDriverKt"),
        "Spring Vault": programs.java(server, SPRING_JARS, "StartSpringVaultKt"),
    }
    libraries = BAOKIT_JARS + OKHTTP_JARS + DRIVER_JARS + SPRING_JARS
    return Setup(programs.java(server, libraries, "DriverKt", CA_FILE=server.ca), starts, {})


def _api(server: Server, stack: ExitStack) -> Setup:
    ports = [free_port() for _ in range(3)]
    ours, bare, bao = addresses = [f"127.0.0.1:{port}" for port in ports]
    checks = {"SECRETS_API_REQUIRE_AUTH": "true", "SECRETS_ENFORCE_SCOPES": "true", "OIDC_ISSUER": server.url}
    service = checks | {"BIND": ours, "AUDIT_FILE": "/dev/null", "LOG_LEVEL": "error", "TENANT_SALT": "salt of the benchmark"}
    config = server.folder / "proxy.hcl"
    config.write_text(f'vault {{ address = "{server.url}" }}\nlistener "tcp" {{\naddress = "{bao}"\ntls_disable = true\n}}\n')
    commands = [
        Command([target("release", "secrets-api")], server.env(SSL_CERT_FILE=server.ca, **service)),
        Command([rust_binary("fixture"), "proxy", bare], server.env(SSL_CERT_FILE=server.ca)),
        Command([builds.BAO, "proxy", f"-config={config}"], server.env(BAO_CACERT=server.ca, BAO_LOG_LEVEL="error")),
    ]
    servers = [stack.enter_context(started(command, output=subprocess.DEVNULL)) for command in commands]
    for port in ports:
        wait_for_listener(port)
    load = Command([rust_binary("fixture"), "load", server.folder], server.env(**dict(zip(API.clients, addresses, strict=True))))
    return Setup(load, {}, dict(zip(API.clients, servers, strict=True)), STUB_CORE)


_SEQUENTIAL = [workload for workload in workloads.CLIENT if workload not in (FLIGHT, QUEUED)]
_ASYNC = [ONE, FLIGHT, QUEUED, WRITE, LARGE, LIST, START]
_NODE = ["baokit", "baokit on node:http", "fetch", "node-vault"]
_UNTUNED = "vault-java-driver, defaults"
_JVM = ["baokit", "baokit for Java", "baokit on OkHttp", "OkHttp", "vault-java-driver", _UNTUNED, "Spring Vault"]
_JVM_SKIPS = {
    # It needs a thread per request, and a thousand threads on one core would measure the scheduler.
    "baokit for Java": [QUEUED],
    # Each request leaves a connection and threads behind, which would slow the other clients. A start is never tuned.
    _UNTUNED: [workload for workload in workloads.CLIENT if workload not in (ONE, WRITE)],
}

RUST = Group("rust", "Rust", ["baokit", "reqwest", "vaultrs", "openbao"], workloads.CLIENT, builds.rust, _rust)
PYTHON = Group("python", "Python", ["baokit", "http.client", "hvac"], _SEQUENTIAL, builds.python, _python)
ASYNCIO = Group("asyncio", "Python, asyncio", ["baokit", "aiohttp"], _ASYNC, builds.python, _asyncio)
JAVASCRIPT = Group("javascript", "JavaScript", _NODE, workloads.CLIENT, builds.javascript, _javascript, warm_up=20, turn=0.1)
KOTLIN = Group("kotlin", "Kotlin", _JVM, workloads.CLIENT, builds.kotlin, _kotlin, warm_up=150, turn=0.1, skips=_JVM_SKIPS)
API = Group("api", "Secrets API", ["secrets-api", "axum proxy", "bao proxy"], workloads.API, builds.api, _api)
ALL = [RUST, PYTHON, ASYNCIO, JAVASCRIPT, KOTLIN, API]
