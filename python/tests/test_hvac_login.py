"""hvac through a baokit client that logs in, and in tests that mock requests."""

import subprocess
import sys
import warnings
from collections.abc import Iterator
from unittest.mock import patch

import hvac
import pytest
import requests
import requests_mock
import responses
from conftest import Silent, app_role

from baokit import Client
from baokit.hvac import CLIENT_TOKEN, Adapter
from baokit.testing import DevServer


@pytest.fixture
def bao(baokit_server: DevServer) -> Iterator[Client]:
    with Client(**app_role(baokit_server.url)) as client:
        yield client


def policies(client: hvac.Client) -> list[str]:
    return client.auth.token.lookup_self()["data"]["policies"]


def test_client_logs_in_again_after_its_token_has_expired(bao: Client, baokit_server: DevServer) -> None:
    client = hvac.Client(adapter=Adapter, client=bao, token=CLIENT_TOKEN)
    client.secrets.kv.v2.create_or_update_secret("app", {"a": "1"})
    baokit_server.advance(100 * 24 * 3600)
    assert client.secrets.kv.v2.read_secret_version("app", raise_on_deleted_version=True)["data"]["data"] == {"a": "1"}
    assert client.is_authenticated() and "tests" in policies(client)
    assert sum(it.target == "/v1/auth/approle/login" for it in baokit_server.requests) == 2


