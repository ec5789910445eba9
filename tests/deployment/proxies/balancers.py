"""Starts a real cluster, and load balancers in front of it from the files in examples/deploy."""

import json
import os
import re
import shutil
import ssl
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPConnection, HTTPException, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import NamedTuple

import shaping
from children import ROOT, CannotRun, output, server
from ports import free_port
from servers import BAO, request

DEPLOY = ROOT / "examples" / "deploy"
# Only the leader returns 200.
HEALTH = "/v1/sys/health"
REQUEST_TIMEOUT = 15


class Programs(NamedTuple):
    ha_cluster: Path
    secrets_api: Path
    traefik: Path
    envoy: Path


class Balancer(NamedTuple):
    port: int
    process: subprocess.Popen[str]
    log: Path


class ExistingTraefik(NamedTuple):
    """A Traefik that already runs, and to which an operator adds the shipped dynamic files."""

    websecure: dict[str, object]
    """The settings of the entry point that those files name."""
    web: int | None = None
    """The port of a second entry point, for plain HTTP."""
    dynamic: dict[str, object] | None = None
    """The operator's own dynamic configuration."""
    adds_router_tls: bool = False
    """Whether the operator adds `tls: {}` to the shipped routers."""


class Cluster:
    """Three Raft nodes with TLS, which ha-cluster runs in `folder`."""

    def __init__(self, programs: Programs, folder: Path) -> None:
        self.programs = programs
        self.folder = folder
        self.ca = folder / "ca.crt"
        state = json.loads((folder / "cluster.json").read_text())
        self.ports: list[int] = [node["port"] for node in state["nodes"]]
        self.balancer_port: int = state["balancer_port"]
        self._token: str = json.loads((folder / "keys.json").read_text())["root_token"]
        self._tls = ssl.create_default_context(cafile=self.ca)
        # Self-signed, so it is its own CA.
        self.client_certificate, key = folder.parent / "client.crt", folder.parent / "client.key"
        create = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=client"]
        output([*create, "-out", self.client_certificate, "-keyout", key])
        self._mutual_tls = ssl.create_default_context(cafile=self.ca)
        self._mutual_tls.load_cert_chain(self.client_certificate, key)

    def leader(self) -> int:
        """Returns the leader's port."""
        for port in self.ports:
            if self.get(port, HEALTH) == 200:
                return port
        raise CannotRun("the cluster has no leader")

    def change_leader(self) -> None:
        former = self.leader()

        def step_down() -> bool:
            _ha_cluster(self.programs, self.folder, "step-down")
            return self.leader() != former

        until("another node leads", step_down)

    def as_root(self, path: str, body: object = None) -> str:
        return request(f"https://localhost:{self.leader()}/v1/{path}", body, token=self._token, ca=self.ca)

    def call(self, port: int, path: str, body: bytes | None = None) -> tuple[int, bytes]:
        """Sends one request as root, a POST if it has a body. Returns the response's status and body."""
        with closing(self.connect(port)) as client:
            client.request("GET" if body is None else "POST", f"/v1/{path}", body, {"X-Vault-Token": self._token})
            response = client.getresponse()
            return response.status, response.read()

    def connect(self, port: int, *, tls: bool = True, certificate: bool = False) -> HTTPConnection:
        """Returns a client that keeps its connection open, and never retries."""
        if tls:
            context = self._mutual_tls if certificate else self._tls
            return HTTPSConnection("localhost", port, timeout=REQUEST_TIMEOUT, context=context)
        return HTTPConnection("localhost", port, timeout=REQUEST_TIMEOUT)

    def send(self, client: HTTPConnection, path: str, headers: dict[str, str] | None = None) -> int | None:
        """Returns the status of a GET request, or `None` if the connection failed. The next request then reconnects."""
        try:
            client.request("GET", path, headers={"X-Vault-Token": self._token} | (headers or {}))
            response = client.getresponse()
            response.read()
            return response.status
        except (OSError, HTTPException):
            client.close()
            return None

    def get(
        self, port: int, path: str, *, tls: bool = True, certificate: bool = False, headers: dict[str, str] | None = None
    ) -> int | None:
        """Like `send`, on a new connection."""
        with closing(self.connect(port, tls=tls, certificate=certificate)) as client:
            return self.send(client, path, headers)

    @contextmanager
    def links(self, shape: Callable[[], shaping.Shape]) -> Iterator[list[int]]:
        """Yields a port for each node, which leads there through a link of the current `shape`."""
        with ExitStack() as stack:
            yield [stack.enter_context(shaping.changing_proxy(port, shape)) for port in self.ports]


@contextmanager
def real_cluster(programs: Programs) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name, "cluster")
        try:
            _ha_cluster(programs, folder, "up")
            yield Cluster(programs, folder)
        finally:
            # The nodes outlive `up`, even a failed one.
            if (folder / "cluster.json").exists():
                _ha_cluster(programs, folder, "down", "--delete-data")


