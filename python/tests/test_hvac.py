"""hvac behaves the same with baokit's adapter as with its own."""

import copy
import os
import pickle
import socket
import traceback
from pathlib import Path
from typing import Any

import hvac
import pytest
import requests
from conftest import Silent, app_role
from hvac.exceptions import Forbidden, InvalidPath, InvalidRequest, VaultDown

import baokit.hvac
from baokit.testing import DevServer


def connect(url: str, token: str | None = "root", **options: Any) -> hvac.Client:  # noqa: ANN401
    return hvac.Client(url=url, token=token, adapter=baokit.hvac.Adapter, **options)


@pytest.fixture
def client(any_server: str) -> hvac.Client:
    return connect(any_server)


def test_kv2_secret_is_written_patched_listed_and_deleted(client: hvac.Client) -> None:
    kv = client.secrets.kv.v2
    assert kv.create_or_update_secret("hvac/a b", {"token": "one"})["data"]["version"] >= 1
    version = kv.create_or_update_secret("hvac/a b", {"token": "two"})["data"]["version"]
    assert kv.read_secret_version("hvac/a b", raise_on_deleted_version=True)["data"]["data"] == {"token": "two"}
    older = kv.read_secret_version("hvac/a b", version=version - 1, raise_on_deleted_version=True)
    assert older["data"]["data"] == {"token": "one"}
    kv.patch("hvac/a b", {"user": "app"})
    assert kv.read_secret_version("hvac/a b", raise_on_deleted_version=True)["data"]["data"] == {"token": "two", "user": "app"}
    assert "a b" in kv.list_secrets("hvac")["data"]["keys"]
    with pytest.raises(InvalidRequest, match="check-and-set"):
        kv.create_or_update_secret("hvac/a b", {"token": "three"}, cas=version - 1)
    kv.delete_latest_version_of_secret("hvac/a b")
    with pytest.raises(InvalidPath):
        kv.read_secret_version("hvac/a b", raise_on_deleted_version=True)
    assert kv.delete_metadata_and_all_versions("hvac/a b").status_code == 204


def test_kv1_secret_round_trips(client: hvac.Client) -> None:
    if "old/" not in client.sys.list_mounted_secrets_engines()["data"]:
        client.sys.enable_secrets_engine("kv", path="old", options={"version": "1"})
    client.secrets.kv.v1.create_or_update_secret("app", {"token": "one"}, mount_point="old")
    assert client.secrets.kv.v1.read_secret("app", mount_point="old")["data"] == {"token": "one"}


def test_app_role_login_grants_only_role_policies(client: hvac.Client, any_server: str) -> None:
    role = app_role(any_server)
    assert "tests" in client.sys.list_policies()["data"]["policies"]
    assert "secret/" in client.sys.read_policy("tests")["data"]["rules"]
    app = connect(any_server, token="")
    assert not app.is_authenticated()
    app.auth.approle.login(role["role_id"], role["secret_id"])
    assert app.is_authenticated()
    assert "tests" in app.lookup_token()["data"]["policies"]
    with pytest.raises(Forbidden) as caught:
        app.sys.list_policies()
    assert (caught.value.method, caught.value.url) == ("get", f"{any_server}/v1/sys/policy")
    app.logout(revoke_token=True)
    assert app.token is None


def test_wrapping_token_is_single_use(client: hvac.Client) -> None:
    client.secrets.kv.v2.create_or_update_secret("hvac/wrapped", {"token": "one"})
    wrapped = client.sys.wrap({"a": "b"}, ttl=60)["wrap_info"]["token"]
    assert client.sys.unwrap(wrapped)["data"] == {"a": "b"}
    with pytest.raises(InvalidRequest):
        client.sys.unwrap(wrapped)


def test_non_json_and_raw_calls_return_response_objects(client: hvac.Client, any_server: str) -> None:
    assert client.sys.read_health_status(method="GET")["sealed"] is False
    assert client.sys.read_health_status().status_code == 200
    raw = hvac.Client(url=any_server, token="root", adapter=baokit.hvac.RawAdapter, strict_http=True)
    mounts = raw.adapter.get("/v1/sys/mounts")
    assert isinstance(mounts, requests.Response)
    assert (mounts.ok, mounts.headers["Content-Type"], "secret/" in mounts.json()["data"]) == (True, "application/json", True)
    assert raw.adapter.list("/v1/secret/metadata/nothing", raise_exception=False).status_code == 404


def test_unresponsive_node_triggers_failover(baokit_server: DevServer, silent: Silent) -> None:
    client = connect(f"{silent.url},{baokit_server.url}")
    assert "default" in client.sys.list_policies()["data"]["policies"]
    assert client.secrets.kv.v2.create_or_update_secret("app", {"token": "one"})["data"]["version"] == 1
    assert client.url == f"{silent.url},{baokit_server.url}"


