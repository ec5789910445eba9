"""`SecretsApi.authenticate` in an application's own routes, and FastAPI's dependencies on the API's routes."""

import asyncio
import json
import subprocess
import sys
import time
from collections.abc import Callable
from types import SimpleNamespace
from typing import Annotated

import httpx2
import pytest
from entry_points import DENIED, LIMIT, OPEN, PUBLIC_URL, SECRET, USERS, Call, Env, outcome
from fastapi import APIRouter, BackgroundTasks, Depends, FastAPI, HTTPException, Request, Response, WebSocket
from fastapi.responses import JSONResponse
from fastapi.security import HTTPBearer
from fastapi.testclient import TestClient
from identity import IdentityServer, Json, SigningKey
from starlette.testclient import WebSocketDenialResponse

from baokit import BaokitError
from baokit.asgi import SecretsApi
from baokit.crudservice import VaultService

SINGLE_USE = {"ANTI_REPLAY_TTL_S": "600", "ENVIRONMENT": "test"}
Events = Callable[[], list[Json]]


@pytest.fixture
def tenants(clients: dict[str, Env], checks: Env) -> dict[str, Env]:
    """Each tenant's variables, with authentication and scopes, but no PDP."""
    more = {"ENABLE_AUTHORIZATION": "false", "SECRETS_TENANT_CLAIM": "tenant_id", "SECRETS_PUBLIC_URL": PUBLIC_URL}
    return {name: env | checks | more for name, env in clients.items()}


@pytest.fixture
def events(caplog: pytest.LogCaptureFixture) -> Events:
    return lambda: [json.loads(record.message) for record in caplog.records if record.name == "baokit.audit"]


def application(**options: object) -> FastAPI:
    app = FastAPI(**options)
    app.exception_handler(BaokitError)(lambda _, error: JSONResponse({"code": error.code}, error.http_status))
    return app


def reader(env: Env, class_env: Env | None = None, **options: object) -> FastAPI:
    """Returns an application whose route `/read` reads the secret twice: with the result, and with a context of its own."""
    api, service, app = SecretsApi.from_env(env), VaultService(env=class_env or env), application(**options)

    @app.get("/read{rest:path}")
    async def read(request: Request, context: Annotated[object, Depends(api.authenticate)]) -> list[str]:
        return [await service.get_credentials(SECRET, it) for it in (context, SimpleNamespace(request=request))]

    return app


def bearer(identity: IdentityServer, tenant: str = "acme", **claims: object) -> Env:
    return {"Authorization": f"Bearer {identity.token(identity.claims(USERS[tenant], tenant_id=tenant) | claims)}"}


def dpop(identity: IdentityServer, url: str, **claims: object) -> Env:
    key = SigningKey()
    token = identity.token(identity.claims("ada", tenant_id="acme", cnf={"jkt": key.thumbprint}, **claims))
    return {"Authorization": f"DPoP {token}", "DPoP": key.proof("GET", url, token)}


def test_route_serves_only_the_tenants_own_valid_token(tenants: dict[str, Env], identity: IdentityServer, events: Events) -> None:
    web = TestClient(reader(tenants["acme"]))
    assert web.get("/read", headers=bearer(identity, jti="one") | {"X-Request-Id": "r-1"}).json() == ["acme", "acme"]
    assert [(it["subject"], it["token_jti"], it["correlation_id"]) for it in events()] == [("ada", "one", "r-1")] * 2
    expired = identity.key.sign({"typ": "at+jwt", "kid": "one"}, identity.claims("ada", exp=int(time.time()) - 600))
    api = TestClient(SecretsApi.from_env(tenants["acme"]))
    for headers, status in [
        ({}, 401),
        ({"Authorization": "Bearer nonsense"}, 401),
        ({"Authorization": f"Bearer {expired}"}, 401),
        (bearer(identity, iss="https://other.example"), 401),
        (bearer(identity, aud="other"), 403),
        (bearer(identity, "globex"), 403),
        (bearer(identity, tenant_id=None), 403),
    ]:
        known = len(events())
        response = web.get("/read", headers=headers)
        (event,) = events()[known:]
        assert (event["event"], event["purpose"], "resource_ref" in event) == ("SECRET_DENY", "execute", False)
        same = api.get("/api/secrets/value", params={"uri": SECRET}, headers=headers)
        assert response.status_code == same.status_code == status
        assert response.json() == {"detail": same.json()["message"]}
        assert response.headers.get("www-authenticate") == same.headers.get("www-authenticate")


