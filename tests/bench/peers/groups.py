"""The groups of clients that are compared with each other, and how to start them."""

from __future__ import annotations

import shutil
import socket
import subprocess
import sys
import time
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple

import tools
from children import CannotRun, run
from ports import free_port

from . import builds, workloads
from .builds import SOURCE, rust_binary, target
from .processes import CLIENT_CORE, STUB_CORE, Command, Process, started
from .workloads import CROWD, FLIGHT, LARGE, LIST, ONE, QUEUED, START, WRITE, Workload

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path


@dataclass
class Server:
    url: str
    token: str
    # It has the server's CA.
    folder: Path

    @property
    def ca(self) -> str:
        return str(self.folder / "ca.pem")

    def env(self, **more: str) -> dict[str, str]:
        """Returns the settings of baokit and of the peers. baokit's default would queue all but 50 reads."""
        ours = {"OPENBAO_URL": self.url, "OPENBAO_TOKEN": self.token, "TENANT_ALLOWED_MOUNTS": "secret"}
        theirs = {"VAULT_ADDR": self.url, "VAULT_TOKEN": self.token}
        return ours | {"OPENBAO_MAX_CONCURRENT_OPERATIONS": "1000"} | theirs | more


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
    # The clients that skip 1,000 in flight.
    no_crowd: Sequence[str] = ()
    # The clients that also skip 1,000 queued reads.
    no_queue: Sequence[str] = ()

    def runners(self, workload: Workload) -> list[str]:
        """Returns the clients that run a workload."""
        skipped = {CROWD: self.no_crowd, QUEUED: self.no_queue}.get(workload, ())
        return [client for client in self.clients if client not in skipped and (workload.is_compared or is_baokit(client))]


def is_baokit(client: str) -> bool:
    return client.startswith(("baokit", "secrets-api"))


@contextmanager
def stub_server(folder: Path) -> Iterator[Stub]:
    with started(Command([rust_binary("fixture"), "stub", folder], {}), STUB_CORE) as process:
        yield Stub(process.reply(), "root", folder, process)


def _rust(server: Server, _: ExitStack) -> Setup:
    # This replaces the system's CAs, so that no client spends its start on loading them.
    env = server.env(SSL_CERT_FILE=server.ca)
    starts = {client: Command([rust_binary(f"start_{client}")], env) for client in RUST.clients}
    return Setup(Command([rust_binary("driver")], env), starts, {})


def _python_command(server: Server, script: str, *arguments: str) -> Command:
    path = f"{target('peers', 'python')}:{tools.python_packages(SOURCE / 'python' / 'requirements.txt')}:{SOURCE.parent}"
    # -S skips the start-up hooks of whatever is installed in this interpreter.
    words = [sys.executable, "-B", "-S", str(SOURCE / "python" / f"{script}.py"), *arguments]
    return Command(words, server.env(PYTHONPATH=path, SSL_CERT_FILE=server.ca, VAULT_CACERT=server.ca, PYTHONUNBUFFERED="1"))


def _python(server: Server, _: ExitStack) -> Setup:
    starts = {client: _python_command(server, f"start_{client.replace('.', '_')}") for client in PYTHON.clients}
    return Setup(_python_command(server, "driver", "blocking"), starts, {})


def _asyncio(server: Server, _: ExitStack) -> Setup:
    starts = {"baokit": _python_command(server, "start_async_baokit"), "aiohttp": _python_command(server, "start_aiohttp")}
    return Setup(_python_command(server, "driver", "asyncio"), starts, {})


def _javascript(server: Server, _: ExitStack) -> Setup:
    def node(script: str, **env: str) -> Command:
        words = [_which("node"), str(target("peers", "javascript", f"{script}.mjs"))]
        return Command(words, server.env(NODE_EXTRA_CA_CERTS=server.ca, **env))

    starts = {client: node(f"start-{client}") for client in ("baokit", "fetch", "node-vault")}
    return Setup(node("driver"), starts | {"baokit on node:http": node("start-baokit", OPENBAO_CACERT=server.ca)}, {})


