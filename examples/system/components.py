"""Starts the cluster, the load balancer, the OIDC issuer, the PDP, CRUDService and the Worker."""

import json
import re
import secrets
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import build
from api_clients import Http, Issuer, SecretsApi
from supervisor import ROOT, Failure, Supervisor, free_port

HERE = Path(__file__).resolve().parent
EXAMPLES = ROOT / "examples"
TENANT = "acme"
OTHER_TENANT = "globex"
# ha-cluster maintains a narrower policy named `crudservice`, and would overwrite this one under that name.
ROLE = "crudservice-system"
POLICY = """
path "secret/*" { capabilities = ["create", "update", "read", "patch", "list", "delete"] }
path "sys/leases/*" { capabilities = ["read", "list"] }
"""


class Cluster:
    """Three Raft nodes with TLS, which ha-cluster runs."""

    def __init__(self, supervisor: Supervisor, with_haproxy: bool) -> None:
        self.supervisor = supervisor
        self.folder = supervisor.folder / "cluster"
        self.ca = self.folder / "ca.crt"
        # The nodes outlive `up`, even an interrupted one.
        supervisor.cleanup.callback(self._stop)
        self.command("up", *([] if with_haproxy else ["--no-balancer"]))
        state = json.loads((self.folder / "cluster.json").read_text())
        self.nodes: dict[str, str] = {node["id"]: f"https://127.0.0.1:{node['port']}" for node in state["nodes"]}
        self.haproxy_url = f"https://127.0.0.1:{state['balancer_port']}"
        self.http = Http(self.ca)
        self.root_token = json.loads((self.folder / "keys.json").read_text())["root_token"]

    def command(self, *arguments: str) -> None:
        self.supervisor.run("ha-cluster", [build.HA_CLUSTER, "--dir", self.folder, *arguments], {"BAO_BIN": str(build.OPENBAO)})

    def leader(self) -> str:
        return self.supervisor.wait("the cluster has no leader", lambda: next(filter(self._leads, self.nodes), None))

    def as_root(self, path: str, body: object = None) -> dict[str, Any]:
        """Calls the leader directly, without baokit. Returns the response's `data`."""
        response = self.http.send(f"{self.nodes[self.leader()]}/v1/{path}", {"X-Vault-Token": self.root_token}, body)
        if response.status not in (200, 204):
            raise Failure(f"OpenBao responded to {path} with {response}")
        return response.body.get("data") or {}

    def create_app_role(self) -> dict[str, str]:
        """Creates CRUDService's policy and AppRole, and returns the variables for its login."""
        self.as_root(f"sys/policies/acl/{ROLE}", {"policy": POLICY})
        role = f"auth/approle/role/{ROLE}"
        self.as_root(role, {"token_policies": ROLE, "token_ttl": "1h", "token_max_ttl": "4h"})
        return {
            "OPENBAO_ROLE_ID": self.as_root(f"{role}/role-id")["role_id"],
            "OPENBAO_SECRET_ID": self.as_root(f"{role}/secret-id", {})["secret_id"],
        }

    def _leads(self, node: str) -> bool:
        return self.http.is_ok(f"{self.nodes[node]}/v1/sys/health")

    def _stop(self) -> None:
        if (self.folder / "cluster.json").exists():
            self.command("down", "--delete-data")


@dataclass
class System:
    supervisor: Supervisor
    cluster: Cluster
    issuer: Issuer
    crudservice: SecretsApi
    worker: SecretsApi
    salt: str

    @property
    def services(self) -> tuple[SecretsApi, SecretsApi]:
        return self.crudservice, self.worker


def start(supervisor: Supervisor, uses_traefik: bool) -> System:
    _report("OpenBao", "three Raft nodes with TLS, which take about 15 s to become voters")
    cluster = Cluster(supervisor, with_haproxy=not uses_traefik)
    cluster.as_root(f"sys/mounts/{OTHER_TENANT}", {"type": "kv", "options": {"version": "2"}})
    login = cluster.create_app_role()

    crudservice_port = free_port()
    if uses_traefik:
        openbao_url = crudservice_url = _start_traefik(supervisor, cluster, crudservice_port)
    else:
        openbao_url, crudservice_url = cluster.haproxy_url, f"http://127.0.0.1:{crudservice_port}"
    _report("Traefik" if uses_traefik else "HAProxy", openbao_url)

    issuer = _start_issuer(supervisor, cluster.http)
    _report("OIDC issuer", issuer.url)

    salt = secrets.token_hex(32)
    settings = login | {
        "OPENBAO_URL": openbao_url,
        "VAULT_TIMEOUT": "30",
        "VAULT_VERIFY_SSL": "true",
        "VAULT_POOL_SIZE": "10",
        "VAULT_TOKEN_RENEWAL_THRESHOLD": "600",
        "VAULT_MAX_CONCURRENT_OPERATIONS": "50",
        "ENVIRONMENT": "production",
        "TENANT_ID": TENANT,
        "SECRETS_TENANT_CLAIM": "tenant_id",
        "TENANT_ALLOWED_MOUNTS": "secret",
        "TENANT_SALT": salt,
        "SECRETS_API_REQUIRE_AUTH": "true",
        "SECRETS_ENFORCE_SCOPES": "true",
        "SECRETS_AUDIENCE": "crud.secrets",
        "OIDC_ISSUER": issuer.url,
    }
    if build.HAS_PDP:
        settings |= {"ENABLE_AUTHORIZATION": "true", "PDP_URL": _start_pdp(supervisor, cluster.http)}
    _report("PDP", settings.get("PDP_URL", "none, because Cerbos is pinned only for Linux on x86-64"))
    _start_crudservice(supervisor, cluster, settings, crudservice_port, crudservice_url)
    _report("CRUDService", f"{crudservice_url}/api/secrets")
    worker_url = _start_worker(supervisor, cluster, settings)
    _report("Worker", f"{worker_url}/api/secrets")

    crudservice = SecretsApi("CRUDService", crudservice_url, cluster.http)
    return System(supervisor, cluster, issuer, crudservice, SecretsApi("Worker", worker_url, cluster.http), salt)


