"""A TCP proxy on 127.0.0.1 that makes a link or a server slow."""

import queue
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import NamedTuple

CHUNK = 4096
MAX_CONNECTIONS = 1000
# A connection that carries nothing for this many seconds is closed.
IDLE_LIMIT = 300
# How a client's hello begins, and the record that may precede its second one.
TLS_HANDSHAKE = b"\x16\x03"
TLS_CHANGE_CIPHER_SPEC = b"\x14\x03\x03\x00\x01\x01"


class Shape(NamedTuple):
    """How a link delays traffic. Times are in seconds."""

    setup: float = 0
    """Before a connection carries anything. With TLS, a client can't tell this from a slow DNS server or proxy."""
    latency: float = 0
    """In each direction."""
    server: float = 0
    """Added to each request, but not to a TLS handshake."""
    bits_per_second: float = float("inf")
    """For each connection and direction."""


@contextmanager
def proxy(port: int, shape: Shape) -> Iterator[int]:
    """Yields a port that leads to `port` through a link of this shape."""
    with changing_proxy(port, lambda: shape) as link:
        yield link


@contextmanager
def changing_proxy(port: int, shape: Callable[[], Shape]) -> Iterator[int]:
    """Like `proxy`, but calls `shape` for each chunk, so that a change also affects the open connections."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=_accept, args=(listener, port, shape), daemon=True).start()
        yield listener.getsockname()[1]
        # Closing alone wouldn't end a blocked `accept`.
        with suppress(OSError):
            listener.shutdown(socket.SHUT_RDWR)


def _accept(listener: socket.socket, port: int, shape: Callable[[], Shape]) -> None:
    with suppress(OSError):
        for _ in range(MAX_CONNECTIONS):
            threading.Thread(target=_connect, args=(listener.accept()[0], port, shape), daemon=True).start()


def _connect(client: socket.socket, port: int, shape: Callable[[], Shape]) -> None:
    time.sleep(shape().setup)
    with suppress(OSError), client, socket.create_connection(("127.0.0.1", port), IDLE_LIMIT) as server:
        client.settimeout(IDLE_LIMIT)
        # Nagle's algorithm would add delays of its own.
        for end in (client, server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=_carry, args=(server, client, lambda: shape()._replace(server=0)), daemon=True).start()
        _carry(client, server, shape)


def _carry(source: socket.socket, target: socket.socket, current_shape: Callable[[], Shape]) -> None:
    """Copies one direction until it ends. What hasn't arrived by then is lost, like the rest of an abandoned upload."""
    chunks: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()
    threading.Thread(target=_deliver, args=(chunks, target), daemon=True).start()
    free_at = 0.0
    with suppress(OSError):
        while data := source.recv(CHUNK):
            shape = current_shape()
            free_at = max(free_at, time.monotonic()) + 8 * len(data) / shape.bits_per_second
            is_hello = data.removeprefix(TLS_CHANGE_CIPHER_SPEC).startswith(TLS_HANDSHAKE)
            chunks.put((free_at + shape.latency + (0 if is_hello else shape.server), data))
    chunks.put((0, b""))


def _deliver(chunks: queue.SimpleQueue[tuple[float, bytes]], target: socket.socket) -> None:
    with suppress(OSError):
        for due, data in iter(chunks.get, (0, b"")):
            time.sleep(max(0, due - time.monotonic()))
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)
