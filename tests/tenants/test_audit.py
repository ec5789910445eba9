"""Every host writes the fields that an auditor needs, and the commands of docs/guide/audit.md find the answers."""

import asyncio
import hmac
import json
import logging
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from uuid import uuid4

import httpx2
import pytest
from entry_points import LIMIT, PUBLIC_URL, SECRET, Call, EntryPoint, EntryPoints, Env, in_fork, outcome, send, wait_for
from identity import IdentityServer, Json, encode

from baokit import Client
from baokit.asgi import SecretsApi
from baokit.crudservice import VaultService

GUIDE = (Path(__file__).parents[2] / "docs" / "guide" / "audit.md").read_text()
SCOPES = "secrets.read secrets.write secrets.rotate secrets.delete secrets.destroy secrets.read_metadata"
API = "openbao+kv2://secret/app/api"
MOVED = "openbao+kv2://secret/old/b%C3%BCcher%20api"
OTHER = "openbao+kv2://secret/app/db"
# With this salt, the reference of `API` starts with `-`, which a command could take for an option.
SALT = "0123456789abcdef-14"


def reference(salt: str, uri: str) -> str:
    return encode(hmac.digest(salt.encode(), uri.encode(), "sha256"))


def post(call: Call, identity: IdentityServer, endpoint: str, body: Json, base: str = PUBLIC_URL) -> Json:
    """Returns a request to `endpoint` with the headers of `call`."""
    return Call.request(call, identity) | {"method": "POST", "url": f"{base}/api/secrets/{endpoint}", "content": json.dumps(body)}


class Destruction(Call):
    """Destroys the versions 1 to 199."""

    def request(self, identity: IdentityServer, base: str = PUBLIC_URL) -> Json:
        return post(self, identity, "destroy-versions", {"uri": self.uri, "versions": list(range(1, 200))}, base)


def check_fields(start: Callable[[Env], EntryPoint], env: Env, identity: IdentityServer) -> None:
    """Checks the events of one secret, on two instances of a host."""
    first, second = start(env), start(env | {"GRANT_MAX_USES_DEFAULT": "1"})
    ada, secret = identity.claims("ada", scope=SCOPES), f"openbao+kv2://secret/{uuid4()}"
    calls = [Call(ada, f"{secret}#token", value="one"), Call(ada, f"{secret}#token?version=1"), Destruction(ada, secret)]
    events = [event for call in calls for event in first(call)[1]]
    assert [event["event"] for event in events] == ["SECRET_ROTATED", "SECRET_PERMIT", "SECRET_VERSIONS_DESTROYED"]
    assert [event["resource_ref"] for event in events] == [reference(env["TENANT_SALT"], call.uri) for call in calls]
    assert {event["secret_ref"] for event in events} == {reference(env["TENANT_SALT"], secret)}
    assert [event.get("kv_version_count") for event in events] == [None, None, 199]
    assert events[2]["kv_version"] == list(range(1, 101))

    source, sequence = events[0]["source_id"], events[0]["sequence"]
    assert [(event["source_id"], event["sequence"]) for event in events] == [(source, sequence + step) for step in range(3)]
    (other,) = second(Call(ada))[1]
    assert other["source_id"] != source
    assert other["sequence"] == sequence


@pytest.mark.parametrize("host", ["binary", "asgi", "javascript"])
def test_events_have_secret_source_sequence_and_count(
    host: str, entry_points: EntryPoints, clients: dict[str, Env], checks: Env, identity: IdentityServer
) -> None:
    check_fields(getattr(entry_points, host), clients["acme"] | checks, identity)


