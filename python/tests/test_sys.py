"""Administrative operations against the dev server, real OpenBao, or canned responses."""

import asyncio
import io
import json
import pickle
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest
from conftest import LIVENESS

from baokit import AsyncClient, BaokitError, Client, SecretValue
from baokit.sys import AutopilotConfiguration, Health, Mount, RaftServer, Role
from baokit.testing import DevServer

Operate = Callable[[str, Callable[[Any], Any]], Any]
# Generous enough for a busy machine. Passing tests never wait this long.
LIMIT = 20

POLICY = 'path "secret/data/app/*" { capabilities = ["read"] }'
AUTOPILOT = {
    "cleanup_dead_servers": False, "dead_server_last_contact_threshold": "24h0m0s", "last_contact_threshold": "10s",
    "max_trailing_logs": 1000, "min_quorum": 0, "server_stabilization_time": "10s",
}
MEMBER = {
    "id": "n1", "address": "n1:8201", "node_status": "alive", "status": "leader", "healthy": True, "last_contact": "0s",
    "last_index": 7,
}
STATE = {"healthy": True, "failure_tolerance": 1, "leader": "n1", "voters": ["n1"], "servers": {"n1": MEMBER}}
LEASE = {"lease_id": "database/creds/app/x", "lease_duration": 3600, "renewable": True}
INSTALLED = {"2.7.2": {"timestamp_installed": "2026-06-01T00:00:00Z", "previous_version": None}}
NODE = {
    "hostname": "n1", "api_address": "http://n1:8200", "cluster_address": "https://n1:8201", "active_node": True,
    "last_echo": None, "version": "2.7.2",
}
SNAPSHOT = Path(__file__).parents[2] / "core" / "testing" / "raft.snap"
RESPONSES = {
    "/v1/sys/ha-status": {"data": {"nodes": [NODE]}},
    "/v1/sys/version-history": {"data": {"keys": ["2.7.2"], "key_info": INSTALLED}},
    "/v1/sys/leader": {"ha_enabled": True, "is_self": True, "leader_address": "http://127.0.0.1:1"},
    "/v1/sys/health": {"initialized": True, "sealed": False, "standby": False, "version": "2.7.2", "server_time_utc": 1},
    "/v1/sys/seal-status": {
        "type": "shamir", "initialized": False, "sealed": True, "t": 0, "n": 0, "progress": 0, "version": "2.7.2",
        "storage_type": "raft",
    },
    "/v1/sys/init": {"keys_base64": ["canary-share", "canary-other"], "root_token": "canary-root"},
    "/v1/sys/leases/renew": LEASE,
    "/v1/sys/leases/lookup": {"data": {
        "id": LEASE["lease_id"], "issue_time": "2026-01-01T00:00:00Z", "expire_time": None, "last_renewal": None,
        "renewable": True, "ttl": 60,
    }},
    "/v1/sys/rotate/root/init": {"data": {"started": True, "nonce": "n-1", "t": 2, "n": 3, "progress": 0, "required": 1}},
    "/v1/sys/rotate/root/update": {"data": {
        "complete": True, "nonce": "n-1", "verification_nonce": "n-2", "keys_base64": ["canary-1", "canary-2", "canary-3"],
    }},
    "/v1/sys/key-status": {"data": {"term": 2, "install_time": "2026-01-01T00:00:00Z", "encryptions": 7}},
    "/v1/sys/audit": {"data": {"file/": {"type": "file", "description": "", "options": {"file_path": "stdout"}}}},
    "/v1/auth/token/accessors": {"data": {"keys": ["a-1"]}},
    "/v1/auth/token/lookup-accessor": {"data": {
        "accessor": "a-1", "display_name": "root", "path": "auth/token/root", "policies": ["root"], "creation_time": 1,
        "expire_time": None, "ttl": 0, "explicit_max_ttl": 0, "num_uses": 0, "orphan": True,
    }},
    "/v1/sys/storage/raft/join": {"joined": True},
    "/v1/sys/storage/raft/configuration": {"data": {"config": {"index": 7, "servers": [
        {"node_id": "n1", "address": "n1:8201", "leader": True, "voter": True},
    ]}}},
    "/v1/sys/storage/raft/autopilot/state": {"data": STATE},
    "/v1/sys/storage/raft/autopilot/configuration": {"data": AUTOPILOT},
}


