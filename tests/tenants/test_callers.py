"""A named tenant serves only its own callers, in every host. The rows are those of the table in docs/access.md."""

import asyncio
from types import SimpleNamespace
from uuid import UUID

import pytest
from entry_points import DENIED, OPEN, SECRET, Call, EntryPoints, Env, NotStarted, outcome
from identity import IdentityServer, Json
from test_closed import CLASSES, HOSTS, SALT

from baokit import BaokitError
from baokit.crudservice import VaultService

OWN_AUDIENCE = {"SECRETS_AUDIENCE": "secrets.acme"}
RULES = {"SECRETS_POLICY": '[{"subject": "ada", "prefix": "openbao+kv2://secret/", "purposes": ["execute"]}]'}
ORG_ID = {"SECRETS_TENANT_CLAIM": "org_id"}
SCOPES = {"SECRETS_ENFORCE_SCOPES": "true"}
OURS: list[object] = ["acme", ["globex", "acme"], {"acme": {"id": 1}}]
THEIRS: list[object] = ["globex", 7, ["globex"], {"globex": {}}, [], ""]


@pytest.fixture
def env(clients: dict[str, Env]) -> Env:
    """The variables of acme's client, and no others."""
    return {name: value for name, value in clients["acme"].items() if name not in OPEN}


def table(pdp: Env) -> list[tuple[Env, list[tuple[Json, str]]]]:
    """Returns sets of variables, each with ada's claims and their results."""
    foreign = [({"tenant_id": it}, DENIED) for it in THEIRS]
    return [
        ({}, [*(({"tenant_id": it}, "acme") for it in OURS), *foreign, ({}, DENIED), ({"tenant_id": None}, DENIED)]),
        ({}, [({"tenant_id": "acme", "aud": "other"}, DENIED), ({"tenant_id": "acme", "scope": "other"}, DENIED)]),
        ({"TENANT_ID": "7"}, [({"tenant_id": 7}, "acme")]),
        (RULES, [({}, "acme"), ({"sub": "gus"}, DENIED), *foreign]),
        (pdp, [({}, "acme"), ({"sub": "gus"}, DENIED), *foreign]),
        ({"SECRETS_AUDIENCE": "crud.secrets"}, [({}, "acme"), *foreign]),
        (OWN_AUDIENCE, [({"aud": "secrets.acme"}, "acme"), ({}, DENIED), ({"aud": "secrets.acme", "tenant_id": []}, DENIED)]),
        ({"SECRETS_CLIENTS": "cli"}, [({}, "acme"), ({"client_id": "other"}, DENIED), ({"aud": "cli"}, DENIED), *foreign]),
        (OPEN, [({}, "acme"), *foreign]),
        (ORG_ID | RULES | OPEN, [({"org_id": "acme"}, "acme"), ({"org_id": "globex"}, DENIED), ({"tenant_id": "acme"}, DENIED)]),
        ({"SECRETS_TENANT_CLAIM": "none"} | RULES, [({"tenant_id": "globex"}, "acme")]),
        ({"TENANT_ID": "dev"}, [({}, "acme"), ({"tenant_id": "globex"}, "acme")]),
    ]


@pytest.mark.parametrize("name", HOSTS + CLASSES)
def test_table(name: str, entry_points: EntryPoints, env: Env, identity: IdentityServer) -> None:
    for variables, rows in table({"PDP_URL": identity.url}):
        run = getattr(entry_points, name)(env | SALT | {"OIDC_ISSUER": identity.url} | variables)
        results = [(claims, run(Call(identity.claims("ada") | claims))[0]) for claims, _ in rows]
        assert results == rows, variables


@pytest.mark.parametrize("name", HOSTS + CLASSES)
def test_event_names_both_tenants(name: str, entry_points: EntryPoints, env: Env, checks: Env, identity: IdentityServer) -> None:
    run = getattr(entry_points, name)(env | checks)
    result, (event,) = run(Call(identity.claims("ada", tenant_id="globex"), value="acme"))
    assert (result, event["tenant_id"], event["caller_tenant"], event["subject"]) == (DENIED, "acme", "globex", "ada")
    assert not identity.questions


