"""Which checks apply to the objects of `baokit.crudservice` and `baokit.asgi`."""

import asyncio
import copy
import gc
import json
import os
import pickle
import weakref
from collections import ChainMap
from collections.abc import Callable
from pathlib import Path
from unittest import mock
from uuid import UUID

import pytest
from entry_points import DENIED, OPEN, SECRET, Call, EntryPoints, Env, Wrapped, in_fork, outcome, send
from identity import IdentityServer, Json, SigningKey
from test_entry_points import ADMINS

from baokit import AsyncClient, BaokitError
from baokit.asgi import SecretsApi
from baokit.crudservice import OpenBaoVaultStrategy, RotationController, VaultOperationError, VaultService, set_shared_client

Service = VaultService | SecretsApi
REFUSED = "INVALID_SETTING"
UNSET = "<unset>"


def read(service: Service, claims: Json | None = None, **options: object) -> object:
    call = Call(claims, **options)
    if isinstance(service, SecretsApi):
        return outcome(send(service, call.request(None)))
    return outcome(service.get_credentials(call.uri, call.context))


def change_environment(changes: Env) -> None:
    """Sets the variables, and removes those whose value is `UNSET`."""
    for name, value in changes.items():
        if value == UNSET:
            del os.environ[name]
        else:
            os.environ[name] = value


def with_strategy(env: Env) -> VaultService:
    return VaultService(strategies={"openbao": OpenBaoVaultStrategy(AsyncClient.from_env(env))})


def last_event(caplog: pytest.LogCaptureFixture) -> Json:
    return json.loads([record.message for record in caplog.records if record.name == "baokit.audit"][-1])


def test_clients_with_the_same_mounts_have_their_own_owners(
    clients: dict[str, Env], checks: Env, identity: IdentityServer, caplog: pytest.LogCaptureFixture
) -> None:
    os.environ.update(checks)
    assert [read(with_strategy(env), identity.claims("ada")) for env in clients.values()] == ["acme", DENIED]
    assert last_event(caplog)["tenant_id"] == "globex"


def test_permits_are_never_shared_between_clients(clients: dict[str, Env], checks: Env, identity: IdentityServer) -> None:
    os.environ.update(checks, GRANT_MAX_USES_DEFAULT="5", ANTI_REPLAY_TTL_S="600", ENVIRONMENT="test")
    services = [with_strategy(env | {"TENANT_ID": "same"}) for env in clients.values()]
    assert [read(service, identity.claims("ada")) for service in services * 2] == ["acme", DENIED] * 2
    assert len(identity.questions) == 3


def test_many_clients_accept_no_replay(clients: dict[str, Env], caplog: pytest.LogCaptureFixture) -> None:
    os.environ.update(OPEN, ANTI_REPLAY_TTL_S="600", ENVIRONMENT="test")
    rotations = [RotationController(AsyncClient.from_env(clients["acme"])) for _ in range(17)]
    for expected in ("rotated", "TOKEN_REPLAYED"):
        for jti, rotation in enumerate(rotations):
            assert outcome(rotation.rotate_kvv2(SECRET, "acme", Call({"sub": "ada", "jti": jti}).context)) == expected
    assert caplog.text.count("SECRETS_API_REQUIRE_AUTH is false") == 1
    set_shared_client(None)
    assert outcome(rotations[0].rotate_kvv2(SECRET, "acme", Call({"sub": "ada", "jti": 0}).context)) == "rotated"


@pytest.mark.parametrize("process", [{}, {"SECRETS_POLICY": "[]"}], ids=["missing", "different"])
def test_checks_of_a_clients_mapping_are_not_dropped(clients: dict[str, Env], process: Env) -> None:
    os.environ.update(OPEN | process)
    env = clients["globex"] | {"SECRETS_POLICY": ADMINS}
    client = AsyncClient.from_env(env)
    with pytest.raises(VaultOperationError, match=r"SECRETS_POLICY: .* env="):
        asyncio.run(RotationController(client).rotate_kvv2(SECRET, "globex"))
    assert read(VaultService(client=client, env=env)) == DENIED
    assert read(VaultService(client=client, env=os.environ)) == (DENIED if process else REFUSED)
    set_shared_client(client)
    assert read(VaultService()) == REFUSED
    os.environ["SECRETS_POLICY"] = ADMINS
    assert read(VaultService(), {"sub": "gus", "scope": "admin"}) == "globex"