RESPONSES["/v1/sys/unseal"] = RESPONSES["/v1/sys/seal-status"]


class Server(ThreadingHTTPServer):
    """Serves canned responses and records the requests."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Canned)
        self.requests: list[tuple[str, str, bytes]] = []
        self.url = f"http://127.0.0.1:{self.server_port}"


class Canned(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Server

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("content-length") or 0))
        path = self.path.split("?")[0]
        if path != LIVENESS:
            self.server.requests.append((self.command, path, body))
        is_snapshot = self.command == "GET" and path == "/v1/sys/storage/raft/snapshot"
        response = SNAPSHOT.read_bytes() if is_snapshot else json.dumps(RESPONSES.get(path)).encode()
        self.send_response(200)
        self.send_header("content-type", "application/octet-stream" if is_snapshot else "application/json")
        self.send_header("content-length", str(len(response)))
        self.end_headers()
        self.wfile.write(response)

    do_POST = do_DELETE = do_GET

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def canned() -> Iterator[Server]:
    with Server() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(params=[Client, AsyncClient])
def operate(request: pytest.FixtureRequest) -> Operate:
    """Returns a function that runs a sys operation with either client class: operate(url, lambda sys: sys.health())."""
    def operate(url: str, call: Callable[[Any], Any]) -> Any:  # noqa: ANN401
        if request.param is Client:
            with Client(url=url, token="root") as client:
                return call(client.sys)

        async def run() -> Any:  # noqa: ANN401
            async with AsyncClient(url=url, token="root") as client:
                return await call(client.sys)

        return asyncio.run(run())

    return operate


def test_mounts_policies_and_wrapped_values_round_trip(any_server: str, operate: Operate) -> None:
    assert isinstance(operate(any_server, lambda sys: sys.health()), Health)
    assert operate(any_server, lambda sys: sys.at(any_server).seal_status()).sealed is False
    assert operate(any_server, lambda sys: sys.leader()).leader_address is not None
    assert operate(any_server, lambda sys: sys.enable_mount("ours", "kv-v2", description="of the team")) is None
    mount = operate(any_server, lambda sys: sys.mounts())["ours/"]
    assert isinstance(mount, Mount) and (mount.kind, mount.description, mount.options) == ("kv", "of the team", {"version": "2"})
    # A write waits until the server has set up the new mount in the background, so that the removal can't race with that.
    with Client(url=any_server, token="root") as client:
        client.kv2("ours").write("ready", {"key": "value"})
    operate(any_server, lambda sys: sys.disable_mount("ours"))
    assert "ours/" not in operate(any_server, lambda sys: sys.mounts())
    operate(any_server, lambda sys: sys.put_policy("app", POLICY))
    assert operate(any_server, lambda sys: sys.policy("app")) == POLICY
    assert "app" in operate(any_server, lambda sys: sys.policies())
    operate(any_server, lambda sys: sys.delete_policy("app"))
    with pytest.raises(BaokitError) as caught:
        operate(any_server, lambda sys: sys.policy("app"))
    assert caught.value.code == "NOT_FOUND"

    wrapped = operate(any_server, lambda sys: sys.wrap({"pin": "1234"}, 60))
    assert operate(any_server, lambda sys: sys.wrapping_lookup(wrapped.token)).creation_path == "sys/wrapping/wrap"
    fresh = operate(any_server, lambda sys: sys.rewrap(wrapped.token.expose_str()))
    assert operate(any_server, lambda sys: sys.unwrap(fresh.token)).expose()["data"] == {"pin": "1234"}
    with pytest.raises(BaokitError) as caught:
        operate(any_server, lambda sys: sys.unwrap(fresh.token))
    assert caught.value.code == "WRAPPING_TOKEN_SPENT"


def test_app_role_round_trips_and_issues_usable_secret_ids(any_server: str, operate: Operate) -> None:
    operate(any_server, lambda sys: sys.enable_auth("apps", "approle"))
    assert operate(any_server, lambda sys: sys.auths())["apps/"].kind == "approle"
    operate(any_server, lambda sys: sys.app_role("apps").put_role("app", Role(["default"], token_ttl=1200)))
    role = operate(any_server, lambda sys: sys.app_role("apps").role("app"))
    assert (role.token_policies, role.token_ttl) == (["default"], 1200)
    operate(any_server, lambda sys: sys.app_role("apps").put_role("app", role._replace(token_num_uses=10)))
    assert operate(any_server, lambda sys: sys.app_role("apps").role("app")) == role._replace(token_num_uses=10)
    assert operate(any_server, lambda sys: sys.app_role("apps").roles()) == ["app"]

    role_id = operate(any_server, lambda sys: sys.app_role("apps").role_id("app"))
    issued = operate(any_server, lambda sys: sys.app_role("apps").secret_id("app"))
    credential = {"role_id": role_id.expose_str(), "secret_id": issued.secret_id.expose_str()}
    with Client(url=any_server, auth_mount="apps", **credential) as client:
        assert "default" in client.lookup_self().policies
    assert issued.accessor in operate(any_server, lambda sys: sys.app_role("apps").secret_id_accessors("app"))
    assert operate(any_server, lambda sys: sys.app_role("apps").secret_id_info("app", issued.accessor)).expiration_time is None
    operate(any_server, lambda sys: sys.app_role("apps").destroy_secret_id("app", issued.accessor))
    wrapped = operate(any_server, lambda sys: sys.app_role("apps").wrapped_secret_id("app", 300))
    assert wrapped.ttl == 300 and "secret_id" in operate(any_server, lambda sys: sys.unwrap(wrapped.token)).expose()["data"]
    operate(any_server, lambda sys: sys.app_role("apps").delete_role("app"))
    operate(any_server, lambda sys: sys.disable_auth("apps"))
    assert "apps/" not in operate(any_server, lambda sys: sys.auths())


def test_seal_is_reported_in_status(baokit_server: DevServer, operate: Operate) -> None:
    operate(baokit_server.url, lambda sys: sys.step_down())
    operate(baokit_server.url, lambda sys: sys.seal())
    assert operate(baokit_server.url, lambda sys: sys.seal_status()).sealed
    assert operate(baokit_server.url, lambda sys: sys.reset_unseal()).progress == 0


def test_init_returns_redacted_shares_and_root_token(canned: Server, operate: Operate) -> None:
    result = operate(canned.url, lambda sys: sys.init(2, 2))
    assert [share.expose_str() for share in result.shares] == ["canary-share", "canary-other"]
    assert result.root_token.expose_str() == "canary-root"
    assert "canary" not in repr(result) + str(result) + f"{result!r:>9}"
    with pytest.raises(TypeError, match="pickle"):
        pickle.dumps(result)
    assert json.loads(canned.requests[-1][2]) == {"secret_shares": 2, "secret_threshold": 2}


def test_rekey_sends_parameters_and_returns_redacted_shares(canned: Server, operate: Operate) -> None:
    assert operate(canned.url, lambda sys: sys.encryption_key()) == (2, "2026-01-01T00:00:00Z", 7)
    assert operate(canned.url, lambda sys: sys.rotate_encryption_key()) is None
    started = operate(canned.url, lambda sys: sys.start_rekey(3, 2))
    assert (started.nonce, started.required, started.new_shares) == ("n-1", 1, [])
    assert json.loads(canned.requests[-1][2]) == {"secret_shares": 3, "secret_threshold": 2, "require_verification": True}
    created = operate(canned.url, lambda sys: sys.rekey("canary-old", started.nonce))
    assert (created.started, created.nonce, created.shares, created.required) == (True, "n-2", 3, 2)
    assert created.new_shares[2].expose_str() == "canary-3" and "canary" not in repr(created)
    assert json.loads(canned.requests[-1][2]) == {"key": "canary-old", "nonce": "n-1"}
    assert operate(canned.url, lambda sys: sys.rekey_status()).threshold == 2
    operate(canned.url, lambda sys: sys.cancel_rekey())
    assert canned.requests[-1][:2] == ("DELETE", "/v1/sys/rotate/root/init")


def test_audit_devices_and_tokens_are_listed(canned: Server, operate: Operate) -> None:
    assert operate(canned.url, lambda sys: sys.audit_devices())["file/"].options == {"file_path": "stdout"}
    (accessor,) = operate(canned.url, lambda sys: sys.token_accessors())
    token = operate(canned.url, lambda sys: sys.token(accessor))
    assert (token.display_name, token.expire_time, token.period) == ("root", None, 0)


def test_lease_ha_status_and_version_history_responses_are_parsed(canned: Server, operate: Operate) -> None:
    assert operate(canned.url, lambda sys: sys.renew_lease("x", 3600)) == tuple(LEASE.values())
    assert operate(canned.url, lambda sys: sys.lookup_lease("x")).ttl == 60
    assert operate(canned.url, lambda sys: sys.revoke_lease("x")) is None
    assert operate(canned.url, lambda sys: sys.ha_status())[0].hostname == "n1"
    assert operate(canned.url, lambda sys: sys.version_history())[0].previous is None


def test_raft_methods_send_expected_bodies_and_parse_responses(canned: Server, operate: Operate) -> None:
    operate(canned.url, lambda sys: sys.raft.join("http://n1:8200", non_voter=True))
    assert json.loads(canned.requests[-1][2]) == {"leader_api_addr": "http://n1:8200", "non_voter": True, "retry": False}
    configuration = operate(canned.url, lambda sys: sys.raft.configuration())
    assert configuration.index == 7 and configuration.servers == [RaftServer("n1", "n1:8201", leader=True, voter=True)]
    assert operate(canned.url, lambda sys: sys.raft.autopilot_state()).servers["n1"].healthy
    settings = operate(canned.url, lambda sys: sys.raft.autopilot_configuration())
    assert settings == AutopilotConfiguration(**AUTOPILOT)
    operate(canned.url, lambda sys: sys.raft.set_autopilot_configuration(settings._replace(min_quorum=3)))
    assert json.loads(canned.requests[-1][2]) == {**AUTOPILOT, "min_quorum": 3}
    slower = settings._replace(last_contact_threshold=timedelta(minutes=1))
    operate(canned.url, lambda sys: sys.raft.set_autopilot_configuration(slower))
    assert json.loads(canned.requests[-1][2]) == {**AUTOPILOT, "last_contact_threshold": "60s"}
    for name in ("promote", "demote", "remove_peer"):
        operate(canned.url, lambda sys, name=name: getattr(sys.raft, name)("n3"))
        assert json.loads(canned.requests[-1][2]) == {"server_id": "n3"}


def test_snapshot_round_trips_through_bytes_and_files(canned: Server, operate: Operate, tmp_path: Path) -> None:
    snapshot = operate(canned.url, lambda sys: sys.raft.snapshot())
    assert snapshot == SNAPSHOT.read_bytes()
    with open(tmp_path / "snapshot", "w+b") as file:
        assert operate(canned.url, lambda sys: sys.raft.snapshot(file)) == b""
        file.flush()
        assert (tmp_path / "snapshot").read_bytes() == snapshot
        operate(canned.url, lambda sys: sys.raft.restore(file))
    assert canned.requests[-1] == ("POST", "/v1/sys/storage/raft/snapshot", snapshot)
    operate(canned.url, lambda sys: sys.raft.restore_force(snapshot))
    assert canned.requests[-1] == ("POST", "/v1/sys/storage/raft/snapshot-force", snapshot)
    with pytest.raises(BaokitError) as caught:
        operate(canned.url, lambda sys: sys.raft.snapshot(io.StringIO()))
    assert caught.value.code == "LOCAL_IO"


def test_slow_snapshot_file_read_does_not_block_other_requests(canned: Server) -> None:
    class Slow(io.BytesIO):
        """Blocks reads until another call has completed."""

        def read(self, size: int | None = -1) -> bytes:
            reading.set()
            return super().read(size) if responded.wait(LIMIT) else b""

    reading, responded = threading.Event(), threading.Event()
    with Client(url=canned.url, token="root") as client, ThreadPoolExecutor() as pool:
        restored = pool.submit(client.sys.raft.restore, Slow(b"a snapshot"))
        assert reading.wait(LIMIT)
        client.sys.health()
        responded.set()
        restored.result()
    assert canned.requests[-1] == ("POST", "/v1/sys/storage/raft/snapshot", b"a snapshot")


def test_process_exits_cleanly_during_file_read(canned: Server) -> None:
    """If the read returned to a Rust thread during interpreter exit, the process would crash."""
    program = f"""
