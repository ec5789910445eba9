"""A Worker's visitors and bindings, and the Secrets API example on workerd."""

import http.client
import json
import os
import select
import socket
import struct
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from urllib.parse import quote, urlsplit

import servers
import shaping
from children import server
from edge_runtime import Json, Runtime, settings
from test_real import role

MIB = 1024 * 1024
URI = "openbao+kv2://secret/worker/example#token"
VALUE = f"/api/secrets/value?uri={quote(URI)}"
ROTATION = json.dumps({"uri": URI, "value": "rotated"}).encode()


@contextmanager
def example(env: Json) -> Iterator[tuple[str, Path]]:
    """Yields the example's address and its log."""
    defaults = {"PORT": "0", "SECRETS_API_REQUIRE_AUTH": "false"}
    with server(json.loads(os.environ["EDGE_EXAMPLE"]), env=defaults | env) as (child, log):
        yield servers.wait_for(r" on http://(\S+)\n", child, log, limit=300)[1], log


def connect(address: str) -> closing[http.client.HTTPConnection]:
    return closing(http.client.HTTPConnection(address, timeout=120))


def call(address: str, method: str, path: str, body: object = None, **headers: str) -> tuple[int, bytes]:
    with connect(address) as connection:
        connection.request(method, path, body, {"Content-Type": "application/json", **headers})
        response = connection.getresponse()
        return response.status, response.read()


@contextmanager
def slow(url: str, seconds: float) -> Iterator[str]:
    with shaping.proxy(urlsplit(url).port, shaping.Shape(server=seconds)) as port:
        yield f"http://127.0.0.1:{port}"


def leave_during(workers: Runtime, env: Json, step: Json, **fields: object) -> None:
    """Sends a job, and disconnects while its first request to OpenBao is in flight."""
    with connect(urlsplit(workers.url).netloc) as connection:
        connection.request("POST", "/", json.dumps({"provider": "openbao+kv2", "env": env, "steps": [step], **fields}))
        time.sleep(0.4)
        # workerd notices only a reset: after an ordinary close, the visitor might still read the response.
        connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))


def test_visitor_who_leaves_during_the_login_does_not_fail_the_others(workers: Runtime, openbao: str) -> None:
    servers.request(f"{openbao}/v1/sys/auth/leaving", {"type": "approle"})
    servers.request(f"{openbao}/v1/auth/leaving/role/api", {"token_ttl": 600})
    with slow(openbao, 0.6) as url:
        env = role(openbao, "leaving") | {"OPENBAO_URL": url, "OPENBAO_TIMEOUT": "5"}
        # Compile the code first, so that the login starts before the visitor leaves.
        workers.run(env, {"op": "lookup_self"})
        leave_during(workers, env, {"op": "lookup_self"}, share="leaving")
        [token] = workers.run(env, {"op": "lookup_self"}, share="leaving")
    assert "accessor" in token, token


def test_rotation_of_a_visitor_who_leaves_replaces_the_cached_value(workers: Runtime, openbao: str) -> None:
    uri = "openbao+kv2://secret/worker/left#key"
    servers.request(f"{openbao}/v1/secret/data/worker/left", {"data": {"key": "old"}})
    read, shared = {"op": "read", "uri": uri}, {"share": "rotating", "cache_ttl": 600}
    with slow(openbao, 0.6) as url:
        assert workers.run(settings(url), read, **shared)[0]["value"] == "old"
        leave_during(workers, settings(url), {"op": "rotate", "uri": uri, "value": "new"}, **shared)
        servers.request(f"{openbao}/v1/secret/data/worker/left", has='"new"')
        deadline = time.monotonic() + 20
        while workers.run(settings(url), read, **shared)[0].get("value") != "new":
            assert time.monotonic() < deadline
            time.sleep(0.1)


def test_fetcher_reaches_a_server_with_a_private_ca(tmp_path: Path) -> None:
    with servers.real_tls_server(tmp_path) as url, example(settings(url, CLUSTER_CA=str(tmp_path / "vault-ca.pem"))) as started:
        address, log = started
        assert call(address, "POST", "/api/secrets/rotate", ROTATION)[0] == 200
        assert json.loads(call(address, "GET", VALUE)[1])["value"] == "rotated"
        assert '"purpose":"rotate"' in log.read_text()


def test_example_limits_hosts_and_bodies_and_streams_events(openbao: str) -> None:
    with example(settings(openbao, SECRETS_ENFORCE_SCOPE="true")) as (address, log):
        assert b"HOST_NOT_LOCAL" in call(address, "GET", VALUE, Host="public.example")[1]
        assert "SECRETS_ENFORCE_SCOPE " in log.read_text()
        assert call(address, "HEAD", "/healthz") == (200, b"")
        assert call(address, "GET", "/other")[0] == 404
        assert call(address, "POST", "/api/secrets/rotate", iter([b" " * MIB, b" " * MIB, b" "]))[0] == 413

        with connect(address) as subscriber:
            subscriber.request("GET", "/api/secrets/events")
            events = subscriber.getresponse()
            assert call(address, "POST", "/api/secrets/rotate", ROTATION)[0] == 200
            assert any(b'"purpose":"rotate"' in events.readline() for _ in range(20))


def test_stalled_uploads_block_only_large_bodies_until_they_end(openbao: str) -> None:
    large = ROTATION + b" " * MIB
    head = f"POST /api/secrets/rotate HTTP/1.1\r\nHost: localhost\r\nContent-Length: {2 * MIB}\r\n\r\n".encode()
    with example(settings(openbao)) as (address, _):
        with ExitStack() as stack:
            # The budget has room for 16 of them.
            port = urlsplit(f"//{address}").port
            uploads = [stack.enter_context(socket.create_connection(("127.0.0.1", port), 60)) for _ in range(17)]
            for upload in uploads:
                with suppress(ConnectionError):
                    upload.sendall(head + b" " * MIB)
            [rejected], _, _ = select.select(uploads, [], [], 25)
            assert rejected.recv(12) == b"HTTP/1.1 503"
            assert call(address, "POST", "/api/secrets/rotate", ROTATION)[0] == 200
        deadline = time.monotonic() + 20
        while call(address, "POST", "/api/secrets/rotate", large)[0] != 200:
            assert time.monotonic() < deadline
            time.sleep(0.1)
