"""The `deploy` and `proxies` suites: test the files in examples/deploy as they are shipped."""

from __future__ import annotations

import json
import random
import re
import shutil
import socket
import ssl
import sys
import tempfile
import time
import urllib.error
import urllib.request
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import alerts
import built
import tools
from children import ROOT, CannotRun, run, server

if TYPE_CHECKING:
    from report import Part

DEPLOY = ROOT / "examples" / "deploy"
PINNED = ROOT / "tests" / "proxies"
BAO = ROOT / "tests" / "openbao" / ".servers" / "2.7.2" / "bao"
LIMIT = 60


def deploy(part: Part) -> None:
    """lints the files in examples/deploy, tests the alerts, and starts a real OpenBao with each server configuration"""
    folder = tools.python_packages(PINNED / "requirements-lint.txt")
    packages = {"PYTHONPATH": str(folder)}
    # DL3064 mistakes SECRETS_API_REQUIRE_AUTH for a secret.
    part.check("hadolint", [folder / "bin" / "hadolint", "--ignore=DL3064", *DEPLOY.glob("*.Dockerfile")])
    validate = [sys.executable, "-m", "kubernetes_validate", "--strict"]
    part.check("kubernetes-validate", [*validate, DEPLOY / "kubernetes.yaml"], env=packages)
    part.check("compose config", [*_compose(), "--file", DEPLOY / "compose.yaml", "config", "--quiet"])
    alerts.check(part)
    tools.system_package("openssl", "openssl")
    if not part.check("tests/openbao/fetch", ["tests/openbao/fetch", "2.7.2"]):
        return
    with tempfile.TemporaryDirectory() as name:
        work = Path(name)
        if shutil.which("systemd-analyze"):
            _check_units(part, work)
        # README.md's first shell block creates the certificate.
        commands = (DEPLOY / "README.md").read_text().partition("```sh\n")[2].partition("```")[0]
        part.check("a certificate for all names", ["sh", "-ec", commands], cwd=work)
        values = (DEPLOY / "openbao-values.yaml").read_text().partition("      config: |\n")[2]
        # Drop the service registration, which needs Kubernetes.
        _check_node(part, "openbao-values.yaml", re.sub(r"^ {8}|service_registration .*", "", values, flags=re.MULTILINE), work)
        _check_node(part, "compose.hcl", (DEPLOY / "compose.hcl").read_text(), work)
        metrics = _check_node(part, "node.hcl", (DEPLOY / "node.hcl").read_text(), work)
        (work / "metrics").write_text(metrics)
        part.check("queries of alerts and dashboard", [sys.executable, "tests/lib/queries.py", work / "metrics"], env=packages)


def _compose() -> list[str]:
    """Returns the command of Docker Compose. GitHub's runners have it only as a plugin."""
    if not shutil.which("docker-compose") and shutil.which("docker"):
        if run(["docker", "compose", "version"], timeout=LIMIT, quiet=True)[0] == 0:
            return ["docker", "compose"]
    tools.system_package("docker-compose", "docker-compose")
    return ["docker-compose"]


def _check_units(part: Part, work: Path) -> None:
    """Checks that systemd-analyze reports nothing. Stubs out ExecStart, since those binaries aren't installed here."""
    units = []
    for unit in [*DEPLOY.glob("*.service"), *DEPLOY.glob("*.timer")]:
        units.append(work / unit.name)
        units[-1].write_text(re.sub(r"^ExecStart=\S+", "ExecStart=/bin/true", unit.read_text(), flags=re.MULTILINE))
    part.check("systemd-analyze verify", ["systemd-analyze", "verify", *units], expect=str.strip)