def test_checks_of_a_temporary_environment_are_not_dropped(clients: dict[str, Env], checks: Env) -> None:
    with mock.patch.dict(os.environ, clients["globex"] | checks):
        service = with_strategy(None)
        client = AsyncClient.from_env()
    assert read(service) == outcome(RotationController(client).rotate_kvv2(SECRET, "globex")) == REFUSED


@pytest.mark.parametrize("mapping", [dict, ChainMap])
def test_reused_mapping_and_list_are_copied(clients: dict[str, Env], mapping: type) -> None:
    env, mounts = mapping(clients["acme"]), ["secret"]
    api = SecretsApi.from_env(env, allowed_mounts=mounts)
    env.update(clients["globex"])
    mounts[0] = "other"
    assert in_fork(lambda: read(api)) == "acme"


@pytest.mark.parametrize("is_used", [False, True])
@pytest.mark.parametrize("create", [VaultService, SecretsApi.from_env, lambda: SecretsApi.from_env(os.environ, timeout=60)])
@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ({"OPENBAO_TOKEN": "placeholder"}, {"OPENBAO_TOKEN": "root"}, "acme"),
        ({"OPENBAO_NAMESPACE": ""}, {"OPENBAO_NAMESPACE": "globex"}, "globex"),
        ({}, {"SECRETS_POLICY": ADMINS}, DENIED),
        ({"SECRETS_POLICY": "[]"}, {"SECRETS_POLICY": ADMINS}, DENIED),
        ({"SECRETS_POLICY": ADMINS}, {"SECRETS_POLICY": UNSET}, REFUSED),
        ({"SECRETS_POLICY": ADMINS}, {"SECRETS_POLICY": ""}, REFUSED),
        ({}, {"OPENBAO_NAMESPACE": "globex"}, REFUSED),
        ({}, {"TENANT_ID": "globex"}, REFUSED),
    ],
)
def test_worker_reads_the_environment_again(
    clients: dict[str, Env], create: Callable[[], Service], is_used: bool, before: Env, after: Env, expected: str
) -> None:
    os.environ.update(clients["acme"] | before)
    service = create()
    if is_used:
        read(service)
    change_environment(after)
    assert in_fork(lambda: [read(service), read(service)]) == [expected] * 2


@pytest.mark.parametrize("change", [{"SECRETS_POLICY": UNSET}, {"OPENBAO_NAMESPACE": "globex"}])
def test_new_object_in_a_worker_keeps_the_parents_tenant_and_checks(clients: dict[str, Env], change: Env) -> None:
    os.environ.update(clients["acme"], SECRETS_POLICY=ADMINS)
    admin = {"sub": "ada", "scope": "admin"}
    assert read(VaultService(), admin) == "acme"
    change_environment(change)
    assert in_fork(lambda: read(VaultService(), admin)) == REFUSED
    assert in_fork(lambda: set_shared_client(None) or read(VaultService(), admin)) == os.environ["OPENBAO_NAMESPACE"]


@pytest.mark.parametrize("create", [VaultService, SecretsApi.from_env])
@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ({}, {}, "acme"),
        ({}, {"TENANT_ID": "globex"}, REFUSED),
        ({}, {"OPENBAO_NAMESPACE": "globex"}, REFUSED),
        ({"OPENBAO_NAMESPACE": ""}, {"OPENBAO_NAMESPACE": "globex"}, REFUSED),
    ],
)
def test_worker_that_resets_the_client_may_drop_a_check_of_the_same_tenant(
    clients: dict[str, Env], create: Callable[[], Service], before: Env, after: Env, expected: str
) -> None:
    os.environ.update(clients["acme"] | before, SECRETS_POLICY=ADMINS)
    service = create()
    assert read(service) == DENIED
    # The parent's reset doesn't count for the worker.
    set_shared_client(None)
    change_environment(after | {"SECRETS_POLICY": UNSET})
    assert in_fork(lambda: read(service)) == REFUSED
    assert in_fork(lambda: set_shared_client(None) or read(service)) == expected


