"""How the arguments `strategies`, `client` and `env` of Python's classes combine."""

import asyncio
import os
import time
import traceback
from collections.abc import Iterator
from unittest import mock

import pytest
from entry_points import DENIED, OPEN, SECRET, Call, Env, Wrapped, outcome, send
from identity import IdentityServer, Json
from test_entry_points import ADMINS
from test_python import last_event, read

from baokit import AsyncClient, BaokitError, Client
from baokit.asgi import SecretsApi
from baokit.crudservice import (
    OpenBaoVaultStrategy,
    RotationController,
    SecretPolicyService,
    VaultOperationError,
    VaultSecretNotFoundError,
    VaultService,
    set_shared_client,
)
from baokit.testing import DevServer

MISMATCH = "TENANT_MOUNT_MISMATCH"
LOGIN = {"password": "canary", "username": "app", "read only": "yes"}
CACHE = {"cache_ttl": 600, "cache_stale_if_error": 600}


@pytest.fixture
def server() -> Iterator[DevServer]:
    with DevServer() as started, Client.from_env(started.env) as client:
        client.write(SECRET, "stored")
        started.clear_requests()
        yield started


def returning(found: Json) -> mock.Mock:
    return mock.Mock(get_credentials=mock.AsyncMock(return_value=found))


def reads(server: DevServer) -> int:
    return sum("/data/" in request.target for request in server.requests)


@pytest.mark.parametrize(
    ("found", "suffix", "expected"),
    [
        (LOGIN, "#username", "app"),
        (LOGIN, "#username?version=1", "app"),
        (LOGIN, "?version=1#username", "app"),
        (LOGIN, "#read%20only", "yes"),
        ({"password": "canary"}, "#username", "FRAGMENT_NOT_FOUND"),
        ({}, "#username", "FRAGMENT_NOT_FOUND"),
    ],
)
def test_own_strategy_yields_the_named_key(server: DevServer, found: Json, suffix: str, expected: str) -> None:
    service = VaultService(strategies={"openbao": returning(found)}, env=server.env | OPEN)
    assert read(service, uri=f"openbao+kv2://secret/app{suffix}") == expected


@pytest.mark.parametrize("found", ["canary", None])
def test_strategy_must_return_a_dict(server: DevServer, found: Json) -> None:
    service = VaultService(strategies={"openbao": returning(found)}, env=server.env)
    with pytest.raises(TypeError, match=r"returned (str|NoneType): return a dict"):
        asyncio.run(service.get_credentials(SECRET))


def test_missing_key_is_an_error_without_secrets(server: DevServer) -> None:
    service = VaultService(strategies={"openbao": returning(LOGIN)}, env=server.env)
    with pytest.raises(VaultSecretNotFoundError, match="FRAGMENT_NOT_FOUND") as caught:
        asyncio.run(service.get_credentials(SECRET))
    shown = "".join(traceback.TracebackException.from_exception(caught.value, capture_locals=True).format())
    assert "canary" not in shown


def test_advised_arguments_reach_the_test_server(server: DevServer, clients: dict[str, Env]) -> None:
    os.environ.update(clients["acme"])
    env = server.env | {"SECRETS_POLICY": ADMINS}
    client = AsyncClient.from_env(env)
    set_shared_client(client)
    with pytest.raises(VaultOperationError, match=r"env=os.environ \(not a copy\).* or client= with .* env="):
        asyncio.run(RotationController().rotate_kvv2(SECRET, "acme"))
    services = [VaultService(env=os.environ), VaultService(client=client, env=env), VaultService(env={**os.environ})]
    assert [read(it, {"sub": "ada", "scope": "admin"}) for it in services] == ["INVALID_SETTING", "stored", "acme"]
    assert asyncio.run(services[0].get_credentials(SECRET)) == "stored"


