"""examples/crudservice behaves the same with the Secrets API, with its own routes on baokit, and with hvac."""

import json
import os
import re
import subprocess
import sys
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import urlencode, urljoin

import pytest
from conftest import OPEN, ROOT, free_port, serving
from prerequisites import require_packages

from baokit.asgi import SecretsApi
from baokit.testing import DevServer

require_packages("fastapi", "uvicorn", "hvac")

Send = Callable[..., tuple[int, dict[str, Any]]]


@pytest.fixture(params=["", "baokit", "hvac"])
def send(request: pytest.FixtureRequest, baokit_server: DevServer) -> Iterator[Send]:
    """Starts the example, and yields a function that sends it a request."""
    port = free_port()

    def send(path: str, body: object = None, **query: str) -> tuple[int, dict[str, Any]]:
        data, headers = body and json.dumps(body).encode(), {"Content-Type": "application/json"}
        url = urljoin(f"http://127.0.0.1:{port}/api/secrets/", path)
        call = urllib.request.Request(f"{url}?{urlencode(query)}", data, headers)
        try:
            with urllib.request.urlopen(call, timeout=10) as response:
                is_page = response.headers.get_content_type() == "text/html"
                return response.status, {"html": response.read().decode()} if is_page else json.load(response)
        except urllib.error.HTTPError as error:
            return error.code, json.load(error)

    app = ROOT / "examples" / "crudservice" / "app.py"
    with serving(port, [sys.executable, app], **baokit_server.env, **OPEN, SECRETS_BY=request.param, PORT=str(port)):
        yield send


def test_secret_is_rotated_read_and_listed(send: Send) -> None:
    uri = "openbao+kv2://secret/app/api"
    status, first = send("rotate", {"uri": f"{uri}#token", "value": {"token": "one"}})
    assert (status, first["old_version"], first["new_version"]) == (200, None, 1)
    assert send("rotate", {"uri": f"{uri}#token", "value": "two"})[1]["old_version"] == 1
    status, value = send("value", uri=f"{uri}#token")
    assert (status, value["uri"], value["value"]) == (200, f"{uri}#token", "two")
    assert send("value", uri=uri)[1]["value"] == {"token": "two"}
    assert [it["version"] for it in send("versions", uri=uri)[1]["versions"]] == [1, 2]
    assert send("value", uri=f"{uri}/missing")[0] == 404
    assert send("value", uri="openbao+kv2://other/app")[0] == 400
    # Simulate an unescaped URI from curl, in which `+` is decoded as a space and the fragment is dropped.
    assert send("value", uri=uri.replace("+", " "))[1]["value"] == {"token": "two"}


def test_openapi_docs_list_value_and_rotate_routes(send: Send) -> None:
    assert "url: '/openapi.json'" in send("/docs")[1]["html"]
    assert {"/api/secrets/value", "/api/secrets/rotate"} <= send("/openapi.json")[1]["paths"].keys()


def test_readme_environment_is_valid(baokit_server: DevServer) -> None:
    require_packages("httpx2")
    from fastapi.testclient import TestClient

    page = (ROOT / "examples" / "crudservice" / "README.md").read_text()
    documented = dict(re.findall(r'^  (\w+): "?([^"\n]+)"?$', page, re.MULTILINE))
    env = {**documented, **baokit_server.env, "TENANT_SALT": "0123456789abcdef"}
    assert {"OIDC_ISSUER", "VAULT_POOL_SIZE", "SECRETS_AUDIENCE"} < env.keys()
    with TestClient(SecretsApi.from_env(env)) as client:
        assert client.get("/readyz").status_code == 200
        assert client.get("/api/secrets/value", params={"uri": "openbao+kv2://secret/app"}).json()["code"] == "TOKEN_MISSING"


@pytest.mark.parametrize(
    ("variables", "advice"),
    [
        ({}, "set OIDC_ISSUER"),
        ({"SECRETS_BY": "baokit"}, "set SECRETS_API_REQUIRE_AUTH=false"),
        ({"SECRETS_BY": "hvac", "OIDC_ISSUER": "http://127.0.0.1:1"}, "unset SECRETS_BY"),
        (OPEN | {"SECRETS_BY": "hvac", "PDP_URL": "http://127.0.0.1:1"}, "PDP_URL is set"),
        (OPEN | {"OPENBAO_URL": "", "VAULT_ADDR": "", "BAO_ADDR": ""}, "OPENBAO_URL"),
    ],
)
def test_example_needs_authentication_and_a_server(baokit_server: DevServer, variables: dict[str, str], advice: str) -> None:
    app = ROOT / "examples" / "crudservice" / "app.py"
    env = {**os.environ, **baokit_server.env, "PORT": "0", **variables}
    ended = subprocess.run([sys.executable, app], env=env, capture_output=True, text=True, timeout=60)
    assert ended.returncode == 1
    assert advice in ended.stderr


@pytest.mark.parametrize("by", ["", "baokit", "hvac"])
def test_open_example_refuses_a_public_address_in_production(baokit_server: DevServer, by: str) -> None:
    app = ROOT / "examples" / "crudservice" / "app.py"
    env = {**os.environ, **baokit_server.env, **OPEN, "ENVIRONMENT": "production", "BIND": "0.0.0.0:0", "SECRETS_BY": by}
    ended = subprocess.run([sys.executable, app], env=env, capture_output=True, text=True, timeout=60)
    assert ended.returncode == 1
    assert "SECRETS_API_REQUIRE_AUTH can't be false in production" in ended.stderr


def test_open_example_refuses_a_foreign_host(baokit_server: DevServer) -> None:
    port, app = free_port(), ROOT / "examples" / "crudservice" / "app.py"
    with serving(port, [sys.executable, app], **baokit_server.env, **OPEN, PORT=str(port)):
        request = urllib.request.Request(f"http://127.0.0.1:{port}/healthz", headers={"Host": "other.example"})
        with pytest.raises(urllib.error.HTTPError, match="400") as caught:
            urllib.request.urlopen(request, timeout=10)
        caught.value.close()
