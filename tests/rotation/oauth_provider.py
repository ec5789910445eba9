"""An OAuth provider whose refresh tokens work once. Like real ones, it revokes the connection if a spent one returns."""

import asyncio
import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.request import ProxyHandler, build_opener

from oauth_refresh import Exchange

EXPIRED = {"access_token": "access-0", "refresh_token": "refresh-0", "refresh_at": 0}


class Provider:
    def __init__(self, lifetime: int | None) -> None:
        self.lifetime = lifetime
        self.issued = 0
        self.reuses = 0
        self.is_down = False
        # Runs after a token was spent, and before its successor is returned.
        self.after_spending: Callable[[], object] = lambda: None
        self._lock = threading.Lock()

    def respond(self, token: str) -> tuple[int, dict[str, Any]]:
        with self._lock:
            if self.is_down:
                return 503, {}
            if self.reuses or token != f"refresh-{self.issued}":
                self.reuses += 1
                return 400, {"error": "invalid_grant"}
            self.issued += 1
            self.after_spending()
            tokens: dict[str, Any] = {"access_token": f"access-{self.issued}", "refresh_token": f"refresh-{self.issued}"}
            return 200, tokens | ({"expires_in": self.lifetime} if self.lifetime else {})


@contextmanager
def serving(provider: Provider) -> Iterator[str]:
    """Yields the URL of the provider's token endpoint."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            status, body = provider.respond(self.rfile.read(int(self.headers["Content-Length"])).decode())
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(body).encode())

        def log_message(self, *_: object) -> None:
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def exchange_at(url: str) -> Exchange:
    def post(token: str) -> dict[str, Any]:
        with build_opener(ProxyHandler({})).open(url, token.encode(), timeout=60) as response:
            return dict(json.load(response))

    return lambda token: asyncio.to_thread(post, token)
