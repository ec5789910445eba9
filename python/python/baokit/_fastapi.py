"""Adapts an ASGI application to a FastAPI route, because FastAPI runs dependencies only for its own kind of route."""

from collections import deque
from collections.abc import Callable, Coroutine
from typing import Any

from fastapi import APIRouter
from starlette.requests import Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ._frames import clears_frames

# The key in a request's scope for the messages that its dependencies have received.
_RECEIVED = "baokit.received"

type _Handler = Callable[[Request], Coroutine[Any, Any, Response]]


def add_route(router: APIRouter, path: str, app: ASGIApp, name: str, methods: list[str]) -> None:
    """Adds a route that lets `app` respond after the dependencies have run."""

    async def endpoint(request: Request, response: Response) -> Response:
        return _Delegated(app, request.scope.pop(_RECEIVED), response.raw_headers)

    class Route(router.route_class):
        def get_route_handler(self) -> _Handler:
            return _keeping_messages(super().get_route_handler())

    endpoint.__name__ = name
    router.add_api_route(path, endpoint, methods=methods, include_in_schema=False, route_class_override=Route)


def _keeping_messages(handler: _Handler) -> _Handler:
    """Keeps the parts of the body that dependencies receive. Even `is_disconnected` consumes one."""

    @clears_frames
    async def handle(request: Request) -> Response:
        received = request.scope[_RECEIVED] = deque[Message]()

        async def receive() -> Message:
            received.append(await request.receive())
            return received[-1]

        return await handler(Request(request.scope, receive))

    return handle


class _Delegated(Response):
    """A response that an ASGI application produces when it is sent, with the headers that dependencies have set."""

    def __init__(self, app: ASGIApp, received: deque[Message], headers: list[tuple[bytes, bytes]]) -> None:
        super().__init__()
        self._app, self._received = app, received
        self.raw_headers = headers

    @clears_frames
    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        async def receive_again() -> Message:
            return self._received.popleft() if self._received else await receive()

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                # The application's own headers win, so that no dependency can make a secret cacheable.
                own = {name.lower() for name, _ in message["headers"]}
                message["headers"] = [*message["headers"], *(pair for pair in self.raw_headers if pair[0] not in own)]
            await send(message)

        await self._app(scope, receive_again, send_with_headers if self.raw_headers else send)
        # FastAPI attaches the tasks that dependencies have added.
        if self.background is not None:
            await self.background()
