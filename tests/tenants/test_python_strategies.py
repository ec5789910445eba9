"""`VaultService.strategies` adds a provider to one object, and to no other tenant's."""

import asyncio
import copy
import os
import pickle
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from unittest import mock

import pytest
from entry_points import DENIED, SECRET, Call, Env, outcome, send
from identity import IdentityServer, Json
from test_entry_points import ADMINS
from test_python import REFUSED, last_event, read

from baokit import AsyncClient, BaokitError
from baokit.asgi import SecretsApi
from baokit.crudservice import (
    OpenBaoVaultStrategy,
    RotationController,
    SecretPolicyService,
    VaultAuthenticationError,
    VaultOperationError,
    VaultService,
)

ROW = "db:credentials:3f2504e0-4f89-11d3-9a0c-0305e82c3301"
FILE = "file:primary:bootstrap"
YAML = "yaml://secret/app#token"
MISSING = "OPERATION_NOT_SUPPORTED"


class Table:
    def __init__(self, value: str) -> None:
        self.value = value

    async def get_credentials(self, ref: str) -> Json:
        return {"value": self.value}


@pytest.fixture
def tenants(clients: dict[str, Env]) -> dict[str, Env]:
    return {name: env | {"TENANT_ALLOWED_MOUNTS": "secret,db:credentials"} for name, env in clients.items()}


@pytest.fixture(autouse=True)
def host(clean_process: None, tenants: dict[str, Env], tmp_path: Path) -> None:
    """The process is the tenant acme, and has a file and a YAML store."""
    (tmp_path / "bootstrap").write_text("of the host")
    (tmp_path / "secrets.yaml").write_text("secret: {app: {token: from yaml}}")
    files = {"FILE_MOUNT_PATH": str(tmp_path), "FILE_ALLOWED_NAMES": "bootstrap"}
    os.environ.update(tenants["acme"] | files, YAML_VAULT_PATH=str(tmp_path / "secrets.yaml"))


def test_addition_keeps_the_built_in_providers() -> None:
    service = VaultService()
    assert read(service, uri=ROW) == MISSING
    service.strategies["db"] = Table("row")
    assert [read(service), *(read(service, uri=it) for it in (ROW, FILE, YAML))] == ["acme", "row", "of the host", "from yaml"]
    assert list(service.strategies) == ["db"]
    assert read(VaultService(), uri=ROW) == MISSING


def test_added_provider_is_checked_and_audited(tenants: dict[str, Env], caplog: pytest.LogCaptureFixture) -> None:
    rules = f'[{{"subject": "gus", "prefix": "{ROW}", "purposes": ["execute"]}}]'
    service = VaultService(env=tenants["globex"] | {"SECRETS_POLICY": rules})
    service.strategies["db"] = Table("row")
    assert [read(service, {"sub": name}, uri=ROW) for name in ("gus", "ada")] == ["row", DENIED]
    assert (last_event(caplog)["event"], last_event(caplog)["tenant_id"]) == ("SECRET_DENY", "globex")


def test_added_provider_needs_its_mount(clients: dict[str, Env]) -> None:
    service = VaultService(env=clients["globex"])
    service.strategies["db"] = Table("row")
    assert read(service, uri=ROW) == "TENANT_MOUNT_MISMATCH"


@pytest.mark.parametrize("is_empty", [False, True])
def test_object_with_strategies_gains_no_built_in_provider(tenants: dict[str, Env], is_empty: bool) -> None:
    given = {} if is_empty else {"openbao": OpenBaoVaultStrategy(AsyncClient.from_env(tenants["globex"]))}
    service = VaultService(strategies=given)
    service.strategies["db"] = Table("row")
    assert read(service, uri=ROW) == "row"
    for uri in (FILE, YAML):
        with pytest.raises(VaultOperationError, match="there is no strategy"):
            asyncio.run(service.get_credentials(uri))
    assert is_empty or read(service) == "globex"


def test_built_in_openbao_is_not_replaced(tenants: dict[str, Env]) -> None:
    service = VaultService()
    with pytest.raises(BaokitError, match="pass client= and env=") as caught:
        service.strategies["openbao"] = OpenBaoVaultStrategy(AsyncClient.from_env(tenants["globex"]))
    assert (caught.value.code, read(service)) == (REFUSED, "acme")