@pytest.mark.parametrize(("own", "listed"), [("secret,other", "other"), ("secret", ""), ("other", "secret,other")])
def test_uri_must_pass_the_mounts_of_client_and_env(
    server: DevServer, own: str, listed: str, caplog: pytest.LogCaptureFixture
) -> None:
    client = AsyncClient.from_env(server.env, allowed_mounts=own.split(","))
    both = {"client": client, "env": OPEN | {"TENANT_ALLOWED_MOUNTS": listed}}
    for strategies in (None, {"openbao": OpenBaoVaultStrategy(client)}, {"openbao": Wrapped(client)}):
        assert read(VaultService(strategies=strategies, **both)) == MISMATCH
    assert outcome(RotationController(**both).rotate_kvv2(SECRET, "new")) == MISMATCH
    assert outcome(SecretPolicyService(**both).authorize_batch([SECRET], "read_metadata")) == MISMATCH
    assert (last_event(caplog)["event"], caplog.text.count("SECRET_DENY")) == ("SECRET_DENY", 5)
    assert not server.requests


def test_mount_that_only_env_lacks_names_its_variable(server: DevServer) -> None:
    service = VaultService(client=AsyncClient.from_env(server.env), env={"TENANT_ALLOWED_MOUNTS": "other"})
    with pytest.raises(BaokitError, match="add it to TENANT_ALLOWED_MOUNTS if"):
        asyncio.run(service.get_credentials(SECRET))


def test_mounts_of_env_limit_other_providers(server: DevServer) -> None:
    client = AsyncClient.from_env(server.env, allowed_mounts=["azure:one", "azure:two"])
    env = OPEN | {"TENANT_ALLOWED_MOUNTS": "azure:one"}
    service = VaultService(strategies={"azure": returning(LOGIN)}, client=client, env=env)
    assert [read(service, uri=f"azure://{it}/app#password") for it in ("one", "two")] == ["canary", MISMATCH]


def test_mounts_in_code_override_the_process_and_the_apis_env(server: DevServer) -> None:
    os.environ.update(server.env | OPEN, TENANT_ALLOWED_MOUNTS="other")
    client = AsyncClient.from_env(allowed_mounts=["secret"])
    assert {read(VaultService(client=client, env=env)) for env in (None, os.environ, OPEN)} == {"stored"}
    assert read(SecretsApi.from_env({**os.environ}, allowed_mounts=["secret"])) == "stored"


def test_permitted_callers_of_strategies_share_the_cache(server: DevServer) -> None:
    client = AsyncClient.from_env(server.env, **CACHE)
    service = VaultService(strategies={"openbao": OpenBaoVaultStrategy(client)}, env={"SECRETS_POLICY": ADMINS})
    assert {read(service, {"sub": f"user-{number}", "scope": "admin"}) for number in range(100)} == {"stored"}
    assert reads(server) == 1


def test_new_caller_of_strategies_gets_a_stale_value_in_an_outage(server: DevServer) -> None:
    client = AsyncClient.from_env(server.env, cache_ttl=1, cache_stale_if_error=600, timeout=3)
    service = VaultService(strategies={"openbao": OpenBaoVaultStrategy(client)}, env={"SECRETS_POLICY": ADMINS})
    assert read(service, {"sub": "ada", "scope": "admin"}) == "stored"
    server.seal()
    time.sleep(1.2)
    assert [read(service, {"sub": "new", "scope": scope}) for scope in ("admin", "guest")] == ["stored", DENIED]


def test_api_and_plain_service_keep_a_partition_per_caller(server: DevServer, identity: IdentityServer) -> None:
    os.environ.update(OIDC_ISSUER=identity.url, TENANT_SALT="0123456789abcdef")
    set_shared_client(AsyncClient.from_env(server.env, **CACHE))
    assert read(VaultService(strategies={"openbao": OpenBaoVaultStrategy()}), identity.claims("first")) == "stored"
    api = SecretsApi.from_env()
    assert {outcome(send(api, Call(identity.claims(user)).request(identity))) for user in ("ada", "gus") * 2} == {"stored"}
    assert reads(server) == 3
    assert {read(VaultService(), identity.claims(user)) for user in ("bob", "eve") * 2} == {"stored"}
    assert reads(server) == 5
