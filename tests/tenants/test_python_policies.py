"""An `env` never drops the rules, PDP or tenant claim of its client, and a new object gets the current rules."""

import asyncio
import json
import os
from collections.abc import Callable
from pathlib import Path

import pytest
from entry_points import DENIED, SECRET, Call, Env, Wrapped, outcome
from identity import IdentityServer
from test_python import REFUSED, read

from baokit import AsyncClient, BaokitError
from baokit.asgi import SecretsApi
from baokit.crudservice import (
    OpenBaoVaultStrategy,
    RotationController,
    SecretPolicyService,
    VaultService,
    set_shared_client,
    shared_client,
)

ADA = {"sub": "ada", "tenant_id": "acme"}
Use = Callable[[AsyncClient, Env, object], object]


def rules_for(subject: str) -> str:
    return json.dumps([{"subject": subject, "prefix": "openbao+kv2://secret/", "purposes": ["execute", "read", "rotate"]}])


class Overriding(OpenBaoVaultStrategy):
    async def get_credentials(self, ref: str) -> dict[str, object]:
        return await super().get_credentials(ref)


def reading(create: Callable[[AsyncClient, Env], VaultService]) -> Use:
    return lambda client, env, context: outcome(create(client, env).get_credentials(SECRET, context))


def with_strategy(create: Callable[[AsyncClient], object]) -> Use:
    return reading(lambda client, env: VaultService(strategies={"openbao": create(client)}, env=env))


def rotate(client: AsyncClient, env: Env, context: object) -> object:
    return outcome(RotationController(client, env=env).rotate_kvv2(SECRET, "acme", context))


def authorize(client: AsyncClient, env: Env, context: object) -> object:
    async def decide() -> str:
        await SecretPolicyService(client=client, env=env).authorize_use(SECRET, execution_context=context)
        return "acme"

    return outcome(decide())


USES = {
    "client": reading(lambda client, env: VaultService(client=client, env=env)),
    "strategy": with_strategy(OpenBaoVaultStrategy),
    "subclassed strategy": with_strategy(Overriding),
    "wrapped strategy": with_strategy(Wrapped),
    "rotation": rotate,
    "decision": authorize,
}
SERVED = ("acme", "rotated")


@pytest.fixture(params=["SECRETS_POLICY", "PDP_URL", "SECRETS_TENANT_CLAIM"])
def policy(request: pytest.FixtureRequest, identity: IdentityServer) -> Env:
    """One variable, whose check admits `ADA`."""
    values = {"SECRETS_POLICY": rules_for("ada"), "PDP_URL": identity.url, "SECRETS_TENANT_CLAIM": "tenant_id"}
    return {request.param: values[request.param]}


@pytest.fixture
def acme(clients: dict[str, Env]) -> Env:
    return clients["acme"] | {"TENANT_SALT": "0123456789abcdef"}


@pytest.mark.parametrize("use", USES.values(), ids=USES)
def test_env_without_the_clients_policy_serves_only_the_process(acme: Env, policy: Env, use: Use) -> None:
    client = AsyncClient.from_env(acme | policy)
    assert use(client, acme, None) in SERVED
    assert [use(client, acme, Call(claims).context) for claims in (ADA, None)] == [REFUSED] * 2
    assert use(client, acme | policy, Call(ADA).context) in SERVED


def test_os_environ_without_the_clients_policy_is_refused(acme: Env, policy: Env) -> None:
    os.environ.update(acme)
    client = AsyncClient.from_env(acme | policy)
    assert read(VaultService(client=client, env=os.environ), ADA) == REFUSED
    assert read(VaultService(strategies={"openbao": Wrapped(client)}), ADA) == REFUSED
    with pytest.raises(BaokitError, match=r"env=os.environ \(not a copy\) for calls without a caller"):
        asyncio.run(VaultService(client=client).get_credentials(SECRET, Call(ADA).context))
    assert outcome(VaultService(client=client, env=os.environ).get_credentials(SECRET)) == "acme"


@pytest.mark.parametrize("is_supplied", [False, True])
def test_api_needs_the_policy_of_the_shared_client(acme: Env, policy: Env, is_supplied: bool) -> None:
    # An API uses the shared client only if `env` has all the client variables of the process.
    env = dict(os.environ) | acme
    os.environ.update(env if is_supplied else env | policy)
    set_shared_client(AsyncClient.from_env(acme | policy) if is_supplied else None)
    with pytest.raises(BaokitError, match=f"{next(iter(policy))}: .* pass the client's variables as env="):
        SecretsApi.from_env(env)
    SecretsApi.from_env(env | policy)


def test_order_of_objects_without_a_client_does_not_matter(acme: Env, policy: Env) -> None:
    os.environ.update(acme)
    env = dict(os.environ)
    assert [read(VaultService(env=it), ADA) for it in (env | policy, env)] == ["acme"] * 2
    assert read(VaultService(client=shared_client(), env=env), ADA) == "acme"
    set_shared_client(None)
    os.environ.update(policy)
    assert read(VaultService(env=env), ADA) == "acme"
    assert read(VaultService(client=shared_client(), env=env), ADA) == REFUSED


