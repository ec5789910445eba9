"""The Secrets API in FastAPI and under uvicorn."""

import asyncio
import http.client
import json
import os
import re
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing
from pathlib import Path
from typing import Any
from unittest import mock

import fastapi
import pytest
from conftest import OPEN, ROOT, free_port, serving
from prerequisites import require_packages

import baokit
from baokit.asgi import SecretsApi
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app/api#token"


async def call(api: SecretsApi, method: str, target: str, *parts: bytes, **scope: Any) -> tuple[int, dict[bytes, bytes], Any]:  # noqa: ANN401
    """Calls the app as an ASGI server would, with `parts` as the body chunks. Returns status, headers and body."""
    path, _, query = target.partition("?")
    messages = [{"type": "http.request", "body": part, "more_body": True} for part in parts]
    messages.append({"type": "http.request", "body": b"", "more_body": False})
    sent: list[Any] = []

    async def receive() -> dict[str, Any]:
        if not messages:
            await asyncio.Event().wait()
        return messages.pop(0)

    async def send(message: Any) -> None:  # noqa: ANN401
        sent.append(message)

    headers = [(b"content-type", b"application/json"), *scope.pop("headers", [])]
    request = {"type": "http", "method": method, "path": path, "query_string": query.encode(), "headers": headers, **scope}
    await asyncio.wait_for(api(request, receive, send), 30)
    body = b"".join(message.get("body", b"") for message in sent)
    return sent[0]["status"], dict(sent[0]["headers"]), json.loads(body) if body else None


@pytest.fixture
def api(baokit_server: DevServer) -> SecretsApi:
    return SecretsApi.from_env(baokit_server.env | OPEN)


def test_chunked_and_prefixed_requests_succeed_and_invalid_ones_fail(api: SecretsApi) -> None:
    async def main() -> None:
        body = json.dumps({"uri": URI, "value": "öne"}, ensure_ascii=False).encode()
        status, headers, done = await call(api, "POST", "/api/secrets/rotate", body[:20], body[20:])
        assert (status, headers[b"content-type"], done["new_version"]) == (200, b"application/json", 1)
        query = "uri=" + URI.replace("#", "%23")
        assert (await call(api, "GET", f"/api/secrets/value?{query}"))[2]["value"] == "öne"
        # Mounted under a prefix.
        below = await call(api, "GET", f"/vault/api/secrets/value?{query}", root_path="/vault")
        assert below[2]["value"] == "öne"
        assert (await call(api, "GET", "/nothing/ü"))[2]["code"] == "ROUTE_NOT_FOUND"
        assert (await call(api, "GET", "/api/secrets/rotate"))[2]["code"] == "METHOD_NOT_ALLOWED"
        assert (await call(api, "GET", "/api/secrets/value?uri=\x01"))[2]["code"] == "INVALID_REQUEST"
        assert await call(api, "GET", "/healthz", client=("testclient", 1)) == await call(api, "GET", "/healthz", client=None)

    asyncio.run(main())


@pytest.mark.parametrize(
    ("version", "headers", "is_read"),
    [
        ("1.1", [], False),
        ("1.1", [(b"content-length", b"2")], True),
        ("1.1", [(b"transfer-encoding", b"chunked")], True),
        ("2", [], True),
    ],
)
def test_body_of_a_get_is_read_before_the_response_if_it_may_have_one(
    api: SecretsApi, version: str, headers: list[tuple[bytes, bytes]], is_read: bool
) -> None:
    events = []

    async def receive() -> dict[str, Any]:
        await asyncio.sleep(0.05)
        events.append("http.request")
        return {"type": "http.request", "body": b"{}", "more_body": False}

    async def send(message: dict[str, Any]) -> None:
        events.append(message["type"])

    scope = {"type": "http", "http_version": version, "method": "GET", "path": "/api/secrets/value", "headers": headers}
    asyncio.run(api({**scope, "query_string": b"uri=" + URI.replace("#", "%23").encode()}, receive, send))
    assert events[0] == ("http.request" if is_read else "http.response.start")


def test_oversized_body_is_rejected(api: SecretsApi) -> None:
    async def main() -> None:
        status, _, error = await call(api, "POST", "/api/secrets/rotate", *[b" " * 65536] * 33)
        assert (status, error["code"]) == (413, "BODY_TOO_LARGE")
        announced = [(b"content-length", b"3000000")]
        assert (await call(api, "POST", "/api/secrets/rotate", b"{", headers=announced))[0] == 413

    asyncio.run(main())


