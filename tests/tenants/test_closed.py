"""Every entry point is closed until its settings open it, and the production guide's settings work."""

import json
import os
import subprocess
from types import SimpleNamespace

import httpx2
import pytest
from entry_points import DENIED, LIMIT, OPEN, SECRET, Call, EntryPoints, Env, NotStarted, outcome
from fastapi import Depends, FastAPI
from identity import IdentityServer, Json
from test_audit import Destruction
from test_entry_points import ADMINS

from baokit import BaokitError, Client
from baokit.asgi import SecretsApi
from baokit.crudservice import RotationController, SecretPolicyService, VaultService

HOSTS = ["binary", "asgi", "javascript"]
CLASSES = ["classes", "strategies", "wrapped_strategy", "policy_service"]
MISSING = "MISSING_SETTING"
SALT = {"TENANT_SALT": "0123456789abcdef"}


@pytest.fixture
def env(clients: dict[str, Env]) -> Env:
    """The variables of acme's client, and no others."""
    return {name: value for name, value in clients["acme"].items() if name not in OPEN}


def refusal(entry_points: EntryPoints, host: str, env: Env) -> str:
    """Returns the message with which `host` refuses to start. JavaScript starts at its first request."""
    with pytest.raises((BaokitError, NotStarted)) as caught:
        getattr(entry_points, host)(env)(Call(None))
    return str(caught.value)


@pytest.mark.parametrize("host", HOSTS)
def test_api_needs_authentication_or_a_written_false(
    host: str, entry_points: EntryPoints, env: Env, identity: IdentityServer
) -> None:
    others = [{"ENVIRONMENT": "dev"}, {"SECRETS_ENFORCE_SCOPES": "true"}, {"SECRETS_POLICY": ADMINS}, {"PDP_URL": identity.url}]
    for more in ({}, *others):
        message = refusal(entry_points, host, env | more)
        assert all(it in message for it in (MISSING, "OIDC_ISSUER", "SECRETS_API_REQUIRE_AUTH=false")), message
    assert getattr(entry_points, host)(env | OPEN)(Call(None))[0] == "acme"


def test_dependencies_of_fastapi_do_not_open_the_api(env: Env) -> None:
    os.environ.update(env)
    with pytest.raises(BaokitError, match=MISSING):
        SecretsApi.from_env().add_to(FastAPI(dependencies=[Depends(lambda: None)]))


@pytest.mark.parametrize("name", CLASSES)
def test_classes_without_a_check_refuse_a_request(name: str, entry_points: EntryPoints, env: Env) -> None:
    calls = [Call(None), Call({"sub": "ada"}), Call(None, value="acme")]
    run = getattr(entry_points, name)(env)
    assert [run(call)[0] for call in calls] == [MISSING] * 3
    run = getattr(entry_points, name)(env | OPEN)
    assert [run(call)[0] for call in calls] == ["acme", "acme", "rotated"]
    run = getattr(entry_points, name)(env | {"SECRETS_ENFORCE_SCOPES": "true"})
    ada = {"sub": "ada", "tenant_id": "acme"}
    assert [run(Call(ada | {"scope": scope}))[0] for scope in ("secrets.read", "openid")] == ["acme", DENIED]


@pytest.mark.parametrize("context", [
    pytest.param(SimpleNamespace(request=object()), id="without state"),
    pytest.param({"request": object()}, id="dict"),
    pytest.param(SimpleNamespace(state=SimpleNamespace(subject="eve")), id="the request itself"),
    pytest.param(SimpleNamespace(subject="eve"), id="its state"),
    pytest.param({"subject": "eve"}, id="claims"),
])
def test_any_request_counts_as_a_caller(env: Env, context: object) -> None:
    assert outcome(VaultService(env=env).get_credentials(SECRET, context)) == MISSING
    assert outcome(SecretPolicyService(env=env).authorize_batch([SECRET], "execute", context)) == MISSING


@pytest.mark.parametrize("context", [None, SimpleNamespace(request=None)])
def test_own_calls_work_until_a_check_is_enabled(env: Env, identity: IdentityServer, context: object) -> None:
    assert outcome(VaultService(env=env).get_credentials(SECRET, context)) == "acme"
    assert outcome(RotationController(env=env).rotate_kvv2(SECRET, "acme", context)) == "rotated"
    checked = env | SALT | {"OIDC_ISSUER": identity.url}
    assert outcome(VaultService(env=checked).get_credentials(SECRET, context)) == "TOKEN_MISSING"


@pytest.mark.parametrize("name", [*HOSTS, "classes"])
def test_issuer_enables_authentication_and_scopes(
    name: str, entry_points: EntryPoints, env: Env, identity: IdentityServer
) -> None:
    env |= SALT | {"OIDC_ISSUER": identity.url}
    reader = identity.claims("ada", scope="secrets.read", tenant_id="acme")
    run = getattr(entry_points, name)(env)
    assert [run(call)[0] for call in (Call(None), Call(reader), Call(reader, value="acme"))] == ["TOKEN_MISSING", "acme", DENIED]
    if name in HOSTS:
        assert run(Destruction(reader, "openbao+kv2://secret/other"))[0] == DENIED
    run = getattr(entry_points, name)(env | {"SECRETS_ENFORCE_SCOPES": "false"})
    assert run(Call(reader, value="acme"))[0] == "rotated"