@pytest.mark.parametrize(
    ("enabling", "switch", "value"),
    [("PDP_URL", "ENABLE_AUTHORIZATION", "false"), ("SECRETS_TENANT_CLAIM", "SECRETS_TENANT_CLAIM", "none")],
)
def test_only_an_explicit_value_disables_a_policy(acme: Env, enabling: str, switch: str, value: str) -> None:
    client = AsyncClient.from_env(acme | {enabling: "unused"})
    assert [read(VaultService(client=client, env=acme | {switch: it}), ADA) for it in ("", '""')] == [REFUSED] * 2
    with pytest.raises(BaokitError, match=f"or set .*{value} in env"):
        asyncio.run(VaultService(client=client, env=acme).get_credentials(SECRET, Call(ADA).context))
    assert read(VaultService(client=client, env=acme | {switch: value}), ADA) == "acme"


@pytest.fixture
def rules(tmp_path: Path) -> Path:
    file = tmp_path / "rules.yaml"
    file.write_text(rules_for("ada"))
    return file


@pytest.mark.parametrize("use", USES.values(), ids=USES)
def test_new_object_reads_changed_rules(acme: Env, rules: Path, use: Use) -> None:
    env = acme | {"SECRETS_POLICY": str(rules)}
    client = AsyncClient.from_env(env)
    assert use(client, env, Call(ADA).context) in SERVED
    rules.write_text(rules_for("gus"))
    assert use(client, env, Call(ADA).context) == DENIED


@pytest.mark.parametrize("spelling", ["{}", '"{}"\r', "\ufeff{}"])
def test_new_object_reads_changed_rules_of_os_environ(acme: Env, rules: Path, spelling: str) -> None:
    os.environ.update(acme, SECRETS_POLICY=spelling.format(rules))
    assert read(VaultService(), ADA) == "acme"
    rules.write_text(rules_for("gus"))
    assert read(VaultService(), ADA) == DENIED


def test_changed_rules_drop_no_check_that_os_environ_has_lost(acme: Env, rules: Path) -> None:
    client = AsyncClient.from_env(acme)
    os.environ.update(acme, SECRETS_POLICY=str(rules))
    assert read(VaultService(client=client), ADA) == "acme"
    del os.environ["SECRETS_POLICY"]
    rules.write_text(rules_for("gus"))
    assert read(VaultService(client=client), ADA) == REFUSED


@pytest.mark.parametrize("damage", [lambda file: file.write_text("[{}]"), Path.unlink], ids=["invalid", "missing"])
def test_broken_rules_fail_only_new_objects(acme: Env, rules: Path, damage: Callable[[Path], object]) -> None:
    env = acme | {"SECRETS_POLICY": str(rules)}
    old = VaultService(env=env)
    assert read(old, ADA) == "acme"
    damage(rules)
    new = VaultService(env=env)
    assert [read(it, ADA) for it in (new, new, old)] == [REFUSED, REFUSED, "acme"]
    rules.write_text(rules_for("gus"))
    assert [read(it, ADA) for it in (new, old)] == [DENIED] * 2


def test_change_within_one_timestamp_tick_is_noticed(acme: Env, rules: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    env = acme | {"SECRETS_POLICY": str(rules)}
    frozen, stat = rules.stat(), os.stat
    monkeypatch.setattr(os, "stat", lambda path, **options: frozen if str(path) == str(rules) else stat(path, **options))
    assert read(VaultService(env=env), ADA) == "acme"
    rules.write_text(rules_for("gus"))
    assert read(VaultService(env=env), ADA) == DENIED


def test_symlink_swap_of_a_config_map_is_noticed(acme: Env, tmp_path: Path) -> None:
    (tmp_path / "rules.yaml").symlink_to("..data/rules.yaml")
    env = acme | {"SECRETS_POLICY": str(tmp_path / "rules.yaml")}
    for subject, expected in (("ada", "acme"), ("gus", DENIED)):
        (tmp_path / subject).mkdir()
        (tmp_path / subject / "rules.yaml").write_text(rules_for(subject))
        (tmp_path / "..data_tmp").symlink_to(subject)
        (tmp_path / "..data_tmp").replace(tmp_path / "..data")
        assert read(VaultService(env=env), ADA) == expected


def test_changed_rules_may_name_a_mount_that_env_excludes(acme: Env, rules: Path) -> None:
    env = acme | {"SECRETS_POLICY": str(rules)}
    client = AsyncClient.from_env(env, allowed_mounts=["secret", "other"])
    assert read(VaultService(client=client, env=env), ADA) == "acme"
    rules.write_text(rules_for("ada").replace("//secret/", "//other/"))
    assert read(VaultService(client=client, env=env), ADA) == DENIED


def test_changed_rules_replace_the_enforcer_and_its_permits(acme: Env, rules: Path, identity: IdentityServer) -> None:
    env = acme | {"SECRETS_POLICY": str(rules), "PDP_URL": identity.url, "GRANT_MAX_USES_DEFAULT": "99"}
    client = AsyncClient.from_env(env)
    for version in range(1, 4):
        rules.write_text(rules_for("ada") + "\n" * version)
        assert {read(VaultService(client=client, env=env), ADA) for _ in range(3)} == {"acme"}
        assert len(identity.questions) == version
    assert [len(enforcers) for enforcers in vars(client)["_enforcers"].values()] == [1]


def test_changed_rules_accept_no_replay(acme: Env, rules: Path) -> None:
    env = acme | {"SECRETS_POLICY": str(rules), "ANTI_REPLAY_TTL_S": "600", "ENVIRONMENT": "test"}
    assert read(VaultService(env=env), ADA | {"jti": "once"}) == "acme"
    rules.write_text(rules_for("ada") + "\n")
    assert read(VaultService(env=env), ADA | {"jti": "once"}) == "TOKEN_REPLAYED"
