"""Servers that misbehave, for TransportTests.swift. Usage: faults.py CERTIFICATE KEY

The first line is the control server's address. There, `POST /http` and `POST /https` start a server and return its URL,
and `GET /URL` returns its events. A request's path selects the response; on an unknown path, the server never responds.
"""

import json
import socket
import ssl
import sys
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

RESPONSES = {
    "ok": (200, {"Set-Cookie": "id=1", "Cache-Control": "max-age=600"}),
    "slow": (200, {}),
    "last": (200, {}),
    "redirect": (307, {"Location": "/v1/ok"}),
    "basic": (401, {"WWW-Authenticate": 'Basic realm="test"'}),
    "bearer": (401, {"WWW-Authenticate": 'Bearer error="invalid_token"'}),
}
EVENTS: dict[int, list[str]] = {}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    timeout = 120
    server: ThreadingHTTPServer

    def handle(self) -> None:
        with suppress(ConnectionError):
            super().handle()

    def log_message(self, format: str, *args: object) -> None:
        pass

    def respond(self, status: int, headers: dict[str, str], document: object) -> None:
        body = json.dumps(document).encode()
        self.send_response(status)
        for name, value in {**headers, "Content-Type": "application/json", "Content-Length": str(len(body))}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)


class Faulty(Handler):
    def serve(self) -> None:
        events, path = EVENTS[self.server.server_port], self.path.removeprefix("/v1/")
        if path == "sys/leader":
            # Any slow response causes this liveness query, so it isn't an event.
            self.respond(200, {}, {"ha_enabled": False})
            return
        events.append(" ".join([self.command, path, *(name for name in ("Cookie", "X-App") if name in self.headers)]))
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if path == "slow":
            time.sleep(1.5)
        if path in RESPONSES:
            self.respond(*RESPONSES[path], {})
            if path == "last":
                # Like a keep-alive timeout, which the response doesn't announce.
                self.connection.shutdown(socket.SHUT_RDWR)
                events.append("closed")
            return
        self.close_connection = True
        if path == "crash":
            self.server.shutdown()
            self.server.socket.close()
        elif path != "drop" and not self.rfile.read(1):
            events.append("abandoned")

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = serve


class Control(Handler):
    def do_POST(self) -> None:
        scheme, server = self.path[1:], ThreadingHTTPServer(("127.0.0.1", 0), Faulty)
        if scheme == "https":
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(sys.argv[1], sys.argv[2])
            server.socket = context.wrap_socket(server.socket, server_side=True)
        EVENTS[server.server_port] = []
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.respond(200, {}, {"url": f"{scheme}://127.0.0.1:{server.server_port}"})

    def do_GET(self) -> None:
        self.respond(200, {}, EVENTS[int(self.path.rsplit(":", 1)[1])])


if __name__ == "__main__":
    control = ThreadingHTTPServer(("127.0.0.1", 0), Control)
    print(f"listening http://127.0.0.1:{control.server_port}", flush=True)
    control.serve_forever()