def _check_node(part: Part, name: str, config: str, work: Path) -> str:
    """Checks that OpenBao starts with `config`, recognizes all its settings and writes an audit log.

    Returns the node's metrics, or an empty string if it has no metrics listener or a request failed.
    """
    folder = work / name
    folder.mkdir()
    api, cluster, metrics = _ports()
    # Substitute local addresses and paths, for a single node.
    for old, new in {
        r"https://openbao-\d[\w.-]*:8200": f"https://localhost:{api}",
        r"https://openbao-\d[\w.-]*:8201": f"https://localhost:{cluster}",
        r"(0\.0\.0\.0|\[::\]):8200": f"127.0.0.1:{api}",
        r"(0\.0\.0\.0|\[::\]):8201": f"127.0.0.1:{cluster}",
        r"0\.0\.0\.0:9101": f"127.0.0.1:{metrics}",
        r'"/[^"]+/(tls\.crt|tls\.key|ca\.crt)"': rf'"{work}/tls/\1"',
        r'"/[^"]+/audit\.log"': f'"{folder}/audit.log"',
        r'(\bpath += )"/[^"]+"': rf'\1"{folder}/data"',
    }.items():
        config = re.sub(old, new, config)
    (folder / "data").mkdir()
    (folder / "node.hcl").write_text(config)
    own = {"HOME": str(folder), "BAO_RAFT_NODE_ID": "one", "BAO_API_ADDR": f"https://localhost:{api}",
           "BAO_CLUSTER_ADDR": f"https://localhost:{cluster}"}
    with server([BAO, "server", f"-config={folder / 'node.hcl'}"], env=own) as (child, log):
        try:
            api_url, metrics_url = f"https://localhost:{api}/v1/sys", f"https://localhost:{metrics}/v1/sys/metrics?format=prometheus"
            ca = work / "tls" / "ca.crt"
            keys = json.loads(_request(f"{api_url}/init", ca, {"secret_shares": 1, "secret_threshold": 1}))
            _request(f"{api_url}/unseal", ca, {"key": keys["keys"][0]})
            # Wait until the node is the leader: this request fails until then.
            _request(f"{api_url}/mounts", ca, token=keys["root_token"])
            # Wait for the metric that appears last, about a second after the others.
            found = _request(metrics_url, ca, has="vault_expire_num_leases") if "metrics_only" in config else ""
            audited = (folder / "audit.log").stat().st_size > 0
            unknown = re.findall(r"unknown or unsupported field.*", log.read_text())
            part.verdict(f"OpenBao runs with {name}", ", ".join(unknown) or (not audited and "the audit log is empty"))
            return found
        except (OSError, CannotRun) as error:
            part.verdict(f"OpenBao runs with {name}", f"{error}; exit status {child.poll()}\n{log.read_text()[-2000:]}")
            return ""


def _ports() -> list[int]:
    """Returns three free ports below the ephemeral range, so that no outgoing connection takes them."""
    free = []
    for port in random.sample(range(10_000, 18_000), 50):
        with suppress(OSError), socket.create_server(("127.0.0.1", port)):
            free.append(port)
    return free[:3]


def _request(url: str, ca: Path, body: object = None, token: str = "", has: str = "") -> str:
    """Retries until the response contains `has`, and returns it. A write that fails with an HTTP error isn't retried."""
    direct = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=str(ca)))
    )
    request = urllib.request.Request(url, json.dumps(body).encode() if body else None, {"X-Vault-Token": token} if token else {})
    end = time.monotonic() + LIMIT
    while True:
        try:
            with direct.open(request, timeout=10) as response:
                text = str(response.read().decode())
            failure = "" if has in text else f"the response lacks {has}"
        except OSError as error:
            text, failure = "", str(error)
            if body and isinstance(error, urllib.error.HTTPError):
                end = 0
        if not failure:
            return text
        if time.monotonic() > end:
            raise CannotRun(f"the request to {url} failed: {failure}")
        time.sleep(0.1)


def proxies(part: Part) -> None:
    """Traefik, HAProxy and Envoy with the files in examples/deploy, in front of a cluster that loses two nodes"""
    tools.haproxy()
    tools.go_module(tools.PORCUPINE)
    folder = tools.python_packages(PINNED / "requirements.txt")
    env = {"TRAEFIK": str(folder / "bin" / "traefik"), "ENVOY": str(folder / "envoy" / "_bin" / "envoy")}
    if part.check("tests/openbao/fetch", ["tests/openbao/fetch", "2.7.2"]):
        part.check("proxies", [built.programs("chaos", "secrets-api") / "chaos", "proxies", "--writes=60"], env=env)
