"""The six steps. Each checks its results, and returns one line that describes them."""

import base64
import hmac
import json
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from api_clients import OTHER_TENANTS_CLIENT_ID, Call, Response, SecretsApi
from build import HAS_PDP
from components import OTHER_TENANT, TENANT, System
from supervisor import Failure

SECRET = "openbao+kv2://secret/app/api"
KEY = f"{SECRET}#token"
# Every value starts with this, so that step 6 can search the logs for values.
MARKER = "s3cr3t"
# How many rotations each service completes before the leader is killed, and again afterwards.
ROTATIONS = 10


def expect(what: str, actual: object, expected: object) -> None:
    if actual != expected:
        raise Failure(f"{what}: expected {expected!r}, got {actual!r}")


def expect_ok(what: str, response: Response, **fields: object) -> None:
    if response.status != 200:
        raise Failure(f"{what} failed with status {response.status}: {response.body}")
    expect(what, {name: response.body.get(name) for name in fields}, fields)


def three_calls(system: System) -> str:
    token, api, value = system.issuer.token(), system.crudservice, f"{MARKER}-first"
    expect_ok("rotate", api.rotate(token, KEY, {"token": value}), old_version=None, new_version=1)
    expect_ok("value", api.value(token, KEY), value=value, version=1)
    versions = api.versions(token, SECRET)
    expect_ok("versions", versions, current_version=1)
    expect("the listed versions", [version["version"] for version in versions.body["versions"]], [1])
    return "CRUDService rotates a secret, reads its value and lists its versions"


def worker_reads(system: System) -> str:
    token, value = system.issuer.token(), f"{MARKER}-second"
    expect_ok("the Worker's first read", system.worker.value(token, KEY), version=1)
    expect_ok("rotate", system.crudservice.rotate(token, KEY, value), old_version=1, new_version=2)
    expect_ok("the Worker's second read", system.worker.value(token, KEY), value=value, version=2)
    return "the Worker reads version 2 right after Python has rotated it"


def denials(system: System) -> str:
    token = system.issuer.token()
    # These secrets exist, so only a check can be the reason for a denial.
    for path in (f"{OTHER_TENANT}/data/app/api", "secret/data/payroll/api", "secret/data/app/admin"):
        system.cluster.as_root(path, {"data": {"token": f"{MARKER}-forbidden"}})
    cases = {
        "a wrong scope": (system.issuer.token("secrets.read_metadata"), KEY, 403, "SECRET_AUTHZ_FAILED"),
        "another tenant's mount": (token, f"openbao+kv2://{OTHER_TENANT}/app/api#token", 400, "TENANT_MOUNT_MISMATCH"),
        "a path outside the rules": (token, "openbao+kv2://secret/payroll/api#token", 403, "SECRET_AUTHZ_FAILED"),
        "no token": (None, KEY, 401, "TOKEN_MISSING"),
    }
    if HAS_PDP:
        cases["a secret that the PDP forbids"] = (token, "openbao+kv2://secret/app/admin#token", 403, "SECRET_AUTHZ_FAILED")
    for case, (bearer, uri, status, code) in cases.items():
        for api in system.services:
            response = api.value(bearer, uri)
            expect(f"{api.name} with {case}", (response.status, response.body.get("code")), (status, code))
    return "both deny " + ", ".join(f"{case} ({status} {code})" for case, (_, _, status, code) in cases.items())


def other_tenant(system: System) -> str:
    # The issuer, audience and scopes are right, and the rules and the PDP permit this client. Only its tenant differs.
    token = system.issuer.token(client=OTHER_TENANTS_CLIENT_ID)
    for api in system.services:
        responses = {
            "value": api.value(token, KEY),
            "versions": api.versions(token, SECRET),
            "rotate": api.rotate(token, KEY, f"{MARKER}-foreign"),
        }
        for endpoint, (status, body) in responses.items():
            result = (status, body.get("code"), body.get("error"))
            expect(f"{api.name}'s {endpoint} for {OTHER_TENANT}", result, (403, "SECRET_AUTHZ_FAILED", "invalid_tenant"))
    expect("the secret's version in OpenBao", system.cluster.as_root("secret/metadata/app/api")["current_version"], 2)
    return f"both refuse {OTHER_TENANT}'s token for {TENANT}'s secret (403 invalid_tenant), although the rules permit its client"


