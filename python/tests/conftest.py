"""What the tests share: servers, real and otherwise, and AppRole set up on them."""

import contextlib
import functools
import contextlib
import os
import socket
import subprocess
import threading
import time
from pathlib import Path

import prerequisites
import pytest

from baokit import Client
from baokit.testing import DevServer

ROOT = Path(__file__).resolve().parents[2]
# A client queries this if a response is slow, as any can be on a busy machine.
LIVENESS = "/v1/sys/leader"
# Lets the Secrets API and the classes serve callers without a check.
OPEN = {"SECRETS_API_REQUIRE_AUTH": "false"}


class Module(pytest.Module):
    """A test file that is skipped if it imports a third-party package that isn't installed."""

    def collect(self):
        try:
            return super().collect()
        except self.CollectError as error:
            cause = error.__cause__
            if isinstance(cause, ModuleNotFoundError) and cause.name and not cause.name.startswith("baokit"):
                prerequisites.missing_package(cause.name)
            raise


def pytest_pycollect_makemodule(module_path, parent):
    return Module.from_parent(parent, path=module_path)


@pytest.fixture(autouse=True)
def no_settings_of_the_caller(monkeypatch):
    for key in list(os.environ):
        if key.startswith(("OPENBAO_", "BAO_", "VAULT_", "HASHICORP_", "TENANT_", "SECRET_URI_")):
            monkeypatch.delenv(key)


def app_role(url, **settings):
    """Sets AppRole up on a server with the root token `root`; returns a client's keyword arguments."""
    with Client(url=url, token="root") as root:
        methods = root.request("GET", "sys/auth").expose()["data"]
        if "approle/" not in methods:
            root.request("POST", "sys/auth/approle", {"type": "approle"})
        rule = 'path "secret/*" { capabilities = ["create", "read", "update", "delete", "list"] }'
        root.request("PUT", "sys/policies/acl/tests", {"policy": rule})
        root.request("POST", "auth/approle/role/tests", {"token_policies": ["tests"]})
        role_id = root.request("GET", "auth/approle/role/tests/role-id").expose()["data"]["role_id"]
        secret_id = root.request("POST", "auth/approle/role/tests/secret-id", {}).expose()["data"]["secret_id"]
    return {"url": url, "role_id": role_id, "secret_id": secret_id, "allowed_mounts": ["secret"], **settings}


@pytest.fixture(scope="session")
def real():
    """Returns the address of a real OpenBao of a version, which is started when it is first asked for."""
    with contextlib.ExitStack() as running:
        yield functools.cache(lambda version: running.enter_context(_started(version)))


@pytest.fixture(scope="session")
def real_server(real):
    return real("2.7.2")


@contextlib.contextmanager
def _started(version):
    """The address of a real OpenBao in development mode, with the root token `root`."""
    launcher = prerequisites.launcher(version)
    with subprocess.Popen([launcher, version], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as child:
        line = child.stdout.readline()
        if not line:
            pytest.fail(f"OpenBao {version} did not start")
        yield line.split()[-1]


def free_port():
    """Returns a port that stays reserved for a minute; see tests/openbao/src/port.rs."""
    with socket.create_server(("127.0.0.1", 0)) as free, socket.create_connection(free.getsockname()):
        free.accept()[0].close()
        return free.getsockname()[1]


@contextlib.contextmanager
def serving(port, command, **env):
    """Runs a program, from when it takes connections at this port."""
    with subprocess.Popen(command, env={**os.environ, **env}) as child:
        try:
            for _ in range(300):
                with socket.socket() as probe:
                    if probe.connect_ex(("127.0.0.1", port)) == 0:
                        break
                time.sleep(0.1)
            yield
        finally:
            child.terminate()
            child.wait(20)


class Silent:
    """A server that takes requests and never answers; it knows when its clients hang up."""

    def __init__(self):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.asked, self.left = threading.Event(), threading.Event()
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self._listen, args=(connection,), daemon=True).start()

    def _listen(self, connection):
        with connection:
            try:
                while connection.recv(65536):
                    self.asked.set()
            except OSError:
                pass
            self.left.set()

    def close(self):
        self.listener.close()


@pytest.fixture
def silent():
    server = Silent()
    yield server
    server.close()


@pytest.fixture
def client(baokit_server):
    with Client.from_env(baokit_server.env) as client:
        yield client


@pytest.fixture(params=["dev server", "2.7.2", "2.6.2"])
def any_server(request):
    """The address of each kind of server in turn."""
    if request.param == "dev server":
        with DevServer() as server:
            yield server.url
    else:
        yield request.getfixturevalue("real")(request.param)
