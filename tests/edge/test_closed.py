"""The Secrets API serves a caller only with authentication, or with `SECRETS_API_REQUIRE_AUTH=false`."""

import json
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote
from uuid import uuid4

import pytest
import servers
from children import server
from edge_runtime import Json, Runtime, post, settings

SALT = {"TENANT_SALT": "the salt of these tests"}
OPEN = {"SECRETS_API_REQUIRE_AUTH": "false"}


@pytest.fixture(scope="module")
def identity() -> Iterator[Json]:
    """The URLs of an issuer and a PDP, and access tokens by name."""
    with server(["node", Path(__file__).with_name("issuer.mjs")]) as (child, log):
        yield json.loads(servers.wait_for(r"(\{.*\})\n", child, log)[1])


@pytest.fixture
def query(openbao: str) -> str:
    """The query string for a new secret, whose value is `{"key": "value"}`."""
    name = uuid4()
    servers.request(f"{openbao}/v1/secret/data/{name}", {"data": {"key": "value"}})
    return f"uri={quote(f'openbao+kv2://secret/{name}', safe='')}"


def send(runtime: Runtime, env: Json, path: str, token: str = "", method: str = "GET", host: str = "localhost") -> Json:
    """Sends a request to a new handler. Returns the response's body, or the error of creating the handler."""
    headers = {"Host": host} | ({"Authorization": f"Bearer {token}"} if token else {})
    request = {"method": method, "url": f"http://{host}/api/secrets{path}", "headers": headers}
    outcome = post(runtime.url, {"share": str(uuid4()), "env": env, "request": request})
    return dict(outcome.get("error") or outcome["body"])


@pytest.mark.parametrize(
    "others",
    [{}, {"ENVIRONMENT": "dev"}, {"SECRETS_ENFORCE_SCOPES": "true"}, {"SECRETS_POLICY": "[]"}, {"PDP_URL": "http://127.0.0.1:1"}],
)
def test_api_without_authentication_does_not_start(runtime: Runtime, openbao: str, query: str, others: Json) -> None:
    error = send(runtime, settings(openbao, **others), f"/value?{query}")
    assert (error["code"], error["subject"]) == ("MISSING_SETTING", "OIDC_ISSUER")
    assert "SECRETS_API_REQUIRE_AUTH=false" in error["message"]


def test_explicit_false_serves_only_localhost_and_not_production(runtime: Runtime, openbao: str, query: str) -> None:
    env = settings(openbao, **OPEN)
    assert send(runtime, env, f"/value?{query}")["value"] == {"key": "value"}
    assert send(runtime, env, f"/value?{query}", host="public.example")["code"] == "HOST_NOT_LOCAL"
    assert send(runtime, env, "/audit")["code"] == "OPERATION_NOT_SUPPORTED"
    error = send(runtime, env | SALT | {"ENVIRONMENT": "production", "SECRETS_ENFORCE_SCOPES": "true"}, f"/value?{query}")
    assert (error["code"], error["subject"]) == ("INVALID_SETTING", "SECRETS_API_REQUIRE_AUTH")


def test_issuer_enables_authentication_and_scopes(runtime: Runtime, openbao: str, identity: Json, query: str) -> None:
    env = settings(openbao, OIDC_ISSUER=identity["issuer"])
    assert send(runtime, env, f"/value?{query}")["subject"] == "TENANT_SALT"
    env |= SALT
    assert send(runtime, env, f"/value?{query}")["code"] == "TOKEN_MISSING"
    assert send(runtime, env, f"?destroy=true&{query}", identity["reader"], "DELETE")["error"] == "insufficient_scope"
    assert send(runtime, env, f"/value?{query}", identity["reader"])["value"] == {"key": "value"}
    assert send(runtime, env, f"?destroy=true&{query}", identity["destroyer"], "DELETE")["changed"]


def test_url_enables_the_pdp(runtime: Runtime, openbao: str, identity: Json, query: str) -> None:
    env = settings(openbao, OIDC_ISSUER=identity["issuer"], PDP_URL=identity["pdp"], **SALT)
    assert send(runtime, env, f"/value?{query}", identity["reader"])["value"] == {"key": "value"}
    assert send(runtime, env, f"/value?{query}", identity["stranger"])["error"] == "access_denied"
    env |= {"ENABLE_AUTHORIZATION": "false"}
    assert send(runtime, env, f"/value?{query}", identity["stranger"])["value"] == {"key": "value"}


def test_api_without_openbao_url_does_not_start(runtime: Runtime, query: str) -> None:
    error = send(runtime, settings("", **OPEN), f"/value?{query}")
    assert (error["code"], error["subject"]) == ("MISSING_SETTING", "OPENBAO_URL")