def failover(system: System) -> str:
    cluster, token = system.cluster, system.issuer.token()
    # KVv2 keeps 10 versions by default, and the check needs all of them.
    cluster.as_root("secret/config", {"max_versions": 10_000})
    old_leader = cluster.leader()
    writers = [Writer(api, token) for api in system.services]
    with ThreadPoolExecutor() as pool:
        try:
            running = [pool.submit(writer.run) for writer in writers]

            def wait_for_rotations() -> None:
                goals = [len(writer.values) + ROTATIONS for writer in writers]
                while any(len(writer.values) < goal for writer, goal in zip(writers, goals, strict=True)):
                    for future in running:
                        if future.done():
                            future.result()
                    time.sleep(0.01)

            wait_for_rotations()
            cluster.command("kill", old_leader)
            wait_for_rotations()
        finally:
            for writer in writers:
                writer.stop.set()
    for future in running:
        future.result()

    if cluster.leader() == old_leader:
        raise Failure(f"{old_leader} is still the leader")
    for writer in writers:
        count = cluster.as_root(f"secret/metadata/{writer.path}")["current_version"]
        stored = [cluster.as_root(f"secret/data/{writer.path}?version={number + 1}")["data"]["token"] for number in range(count)]
        expect(f"the versions that {writer.api.name} stored", stored, writer.values)
    total, slowest = sum(len(writer.values) for writer in writers), max(writer.slowest for writer in writers)
    return f"the leader, {old_leader}, is killed: of {total} rotations, none is lost or doubled; the slowest took {slowest:.1f} s"


class Writer:
    """Rotates its own secret through one service, without pauses or retries."""

    def __init__(self, api: SecretsApi, token: str) -> None:
        self.api = api
        self.token = token
        self.path = f"app/failover-{api.name.lower()}"
        self.stop = threading.Event()
        self.values: list[str] = []
        self.slowest = 0.0

    def run(self) -> None:
        while not self.stop.is_set():
            version, started = len(self.values) + 1, time.monotonic()
            value = f"{MARKER}-{version}"
            response = self.api.rotate(self.token, f"openbao+kv2://secret/{self.path}#token", value)
            expect_ok(f"rotation {version} through {self.api.name}", response, new_version=version)
            self.slowest = max(self.slowest, time.monotonic() - started)
            self.values.append(value)


def audit(system: System) -> str:
    counts: Counter[str] = Counter()
    foreign = 0
    for api in system.services:
        log = system.supervisor.log(api.name).read_text()
        if MARKER in log or any(call.token and call.token in log for call in api.calls):
            raise Failure(f"the log of {api.name} contains a secret or an access token")
        events = defaultdict(list)
        for line in log.splitlines():
            if '{"event":' in line:
                event = json.loads(line[line.index("{") :])
                events[event.get("correlation_id")].append(event)
        for call in api.calls:
            expected = expected_event(call, system.salt)
            found = [{name: event.get(name) for name in expected} for event in events[call.correlation_id]]
            expect(f"the audit events of {api.name} for {call.endpoint} of {call.uri}", found, [expected])
            counts[expected["event"]] += 1
            foreign += expected["caller_tenant"] == OTHER_TENANT
    totals = ", ".join(f"{count} {name}" for name, count in counts.items())
    return f"each call has one audit event, without its secret: {totals}; {foreign} have caller_tenant={OTHER_TENANT}"


def expected_event(call: Call, salt: str) -> dict[str, Any]:
    status, body = call.response
    digest = hmac.digest(salt.encode(), call.uri.encode(), "sha256")
    claims = token_claims(call.token) if call.token else {}
    event = {
        "tenant_id": TENANT,
        "caller_tenant": OTHER_TENANT if claims.get("tenant_id") == OTHER_TENANT else None,
        "subject": claims.get("sub", "anonymous"),
        "resource_ref": base64.urlsafe_b64encode(digest).decode().rstrip("="),
    }
    if status != 200:
        return event | {"event": "SECRET_DENY", "code": body["code"]}
    if call.endpoint == "rotate":
        return event | {"event": "SECRET_ROTATED", "kv_version": {"old": body["old_version"], "new": body["new_version"]}}
    return event | {"event": "SECRET_PERMIT", "kv_version": body.get("version")}


def token_claims(token: str) -> dict[str, Any]:
    """Decodes a JWT's payload, without verifying it."""
    return dict(json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "==")))


STEPS = (three_calls, worker_reads, denials, other_tenant, failover, audit)
