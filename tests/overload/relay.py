"""A TCP relay in front of a node. It counts connections and requests, and can add a round trip."""

import asyncio
import re
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

# A client sends a request's head in one piece, and only after the previous response.
REQUEST_LINE = re.compile(rb"[A-Z]+ /v1/([^ ?]+)")
# The paths of liveness queries, which the server doesn't audit.
STATUS_PATHS = ("sys/health", "sys/leader", "sys/seal-status")
CHUNK_BYTES = 65536


class Relay:
    """Clients connect to `url`. `round_trip` is in seconds."""

    def __init__(self, address: str, round_trip: float) -> None:
        self.url = ""
        self.connections = 0
        self.on_request: Callable[[str], None] = lambda _path: None
        """Called with the path of each request before it is forwarded, except for liveness queries."""
        self._address = address
        self._round_trip = round_trip

    @contextmanager
    def running(self) -> Iterator[None]:
        with asyncio.Runner() as runner:
            loop = runner.get_loop()
            server = runner.run(asyncio.start_server(self._serve, "127.0.0.1", 0, backlog=1000))
            self.url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            thread = threading.Thread(target=loop.run_forever)
            thread.start()
            try:
                yield
            finally:
                loop.call_soon_threadsafe(loop.stop)
                thread.join()
                server.close()

    async def _serve(self, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        self.connections += 1
        host, port = self._address.split(":")
        from_server, to_server = await asyncio.open_connection(host, port)
        await asyncio.gather(self._copy(from_client, to_server), self._copy(from_server, to_client))

    async def _copy(self, source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while chunk := await source.read(CHUNK_BYTES):
                await asyncio.sleep(self._round_trip / 2)
                if (line := REQUEST_LINE.match(chunk)) and (path := line[1].decode()) not in STATUS_PATHS:
                    self.on_request(path)
                target.write(chunk)
        target.close()