def test_advised_arguments_reach_no_file_of_the_host(tenants: dict[str, Env]) -> None:
    service = VaultService(client=AsyncClient.from_env(tenants["globex"]), env=tenants["globex"])
    service.strategies["db"] = Table("row")
    assert [read(service), read(service, uri=ROW), read(service, uri=FILE)] == ["globex", "row", DENIED]


@pytest.mark.parametrize("clone", [copy.copy, copy.deepcopy, lambda it: pickle.loads(pickle.dumps(it))])
@pytest.mark.parametrize("given", [None, {}])
def test_addition_reaches_no_copy(clone: Callable[[VaultService], VaultService], given: Json | None) -> None:
    original = VaultService(strategies=given)
    original.strategies["azure"] = Table("shared")
    first, second = clone(original), clone(original)
    first.strategies["db"] = Table("first")
    assert [list(it.strategies) for it in (original, second)] == [["azure"]] * 2
    original.strategies["db"] = Table("original")
    assert [read(it, uri=ROW) for it in (first, original)] == ["first", "original"]
    assert "db" not in second.strategies


def test_given_mapping_is_read_but_never_changed() -> None:
    given = {"azure": Table("shared")}
    first, second = VaultService(strategies=given), VaultService(strategies=given)
    first.strategies["db"] = Table("first")
    del first.strategies["azure"]
    assert (list(given), list(first.strategies), list(second.strategies)) == (["azure"], ["db"], ["azure"])
    given["db"] = Table("later")
    assert [read(it, uri=ROW) for it in (first, second)] == ["first", "later"]


def test_addition_can_be_patched() -> None:
    service = VaultService()
    with mock.patch.dict(service.strategies, {"db": Table("patched")}):
        assert read(service, uri=ROW) == "patched"
    assert read(service, uri=ROW) == MISSING


@pytest.mark.parametrize(
    ("name", "strategy", "error"),
    [("azure+kv", Table(""), BaokitError), ("OpenBao", Table(""), BaokitError), ("db", None, TypeError)],
)
def test_invalid_addition_is_refused_and_breaks_no_read(name: str, strategy: Table, error: type[Exception]) -> None:
    service = VaultService()
    with pytest.raises(error):
        service.strategies[name] = strategy
    assert read(service) == "acme"


ARGUMENTS = {
    "client": AsyncClient.from_env,
    "env": dict,
    "strategies": lambda env: {"openbao": OpenBaoVaultStrategy(AsyncClient.from_env(env))},
}


def with_attribute(base: type, name: str, value: object) -> Json:
    """Returns an object of `base` for each way to set its attribute `name`."""

    class Before(base):
        def __init__(self) -> None:
            setattr(self, name, value)
            super().__init__()

    class Late(base):
        pass

    @dataclass
    class Fields(base):
        __annotations__ = {name: object, "label": str}

        def __post_init__(self) -> None:
            super().__init__()

    assigned, late, mixin = base(), Late(), type("Mixin", (), {name: value})
    setattr(assigned, name, value)
    setattr(Late, name, value)
    return {
        "assigned": assigned,
        "before the constructor": Before(),
        "class attribute": type("Own", (base,), {name: value})(),
        "assigned to the class": late,
        "first mixin": type("Own", (mixin, base), {})(),
        "last mixin": type("Own", (base, mixin), {})(),
        "property": type("Own", (base,), {name: property(lambda _: value)})(),
        "dataclass": Fields(value, "label"),
    }


@pytest.mark.parametrize("name", ARGUMENTS)
def test_assigning_does_what_passing_does(tenants: dict[str, Env], name: str) -> None:
    value = ARGUMENTS[name](tenants["globex"])
    passed = VaultService(**{name: value})
    assert read(passed) == "globex"
    for way, service in with_attribute(VaultService, name, value).items():
        assert [read(service), read(service, uri=FILE)] == ["globex", read(passed, uri=FILE)], way


@pytest.mark.parametrize("name", ["client", "env"])
def test_assignment_selects_the_tenant_of_a_rotation_and_a_decision(
    tenants: dict[str, Env], name: str, caplog: pytest.LogCaptureFixture
) -> None:
    value = ARGUMENTS[name](tenants["globex"])
    for way, rotation in with_attribute(RotationController, name, value).items():
        assert (outcome(rotation.rotate_kvv2(SECRET, "globex")), last_event(caplog)["tenant_id"]) == ("rotated", "globex"), way
    for way, policy in with_attribute(SecretPolicyService, name, value).items():
        asyncio.run(policy.authorize_use(SECRET))
        assert last_event(caplog)["tenant_id"] == "globex", way