def test_api_can_be_mounted_in_fastapi(baokit_server: DevServer) -> None:
    require_packages("httpx2")
    from fastapi.testclient import TestClient

    app = fastapi.FastAPI()

    @app.get("/own")
    def own() -> str:
        return "own"

    app.mount("/", SecretsApi.from_env(baokit_server.env | OPEN))
    with TestClient(app) as client:
        assert client.get("/own").json() == "own"
        done = client.post("/api/secrets/rotate", json={"uri": URI, "value": "one"})
        assert (done.status_code, done.json()["new_version"]) == (200, 1)
        assert client.get("/api/secrets/value", params={"uri": URI}).json()["value"] == "one"
        assert client.get("/openapi.json").json()["openapi"].startswith("3.")


def test_add_to_leaves_other_routes_alone(api: SecretsApi) -> None:
    from fastapi.testclient import TestClient

    app = fastapi.FastAPI()
    api.add_to(app)
    app.get("/items/")(lambda: "own")
    app.add_route("/readyz", api)
    with TestClient(app, follow_redirects=False) as client:
        assert client.get("/items/").json() == "own"
        assert (client.get("/items").status_code, client.post("/items/").status_code) == (307, 405)
        assert client.get("/api/secretsauce").json() == {"detail": "Not Found"}
        assert list(client.get("/openapi.json").json()["paths"]) == ["/items/"]
        assert client.post("/api/secrets/rotate", json={"uri": URI, "value": "one"}).status_code == 200
        assert client.get("/api/secrets/value", params={"uri": URI}).json()["value"] == "one"
        assert client.delete("/api/secrets", params={"uri": URI.partition("#")[0]}).is_success
        assert client.get("/readyz").status_code == 200


def test_add_to_waits_for_requests_before_the_applications_cleanup(api: SecretsApi, monkeypatch: pytest.MonkeyPatch) -> None:
    from fastapi.testclient import TestClient

    events = []

    @asynccontextmanager
    async def lifespan(_: object) -> AsyncIterator[dict[str, str]]:
        yield {"own": "state"}
        events.append("cleanup")

    async def finished() -> None:
        await SecretsApi.finished(api)
        events.append("finished")

    monkeypatch.setattr(api, "finished", finished)
    app = fastapi.FastAPI(lifespan=lifespan)
    api.add_to(app)
    with TestClient(app) as client:
        assert (client.app_state, events) == ({"own": "state"}, [])
    assert events == ["finished", "cleanup"]


def test_service_settings_are_validated_and_applied(baokit_server: DevServer) -> None:
    with pytest.raises(baokit.BaokitError, match="OIDC_ISSUER"):
        SecretsApi.from_env({**baokit_server.env, "SECRETS_API_REQUIRE_AUTH": "true"})
    # Python's logging doesn't report failed writes, so the service can't honour this setting.
    with pytest.raises(baokit.BaokitError, match="AUDIT_REQUIRED"):
        SecretsApi.from_env({**baokit_server.env, "AUDIT_REQUIRED": "true"})
    env = {**baokit_server.env, "SECRETS_API_REQUIRE_AUTH": "true", "OIDC_ISSUER": "http://127.0.0.1:1"}
    env["TENANT_SALT"] = "0123456789abcdef"
    status, headers, error = asyncio.run(call(SecretsApi.from_env(env), "GET", f"/api/secrets/value?uri={URI}"))
    assert (status, error["code"], headers[b"www-authenticate"][:6]) == (401, "TOKEN_MISSING", b"Bearer")


@pytest.mark.skipif(not hasattr(os, "fork"), reason="requires fork")
def test_api_is_ready_in_parent_and_child_after_fork(api: SecretsApi) -> None:
    assert asyncio.run(call(api, "GET", "/readyz"))[0] == 200
    child = os.fork()
    if child == 0:
        try:
            os._exit(asyncio.run(call(api, "GET", "/readyz"))[0] != 200)
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0
    assert asyncio.run(call(api, "GET", "/readyz"))[0] == 200


@pytest.fixture
def port(baokit_server: DevServer) -> Iterator[int]:
    """Serves the API directly with uvicorn, and yields its port."""
    require_packages("uvicorn")
    port: int = free_port()
    program = f"import uvicorn; from baokit.asgi import SecretsApi; uvicorn.run(SecretsApi.from_env(), port={port})"
    with serving(port, [sys.executable, "-c", program], **baokit_server.env, **OPEN):
        yield port


def test_uvicorn_streams_events_until_client_disconnects(port: int) -> None:
    events, other = (http.client.HTTPConnection("127.0.0.1", port, timeout=20) for _ in range(2))
    events.request("GET", "/api/secrets/events")
    stream = events.getresponse()
    assert stream.getheader("content-type") == "text/event-stream"
    other.request("POST", "/api/secrets/rotate", json.dumps({"uri": URI, "value": "one"}), {"Content-Type": "application/json"})
    assert other.getresponse().status == 200
    lines = iter(stream.readline, b"")
    assert next(line for line in lines if line.startswith(b"event:")).split()[1] == b"SECRET_ROTATED"
    # Shutdown waits for open requests, so the fixture's teardown checks that the stream ends on disconnect.
    events.close()
    other.close()


