"""`resolve_references` and the pydantic source revoke the login of a client that they created."""

from collections.abc import Callable, Iterator
from typing import Annotated

import pytest
from conftest import _started, app_role
from pydantic_settings import BaseSettings

from baokit import Client, resolve_references
from baokit.pydantic import FromUri, SecretsSource

KEY = "openbao+kv2://secret/app#key"


class Bound(BaseSettings, hide_input_in_errors=True):
    key: Annotated[str, FromUri(KEY)]


@pytest.fixture
def root(monkeypatch: pytest.MonkeyPatch) -> Iterator[Client]:
    """The root client of a server whose AppRole is in the environment."""
    with _started("2.7.2") as url, Client(url=url, token="root", allowed_mounts=["secret"]) as root:
        root.write(KEY, "one")
        login = app_role(url)
        for name in ("url", "role_id", "secret_id"):
            monkeypatch.setenv(f"OPENBAO_{name.upper()}", login[name])
        monkeypatch.setenv("TENANT_ALLOWED_MOUNTS", "secret")
        yield root


@pytest.mark.parametrize("load", [lambda it: resolve_references({"key": KEY}, client=it), lambda it: SecretsSource(Bound, it)()])
def test_own_login_is_revoked(load: Callable[[Client | None], object], root: Client, caplog: pytest.LogCaptureFixture) -> None:
    def logins() -> int:
        return len(root.request("LIST", "auth/token/accessors").expose()["data"]["keys"]) - 1

    assert (load(None), logins()) == ({"key": "one"}, 0)
    with Client.from_env() as client:
        assert (load(client), logins()) == ({"key": "one"}, 1)
    root.request("POST", "auth/approle/role/tests", {"token_no_default_policy": True})
    assert (load(None), logins()) == ({"key": "one"}, 2)
    assert caplog.text.count("stays valid until it expires") == 1