def test_unreachable_issuer_is_a_retryable_failure(tenants: dict[str, Env], identity: IdentityServer) -> None:
    web = TestClient(reader(tenants["acme"] | {"AUTH_JWKS_URL": f"{identity.url}/missing"}))
    response = web.get("/read", headers=bearer(identity))
    assert response.status_code == 503
    assert "retry-after" in response.headers


def test_classes_apply_their_own_settings(tenants: dict[str, Env], identity: IdentityServer) -> None:
    rules = json.dumps([{"role": "admin", "prefix": "openbao+kv2://secret/", "purposes": ["execute"]}])
    roles = {"SECRETS_POLICY": rules, "SECRETS_SCOPE_CLAIMS": "roles", "SECRETS_ENFORCE_SCOPES": "false"}
    pdp = {"ENABLE_AUTHORIZATION": "true", "PDP_SUBJECT_CLAIMS": "groups"}
    for variables, claims, result in [
        (tenants["globex"], {}, DENIED),
        ({"OIDC_ISSUER": "https://other.example"}, {}, "TOKEN_INVALID"),
        ({"AUTH_JWKS_URL": "https://other.example/keys"}, {}, "TOKEN_INVALID"),
        ({"SECRETS_AUDIENCE": "other"}, {}, DENIED),
        ({"SECRETS_TENANT_CLAIM": "org_id"}, {}, DENIED),
        ({"SECRETS_TENANT_CLAIM": "org_id"}, {"org_id": "acme"}, "acme"),
        ({"INBOUND_AUTH_MODE": "dpop"}, {}, "TOKEN_INVALID"),
        ({}, {"scope": "secrets.write"}, DENIED),
        (roles, {"scope": "admin"}, DENIED),
        (roles, {"roles": ["admin"]}, "acme"),
        (pdp, {"groups": ["staff"]}, "acme"),
        (pdp, {"groups": ["contractors"]}, DENIED),
    ]:
        web = TestClient(reader(tenants["acme"], tenants["acme"] | variables))
        expected = [result] * 2 if result == "acme" else {"code": result}
        assert web.get("/read", headers=bearer(identity, **claims)).json() == expected, variables


def test_classes_check_the_audience_of_a_token_without_aud(tenants: dict[str, Env], identity: IdentityServer) -> None:
    claims = {"iss": identity.url, "sub": "ada", "client_id": "cli", "scope": "secrets.read", "tenant_id": "acme"}
    headers = {"Authorization": "Bearer " + identity.key.sign({"kid": "one"}, claims | {"exp": int(time.time()) + 600})}
    listed = tenants["acme"] | {"SECRETS_CLIENTS": "cli"}
    assert TestClient(reader(listed)).get("/read", headers=headers).json() == ["acme", "acme"]
    assert TestClient(reader(listed, tenants["acme"])).get("/read", headers=headers).json() == {"code": DENIED}


def test_single_use_token_serves_one_whole_request(tenants: dict[str, Env], identity: IdentityServer) -> None:
    web, headers = TestClient(reader(tenants["acme"] | SINGLE_USE)), bearer(identity)
    assert web.get("/read", headers=headers).json() == ["acme", "acme"]
    assert "TOKEN_REPLAYED" in web.get("/read", headers=headers).json()["detail"]
    # An API that doesn't spend tokens can't exempt them from a class that does.
    web = TestClient(reader(tenants["acme"], tenants["acme"] | SINGLE_USE))
    assert web.get("/read", headers=bearer(identity)).json() == {"code": "TOKEN_REPLAYED"}


@pytest.mark.parametrize(
    ("options", "server_root", "requested", "external"),
    [
        ({}, "", "/read", "/read"),
        ({}, "", "/read/a%2Fb%20c:d?x=1", "/read/a%2Fb%20c:d"),
        ({}, "/crud", "/crud/read", "/crud/read"),
        ({"root_path": "/crud"}, "", "/read", "/crud/read"),
        ({"root_path": "/crud"}, "", "/crud/read", "/crud/read"),
    ],
)
def test_proof_names_the_full_external_path(
    options: Json, server_root: str, requested: str, external: str, tenants: dict[str, Env], identity: IdentityServer
) -> None:
    app = reader(tenants["acme"] | {"SECRETS_PUBLIC_URL": f"{PUBLIC_URL}/api-prefix"}, **options)
    web = TestClient(app, root_path=server_root)
    for wrong in (f"{PUBLIC_URL}/api-prefix{external}", f"http://testserver{external}"):
        assert "htu" in web.get(requested, headers=dpop(identity, wrong)).json()["detail"]
    headers = dpop(identity, PUBLIC_URL + external)
    assert web.get(requested, headers=headers).json() == ["acme", "acme"]
    assert "DPOP_PROOF_REPLAYED" in web.get(requested, headers=headers).json()["detail"]