def test_token_from_code_applies_despite_the_environment(bao: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VAULT_TOKEN", "left-over")
    assert "tests" in policies(hvac.Client(adapter=Adapter, client=bao, token=CLIENT_TOKEN))
    assert policies(hvac.Client(adapter=Adapter, client=bao, token="root")) == ["root"]


@pytest.mark.parametrize("variable", [None, "", "dummy", "root"])
@pytest.mark.parametrize("arguments", [{}, {"token": None}, {"token": ""}, {"token": "dummy"}], ids=str)
def test_caller_without_a_valid_token_is_denied(
    bao: Client, arguments: dict[str, str | None], variable: str | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    if variable is not None:
        monkeypatch.setenv("VAULT_TOKEN", variable)
    bao.kv2("secret").write("app", {"a": "1"})
    with pytest.raises(hvac.exceptions.Forbidden):
        hvac.Client(adapter=Adapter, client=bao, **arguments).read("secret/data/app")


def test_only_the_assigned_placeholder_selects_the_login(bao: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("VAULT_TOKEN", "root")
    client = hvac.Client(adapter=Adapter, client=bao)
    client.token = CLIENT_TOKEN
    assert "tests" in policies(client)
    client.token = "root"
    assert policies(client) == ["root"]
    client.token = None
    with pytest.raises(hvac.exceptions.Forbidden):
        client.read("secret/data/app")


def test_placeholder_of_another_process_is_denied(bao: Client) -> None:
    program = "from baokit.hvac import CLIENT_TOKEN; print(CLIENT_TOKEN)"
    token = subprocess.check_output([sys.executable, "-c", program], text=True, timeout=60).strip()
    assert token and not hvac.Client(adapter=Adapter, client=bao, token=token).is_authenticated()


def test_placeholder_is_not_sent_to_another_server(bao: Client) -> None:
    client = hvac.Client(adapter=Adapter, client=bao, token=CLIENT_TOKEN)
    with DevServer() as other:
        client.url = other.url
        assert not client.is_authenticated() and other.requests
        assert "x-vault-token" not in [name.lower() for it in other.requests for name in it.headers]


def test_placeholder_is_rejected_as_an_argument(bao: Client) -> None:
    client = hvac.Client(adapter=Adapter, client=bao, token=CLIENT_TOKEN)
    for call in (client.auth.token.lookup, client.read):
        with pytest.raises(hvac.exceptions.InvalidRequest, match="is a placeholder"):
            call(client.token)


def test_token_from_hvacs_login_wins_and_logout_leaves_none(bao: Client, baokit_server: DevServer) -> None:
    client, role = hvac.Client(adapter=Adapter, client=bao, token=CLIENT_TOKEN), app_role(baokit_server.url)
    accessor = client.auth.approle.login(role["role_id"], role["secret_id"])["auth"]["accessor"]
    assert client.auth.token.lookup_self()["data"]["accessor"] == accessor
    client.logout()
    with pytest.raises(hvac.exceptions.VaultError):
        policies(client)


def test_hvacs_login_does_not_need_the_clients(baokit_server: DevServer) -> None:
    role = app_role(baokit_server.url)
    client = hvac.Client(adapter=Adapter, client=Client(**role | {"secret_id": "wrong"}), token=CLIENT_TOKEN)
    assert not client.is_authenticated()
    client.auth.approle.login(role["role_id"], role["secret_id"])
    assert client.is_authenticated()


def test_hvac_cannot_revoke_the_clients_token(bao: Client) -> None:
    with pytest.raises(hvac.exceptions.InvalidRequest, match="revoke_on_close"):
        hvac.Client(adapter=Adapter, client=bao, token=CLIENT_TOKEN).logout(revoke_token=True)


def test_clients_timeout_applies(silent: Silent) -> None:
    with pytest.raises(requests.Timeout, match=r"within (\d+ ms|1 s)"):
        policies(hvac.Client(adapter=Adapter, client=Client(url=silent.url, token="t", timeout=1), token=CLIENT_TOKEN))


def test_token_stays_with_the_clients_nodes(baokit_server: DevServer) -> None:
    # Both servers accept this token.
    with Client(url=baokit_server.url, token="root") as bao, DevServer() as other:
        with pytest.raises(ValueError, match="url can't apply"):
            hvac.Client(url=other.url, adapter=Adapter, client=bao)
        client = hvac.Client(adapter=Adapter, client=bao, token=CLIENT_TOKEN)
        assert client.is_authenticated()
        client.url = other.url
        assert not client.is_authenticated() and other.requests


def test_connection_settings_conflict_with_a_client(bao: Client) -> None:
    with pytest.raises(ValueError, match="verify and proxies can't apply"):
        hvac.Client(adapter=Adapter, client=bao, verify=False, proxies={"https": "http://127.0.0.1:1"})


def test_tracing_wrapper_is_not_a_mock(bao: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(requests.adapters.HTTPAdapter, "send", lambda *_, **__: pytest.fail("baokit was bypassed"))
    assert "tests" in policies(hvac.Client(adapter=Adapter, client=bao, token=CLIENT_TOKEN))


def test_mocked_write_does_not_reach_the_server(baokit_server: DevServer) -> None:
    client = hvac.Client(url=baokit_server.url, token="root", adapter=Adapter)
    with responses.RequestsMock() as mock:
        mock.post(f"{baokit_server.url}/v1/secret/data/app", json={"data": {"version": 7}})
        assert client.secrets.kv.v2.create_or_update_secret("app", {"a": "1"})["data"]["version"] == 7
    assert not baokit_server.requests


@pytest.mark.parametrize("prefix", ["http://", "{url}/v1/secret/"])
def test_mounted_mock_is_rejected(baokit_server: DevServer, prefix: str) -> None:
    session = requests.Session()
    session.mount(prefix.format(url=baokit_server.url), requests_mock.Adapter())
    client = hvac.Client(url=baokit_server.url, token="root", adapter=Adapter, session=session)
    with pytest.raises(requests.RequestException, match="isn't an HTTPAdapter"):
        client.secrets.kv.v2.create_or_update_secret("app", {"a": "1"})
    assert not baokit_server.requests


def test_mock_mounted_on_hvacs_session_applies(baokit_server: DevServer) -> None:
    client, mock = hvac.Client(url=baokit_server.url, token="root", adapter=Adapter), requests_mock.Adapter()
    mock.register_uri("GET", requests_mock.ANY, json={"mocked": True})
    client.session.mount("http://", mock)
    assert client.read("secret/data/app") == {"mocked": True}


def test_mocker_applies_globally_and_is_rejected_on_a_session(baokit_server: DevServer) -> None:
    session = requests.Session()
    client = hvac.Client(url=baokit_server.url, token="root", adapter=Adapter, session=session)
    with requests_mock.Mocker() as mock:
        mock.get(requests_mock.ANY, json={"mocked": True})
        assert client.read("secret/data/app") == {"mocked": True}
    with requests_mock.Mocker(session=session), pytest.raises(requests.RequestException, match="has a Mocker"):
        client.read("secret/data/app")
    with patch.object(session, "request"), pytest.raises(requests.RequestException, match="is a mock"):
        client.read("secret/data/app")
    assert not baokit_server.requests


def test_custom_send_warns_once_over_http(baokit_server: DevServer) -> None:
    class Custom(requests.adapters.HTTPAdapter):
        def send(self, *arguments: object, **options: object) -> None:
            raise AssertionError

    session = requests.Session()
    session.mount("http://", Custom())
    client = hvac.Client(url=baokit_server.url, token="root", adapter=Adapter, session=session)
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("default")
        assert policies(client) == policies(client) == ["root"]
    assert sum("Custom.send()" in str(it.message) for it in caught) == 1
