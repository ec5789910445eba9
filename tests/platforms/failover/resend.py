"""Checks that a driver's transport never resends a request by itself.

HTTP libraries tend to retry when a reused connection closes without a response. This server executes a request and then
drops the connection, so such a retry would apply the change twice.
"""

import argparse
import itertools
import os
import socket
import struct
import subprocess
import sys
import threading
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

# Requests that aren't idempotent: method, path and value. `-` means no body.
REQUESTS = [
    ("POST", "engine/change", "value"),
    ("POST", "engine/change", "-"),
    ("PUT", "engine/change", "value"),
    ("PATCH", "engine/change", "value"),
    ("DELETE", "engine/change", "-"),
    ("GET", "database/creds/role", "-"),
]
ENDINGS = ["close", "reset"]

executed: Counter[str] = Counter()
reused: set[str] = set()


class Handler(BaseHTTPRequestHandler):
    """Drops the connection after the first request for a path that ends in one of `ENDINGS`."""

    protocol_version = "HTTP/1.1"
    is_reused = False

    def execute(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path = self.path.removeprefix("/v1/")
        executed[path] += 1
        if self.is_reused:
            reused.add(path)
        self.is_reused = True
        if executed[path] == 1 and path.endswith(tuple(ENDINGS)):
            self.close_connection = True
            if path.endswith("reset"):
                self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                self.connection.close()
        else:
            self.wfile.write(b'HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 11\r\n\r\n{"data":{}}')

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = execute


def call(driver: subprocess.Popen[str], method: str, path: str, value: str) -> str:
    """Sends one request through the driver. Returns `ok` or the error code."""
    assert driver.stdin and driver.stdout
    print(0, method, path, value, file=driver.stdin, flush=True)
    words = next(line for line in driver.stdout if line.startswith("0 ")).split()
    return words[2] if words[1] == "error" else "ok"


def probe(driver: subprocess.Popen[str], is_libcurl: bool) -> int:
    """Prints the outcome of each dropped request, and returns the number of wrong ones."""
    wrong = 0
    for number, ((method, prefix, value), ending) in enumerate(itertools.product(REQUESTS, ENDINGS)):
        # Leave an idle connection in each pool that the transport may have.
        warm_up = [call(driver, "GET", "engine/read", "-"), call(driver, method, f"{prefix}-{number}", value)]
        path = f"{prefix}-{number}-{ending}"
        result = call(driver, method, path, value)
        expected = (2, "ok") if is_libcurl and value == "-" else (1, "INDETERMINATE")
        is_right = warm_up == ["ok", "ok"] and (executed[path], result) == expected
        wrong += not is_right
        connection = "reused" if path in reused else "new"
        print(f"{method:6} {path:30} {connection} connection, sent {executed[path]}, {result}", "" if is_right else "WRONG")
    return wrong


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--libcurl", action="store_true", help="expect the resends that README.md lists for Linux's URLSession")
    parser.add_argument("driver", nargs=argparse.REMAINDER, help="the driver's command")
    arguments = parser.parse_args()
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        env = os.environ | {"OPENBAO_URL": url, "OPENBAO_TOKEN": "token", "TENANT_ALLOWED_MOUNTS": "secret"}
        with subprocess.Popen(arguments.driver, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as driver:
            wrong = probe(driver, arguments.libcurl)
    if not reused:
        print("the transport never reused a connection")
    return int(wrong > 0 or not reused)


if __name__ == "__main__":
    sys.exit(main())