@pytest.mark.parametrize("name", [*HOSTS, "classes"])
def test_url_enables_the_pdp(name: str, entry_points: EntryPoints, env: Env, identity: IdentityServer) -> None:
    env |= SALT | {"OIDC_ISSUER": identity.url, "PDP_URL": identity.url}
    for more, expected in (({}, DENIED), ({"ENABLE_AUTHORIZATION": "false"}, "acme")):
        assert getattr(entry_points, name)(env | more)(Call(identity.claims("gus", tenant_id="acme")))[0] == expected
        assert len(identity.questions) == 1


@pytest.mark.parametrize("host", HOSTS)
def test_unset_environment_is_not_development(host: str, entry_points: EntryPoints, env: Env, identity: IdentityServer) -> None:
    assert "TENANT_SALT" in refusal(entry_points, host, env | {"OIDC_ISSUER": identity.url})
    assert "SECRETS_STORE" in refusal(entry_points, host, env | OPEN | {"ANTI_REPLAY_TTL_S": "600"})


@pytest.mark.parametrize("is_asgi", [False, True])
def test_only_development_shows_events_and_mounts(is_asgi: bool, entry_points: EntryPoints, env: Env) -> None:
    env |= OPEN | {"TENANT_ALLOWED_MOUNTS": "canary"}
    for more in ({}, {"ENVIRONMENT": "dev"}):
        with httpx2.Client(base_url=entry_points.serve(env | more, is_asgi=is_asgi), timeout=LIMIT, trust_env=False) as http:
            shown = [http.get("/api/secrets/audit").is_success, "canary" in http.get("/openapi.json").text]
        assert shown == [bool(more)] * 2


@pytest.mark.parametrize("host", HOSTS)
def test_missing_address_is_an_error(host: str, entry_points: EntryPoints, env: Env) -> None:
    url = env.pop("OPENBAO_URL")
    for more in ({"OPENBAO_URL": ""}, {"OPENBAO_ULR": url}):
        assert "OPENBAO_URL" in refusal(entry_points, host, env | OPEN | more)


@pytest.fixture(scope="module")
def guide_settings(openbao: str) -> dict[str, Env]:
    """The production guide's settings as it prints them, except for the address and the credentials."""
    with Client(url=openbao, token="root") as root:
        root.request("POST", "sys/auth/approle", {"type": "approle"})
        policy = 'path "secret/*" { capabilities = ["create", "read", "update", "delete", "list"] }'
        root.request("PUT", "sys/policies/acl/crud", {"policy": policy})
        root.request("POST", "auth/approle/role/crud", {"token_policies": ["crud"], "role_id": "crud"})
        secret_id = root.request("POST", "auth/approle/role/crud/secret-id", {}).expose()["data"]["secret_id"]
    production = {
        "OPENBAO_URL": openbao,
        "VAULT_VERIFY_SSL": "true",
        "TENANT_ALLOWED_MOUNTS": "secret",
        "SECRETS_API_REQUIRE_AUTH": "true",
        "SECRETS_ENFORCE_SCOPES": "true",
    }
    compose = {
        "OPENBAO_TOKEN": "root",
        "VAULT_TIMEOUT": "30",
        "VAULT_POOL_SIZE": "10",
        "VAULT_TOKEN_RENEWAL_THRESHOLD": "600",
        "VAULT_MAX_CONCURRENT_OPERATIONS": "50",
        "TENANT_ID": "acme",
        "SECRETS_AUDIENCE": "crud.secrets",
    }
    return {
        "section 4": production | compose,
        "section 8": production | {"OPENBAO_ROLE_ID": "crud", "OPENBAO_SECRET_ID": secret_id},
        "development": {"VAULT_URL": openbao, "VAULT_TOKEN": "root", "VAULT_VERIFY_SSL": "False"},
    }


@pytest.mark.parametrize("host", ["binary", "asgi"])
@pytest.mark.parametrize("name", ["section 4", "section 8", "development"])
def test_production_guides_calls_work(
    name: str, host: str, guide_settings: dict[str, Env], entry_points: EntryPoints, identity: IdentityServer
) -> None:
    added = OPEN | {"TENANT_ALLOWED_MOUNTS": "secret"} if name == "development" else SALT | {"OIDC_ISSUER": identity.url}
    base = entry_points.serve(guide_settings[name] | added, is_asgi=host == "asgi")
    token = identity.token(identity.claims("ada", scope="secrets.read secrets.rotate secrets.read_metadata"))
    authorization = [] if name == "development" else ["-H", f"Authorization: Bearer {token}"]

    def curl(path: str, *options: str) -> Json:
        command = ["curl", "-sS", "--noproxy", "*", f"{base}/api/secrets/{path}", *authorization, *options]
        return json.loads(subprocess.run(command, capture_output=True, check=True, timeout=LIMIT).stdout)

    uri, value = "openbao+kv2://secret/app/api", {"token": f"new-value of {name} on {host}"}
    body = json.dumps({"uri": f"{uri}#token", "value": value})
    version = curl("rotate", "-X", "POST", "-H", "Content-Type: application/json", "--data", body)["new_version"]
    assert curl(f"value?uri={uri}#token")["value"] == value
    assert curl(f"versions?uri={uri}")["current_version"] == version