@pytest.fixture
def guide_handler(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[], None]]:
    """Yields a function that runs the guide's Python block, which appends to `audit.jsonl` in `tmp_path`."""
    monkeypatch.chdir(tmp_path)
    handlers: list[logging.Handler] = []
    monkeypatch.setattr(logging.getLogger("baokit.audit"), "handlers", handlers)
    (code,) = re.findall(r"```python\n(.*?)```", GUIDE, re.DOTALL)
    yield lambda: exec(code, {})
    for handler in handlers:
        # On a full disk, closing fails too.
        with suppress(OSError):
            handler.close()


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="needs /dev/full")
def test_handler_that_raises_is_counted_and_reported(
    guide_handler: Callable[[], None], clients: dict[str, Env], identity: IdentityServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    reported: list[tuple[object, object]] = []
    monkeypatch.setattr(sys, "unraisablehook", lambda it: reported.append((it.exc_type, it.object)))
    api = SecretsApi.from_env(clients["acme"])

    async def failures() -> list[str]:
        async with httpx2.AsyncClient(transport=httpx2.ASGITransport(api)) as http:
            return re.findall(r"^audit_sink_failed_total (\d+)$", (await http.get(f"{PUBLIC_URL}/metrics")).text, re.MULTILINE)

    def read() -> object:
        return asyncio.run(send(api, Call(None).request(identity)))["value"]

    assert (read(), asyncio.run(failures())) == ("acme", ["0"])
    Path("audit.jsonl").symlink_to("/dev/full")
    guide_handler()
    assert (read(), read(), asyncio.run(failures())) == ("acme", "acme", ["2"])
    assert outcome(VaultService(env=clients["acme"]).get_credentials(SECRET)) == "acme"
    assert reported == [(OSError, "the logger baokit.audit")] * 3


@pytest.fixture
def tenant(openbao: str, clients: dict[str, Env], checks: Env) -> Env:
    """The variables of the tenant acme, with a namespace of its own that has `API` and `OTHER`."""
    namespace = str(uuid4())
    with Client(url=openbao, token="root") as root:
        root.request("POST", f"sys/namespaces/{namespace}", {})
    with Client(url=openbao, token="root", namespace=namespace, allowed_mounts=["secret"]) as client:
        client.request("POST", "sys/mounts/secret", {"type": "kv", "options": {"version": "2"}})
        for uri in (API, OTHER):
            client.write(uri, {"user": "app", "token": "one"})
    only_scopes = {"ENABLE_AUTHORIZATION": "false", "SECRETS_AUDIENCE": "crud.secrets"}
    return clients["acme"] | checks | only_scopes | {"OPENBAO_NAMESPACE": namespace, "TENANT_SALT": SALT}


def answers(folder: Path, env: Env) -> list[list[str]]:
    """Runs the guide's commands in `folder`, and returns the lines that answer each question, without their timestamps."""
    setup, *questions = re.findall(r"```sh\n(.*?)```", GUIDE, re.DOTALL)
    # To the tests, this variable is the binary's path. To the command, it is the URL of a Secrets API.
    command = f'unset BAOKIT_SECRETS_API; baokit() {{ {shlex.quote(sys.executable)} -m baokit "$@"; }}\n'
    found = []
    for question in questions:
        arguments = ["bash", "-euo", "pipefail", "-c", command + setup + question]
        done = subprocess.run(arguments, cwd=folder, env=os.environ | env, capture_output=True, text=True, timeout=LIMIT)
        assert (done.returncode, done.stderr) == (0, "")
        found.append(sorted(re.sub(r"^\S+Z\t", "", line).replace("\t", " ") for line in done.stdout.splitlines()))
    return found


@pytest.mark.parametrize("host", ["binary", "asgi"])
def test_guide_answers_the_three_questions(
    host: str, guide_handler: Callable[[], None], entry_points: EntryPoints, tenant: Env, identity: IdentityServer, tmp_path: Path
) -> None:
    assert reference(SALT, API).startswith("-")
    trail = tmp_path / "audit.jsonl"
    # This tenant shares the salt, and its ada is another user.
    globex = tenant | {"TENANT_ID": "globex"}
    ada, bob, eve = (identity.claims(user, scope=SCOPES) for user in ("ada", "bob", "eve"))

    def read(claims: Json, uri: str) -> Json:
        return Call(claims, uri).request(identity)

    workers = [
        (globex, [read(ada, API)]),
        (tenant, [
            read(ada, f"{API}#token"),
            read(eve, OTHER),
            read(eve | {"scope": "openid"}, API),
            read(ada, "no URI"),
            read(ada, f"{API}-typo"),
        ]),
        # More than nine events, which a lexical sort would put in the wrong order.
        (tenant, [
            read(bob, f"{API}#user?version=1"),
            *[read(bob, OTHER)] * 9,
            post(Call(ada), identity, "move", {"fromUri": API, "toUri": MOVED}),
        ]),
    ]
    if host == "binary":
        bases = [entry_points.serve(env | {"AUDIT_FILE": str(trail)}) for env, _ in workers]
        for base, (_, requests) in zip(bases, workers, strict=True):
            for request in requests:
                httpx2.request(**request | {"url": request["url"].replace(PUBLIC_URL, base)}, timeout=LIMIT, trust_env=False)
    else:
        guide_handler()
        # As with gunicorn's --preload, both of acme's workers inherit one object.
        apis = {env["TENANT_ID"]: SecretsApi.from_env(env) for env in (tenant, globex)}
        for env, requests in workers:
            in_fork(lambda api=apis[env["TENANT_ID"]], requests=requests: [asyncio.run(send(api, it)) for it in requests])
    wait_for(lambda: trail.read_text().count("\n") == 19)

    readers = ["ada execute 1", "ada read 1", "bob execute 1"]
    touched = [
        f"SECRET_ERROR execute {reference(SALT, f'{API}-typo')}",
        f"SECRET_PERMIT execute {API}",
        f"SECRET_PERMIT read {API}",
        f"SECRET_VERSION_DELETED delete {API}",
        f"SECRET_WRITTEN write {MOVED}",
    ]
    assert answers(tmp_path, tenant) == [readers, touched, []]

    lines = trail.read_text().splitlines(keepends=True)
    (removed,) = (line for line in lines if '"subject":"eve"' in line and "SECRET_PERMIT" in line)
    lines.remove(removed)
    # Lines may be reordered or repeated, and a file may end in a torn one.
    trail.write_text("".join(reversed(lines)))
    (tmp_path / "a.jsonl").write_text("".join(lines[:-1]) + removed[:50])
    assert answers(tmp_path, tenant) == [readers, touched, [f"{json.loads(removed)['source_id']} lacks 2 to 2"]]