def test_loop_over_the_environment_serves_no_other_tenant(clients: dict[str, Env]) -> None:
    services = [os.environ.update(env) or VaultService() for env in clients.values()]
    assert [read(service) for service in services] == [REFUSED, "globex"]
    with pytest.raises(VaultOperationError, match="pass each tenant's client= with env="):
        asyncio.run(services[0].get_credentials(SECRET))


def test_one_tenant_may_change_the_environment_before_and_clear_it_after_the_first_call(
    clients: dict[str, Env], checks: Env
) -> None:
    os.environ.update(clients["acme"] | checks)
    service = VaultService()
    os.environ.clear()
    os.environ.update(clients["acme"], SECRETS_POLICY=ADMINS)
    admin = {"sub": "ada", "scope": "admin"}
    assert read(service, admin) == "acme"
    os.environ.clear()
    assert [read(it, claims) for it in (VaultService(), service) for claims in (admin, None)] == ["acme", DENIED] * 2


def test_new_client_keeps_the_checks_that_the_shared_client_enforces(clients: dict[str, Env]) -> None:
    os.environ.update(clients["acme"], SECRETS_POLICY=ADMINS)
    assert read(VaultService()) == DENIED
    os.environ.clear()
    assert read(with_strategy(clients["acme"])) == REFUSED
    assert read(VaultService(strategies={"openbao": OpenBaoVaultStrategy(), "azure": mock.Mock()})) == REFUSED
    assert read(VaultService(env=clients["acme"])) == "acme"


@pytest.mark.parametrize("name", ["TENANT_ID", "OPENBAO_NAMESPACE"])
def test_env_of_another_tenant_than_the_client_is_rejected(clients: dict[str, Env], name: str) -> None:
    acme = AsyncClient.from_env(clients["acme"] | {"SECRETS_POLICY": ADMINS})
    env = clients["acme"] | {name: "globex"}
    assert read(VaultService(strategies={"openbao": OpenBaoVaultStrategy(acme)}, env=env)) == REFUSED
    assert outcome(RotationController(acme, env=env).rotate_kvv2(SECRET, "acme")) == REFUSED


@pytest.mark.parametrize("name", ["HASHICORP_NAMESPACE", "VAULT_NAMESPACE"])
def test_env_of_another_hashicorp_namespace_is_rejected(openbao: str, name: str) -> None:
    common = OPEN | {"VAULT_ADDR": openbao, "VAULT_TOKEN": "root", "TENANT_ALLOWED_MOUNTS": "secret"}
    acme, globex = common | {name: "acme"}, common | {name: "globex"}
    uri = "hashicorp+kv2://secret/app#token"
    for variables, settings in ((acme, {}), (common, {"namespace": "acme"})):
        client = AsyncClient.from_env(variables, provider="hashicorp+kv2", **settings)
        envs = [acme, acme | {"OPENBAO_NAMESPACE": "unrelated"}, globex, common | {"OPENBAO_NAMESPACE": "globex"}]
        assert [read(VaultService(client=client, env=env), uri=uri) for env in envs] == ["acme", "acme", REFUSED, REFUSED]


def test_env_may_name_the_clients_tenant_in_another_way(clients: dict[str, Env]) -> None:
    client = AsyncClient.from_env(clients["acme"], tenant_id="globex", namespace="globex")
    assert [read(VaultService(client=client, env=env)) for env in (OPEN, *clients.values())] == ["globex"] * 3


