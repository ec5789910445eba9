"""Runs etcd, Kubernetes' API server and its controller manager, and sends requests to the API server."""

import json
import secrets
import ssl
import subprocess
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import HTTPSHandler, ProxyHandler, Request, build_opener

Object = dict[str, Any]
# The others manage nodes and endpoints, which don't exist here.
CONTROLLERS = (
    "cronjob,deployment,garbagecollector,job,namespace,pvc-protection,replicaset,root-ca-cert-publisher,serviceaccount,"
    "statefulset"
)


def until(what: str, is_true: Callable[[], object], seconds: int = 120) -> None:
    """Waits for a condition. A failed request counts as false."""
    deadline, failure = time.monotonic() + seconds, ""
    while time.monotonic() < deadline:
        try:
            if is_true():
                return
        except OSError as error:
            failure = f": {error}"
        time.sleep(0.2)
    raise TimeoutError(f"not within {seconds} s: {what}{failure}")


def self_signed(stem: Path, names: str) -> tuple[Path, Path]:
    """Creates a certificate with an RSA key, and returns both files."""
    certificate, key = stem.with_suffix(".crt"), stem.with_suffix(".key")
    request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-subj", f"/CN={stem.name}"]
    extensions = ["-addext", f"subjectAltName={names}", "-addext", "basicConstraints=critical,CA:FALSE"]
    subprocess.run([*request, *extensions, "-keyout", key, "-out", certificate], check=True, capture_output=True)
    return certificate, key


class ControlPlane:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.kubeconfig = folder / "kubeconfig"
        self._token = secrets.token_hex()
        self._certificate, self._key = self_signed(folder / "api", "DNS:kubernetes.default.svc,IP:127.0.0.1")
        tls = ssl.create_default_context(cafile=self._certificate)
        self._opener = build_opener(ProxyHandler({}), HTTPSHandler(context=tls))
        self._processes: dict[str, subprocess.Popen[bytes]] = {}

    def start(self) -> None:
        (self.folder / "tokens.csv").write_text(f"{self._token},admin,admin,system:masters\n")
        cluster = {"server": "https://127.0.0.1", "certificate-authority": str(self._certificate)}
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "admin", "user": {"token": self._token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "current-context": "test",
        }
        self.kubeconfig.write_text(json.dumps(config))
        self._spawn(
            "etcd",
            f"--data-dir={self.folder / 'etcd'}",
            "--listen-client-urls=http://127.0.0.1:2379",
            "--advertise-client-urls=http://127.0.0.1:2379",
            "--listen-peer-urls=http://127.0.0.1:2380",
        )
        self.start_api_server()
        self._spawn(
            "kube-controller-manager",
            f"--kubeconfig={self.kubeconfig}",
            f"--root-ca-file={self._certificate}",
            f"--controllers={CONTROLLERS}",
            "--leader-elect=false",
            "--secure-port=0",
        )

    def start_api_server(self) -> None:
        self._spawn(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--secure-port=443",
            f"--tls-cert-file={self._certificate}",
            f"--tls-private-key-file={self._key}",
            f"--token-auth-file={self.folder / 'tokens.csv'}",
            "--authorization-mode=RBAC",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={self._key}",
            f"--service-account-signing-key-file={self._key}",
            "--service-cluster-ip-range=10.96.0.0/24",
            # The reconciler rejects a loopback address, and the cache needs a newer etcd than conda-forge's.
            "--endpoint-reconciler-type=none",
            "--watch-cache=false",
        )
        until("the API server starts", lambda: self._send("GET", "/readyz", None) == b"ok")

    def stop_api_server(self) -> None:
        self._stop("kube-apiserver")

    def stop(self) -> None:
        for name in list(self._processes):
            self._stop(name)

    def request(self, method: str, path: str, body: Object | None = None) -> Object:
        """Sends a request to the core API. `path` follows `/api/v1/`."""
        return dict(json.loads(self._send(method, f"/api/v1/{path}", body)))

    def _send(self, method: str, path: str, body: Object | None) -> bytes:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self._token}", "Content-Type": kind}
        data = None if body is None else json.dumps(body).encode()
        with self._opener.open(Request(f"https://127.0.0.1{path}", data, headers, method=method), timeout=30) as response:
            return bytes(response.read())

    def _spawn(self, name: str, *arguments: str) -> None:
        with (self.folder / f"{name}.log").open("ab") as log:
            self._processes[name] = subprocess.Popen([name, *arguments], stdout=log, stderr=log)

    def _stop(self, name: str) -> None:
        process = self._processes.pop(name)
        process.kill()
        process.wait()