def _report(name: str, text: str) -> None:
    print(f"start    {name}: {text}", flush=True)


def _start_traefik(supervisor: Supervisor, cluster: Cluster, crudservice_port: int) -> str:
    """Starts Traefik from the files in examples/deploy, with local addresses and paths. Returns its URL."""
    folder, port = supervisor.folder / "traefik", free_port()
    # Every node's certificate is valid for 127.0.0.1, so Traefik can borrow one.
    node = cluster.folder / "node-1"
    local = {
        ":443": f"127.0.0.1:{port}",
        "`openbao.internal`": "`127.0.0.1`",
        "`secrets.internal`": "`127.0.0.1`",
        "http://secrets-api:8000": f"http://127.0.0.1:{crudservice_port}",
        **{f"https://openbao-{number}.internal:8200": url for number, url in enumerate(cluster.nodes.values(), 1)},
        "/etc/traefik/dynamic": str(folder / "dynamic"),
        "/etc/traefik/openbao-ca.crt": str(cluster.ca),
        "/etc/traefik/tls.crt": str(node / "tls.crt"),
        "/etc/traefik/tls.key": str(node / "tls.key"),
    }
    (folder / "dynamic").mkdir(parents=True)
    for name in ("traefik.yaml", "dynamic/traefik-openbao.yaml", "dynamic/traefik-secrets-api.yaml"):
        shipped = (EXAMPLES / "deploy" / Path(name).name).read_text()
        (folder / name).write_text(re.sub("|".join(map(re.escape, local)), lambda found: local[found[0]], shipped))
    url = f"https://127.0.0.1:{port}"
    command = ["traefik", f"--configFile={folder / 'traefik.yaml'}"]
    supervisor.start("Traefik", command, {}, lambda: cluster.http.is_ok(f"{url}/v1/sys/health"))
    return url


def _start_issuer(supervisor: Supervisor, http: Http) -> Issuer:
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    script = ROOT / "tests" / "service" / "identity" / "oidc-provider.mjs"
    supervisor.start("issuer", ["node", script, build.ISSUER_PACKAGES, str(port)], {}, lambda: http.is_ok(f"{url}/jwks"))
    return Issuer(url, http)


def _start_pdp(supervisor: Supervisor, http: Http) -> str:
    address = f"127.0.0.1:{free_port()}"
    overrides = {
        "server.httpListenAddr": address,
        "server.grpcListenAddr": f"127.0.0.1:{free_port()}",
        "storage.disk.directory": HERE / "policies",
    }
    command = [str(build.CERBOS), "server", f"--config={build.PDP_PACKAGES.parent / 'config.yaml'}", "--log-level=warn"]
    command += [f"--set={name}={value}" for name, value in overrides.items()]
    supervisor.start("Cerbos", command, {}, lambda: http.is_ok(f"http://{address}/_cerbos/health"))
    return f"http://{address}"


def _start_crudservice(supervisor: Supervisor, cluster: Cluster, settings: dict[str, str], port: int, url: str) -> None:
    packages = supervisor.folder / "python"
    shutil.copytree(ROOT / "python" / "python", packages, ignore=shutil.ignore_patterns("*.so"))
    (packages / "baokit" / "_baokit.abi3.so").symlink_to(build.PYTHON_MODULE)
    env = settings | {
        "PYTHONPATH": f"{packages}:{build.PYTHON_PACKAGES}",
        "PORT": str(port),
        "REQUESTS_CA_BUNDLE": str(cluster.ca),
        "SECRETS_POLICY": str(HERE / "rules.json"),
    }
    command = [sys.executable, str(EXAMPLES / "crudservice" / "app.py")]
    # Traefik exposes only /api/, and responds with 503 until its own health check has passed.
    supervisor.start("CRUDService", command, env, lambda: cluster.http.send(f"{url}/api/").status == 404)


def _start_worker(supervisor: Supervisor, cluster: Cluster, settings: dict[str, str]) -> str:
    """Runs worker.js on workerd, in a project that has the packages of examples/edge. Returns its URL."""
    project = supervisor.folder / "worker"
    (project / "node_modules").mkdir(parents=True)
    (project / "node_modules" / "baokit").symlink_to(build.NPM_PACKAGE)
    for name in ("esbuild", "workerd"):
        (project / "node_modules" / name).symlink_to(build.NODE_TOOLS / name)
    for file in (EXAMPLES / "edge" / "package.json", EXAMPLES / "edge" / "start.js", HERE / "worker.js"):
        shutil.copy(file, project)
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    env = settings | {
        "TMPDIR": str(project),
        "PORT": str(port),
        "CLUSTER_CA": str(cluster.ca),
        # A Worker has no files, so this variable contains the rules.
        "SECRETS_POLICY": (HERE / "rules.json").read_text(),
    }
    command = ["node", str(project / "start.js"), str(project / "worker.js")]
    supervisor.start("Worker", command, env, lambda: cluster.http.is_ok(f"{url}/readyz"))
    return url
