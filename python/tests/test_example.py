"""examples/crudservice answers the same with the Secrets API, with its own routes on baokit, and with hvac."""

from __future__ import annotations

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
from conftest import ROOT, free_port, serving

from baokit.asgi import SecretsApi
from baokit.testing import DevServer

pytest.importorskip("fastapi", reason="the example is a FastAPI application")

Ask = Callable[..., tuple[int, dict[str, Any]]]


@pytest.fixture(params=["", "baokit", "hvac"])
def ask(request: pytest.FixtureRequest, baokit_server: DevServer) -> Iterator[Ask]:
    """Sends a request to the running example."""
    port = free_port()

    def ask(path: str, body: object = None, **query: str) -> tuple[int, dict[str, Any]]:
        data, headers = body and json.dumps(body).encode(), {"Content-Type": "application/json"}
        url = urljoin(f"http://127.0.0.1:{port}/api/secrets/", path)
        call = urllib.request.Request(f"{url}?{urlencode(query)}", data, headers)
        try:
            with urllib.request.urlopen(call, timeout=10) as answer:
                is_page = answer.headers.get_content_type() == "text/html"
                return answer.status, {"html": answer.read().decode()} if is_page else json.load(answer)
        except urllib.error.HTTPError as error:
            return error.code, json.load(error)

    app = ROOT / "examples" / "crudservice" / "app.py"
    with serving(port, [sys.executable, app], **baokit_server.env, SECRETS_BY=request.param, PORT=str(port)):
        yield ask


def test_a_secret_is_rotated_read_and_listed(ask: Ask) -> None:
    uri = "openbao+kv2://secret/app/api"
    status, first = ask("rotate", {"uri": f"{uri}#token", "value": {"token": "one"}})
    assert (status, first["old_version"], first["new_version"]) == (200, None, 1)
    assert ask("rotate", {"uri": f"{uri}#token", "value": "two"})[1]["old_version"] == 1
    status, value = ask("value", uri=f"{uri}#token")
    assert (status, value["uri"], value["value"]) == (200, f"{uri}#token", "two")
    assert ask("value", uri=uri)[1]["value"] == {"token": "two"}
    assert [it["version"] for it in ask("versions", uri=uri)[1]["versions"]] == [1, 2]
    assert ask("value", uri=f"{uri}/missing")[0] == 404
    assert ask("value", uri="openbao+kv2://other/app")[0] == 400
    # As curl sends it: `+` is a space, and the key is missing.
    assert ask("value", uri=uri.replace("+", " "))[1]["value"] == {"token": "two"}


def test_the_docs_page_describes_the_api(ask: Ask) -> None:
    assert "url: '/openapi.json'" in ask("/docs")[1]["html"]
    assert {"/api/secrets/value", "/api/secrets/rotate"} <= ask("/openapi.json")[1]["paths"].keys()


def test_the_environment_that_the_readme_shows(baokit_server: DevServer) -> None:
    pytest.importorskip("httpx2", reason="FastAPI's test client needs it")
    from fastapi.testclient import TestClient

    page = (ROOT / "examples" / "crudservice" / "README.md").read_text()
    shown = dict(re.findall(r'^  (\w+): "?([^"\n]+)"?$', page, re.MULTILINE))
    env = {**shown, **baokit_server.env, "TENANT_SALT": "0123456789abcdef"}
    assert {"OIDC_ISSUER", "VAULT_POOL_SIZE", "SECRETS_AUDIENCE"} < env.keys()
    with TestClient(SecretsApi.from_env(env)) as client:
        assert client.get("/readyz").status_code == 200
        assert client.get("/api/secrets/value", params={"uri": "openbao+kv2://secret/app"}).json()["code"] == "TOKEN_MISSING"


def test_other_machines_are_let_in_only_with_authentication(baokit_server: DevServer) -> None:
    app = ROOT / "examples" / "crudservice" / "app.py"
    env = {**os.environ, **baokit_server.env, "BIND": "0.0.0.0:8000"}
    ended = subprocess.run([sys.executable, app], env=env, capture_output=True, text=True, timeout=60)
    assert ended.returncode == 1
    assert "set SECRETS_API_REQUIRE_AUTH=true" in ended.stderr