class _Healthy(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def node_with_p384_key(cluster: Cluster) -> Iterator[int]:
    """Yields the port of a stub that responds to every GET with 200. Its certificate is from the cluster's CA."""
    certificate, key = cluster.folder.parent / "p384.crt", cluster.folder.parent / "p384.key"
    create = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-384", "-noenc", "-subj", "/CN=node"]
    names = ["-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    output([*create, *names, "-CA", cluster.ca, "-CAkey", cluster.folder / "ca.key", "-out", certificate, "-keyout", key])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with ThreadingHTTPServer(("127.0.0.1", 0), _Healthy) as stub:
        stub.socket = context.wrap_socket(stub.socket, server_side=True)
        threading.Thread(target=stub.serve_forever, daemon=True).start()
        try:
            yield stub.server_port
        finally:
            stub.shutdown()


def until(what: str, condition: Callable[[], bool], limit: float = 60) -> None:
    deadline = time.monotonic() + limit
    while not condition():
        if time.monotonic() > deadline:
            raise CannotRun(f"timed out after {limit} s of waiting until {what}")
        time.sleep(0.2)


@contextmanager
def haproxy(cluster: Cluster, nodes: list[int]) -> Iterator[Balancer]:
    port = free_port()
    # The user and group require root.
    own = {"bind :8200": f"bind 127.0.0.1:{port}", "user haproxy": "", "group haproxy": ""}
    with _haproxy(_render("haproxy.cfg", cluster, nodes, own), port) as balancer:
        yield balancer


@contextmanager
def generated_haproxy(cluster: Cluster, nodes: list[int]) -> Iterator[Balancer]:
    """Runs the configuration that `ha-cluster up` wrote, with other ports."""
    port = free_port()
    ports = dict(zip(cluster.ports, nodes, strict=True)) | {cluster.balancer_port: port}
    generated = (cluster.folder / "haproxy.cfg").read_text()
    config = re.sub(r"(?<=127\.0\.0\.1:)\d+", lambda found: str(ports[int(found[0])]), generated)
    with _haproxy(config, port) as balancer:
        yield balancer


@contextmanager
def envoy(cluster: Cluster, nodes: list[int]) -> Iterator[Balancer]:
    port = free_port()
    config = _render("envoy.yaml", cluster, nodes, {"0.0.0.0, port_value: 8200": f"127.0.0.1, port_value: {port}"})
    with server([cluster.programs.envoy, "--disable-hot-restart", "--config-yaml", config]) as started:
        yield Balancer(port, *started)


@contextmanager
def traefik(
    cluster: Cluster, nodes: list[int], *, api: int | None = None, existing: ExistingTraefik | None = None
) -> Iterator[Balancer]:
    """Runs Traefik, also in front of the Secrets API on the port `api`. `existing` replaces the shipped entry point."""
    port = free_port()
    with tempfile.TemporaryDirectory() as name:
        dynamic = Path(name, "dynamic")
        dynamic.mkdir()
        own = {":443": f"127.0.0.1:{port}", "/etc/traefik/dynamic": str(dynamic), "secrets-api:8000": f"127.0.0.1:{api}"}
        for file in ["traefik-openbao.yaml", "traefik-secrets-api.yaml"] if api else ["traefik-openbao.yaml"]:
            routes = _render(file, cluster, nodes, own)
            if existing and existing.adds_router_tls:
                routes = re.sub(r"^( +)entryPoints:", r"\1tls: {}\n\g<0>", routes, flags=re.MULTILINE)
            (dynamic / file).write_text(routes)
        config = _render("traefik.yaml", cluster, nodes, own)
        if existing:
            entry_points = {"websecure": {"address": f"127.0.0.1:{port}", **existing.websecure}}
            if existing.web:
                entry_points["web"] = {"address": f"127.0.0.1:{existing.web}"}
            config = f"entryPoints: {json.dumps(entry_points)}\n{config[config.index('providers:') :]}"
            if existing.dynamic:
                (dynamic / "existing.yaml").write_text(json.dumps(existing.dynamic, indent=1))
        static = Path(name, "traefik.yaml")
        static.write_text(config)
        with server([cluster.programs.traefik, f"--configFile={static}"]) as started:
            yield Balancer(port, *started)


@contextmanager
def _haproxy(config: str, port: int) -> Iterator[Balancer]:
    """Runs HAProxy with a master process, as its systemd unit does. SIGUSR2 reloads it."""
    program = os.environ.get("HAPROXY_BIN") or shutil.which("haproxy") or "/usr/sbin/haproxy"
    with tempfile.TemporaryDirectory() as name:
        file = Path(name, "haproxy.cfg")
        file.write_text(config)
        with server([program, "-W", "-f", file]) as started:
            yield Balancer(port, *started)


def _ha_cluster(programs: Programs, folder: Path, *arguments: str) -> None:
    output([programs.ha_cluster, "--dir", folder, *arguments], env={"BAO_BIN": str(BAO)})


def _render(name: str, cluster: Cluster, nodes: list[int], own: dict[str, str]) -> str:
    """Returns a file of examples/deploy with local addresses and paths. Edits only the lines that end in `# change`."""
    local = own | {"openbao.internal": "localhost", "secrets.internal": "localhost"}
    for number, port in enumerate(nodes, 1):
        local[f"openbao-{number}.internal:8200"] = f"127.0.0.1:{port}"
        local[f"openbao-{number}.internal, port_value: 8200"] = f"localhost, port_value: {port}"
        local[f"openbao-{number}.internal"] = "localhost"
    for product in ("haproxy", "traefik", "envoy"):
        local[f"/etc/{product}/openbao-ca.crt"] = str(cluster.ca)
        # A node's certificate is valid for localhost, so the load balancer can borrow it.
        for file in ("tls.crt", "tls.key"):
            local[f"/etc/{product}/{file}"] = str(cluster.folder / "node-1" / file)
    pattern = re.compile("|".join(map(re.escape, local)))
    lines = (DEPLOY / name).read_text().splitlines(keepends=True)
    return "".join(pattern.sub(lambda found: local[found[0]], line) if line.endswith("# change\n") else line for line in lines)