def test_client_of_a_strategy_can_be_assigned(tenants: dict[str, Env]) -> None:
    for way, strategy in with_attribute(OpenBaoVaultStrategy, "client", AsyncClient.from_env(tenants["globex"])).items():
        assert asyncio.run(strategy.get_credentials(SECRET)) == {"token": "globex"}, way
        assert read(VaultService(strategies={"openbao": strategy})) == "globex", way


@pytest.mark.parametrize("name", ARGUMENTS)
def test_argument_replaces_a_class_attribute_and_survives_a_patch(tenants: dict[str, Env], name: str) -> None:
    acme, globex = (ARGUMENTS[name](env) for env in tenants.values())
    service = type("Own", (VaultService,), {name: acme})(**{name: globex})
    with mock.patch.object(service, name, acme):
        assert read(service) == "acme"
    assert read(service) == "globex"


def test_assigned_env_is_a_read_only_copy(tenants: dict[str, Env]) -> None:
    class Own(VaultService):
        env = None

    env, service = dict(tenants["globex"]), Own()
    service.env = env
    env.update(tenants["acme"])
    with pytest.raises(TypeError):
        service.env["TENANT_ID"] = "acme"
    assert (read(service), "root" in repr(service.env)) == ("globex", False)


def test_addition_reaches_no_other_object_of_the_class() -> None:
    shared = {"azure": Table("shared")}
    own = type("Own", (VaultService,), {"strategies": shared})
    own().strategies["db"] = Table("row")
    assert list(own().strategies) == list(shared) == ["azure"]


def test_subclass_without_the_constructor_gets_no_built_in_provider() -> None:
    class Private(VaultService):
        def __init__(self) -> None:
            self._strategies = {"db": Table("row")}

    class Public(VaultService):
        def __init__(self) -> None:
            self.strategies = {"db": Table("row")}

    class Neither(VaultService):
        def __init__(self) -> None:
            pass

    assert read(Private(), uri=ROW) == read(Public(), uri=ROW) == "row"
    for service, error in ((Private(), VaultOperationError), (Public(), VaultOperationError), (Neither(), AttributeError)):
        with pytest.raises(error):
            asyncio.run(service.get_credentials(FILE))


def test_hashicorp_needs_a_strategy_with_its_own_client(openbao: str, caplog: pytest.LogCaptureFixture) -> None:
    uri, service = "hashicorp+kv2://secret/app#token", VaultService()
    with pytest.raises(VaultOperationError, match=r"the provider hashicorp\+kv2 isn't configured"):
        asyncio.run(service.get_credentials(uri))
    os.environ.update(VAULT_ADDR=openbao, VAULT_TOKEN="root", VAULT_NAMESPACE="globex")
    vault = AsyncClient.from_env(provider="hashicorp+kv2")
    service.strategies["hashicorp"] = OpenBaoVaultStrategy(vault)
    assert [read(service), read(service, uri=uri)] == ["acme", "globex"]
    assert last_event(caplog)["tenant_id"] == "acme"


@pytest.mark.parametrize("policy", ["rules", "pdp"])
def test_all_denials_of_a_file_are_equal_and_name_the_list(policy: str, checks: Env, identity: IdentityServer) -> None:
    os.environ.update(checks | {"PDP_SUBJECT_CLAIMS": "groups"} if policy == "pdp" else {"SECRETS_POLICY": ADMINS})
    context = Call(identity.claims("gus", groups=["contractors"])).context
    own = VaultService(strategies={"file": Table("unused")})
    messages = set()
    for uri in (FILE, "file:unlisted"):
        for call in (VaultService().get_credentials, own.get_credentials, SecretPolicyService().authorize_use):
            with pytest.raises(VaultAuthenticationError) as caught:
                asyncio.run(call(uri, execution_context=context))
            messages.add((str(caught.value), caught.value.advice))
    ((message, advice),) = messages
    assert "FILE_ALLOWED_NAMES" in message and message.endswith(advice) and "no policy allows" not in message


@pytest.mark.parametrize(("uri", "provider"), [(YAML, "yaml"), (FILE, "file")])
def test_change_over_http_says_that_the_provider_is_read_only(uri: str, provider: str) -> None:
    async def rotate() -> Json:
        return await send(SecretsApi.from_env(), Call(None, uri, "new").request(None))

    body = asyncio.run(rotate())
    assert (body["code"], f"the provider {provider} is read-only" in body["message"]) == (MISSING, True), body
