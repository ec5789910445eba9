"""Every way to reach the access checks, behind one interface: a function from a `Call` to its result and audit events."""

import asyncio
import json
import os
import select
import shutil
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Coroutine
from contextlib import ExitStack
from pathlib import Path
from types import SimpleNamespace
from typing import IO, Any, NamedTuple
from urllib.parse import quote
from uuid import uuid4

import httpx2
import pytest
from identity import IdentityServer, Json, SigningKey

from baokit import AsyncClient, BaokitError
from baokit.asgi import SecretsApi
from baokit.crudservice import OpenBaoVaultStrategy, RotationController, SecretPolicyService, VaultService

TARGET = Path(__file__).parents[2] / "target"
USERS = {"acme": "ada", "globex": "gus"}
SECRET = "openbao+kv2://secret/app#token"
PUBLIC_URL = "http://localhost"
DENIED = "SECRET_AUTHZ_FAILED"
LIMIT = 120
OPEN = {"SECRETS_API_REQUIRE_AUTH": "false"}

Env = dict[str, str]
Pending = Coroutine[Any, Any, object]
EntryPoint = Callable[["Call"], tuple[object, list[Json]]]


class NotStarted(Exception):
    """A host in another process refused its settings. The message is its output."""


class Call(NamedTuple):
    """A read, or a rotation to `value`. `key` is the caller's DPoP key."""

    claims: Json | None
    uri: str = SECRET
    value: str | None = None
    key: SigningKey | None = None
    headers: Env | None = None

    @property
    def context(self) -> object:
        """What an application passes after it has validated the token."""
        names = {"sub": "subject", "iss": "issuer", "jti": "token_jti"}
        state = {names.get(name, name): value for name, value in (self.claims or {}).items()}
        state |= {"correlation_id": "call-1", "cnf_jkt": self.key and self.key.thumbprint}
        return SimpleNamespace(request=SimpleNamespace(state=SimpleNamespace(**state)))

    def request(self, identity: IdentityServer, base: str = PUBLIC_URL) -> Json:
        method, path = ("POST", "/api/secrets/rotate") if self.value else ("GET", "/api/secrets/value")
        headers = {"X-Correlation-ID": "call-1", "Content-Type": "application/json"} | (self.headers or {})
        if self.claims and self.key:
            token = identity.token(self.claims | {"cnf": {"jkt": self.key.thumbprint}})
            headers |= {"Authorization": f"DPoP {token}", "DPoP": self.key.proof(method, PUBLIC_URL + path, token)}
        elif self.claims:
            headers["Authorization"] = f"Bearer {identity.token(self.claims)}"
        request = {"method": method, "url": base + path, "headers": headers}
        if self.value:
            return request | {"content": json.dumps({"uri": self.uri, "value": self.value})}
        return request | {"url": f"{base}{path}?uri={quote(self.uri)}"}


class Wrapped:
    """A strategy that hides its client, as a decorator for caching or metrics does."""

    def __init__(self, client: AsyncClient) -> None:
        self.get_credentials = OpenBaoVaultStrategy(client).get_credentials


def outcome(coroutine: Pending) -> object:
    """Returns the value that was read, `rotated`, or the code of the error."""
    try:
        result = asyncio.run(coroutine)
    except BaokitError as error:
        return error.code
    return summary(result) if isinstance(result, dict) else result


def summary(body: Json) -> object:
    if "changed" in body:
        return body["changed"]
    return "rotated" if "new_version" in body else body.get("value") or body["code"]


async def send(api: SecretsApi, request: Json) -> object:
    async with httpx2.AsyncClient(transport=httpx2.ASGITransport(api)) as http:
        return (await http.request(**request)).json()


def wait_for[T](find: Callable[[], T]) -> T:
    deadline = time.monotonic() + LIMIT
    while not (found := find()):
        assert time.monotonic() < deadline
        time.sleep(0.01)
    return found


def in_fork(function: Callable[[], object]) -> object:
    """Returns the result of `function` in a forked child, which must be JSON."""
    reader, writer = os.pipe()
    if (child := os.fork()) == 0:
        try:
            signal.alarm(LIMIT)
            os.write(writer, json.dumps(function()).encode())
        except Exception:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(writer)
    with open(reader) as output:
        result = output.read()
    os.waitpid(child, 0)
    return json.loads(result)