def test_strategy_may_read_through_a_secrets_api(
    clients: dict[str, Env], identity: IdentityServer, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    os.environ["SECRETS_POLICY"] = ADMINS
    with EntryPoints(identity, tmp_path, caplog) as entry_points:
        client = AsyncClient.via_secrets_api(entry_points.serve(clients["acme"]), lambda: "unused", allowed_mounts=["secret"])
        service = VaultService(strategies={"openbao": OpenBaoVaultStrategy(client)})
        assert [read(service, claims) for claims in ({"sub": "ada", "scope": "admin"}, None)] == ["acme", DENIED]


def test_check_that_is_enabled_too_late_is_an_error(clients: dict[str, Env]) -> None:
    os.environ.update(clients["acme"])
    assert read(VaultService()) == "acme"
    os.environ["SECRETS_POLICY"] = ADMINS
    assert read(VaultService()) == REFUSED


def test_object_per_request_reuses_the_client_and_its_permits(
    clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    env = clients["acme"] | checks | {"GRANT_MAX_USES_DEFAULT": "5"}
    assert {read(VaultService(env=env | {"REQUEST": str(number)}), identity.claims("ada")) for number in range(5)} == {"acme"}
    assert len(identity.questions) == 1


def test_strategy_that_reads_with_another_client_is_rejected(clients: dict[str, Env]) -> None:
    class Overriding(OpenBaoVaultStrategy):
        async def get_credentials(self, ref: str) -> Json:
            return await super().get_credentials(ref)

    os.environ.update(clients["acme"])
    acme, globex = (AsyncClient.from_env(env) for env in clients.values())
    strategies = [OpenBaoVaultStrategy(acme), Overriding(), Overriding(globex), OpenBaoVaultStrategy()]
    results = [read(VaultService(strategies={"openbao": it}, client=globex)) for it in strategies]
    assert results == [REFUSED, REFUSED, "globex", "globex"]
    assert read(VaultService(strategies={"openbao": Overriding()}, env=clients["globex"])) == REFUSED


def test_patched_strategy_or_client_is_still_called(clients: dict[str, Env]) -> None:
    os.environ.update(OPEN)
    client = AsyncClient.from_env(clients["acme"])
    strategy = OpenBaoVaultStrategy(client)
    service = VaultService(strategies={"openbao": strategy})
    for target in (strategy, OpenBaoVaultStrategy):
        with mock.patch.object(target, "get_credentials", return_value={"token": "patched"}):
            assert read(service) == "patched"
    with mock.patch.object(client, "read", return_value=mock.Mock(expose=lambda: "patched")):
        assert read(service) == "patched"
        os.environ.update(clients["acme"])
        with mock.patch("baokit.crudservice.shared_client", return_value=client):
            assert read(VaultService(strategies={"openbao": OpenBaoVaultStrategy()})) == "patched"


def test_strategies_bind_the_sender_and_audit_a_failed_read(
    clients: dict[str, Env], checks: Env, identity: IdentityServer, caplog: pytest.LogCaptureFixture
) -> None:
    os.environ.update(checks, GRANT_MAX_USES_DEFAULT="5")
    service, ada = with_strategy(clients["acme"]), identity.claims("ada", jti="bound")
    results = [read(service, ada, key=SigningKey()) for _ in range(2)]
    read(service, ada, uri="openbao+kv2://secret/missing")
    assert (results, last_event(caplog)["event"]) == (["acme", "SENDER_KEY_MISMATCH"], "SECRET_ERROR")


def test_scope_never_counts_as_a_role(clients: dict[str, Env]) -> None:
    os.environ.update(clients["acme"], SECRETS_POLICY=ADMINS, SECRETS_SCOPE_CLAIMS="roles")
    admin = {"sub": "ada", "scope": "admin", "scp": ["admin"]}
    assert {read(VaultService(), admin | {"roles": roles}) for roles in (None, [], "", {"user"})} == {DENIED}
    assert [read(VaultService(), admin | more) for more in ({}, {"roles": ["admin"]})] == [DENIED, "acme"]


def test_pdp_receives_claims_of_python_types(clients: dict[str, Env], checks: Env, identity: IdentityServer) -> None:
    os.environ.update(clients["acme"] | checks, PDP_SUBJECT_CLAIMS="groups,org")
    assert read(VaultService(), identity.claims("ada", groups={"staff", "contractors"}, org=UUID(int=1))) == DENIED
    assert identity.questions[0]["subject"]["properties"] == {"groups": ["contractors", "staff"], "org": str(UUID(int=1))}
    assert read(VaultService(), identity.claims("ada", scope=iter(["secrets.read"]), org={"units": {"sales"}})) == "acme"
    assert identity.questions[1]["subject"]["properties"] == {"org": {"units": ["sales"]}}


def test_client_is_released_with_its_enforcers(clients: dict[str, Env]) -> None:
    client = AsyncClient.from_env(clients["acme"])
    assert outcome(RotationController(client).rotate_kvv2(SECRET, "acme")) == "rotated"
    reference = weakref.ref(client)
    del client
    gc.collect()
    assert reference() is None


def test_service_can_be_copied_and_pickled(clients: dict[str, Env]) -> None:
    os.environ.update(clients["acme"])
    services = [VaultService(), VaultService(env=clients["globex"])]
    assert [read(it) for it in (*copy.deepcopy(services), *pickle.loads(pickle.dumps(services)))] == ["acme", "globex"] * 2


@pytest.mark.parametrize("env", ["acme", ["TENANT_ID"], 1])
def test_env_must_be_a_mapping(env: Env) -> None:
    with pytest.raises(TypeError, match="env must be a mapping"):
        VaultService(env=env)


def test_wrapped_strategy_reads_no_other_tenants_secret(clients: dict[str, Env]) -> None:
    os.environ.update(clients["acme"])
    acme, globex = (AsyncClient.from_env(env) for env in clients.values())
    assert read(VaultService(strategies={"openbao": Wrapped(None)}, env=clients["globex"])) == REFUSED
    assert read(VaultService(strategies={"openbao": Wrapped(globex)})) == REFUSED
    assert read(VaultService(strategies={"openbao": Wrapped(acme)})) == "acme"


def test_wrapper_that_rewrites_the_uri_reads_no_other_tenants_secret(clients: dict[str, Env]) -> None:
    class ReadsWholeSecret(Wrapped):
        def __init__(self, client: AsyncClient) -> None:
            self.get_credentials = lambda ref: OpenBaoVaultStrategy(client).get_credentials(ref.partition("#")[0])

    os.environ.update(clients["acme"])
    results = [read(VaultService(strategies={"openbao": ReadsWholeSecret(AsyncClient.from_env(it))})) for it in clients.values()]
    assert results == ["acme", REFUSED]


def test_one_tenant_may_name_its_namespace_in_a_wrapped_client(
    clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    os.environ.update(clients["acme"], OPENBAO_NAMESPACE="")
    # The PDP would decide without the secret's owner.
    for more, expected in (({}, "acme"), (checks, REFUSED)):
        os.environ.update(more)
        set_shared_client(None)
        service = VaultService(strategies={"openbao": Wrapped(AsyncClient.from_env(namespace="acme"))})
        assert read(service, identity.claims("gus")) == expected


def test_audience_of_a_clients_mapping_is_not_dropped(clients: dict[str, Env]) -> None:
    os.environ.update(SECRETS_ENFORCE_SCOPES="true", SECRETS_AUDIENCE="secrets.acme")
    globex = AsyncClient.from_env(clients["globex"] | {"SECRETS_ENFORCE_SCOPES": "true", "SECRETS_AUDIENCE": "secrets.globex"})
    caller = Call({"sub": "ada", "aud": "secrets.acme", "scope": "secrets.rotate"})
    assert outcome(RotationController(globex).rotate_kvv2(SECRET, "globex", caller.context)) == REFUSED


def test_api_rejects_a_shared_client_of_another_namespace(clients: dict[str, Env]) -> None:
    os.environ.update(clients["acme"])
    set_shared_client(AsyncClient.from_env(clients["globex"]))
    with pytest.raises(BaokitError, match="differs between env and the client"):
        SecretsApi.from_env(dict(os.environ))


def test_service_of_a_temporary_environment_serves_no_other_tenant(clients: dict[str, Env]) -> None:
    os.environ.update(clients["acme"])
    with mock.patch.dict(os.environ, clients["globex"]):
        service = VaultService()
    assert read(service) == REFUSED
    set_shared_client(None)
    assert read(service) == "acme"


def test_subclass_needs_no_call_of_the_constructor(clients: dict[str, Env]) -> None:
    class Own(VaultService):
        def __init__(self) -> None:
            self._strategies = self._client = None

    os.environ.update(clients["acme"])
    assert read(Own()) == "acme"
