"""The Secrets API as an ASGI application. Add it to FastAPI, or serve it directly with uvicorn.

    from baokit.asgi import SecretsApi
    from fastapi import FastAPI

    app = FastAPI()
    SecretsApi.from_env().add_to(app)

By default, anyone who can reach it can read and write every secret in the allowed mounts. SECRETS_API_REQUIRE_AUTH,
SECRETS_ENFORCE_SCOPES and ENABLE_AUTHORIZATION enable access checks.

Audit events go to the logger `baokit.audit`. Set its level to INFO, or it only receives denials and failures.

With FORWARDED_CLIENT_CERT_HEADER, start uvicorn with --no-proxy-headers. Otherwise a header can spoof the proxy's address.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, MutableMapping
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from . import AsyncClient, _shared
from ._baokit import _Enforcer, _Exchange, _SecretsApi
from ._environment import ClientVariables

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from . import Settings

__all__ = ["SecretsApi"]

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]


class SecretsApi:
    """The Secrets API. Create it with from_env."""

    def __init__(self, factory: Callable[[], _SecretsApi], *, is_shared: bool = False) -> None:
        self._factory, self._is_shared = factory, is_shared
        self._cached = (self._key(), factory())

    @classmethod
    def from_env(cls, env: Mapping[str, str] | None = None, **settings: Unpack[Settings]) -> SecretsApi:
        """Creates the API from the variables in `env` (default: os.environ). Keyword arguments are passed to the client.

        It uses `baokit.crudservice.shared_client()`, unless there are keyword arguments, or the client's variables in `env`
        differ from those in os.environ.
        """

        def is_shared() -> bool:
            return not settings and (env is None or ClientVariables().match(env))

        def create() -> _SecretsApi:
            client = _shared.current.client_for_environment() if is_shared() else AsyncClient.from_env(env, **settings)
            return _SecretsApi(_Enforcer(client, env, []))

        try:
            return cls(create, is_shared=is_shared())
        except Exception as error:
            # Delete the credentials, because tracebacks can show local variables.
            del env, settings
            raise error.with_traceback(None) from error.__cause__

    def add_to(self, app: Any) -> None:  # noqa: ANN401 (Starlette is optional)
        """Serves `/api/secrets` and the paths below it in a FastAPI or Starlette application. Other paths are unaffected.

        The application's middleware applies to these routes, but FastAPI's `dependencies` don't.

        At shutdown, the application waits for `finished()` before its own cleanup.
        """
        own_lifespan = app.router.lifespan_context

        @asynccontextmanager
        async def lifespan(application: object) -> AsyncIterator[object]:
            async with own_lifespan(application) as state:
                try:
                    yield state
                finally:
                    await self.finished()

        app.router.lifespan_context = lifespan
        for path in ("/api/secrets", "/api/secrets/{path:path}"):
            app.add_route(path, self, include_in_schema=False)

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        """The ASGI entry point."""
        if scope["type"] == "http":
            await self._handle(scope, receive, send)
        elif scope["type"] == "lifespan":
            await receive()
            await send({"type": "lifespan.startup.complete"})
            await receive()
            await self.finished()
            await send({"type": "lifespan.shutdown.complete"})
        else:
            await send({"type": "websocket.close"})

    async def finished(self) -> None:
        """Waits for all requests to finish, even if their clients disconnected, so that no write is left half done.

        Call this at the end of your application's lifespan, unless you use `add_to` or serve the API directly.
        """
        (process, _), api = self._cached
        if process == os.getpid():
            await api.finished()

    def _key(self) -> tuple[int, object]:
        return os.getpid(), _shared.current if self._is_shared else None

    @property
    def _api(self) -> _SecretsApi:
        # Recreate the API after `set_shared_client`, and after a fork, because processes can't share connections.
        if self._cached[0] != (key := self._key()):
            self._cached = (key, self._factory())
        return self._cached[1]

    async def _handle(self, scope: Message, receive: Receive, send: Send) -> None:
        path, root = scope["path"], scope.get("root_path", "")
        path = quote(path.removeprefix(root) if path.startswith(f"{root}/") else path)
        headers = [(name, value) for name, value in scope["headers"]]
        peer = (scope.get("client") or ("", 0))[0]
        exchange = self._api.begin(scope["method"], path, scope["query_string"], headers, peer)
        listening = asyncio.create_task(_listen(receive, exchange))
        try:
            status, headers, body = await exchange.respond()
            await send({"type": "http.response.start", "status": status, "headers": headers})
            if body is None:
                await _stream(exchange, listening, send)
            await send({"type": "http.response.body", "body": body or b""})
        finally:
            listening.cancel()


async def _listen(receive: Receive, exchange: _Exchange) -> None:
    """Forwards the request body. Returns when the client disconnects."""
    while (message := await receive())["type"] == "http.request":
        exchange.push(message.get("body", b""), message.get("more_body", False))
    exchange.hang_up()


async def _stream(exchange: _Exchange, listening: asyncio.Task[None], send: Send) -> None:
    """Streams the response body until it ends or the client disconnects."""
    while True:
        part = asyncio.ensure_future(exchange.next())
        try:
            await asyncio.wait({part, listening}, return_when=asyncio.FIRST_COMPLETED)
            if not part.done() or part.result() is None:
                return
            await send({"type": "http.response.body", "body": part.result(), "more_body": True})
        finally:
            part.cancel()