def test_proof_names_the_path_of_a_mount(tenants: dict[str, Env], identity: IdentityServer) -> None:
    outer = FastAPI()
    outer.mount("/inner", reader(tenants["acme"]))
    headers = dpop(identity, f"{PUBLIC_URL}/crud/inner/read")
    assert TestClient(outer, root_path="/crud").get("/crud/inner/read", headers=headers).json() == ["acme", "acme"]


def test_proof_is_spent_once_by_concurrent_calls_and_the_apis_routes(tenants: dict[str, Env], identity: IdentityServer) -> None:
    api = SecretsApi.from_env(tenants["acme"] | SINGLE_USE)

    async def twice(request: Request) -> None:
        await asyncio.gather(api.authenticate(request), api.authenticate(request))

    app = application(dependencies=[Depends(twice), Depends(api.authenticate)])
    api.add_to(app)
    web, headers = TestClient(app), dpop(identity, f"{PUBLIC_URL}/api/secrets/value")
    assert web.get("/api/secrets/value", params={"uri": SECRET}, headers=headers).json()["value"] == "acme"
    assert web.get("/api/secrets/value", params={"uri": SECRET}, headers=headers).status_code == 401
    headers = dpop(identity, f"{PUBLIC_URL}/api/secrets/value", scope="secrets.write")
    assert web.get("/api/secrets/value", params={"uri": SECRET}, headers=headers).json()["error"] == "insufficient_scope"


def test_one_apis_result_never_serves_another(tenants: dict[str, Env], identity: IdentityServer) -> None:
    # This API would accept the token, were it not for its keys.
    acme, globex = map(SecretsApi.from_env, (tenants["acme"], tenants["acme"] | {"AUTH_JWKS_URL": f"{identity.url}/missing"}))
    app = application(dependencies=[Depends(acme.authenticate)])
    app.get("/own", dependencies=[Depends(globex.authenticate)])(lambda: "served")
    globex.add_to(app)
    for path in ("/own", "/api/secrets/value"):
        assert TestClient(app).get(path, params={"uri": SECRET}, headers=bearer(identity)).status_code == 503


def test_api_can_be_chosen_per_request(tenants: dict[str, Env], identity: IdentityServer) -> None:
    apis, app = {name: SecretsApi.from_env(env) for name, env in tenants.items()}, application()

    @app.get("/{tenant}/read", dependencies=[Depends(HTTPBearer(auto_error=False))])
    async def read(tenant: str, request: Request) -> str:
        return await VaultService(env=tenants[tenant]).get_credentials(SECRET, await apis[tenant].authenticate(request))

    web = TestClient(app)
    for tenant in USERS:
        for caller in USERS:
            response = web.get(f"/{tenant}/read", headers=bearer(identity, caller))
            assert response.json() == tenant if caller == tenant else response.status_code == 403
    assert "HTTPBearer" in web.get("/openapi.json").json()["components"]["securitySchemes"]


def test_state_adds_ids_and_can_only_deny(tenants: dict[str, Env], identity: IdentityServer, events: Events) -> None:
    def read(**state: str) -> object:
        async def middleware(request: Request) -> None:
            for name, value in state.items():
                setattr(request.state, name, value)

        app = reader(tenants["acme"], dependencies=[Depends(middleware)])
        return TestClient(app).get("/read", headers=bearer(identity)).json()

    assert read(subject="gus", scope="", workflow_run_id="run-1") == ["acme", "acme"]
    assert [(it["subject"], it["workflow_run_id"]) for it in events()] == [("ada", "run-1")] * 2
    assert read(tenant_id="globex") == {"code": DENIED}


def test_caller_is_found_through_any_context_of_its_own_request(tenants: dict[str, Env], identity: IdentityServer) -> None:
    api, service, shared_state = SecretsApi.from_env(tenants["acme"]), VaultService(env=tenants["acme"]), {}

    def request(headers: Env) -> Request:
        raw = [(name.lower().encode(), value.encode()) for name, value in headers.items()]
        return Request({"type": "http", "method": "GET", "path": "/", "headers": raw, "state": shared_state})

    own = request(bearer(identity))
    asyncio.run(api.authenticate(own))
    for context in (own, {"request": own}, SimpleNamespace(request=SimpleNamespace(state=own.state))):
        assert outcome(service.get_credentials(SECRET, context)) == "acme"
    # Some servers share the state between the requests of a connection.
    for other in (request({}), request(bearer(identity, "globex"))):
        assert outcome(service.get_credentials(SECRET, SimpleNamespace(request=other))) == "TOKEN_MISSING"


