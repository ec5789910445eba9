"""Runs the main operations on a real server, directly and through the Secrets API."""

import json
import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import servers
from children import ROOT, run
from edge_runtime import Json, Runtime, settings


def test_large_value_is_written_read_and_rotated(runtime: Runtime, openbao: str) -> None:
    uri, value = f"openbao+kv2://secret/{runtime.name}/gro%C3%9F#key", "é" * 200_000
    read, rotate = {"op": "read", "uri": uri}, {"op": "rotate_generated", "uri": uri}
    results = runtime.run(settings(openbao), {"op": "write", "uri": uri, "value": value}, read, rotate, read, rotate, read)
    assert [change["new_version"] for change in results[::2]] == [1, 2, 3]
    written, first, second = (secret["value"] for secret in results[1::2])
    assert written == value
    assert first != second


def test_transit_round_trips(runtime: Runtime, openbao: str) -> None:
    mount = f"transit-{runtime.name}"
    servers.request(f"{openbao}/v1/sys/mounts/{mount}", {"type": "transit"})
    servers.request(f"{openbao}/v1/{mount}/keys/key", {"type": "aes256-gcm96"})
    env = settings(openbao, TENANT_ALLOWED_MOUNTS=f"openbao+transit:{mount}")
    step = {"op": "transit", "uri": f"openbao+transit://{mount}/key"}
    [encrypted] = runtime.run(env, step | {"action": "encrypt", "item": {"bytes": [0, 255]}})
    assert runtime.run(env, step | {"action": "decrypt", "item": {"text": encrypted["value"]}}) == [{"value": [0, 255]}]


def test_secrets_api_client_writes_and_reads(runtime: Runtime, openbao: str) -> None:
    uri = f"openbao+kv2://secret/{runtime.name}/api#key"
    env = settings(openbao, BIND="127.0.0.1:0", SECRETS_API_REQUIRE_AUTH="false", AUDIT_FILE=os.devnull)
    with servers.listening([os.environ["EDGE_SECRETS_API"]], env) as url:
        results = runtime.run({}, {"op": "write", "uri": uri, "value": "a"}, {"op": "read", "uri": uri}, secrets_api=url)
    assert results[-1].get("value") == "a", results


def test_private_ca_is_named_as_a_cause(runtime: Runtime, tmp_path: Path) -> None:
    with servers.real_tls_server(tmp_path) as url:
        [result] = runtime.run(settings(url, OPENBAO_TIMEOUT="3"), {"op": "lookup_self"})
    assert result["code"] == ("CONNECTION_LOST" if runtime.name == "workers" else "TLS_FAILED")
    assert "certificate" in result["message"]


def test_concurrent_visitors_share_the_login_of_their_instance(runtime: Runtime, openbao: str) -> None:
    mount = f"shared-{runtime.name}"
    servers.request(f"{openbao}/v1/sys/auth/{mount}", {"type": "approle"})
    servers.request(f"{openbao}/v1/auth/{mount}/role/api", {"token_ttl": 600})
    env = role(openbao, mount)
    with ThreadPoolExecutor(20) as threads:
        tokens = list(threads.map(lambda _: runtime.run(env, {"op": "lookup_self"}, share="login")[0], range(20)))
    logins = len({token["accessor"] for token in tokens})
    assert logins in {"workers": [1], "wasip2": [20], "wasip3": range(1, 20)}[runtime.name]


def test_example_role_stores_no_tokens_and_cannot_be_locked(runtime: Runtime, openbao: str) -> None:
    operator = {"BAO_ADDR": openbao, "BAO_TOKEN": "root", "PATH": f"{servers.BAO.parent}:{os.environ['PATH']}"}
    for command in ([servers.BAO, "auth", "disable", "edge"], [ROOT / "examples" / "rust-wasi" / "setup.sh"]):
        assert run(command, timeout=60, env=operator, quiet=True)[0] == 0
    servers.request(f"{openbao}/v1/secret/data/app/api", {"data": {"token": "a"}})
    env, read = role(openbao, "edge"), {"op": "read", "uri": "openbao+kv2://secret/app/api#token"}
    tokens = data(f"{openbao}/v1/auth/token/accessors?list=true")

    for _ in range(6):
        assert runtime.run(env | {"OPENBAO_SECRET_ID": "wrong"}, read)[0]["code"] == "AUTHENTICATION_FAILED"
    assert [runtime.run(env, read)[0].get("value") for _ in range(30)] == ["a"] * 30
    assert data(f"{openbao}/v1/auth/token/accessors?list=true") == tokens


def role(openbao: str, mount: str) -> Json:
    """Returns the settings that log in with the role `api`."""
    path = f"{openbao}/v1/auth/{mount}/role/api"
    return {
        "OPENBAO_URL": openbao,
        "OPENBAO_AUTH_MOUNT": mount,
        "OPENBAO_ROLE_ID": data(f"{path}/role-id")["role_id"],
        "OPENBAO_SECRET_ID": data(f"{path}/secret-id", {"ttl": 600})["secret_id"],
        "TENANT_ALLOWED_MOUNTS": "secret",
    }


def data(url: str, body: object = None) -> Json:
    return json.loads(servers.request(url, body))["data"]
