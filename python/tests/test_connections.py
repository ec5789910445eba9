"""A write succeeds, and is sent once, after the server has closed the idle connection. Closing a client closes its own."""

import asyncio
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socket import socket
from threading import Event, Semaphore, Thread

import pytest

from baokit import AsyncClient, Client


class Server(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url, self.writes, self.closed = f"http://127.0.0.1:{self.server_port}", 0, Event()

    def close_request(self, request: socket) -> None:
        super().close_request(request)
        self.closed.set()

    def outlast_keep_alive(self) -> None:
        assert self.closed.wait(30)
        time.sleep(0.3)


class Handler(BaseHTTPRequestHandler):
    server: Server
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.server.writes += 1
        self.send_response_only(204)
        self.end_headers()
        self.connection.settimeout(0.1)

    def log_message(self, *_: object) -> None:
        pass


class KeepAliveServer(ThreadingHTTPServer):
    """Leaves it to the client to close a connection."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), KeepAliveHandler)
        self.url, self.closed = f"http://127.0.0.1:{self.server_port}", Semaphore(0)

    def close_request(self, request: socket) -> None:
        super().close_request(request)
        self.closed.release()

    def wait_until_closed(self, count: int) -> None:
        for closed in range(count):
            assert self.closed.acquire(timeout=20), f"{count - closed} connections are still open"


class KeepAliveHandler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers.get("content-length", 0)))
        self.send_response_only(204)
        self.end_headers()


@pytest.fixture
def keep_alive() -> Iterator[KeepAliveServer]:
    with KeepAliveServer() as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


@pytest.fixture
def server() -> Iterator[Server]:
    with Server() as server:
        Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


def test_blocking_write_replaces_a_closed_connection(server: Server) -> None:
    with Client(url=server.url, auth_method="none") as client:
        client.request("POST", "secret/data/app", {})
        server.outlast_keep_alive()
        client.request("POST", "secret/data/app", {})
    assert server.writes == 2


def test_async_write_replaces_a_connection_that_closed_while_the_loop_was_blocked(server: Server) -> None:
    async def main() -> None:
        async with AsyncClient(url=server.url, auth_method="none") as client:
            await client.request("POST", "secret/data/app", {})
            server.outlast_keep_alive()
            await client.request("POST", "secret/data/app", {})

    asyncio.run(main())
    assert server.writes == 2


@pytest.mark.parametrize(("method", "count"), [("close", 500), ("log_out", 5), ("revoke_self", 5)])
def test_closed_clients_keep_no_connections(keep_alive: KeepAliveServer, method: str, count: int) -> None:
    clients = [Client(url=keep_alive.url, token="token", renewal_threshold=0) for _ in range(count)]
    for client in clients:
        client.request("POST", "secret/data/app", {})
        getattr(client, method)()
    keep_alive.wait_until_closed(count)


@pytest.mark.parametrize("revoke_on_close", [False, True])
def test_closed_async_client_keeps_no_connection(keep_alive: KeepAliveServer, revoke_on_close: bool) -> None:
    client = AsyncClient(url=keep_alive.url, auth_method="none", revoke_on_close=revoke_on_close)

    async def main() -> None:
        async with client:
            await client.request("POST", "secret/data/app", {})

    asyncio.run(main())
    keep_alive.wait_until_closed(1)


def test_headers_take_a_mapping() -> None:
    sent = []

    class Gateway(Handler):
        def do_POST(self) -> None:
            sent.append(self.headers["x-gateway"])
            super().do_POST()

    with Server() as server:
        server.RequestHandlerClass = Gateway
        Thread(target=server.handle_request, daemon=True).start()
        with Client(url=server.url, token="token", headers={"X-Gateway": "key"}) as client:
            client.request("POST", "a/b", {})
    assert sent == ["key"]
    with pytest.raises(TypeError, match="headers"):
        Client(url=server.url, token="token", headers="X-Gateway: key")  # type: ignore[arg-type]
