"""The hvac adapter with several URLs on a real Raft cluster, and requests that must not be retried."""

import json
import socketserver
import tarfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from io import BytesIO
from pathlib import Path

import hvac
import pytest
import requests
from conftest import LIVENESS, free_port, serving
from prerequisites import openbao

import baokit.hvac
from baokit import BaokitError, Client


def connect(*urls: str, token: str = "") -> hvac.Client:
    return hvac.Client(url=",".join(urls), token=token, adapter=baokit.hvac.Adapter, timeout=60)


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[str]]:
    """Starts two uninitialized nodes, and yields their URLs."""
    with ExitStack() as running:
        urls = []
        for name in ("a", "b"):
            port, cluster = free_port(), f"127.0.0.1:{free_port()}"
            urls.append(f"http://127.0.0.1:{port}")
            (tmp_path / name).mkdir()
            config = {
                "storage": {"raft": {"path": str(tmp_path / name), "node_id": name, "performance_multiplier": 1}},
                "listener": {"tcp": {"address": f"127.0.0.1:{port}", "cluster_address": cluster, "tls_disable": True}},
                "api_addr": urls[-1],
                "cluster_addr": f"https://{cluster}",
                "log_level": "error",
            }
            file = tmp_path / f"{name}.json"
            file.write_text(json.dumps(config))
            running.enter_context(serving(port, [openbao("2.7.2"), "server", "-config", file]))
        yield urls


def test_node_calls_reach_first_url_and_snapshots_reach_leader(nodes: list[str]) -> None:
    leader, standby = nodes
    first = connect(leader, standby)
    initialized = first.sys.initialize(1, 1)
    keys, first.token = initialized["keys"], initialized["root_token"]
    first.sys.submit_unseal_keys(keys)
    wait_until(lambda: first.sys.read_leader_status()["is_self"])

    client = connect(standby, leader, token=first.token)
    # The first node is uninitialized, so the client fails over to the leader and stays there.
    client.sys.create_or_update_policy("before", 'path "a" { capabilities = ["read"] }')
    assert not client.sys.is_initialized()
    client.sys.join_raft_cluster(leader)
    assert client.sys.is_sealed()
    client.sys.submit_unseal_keys(keys)
    wait_until(lambda: not hvac.Client(url=standby).sys.is_sealed())
    wait_until(lambda: client.sys.read_health_status().status_code == 429)

    snapshot = client.sys.take_raft_snapshot().content
    with tarfile.open(fileobj=BytesIO(snapshot)) as archive:
        assert "state.bin" in archive.getnames()
    client.sys.create_or_update_policy("after", 'path "a" { capabilities = ["read"] }')
    assert connect(standby, leader, token=first.token).sys.restore_raft_snapshot(BytesIO(snapshot)).ok
    wait_until(lambda: "after" not in connect(leader, token=first.token).sys.list_policies()["data"]["policies"])


@pytest.fixture
def lossy() -> Iterator[tuple[str, list[bytes]]]:
    """Runs a server that reads each request and hangs up. Yields its URL and the request lines."""
    received: list[bytes] = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            line = self.rfile.readline().strip()
            if line and LIVENESS.encode() not in line:
                received.append(line)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_address[1]}", received
        server.shutdown()


def test_hvac_does_not_retry_credential_request(lossy: tuple[str, list[bytes]]) -> None:
    url, received = lossy
    with pytest.raises(requests.ConnectionError) as caught:
        hvac.Client(url=url, token="t", adapter=baokit.hvac.Adapter, timeout=5).secrets.database.generate_credentials("app")
    assert (caught.value.__cause__.code, received) == ("INDETERMINATE", [b"GET /v1/database/creds/app HTTP/1.1"])


def test_client_does_not_retry_credential_request(lossy: tuple[str, list[bytes]]) -> None:
    url, received = lossy
    with Client(url=url, token="t", renewal_threshold=0, timeout=5) as client, pytest.raises(BaokitError) as caught:
        client.request("GET", "database/creds/app")
    assert (caught.value.code, received) == ("INDETERMINATE", [b"GET /v1/database/creds/app HTTP/1.1"])