def test_claims_are_not_copied_to_the_state(tenants: dict[str, Env], identity: IdentityServer) -> None:
    api, app = SecretsApi.from_env(tenants["acme"]), application()

    @app.get("/state", dependencies=[Depends(api.authenticate)])
    async def state(request: Request) -> list[str]:
        return list(request.scope["state"])

    (name,) = TestClient(app).get("/state", headers=bearer(identity)).json()
    assert name.startswith("_")


def test_open_api_admits_a_request_without_a_token(clients: dict[str, Env]) -> None:
    assert TestClient(reader(clients["acme"])).get("/read").json() == ["acme", "acme"]
    closed = {name: value for name, value in clients["acme"].items() if name not in OPEN}
    assert TestClient(reader(clients["acme"], closed)).get("/read").json() == {"code": "MISSING_SETTING"}


def test_websocket_is_authenticated(tenants: dict[str, Env], identity: IdentityServer) -> None:
    api, app = SecretsApi.from_env(tenants["acme"]), application()

    @app.websocket("/socket")
    async def socket(connection: WebSocket, context: Annotated[object, Depends(api.authenticate)]) -> None:
        await connection.accept()
        await connection.send_text(await VaultService(env=tenants["acme"]).get_credentials(SECRET, context))

    with TestClient(app).websocket_connect("/socket", headers=bearer(identity)) as connection:
        assert connection.receive_text() == "acme"
    with pytest.raises(WebSocketDenialResponse) as caught, TestClient(app).websocket_connect("/socket"):
        pass
    assert caught.value.status_code == 401


def test_starlette_stays_optional() -> None:
    program = "import sys; sys.modules['starlette'] = None; import baokit.asgi, baokit.crudservice"
    subprocess.run([sys.executable, "-c", program], check=True, timeout=LIMIT)


@pytest.mark.parametrize("use", ["is_disconnected", "stream", "body"])
def test_dependency_may_use_the_body_and_set_headers(use: str, clients: dict[str, Env], identity: IdentityServer) -> None:
    async def dependency(request: Request, response: Response) -> None:
        if use == "stream":
            assert b"".join([chunk async for chunk in request.stream()])
        else:
            await getattr(request, use)()
        response.set_cookie("session", "renewed")
        response.headers["Cache-Control"] = "public"

    app, router = FastAPI(dependencies=[Depends(dependency)]), APIRouter()
    SecretsApi.from_env(clients["acme"]).add_to(router)
    app.include_router(router)
    response = TestClient(app).request(**Call(None, value="acme").request(identity, PUBLIC_URL))
    assert (response.status_code, response.cookies["session"]) == (200, "renewed")
    assert "public" not in response.headers["Cache-Control"]


@pytest.mark.parametrize("place", ["application", "router", "include_router"])
def test_dependencies_guard_the_apis_routes(place: str, clients: dict[str, Env], identity: IdentityServer) -> None:
    finished = []

    async def login(request: Request, tasks: BackgroundTasks, path: str = "unset") -> None:
        if request.headers.get("x-session") != "valid":
            raise HTTPException(401)
        tasks.add_task(finished.append, (path, bool(await request.body())))

    def guard(name: str) -> Json:
        return {"dependencies": [Depends(login)]} if name == place else {}

    app, router = FastAPI(**guard("application")), APIRouter(prefix="/v1", **guard("router"))
    SecretsApi.from_env(clients["acme"] | {"SECRETS_ALLOWED_ORIGINS": "https://app.example"}).add_to(router)
    app.include_router(router, **guard("include_router"))

    def send(request: Json) -> httpx2.Response:
        return TestClient(app).request(**request)

    for call in (Call(None), Call(None, value="acme")):
        request = call.request(identity, f"{PUBLIC_URL}/v1")
        assert send(request).status_code == 401
        assert send(request | {"headers": request["headers"] | {"x-session": "valid"}}).status_code == 200
    assert finished == [("unset", False), ("unset", True)]
    read = Call(None).request(identity, f"{PUBLIC_URL}/v1")
    statuses = {method: send(read | {"method": method}).status_code for method in ("HEAD", "DELETE", "PUT", "PATCH", "get")}
    assert statuses == {"HEAD": 401, "DELETE": 401, "PUT": 405, "PATCH": 405, "get": 401}
    preflight = {"Origin": "https://app.example", "Access-Control-Request-Method": "GET"}
    assert send(read | {"method": "OPTIONS", "headers": preflight}).status_code == 204
