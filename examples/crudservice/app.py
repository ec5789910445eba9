"""CRUDService's Secrets API in a FastAPI application. See README.md."""

from __future__ import annotations

import logging
import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from importlib import import_module

import uvicorn
from fastapi import FastAPI
from fastapi.middleware.trustedhost import TrustedHostMiddleware
from fastapi.openapi.docs import get_swagger_ui_html
from fastapi.responses import HTMLResponse

from baokit.asgi import SecretsApi
from baokit.testing import DevServer

CALLS = """
  curl -X POST {url}/api/secrets/rotate -H 'Content-Type: application/json' \\
    -d '{{"uri": "openbao+kv2://secret/app/api#token", "value": "new-value"}}'
  curl '{url}/api/secrets/value?uri=openbao+kv2://secret/app/api#token'
  curl '{url}/api/secrets/versions?uri=openbao+kv2://secret/app/api'

The second call reads the whole secret, since curl sends nothing after a #. This one reads the key:
  curl -G {url}/api/secrets/value --data-urlencode 'uri=openbao+kv2://secret/app/api#token'
"""


def make_app() -> FastAPI:
    if by := os.environ.get("SECRETS_BY"):
        app = FastAPI()
        import_module("routes").add_to(app, import_module(f"by_{by}"))
    else:
        api = SecretsApi.from_env()

        @asynccontextmanager
        async def lifespan(_: FastAPI) -> AsyncIterator[None]:
            yield
            await api.finished()

        # FastAPI's own /openapi.json doesn't list a mounted application, and would hide the one that the API serves.
        app = FastAPI(lifespan=lifespan, openapi_url=None)

        @app.get("/docs")
        def docs() -> HTMLResponse:
            return get_swagger_ui_html(openapi_url="/openapi.json", title="Secrets API")

        app.mount("/", api)
    if not authenticates():
        # Prevent DNS rebinding: a web page could point its own domain at this address and send requests.
        app.add_middleware(TrustedHostMiddleware, allowed_hosts=["127.0.0.1", "localhost"])
    return app


def authenticates() -> bool:
    return os.environ.get("SECRETS_API_REQUIRE_AUTH", "").lower() in ("true", "1", "yes", "on")


def is_development() -> bool:
    return os.environ.get("ENVIRONMENT", "dev") in ("dev", "test")


def serve() -> None:
    logging.basicConfig()
    logging.getLogger("baokit.audit").setLevel("INFO")
    host, _, port = os.environ.get("BIND", f"127.0.0.1:{os.environ.get('PORT', '8000')}").rpartition(":")
    if host != "127.0.0.1" and not authenticates():
        raise SystemExit(f"BIND={host}:{port} allows remote access: set SECRETS_API_REQUIRE_AUTH=true and OIDC_ISSUER")
    app = make_app()
    config = uvicorn.Config(app, host=host.strip("[]"), port=int(port), proxy_headers=False, timeout_graceful_shutdown=10)
    # Bind before printing the URL, because the OS chooses the port if it is 0.
    with config.bind_socket() as listener:
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # asyncio does this only for its own sockets.
        url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        # In production, an operator who pastes the first call would overwrite a real secret.
        calls = CALLS.format(url=url) if is_development() else ""
        print(f"crudservice: listening on {url}{calls}", flush=True)
        web = uvicorn.Server(config)
        with suppress(KeyboardInterrupt):
            web.run([listener])
    if not web.started:
        raise SystemExit("crudservice didn't start: see the log above")


if __name__ == "__main__":
    if os.environ.get("OPENBAO_URL") or not is_development():
        serve()
    else:
        # The dev server keeps secrets in memory until the process exits.
        with DevServer() as server:
            os.environ.update(server.env)
            serve()
