"""CRUDService's Secrets API in a FastAPI application, beside a route of its own. See README.md."""

import logging
import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from importlib import import_module
from typing import Annotated

import uvicorn
from fastapi import Depends, FastAPI, Request
from fastapi.middleware.trustedhost import TrustedHostMiddleware
from fastapi.openapi.docs import get_swagger_ui_html
from fastapi.responses import HTMLResponse, JSONResponse
from fastapi.security import HTTPBearer

from baokit import BaokitError
from baokit.asgi import SecretsApi
from baokit.crudservice import VaultOperationError, VaultService

CALLS = """
  curl -X POST {url}/api/secrets/rotate -H 'Content-Type: application/json' \\
    -d '{{"uri": "openbao+kv2://secret/app/api#token", "value": "new-value"}}'
  curl '{url}/api/secrets/value?uri=openbao+kv2://secret/app/api#token'
  curl '{url}/api/secrets/versions?uri=openbao+kv2://secret/app/api'

The second call reads the whole secret, since curl sends nothing after a #. This one reads the key:
  curl -G {url}/api/secrets/value --data-urlencode 'uri=openbao+kv2://secret/app/api#token'
"""


def add_own_routes(app: FastAPI, api: SecretsApi) -> None:
    """Adds a route that accepts the API's access tokens, and reads a secret on behalf of its caller."""
    service = VaultService()
    # This only declares the token in OpenAPI. With `auto_error`, it would reject DPoP tokens.
    bearer = HTTPBearer(auto_error=False)

    # With `from __future__ import annotations`, FastAPI couldn't resolve the local `api` in this annotation.
    @app.get("/app/check", dependencies=[Depends(bearer)])
    async def check(uri: str, context: Annotated[object, Depends(api.authenticate)]) -> dict[str, object]:
        """Checks that the caller can use a secret, without returning its value."""
        await service.get_credentials(uri, execution_context=context)
        return {"uri": uri, "usable": True}

    @app.exception_handler(VaultOperationError)
    async def failure(_: Request, error: VaultOperationError) -> JSONResponse:
        return JSONResponse({"code": error.code}, error.http_status or 502)


def make_app() -> FastAPI:
    if by := os.environ.get("SECRETS_BY"):
        app = FastAPI()
        import_module("routes").add_to(app, import_module(f"by_{by}"), is_open=is_open())
    else:
        api = SecretsApi.from_env()

        @asynccontextmanager
        async def lifespan(_: FastAPI) -> AsyncIterator[None]:
            yield
            await api.finished()

        # FastAPI's own /openapi.json doesn't list a mounted application, and would hide the one that the API serves.
        app = FastAPI(lifespan=lifespan, openapi_url="/app/openapi.json", docs_url="/app/docs", redoc_url=None)
        add_own_routes(app, api)

        @app.get("/docs")
        def docs() -> HTMLResponse:
            return get_swagger_ui_html(openapi_url="/openapi.json", title="Secrets API")

        app.mount("/", api)
    if is_open():
        # Prevent DNS rebinding: a web page could point its own domain at this address and send requests.
        app.add_middleware(TrustedHostMiddleware, allowed_hosts=["127.0.0.1", "localhost"])
    return app


def is_open() -> bool:
    """Returns `True` if the settings ask for a service that needs no token."""
    return os.environ.get("SECRETS_API_REQUIRE_AUTH", "").strip("\"' \r\n").lower() in ("false", "0", "no", "off")


def is_production() -> bool:
    return os.environ.get("ENVIRONMENT", "") not in ("", "dev", "test")


def serve() -> None:
    logging.basicConfig()
    host, _, port = os.environ.get("BIND", f"127.0.0.1:{os.environ.get('PORT', '8000')}").rpartition(":")
    if is_open() and is_production() and host != "127.0.0.1":
        raise SystemExit(
            f"crudservice: SECRETS_API_REQUIRE_AUTH can't be false in production, since BIND={host}:{port} allows remote "
            "access: set it to true, and set OIDC_ISSUER"
        )
    try:
        app = make_app()
    except BaokitError as error:
        raise SystemExit(f"crudservice: {error}") from None
    config = uvicorn.Config(app, host=host.strip("[]"), port=int(port), proxy_headers=False, timeout_graceful_shutdown=10)
    # Listen before printing the URL, because the OS chooses the port if it is 0.
    with config.bind_socket() as listener:
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # asyncio does this only for its own sockets.
        listener.listen(config.backlog)
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        # The calls send no token. In production, an operator who pastes the first one would overwrite a real secret.
        calls = CALLS.format(url=url) if is_open() and not is_production() else ""
        print(f"crudservice: listening on {url}{calls}", flush=True)
        web = uvicorn.Server(config)
        with suppress(KeyboardInterrupt):
            web.run([listener])
    if not web.started:
        raise SystemExit("crudservice didn't start: see the log above")


if __name__ == "__main__":
    serve()
