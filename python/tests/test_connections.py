"""A write succeeds, and is sent once, after the server has closed the idle connection."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socket import socket
from threading import Event, Thread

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