def test_failures_raise_requests_exceptions(baokit_server: DevServer, silent: Silent) -> None:
    with pytest.raises(requests.Timeout) as caught:
        connect(silent.url, timeout=0.2).sys.list_policies()
    assert isinstance(caught.value.__cause__, baokit.BaokitError)
    with socket.create_server(("127.0.0.1", 0)) as free:
        closed = f"http://127.0.0.1:{free.getsockname()[1]}"
    with pytest.raises(requests.ConnectionError):
        connect(closed, timeout=(0.1, 0.1)).sys.list_policies()
    with pytest.raises(requests.RequestException, match="ILLEGAL_SEGMENT"):
        connect(baokit_server.url).read("secret/data/%2e%2e/app")
    baokit_server.seal()
    with pytest.raises(VaultDown):
        connect(baokit_server.url, timeout=0.2).sys.list_policies()


def test_supplied_session_keeps_its_adapters(baokit_server: DevServer) -> None:
    seen = []
    session = requests.Session()
    session.headers["X-Correlation-Id"] = "7"
    session.hooks["response"].append(lambda response, **_: seen.append(response.status_code))
    client = connect(baokit_server.url, session=session)
    client.sys.list_policies()
    assert "x-correlation-id" in [name.lower() for name in baokit_server.requests[-1].headers]
    assert seen == [200]
    assert isinstance(session.get_adapter(baokit_server.url), requests.adapters.HTTPAdapter)
    again = baokit.hvac.Adapter.from_adapter(client.adapter)
    client.adapter.close()
    assert "policies" in again.get("/v1/sys/policy")["data"]


def test_requests_options_map_to_client_settings(tmp_path: Path) -> None:
    def settings(verify: bool | str = True, **given: Any) -> dict[str, Any]:  # noqa: ANN401
        usual = {"timeout": 30, "tls": baokit.hvac.Tls.of(verify, None), "proxy": None}
        return baokit.hvac._client(os.getpid(), "https://openbao.example", **{**usual, **given}).settings

    assert settings(timeout=(2, 3))["timeout"] == settings(timeout=5)["timeout"]
    assert settings(timeout=None)["timeout"] == settings()["timeout"]
    assert settings(verify=False)["verify_tls"] is False
    assert settings(proxy="http://proxy.example:3128")["proxy"] == "http://proxy.example:3128"
    with pytest.raises(baokit.BaokitError, match="missing"):
        settings(verify=str(tmp_path / "missing.pem"))


@pytest.mark.skipif(not hasattr(os, "fork"), reason="requires fork")
def test_client_is_usable_in_forked_child(baokit_server: DevServer) -> None:
    client = connect(baokit_server.url)
    client.sys.list_policies()
    child = os.fork()
    if child == 0:
        try:
            client.sys.list_policies()
            os._exit(0)
        finally:
            os._exit(1)
    assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 0


def test_client_can_be_pickled_and_copied(baokit_server: DevServer) -> None:
    client = connect(f"{baokit_server.url},{baokit_server.url.replace('127.0.0.1', 'localhost')}")
    client.session.headers["X-Correlation-Id"] = "7"
    client.sys.list_policies()
    for other in (pickle.loads(pickle.dumps(client)), copy.deepcopy(client)):
        assert isinstance(other.adapter, baokit.hvac.Adapter)
        assert "default" in other.sys.list_policies()["data"]["policies"]
        assert "x-correlation-id" in [name.lower() for name in baokit_server.requests[-1].headers]
        # take_raft_snapshot() sends its request this way.
        assert hvac.adapters.RawAdapter.from_adapter(other.adapter).get("/v1/sys/policy").ok


@pytest.mark.parametrize(
    ("token", "hvac_sends_it"), [("canary\n", False), (" canary", False), ("canary\x1b", True), ("canary é", True)]
)
def test_malformed_token_raises_invalid_header(baokit_server: DevServer, token: str, hvac_sends_it: bool) -> None:
    client = connect(baokit_server.url, token=token)
    with pytest.raises(requests.exceptions.InvalidHeader) as caught:
        client.sys.list_policies()
    if hvac_sends_it:
        assert client.is_authenticated() is False
    else:
        with pytest.raises(ValueError, match="Invalid header value"):
            client.is_authenticated()
    assert "canary" not in "".join(traceback.format_exception(caught.value))
    assert baokit_server.requests == []


def test_install_changes_default_adapter(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hvac.Client.__init__, "__defaults__", hvac.Client.__init__.__defaults__)

    class Subclass(hvac.Client):
        pass

    for _ in range(2):
        baokit.hvac.install()
        for cls in (hvac.Client, Subclass):
            client = cls(url=baokit_server.url, token="root")
            assert type(client.adapter) is baokit.hvac.Adapter
            assert client.is_authenticated()
    assert type(hvac.Client(adapter=hvac.adapters.JSONAdapter).adapter) is hvac.adapters.JSONAdapter
