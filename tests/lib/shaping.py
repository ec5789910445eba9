"""A TCP proxy on 127.0.0.1 that makes a link or a server slow, and counts round trips and connections."""

import queue
import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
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
    shared_bits_per_second: float = float("inf")
    """For each direction. The connections take turns, so concurrent transfers of equal size finish together."""


@dataclass
class Traffic:
    """What a link has carried since the count began."""

    trips: int = 0
    """The longest chain of sequential round trips. Opening a connection is one, and its TLS handshake another."""
    connections: int = 0
    """Only the new ones."""
    began: float = float("inf")
    ended: float = 0

    @property
    def seconds(self) -> float:
        return self.ended - self.began


class Meter:
    """Counts a link's traffic."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.traffic = Traffic()

    def take(self) -> Traffic:
        """Returns the traffic so far, and begins a new count."""
        with self.lock:
            traffic, self.traffic = self.traffic, Traffic()
        return traffic


@contextmanager
def proxy(port: int, shape: Shape, meter: Meter | None = None) -> Iterator[int]:
    """Yields a port that leads to `port` through a link of this shape."""
    with changing_proxy(port, lambda: shape, meter) as link:
        yield link


@contextmanager
def changing_proxy(port: int, shape: Callable[[], Shape], meter: Meter | None = None) -> Iterator[int]:
    """Like `proxy`, but calls `shape` for each chunk, so that a change also affects the open connections."""
    link = _Link(port, shape, meter or Meter(), _Bottleneck(), _Bottleneck())
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=_accept, args=(listener, link), daemon=True).start()
        yield listener.getsockname()[1]
        # Closing alone wouldn't end a blocked `accept`.
        with suppress(OSError):
            listener.shutdown(socket.SHUT_RDWR)


class _Bottleneck:
    """The bandwidth that all connections share in one direction."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._free_at = 0.0

    def occupy(self, seconds: float) -> None:
        """Sleeps until the chunks that came earlier have passed, and then for `seconds`."""
        with self._lock:
            self._free_at = done = max(self._free_at, time.monotonic()) + seconds
        _sleep_until(done)


class _Link(NamedTuple):
    port: int
    shape: Callable[[], Shape]
    meter: Meter
    upload: _Bottleneck
    download: _Bottleneck


class _Trips:
    """Numbers the round trips of one connection.

    Its first trip follows all that the link has completed by then. A later one only follows the connection's own, so
    that concurrent connections can drift apart without adding trips.
    """

    def __init__(self, meter: Meter) -> None:
        self._meter = meter
        with meter.lock:
            self._join(meter.traffic)
            self._traffic.connections += 1
            # TCP's handshake.
            self._completed += 1

    def _join(self, traffic: Traffic) -> None:
        self._traffic = traffic
        self._completed = traffic.trips
        self._at_server = 0
        traffic.began = min(traffic.began, time.monotonic())

    def client_sends(self) -> Callable[[], None]:
        """Numbers a chunk, and returns the function to call when it reaches the server."""
        with self._meter.lock:
            if self._traffic is not self._meter.traffic:
                self._join(self._meter.traffic)
            trip = self._completed + 1

        def arrive() -> None:
            self._at_server = trip

        return arrive

    def server_sends(self) -> Callable[[], None]:
        """Numbers a chunk, and returns the function to call when it reaches the client."""
        with self._meter.lock:
            traffic, trip = self._traffic, self._at_server

        def arrive() -> None:
            with self._meter.lock:
                if traffic is self._traffic and traffic is self._meter.traffic:
                    self._completed = max(self._completed, trip)
                    traffic.trips = max(traffic.trips, trip)
                    traffic.ended = time.monotonic()

        return arrive


class _Direction(NamedTuple):
    shape: Callable[[], Shape]
    bottleneck: _Bottleneck
    number: Callable[[], Callable[[], None]]


class _Chunk(NamedTuple):
    data: bytes
    due: float
    arrive: Callable[[], None]


def _accept(listener: socket.socket, link: _Link) -> None:
    with suppress(OSError):
        for _ in range(MAX_CONNECTIONS):
            client = listener.accept()[0]
            threading.Thread(target=_connect, args=(client, link, _Trips(link.meter)), daemon=True).start()


def _connect(client: socket.socket, link: _Link, trips: _Trips) -> None:
    time.sleep(link.shape().setup)
    with suppress(OSError), client, socket.create_connection(("127.0.0.1", link.port), IDLE_LIMIT) as server:
        client.settimeout(IDLE_LIMIT)
        # Nagle's algorithm would add delays of its own.
        for end in (client, server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        download = _Direction(lambda: link.shape()._replace(server=0), link.download, trips.server_sends)
        threading.Thread(target=_carry, args=(server, client, download), daemon=True).start()
        _carry(client, server, _Direction(link.shape, link.upload, trips.client_sends))


def _carry(source: socket.socket, target: socket.socket, direction: _Direction) -> None:
    """Copies one direction until it ends. What hasn't arrived by then is lost, like the rest of an abandoned upload."""
    chunks: queue.SimpleQueue[_Chunk | None] = queue.SimpleQueue()
    threading.Thread(target=_deliver, args=(chunks, target, direction), daemon=True).start()
    free_at = 0.0
    with suppress(OSError):
        while data := source.recv(CHUNK):
            shape = direction.shape()
            free_at = max(free_at, time.monotonic()) + 8 * len(data) / shape.bits_per_second
            is_hello = data.removeprefix(TLS_CHANGE_CIPHER_SPEC).startswith(TLS_HANDSHAKE)
            chunks.put(_Chunk(data, free_at + shape.latency + (0 if is_hello else shape.server), direction.number()))
    chunks.put(None)


def _deliver(chunks: queue.SimpleQueue[_Chunk | None], target: socket.socket, direction: _Direction) -> None:
    with suppress(OSError):
        while chunk := chunks.get():
            _sleep_until(chunk.due)
            if seconds := 8 * len(chunk.data) / direction.shape().shared_bits_per_second:
                direction.bottleneck.occupy(seconds)
            chunk.arrive()
            target.sendall(chunk.data)
        target.shutdown(socket.SHUT_RDWR)


def _sleep_until(due: float) -> None:
    time.sleep(max(0, due - time.monotonic()))