@pytest.mark.parametrize("name", [*HOSTS, "classes"])
@pytest.mark.parametrize(
    ("variables", "named"),
    [
        (ORG_ID | {"TENANT_ID": "dev"}, "TENANT_ID"),
        ({"SECRETS_TENANT_CLAIM": ""}, "SECRETS_TENANT_CLAIM"),
        ({"TENANT_ID": ""}, "TENANT_ID"),
        ({"PDP_URL": ""}, "PDP_URL"),
    ],
)
def test_startup_errors(
    name: str, variables: Env, named: str, entry_points: EntryPoints, env: Env, identity: IdentityServer
) -> None:
    env |= SALT | {"OIDC_ISSUER": identity.url} | variables
    with pytest.raises((BaokitError, NotStarted), match=f"_SETTING: {named}"):
        if name == "classes":
            asyncio.run(VaultService(env=env).get_credentials(SECRET))
        else:
            getattr(entry_points, name)(env)(Call(None))


def request(**state: object) -> SimpleNamespace:
    return SimpleNamespace(state=SimpleNamespace(**state))


def read(env: Env, context: object) -> object:
    return outcome(VaultService(env=env).get_credentials(SECRET, context))


@pytest.mark.parametrize(("audience", "result"), [("crud.secrets", "acme"), ("secrets.acme", DENIED)])
def test_caller_without_aud_has_the_default_audience(audience: str, result: str, env: Env) -> None:
    context = SimpleNamespace(request=request(subject="ada", scope="secrets.read"))
    assert read(env | SCOPES | {"SECRETS_AUDIENCE": audience}, context) == result


def test_other_tenant_is_denied_without_a_subject(env: Env, checks: Env) -> None:
    for variables in ({}, OPEN, checks):
        assert read(env | variables, SimpleNamespace(request=request(tenant_id="globex"))) == DENIED


def test_context_with_a_tenant_is_not_the_process(env: Env) -> None:
    assert read(env, None) == read(env | ORG_ID, SimpleNamespace(tenant_id=None)) == "acme"
    for shape in (SimpleNamespace, dict):
        assert read(env, shape(tenant_id="acme")) == "MISSING_SETTING"
        assert read(env | OPEN, shape(tenant_id="acme")) == "acme"
        assert read(env, shape(tenant_id="globex")) == read(env | OPEN, shape(tenant_id="globex")) == DENIED


def test_context_with_only_a_tenant_is_told_what_to_pass(env: Env) -> None:
    for variables in ({}, SCOPES, SCOPES | ORG_ID):
        with pytest.raises(BaokitError, match=r"has no request; give it a request\.state"):
            asyncio.run(VaultService(env=env | variables).get_credentials(SECRET, SimpleNamespace(tenant_id="acme")))
    assert read(env | {"TENANT_ID": "dev"}, SimpleNamespace(tenant_id="acme")) == "acme"


def test_other_tenant_is_denied_in_any_shape_of_context(env: Env) -> None:
    foreign = request(tenant_id="globex")
    for context in (foreign, foreign.state, {"request": foreign}):
        assert read(env | OPEN, context) == DENIED
    # That setting is about the issuer's claim, and not about the application's context.
    assert read(env | OPEN | {"SECRETS_TENANT_CLAIM": "none"}, SimpleNamespace(tenant_id="globex", request=request())) == DENIED


def test_tenant_of_a_context_can_only_deny(env: Env) -> None:
    def context(own: str, **claims: str) -> object:
        return SimpleNamespace(tenant_id=own, request=request(subject="ada", scope="secrets.read", **claims))

    assert read(env | SCOPES, context("acme", tenant_id="acme")) == "acme"
    for denied in (context("globex", tenant_id="acme"), context("acme", tenant_id="globex"), context("acme")):
        assert read(env | SCOPES, denied) == DENIED


def test_tenant_may_be_any_kind_of_id(env: Env) -> None:
    class ObjectId:
        def __str__(self) -> str:
            return "65f1c0de"

    for tenant in (UUID(int=7), ObjectId()):
        context = SimpleNamespace(request=request(subject="ada", scope="secrets.read", tenant_id=tenant))
        assert read(env | SCOPES | {"TENANT_ID": str(tenant)}, context) == "acme"
        assert read(env | SCOPES, context) == DENIED


@pytest.mark.parametrize("variable", ["OIDC_ISSUER", "SECRETS_ENFORCE_SCOPES"])
def test_call_without_a_request_is_told_to_pass_a_context(variable: str, env: Env, checks: Env) -> None:
    env |= SALT | ORG_ID | {variable: checks[variable]}
    with pytest.raises(BaokitError, match=f"{variable}.*execution_context") as caught:
        asyncio.run(VaultService(env=env).get_credentials(SECRET))
    assert "Bearer" not in str(caught.value)
    assert read(env, SimpleNamespace(request=request(subject="startup", scope="secrets.read", org_id="acme"))) == "acme"
