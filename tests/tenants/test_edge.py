"""The Rust service on Workers and WASI makes the decisions of `secrets-api`. The suites of tests/edge run this file."""

import json
import os
from pathlib import Path
from uuid import uuid4

import httpx2
import pytest
from entry_points import DENIED, LIMIT, PUBLIC_URL, SECRET, USERS, Call, EntryPoint, EntryPoints, Env, summary
from identity import IdentityServer, Json, SigningKey
from test_audit import check_fields
from test_entry_points import decisions, observe
from test_hosts import BEHIND_PROXY, HASH, XFCC, binary_settings, bound_claims, check_warnings, signed_call

RUNTIMES = json.loads(os.environ.get("EDGE_RUNTIMES", "{}"))
WASI = [name for name in RUNTIMES if name != "workers"]


def send(runtime: str, job: Json) -> Json:
    return httpx2.post(RUNTIMES[runtime], json=job, timeout=LIMIT, trust_env=False).json()


def entry_point(runtime: str, env: Env, identity: IdentityServer) -> EntryPoint:
    name = str(uuid4())
    store = {"SECRETS_STORE": f"openbao+kv2://pep/{name}"} if runtime in WASI else {}
    # The first request creates the handler, which rejects DPoP proofs from before then.
    send(runtime, {"share": name, "env": env | store, "request": Call(None).request(identity)})

    def run(call: Call) -> tuple[object, list[Json]]:
        outcome = send(runtime, {"share": name, "env": env | store, "request": call.request(identity)})
        return summary(outcome["body"]), outcome["events"]

    return run


def start_error(runtime: str, env: Json, identity: IdentityServer) -> tuple[str, str] | None:
    error = send(runtime, {"share": str(uuid4()), "env": env, "request": Call(None).request(identity)}).get("error")
    return error and (error["code"], error["subject"])