class EntryPoints(ExitStack):
    """Each public method except `serve` takes a tenant's variables, and returns an entry point."""

    def __init__(self, identity: IdentityServer, folder: Path, caplog: pytest.LogCaptureFixture) -> None:
        super().__init__()
        self._identity, self._folder, self._caplog = identity, folder, caplog
        self._node: subprocess.Popen[str] | None = None

    def serve(self, env: Env, *, is_asgi: bool = False) -> str:
        """Starts `secrets-api`, or examples/crudservice, and returns its URL."""
        log = self._folder / str(uuid4())
        command = [os.environ.get("BAOKIT_SECRETS_API", TARGET / "debug" / "secrets-api")]
        if is_asgi:
            command = [sys.executable, TARGET.parent / "examples" / "crudservice" / "app.py"]
            env = env | {"PYTHONPATH": os.pathsep.join(sys.path)}
        output = self.enter_context(log.open("w"))
        child = self._start(command, env=env | {"BIND": "127.0.0.1:0"}, log=output)

        def address() -> str:
            if child.poll() is not None:
                raise NotStarted(log.read_text())
            return log.read_text().rpartition("\n")[0].partition("listening on ")[2]

        return wait_for(address).split()[0]

    def binary(self, env: Env) -> EntryPoint:
        audit = self._folder / str(uuid4())
        base = self.serve(env | {"AUDIT_FILE": str(audit)})

        def run(call: Call) -> tuple[object, list[Json]]:
            known = audit.read_text().count("\n")
            response = httpx2.request(**call.request(self._identity, base), timeout=LIMIT, trust_env=False)
            lines = wait_for(lambda: audit.read_text().split("\n")[known:-1])
            return summary(response.json()), [json.loads(line) for line in lines]

        return run

    def rust_worker(self, env: Env) -> EntryPoint:
        log = self._folder / str(uuid4())
        output = self.enter_context(log.open("w"))
        child = self._start(json.loads(os.environ["EDGE_EXAMPLE"]), env | {"PORT": "0", "PATH": os.environ["PATH"]}, output)
        # Unlike a kill, this also stops workerd.
        self.callback(child.wait, LIMIT)
        self.callback(child.terminate)
        base = wait_for(lambda: log.read_text().rpartition("\n")[0].partition("listens on ")[2]).split()[0]
        # The Worker creates its handler on the first request, and rejects DPoP proofs from before then.
        httpx2.get(f"{base}/healthz", timeout=LIMIT, trust_env=False).raise_for_status()

        def events() -> list[Json]:
            return [json.loads(line) for line in log.read_text().split("\n")[:-1] if line.startswith("{")]

        def run(call: Call) -> tuple[object, list[Json]]:
            known = len(events())
            response = httpx2.request(**call.request(self._identity, base), timeout=LIMIT, trust_env=False)
            return summary(response.json()), wait_for(lambda: events()[known:])

        return run

    def javascript(self, env: Env, *, is_per_request: bool = False) -> EntryPoint:
        if not self._node:
            shutil.copytree(os.environ.get("BAOKIT_NPM", TARGET / "npm"), self._folder / "node_modules" / "baokit")
            script = shutil.copy(Path(__file__).with_name("server.mjs"), self._folder)
            self._node = self._start(["node", script])
            assert self._read_node() == "ready\n"
        settings = {"env": dict(env), "isPerRequest": is_per_request}

        def run(call: Call) -> tuple[object, list[Json]]:
            assert self._node
            print(json.dumps(settings | call.request(self._identity)), file=self._node.stdin, flush=True)
            response = json.loads(self._read_node())
            if "error" in response:
                raise NotStarted(response["error"])
            return summary(response["body"]), response["events"]

        return run

    def javascript_per_request(self, env: Env) -> EntryPoint:
        return self.javascript(env, is_per_request=True)

    def asgi(self, env: Env) -> EntryPoint:
        api = SecretsApi.from_env(env)
        return self._logged(lambda call: send(api, call.request(self._identity)))

    def classes(self, env: Env) -> EntryPoint:
        return self._classes(VaultService(env=env).get_credentials, RotationController(env=env))

    def strategies(self, env: Env) -> EntryPoint:
        client = AsyncClient.from_env(env)
        service = VaultService(strategies={"openbao": OpenBaoVaultStrategy(client)}, env=env)
        return self._classes(service.get_credentials, RotationController(client, env=env))

    def wrapped_strategy(self, env: Env) -> EntryPoint:
        client = AsyncClient.from_env(env)
        service = VaultService(strategies={"openbao": Wrapped(client)}, client=client, env=env)
        return self._classes(service.get_credentials, RotationController(client, env=env))

    def policy_service(self, env: Env) -> EntryPoint:
        client = AsyncClient.from_env(env)
        policy = SecretPolicyService(client=client, env=env)

        async def read(uri: str, context: object) -> object:
            await policy.authorize_use(uri, execution_context=context)
            return (await client.read(uri)).expose()

        return self._classes(read, RotationController(client, env=env))

    def _classes(self, read: Callable[[str, object], Pending], rotation: RotationController) -> EntryPoint:
        def start(call: Call) -> Pending:
            return rotation.rotate_kvv2(call.uri, call.value, call.context) if call.value else read(call.uri, call.context)

        return self._logged(start)

    def _logged(self, start: Callable[[Call], Pending]) -> EntryPoint:
        def run(call: Call) -> tuple[object, list[Json]]:
            self._caplog.clear()
            result = outcome(start(call))
            return result, [json.loads(record.message) for record in self._caplog.records if record.name == "baokit.audit"]

        return run

    def _read_node(self) -> str:
        assert self._node and self._node.stdout
        assert select.select([self._node.stdout], [], [], LIMIT)[0]
        line: str = self._node.stdout.readline()
        return line

    def _start(self, command: list[str | Path], env: Env | None = None, log: IO[str] | None = None) -> subprocess.Popen[str]:
        child = subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=log or subprocess.PIPE, stderr=log, text=True)
        self.enter_context(child)
        self.callback(child.kill)
        return child
