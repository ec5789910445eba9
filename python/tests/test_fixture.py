"""The fixture `baokit_server` in a developer's shell, whose variables name another server."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from conftest import ROOT
from prerequisites import require_packages

from baokit.testing import DevServer

HEADER = """
import asyncio, os, subprocess, sys
import pytest
from baokit import Client
from baokit.crudservice import RotationController, shared_client

URI = "openbao+kv2://secret/app#token"
ORIGINAL = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")}

def write():
    with Client.from_env() as client:
        client.write(URI, "test")
"""

OWN_CLIENTS = """
@pytest.fixture
def earlier():
    write()
    yield
    write()

@pytest.fixture
def indirect(baokit_server):
    return baokit_server

def test_from_env(baokit_server):
    write()
    assert baokit_server.requests

def test_earlier_fixture(earlier, indirect):
    assert indirect.requests

def test_copy_of_the_environment(baokit_server):
    asyncio.run(RotationController(env={**os.environ}).rotate_kvv2(URI, "test"))
    assert baokit_server.requests

def test_child_process(baokit_server):
    program = f"import baokit; baokit.Client.from_env().write({URI!r}, 'test')"
    subprocess.run([sys.executable, "-c", program], check=True)
    assert baokit_server.requests

def test_dynamic_request(request):
    server = request.getfixturevalue("baokit_server")
    write()
    assert server.requests

class TestAutouse:
    @pytest.fixture(autouse=True)
    def a_seed(self):
        write()

    def test_seeded(self, baokit_server):
        assert baokit_server.requests

class TestOverride:
    @pytest.fixture
    def baokit_server(self, earlier, baokit_server):
        return baokit_server

    def test_seeded(self, baokit_server):
        assert baokit_server.requests
"""

RESTORED = """
SHARED = shared_client()

@pytest.fixture(scope="module")
def wider():
    return os.environ["BAO_ADDR"]

def test_replaced(baokit_server, wider, monkeypatch):
    assert wider == ORIGINAL["BAO_ADDR"]
    assert not {"BAO_ADDR", "BAO_TOKEN", "VAULT_MAX_RETRIES"} & os.environ.keys()
    assert baokit_server.env.items() <= os.environ.items()
    asyncio.run(RotationController().rotate_kvv2(URI, "test"))
    assert baokit_server.requests
    monkeypatch.setenv("OPENBAO_TOKEN", "other")
    os.environ["OPENBAO_NAMESPACE"] = "left"

def test_restored():
    assert {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")} == ORIGINAL
    assert shared_client() is SHARED
"""

LATE_START = """
@pytest.fixture
def earlier(monkeypatch):
    monkeypatch.setenv("BAO_TOKEN", "set before the start")

@pytest.fixture
def late(request):
    return request.getfixturevalue("baokit_server")

def test_late(earlier, late, monkeypatch):
    monkeypatch.setenv("OPENBAO_URL", late.url + "/")

def test_restored():
    assert {name: value for name, value in os.environ.items() if not name.startswith("PYTEST_")} == ORIGINAL
"""


@pytest.fixture
def developers() -> Iterator[DevServer]:
    with DevServer() as server:
        yield server


def run_tests(source: str, folder: Path, server: DevServer, *options: str) -> None:
    """Runs pytest with the variables of `server`, which must get no request."""
    (folder / "test_app.py").write_text(source)
    env = {"BAO_ADDR": server.url, "BAO_TOKEN": "root", "VAULT_MAX_RETRIES": "1", "TENANT_ALLOWED_MOUNTS": "secret,other"}
    # Name the plugin, because a package that is only on PYTHONPATH has no entry point.
    command = [sys.executable, "-m", "pytest", "-q", *options, "-p", "baokit._pytest"]
    env = {**os.environ, **env, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    done = subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True, timeout=120, check=False)
    assert server.requests == []
    assert done.returncode == 0, done.stdout + done.stderr


def test_own_clients_use_the_test_server(developers: DevServer, tmp_path: Path) -> None:
    run_tests(HEADER + OWN_CLIENTS, tmp_path, developers)


def test_variables_and_shared_client_are_replaced_and_restored(developers: DevServer, tmp_path: Path) -> None:
    run_tests(HEADER + RESTORED, tmp_path, developers)


def test_variables_are_restored_after_a_late_start(developers: DevServer, tmp_path: Path) -> None:
    run_tests(HEADER + LATE_START, tmp_path, developers)


def test_server_starts_before_the_fixtures_of_an_earlier_plugin(developers: DevServer, tmp_path: Path) -> None:
    (tmp_path / "seed.py").write_text(f"{HEADER}\n@pytest.fixture(autouse=True)\ndef seed():\n    write()\n")
    run_tests("def test_seeded(baokit_server):\n    assert baokit_server.requests\n", tmp_path, developers, "-p", "seed")


def test_guides_lifespan_uses_the_test_server(developers: DevServer, tmp_path: Path) -> None:
    require_packages("fastapi", "httpx2")
    blocks = re.findall(r"```python\n(.*?)```", (ROOT / "docs/guide/testing.md").read_text(), re.DOTALL)
    (source,) = [block for block in blocks if "lifespan" in block]
    run_tests(source, tmp_path, developers)