def test_misspelled_variable_and_ineffective_rule_are_logged(caplog: pytest.LogCaptureFixture) -> None:
    rules = [{"client": "*", "prefix": "openbao+kv2://secret/", "purposes": ["execute"]}]
    with DevServer() as server:
        SecretsApi.from_env({**server.env, **OPEN, "SECRET_AUDIENCE": "api", "SECRETS_POLICY": json.dumps(rules)})
    assert "SECRET_AUDIENCE is not a setting and is ignored: did you mean SECRETS_AUDIENCE?" in caplog.text
    assert "SECRETS_POLICY: rule 1: client contains *" in caplog.text


def test_add_to_works_with_rate_limiting_middleware(api: SecretsApi) -> None:
    from fastapi.testclient import TestClient
    from slowapi import Limiter
    from slowapi.middleware import SlowAPIMiddleware

    app = fastapi.FastAPI()
    app.state.limiter = Limiter(key_func=lambda: "everyone", default_limits=["1/hour"])
    app.add_middleware(SlowAPIMiddleware)
    api.add_to(app)
    app.add_route("/healthz", api)
    with TestClient(app) as client:
        assert [client.post("/api/secrets", json={"uri": URI, "value": "one"}).status_code for _ in range(2)] == [200, 429]
        assert client.get("/healthz").status_code == 200


@pytest.mark.parametrize(("outer", "inner"), [("", ""), ("/v1", "/acme")])
def test_add_to_accepts_a_router(api: SecretsApi, outer: str, inner: str) -> None:
    from fastapi.testclient import TestClient

    app, router = fastapi.FastAPI(), fastapi.APIRouter(prefix=inner)
    api.add_to(router)
    app.include_router(router, prefix=outer)
    with mock.patch.object(api, "finished") as finished, TestClient(app) as client:
        assert client.post(f"{outer}{inner}/api/secrets", json={"uri": URI, "value": "one"}).status_code == 200
        assert client.get(f"{outer}{inner}/api/secrets/value", params={"uri": URI}).json()["value"] == "one"
        assert client.get(f"{outer}{inner}/api/secrets/value%0A", params={"uri": URI}).status_code == 404
    finished.assert_awaited_once()


def guide_block(marker: str) -> str:
    """Returns the only Python block of guide/crudservice.md that contains `marker`."""
    guide = (ROOT / "docs" / "guide" / "crudservice.md").read_text()
    blocks: list[str] = re.findall(r"```python\n(.*?)```", guide, re.DOTALL)
    (source,) = [block for block in blocks if marker in block]
    return source


def test_guides_test_with_tokens_of_two_tenants_passes(tmp_path: Path) -> None:
    require_packages("cryptography", "httpx2", "jwt", "pytest_httpserver")
    (tmp_path / "app.py").write_text(guide_block(".add_to(app)"))
    (tmp_path / "test_app.py").write_text(guide_block("httpserver"))
    # Name the plugins, because a package that is only on PYTHONPATH has no entry point.
    command = [sys.executable, "-m", "pytest", "-q", "-p", "baokit._pytest", "-p", "pytest_httpserver.pytest_plugin"]
    env = {**os.environ, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    ended = subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True, timeout=120)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert "2 passed" in ended.stdout


@pytest.mark.parametrize("has_handler", [True, False])
def test_guides_application_audits_and_stops_under_uvicorn(
    baokit_server: DevServer, tmp_path: Path, capfd: pytest.CaptureFixture[str], *, has_handler: bool
) -> None:
    require_packages("uvicorn")
    source = guide_block(".add_to(app)")
    setup = "import logging; logging.basicConfig(format='handled %(message)s')\n"
    (tmp_path / "app.py").write_text(setup + source if has_handler else source)
    port = free_port()
    command = [sys.executable, "-m", "uvicorn", "app:app", f"--app-dir={tmp_path}", f"--port={port}"]
    events, other = (http.client.HTTPConnection("127.0.0.1", port, timeout=20) for _ in range(2))
    command.append("--timeout-graceful-shutdown=1")
    # The stream stays open while `serving` waits for the exit.
    with closing(events), closing(other), serving(port, command, **baokit_server.env, **OPEN):
        events.request("GET", "/api/secrets/events")
        stream = events.getresponse()
        other.request("POST", "/api/secrets", json.dumps({"uri": URI, "value": "one"}), {"Content-Type": "application/json"})
        assert (stream.status, other.getresponse().status) == (200, 200)
    log = capfd.readouterr().err
    assert [line.startswith("handled ") for line in log.splitlines() if "SECRET_WRITTEN" in line] == [has_handler]
    assert "Application shutdown complete" in log
