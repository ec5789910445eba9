"""Checks the duties of a host against servers that misbehave, and its errors for what a runtime can't do."""

import json
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import BaseRequestHandler, ThreadingTCPServer

import pytest
from conftest import RUNTIMES
from edge_runtime import Runtime, settings
from ports import free_port

# Without the client's token, these calls send no lookup first.
GET = {"op": "send", "method": "GET", "path": "probe", "token": ""}
POST = GET | {"method": "POST", "body": {"key": "value"}}
MIB = 1024 * 1024
Respond = Callable[[BaseHTTPRequestHandler], object]


@contextmanager
def mock(respond: Respond, *, reads_body: bool = True) -> Iterator[tuple[str, list[str]]]:
    """Yields the URL of a server, and the paths that it has received. It reports a healthy leader."""
    paths: list[str] = []

    class Handler(BaseHTTPRequestHandler):
        timeout = 20

        def do_GET(self) -> None:
            with suppress(OSError):
                if self.path == "/v1/sys/leader":
                    reply("200 OK", b'{"ha_enabled":false,"is_self":false,"leader_address":""}')(self)
                    return
                if reads_body:
                    self.rfile.read(int(self.headers["Content-Length"] or 0))
                paths.append(self.path)
                respond(self)

        do_POST = do_GET

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}", paths
        finally:
            server.shutdown()


def reply(head: str, body: bytes = b"") -> Respond:
    response = f"HTTP/1.1 {head}\r\nContent-Type: application/json\r\nConnection: close\r\n\r\n".encode() + body
    return lambda handler: handler.wfile.write(response)


@pytest.mark.parametrize("is_announced", [True, False])
def test_response_over_the_limit_fails(runtime: Runtime, is_announced: bool) -> None:
    respond = reply(f"200 OK\r\nContent-Length: {33 * MIB}") if is_announced else reply("200 OK", b" " * (33 * MIB))
    with mock(respond) as (url, paths):
        [result] = runtime.run(settings(url, OPENBAO_TIMEOUT="100"), GET | {"method": "POST"})
    assert "longer than" in result["message"]
    assert len(paths) == 1


@pytest.mark.parametrize("framing", ["Content-Length: 100", "Transfer-Encoding: chunked"])
def test_truncated_response_fails(runtime: Runtime, framing: str) -> None:
    with mock(reply(f"200 OK\r\n{framing}", b"2\r\n{}\r\n")) as (url, _):
        [result] = runtime.run(settings(url), POST)
    assert result["code"] == "INDETERMINATE"


def test_redirect_to_another_server_is_not_followed(runtime: Runtime) -> None:
    with mock(reply("200 OK", b"{}")) as (other, followed), mock(reply(f"302 Found\r\nLocation: {other}/v1/probe")) as (url, _):
        [result] = runtime.run(settings(url, OPENBAO_TIMEOUT="2"), GET)
    assert result["code"] == "REDIRECT_REFUSED"
    assert not followed


def test_empty_change_has_the_headers_that_gateways_require(runtime: Runtime) -> None:
    def echo(handler: BaseHTTPRequestHandler) -> None:
        reply("200 OK", json.dumps({name.lower(): value for name, value in handler.headers.items()}).encode())(handler)

    with mock(echo) as (url, _):
        [result] = runtime.run(settings(url), GET | {"method": "POST"})
    assert result["value"]["content-length"] == "0"
    assert result["value"]["user-agent"].startswith("baokit/")


def test_write_with_a_lost_response_is_sent_once(runtime: Runtime) -> None:
    with mock(lambda _: None) as (url, paths):
        [result] = runtime.run(settings(url), POST)
    assert (result["code"], paths) == ("INDETERMINATE", ["/v1/probe"])


def test_refused_connection_is_unsent_only_if_the_runtime_says_so(runtime: Runtime) -> None:
    [result] = runtime.run(settings(f"http://127.0.0.1:{free_port()}", OPENBAO_TIMEOUT="2"), POST)
    assert result["code"] == ("INDETERMINATE" if runtime.name == "workers" else "SERVER_UNREACHABLE")


def test_read_is_retried_if_a_balancer_closes_the_handshake(runtime: Runtime) -> None:
    class Closer(BaseRequestHandler):
        def handle(self) -> None:
            self.request.recv(4096)

    with ThreadingTCPServer(("127.0.0.1", 0), Closer) as server:
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        [result] = runtime.run(settings(f"https://127.0.0.1:{server.server_address[1]}", OPENBAO_TIMEOUT="4"), GET)
        server.shutdown()
    assert result["attempts"] > 1, result


@pytest.mark.parametrize("has_head", [False, True])
def test_cancellation_closes_the_connection(runtime: Runtime, has_head: bool) -> None:
    closed_at: list[float] = []

    def hang(handler: BaseHTTPRequestHandler) -> None:
        if has_head:
            reply("200 OK\r\nContent-Length: 100", b"{")(handler)
        with suppress(ConnectionError):
            handler.rfile.read()
        closed_at.append(time.monotonic())

    with mock(hang) as (url, _):
        # The end of the job would close the connection too, so the job outlives the call.
        results = runtime.run(settings(url), {"op": "cancel", "seconds": 2, "call": POST}, {"op": "sleep", "seconds": 3})
        assert results[0] == {"cancelled": True}
        assert time.monotonic() - closed_at[0] > 1