def _kotlin(server: Server, _: ExitStack) -> Setup:
    store, build = server.folder / "trust.p12", target("peers", "kotlin")
    keytool = ["keytool", "-importcert", "-noprompt", "-file", server.ca, "-keystore", store, "-storepass", "public"]
    if run(keytool, timeout=120, quiet=True)[0] != 0:
        raise CannotRun("keytool failed")

    def java(main: str, **env: str) -> Command:
        trust = [f"-Djavax.net.ssl.trustStore={store}", "-Djavax.net.ssl.trustStorePassword=public"]
        return Command([_which("java"), *trust, "-cp", f"{build}/classes:{build}/dependency/*", main], server.env(**env))

    starts = {
        "baokit": java("StartBaokitKt", OPENBAO_CACERT=server.ca),
        "baokit for Java": java("StartBaokitForJavaKt", OPENBAO_CACERT=server.ca),
        "baokit on OkHttp": java("StartBaokitOnOkHttpKt"),
        "OkHttp": java("StartOkHttpKt"),
        "vault-java-driver": java("StartJavaDriverKt"),
    }
    return Setup(java("DriverKt", CA_FILE=server.ca), starts, {})


def _api(server: Server, stack: ExitStack) -> Setup:
    ours, bare, bao = addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
    checks = {"SECRETS_API_REQUIRE_AUTH": "true", "SECRETS_ENFORCE_SCOPES": "true", "OIDC_ISSUER": server.url}
    service = checks | {"BIND": ours, "AUDIT_FILE": "/dev/null", "LOG_LEVEL": "error"}
    config = server.folder / "proxy.hcl"
    config.write_text(f'vault {{ address = "{server.url}" }}\nlistener "tcp" {{\naddress = "{bao}"\ntls_disable = true\n}}\n')
    commands = [
        Command([target("release", "secrets-api")], server.env(SSL_CERT_FILE=server.ca, **service)),
        Command([rust_binary("fixture"), "proxy", bare], server.env(SSL_CERT_FILE=server.ca)),
        Command([builds.BAO, "proxy", f"-config={config}"], server.env(BAO_CACERT=server.ca, BAO_LOG_LEVEL="error")),
    ]
    servers = [stack.enter_context(started(command, output=subprocess.DEVNULL)) for command in commands]
    for address in addresses:
        _wait_for(address)
    load = Command([rust_binary("fixture"), "load", server.folder], server.env(**dict(zip(API.clients, addresses, strict=True))))
    return Setup(load, {}, dict(zip(API.clients, servers, strict=True)), STUB_CORE)


def _which(program: str) -> str:
    if not (path := shutil.which(program)):
        raise CannotRun(f"{program} is missing")
    return path


def _wait_for(address: str) -> None:
    host, port = address.split(":")
    for _ in range(600):
        with socket.socket() as probe:
            if probe.connect_ex((host, int(port))) == 0:
                return
        time.sleep(0.1)
    raise CannotRun(f"no proxy listens on {address}")


_SEQUENTIAL = [workload for workload in workloads.CLIENT if workload not in (FLIGHT, CROWD, QUEUED)]
_ASYNC = [ONE, FLIGHT, CROWD, QUEUED, WRITE, LARGE, LIST, START]
_NODE = ["baokit", "baokit on node:http", "fetch", "node-vault"]
_JVM = ["baokit", "baokit for Java", "baokit on OkHttp", "OkHttp", "vault-java-driver"]

RUST = Group("rust", "Rust", ["baokit", "reqwest", "vaultrs", "openbao"], workloads.CLIENT, builds.rust, _rust)
PYTHON = Group("python", "Python", ["baokit", "http.client", "hvac"], _SEQUENTIAL, builds.python, _python)
ASYNCIO = Group("asyncio", "Python, asyncio", ["baokit", "aiohttp"], _ASYNC, builds.python, _asyncio)
JAVASCRIPT = Group("javascript", "JavaScript", _NODE, workloads.CLIENT, builds.javascript, _javascript, warm_up=20, turn=0.1)
# The other JVM clients need a thread per request, and a thousand threads on one core would measure the scheduler.
KOTLIN = Group(
    "kotlin", "Kotlin", _JVM, workloads.CLIENT, builds.kotlin, _kotlin,
    warm_up=150, turn=0.1, no_crowd=_JVM[1:], no_queue=["baokit for Java"],
)
API = Group("api", "Secrets API", ["secrets-api", "axum proxy", "bao proxy"], workloads.API, builds.api, _api)
ALL = [RUST, PYTHON, ASYNCIO, JAVASCRIPT, KOTLIN, API]
