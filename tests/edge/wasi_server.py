"""Serves the WASI 0.2 runner over HTTP. Like `wasmtime serve`, it starts one instance per request.

At the path /deny, the runtime denies all outgoing requests, as Spin does for a host that isn't allowed.
"""

import sys
import tempfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from wasmtime import Config, Engine, Store, WasiConfig
from wasmtime.component import Component, Linker, Variant

CONFIG = Config()
CONFIG.cranelift_opt_level = "none"
ENGINE = Engine(CONFIG)
COMPONENT = Component.from_file(ENGINE, sys.argv[1])


def deny_requests(linker: Linker) -> None:
    name = next(name for name in COMPONENT.type.imports(ENGINE) if name.startswith("wasi:http/outgoing-handler"))
    linker.allow_shadowing = True
    with linker.root() as root, root.add_instance(name) as handler:
        handler.add_func("handle", lambda *_: Variant("HTTP-request-denied"))


def run(job: bytes, *, denies: bool) -> bytes:
    linker = Linker(ENGINE)
    linker.add_wasip2()
    linker.add_wasi_http()
    if denies:
        deny_requests(linker)
    with tempfile.TemporaryDirectory() as folder, Store(ENGINE) as store:
        stdin, stdout = Path(folder, "job"), Path(folder, "outcome")
        stdin.write_bytes(job)
        wasi = WasiConfig()
        wasi.stdin_file = stdin
        wasi.stdout_file = stdout
        wasi.inherit_stderr()
        store.set_wasi(wasi)
        store.set_wasi_http()
        instance = linker.instantiate(store, COMPONENT)
        command = instance.get_export_index(store, "wasi:cli/run@0.2.0")
        instance.get_func(store, instance.get_export_index(store, "run", command))(store)
        return stdout.read_bytes()


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        outcome = run(self.rfile.read(int(self.headers["Content-Length"])), denies=self.path == "/deny")
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(outcome)


class Server(ThreadingHTTPServer):
    request_queue_size = 128


with Server(("127.0.0.1", 0), Handler) as server:
    print(f"listening on http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