def test_upload_can_be_cancelled_or_rejected_early(runtime: Runtime) -> None:
    # More than the sockets' buffers hold.
    upload = POST | {"body": {"key": "a" * (8 * MIB)}}
    is_over = threading.Event()

    def stall(handler: BaseHTTPRequestHandler) -> None:
        if handler.path == "/v1/rejected":
            reply("413 Too Large\r\nContent-Length: 0")(handler)
        is_over.wait(60)

    with mock(stall, reads_body=False) as (url, paths):
        steps = {"op": "cancel", "seconds": 3, "call": upload}, upload | {"path": "rejected"}
        cancelled, rejected = runtime.run(settings(url), *steps)
        is_over.set()
    assert (cancelled, rejected["code"]) == ({"cancelled": True}, "VALUE_TOO_LARGE")
    assert paths == ["/v1/probe", "/v1/rejected"]


def test_max_concurrent_limits_requests_on_wasi(wasi: Runtime) -> None:
    slots = threading.Semaphore(2)

    def respond(handler: BaseHTTPRequestHandler) -> None:
        if slots.acquire(blocking=False):
            time.sleep(0.1)
            slots.release()
            reply("200 OK", b"{}")(handler)

    with mock(respond) as (url, _):
        [results] = wasi.run(settings(url, OPENBAO_MAX_CONCURRENT_OPERATIONS="2"), POST | {"parallel": 10})
    assert [result.get("status") for result in results] == [200] * 10


def test_sleeps_can_outnumber_the_timers_of_workers(workers: Runtime) -> None:
    [results] = workers.run(settings("http://127.0.0.1:1"), {"op": "sleep", "seconds": 0.1, "parallel": 11_000})
    assert results == [{}] * 11_000


def test_slow_server_gets_a_read_once(runtime: Runtime) -> None:
    def slowly(handler: BaseHTTPRequestHandler) -> None:
        time.sleep(6)
        reply("200 OK", b"{}")(handler)

    with mock(slowly) as (url, paths):
        [result] = runtime.run(settings(url, OPENBAO_TIMEOUT="15"), GET | {"path": "sys/mounts"})
    assert result["status"] == 200
    # Workers send no liveness queries, so they can't tell a slow server from a lost request.
    assert len(paths) == 1 or runtime.name == "workers"


def test_denied_request_is_final(workers: Runtime) -> None:
    [result] = workers.run(settings(f"http://127.0.0.1:{free_port()}"), POST | {"path": "over-the-limit"})
    assert (result["code"], result["attempts"]) == ("LOCAL_IO", 1)
    assert "used up its subrequests" in result["message"]


@pytest.mark.skipif("wasip2" not in RUNTIMES, reason="needs WASI: run `tests/run edge-long`")
def test_request_that_wasi_denies_is_final() -> None:
    [result] = Runtime("wasip2", f"{RUNTIMES['wasip2']}/deny").run(settings(f"http://127.0.0.1:{free_port()}"), POST)
    assert (result["code"], result["attempts"]) == ("LOCAL_IO", 1)
    assert "the runtime denied the request" in result["message"]


@pytest.mark.parametrize(
    ("name", "value"),
    [("CACERT", "ca.pem"), ("SKIP_VERIFY", "true"), ("PROXY_ADDR", "http://127.0.0.1:1"), ("POOL_SIZE", "3"),
     ("KEEP_TOKEN_ALIVE", "true")],
)
def test_unsupported_setting_is_rejected(runtime: Runtime, name: str, value: str) -> None:
    [result] = runtime.run(settings("https://127.0.0.1:1", **{f"OPENBAO_{name}": value}))
    assert result["code"] == "INVALID_SETTING"
    assert name in result["subject"].upper()
    assert "WebAssembly" in result["message"]


def test_keep_and_files_fail_with_their_cause(runtime: Runtime) -> None:
    env = settings(f"http://127.0.0.1:{free_port()}", OPENBAO_TOKEN_PATH="/token")
    del env["OPENBAO_TOKEN"]
    kept, looked_up = runtime.run(env, {"op": "keep", "uri": "openbao+kv2://secret/a"}, {"op": "lookup_self"})
    assert "background task" in kept["message"]
    assert "can't read files" in looked_up["message"]


def test_worker_variables_of_other_types_are_not_ignored(workers: Runtime) -> None:
    def errors(**variables: object) -> list[str]:
        return [error["subject"] for error in workers.run(settings("https://127.0.0.1:1", **variables), worker_env=True)]

    assert errors(OPENBAO_TIMEOUT=5, OPENBAO_KEEP_TOKEN_ALIVE=False, UNRELATED={}) == []
    assert errors(OPENBAO_TIMEOUT=-5) == ["OPENBAO_TIMEOUT"]
    assert errors(OPENBAO_KEEP_TOKEN_ALIVE=True) == ["keep_token_alive"]
    assert errors(TENANT_ALLOWED_MOUNTS=["secret"]) == ["TENANT_ALLOWED_MOUNTS"]