@pytest.mark.parametrize("group", ["basics", "roles", "groups", "replay", "sender"])
def test_result_question_and_event_are_those_of_the_binary(
    group: str, entry_points: EntryPoints, clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    settings, table = decisions(identity)[group]
    env = clients["acme"] | checks | settings
    binary = entry_points.binary(env)
    expected = [observe(binary, call, identity) for call, _ in table]
    assert [result for result, *_ in expected] == [result for _, result in table]
    for runtime in RUNTIMES:
        run = entry_point(runtime, env, identity)
        assert [observe(run, call, identity) for call, _ in table] == expected, runtime
    example = entry_points.rust_worker(env)
    assert [observe(example, call, identity) for call, _ in table] == expected


def test_events_on_workers_have_secret_source_sequence_and_count(
    entry_points: EntryPoints, clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    check_fields(lambda env: entry_point("workers", env, identity), clients["acme"] | checks, identity)
    check_fields(entry_points.rust_worker, clients["acme"] | checks, identity)


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_two_tenants_stay_apart(runtime: str, clients: dict[str, Env], checks: Env, identity: IdentityServer) -> None:
    served = {tenant: entry_point(runtime, clients[tenant] | checks, identity) for tenant in USERS}
    for user in USERS.values():
        for tenant, owner in USERS.items():
            result, (event,) = served[tenant](Call(identity.claims(user)))
            assert (result, event["tenant_id"]) == (tenant if user == owner else DENIED, tenant)


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_postdated_proof_is_accepted_once(runtime: str, clients: dict[str, Env], checks: Env, identity: IdentityServer) -> None:
    run = entry_point(runtime, clients["acme"] | checks | {"SECRETS_PUBLIC_URL": PUBLIC_URL}, identity)
    call = signed_call(identity, SigningKey(clock_offset=30))
    assert [run(call)[0] for _ in range(3)] == ["acme", "DPOP_PROOF_REPLAYED", "DPOP_PROOF_REPLAYED"]


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_forwarded_certificate_is_not_trusted(
    runtime: str, clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    run = entry_point(runtime, clients["acme"] | checks | BEHIND_PROXY, identity)
    assert run(Call(bound_claims(identity), headers={XFCC: HASH}))[0] == "SENDER_KEY_MISMATCH"


def test_settings_of_the_binary_cause_warnings(
    entry_points: EntryPoints, clients: dict[str, Env], checks: Env, identity: IdentityServer, tmp_path: Path
) -> None:
    run = entry_points.rust_worker(clients["acme"] | checks | dict.fromkeys(binary_settings(), "canary"))
    assert run(Call(identity.claims("ada")))[0] == "acme"
    (log,) = tmp_path.iterdir()
    check_warnings(log.read_text(), audit="EnforcerBuilder::sink", cache="CacheConfig::stale_if_error")


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_setting_that_cannot_work_fails_at_the_start(
    runtime: str, clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    env = clients["acme"] | checks
    assert start_error(runtime, env, identity) is None
    closed = {name: value for name, value in clients["acme"].items() if name != "SECRETS_API_REQUIRE_AUTH"}
    assert start_error(runtime, closed, identity) == ("MISSING_SETTING", "OIDC_ISSUER")
    for name, value in {"SECRETS_POLICY": "rules.yaml", "YAML_VAULT_PATH": "a.yaml", "FILE_ALLOWED_NAMES": "a"}.items():
        assert start_error(runtime, env | {name: value}, identity) == ("INVALID_SETTING", name)


@pytest.mark.parametrize("runtime", WASI)
def test_check_that_needs_memory_fails_at_the_start_on_wasi(
    runtime: str, clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    env = clients["acme"] | checks
    for check in ({"ANTI_REPLAY_TTL_S": "600"}, {"SECRETS_PUBLIC_URL": PUBLIC_URL}):
        assert start_error(runtime, env | check, identity) == ("MISSING_SETTING", "SECRETS_STORE")
    assert start_error(runtime, env | {"AUDIT_REQUIRED": "true"}, identity) == ("INVALID_SETTING", "AUDIT_REQUIRED")


def test_worker_variable_of_another_type_does_not_disable_its_check(
    clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    env = {**clients["acme"], **checks, "SECRETS_POLICY": []}
    assert start_error("workers", env, identity) == ("INVALID_SETTING", "SECRETS_POLICY")


def respond(runtime: str, env: Env, request: Json, **fields: str) -> object:
    """Returns the result of a request to a new handler."""
    return summary(send(runtime, {"share": str(uuid4()), "env": env, "request": request, **fields})["body"])


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_own_endpoint_checks_scopes(runtime: str, clients: dict[str, Env], checks: Env, identity: IdentityServer) -> None:
    for scope, expected in [("secrets.read", "acme"), ("openid", DENIED)]:
        request = Call(identity.claims("ada", scope=scope)).request(identity) | {"url": f"{PUBLIC_URL}/own"}
        assert respond(runtime, clients["acme"] | checks, request, read=SECRET) == expected


def test_joined_credentials_are_rejected(clients: dict[str, Env], checks: Env, identity: IdentityServer) -> None:
    request = Call(identity.claims("ada")).request(identity)
    request["headers"]["Authorization"] += ", Bearer other"
    assert str(respond("workers", clients["acme"] | checks, request)).startswith("TOKEN_")


def test_handler_per_request_allows_no_replay_on_workers(clients: dict[str, Env], checks: Env, identity: IdentityServer) -> None:
    # Only development allows single-use tokens without a store.
    env = clients["acme"] | checks | {"ANTI_REPLAY_TTL_S": "600", "ENVIRONMENT": "test"}
    request = Call(identity.claims("ada", jti=str(uuid4()))).request(identity)
    assert [respond("workers", env, request) for _ in range(2)] == ["acme", "TOKEN_REPLAYED"]


def test_issuer_is_called_through_the_fetcher(clients: dict[str, Env], checks: Env, identity: IdentityServer) -> None:
    request = Call(identity.claims("ada")).request(identity)
    assert respond("workers", clients["acme"] | checks, request, fetcher="deadBinding") == "KEYS_UNREACHABLE"
