"""Adapts an ASGI application to a FastAPI endpoint, because FastAPI runs dependencies only for its own kind of route."""

from collections.abc import Awaitable, Callable

from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ._frames import clears_frames


def as_endpoint(app: ASGIApp, name: str) -> Callable[[Request], Awaitable[Response]]:
    """Returns an endpoint that lets `app` respond after the dependencies have run."""

    async def endpoint(request: Request) -> Response:
        return _Delegated(app, request)

    endpoint.__name__ = name
    return endpoint


class _Delegated(Response):
    """A response that an ASGI application produces when it is sent."""

    def __init__(self, app: ASGIApp, request: Request) -> None:
        super().__init__()
        self._app, self._request = app, request

    @clears_frames
    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        # Unlike `receive`, this repeats a body that a dependency has read, as one that checks a signature does.
        chunks = self._request.stream()

        async def receive_again() -> Message:
            try:
                chunk = await anext(chunks, None)
            except ClientDisconnect, RuntimeError:
                # RuntimeError means that a dependency consumed the body without keeping it.
                return {"type": "http.disconnect"}
            return await receive() if chunk is None else {"type": "http.request", "body": chunk, "more_body": bool(chunk)}

        await self._app(scope, receive_again, send)
        # FastAPI attaches the tasks that dependencies have added.
        if self.background is not None:
            await self.background()
