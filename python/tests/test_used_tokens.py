"""The `baokit_server` fixture keeps one test's used tokens from the next."""

import asyncio
from types import SimpleNamespace

import pytest

from baokit import AsyncClient
from baokit.crudservice import RotationController, set_shared_client
from baokit.testing import DevServer


def setup_module() -> None:
    set_shared_client(None)


@pytest.mark.parametrize("value", ["first", "second"])
def test_token_is_new_in_each_test(baokit_server: DevServer, monkeypatch: pytest.MonkeyPatch, value: str) -> None:
    monkeypatch.setenv("ANTI_REPLAY_TTL_S", "600")
    monkeypatch.setenv("ENVIRONMENT", "test")
    monkeypatch.setenv("SECRETS_API_REQUIRE_AUTH", "false")
    context = SimpleNamespace(request=SimpleNamespace(state=SimpleNamespace(subject="ada", token_jti="same")))
    rotation = RotationController(AsyncClient.from_env(baokit_server.env))
    assert asyncio.run(rotation.rotate_kvv2("openbao+kv2://secret/app#token", value, context))["new_version"] == 1