import io, time
from baokit import BaokitError, Client

class Endless(io.BytesIO):
    def read(self, size=-1):
        while True:
            time.sleep(0.01)

class Last:
    def __del__(self, sleep=time.sleep):
        sleep(0.5)

last = Last()
try:
    Client(url={canned.url!r}, token="root").sys.raft.restore(Endless(b"a snapshot"), timeout=1)
except BaokitError as error:
    print(error.code)
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=LIMIT)
    assert (done.returncode, done.stdout, done.stderr) == (0, "INDETERMINATE\n", "")


def test_coroutines_are_named_after_their_method() -> None:
    client = AsyncClient(url="http://127.0.0.1:1", token="root")
    calls = client.sys.health(), client.sys.raft.configuration(), client.sys.app_role("approle").roles()
    assert [call.__qualname__ for call in calls] == ["AsyncSys.health", "AsyncRaft.configuration", "AsyncAppRole.roles"]
    for call in calls:
        call.close()


def test_invalid_arguments_are_rejected_without_leaking_values(canned: Server, operate: Operate) -> None:
    for call, expected in [
        (lambda sys: sys.init(256, 2), "shares: it must be from 0 to 255"),
        (lambda sys: sys.unseal(b"canary"), "share must be"),
        (lambda sys: sys.unwrap({"canary": 1}), "token must be str or SecretValue, not dict"),
        (lambda sys: sys.app_role("approle").put_role("app", "canary"), "role must be a baokit.sys.Role, not str"),
        (lambda sys: sys.app_role("approle").put_role("app", Role("canary")), "role: a field has the wrong type"),
    ]:
        with pytest.raises((TypeError, ValueError), match=expected) as caught:
            operate(canned.url, call)
        assert "canary" not in str(caught.value)
    with pytest.raises(BaokitError) as caught:
        operate(canned.url, lambda sys: sys.at("http://stranger.example").unseal("canary"))
    assert caught.value.code == "INVALID_NODE" and not canned.requests


def test_unseal_accepts_secret_value(canned: Server, operate: Operate) -> None:
    result = operate(canned.url, lambda sys: sys.init(2, 2))
    assert isinstance(result.shares[0], SecretValue)
    assert operate(canned.url, lambda sys: sys.unseal(result.shares[0])).sealed
    assert json.loads(canned.requests[-1][2])["key"] == "canary-share"
