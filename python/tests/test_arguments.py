"""timedelta and path arguments, and error messages for common mistakes."""

import asyncio
import os
import subprocess
import sys
from datetime import timedelta
from pathlib import Path
from typing import get_args

import pytest
from conftest import Silent, app_role

import baokit
from baokit import AsyncClient, BaokitError, Client
from baokit.crudservice import OpenBaoVaultStrategy
from baokit.sys import Role
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app"
MINUTE = timedelta(minutes=1)


def test_settings_accept_timedelta(baokit_server: DevServer) -> None:
    seconds = {"timeout": 2.5, "renewal_threshold": 90, "cache_ttl": 5, "cache_stale_if_error": 60}
    durations = {name: timedelta(seconds=value) for name, value in seconds.items()}
    assert Client.describe_settings(baokit_server.env, **durations) == Client.describe_settings(baokit_server.env, **seconds)
    with pytest.raises(TypeError, match="pool_size must be int"):
        Client.from_env(baokit_server.env, pool_size=MINUTE)


def test_duration_arguments_accept_timedelta(client: Client, baokit_server: DevServer) -> None:
    client.write(URI, {"token": "one"}, timeout=MINUTE)
    assert next(client.watch(URI, every=MINUTE)).version == 1
    assert client.sys.wrap({"a": "b"}, MINUTE).ttl == 60
    kv2 = client.kv2("secret")
    kv2.patch_metadata("app", delete_version_after=MINUTE)
    assert kv2.metadata("app").delete_version_after == 60
    kv2.write_config(kv2.config()._replace(delete_version_after=2 * MINUTE))
    assert kv2.config().delete_version_after == 120
    strategy = OpenBaoVaultStrategy(AsyncClient.from_env(baokit_server.env))
    assert asyncio.run(strategy.get_credentials_wrapped("secret/app", MINUTE))["ttl"] == 60


def test_token_lifetimes_accept_timedelta(client: Client, baokit_server: DevServer) -> None:
    with Client(**app_role(baokit_server.url)) as app:
        assert app.renew_self(10 * MINUTE).lease_duration == 600
        baokit_server.advance(5 * MINUTE)
        assert 200 < app.lookup_self().ttl <= 300
    roles = client.sys.app_role("approle")
    # Rounded up, because 0 would mean no expiry.
    roles.put_role("app", Role(["default"], token_ttl=MINUTE, secret_id_ttl=timedelta(milliseconds=1)))
    assert roles.role("app") == Role(["default"], token_ttl=60, secret_id_ttl=1)
    with pytest.raises(TypeError, match="token_num_uses"):
        roles.put_role("app", Role(["default"], token_num_uses=MINUTE))


def test_timedelta_timeout_applies_and_must_not_be_negative(silent: Silent) -> None:
    with Client(url=silent.url, token="t") as client:
        with pytest.raises(BaokitError, match="DEADLINE_EXCEEDED"):
            client.lookup_self(timeout=timedelta(milliseconds=50))
        with pytest.raises(ValueError, match="timeout"):
            client.lookup_self(timeout=-MINUTE)
        with pytest.raises(ValueError, match="increment"):
            client.renew_self(-MINUTE)


def test_settings_accept_path_objects(baokit_server: DevServer, tmp_path: Path) -> None:
    token, ca = tmp_path / "token", tmp_path / "ca.pem"
    token.write_text("root")
    with Client(url=baokit_server.url, token_file=token) as client:
        assert client.lookup_self().policies == ["root"]
    assert Client.describe_settings(baokit_server.env, ca_path=ca)["ca"] == str(ca)
    assert Client.describe_settings({**baokit_server.env, "OPENBAO_CACERT": ca})["ca"] == str(ca)
    with pytest.raises(TypeError, match="password must be str"):
        Client(url=baokit_server.url, username="app", password=token)


@pytest.mark.parametrize("cls", [Client, AsyncClient])
def test_positional_settings_error_suggests_keywords(cls: type[Client]) -> None:
    with pytest.raises(TypeError, match=rf"{cls.__name__}\(url=") as caught:
        cls("http://127.0.0.1:1", "canary")
    assert "canary" not in str(caught.value)
    assert caught.value.code == "INVALID_SETTING"


@pytest.mark.parametrize(
    ("wrong", "right"),
    [("verify", "ca_path=.*verify_tls="), ("cert", "client_certificate_pem="), ("proxies", "proxy="), ("tokn", "token=")],
)
def test_unknown_setting_error_suggests_correct_name(wrong: str, right: str) -> None:
    with pytest.raises(TypeError, match=f'unknown setting "{wrong}".*{right}'):
        Client(url="http://127.0.0.1:1", **{wrong: "x"})


def test_indexing_error_suggests_expose(client: Client) -> None:
    client.write(URI, {"token": "one"})
    for hidden in (client.read(URI), client.request("GET", "sys/mounts"), client.send("GET", "sys/mounts")):
        with pytest.raises(TypeError, match=r"\.expose\(\)\["):
            hidden["token"]
        with pytest.raises(TypeError, match="not iterable"):
            iter(hidden)


def test_comparing_response_with_body_warns(client: Client) -> None:
    response = client.send("GET", "sys/mounts")
    with pytest.warns(RuntimeWarning, match=r"expose\(\)"):
        assert response != response.expose_bytes()


def test_code_type_includes_all_error_codes() -> None:
    assert {*baokit.ERROR_CODES, "SECRET_AUTHZ_FAILED"} <= set(get_args(baokit.Code))


def test_from_env_succeeds_in_ascii_locale() -> None:
    locale = {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    env = {**os.environ, **locale, "OPENBAO_URL": "http://127.0.0.1:1", "OPENBAO_TOKEN": "t"}
    command = [sys.executable, "-c", "import baokit; baokit.Client.from_env()"]
    done = subprocess.run(command, env=env, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("count", [-1, 2**32])
def test_max_versions_out_of_range_is_rejected(client: Client, count: int) -> None:
    with pytest.raises(OverflowError, match="max_versions is out of range"):
        client.kv2("secret").write_metadata("app", max_versions=count)


def test_logging_is_not_imported_by_a_call_and_works_if_imported_later() -> None:
    program = """
import sys
from baokit import Client
from baokit.testing import DevServer

with DevServer() as server, Client.from_env(server.env) as client:
    client.write("openbao+kv2://secret/app#token", "value")
    assert "logging" not in sys.modules
    import logging

    logging.basicConfig(level=logging.DEBUG)
    client.read("openbao+kv2://secret/app#token")
"""
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    assert "response received" in done.stderr
