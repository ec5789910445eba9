"""Every entry point keeps tenants apart, and makes the same decision."""

import json
import os
from collections.abc import Sequence

import pytest
from entry_points import DENIED, PUBLIC_URL, USERS, Call, EntryPoint, EntryPoints, Env, in_fork
from identity import IdentityServer, Json, SigningKey

from baokit.crudservice import set_shared_client

ENFORCING = ["binary", "javascript", "asgi", "classes", "strategies"]
# With these, the application reads the secret itself.
AUTHORIZING = ["wrapped_strategy", "policy_service"]
ADMINS = json.dumps([{"role": "admin", "prefix": "openbao+kv2://secret/", "purposes": ["execute"]}])


@pytest.mark.parametrize("name", ENFORCING + AUTHORIZING)
def test_two_tenants_stay_apart(
    name: str, entry_points: EntryPoints, clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    os.environ.update(clients["acme"])
    env, served = dict(checks), {}
    for tenant in USERS:
        env.update(clients[tenant] | checks)
        served[tenant] = getattr(entry_points, name)(env)
    env["SECRETS_API_REQUIRE_AUTH"] = "false"
    cases = [(tenant, user, value) for user in (*USERS.values(), None) for tenant in USERS for value in (None, tenant)]

    def observe(tenant: str, user: str | None, value: str | None) -> Sequence[object]:
        result, (event,) = served[tenant](Call(user and identity.claims(user), value=value))
        return [result, event["tenant_id"], event["subject"], event.get("issuer"), event["effect"].lower()]

    def expect(tenant: str, user: str | None, value: str | None) -> Sequence[object]:
        if user == USERS[tenant]:
            return ["rotated" if value else tenant, tenant, user, identity.url, "permit"]
        return [DENIED, tenant, user, identity.url, "deny"] if user else ["TOKEN_MISSING", tenant, "anonymous", None, "deny"]

    def observe_all() -> object:
        return [observe(*case) for case in cases]

    expected = [expect(*case) for case in cases]
    # A server may fork before the first call, or after it.
    assert in_fork(observe_all) == expected
    assert observe_all() == expected
    assert in_fork(observe_all) == expected
    owners = {(it["context"]["tenant_id"], it["resource"]["properties"]["owner"]) for it in identity.questions}
    assert owners == set(USERS.items())


def decisions(identity: IdentityServer) -> dict[str, tuple[Env, list[tuple[Call, str]]]]:
    """Returns the table of decisions: for each group its settings, and its calls with their results."""

    def ada(**claims: object) -> Json:
        return identity.claims("ada", **claims)

    roles = {"SECRETS_ENFORCE_SCOPES": "false", "SECRETS_POLICY": ADMINS, "SECRETS_SCOPE_CLAIMS": "roles,realm_access.roles"}
    return {
        "basics": ({}, [
            (Call(ada()), "acme"),
            (Call(ada(), value="acme"), "rotated"),
            (Call(None), "TOKEN_MISSING"),
            (Call(identity.claims("gus")), DENIED),
            (Call(ada(aud="other")), DENIED),
            (Call(ada(scope="secrets.read"), value="acme"), DENIED),
            (Call(ada(scope="openid", scp=["secrets.read"])), "acme"),
            (Call(ada(), "openbao+kv2://secret/missing#token"), "SECRET_NOT_FOUND"),
            (Call(ada(), "openbao+kv2://other/app#token"), "TENANT_MOUNT_MISMATCH"),
        ]),
        "roles": (roles, [
            (Call(ada(roles=["admin"])), "acme"),
            (Call(ada(roles={"admin": {}})), "acme"),
            (Call(ada(realm_access={"roles": ["admin"]})), "acme"),
            (Call(ada(scope="admin")), DENIED),
            (Call(ada(scope="admin", roles=[])), DENIED),
            (Call(ada(scope="admin", realm_access={})), DENIED),
            (Call(ada(roles=["former admin"])), DENIED),
        ]),
        "groups": ({"PDP_SUBJECT_CLAIMS": "groups,iss,org.unit", "GRANT_MAX_USES_DEFAULT": "5"}, [
            (Call(ada(jti="reused", groups=["staff"], org={"unit": 7})), "acme"),
            (Call(ada(jti="reused", groups=["staff"], org={"unit": 7})), "acme"),
            (Call(ada(groups=["contractors"])), DENIED),
            (Call(ada(groups=None)), "acme"),
        ]),
        "replay": ({"ANTI_REPLAY_TTL_S": "600", "ENVIRONMENT": "test"}, [
            (Call(ada(jti="once")), "acme"),
            (Call(ada(jti="once")), "TOKEN_REPLAYED"),
        ]),
        "sender": ({"SECRETS_PUBLIC_URL": PUBLIC_URL, "GRANT_MAX_USES_DEFAULT": "5"}, [
            (Call(ada(jti="bound"), key=SigningKey()), "acme"),
            (Call(ada(jti="bound"), key=SigningKey()), "SENDER_KEY_MISMATCH"),
        ]),
    }


def observe(run: EntryPoint, call: Call, identity: IdentityServer) -> Sequence[object]:
    """Returns a call's result, its questions to the PDP, and the fields of its audit event that are the same each time."""
    identity.questions.clear()
    result, (event,) = run(call)
    stable = {name: value for name, value in event.items() if name not in ("ts", "kv_version", "source_id", "sequence")}
    return result, list(identity.questions), stable


@pytest.mark.parametrize("group", ["basics", "roles", "groups", "replay", "sender"])
def test_result_question_and_event_are_the_same(
    group: str, entry_points: EntryPoints, clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    settings, table = decisions(identity)[group]
    observed = {}
    for name in ENFORCING:
        # The entry points of one process share their used tokens.
        set_shared_client(None)
        run = getattr(entry_points, name)(clients["acme"] | checks | settings)
        observed[name] = [observe(run, call, identity) for call, _ in table]
        assert [result for result, *_ in observed[name]] == [result for _, result in table], name
        assert observed[name] == observed["binary"], name
