"""One replica of an application, on baokit or on hvac. Both have a default timeout of 30 s."""

import time
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import hvac
import servers
from raft_cluster import Cluster

from baokit import BaokitError, Client

ROLE_ID = "app"
SECRET_ID = "app-secret-id"
PATH = "app"
URI = f"openbao+kv2://secret/{PATH}"
DATA = {"password": "first"}
POLICY = """
path "secret/*" { capabilities = ["create", "read", "update"] }
path "database/creds/app" { capabilities = ["read"] }
"""


def provision(cluster: Cluster) -> str:
    """Creates the application's secret and role, and returns a token with its policy."""
    cluster.request("sys/mounts/secret", {"type": "kv-v2"})
    cluster.request("sys/policies/acl/app", {"policy": POLICY})
    cluster.request("sys/auth/approle", {"type": "approle"})
    cluster.request("auth/approle/role/app", {"token_policies": ["app"]})
    cluster.request("auth/approle/role/app/role-id", {"role_id": ROLE_ID})
    cluster.request("auth/approle/role/app/custom-secret-id", {"secret_id": SECRET_ID})
    token = str(cluster.request("auth/token/create", {"policies": ["app"]})["auth"]["client_token"])
    # A new mount rejects requests at first, and standbys lag. These reads are retried until they succeed.
    cluster.request("secret/config")
    cluster.request(f"secret/data/{PATH}", {"data": DATA})
    for node in cluster.nodes:
        servers.request(f"{node.url}/v1/secret/data/{PATH}", token=token)
    return token


def variables(url: str, token: str = "", mounts: str = "secret") -> dict[str, str]:
    """Returns baokit's configuration. Without a token, it logs in with AppRole."""
    login = {"OPENBAO_TOKEN": token} if token else {"OPENBAO_ROLE_ID": ROLE_ID, "OPENBAO_SECRET_ID": SECRET_ID}
    return {"OPENBAO_URL": url, "TENANT_ALLOWED_MOUNTS": mounts, **login}


class Baokit:
    """Without a token, its first read logs in."""

    def __init__(self, url: str, token: str = "", *, timeout: float | None = None) -> None:
        self._client = Client.from_env(variables(url, token), timeout=timeout)

    def read(self) -> None:
        self._client.read(URI)

    def read_missing(self) -> None:
        try:
            self._client.read(f"{URI}-missing")
        except BaokitError as error:
            if error.code != "SECRET_NOT_FOUND":
                raise

    def read_many(self, paths: list[str]) -> None:
        for result in self._client.read_many(f"openbao+kv2://secret/{path}" for path in paths):
            if isinstance(result, BaokitError):
                raise result

    def scan(self, folder: str) -> None:
        self._client.kv2("secret").scan(folder)

    def write(self) -> None:
        self._client.write(URI, {"password": "second"})


class Hvac:
    """The control, which sends each request once. Without a token, its first read logs in."""

    def __init__(self, url: str, token: str = "", *, timeout: float = 30) -> None:
        self._client = hvac.Client(url=url, token=token, timeout=timeout)
        self._client.session.trust_env = False

    def read(self) -> None:
        self._log_in()
        self._client.secrets.kv.v2.read_secret_version(PATH, raise_on_deleted_version=True)

    def read_missing(self) -> None:
        with suppress(hvac.exceptions.InvalidPath):
            self._client.secrets.kv.v2.read_secret_version(f"{PATH}-missing", raise_on_deleted_version=True)

    def read_many(self, paths: list[str]) -> None:
        for path in paths:
            self._client.secrets.kv.v2.read_secret_version(path, raise_on_deleted_version=True)

    def scan(self, folder: str) -> None:
        for name in self._client.secrets.kv.v2.list_secrets(folder)["data"]["keys"]:
            if name.endswith("/"):
                self.scan(f"{folder}/{name.removesuffix('/')}")

    def write(self) -> None:
        self._client.secrets.kv.v2.create_or_update_secret(PATH, {"password": "second"})

    def _log_in(self) -> None:
        if not self._client.token:
            self._client.auth.approle.login(ROLE_ID, SECRET_ID)


Replica = Baokit | Hvac


class MissingReader(NamedTuple):
    """Reads a secret that doesn't exist. The read succeeds if the replica reports it as missing."""

    replica: Replica

    def read(self) -> None:
        self.replica.read_missing()


class Call(NamedTuple):
    began: float
    seconds: float
    error: str
    """The error's code or type. Empty after a success."""


def timed(operation: Callable[[], None]) -> Call:
    began = time.monotonic()
    failure = ""
    try:
        operation()
    except Exception as error:
        failure = str(getattr(error, "code", type(error).__name__))
    return Call(began, time.monotonic() - began, failure)
